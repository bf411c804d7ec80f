//! Carries votes between the election ports of the members (upstream `QuorumCnxManager`).
//!
//! - **Each pair of members has one connection.** The member with the larger id keeps the connection that it
//!   opened. It closes a connection that the other member opened, and dials back.
//! - **Only the newest vote for a member is kept**, so at most [`zk_jute::election::MAX_FRAME_LEN`] bytes
//!   wait for each of at most `MAX_PEERS` members. A new connection sends the last vote again, because it may
//!   have been lost with the old connection.
//! - **A member is dialled by its name, and perhaps at a fallback address**, because DNS learns of a new pod
//!   late. The fallback is the address from which that member has just called, or one that an admin action
//!   names. While a connection is open, its remote address is the fallback of the quorum port: see
//!   [`Members::election_ip`].
//! - **No vote of another ensemble reaches the core.** The configuration in a vote carries the ids of the
//!   sender's ensemble. If both members have ids and share none, the connection ends.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};
use tracing::{debug, info, warn};
use zk_core::Input;
use zk_jute::election::{
    InitialMessage, Notification, PROTOCOL_VERSION_V1, PROTOCOL_VERSION_V2, frame, try_unframe,
};
use zk_jute::{ServerId, Writer};

use super::sasl;
use crate::admin_actions::ElectionDialer;
use crate::config::{HostPort, NetConfig, server_line};
use crate::handle::Handle;
use crate::members::Members;
use crate::net::stream::{ReadHalf, Stream, WriteHalf, is_tls, refused};
use crate::net::{MemberTransport, dial};
use crate::record::Record;
use crate::tls::is_abandoned;

/// Members with a queue here: 255 ids, and as many observers without an id.
const MAX_PEERS: usize = 512;
/// How long a connection may take to send its initial message.
const INITIAL_MESSAGE_LIMIT: Duration = Duration::from_secs(10);
/// After this time a vote starts another dial beside one that is under way, and a connection whose data is not
/// acknowledged ends. TCP retries at growing intervals, so it would notice the end of an outage late.
const RETRY_AFTER: Duration = Duration::from_millis(900);
/// The id that an observer without one sends (upstream `QuorumPeer.OBSERVER_ID`).
const ANONYMOUS_OBSERVER: i64 = i64::MAX;

/// The election port of this member.
#[derive(Debug)]
pub struct ElectionPort {
    my_id: ServerId,
    members: Arc<Members>,
    /// Send all own addresses, not only the first.
    multi_address: bool,
    connect_timeout: Duration,
    transport: MemberTransport,
    driver: Handle,
    record: Arc<Record>,
    peers: Mutex<HashMap<ServerId, Arc<Peer>>>,
    /// Observers without an id get negative ones, counting down.
    next_anonymous_id: AtomicI64,
    runtime: tokio::runtime::Handle,
}

/// One other member.
#[derive(Debug, Default)]
struct Peer {
    state: Mutex<PeerState>,
    /// Wakes the writer of the current connection.
    wake: Notify,
    /// Number of the newest connection, which replaces every older one.
    generation: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct PeerState {
    /// The newest vote, until the writer takes it.
    pending: Option<Bytes>,
    /// A new connection repeats this, unless a vote is pending.
    last_sent: Option<Bytes>,
    /// Number of the connection in use.
    connected: Option<u64>,
    /// When the last dial began, until a dial ends. Meanwhile, votes begin one in each [`RETRY_AFTER`].
    dialling_since: Option<Instant>,
    /// Why the last dial failed. The log has only a change of the cause, because an observer dials several
    /// times a second.
    last_failure: Option<String>,
}

impl PeerState {
    /// True if the caller must dial.
    fn begin_dial_if_due(&mut self) -> bool {
        let due = self.connected.is_none()
            && self.dialling_since.is_none_or(|since| since.elapsed() >= RETRY_AFTER);
        if due {
            self.dialling_since = Some(Instant::now());
        }
        due
    }
}

impl ElectionDialer for ElectionPort {
    fn connect(self: Arc<Self>, to: ServerId, address: IpAddr) {
        let addresses = self.addresses(to);
        if to == self.my_id || addresses.is_empty() {
            return;
        }

        let Some(peer) = self.peer(to) else { return };
        let is_connected = peer.state.lock().connected.is_some();
        if !is_connected {
            self.spawn_dial(to, peer, addresses, Some(address));
        }
    }
}

impl ElectionPort {
    /// Prepares the port; [`Self::serve`] listens.
    pub fn new(
        members: Arc<Members>,
        net: &NetConfig,
        transport: MemberTransport,
        driver: Handle,
        record: Arc<Record>,
        runtime: tokio::runtime::Handle,
    ) -> Arc<Self> {
        Arc::new(Self {
            my_id: members.my_id,
            members,
            multi_address: net.multi_address,
            connect_timeout: net.election_connect_timeout,
            transport,
            driver,
            record,
            peers: Mutex::default(),
            next_anonymous_id: AtomicI64::new(-1),
            runtime,
        })
    }

