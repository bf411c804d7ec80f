//! The port for clients (upstream `NIOServerCnxnFactory`). Each connection has one task, which moves bytes between
//! the socket and a [`ClientConn`], the protocol without I/O.
//!
//! The task answers reads from the shared tree. In one round it parses all that was received, hands the requests for
//! the core to the driver in one message, and writes all answers at once.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::RwLock;
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tracing::{debug, info, warn};
use zk_core::client::{ClientConfig, ClientConn, CloseReason, ConnInfo, RequestThrottle};
use zk_core::input::ClientCommand;
use zk_core::intake::Lane;
use zk_core::pipeline::auth::certificate_ids;
use zk_core::time::Now;
use zk_core::{Input, Shared};
use zk_jute::SessionId;
use zk_jute::records::Id;
use zk_member_api::insight;

use super::beyond_limit::BeyondLimit;
use super::request_budget::{ALLOWANCE, RequestBudget, Share, stalled};
use crate::admin::context::Admin;
use crate::admin::thread::AdminThread;
use crate::admin::words::{self, First};
use crate::clock::Clock;
use crate::handle::{Handle, Message};
use crate::login::Login;
use crate::mailbox::Mailbox;
use crate::metrics::{Metrics, RecentSummaries};
use crate::net::connections::{Admission, Connections};
use crate::net::dial;
use crate::net::stream::{Acceptor, Stream};
use crate::tls::names::subject;

/// Bytes read at once from a client that sends much.
const READ_CHUNK: usize = 64 << 10;
/// Bytes read at once from any other client: thousands of idle connections must not hold thousands of large buffers.
const READ_LITTLE: usize = 4 << 10;
/// A connection keeps its thread for so many rounds of answers, or so many milliseconds. A round fills the output once.
/// Without this, a client that reads as fast as it is answered would keep the thread.
const ROUNDS_AT_ONCE: usize = 8;
const TURN_MS: u64 = 1;
/// Unsent bytes that the system may buffer for a client (`TCP_NOTSENT_LOWAT`); its default is megabytes. What the
/// system buffers hides whether a slow client still reads its answers. A client that reads 16 KiB a second takes this
/// much within the shortest session timeout.
const UNSENT_MAX: u32 = 64 << 10;
/// A request of this size goes to the driver alone, so that the core can pause after it.
const LARGE_REQUEST: usize = 64 << 10;
/// How long a closing connection waits for a client that does not read.
const CLOSE_PATIENCE: Duration = Duration::from_secs(2);
/// How long a closing connection may stay open.
const CLOSE_LIMIT: Duration = Duration::from_secs(30);
const TOO_MANY_HANDSHAKES: &str =
    "too many TLS handshakes are in progress: raise netty.server.outstandingHandshake.limit";

/// The client port. One for the process.
#[derive(Debug)]
pub struct ClientPort {
    /// The settings for new connections. A reload replaces them.
    pub config: RwLock<Arc<ClientConfig>>,
    pub shared: Arc<Shared>,
    pub driver: Handle,
    pub connections: Arc<Connections>,
    pub metrics: Arc<Metrics>,
    pub admin: Arc<Admin>,
    /// How clients log in with SASL; `None`: they cannot.
    pub login: Option<Login>,
    /// The thread that answers four-letter words.
    pub admin_thread: AdminThread,
    pub clock: Clock,
    /// Requests in flight at which connections that have any stop reading (`globalOutstandingLimit`, divided among the
    /// other members of a quorum as upstream divides it).
    pub outstanding_limit: usize,
    /// Wakes a connection that waits because `request_throttle_max_requests` are in flight.
    pub request_slot_freed: Notify,
    pub request_budget: RequestBudget,
}

impl ClientPort {
    /// Accepts clients. Does not return.
    pub async fn serve(self: Arc<Self>, listener: TcpListener, acceptor: Acceptor) {
        // Accepted sockets inherit this option.
        if let Err(error) = SockRef::from(&listener).set_tcp_notsent_lowat(UNSENT_MAX) {
            warn!(%error, "client port: a client that reads slowly may count as silent");
        }
        let mut beyond_limit = BeyondLimit::default();
        loop {
            let (stream, remote) = dial::accept(&listener, "client port").await;
            // Only a member in a pod has a token.
            let local =
                stream.local_addr().ok().filter(|_| self.admin.config.admin.acts_token_file.is_some());
            let memory = self.admin.shared.memory.read().limit;
            let least =
                local.map_or(0, |local| crate::net::sidecar::allowance(remote.ip(), local.ip(), memory));
            match self.connections.admit(canonical(remote), matches!(acceptor, Acceptor::Tls(_)), least) {
                Ok(admission) => {
                    tokio::spawn(self.clone().connection(stream, acceptor.clone(), admission));
                }
                Err(why) => {
                    let connection = self.clone().word_only(stream, acceptor.clone(), canonical(remote), why);
                    beyond_limit.spawn(connection).await;
                }
            }
        }
    }

