//! The state that the thread of a session shares with its callers.

use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use zk_jute::request::{ReplyHeader, Request, RequestHeader, Response, WatcherEvent, xid};
use zk_jute::{ErrorCode, Reader, Writer};

use super::event::{self, Event};
use super::frames::send;
use super::login::LoggedIn;
use super::stream::StreamWriter;
use super::watches::{WatcherType, Watches};

/// The state of a session, as the prompt of upstream shows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SessionState {
    Connecting,
    Connected,
    ConnectedReadOnly,
    AuthFailed,
    Closed,
}

impl SessionState {
    pub(crate) const fn is_connected(self) -> bool {
        matches!(self, Self::Connected | Self::ConnectedReadOnly)
    }

    /// True unless the session has ended.
    pub(crate) const fn is_alive(self) -> bool {
        !matches!(self, Self::AuthFailed | Self::Closed)
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Connecting => "CONNECTING",
            Self::Connected => "CONNECTED",
            Self::ConnectedReadOnly => "CONNECTEDREADONLY",
            Self::AuthFailed => "AUTH_FAILED",
            Self::Closed => "CLOSED",
        }
    }
}

/// The body of a reply, or its error code.
type Reply = Result<Response, i32>;

/// A request in flight. Replies arrive in the order of the requests.
struct PendingRequest {
    xid: i32,
    request: Request,
    reply: SyncSender<Reply>,
}

struct Link {
    stream: StreamWriter,
    sent: Instant,
}

impl Link {
    fn send(&mut self, xid: i32, request: &Request) -> io::Result<()> {
        let header = RequestHeader { xid, op: request.op() as i32 };
        let body = Writer::build(|w| {
            header.encode(w);
            request.encode(w);
        });
        self.sent = Instant::now();
        send(&mut self.stream, &body)
    }
}

struct Inner {
    state: SessionState,
    closing: bool,
    link: Option<Link>,
    pending: VecDeque<PendingRequest>,
    xid: i32,
    /// The failed attempts to connect since the session began.
    failures: usize,
    /// The server and the reason of the last one; `None` when a server has the session.
    problem: Option<String>,
    /// Why this client refused the answer to the last request. A new connection does not clear it.
    refused_answer: Option<String>,
    last_zxid: i64,
    /// Identities, sent again to each new server.
    auths: Vec<Request>,
    /// Requests of the session itself, whose replies have no caller.
    unawaited_auths: usize,
    watches: Watches,
}

pub(super) struct Shared {
    inner: Mutex<Inner>,
    changed: Condvar,
    servers: usize,
    chroot: String,
    on_event: Box<dyn Fn(&Event) + Send + Sync>,
}

const LOST: i32 = ErrorCode::ConnectionLoss as i32;

/// This wait ends: when a connection fails, the thread of the session answers all pending requests.
fn wait(replied: &Receiver<Reply>) -> Reply {
    replied.recv().unwrap_or(Err(LOST))
}

impl Shared {
    /// `auths` are the logins with which each connection begins.
    pub(super) fn new(
        servers: usize,
        chroot: String,
        auths: Vec<Request>,
        on_event: Box<dyn Fn(&Event) + Send + Sync>,
    ) -> Self {
        let inner = Inner {
            state: SessionState::Connecting,
            closing: false,
            link: None,
            pending: VecDeque::new(),
            xid: 0,
            failures: 0,
            problem: None,
            refused_answer: None,
            last_zxid: 0,
            auths,
            unawaited_auths: 0,
            watches: Watches::default(),
        };
        Self { inner: Mutex::new(inner), changed: Condvar::new(), servers, chroot, on_event }
    }

    pub(super) fn state(&self) -> SessionState {
        self.inner.lock().state
    }

    /// Why the connection was lost or no server has the session, if that is known.
    pub(super) fn problem(&self) -> Option<String> {
        let inner = self.inner.lock();
        inner.refused_answer.clone().or_else(|| inner.problem.clone())
    }

    pub(super) fn last_zxid(&self) -> i64 {
        self.inner.lock().last_zxid
    }

    pub(super) fn is_closing(&self) -> bool {
        self.inner.lock().closing
    }

    /// Sends a request as soon as a server has the session, and waits for its reply. Fails when every server was
    /// tried without success since the call began.
    pub(super) fn call(&self, request: &Request) -> Reply {
        self.inner.lock().refused_answer = None;
        wait(&self.begin(request)?)
    }

