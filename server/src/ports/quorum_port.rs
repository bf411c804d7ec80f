//! Links between learners and their leader or observer master (upstream `LearnerCnxAcceptor`, `Learner.connectToLeader`).
//!
//! A link has two halves: the reader in this file, and the writer in `super::link_writer`. The reader stops while
//! the driver has more unhandled bytes than the budget of the link. TCP then slows the sender down.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};
use zk_core::Input;
use zk_core::effect::Port;
use zk_core::input::{LinkEvent, LinkId};
use zk_core::tree::TreeBuilder;
use zk_core::zab::opens_heartbeat_link;
use zk_jute::damage::{Gap, Offer};
use zk_jute::image::SnapshotSink;
use zk_jute::quorum::{PacketType, QuorumPacket, SNAP_SIGNATURE};
use zk_jute::snapshot::{SnapshotDecoder, SnapshotPiece, SnapshotTail};
use zk_jute::{ServerId, Zxid};
use zk_store::{FileDisk, LogPlace};

use super::link_writer::{self, Progress};
use super::sasl;
use crate::config::{Config, HostPort};
use crate::disk::store_config::store_config;
use crate::ensemble_id::EnsembleIds;
use crate::handle::{Handle, Message};
use crate::members::Members;
use crate::net::link::Link;
use crate::net::stream::{ReadHalf, Stream, refused};
use crate::net::{MemberTransport, dial};

/// Attempts to connect to a leader, which may not listen yet, and the pause between them (upstream
/// `Learner.connectToLeader`).
const CONNECT_TRIES: u32 = 5;
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
/// Accepted links at a time: two for each id of a quorum, and as many that are still closing.
const ACCEPTED_MAX: usize = 1024;
/// Offers that are read at a time.
const OFFERS_MAX: usize = 4;
/// Bytes read at once.
const READ_CHUNK: usize = 64 << 10;
/// Bytes of a received packet beside its data, while it waits for the driver.
const PARSED_PACKET: usize = 256;
/// Packets that a reader parses before the budget of its link counts them.
const EVENTS_AT_ONCE: usize = 256;
/// How long a closed link may take to send what was queued.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

/// Opens and accepts links.
#[derive(Debug)]
pub struct QuorumPort {
    config: Arc<Config>,
    transport: MemberTransport,
    members: Arc<Members>,
    driver: Handle,
    next_accepted: AtomicU64,
    accepted: AtomicUsize,
    offers: Semaphore,
    /// Where the last offers ended, newest first.
    offered: Mutex<Vec<LogPlace>>,
    /// Whether this member follows a leader, as an observer master must.
    pub follows: watch::Sender<bool>,
    runtime: tokio::runtime::Handle,
}