    async fn connection(self: Arc<Self>, socket: TcpStream, acceptor: Acceptor, admission: Admission) {
        let remote = admission.view.remote;
        let mut input = BytesMut::with_capacity(READ_LITTLE);
        let limit_ms = self.admin.config.client.sessionless_timeout;
        let begin = async {
            let mut stream = self.open(&acceptor, socket).await?;
            first_bytes(&mut stream, &mut input).await.map(|first| (stream, first))
        };
        let (stream, first) = match timeout(Duration::from_millis(limit_ms), begin).await {
            Ok(Ok(begun)) => begun,
            Ok(Err(error)) => {
                // A client that closed the connection before its first byte is a probe.
                if error.kind() == io::ErrorKind::PermissionDenied {
                    self.connections.log_refusal(remote, &error.to_string());
                }
                return self.ended(remote, None, &CloseReason::PeerClosed(error.to_string()));
            }
            Err(_) => return self.ended(remote, None, &CloseReason::HandshakeTimeout(limit_ms)),
        };
        self.metrics.bytes_received.add(input.len() as u64);
        match words::classify(first) {
            First::TelnetClose => {}
            First::Word(word) => match self.admin_thread.take_stream(stream) {
                Ok(stream) => self.admin_thread.clone().spawn(async move {
                    self.word(stream, remote, input, word).await;
                    drop(admission);
                }),
                Err(error) => debug!(%remote, %word, %error, "four-letter word failed"),
            },
            First::Foreign(why) => self.connections.log_refusal(remote, why),
            First::Frame => self.session(stream, admission, input).await,
        }
    }

    async fn session(&self, stream: Stream, admission: Admission, input: BytesMut) {
        if let Err(error) = stream.socket().set_nodelay(true) {
            return debug!(remote = %admission.view.remote, %error, "client connection failed");
        }
        let now = self.clock.now();
        let ip = admission.view.remote.ip();
        let config = self.config.read().clone();
        let mut conn = ClientConn::new(admission.conn, ip, config, self.shared.clone(), now);
        if let Err(error) = self.introduce(&mut conn, &stream) {
            return warn!(remote = %admission.view.remote, error = format!("{error:#}"), "client refused");
        }
        let mailbox = Arc::new(Mailbox::new(conn.inbox()));
        let published = conn.info();
        let mut session = Session {
            port: self,
            stream,
            conn,
            mailbox,
            admission,
            input,
            share: Share::of(&self.request_budget),
            read_size: READ_LITTLE,
            registered: false,
            socket_full: false,
            quiet_since: Instant::now(),
            published,
            published_ids: Arc::default(),
            recent_summaries: RecentSummaries::default(),
        };
        session.run().await;
        session.finish().await;
    }

    /// Accepts a connection, with a TLS handshake if the port has TLS, and counts it.
    async fn open(&self, acceptor: &Acceptor, socket: TcpStream) -> io::Result<Stream> {
        let handshake = match acceptor {
            Acceptor::Plain => None,
            Acceptor::Tls(_) | Acceptor::PlainOrTls(_) => {
                match self.metrics.handshakes.begin(self.admin.config.live.get().handshakes_max) {
                    None => return Err(io::Error::new(io::ErrorKind::PermissionDenied, TOO_MANY_HANDSHAKES)),
                    handshake => handshake,
                }
            }
        };
        let stream = acceptor.accept(socket, Vec::new).await?;
        if let Some(handshake) = handshake {
            handshake.succeed();
        }
        if let Stream::Plain(socket) = &stream {
            let local = socket.peer_addr().is_ok_and(|remote| remote.ip().to_canonical().is_loopback());
            if local { &self.metrics.plain_local } else { &self.metrics.plain_remote }.add(1);
        }
        Ok(stream)
    }

