//! One task for each client, which moves bytes between two sockets and a [`Relay`].

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};
use zk_core::client::is_four_letter_word;
use zk_core::proxy::{ProxyBudget, Relay, RelayEnd};

use super::members::ProxyTargets;
use crate::clock::Clock;
use crate::net::log_limit::LogLimit;
use crate::net::read_ahead::{ReadAhead, ReadAheadPool};
use crate::net::stream::{Stream, is_tls, try_read_plain};

/// The time for the first bytes of a client, and for a four-letter word.
const WORD_LIMIT: Duration = Duration::from_secs(10);
/// Members that a four-letter word tries.
const WORD_ATTEMPTS: u64 = 7;
/// The time for the last bytes of a connection.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

/// An attempt that fails after this time counts as silence.
const SILENCE: Duration = Duration::from_millis(400);

type Step<'a, T> = Option<Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>>;

pub(super) async fn serve(
    mut client: TcpStream,
    remote: SocketAddr,
    members: &ProxyTargets,
    budget: &ProxyBudget,
    read_ahead_pool: &ReadAheadPool,
) {
    let mut first = [0; 4];
    if client.set_nodelay(true).is_err()
        || !matches!(timeout(WORD_LIMIT, client.read_exact(&mut first)).await, Ok(Ok(_)))
    {
        return debug!(%remote, "connection closed before its first packet");
    }
    if is_tls(&first) {
        return report(remote, "the client uses TLS, and the proxy uses TLS only towards the members");
    }
    if is_four_letter_word(&first).is_some() {
        return match timeout(WORD_LIMIT, pass_word(client, first, members)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => report(remote, &format!("a four-letter word failed: {error}")),
            Err(_) => report(remote, "a four-letter word got no answer in time"),
        };
    }
    let clock = Clock::start();
    let mut relay = Relay::new(budget, clock.now().mono);
    relay.client_sent(clock.now().mono, &first);
    let mut connection = Connection {
        relay,
        clock,
        client,
        read_ahead: ReadAhead::new(read_ahead_pool),
        members,
        rotation: ProxyTargets::random_rotation(),
        attempt: None,
        lookup: None,
        dial: None,
        dialled: None,
        skipped: BTreeSet::new(),
        member: None,
        write_failed: false,
        failures: BTreeMap::new(),
        moves: 0,
    };
    let client_left = connection.run().await.is_err();
    if connection.relay.member_is_silent(connection.clock.now().mono) {
        connection.dialled.inspect(|(address, _)| members.record_silence(*address));
    }
    connection.log_end(remote);
    drop(timeout(CLOSE_LIMIT, connection.finish(client_left)).await);
}

async fn pass_word(mut client: TcpStream, word: [u8; 4], members: &ProxyTargets) -> io::Result<()> {
    let first = ProxyTargets::random_rotation();
    let dial = async |rotation| members.dial(rotation, members.address(rotation).await?).await;
    let mut dialled = dial(first).await;
    for rotation in first + 1..first + WORD_ATTEMPTS {
        if dialled.is_err() {
            dialled = dial(rotation).await;
        }
    }
    let mut member = dialled?;
    member.write_all(&word).await?;
    member.flush().await?;
    copy_bidirectional(&mut client, &mut member).await.map(drop)
}

/// A client that is refused tries again at once, so the lines have a limit.
fn report(remote: SocketAddr, reason: &str) {
    static LINES: LogLimit = LogLimit::for_refusals();
    if let Some(since_last_line) = LINES.admit(remote.ip(), reason) {
        warn!(%remote, reason, since_last_line, "client connection closed");
    }
}

struct Connection<'a> {
    relay: Relay,
    clock: Clock,
    client: TcpStream,
    read_ahead: ReadAhead,
    members: &'a ProxyTargets,
    rotation: u64,
    /// The [`Relay::attempt`] that the next four fields belong to.
    attempt: Option<u64>,
    lookup: Step<'a, SocketAddr>,
    dial: Step<'a, Stream>,
    dialled: Option<(SocketAddr, Instant)>,
    member: Option<Stream>,
    /// A read reports the error, after the bytes that came before it. They may end with a session handoff.
    write_failed: bool,
    /// The last failure at each name since the session had a member.
    failures: BTreeMap<String, String>,
    /// The silent addresses that have been skipped once since then.
    skipped: BTreeSet<SocketAddr>,
    moves: u64,
}