impl QuorumPort {
    pub fn new(
        config: Arc<Config>,
        transport: MemberTransport,
        members: Arc<Members>,
        driver: Handle,
        runtime: tokio::runtime::Handle,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            transport,
            members,
            driver,
            next_accepted: AtomicU64::new(1),
            accepted: AtomicUsize::new(0),
            offers: Semaphore::new(OFFERS_MAX),
            offered: Mutex::default(),
            follows: watch::Sender::new(false),
            runtime,
        })
    }

    /// Accepts learners. Does not return. With `observers` this is the port of an observer master.
    pub async fn serve(self: Arc<Self>, listener: TcpListener, observers: bool) {
        loop {
            let (stream, from) = dial::accept(&listener, "quorum port").await;
            if self.accepted.fetch_add(1, Ordering::Relaxed) >= ACCEPTED_MAX {
                self.accepted.fetch_sub(1, Ordering::Relaxed);
                warn!(remote = %from, limit = ACCEPTED_MAX, "quorum port: too many links, refusing one");
                continue;
            }
            info!(remote = %from, "quorum port: connected");
            let port = self.clone();
            tokio::spawn(async move {
                port.accept(stream, from, observers).await;
                port.accepted.fetch_sub(1, Ordering::Relaxed);
            });
        }
    }

    async fn accept(&self, socket: TcpStream, from: SocketAddr, observers: bool) {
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
        let id = LinkId(LinkId::ACCEPTED | self.next_accepted.fetch_add(1, Ordering::Relaxed));
        // The requests of a learner's clients wait here until the core has room for them.
        let link = Link::new(2 * self.config.peer.memory.requests);
        let event = if observers { LinkEvent::AcceptedObserver } else { LinkEvent::Accepted };
        self.driver.send(Message::LinkOpened { id, link: link.clone(), event });
        self.run(id, link, (stream, received), false).await;
    }

    /// Opens link `id` to `to`. Reports all events to the driver.
    pub fn connect(self: &Arc<Self>, id: LinkId, to: ServerId, port: Port) -> Arc<Link> {
        let link = Link::new(self.config.peer.memory.received);
        let opening = link.clone();
        let this = self.clone();
        self.runtime.spawn(async move {
            let opened = tokio::select! {
                opened = this.open(to, port) => opened,
                () = link.wait_closed() => Err(io::Error::from(io::ErrorKind::Interrupted)),
            };
            match opened {
                Ok(stream) => {
                    this.driver.send(Message::Link { id, event: LinkEvent::Connected, cost: 0 });
                    this.run(id, link, (stream, BytesMut::with_capacity(READ_CHUNK)), true).await;
                }
                Err(error) => {
                    this.driver.send(Message::LinkEnded {
                        id,
                        reason: format!("cannot connect to server {to}: {error}"),
                    });
                }
            }
        });
        opening
    }

    /// Adds the ids of this ensemble to a packet that begins a link.
    pub fn introduce(&self, link: LinkId, packet: &mut QuorumPacket) {
        let is_first =
            matches!(packet.kind, PacketType::FollowerInfo | PacketType::ObserverInfo | PacketType::Sync)
                || opens_heartbeat_link(packet);
        if is_first && link.0 & LinkId::ACCEPTED == 0 {
            self.members.ensemble_ids().add_to_packet(packet);
        }
    }

    /// Reads a part of the history from the logs for the learner at `link`. The storage thread goes on meanwhile.
    /// The learner hears nothing until then and gives up after `initLimit`, so a slow read ends with a snapshot.
    pub fn read_history(self: &Arc<Self>, link: LinkId, from: Zxid, until: Zxid, most: usize) {
        let this = self.clone();
        let store = store_config(&self.config.storage);
        let limit =
            Duration::from_millis(self.config.peer.tick_ms.saturating_mul(self.config.peer.init_limit) / 2);
        let reading =
            self.runtime.spawn_blocking(move || zk_store::read_history(&FileDisk, &store, from, until, most));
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
            this.driver.send(Message::Link { id: link, event: LinkEvent::History(history), cost: 0 });
        });
    }

    /// Reads a part of `gap` from the logs for the damaged member at `link`. If that fails, the member asks again later.
    pub fn read_offer(self: &Arc<Self>, link: LinkId, gap: Gap, most: usize) {
        let this = self.clone();
        self.runtime.spawn_blocking(move || {
            let store = store_config(&this.config.storage);
            let mut place = this.offered.lock().iter().copied().find(|place| place.zxid == gap.after);
            let read = this
                .offers
                .try_acquire()
                .map(|_turn| zk_store::read_offer(&FileDisk, &store, gap, most, &mut place));
            let mut offered = this.offered.lock();
            *offered = place.into_iter().chain(offered.iter().copied()).take(OFFERS_MAX).collect();
            drop(offered);
            if let Ok(Err(error)) = &read {
                warn!(%error, "the logs cannot be read for a damaged member");
            }
            let offer = Box::new(read.ok().and_then(Result::ok).unwrap_or(Offer::empty(gap)));
            this.driver.send(Message::Link { id: link, event: LinkEvent::Offer(offer), cost: 0 });
        });
    }

    async fn open(&self, to: ServerId, port: Port) -> io::Result<Stream> {
        let addresses = self.addresses(to, port)?;
        let limit = self.config.net.learner_connect_limit;
        let deadline = Instant::now() + limit;
        let mut last = io::Error::from(io::ErrorKind::NotConnected);
        for attempt in 1..=CONNECT_TRIES {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.dial(&addresses, left).await {
                Ok(stream) => return Ok(stream),
                Err(error) => {
                    info!(peer = to.0, attempt, %error, "quorum port: cannot connect");
                    last = error;
                }
            }
            sleep(CONNECT_PAUSE).await;
        }
        Err(last)
    }

    async fn dial(&self, addresses: &[HostPort], limit: Duration) -> io::Result<Stream> {
        let mut stream = self.transport.dialer.connect(addresses, limit).await?;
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

    /// Serves an open link until it ends, and reports the end. `received` holds bytes that were read from the stream
    /// before.
    async fn run(
        &self,
        id: LinkId,
        link: Arc<Link>,
        (stream, received): (Stream, BytesMut),
        may_receive_snapshot: bool,
    ) {
        let remote = stream.socket().peer_addr();
        let (read, write) = stream.into_split();
        let mut reader = LinkReader {
            id,
            link: link.clone(),
            driver: self.driver.clone(),
            socket: read,
            received,
            limit: self.config.storage.max_record.max(zk_jute::quorum::MAX_PACKET_LEN),
            may_receive_snapshot,
            unchecked: remote
                .ok()
                .filter(|_| !may_receive_snapshot)
                .map(|remote| (remote, self.members.ensemble_ids())),
        };
        let progress = Progress::new(id, self.driver.clone());
        let mut writer = std::pin::pin!(link_writer::run(&link, write, progress));
        let reason = tokio::select! {
            ended = reader.read() => ended.err().map_or_else(|| "closed".to_owned(), |error| error.to_string()),
            ended = &mut writer => ended.err().map_or_else(|| "closed".to_owned(), |error| error.to_string()),
            () = link.wait_closed() => {
                // The driver closed the link. What it queued before may still be sent, within a limit. A writer that
                // is blocked ends here.
                if link.may_linger() {
                    drop(timeout(CLOSE_LIMIT, &mut writer).await);
                }
                "closed".to_owned()
            }
        };
        self.driver.send(Message::LinkEnded { id, reason });
    }
}