    /// Gives the connection the identity in the certificate of the client, and a SASL login if there is one.
    fn introduce(&self, conn: &mut ClientConn, stream: &Stream) -> anyhow::Result<()> {
        if let Some(certificate) = stream.peer_certificates().first() {
            let ids = certificate_ids(&subject(certificate)?, &self.admin.config.peer.rules);
            conn.introduce(ids).map_err(|_| anyhow::anyhow!("the subject of its certificate is too long"))?;
        }
        if let Some(login) = &self.login {
            conn.offer_sasl(login.server());
        }
        Ok(())
    }

    /// Wakes a connection that waits for a request slot if one is free.
    fn wake_waiting_connection(&self) {
        if self.admin.limits.requests.as_ref().is_some_and(RequestThrottle::has_place_for_another) {
            self.request_slot_freed.notify_one();
        }
    }

    /// Upstream's `shouldThrottle`: true if too many requests are in flight in all. Connections that have some of
    /// them then stop reading.
    fn is_overloaded(&self) -> bool {
        self.connections.outstanding() > self.outstanding_limit
    }

    /// Counts and logs the end of a connection.
    fn ended(&self, remote: SocketAddr, session: Option<SessionId>, reason: &CloseReason) {
        self.metrics.connection_ended(reason);
        let is_usual = match reason {
            CloseReason::SessionClosed | CloseReason::Farewell => true,
            // A session that loses its connection may expire next.
            CloseReason::PeerClosed(_) | CloseReason::ByServer => session.is_none(),
            _ => false,
        };
        let session = session.map(tracing::field::display);
        match reason {
            _ if is_usual => debug!(session, %remote, %reason, "client connection closed"),
            CloseReason::BadLength { .. } => warn!(session, %remote, %reason, "client connection closed"),
            _ => info!(session, %remote, %reason, "client connection closed"),
        }
    }
}

/// The address as ACLs and limits expect it: a socket for IPv6 and IPv4 shows IPv4 clients as mapped addresses.
fn canonical(remote: SocketAddr) -> SocketAddr {
    SocketAddr::new(remote.ip().to_canonical(), remote.port())
}

fn is_large(input: &Input) -> bool {
    matches!(input, Input::Client { command: ClientCommand::Request(request), .. } if request.body.len() >= LARGE_REQUEST)
}

