//! Links between learners and their leader or observer master (upstream `LearnerCnxAcceptor`,
//! `Learner.connectToLeader`).
//!
//! Another thread opens a link, with its TLS handshake and its login. The open link runs on the
//! [loop](crate::driver), in two halves: `super::link_reader` and `super::link_writer`. The driver gets one
//! [`Message::LinkEnded`] for each link that it knows, also for one that could not be opened.
//!
//! The port also reads the logs for other members, on blocking threads, so that neither the loop nor the
//! storage thread waits for that.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};
use zk_core::effect::Port;
use zk_core::input::{LinkEvent, LinkId};
use zk_core::zab::opens_heartbeat_link;
use zk_jute::damage::{LogGap, RepairOffer};
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{ServerId, Zxid};
use zk_store::{FileDisk, LogPlace};

use super::link_reader::{LinkReader, READ_CHUNK};
use super::link_writer::{self, ProgressReporter};
use super::sasl;
use super::spool;
use crate::config::{Config, HostPort};
use crate::disk::store_config::store_config;
use crate::handle::{Handle, Message};
use crate::members::Members;
use crate::net::link::Link;
use crate::net::stream::{Stream, refused};
use crate::net::{MemberTransport, dial};

/// Attempts to connect to a leader, which may not listen yet, and the pause between them (upstream
/// `Learner.connectToLeader`).
const CONNECT_TRIES: u32 = 5;
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
/// Accepted links at a time: two for each id of a quorum, and as many that are still closing.
const ACCEPTED_MAX: usize = 1024;
/// How many [`RepairOffer`]s are read at a time. A further request gets an empty one.
const OFFERS_MAX: usize = 4;
/// Places in the logs that the port keeps. A fast reader must not push out the place of a slow one.
const PLACES_MAX: usize = 64;
/// How long a closed link may take to send what was queued.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

/// Opens and accepts links.
#[derive(Debug)]
pub struct QuorumPort {
    config: Arc<Config>,
    transport: MemberTransport,
    members: Arc<Members>,
    driver: Handle,
    next_accepted_id: AtomicU64,
    accepted_links: AtomicUsize,
    offer_permits: Semaphore,
    /// Where the last offers and parts of a DIFF ended, newest first.
    places: Mutex<Vec<LogPlace>>,
    /// Whether this member follows a leader, as an observer master must.
    pub follows: watch::Sender<bool>,
    runtime: tokio::runtime::Handle,
    the_loop: tokio::runtime::Handle,
}