    /// As [`Self::call`], but sends all requests before it waits for the first reply.
    pub(super) fn call_each(&self, requests: &[Request]) -> Result<Vec<Reply>, i32> {
        self.inner.lock().refused_answer = None;
        let begun: Result<Vec<_>, i32> = requests.iter().map(|request| self.begin(request)).collect();
        Ok(begun?.iter().map(wait).collect())
    }

    fn begin(&self, request: &Request) -> Result<Receiver<Reply>, i32> {
        let mut inner = self.inner.lock();
        let failed_before = inner.failures;
        while inner.state == SessionState::Connecting && inner.failures < failed_before + self.servers {
            self.changed.wait(&mut inner);
        }
        let inner = &mut *inner;
        let dead = match inner.state {
            SessionState::AuthFailed => ErrorCode::AuthFailed as i32,
            state if state.is_alive() => LOST,
            _ => ErrorCode::SessionExpired as i32,
        };
        let link = inner.link.as_mut().ok_or(dead)?;
        let xid = if matches!(request, Request::Auth { .. }) {
            inner.auths.push(request.clone());
            xid::AUTH
        } else {
            inner.xid = inner.xid.checked_add(1).unwrap_or(1);
            inner.xid
        };
        let (reply, replied) = sync_channel(1);
        inner.pending.push_back(PendingRequest { xid, request: request.clone(), reply });
        if link.send(xid, request).is_err() {
            // The reader notices the failure too, and answers all pending requests.
            link.stream.shutdown();
        }
        Ok(replied)
    }

    /// Waits until a server has the session, however many attempts fail.
    pub(super) fn wait_connected(&self, limit: Duration) -> Result<(), i32> {
        let mut inner = self.inner.lock();
        let connecting = |inner: &mut Inner| inner.state == SessionState::Connecting;
        self.changed.wait_while_for(&mut inner, connecting, limit);
        if inner.state.is_connected() { Ok(()) } else { Err(LOST) }
    }

    /// Waits until a server has the session, or each was tried.
    pub(super) fn wait_attempted(&self, limit: Duration) {
        let attempting =
            |inner: &mut Inner| inner.state == SessionState::Connecting && inner.failures < self.servers;
        self.changed.wait_while_for(&mut self.inner.lock(), attempting, limit);
    }

    /// Removes watches that the server no longer has. Returns false if there were none.
    pub(super) fn forget_watches(&self, path: &str, kind: WatcherType) -> bool {
        let removed = self.inner.lock().watches.remove(path, kind);
        for kind in &removed {
            self.emit(&Event::node(*kind, 3, event::below(&self.chroot, path), -1));
        }
        !removed.is_empty()
    }

    /// Marks the session as ended when the present connection ends.
    pub(super) fn begin_close(&self) {
        self.inner.lock().closing = true;
    }

    /// Ends the session's thread.
    pub(super) fn stop(&self) {
        let inner = self.inner.lock();
        if let Some(link) = &inner.link {
            link.stream.shutdown();
        }
        self.changed.notify_all();
    }

    fn emit(&self, event: &Event) {
        (self.on_event)(event);
    }
}

