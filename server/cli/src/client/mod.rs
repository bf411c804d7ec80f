//! A small synchronous client: one session over a list of servers.
//!
//! One thread owns the connection. It reads replies and events, keeps the session alive, and moves it to the next
//! server if this one fails. Callers send under a lock and wait for their reply. No request is sent twice. One that
//! was in flight when the connection failed ends in a [`ConnectionLoss`](ErrorCode::ConnectionLoss), as in the client
//! of upstream, because the client cannot know whether it was carried out.
//!
//! This folder imports nothing else of the crate. Every other module may import it.

mod address;
mod connection;
mod error;
mod event;
mod frames;
mod handshake;
mod login;
mod settings;
mod shared;
mod stream;
mod watches;

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

pub(crate) use address::{ConnectString, Servers};
use bytes::Bytes;
pub(crate) use error::RequestError;
pub(crate) use event::Event;
pub(crate) use login::LoginSettings;
use parking_lot::Mutex;
pub(crate) use settings::{Security, Settings};
pub(crate) use shared::SessionState;
use shared::Shared;
pub(crate) use watches::WatcherType;
use zk_core::znode::path::{PathError, validate_create_path, validate_path};
use zk_jute::request::{Request, Response};
use zk_jute::{ErrorCode, OpCode};

/// Why a call has no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The path is not valid. Nothing was sent.
    #[error(transparent)]
    Path(#[from] PathError),
    #[error(transparent)]
    Refused(#[from] RequestError),
}

impl CallError {
    /// True if the server gave this error, or no server answered.
    pub(crate) fn is(&self, code: ErrorCode) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.is(code))
    }
}

pub(crate) type Answer<T> = Result<T, CallError>;

/// A session. Paths are below the chroot of its servers' address, if that has one.
pub(crate) struct Client {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle<()>>>,
    chroot: String,
}

impl Client {
    /// Starts to connect. `on_event` is called on the thread of the session, before the request that caused the event
    /// is answered.
    pub(crate) fn open(
        servers: Servers,
        settings: Settings,
        on_event: impl Fn(&Event) + Send + Sync + 'static,
    ) -> Self {
        let chroot = servers.chroot.clone();
        let as_digest = |login| Request::Auth { kind: 0, scheme: "digest".into(), auth: Bytes::from(login) };
        let auths = Vec::from_iter(settings.security.super_login.clone().map(as_digest));
        let shared = Arc::new(Shared::new(servers.hosts.len(), chroot.clone(), auths, Box::new(on_event)));
        let runner = connection::Runner::new(servers, settings, shared.clone());
        let thread = std::thread::Builder::new().name("session".to_owned()).spawn(move || runner.run());
        Self { shared, thread: Mutex::new(Some(thread.expect("a thread for the session"))), chroot }
    }

    pub(crate) fn state(&self) -> SessionState {
        self.shared.state()
    }

    /// Why the connection was lost or no server has the session, if that is known.
    pub(crate) fn problem(&self) -> Option<String> {
        self.shared.problem()
    }

    /// Waits until a server has the session.
    ///
    /// # Errors
    /// No server has it within `limit`.
    pub(crate) fn wait_connected(&self, limit: Duration) -> Result<(), RequestError> {
        self.shared.wait_connected(limit).map_err(|code| RequestError::new(code, ""))
    }

    /// Waits until a server has the session or every server was tried, for `limit` at most.
    pub(crate) fn wait_attempted(&self, limit: Duration) {
        self.shared.wait_attempted(limit);
    }

    /// The path as the server knows it.
    ///
    /// # Errors
    /// It is not a valid path.
    pub(crate) fn absolute(&self, path: &str) -> Result<String, PathError> {
        validate_path(path)?;
        Ok(self.prefixed(path))
    }

    fn prefixed(&self, path: &str) -> String {
        if path == "/" && !self.chroot.is_empty() {
            self.chroot.clone()
        } else {
            format!("{}{path}", self.chroot)
        }
    }

    /// The path as the user knows it, from a path of the server.
    pub(crate) fn relative<'a>(&self, path: &'a str) -> &'a str {
        event::below(&self.chroot, path)
    }

    /// Sends a request about `path`. `build` gets the path as the server knows it.
    pub(crate) fn ask(&self, path: &str, build: impl FnOnce(Arc<str>) -> Request) -> Answer<Response> {
        let absolute = self.absolute(path)?;
        Ok(self.shared.call(&build(absolute.into())).map_err(|code| RequestError::new(code, path))?)
    }

    /// As [`Self::ask`] for each of `paths`, with all requests in flight at once.
    pub(crate) fn ask_each(
        &self,
        paths: &[&str],
        build: impl Fn(Arc<str>) -> Request,
    ) -> Answer<Vec<Answer<Response>>> {
        let requests: Answer<Vec<_>> =
            paths.iter().map(|path| Ok(build(self.absolute(path)?.into()))).collect();
        let unsent = |code| RequestError::new(code, paths.first().copied().unwrap_or_default());
        let replies = self.shared.call_each(&requests?).map_err(unsent)?.into_iter().zip(paths);
        Ok(replies.map(|(reply, path)| Ok(reply.map_err(|code| RequestError::new(code, path))?)).collect())
    }

    /// As [`Self::ask`], for a node to create: the path of a sequential one may end in a slash.
    pub(crate) fn ask_create(
        &self,
        path: &str,
        sequential: bool,
        build: impl FnOnce(Arc<str>) -> Request,
    ) -> Answer<Response> {
        validate_create_path(path, sequential)?;
        let request = build(self.prefixed(path).into());
        Ok(self.shared.call(&request).map_err(|code| RequestError::new(code, path))?)
    }

    /// Sends a request with paths as the server knows them.
    pub(crate) fn ask_server(&self, request: &Request) -> Result<Response, RequestError> {
        self.shared.call(request).map_err(|code| RequestError::new(code, ""))
    }

    /// Adds an identity to the session, at this server and at each later one.
    pub(crate) fn add_auth(&self, scheme: &str, auth: Bytes) -> Result<(), RequestError> {
        let request = Request::Auth { kind: 0, scheme: scheme.into(), auth };
        self.ask_server(&request).map(|_| ())
    }

    /// Removes watches, here and at the server. With `local` they are removed here even if the server cannot be
    /// asked.
    pub(crate) fn remove_watches(&self, path: &str, kind: WatcherType, local: bool) -> Answer<()> {
        let absolute = self.absolute(path)?;
        let request = Request::RemoveWatches { path: absolute.as_str().into(), kind: kind as i32 };
        let asked = self.shared.call(&request);
        let removed = match asked {
            Err(code) if !local => return Err(RequestError::new(code, path).into()),
            _ => self.shared.forget_watches(&absolute, kind),
        };
        if removed { Ok(()) } else { Err(RequestError::new(ErrorCode::NoWatcher as i32, path).into()) }
    }

    /// Closes the session, and waits until the server confirms it or that is impossible.
    pub(crate) fn close(&self) {
        self.shared.begin_close();
        if self.state().is_connected() {
            // A session that could not be closed expires later.
            let _ = self.shared.call(&Request::CloseSession);
        }
        self.shared.stop();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            let _ = thread.join();
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.close();
    }
}

/// The type of a request on the wire. As in the client of upstream, it is `create` unless a newer type is needed.
pub(crate) const fn create_op(flags: i32) -> OpCode {
    match flags {
        4 => OpCode::CreateContainer,
        5 | 6 => OpCode::CreateTtl,
        _ => OpCode::Create,
    }
}