impl QuorumPort {
    pub fn new(
        config: Arc<Config>,
        transport: MemberTransport,
        members: Arc<Members>,
        driver: Handle,
        (runtime, the_loop): (tokio::runtime::Handle, tokio::runtime::Handle),
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            transport,
            members,
            driver,
            next_accepted_id: AtomicU64::new(1),
            accepted_links: AtomicUsize::new(0),
            offer_permits: Semaphore::new(OFFERS_MAX),
            places: Mutex::default(),
            follows: watch::Sender::new(false),
            runtime,
            the_loop,
        })
    }

    /// Accepts learners. Does not return. `is_observer_master`: `listener` is the `observerMasterPort`.
    pub async fn serve(self: Arc<Self>, listener: TcpListener, is_observer_master: bool) {
        loop {
            let (stream, from) = dial::accept(&listener, "quorum port").await;
            if self.accepted_links.fetch_add(1, Ordering::Relaxed) >= ACCEPTED_MAX {
                self.accepted_links.fetch_sub(1, Ordering::Relaxed);
                warn!(remote = %from, limit = ACCEPTED_MAX, "quorum port: too many links, refusing one");
                continue;
            }

            info!(remote = %from, "quorum port: connected");
            let port = self.clone();
            tokio::spawn(async move {
                port.accept(stream, from, is_observer_master).await;
                port.accepted_links.fetch_sub(1, Ordering::Relaxed);
            });
        }
    }

    async fn accept(self: &Arc<Self>, socket: TcpStream, from: SocketAddr, is_observer_master: bool) {
        if let Err(error) = socket.set_nodelay(true) {
            return warn!(%error, "quorum port: cannot set a socket option");
        }
        let mut stream = match self.transport.acceptor.accept(socket, || self.members.hosts()).await {
            Ok(stream) => stream,
            Err(error) => return refused("quorum port", from, &error),
        };

        let mut received = BytesMut::with_capacity(READ_CHUNK);
        let (login, hosts) = (self.transport.login.as_ref(), || self.members.hosts());
        if let Err(error) = sasl::authenticate_peer(login, &mut stream, &mut received, hosts).await {
            return refused("quorum port", from, &error);
        }

        let id = LinkId(LinkId::ACCEPTED | self.next_accepted_id.fetch_add(1, Ordering::Relaxed));
        let link = self.new_link();
        let event = if is_observer_master { LinkEvent::AcceptedObserver } else { LinkEvent::Accepted };
        self.driver.send(Message::LinkOpened { id, link: link.clone(), event });
        self.run_on_loop(id, link, (stream, received), false).await;
    }

    fn new_link(&self) -> Arc<Link> {
        let memory = &self.config.peer.memory;
        Link::new(memory.received, 2 * memory.requests)
    }

    /// Opens link `id` to `to`. Reports all events to the driver.
    pub fn connect(self: &Arc<Self>, id: LinkId, to: ServerId, port: Port) -> Arc<Link> {
        let link = self.new_link();
        let link_for_driver = link.clone();
        let this = self.clone();
        self.runtime.spawn(async move {
            let opened = tokio::select! {
                opened = this.open(to, port) => opened,
                () = link.wait_closed() => Err(io::Error::from(io::ErrorKind::Interrupted)),
            };
            match opened {
                Ok(stream) => {
                    this.driver.send(Message::Link { id, event: LinkEvent::Connected, cost: 0 });
                    this.run_on_loop(id, link, (stream, BytesMut::with_capacity(READ_CHUNK)), true).await;
                }
                Err(error) => {
                    this.driver.send(Message::LinkEnded {
                        id,
                        reason: format!("cannot connect to server {to}: {error}"),
                    });
                }
            }
        });
        link_for_driver
    }

    /// Adds the ids of this ensemble to `packet`, if it may be the first of a link that this member has
    /// opened.
    pub fn add_ensemble_ids(&self, link: LinkId, packet: &mut QuorumPacket) {
        let is_first =
            matches!(packet.kind, PacketType::FollowerInfo | PacketType::ObserverInfo | PacketType::Sync)
                || opens_heartbeat_link(packet);
        let is_outgoing = link.0 & LinkId::ACCEPTED == 0;
        if is_first && is_outgoing {
            self.members.ensemble_ids().add_to_packet(packet);
        }
    }

    /// Reads a part of the history from the logs for the learner at `link`. The storage thread goes on
    /// meanwhile. The learner hears nothing until then and gives up after `initLimit`, so a slow read ends
    /// with a snapshot.
    pub fn read_history(
        self: &Arc<Self>,
        (link, queue): (LinkId, Arc<Link>),
        from: Zxid,
        until: Zxid,
        most: usize,
        part: Option<usize>,
    ) {
        let this = self.clone();
        let store = store_config(&self.config.storage);
        let limit =
            Duration::from_millis(self.config.peer.tick_ms.saturating_mul(self.config.peer.init_limit) / 2);

        let port = self.clone();
        let reading = self.runtime.spawn_blocking(move || {
            port.read_from_known_place(from, |place| {
                zk_store::read_history(&FileDisk, &store, from, until, most, part, place)
            })
        });

        self.runtime.spawn(async move {
            let read = match timeout(limit, reading).await {
                Ok(Ok(read)) => read.map_err(|error| error.to_string()),
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err("reading takes more than half of initLimit".to_owned()),
            };
            let history = read.unwrap_or_else(|error| {
                warn!(%error, "the logs cannot be read for a learner, which gets a snapshot");
                None
            });

            // The previous part must have left the memory.
            queue.wait_until_taken().await;
            this.driver.send(Message::Link { id: link, event: LinkEvent::History(history), cost: 0 });
        });
    }

    /// Reads a part of `gap` from the logs, for the damaged member at `link` or for the own core. A failure
    /// gives an empty offer.
    pub fn read_offer(self: &Arc<Self>, link: LinkId, gap: LogGap, most: usize) {
        let this = self.clone();
        self.runtime.spawn_blocking(move || {
            let store = store_config(&this.config.storage);
            let offer = |place: &mut _| zk_store::read_offer(&FileDisk, &store, gap, most, place);
            let read =
                this.offer_permits.try_acquire().map(|_permit| this.read_from_known_place(gap.after, offer));
            if let Ok(Err(error)) = &read {
                warn!(%error, "the logs cannot be read");
            }

            let offer = Box::new(read.ok().and_then(Result::ok).unwrap_or(RepairOffer::empty(gap)));
            this.driver.send(Message::Link { id: link, event: LinkEvent::Offer(offer), cost: 0 });
        });
    }

    /// Gives `read` the nearest known place up to `after`, and keeps the place where it ends.
    fn read_from_known_place<T>(&self, after: Zxid, read: impl FnOnce(&mut Option<LogPlace>) -> T) -> T {
        let mut place = self
            .places
            .lock()
            .iter()
            .copied()
            .filter(|place| place.zxid <= after)
            .max_by_key(|place| place.zxid);
        let result = read(&mut place);

        let mut places = self.places.lock();
        *places = place.into_iter().chain(places.iter().copied()).take(PLACES_MAX).collect();
        result
    }

    /// Tries up to [`CONNECT_TRIES`] times. The time for connecting is shared among all attempts.
    async fn open(&self, to: ServerId, port: Port) -> io::Result<Stream> {
        let addresses = self.addresses(to, port)?;
        let limit = self.config.net.learner_connect_limit;
        let deadline = Instant::now() + limit;
        let mut last_error = io::Error::from(io::ErrorKind::NotConnected);

        for attempt in 1..=CONNECT_TRIES {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.dial(to, &addresses, left).await {
                Ok(stream) => return Ok(stream),
                Err(error) => {
                    info!(peer = to.0, attempt, %error, "quorum port: cannot connect");
                    last_error = error;
                }
            }
            sleep(CONNECT_PAUSE).await;
        }
        Err(last_error)
    }

    async fn dial(&self, to: ServerId, addresses: &[HostPort], limit: Duration) -> io::Result<Stream> {
        let mut stream = self
            .transport
            .dialer
            .connect_with_fallback(addresses, self.members.election_ip(to), limit)
            .await?;
        let host = addresses.first().map_or("", |address| &address.host);
        let received = sasl::log_in(self.transport.login.as_ref(), &mut stream, host).await?;
        // A leader sends nothing before the first packet of the learner.
        if received.is_empty() { Ok(stream) } else { Err(io::Error::other("it sent unexpected data")) }
    }

    fn addresses(&self, to: ServerId, port: Port) -> io::Result<Vec<HostPort>> {
        let unknown = || io::Error::new(io::ErrorKind::NotFound, format!("server {to} is not configured"));
        let mut addresses = self.members.line(to).ok_or_else(unknown)?.quorum;
        if port == Port::ObserverMaster {
            let observer_master = self.config.net.observer_master_port.ok_or_else(unknown)?;
            for address in &mut addresses {
                address.port = observer_master;
            }
        }
        Ok(addresses)
    }

    /// Moves the stream to the loop, and returns when the link has ended there.
    async fn run_on_loop(
        self: &Arc<Self>,
        id: LinkId,
        link: Arc<Link>,
        (mut stream, received): (Stream, BytesMut),
        is_outgoing: bool,
    ) {
        stream.move_to(&self.the_loop);
        let this = self.clone();
        let run = async move { this.run(id, link, (stream, received), is_outgoing).await };
        // A panic of the task ends the process.
        drop(self.the_loop.spawn(run).await);
    }

    /// Serves an open link until it ends, and reports the end. `received` holds bytes that were read from the
    /// stream before.
    async fn run(
        &self,
        id: LinkId,
        link: Arc<Link>,
        (stream, received): (Stream, BytesMut),
        is_outgoing: bool,
    ) {
        let remote = stream.socket().peer_addr();
        link.attach(stream);

        // The member that accepts a link checks the ensemble of the other one.
        let first_packet_check =
            if is_outgoing { None } else { remote.ok().map(|remote| (remote, self.members.ensemble_ids())) };
        let (spool, spool_reader) = spool::new(Arc::clone(&self.config));
        let mut reader = LinkReader {
            id,
            link: link.clone(),
            driver: self.driver.clone(),
            read_in_time_slice: 0,
            received,
            spool,
            packet_max: self.config.storage.max_record.max(zk_jute::quorum::MAX_PACKET_LEN),
            is_outgoing,
            store: store_config(&self.config.storage),
            first_packet_check,
        };

        let progress = ProgressReporter::new(id, self.driver.clone());
        let mut writer = std::pin::pin!(link_writer::run(&link, progress));
        let reason = tokio::select! {
            ended = reader.read() => ended.err().map_or_else(|| "closed".to_owned(), |error| error.to_string()),
            error = spool_reader.hand_over(id, &link, &self.driver) => format!("cannot read its waiting requests: {error}"),
            ended = &mut writer => ended.err().map_or_else(|| "closed".to_owned(), |error| error.to_string()),
            () = link.wait_closed() => {
                // The driver closed the link. What it queued before may still be sent, within a limit. A
                // writer that is blocked ends here.
                if link.may_linger() {
                    drop(timeout(CLOSE_LIMIT, &mut writer).await);
                }
                "closed".to_owned()
            }
        };

        link.detach();
        self.driver.send(Message::LinkEnded { id, reason });
    }
}