pub(super) async fn first_bytes(stream: &mut Stream, input: &mut BytesMut) -> io::Result<[u8; 4]> {
    loop {
        if let Some(first) = input.first_chunk() {
            return Ok(*first);
        }
        if stream.read_buf(input).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// One connection that speaks the client protocol.
struct Session<'a> {
    port: &'a ClientPort,
    stream: Stream,
    conn: ClientConn,
    mailbox: Arc<Mailbox>,
    admission: Admission,
    /// Received and not parsed. Bound: the request that `share` has room for, and one chunk.
    input: BytesMut,
    share: Share<'a>,
    /// Bytes to read next.
    read_size: usize,
    /// The driver knows the mailbox.
    registered: bool,
    /// The socket did not take all output, because the client does not read.
    socket_full: bool,
    /// When a large request last got its memory or more bytes.
    quiet_since: Instant,
    published: ConnInfo,
    published_ids: Arc<[Id]>,
    recent_summaries: RecentSummaries,
}

impl Session<'_> {
    async fn run(&mut self) {
        let mut deadline = std::pin::pin!(sleep(Duration::ZERO));
        let mut armed = None;
        // If this server stood still, the client may have left long ago, and have its session at another one.
        if ClientConn::resumes(&self.input) && self.stream.has_ended() {
            return self.connection_lost(&io::ErrorKind::UnexpectedEof.into());
        }
        loop {
            let more = self.work();
            if self.conn.closing().is_some() {
                return;
            }
            if more {
                tokio::task::yield_now().await;
                continue;
            }
            // A deadline that moved later is set only when the old one has passed, because it moves with nearly every
            // request.
            let wanted = self.conn.next_deadline();
            if deadline.is_elapsed() || wanted < armed {
                armed = wanted;
                self.arm(deadline.as_mut());
            }
            let writing = !self.conn.output().is_empty() || self.stream.wants_flush();
            let reading = self.conn.wants_input();
            let quiet_since = self.quiet_since;
            tokio::select! {
                ready = self.stream.readable(), if reading || self.conn.looks_ahead() => match ready {
                    Ok(()) => self.receive(),
                    Err(error) => self.connection_lost(&error),
                },
                ready = self.stream.writable(), if writing => {
                    if let Err(error) = ready {
                        self.connection_lost(&error);
                    }
                }
                () = self.mailbox.woken() => {}
                bytes = self.share.granted() => {
                    self.quiet_since = Instant::now();
                    self.conn.grant_credit(bytes);
                }
                () = stalled(quiet_since), if reading && self.conn.admitted_len() > ALLOWANCE => self.end_if_stalled(),
                () = self.port.request_slot_freed.notified(), if self.conn.waits_for_place() => {}
                () = deadline.as_mut() => self.conn.on_tick(self.port.clock.now()),
            }
        }
    }

    /// Does all work that needs no waiting, for one turn at most. Returns true if there is more to
    /// do.
    fn work(&mut self) -> bool {
        let mut began = None;
        for _ in 0..ROUNDS_AT_ONCE {
            let now = self.port.clock.now();
            if now.mono.ms_since(*began.get_or_insert(now.mono)) >= TURN_MS {
                break;
            }
            if self.admission.view.take_reset() {
                self.conn.reset_stats();
            }
            if self.admission.view.is_shed() {
                self.conn.send_away(now, CloseReason::Shed);
            }
            self.conn.set_metered(self.port.admin.viewers.any());
            if self.conn.handshake_waits() && self.input.len() < READ_LITTLE {
                self.receive();
            }
            self.conn.set_overloaded(self.port.is_overloaded());
            self.conn.drive(now, &mut self.input);
            self.share.update(&mut self.conn);
            self.port.wake_waiting_connection();
            self.pass_commands();
            self.publish();
            let was_full = self.conn.output_full();
            let sent = self.send(now);
            // A client that reads its answers is alive, which the core must learn.
            self.pass_commands();
            if !sent {
                return false;
            }
            // Sent answers make room in the output. Parsed requests, messages of the core and bytes in `input` may
            // have waited for that, and nothing else would wake them: the socket may stay silent, and the core wakes
            // a connection only if its inbox was empty.
            if !was_full && !self.input_may_go_on() {
                return false;
            }
        }
        true
    }

    /// True if another round would find a request in `input`.
    fn input_may_go_on(&self) -> bool {
        self.conn.wants_input() && !self.frame_is_incomplete()
    }

    /// True if the first frame is incomplete, so that another round would do nothing.
    fn frame_is_incomplete(&self) -> bool {
        let Some(length) = self.input.first_chunk::<4>() else { return true };
        usize::try_from(i32::from_be_bytes(*length)).is_ok_and(|len| self.input.len() < 4 + len)
    }

    /// Hands the commands for the core to the driver, in one message.
    fn pass_commands(&mut self) {
        let conn = self.conn.id();
        let mut inputs: Vec<_> =
            self.conn.drain_commands().map(|command| Input::Client { conn, command }).collect();
        // Sent separately, because they do not wait behind requests.
        inputs
            .extract_if(.., |input| Lane::of(input) == Lane::First)
            .for_each(|touch| self.port.driver.input(touch));
        if inputs.is_empty() {
            return;
        }
        if !self.registered {
            self.registered = true;
            self.port.driver.send(Message::ClientOpened { conn, mailbox: self.mailbox.clone() });
        }
        self.port.metrics.core_queue.enter(inputs.len());
        let queued = self.port.clock.now().mono;
        if inputs.len() > 1 && inputs.iter().any(is_large) {
            inputs
                .into_iter()
                .for_each(|input| self.port.driver.send(Message::Requests { queued, inputs: vec![input] }));
        } else {
            self.port.driver.send(Message::Requests { queued, inputs });
        }
    }

    /// Sends the output. Returns true if any was sent.
    fn send(&mut self, now: Now) -> bool {
        let mut sent_any = false;
        while !self.conn.output().is_empty() {
            match self.stream.try_write(self.conn.output()) {
                Ok(sent) => {
                    self.conn.consume_output(sent);
                    sent_any = true;
                    if std::mem::take(&mut self.socket_full) {
                        self.conn.on_progress(now);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.socket_full = true;
                    break;
                }
                Err(error) => {
                    self.connection_lost(&error);
                    break;
                }
            }
        }
        match self.stream.try_flush() {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => self.connection_lost(&error),
            _ => {}
        }
        sent_any
    }

    /// Takes the memory from a request that does not come, if others wait for it.
    fn end_if_stalled(&mut self) {
        let before = self.input.len();
        self.receive();
        if self.input.len() == before && !self.port.request_budget.has_room() {
            self.conn.close(CloseReason::StalledRequest);
        }
    }

    fn receive(&mut self) {
        if self.input.len() + self.read_size > ALLOWANCE || self.conn.admitted_len() > ALLOWANCE {
            self.quiet_since = Instant::now();
        }
        // Frees the memory that a burst of requests needed.
        if self.input.is_empty() && self.read_size == READ_LITTLE && self.input.capacity() > 2 * READ_LITTLE {
            self.input = BytesMut::new();
        }
        // A large request gets one buffer of its size, which ends with it.
        let missing = (4 + self.conn.admitted_len()).saturating_sub(self.input.len());
        if self.conn.admitted_len() < READ_CHUNK {
            self.input.reserve(self.read_size);
        } else if self.input.capacity() - self.input.len() < missing {
            let mut whole = BytesMut::with_capacity(self.input.len() + missing);
            whole.extend_from_slice(&self.input);
            self.input = whole;
        }
        match self.stream.try_read_buf(&mut self.input) {
            Ok(0) => self.conn.close(CloseReason::PeerClosed("end of stream".to_owned())),
            Ok(bytes) => {
                self.port.metrics.bytes_received.add(bytes as u64);
                let more = bytes >= self.read_size
                    && self.conn.admitted_len() < READ_CHUNK
                    && self.port.request_budget.has_room();
                self.read_size = if more { READ_CHUNK.min(2 * self.read_size) } else { READ_LITTLE };
                self.conn.on_progress(self.port.clock.now());
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => self.connection_lost(&error),
        }
    }

    fn connection_lost(&mut self, error: &io::Error) {
        self.conn.close(CloseReason::PeerClosed(error.to_string()));
    }

    fn arm(&self, deadline: std::pin::Pin<&mut Sleep>) {
        let now = self.port.clock.now().mono;
        let wait = self.conn.next_deadline().map_or(Duration::ZERO, |deadline| deadline.until(now));
        deadline.reset(Instant::now() + wait.max(Duration::from_millis(1)));
    }

    /// Counts what the connection did since the last call, and publishes its state for reports.
    fn publish(&mut self) {
        let metrics = &self.port.metrics;
        metrics.add_tally(&self.conn.take_tally());
        self.conn.take_reads(|namespace, sizes| {
            if let Some(summary) = self.recent_summaries.of(&metrics.read_below, namespace) {
                summary.record_round(sizes);
            }
        });
        self.admission.set_outstanding(self.conn.outstanding().requests);
        let (info, view) = (self.conn.info(), &self.admission.view);
        if !Arc::ptr_eq(self.conn.ids(), &self.published_ids) {
            self.published_ids = self.conn.ids().clone();
            view.set_ids(&self.published_ids);
        }
        if self.conn.session().is_some() {
            view.accept(&self.mailbox);
        }
        if let Some(round) = self.conn.take_metered() {
            self.port.admin.viewers.add(&view.client(), round);
        }
        if info != self.published {
            view.publish(info.clone());
            self.published = info;
        }
    }

    /// Reports the end to the core, logs the reason, and sends the last answers.
    async fn finish(&mut self) {
        self.port.wake_waiting_connection();
        self.pass_commands();
        if let Some(reason) = self.conn.closing() {
            let (view, session) = (&self.admission.view, self.conn.claimed_session());
            session
                .inspect(|session| self.port.admin.record.ended(view, insight::Session(session.0), reason));
            self.port.ended(view.remote, session, reason);
        }
        drop(timeout(CLOSE_LIMIT, self.send_last()).await);
    }

    /// Sends the remaining output for as long as the client reads it.
    async fn send_last(&mut self) -> io::Result<()> {
        while !self.conn.output().is_empty() {
            timeout(CLOSE_PATIENCE, self.stream.writable()).await??;
            match self.stream.try_write(self.conn.output()) {
                Ok(sent) => self.conn.consume_output(sent),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        self.stream.shutdown().await?;
        if self.conn.closing() == Some(&CloseReason::Farewell) {
            // If the socket closed with unread requests, the system would reset the connection and drop the farewell.
            timeout(CLOSE_PATIENCE, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await??;
        }
        Ok(())
    }
}