/// The receive side of one link.
struct LinkReader {
    id: LinkId,
    link: Arc<Link>,
    driver: Handle,
    socket: ReadHalf,
    received: BytesMut,
    /// Longest packet, in bytes; `received` never holds more than that and one chunk.
    limit: usize,
    may_receive_snapshot: bool,
    /// Until the first packet of a link that this member has accepted: the sender, and the ids that it must fit.
    unchecked: Option<(SocketAddr, EnsembleIds)>,
}

impl LinkReader {
    async fn read(&mut self) -> io::Result<()> {
        let mut events: Vec<(LinkEvent, usize)> = Vec::new();
        // Set while a packet is not whole. On a narrow link, one packet can take longer than a member may be silent.
        let mut partial: Option<Progress> = None;
        loop {
            let decoded = QuorumPacket::try_decode_limited(&self.received, self.limit);
            let Ok(Some((packet, len))) = decoded else {
                self.report_all(&mut events).await;
                decoded.map_err(invalid)?;
                if !self.received.is_empty() && self.unchecked.is_none() {
                    partial.get_or_insert_with(|| Progress::new(self.id, self.driver.clone())).moved();
                }
                self.fill().await?;
                continue;
            };
            partial = None;
            self.received.advance(len);
            if let Some((remote, ids)) = self.unchecked.take() {
                ids.check_packet(&packet).inspect_err(|error| refused("quorum port", remote, error))?;
            }
            let (kind, zxid) = (packet.kind, packet.zxid);
            if !events.last_mut().is_some_and(|(last, _)| last.absorb(&packet)) {
                events.push((LinkEvent::Packet(packet), len + PARSED_PACKET));
            }
            if kind == PacketType::Snap || events.len() == EVENTS_AT_ONCE {
                self.report_all(&mut events).await;
            }
            if kind == PacketType::Snap {
                self.read_snapshot(zxid).await?;
            }
        }
    }

    /// One message has all events, if the budget allows it. With one for each, the driver would wake for the first, and
    /// the disk would sync small batches.
    async fn report_all(&self, events: &mut Vec<(LinkEvent, usize)>) {
        if events.len() > 1 && self.link.try_reserve(events.iter().map(|(_, bytes)| bytes).sum()) {
            let message = |(event, bytes)| Message::Link { id: self.id, event, cost: bytes as u32 };
            self.driver.send(Message::Several(events.drain(..).map(message).collect()));
        }
        for (event, bytes) in events.drain(..) {
            self.report(event, bytes).await;
        }
    }

    async fn fill(&mut self) -> io::Result<()> {
        self.received.reserve(READ_CHUNK);
        match self.socket.read_buf(&mut self.received).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the other side closed the connection")),
            _ => Ok(()),
        }
    }

    /// Sends an event to the driver when the budget of the link allows it.
    async fn report(&self, event: LinkEvent, bytes: usize) {
        let cost = self.link.reserve(bytes, || self.driver.input(Input::Tick)).await;
        self.driver.send(Message::Link { id: self.id, event, cost });
    }

    /// Reads the snapshot that follows SNAP, record by record, and its signature.
    async fn read_snapshot(&mut self, zxid: Zxid) -> io::Result<()> {
        if !self.may_receive_snapshot {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a learner sent SNAP"));
        }
        // The core takes an event after SNAP only when its own tree is freed. Each of these reports takes the whole
        // budget, so the second waits until the core has handled the first.
        for _ in 0..2 {
            self.report(LinkEvent::Progress, usize::MAX).await;
        }
        let mut decoder = SnapshotDecoder::with_limit(self.limit);
        let mut builder = TreeBuilder::new();
        let mut progress = Progress::new(self.id, self.driver.clone());
        'stream: loop {
            decoder.push(&self.received);
            self.received.clear();
            while let Some(piece) = decoder.next().map_err(invalid)? {
                match piece {
                    SnapshotPiece::Head(head) => builder.head(head),
                    SnapshotPiece::Node(node) => builder.node(node).map_err(io::Error::other)?,
                    SnapshotPiece::End => break 'stream,
                }
            }
            self.fill().await?;
            progress.moved();
        }
        self.received.extend_from_slice(&decoder.take_rest());
        self.read_signature().await?;
        let tree = builder.finish(SnapshotTail::default(), zxid).map_err(io::Error::other)?;
        self.report(LinkEvent::Snapshot(Box::new(tree)), 0).await;
        Ok(())
    }

    async fn read_signature(&mut self) -> io::Result<()> {
        let len = 4 + SNAP_SIGNATURE.len();
        while self.received.len() < len {
            self.fill().await?;
        }
        let signature = self.received.split_to(len);
        if &signature[4..] == SNAP_SIGNATURE.as_bytes() {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, "the snapshot does not end in its signature"))
    }
}

fn invalid(error: zk_jute::DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