impl Connection<'_> {
    /// Returns when the relay has ended, or with an error when the client has left.
    async fn run(&mut self) -> io::Result<()> {
        let mut timer = pin!(sleep(Duration::ZERO));
        let mut armed = None;
        loop {
            self.follow_relay();
            self.send()?;
            if self.relay.end().is_some() {
                return Ok(());
            }
            // A deadline that moved later is set only when the old one has passed, because it moves with every request.
            let wanted = self.relay.next_deadline();
            if armed.is_none_or(|armed| wanted < armed) {
                armed = Some(wanted);
                timer.as_mut().reset(Instant::now() + wanted.until(self.clock.now().mono));
            }
            let (relay, member) = (&self.relay, self.member.as_ref());
            let writes = member.filter(|member| !relay.for_member().is_empty() || member.wants_flush());
            tokio::select! {
                ready = self.read_ahead.readable(self.client.readable()), if relay.reads_client() => {
                    ready.and_then(|()| self.read_client())?;
                }
                room = self.read_ahead.room(self.client.readable()), if !relay.reads_client() => {
                    self.read_ahead.fill(room?, |buffer| try_read_plain(&self.client, buffer))?;
                }
                ready = self.client.writable(), if !relay.for_client().is_empty() => ready?,
                _ = if_any(member.filter(|_| relay.reads_member()).map(Stream::readable)) => self.read_member(),
                _ = if_any(writes.filter(|_| !self.write_failed).map(Stream::writable)) => {}
                found = if_any(self.lookup.as_mut()) => self.looked_up(found),
                dialled = if_any(self.dial.as_mut()) => {
                    self.dial = None;
                    match dialled {
                        Ok(member) => self.member = Some(member),
                        Err(error) => self.relay.member_lost(self.clock.now().mono, &error.to_string()),
                    }
                }
                () = timer.as_mut() => {
                    armed = None;
                    self.relay.on_tick(self.clock.now().mono);
                }
            }
            // Waiting for readiness does not yield, so a busy connection would keep the only thread.
            tokio::task::coop::consume_budget().await;
        }
    }

    /// Changes the connection to a member as the relay wants it.
    fn follow_relay(&mut self) {
        if let Some(failure) = self.relay.take_failure() {
            self.failures.insert(self.members.name(self.rotation).to_string(), failure);
            if let Some((address, _)) = self.dialled.filter(|(_, since)| since.elapsed() >= SILENCE) {
                self.members.record_silence(address);
            }
        }
        if self.relay.moves() > self.moves {
            self.moves = self.relay.moves();
            (self.failures, self.skipped) = Default::default();
            let member = self.dialled.map(|(address, _)| tracing::field::display(address));
            info!(session = %self.relay.session(), member, "session moved");
        }
        if self.relay.attempt() != self.attempt {
            self.attempt = self.relay.attempt();
            (self.lookup, self.dial, self.dialled, self.member, self.write_failed) = Default::default();
            if self.attempt.is_some() {
                self.try_next_address();
            }
        }
    }

    fn try_next_address(&mut self) {
        self.rotation += 1;
        self.lookup = Some(Box::pin(self.members.address(self.rotation)));
    }

    /// An address that was silent is skipped the first time, so the others come before it.
    fn looked_up(&mut self, found: io::Result<SocketAddr>) {
        self.lookup = None;
        match found {
            Ok(address) if self.members.was_silent(address) && self.skipped.insert(address) => {
                self.try_next_address()
            }
            Ok(address) => {
                self.dialled = Some((address, Instant::now()));
                self.dial = Some(Box::pin(self.members.dial(self.rotation, address)));
            }
            Err(error) => self.relay.member_lost(self.clock.now().mono, &error.to_string()),
        }
    }

    fn send(&mut self) -> io::Result<()> {
        if !self.relay.for_client().is_empty() {
            match self.client.try_write(self.relay.for_client()) {
                Ok(sent) => {
                    self.read_ahead.socket_took_output();
                    self.relay.sent_to_client(self.clock.now().mono, sent);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.read_ahead.socket_is_full(),
                Err(error) => return Err(error),
            }
        }
        let Some(member) = self.member.as_mut().filter(|_| !self.write_failed) else { return Ok(()) };
        let mut written = Ok(());
        if !self.relay.for_member().is_empty() {
            let sent = member.try_write(self.relay.for_member());
            written = sent.map(|sent| self.relay.sent_to_member(self.clock.now().mono, sent));
        }
        self.write_failed =
            written.and(member.try_flush()).is_err_and(|error| error.kind() != io::ErrorKind::WouldBlock);
        Ok(())
    }

    fn read_client(&mut self) -> io::Result<()> {
        with_buffer(self.relay.client_read_max(), |buffer| {
            match self.read_ahead.read(buffer, |buffer| try_read_plain(&self.client, buffer)) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => self.relay.client_sent(self.clock.now().mono, buffer),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            Ok(())
        })
    }

    fn read_member(&mut self) {
        let Some(member) = &mut self.member else { return };
        let now = self.clock.now().mono;
        with_buffer(self.relay.member_read_max(), |buffer| match member.try_read_buf(buffer) {
            Ok(0) => self.relay.member_lost(now, "the member closed it"),
            Ok(_) => {
                if let Some((address, _)) = self.dialled.filter(|_| self.relay.awaits_handshake()) {
                    self.members.record_answer(address);
                }

                // After an error, the relay keeps the bytes, and `send` meets that error again.
                let passable = &buffer[..self.relay.passable().min(buffer.len())];
                let mut passed = 0;
                if !passable.is_empty() {
                    passed = self.client.try_write(passable).unwrap_or(0);
                    self.relay.passed(now, passed);
                }
                self.relay.member_sent(now, &buffer[passed..]);
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => self.relay.member_lost(now, &error.to_string()),
        });
    }

    fn log_end(&self, remote: SocketAddr) {
        let session = self.relay.session();
        match self.relay.end() {
            None | Some(RelayEnd::SessionClosed) => debug!(%remote, %session, "the client has left"),
            Some(end @ RelayEnd::NoMember) => {
                let failures: Vec<_> =
                    self.failures.iter().map(|(name, why)| format!("{name}: {why}")).collect();
                let advice = "if the members serve, check --members, the firewalls (on Kubernetes, spec.networkPolicy.clients), \
                    and the settings for TLS (client.secure, ssl.trustStore.location, ssl.keyStore.location)";
                report(remote, &format!("{end} (session {session}; {}): {advice}", failures.join("; ")));
            }
            Some(end @ RelayEnd::NoHandshake) => report(remote, &end.to_string()),
            Some(reason) => {
                let member = self.members.name(self.rotation);
                warn!(%remote, %session, %member, %reason, "client connection closed");
            }
        }
    }

    /// Sends the last bytes to the side that remains. Unread bytes would make the system reset its connection, and drop
    /// what it has not sent.
    async fn finish(&mut self, client_left: bool) -> io::Result<()> {
        if !client_left {
            self.client.write_all(self.relay.for_client()).await?;
            self.client.shutdown().await?;
            copy(&mut self.client, &mut sink()).await?;
        } else if let Some(member) = &mut self.member {
            // The last request may be `closeSession`.
            member.write_all(self.relay.for_member()).await?;
            member.shutdown().await?;
            copy(member, &mut sink()).await?;
        }
        Ok(())
    }
}

/// Lends an empty buffer of this size, which all connections share. The allocator would return a new one to the system after each read.
fn with_buffer<T>(bytes: usize, read: impl FnOnce(&mut BytesMut) -> T) -> T {
    thread_local! {
        static BUFFERS: RefCell<BTreeMap<usize, BytesMut>> = const { RefCell::new(BTreeMap::new()) };
    }
    BUFFERS.with_borrow_mut(|by_size| {
        let buffer = by_size.entry(bytes).or_insert_with(|| BytesMut::with_capacity(bytes));
        buffer.clear();
        read(buffer)
    })
}

/// Waits for ever if there is nothing to wait for.
async fn if_any<F: Future>(future: Option<F>) -> F::Output {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}