/// The methods of the thread of the session.
impl Shared {
    /// A server has the session. Sends identities and watches first, then wakes the waiting callers.
    pub(super) fn connected(
        &self,
        stream: StreamWriter,
        state: SessionState,
        login: &LoggedIn,
    ) -> io::Result<()> {
        self.emit(&Self::event_of(state));
        match login {
            LoggedIn::Yes => self.emit(&Event::session("SaslAuthenticated")),
            LoggedIn::Unable(why) => self.emit(&Event::session("AuthFailed").because(why)),
            LoggedIn::No | LoggedIn::Refused => {}
        }
        let mut inner = self.inner.lock();
        let mut link = Link { stream, sent: Instant::now() };
        if inner.closing {
            // The caller has closed the session meanwhile, and waits for this thread.
            link.send(1, &Request::CloseSession)?;
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        for auth in &inner.auths {
            link.send(xid::AUTH, auth)?;
        }
        inner.unawaited_auths = inner.auths.len();
        if let Some(renewal) = inner.watches.renewal(inner.last_zxid) {
            link.send(xid::SET_WATCHES, &renewal)?;
        }
        inner.link = Some(link);
        inner.state = state;
        inner.problem = None;
        self.changed.notify_all();
        Ok(())
    }

    /// The connection has failed, and so have all requests in flight.
    pub(super) fn disconnected(&self) {
        let mut inner = self.inner.lock();
        let was_connected = inner.link.take().is_some();
        if inner.state.is_alive() {
            inner.state = SessionState::Connecting;
        }
        let (lost, closing) = (std::mem::take(&mut inner.pending), inner.closing);
        drop(inner);
        if was_connected && !closing {
            self.emit(&Event::session("Disconnected"));
        }
        for pending in lost {
            // A caller that stopped waiting needs no answer.
            let _ = pending.reply.send(Err(LOST));
        }
    }

    /// A server could not be reached, or refused the session.
    pub(super) fn record_failure(&self, problem: String) {
        let mut inner = self.inner.lock();
        inner.failures += 1;
        inner.problem = Some(problem);
        drop(inner);
        self.changed.notify_all();
    }

    pub(super) fn record_refused_answer(&self, why: String) {
        self.inner.lock().refused_answer = Some(why);
    }

    /// Waits, but only until the session is closed.
    pub(super) fn pause(&self, limit: Duration) {
        let mut inner = self.inner.lock();
        self.changed.wait_while_for(&mut inner, |inner| !inner.closing, limit);
    }

    /// The session has ended.
    pub(super) fn end(&self, state: SessionState, event: Option<&'static str>) {
        let mut inner = self.inner.lock();
        let changed = inner.state.is_alive();
        if changed {
            inner.state = state;
        }
        self.changed.notify_all();
        drop(inner);
        if let Some(name) = event.filter(|_| changed) {
            self.emit(&Event::session(name));
        }
    }

    /// Sends a ping if nothing was sent for `interval`.
    pub(super) fn keep_alive(&self, interval: Duration) -> io::Result<()> {
        match &mut self.inner.lock().link {
            Some(link) if link.sent.elapsed() >= interval => link.send(xid::PING, &Request::Ping),
            _ => Ok(()),
        }
    }

    /// Handles one frame: gives a reply to its caller, and an event to the user.
    pub(super) fn take(&self, frame: Bytes) -> io::Result<()> {
        let mut reader = Reader::new(frame);
        let header = ReplyHeader::decode(&mut reader).map_err(io::Error::other)?;
        match header.xid {
            xid::NOTIFICATION => self.take_event(header.zxid, &mut reader),
            xid::PING | xid::SET_WATCHES => Ok(()),
            _ => self.take_reply(header, &mut reader),
        }
    }

    fn take_event(&self, zxid: i64, reader: &mut Reader) -> io::Result<()> {
        let event = WatcherEvent::decode(reader).map_err(io::Error::other)?;
        self.inner.lock().watches.fired(event.kind, &event.path);
        self.emit(&Event::node(event.kind, event.state, event::below(&self.chroot, &event.path), zxid));
        Ok(())
    }

    fn take_reply(&self, header: ReplyHeader, reader: &mut Reader) -> io::Result<()> {
        let mut inner = self.inner.lock();
        if header.zxid > 0 {
            inner.last_zxid = header.zxid;
        }
        if header.xid == xid::AUTH && inner.unawaited_auths > 0 {
            inner.unawaited_auths -= 1;
            return if header.err == 0 { Ok(()) } else { Err(self.auth_failed(inner)) };
        }
        let pending = inner.pending.pop_front().filter(|pending| pending.xid == header.xid);
        let Some(pending) = pending else {
            return Err(io::Error::other(format!("a reply to request {} out of turn", header.xid)));
        };
        inner.watches.note(&pending.request, header.err);
        drop(inner);
        let reply = if header.err == 0 {
            Response::decode(pending.request.op(), reader).map_err(|_| ErrorCode::MarshallingError as i32)
        } else {
            Err(header.err)
        };
        let _ = pending.reply.send(reply);
        if header.xid == xid::AUTH && header.err != 0 {
            return Err(self.auth_failed(self.inner.lock()));
        }
        Ok(())
    }

    /// The server closes the connection, and no other server would accept the login either.
    fn auth_failed(&self, mut inner: MutexGuard<'_, Inner>) -> io::Error {
        inner.state = SessionState::AuthFailed;
        inner.closing = true;
        drop(inner);
        self.emit(&Event::session("AuthFailed"));
        io::ErrorKind::PermissionDenied.into()
    }
}