    /// Accepts connections. Does not return.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        loop {
            let (socket, from) = dial::accept(&listener, "election port").await;
            let port = self.clone();
            tokio::spawn(async move { port.accept(socket, from).await });
        }
    }

    /// Sends `notification` to `to`, in place of one that still waits. Opens a connection if there is none.
    pub fn send(self: &Arc<Self>, to: ServerId, notification: &Notification) {
        if to == self.my_id {
            return;
        }

        let config = self.members.ensemble_ids().append_to_config(notification.config.clone());
        let notification = Notification { config, ..notification.clone() };
        let mut bytes = Vec::new();
        frame(&Writer::build(|w| notification.encode(w)), &mut bytes);

        let Some(peer) = self.peer(to) else { return };
        let must_dial = {
            let mut state = peer.state.lock();
            state.pending = Some(bytes.into());
            state.begin_dial_if_due()
        };
        peer.wake.notify_one();
        if must_dial {
            self.spawn_dial(to, peer, self.addresses(to), None);
        }
    }

    fn addresses(&self, id: ServerId) -> Vec<HostPort> {
        self.members.line(id).map_or_else(Vec::new, |line| line.election)
    }

    /// The initial message that this member sends on a connection it opens.
    fn initial_message(&self) -> Bytes {
        let mine = self.members.own_line().map_or_else(Vec::new, |line| line.election);
        let (protocol_version, address_count) =
            if self.multi_address { (PROTOCOL_VERSION_V2, mine.len()) } else { (PROTOCOL_VERSION_V1, 1) };
        let addresses = mine.iter().take(address_count).map(ToString::to_string).collect();
        let message = InitialMessage { protocol_version, sid: self.my_id, addresses };
        Writer::build(|w| message.encode(w))
    }

    /// The entry of a member, which is created if necessary. `None` if there are too many.
    fn peer(&self, id: ServerId) -> Option<Arc<Peer>> {
        let mut peers = self.peers.lock();
        if peers.len() >= MAX_PEERS && !peers.contains_key(&id) {
            warn!(peer = id.0, limit = MAX_PEERS, "election port: too many members, ignoring one");
            return None;
        }
        Some(peers.entry(id).or_default().clone())
    }

    /// Dials `to` in a task of its own, which then serves the connection if this member is the one to keep
    /// it.
    fn spawn_dial(
        self: &Arc<Self>,
        to: ServerId,
        peer: Arc<Peer>,
        addresses: Vec<HostPort>,
        fallback_ip: Option<IpAddr>,
    ) {
        let port = self.clone();
        let mut connections = peer.generation.subscribe();
        self.runtime.spawn(async move {
            let opened = tokio::select! {
                opened = port.open(&addresses, fallback_ip) => opened,
                // Another dial was faster, or the other member has asked for a new one.
                _ = connections.changed() => return,
            };

            let failure = opened.as_ref().err().map(ToString::to_string);
            // The library for TLS reports a certificate that it does not trust as invalid data.
            let is_handshake = opened.as_ref().is_err_and(|error| {
                matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData)
            });
            let handshake_error = if is_handshake { failure.as_deref() } else { None };
            port.record.dial_ended(to.0, handshake_error);
            port.members.record_dial(to, failure.clone());

            let is_logged_already = {
                let mut state = peer.state.lock();
                state.dialling_since = None;
                if failure.is_some() && state.connected.is_none() {
                    port.driver.input(Input::Unreachable(to));
                }
                std::mem::replace(&mut state.last_failure, failure.clone()) == failure
            };

            match opened {
                // The member with the larger id closes this connection and dials back.
                Ok(_) if to > port.my_id => debug!(peer = to.0, "election port: the peer will dial back"),
                Ok((stream, received)) => port.run(to, peer, stream, received).await,
                Err(_) if is_logged_already => {}
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    warn!(peer = to.0, %error, "election port: no connection");
                }
                Err(error) => info!(peer = to.0, %error, "election port: no connection"),
            }
        });
    }

    /// Connects and sends the initial message in one segment, because upstream reads the address with a
    /// single `read`. Returns the connection with what the other member has sent already.
    async fn open(
        &self,
        addresses: &[HostPort],
        fallback_ip: Option<IpAddr>,
    ) -> io::Result<(Stream, BytesMut)> {
        let mut stream =
            self.transport.dialer.connect_with_fallback(addresses, fallback_ip, self.connect_timeout).await?;
        stream.write_all(&self.initial_message()).await?;
        stream.flush().await?;

        let host = addresses.first().map_or("", |address| &address.host);
        let received = sasl::log_in(self.transport.login.as_ref(), &mut stream, host).await?;
        Ok((stream, received))
    }

    /// Finds out who has dialled, and then serves the connection or dials back.
    async fn accept(self: Arc<Self>, socket: TcpStream, from: SocketAddr) {
        if let Err(error) = socket.set_nodelay(true) {
            debug!(remote = %from, %error, "election port: handshake failed");
        }
        let mut stream = match self.transport.acceptor.accept(socket, || self.members.hosts()).await {
            Ok(stream) => stream,
            // If two members dial each other at once, one of them gives up its call.
            Err(error) if is_abandoned(&error) => {
                return debug!(remote = %from, %error, "election port: handshake failed");
            }
            Err(error) => return refused("election port", from, &error),
        };

        let mut received = BytesMut::with_capacity(256);
        let message = match timeout(INITIAL_MESSAGE_LIMIT, read_initial(&mut stream, &mut received)).await {
            Ok(Ok(message)) => message,
            Ok(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
                return refused("election port", from, &error);
            }
            Ok(Err(error)) => return debug!(remote = %from, %error, "election port: handshake failed"),
            Err(_) => return debug!(remote = %from, "election port: no initial message"),
        };

        let (login, hosts) = (self.transport.login.as_ref(), || self.members.hosts());
        if let Err(error) = sasl::authenticate_peer(login, &mut stream, &mut received, hosts).await {
            self.members.record_refusal(message.sid, error.to_string());
            return refused("election port", from, &error);
        }

        let sid = match message.sid {
            ServerId(ANONYMOUS_OBSERVER) => ServerId(self.next_anonymous_id.fetch_sub(1, Ordering::Relaxed)),
            sid => sid,
        };
        if sid == self.my_id {
            return warn!(remote = %from, peer = sid.0, "election port: two servers share an id");
        }

        // An observer without an id has no server line, so it keeps the connection that it opened.
        let Some(peer) = self.peer(sid) else { return };
        if sid < self.my_id && sid.0 >= 0 {
            return self.hang_up_and_dial_back(sid, peer, stream, message).await;
        }

        info!(peer = sid.0, remote = %from, "election port: connected");
        self.run(sid, peer, stream, received).await;
    }

    async fn hang_up_and_dial_back(
        self: Arc<Self>,
        sid: ServerId,
        peer: Arc<Peer>,
        stream: Stream,
        message: InitialMessage,
    ) {
        let fallback_ip = dial::other_machine(stream.socket());
        drop(stream);

        // The addresses that the member announces come first. This member's configuration may not have its
        // line yet.
        let mut addresses: Vec<HostPort> =
            message.addresses.iter().filter_map(|text| server_line::parse_host_port(text).ok()).collect();
        addresses.retain(|address| !address.is_wildcard());
        addresses.extend(self.addresses(sid));

        let must_dial = {
            let mut state = peer.state.lock();
            // The other member has closed its old connection, or it would not have opened another.
            (state.connected, state.dialling_since) = (None, None);
            self.members.set_election_ip(sid, None);
            peer.generation.send_modify(|generation| *generation += 1);
            state.begin_dial_if_due()
        };
        if must_dial {
            self.spawn_dial(sid, peer, addresses, fallback_ip);
        }
    }

    /// Serves the connection to `sid`, which replaces any other.
    async fn run(self: Arc<Self>, sid: ServerId, peer: Arc<Peer>, stream: Stream, received: BytesMut) {
        let mut newest = peer.generation.subscribe();
        let generation = {
            let mut state = peer.state.lock();
            peer.generation.send_modify(|generation| *generation += 1);
            let generation = *peer.generation.borrow();
            (state.connected, state.dialling_since) = (Some(generation), None);
            self.members.set_election_ip(sid, dial::other_machine(stream.socket()));
            if state.pending.is_none() {
                state.pending = state.last_sent.clone();
            }
            generation
        };
        peer.wake.notify_one();

        if let Err(error) = SockRef::from(stream.socket()).set_tcp_user_timeout(Some(RETRY_AFTER)) {
            debug!(peer = sid.0, %error, "election port: cannot set a socket option");
        }

        let remote = stream.socket().peer_addr();
        let (read, write) = stream.into_split();
        let ended = tokio::select! {
            ended = self.read_loop(sid, read, received) => ended,
            ended = write_loop(&peer, generation, write) => ended,
            // This also ends a read or write that the other member blocks.
            _ = newest.wait_for(|newest| *newest != generation) => Err(replaced()),
        };

        let timed_out = ended.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::TimedOut);
        match (ended, remote) {
            (Err(error), Ok(remote)) if error.kind() == io::ErrorKind::PermissionDenied => {
                self.members.record_refusal(sid, error.to_string());
                refused("election port", remote, &error);
            }
            (Err(error), _) => debug!(peer = sid.0, %error, "election port: connection ended"),
            (Ok(()), _) => {}
        }

        let mut state = peer.state.lock();
        let is_replaced = state.connected != Some(generation);
        if is_replaced {
            return;
        }
        state.connected = None;
        self.members.set_election_ip(sid, None);

        // An election does not wait for an unreachable member, and a timeout does not show that the member
        // has stopped. The report is sent under the lock, so that it comes before the votes of the next
        // connection.
        if !timed_out {
            self.driver.input(Input::Unreachable(sid));
        }
        drop(state);

        // Otherwise each observer without an id would take one of the `MAX_PEERS` entries for good.
        if self.members.line(sid).is_none() {
            self.peers.lock().remove(&sid);
        }
    }

    /// Hands each vote to the driver. Returns only with an error, which a vote of another ensemble causes
    /// too.
    async fn read_loop(&self, sid: ServerId, mut read: ReadHalf, mut received: BytesMut) -> io::Result<()> {
        loop {
            while let Some((body, len)) = try_unframe(&received).map_err(invalid)? {
                received.advance(len);
                match Notification::decode(body) {
                    Ok(notification) => {
                        self.members.ensemble_ids().check_vote(notification.config.as_deref())?;
                        self.members.forget_election_errors(sid);
                        self.members.record_announced(sid, notification.config.clone());
                        self.driver.input(Input::Vote { from: sid, notification });
                    }
                    Err(error) => warn!(peer = sid.0, %error, "election port: message ignored"),
                }
            }

            // Bounded by the frame limit: `try_unframe` refuses a longer frame by its length.
            if read.read_buf(&mut received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

/// Sends each pending vote, until the connection fails or is replaced.
async fn write_loop(peer: &Peer, generation: u64, mut write: WriteHalf) -> io::Result<()> {
    loop {
        let next = {
            let mut state = peer.state.lock();
            if state.connected != Some(generation) {
                return Err(replaced());
            }
            let next = state.pending.take();
            if next.is_some() {
                state.last_sent.clone_from(&next);
            }
            next
        };

        match next {
            Some(bytes) => {
                write.write_all(&bytes).await?;
                write.flush().await?;
            }
            None => peer.wake.notified().await,
        }
    }
}

fn replaced() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionAborted, "replaced by another connection")
}

async fn read_initial(stream: &mut Stream, received: &mut BytesMut) -> io::Result<InitialMessage> {
    loop {
        if is_tls(received) {
            let why = "it uses TLS, which this port does not: set sslQuorum=true or portUnification=true";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        if let Some((message, len)) = InitialMessage::try_decode(received).map_err(invalid)? {
            received.advance(len);
            return Ok(message);
        }
        if stream.read_buf(received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn invalid(error: zk_jute::DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
