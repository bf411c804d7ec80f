//! Which session a connection has, and how far its handshake is.

use zk_jute::SessionId;
use zk_jute::request::ConnectRequest;

use crate::time::Instant;

/// What the answer to a connect request needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Connecting {
    /// The byte that old clients do not send.
    pub read_only: Option<bool>,
    /// `None` if the client resumes a session.
    pub new_session_asked_at: Option<Instant>,
}

#[derive(Debug, Default)]
enum SessionPhase {
    /// Nothing but the connect request is accepted.
    #[default]
    Handshake,
    /// It waits for the lease.
    Waiting(Box<ConnectRequest>),
    /// The core is asked for the session.
    Connecting(Connecting),
    Established(SessionId),
}

#[derive(Debug, Default)]
pub(super) struct ConnectedSession {
    phase: SessionPhase,
    claimed: Option<SessionId>,
    timeout_ms: i32,
    is_read_only: bool,
}

impl ConnectedSession {
    /// The connect request has come, and `timeout_ms` is what the server grants.
    pub(super) fn requested(&mut self, request: &ConnectRequest, timeout_ms: i32) {
        self.claimed = (request.session_id != 0).then_some(SessionId(request.session_id));
        self.timeout_ms = timeout_ms;
    }

    pub(super) fn wait_for_lease(&mut self, request: ConnectRequest) {
        self.phase = SessionPhase::Waiting(Box::new(request));
    }

    /// Returns the request that has waited.
    pub(super) fn end_wait(&mut self) -> Option<Box<ConnectRequest>> {
        match std::mem::take(&mut self.phase) {
            SessionPhase::Waiting(request) => Some(request),
            other => {
                self.phase = other;
                None
            }
        }
    }

    /// The server has no leader as the session begins.
    pub(super) const fn restrict_to_reads(&mut self) {
        self.is_read_only = true;
    }

    pub(super) fn ask_core(&mut self, read_only: Option<bool>, now: Instant) {
        self.phase = SessionPhase::Connecting(Connecting {
            read_only,
            new_session_asked_at: self.claimed.is_none().then_some(now),
        });
    }

    /// `None` if the core was not asked.
    pub(super) fn establish(&mut self, id: SessionId, timeout_ms: i32) -> Option<Connecting> {
        let connecting = self.connecting()?;
        (self.phase, self.timeout_ms) = (SessionPhase::Established(id), timeout_ms);
        Some(connecting)
    }

    pub(super) const fn connecting(&self) -> Option<Connecting> {
        if let SessionPhase::Connecting(connecting) = self.phase { Some(connecting) } else { None }
    }

    pub(super) const fn is_established(&self) -> bool {
        matches!(self.phase, SessionPhase::Established(_))
    }

    pub(super) const fn waits_for_lease(&self) -> bool {
        matches!(self.phase, SessionPhase::Waiting(_))
    }

    /// False between the connect request and its answer.
    pub(super) const fn takes_packets(&self) -> bool {
        matches!(self.phase, SessionPhase::Handshake | SessionPhase::Established(_))
    }

    /// True if the core was told of this connection, and must be told of its end.
    pub(super) const fn core_knows(&self) -> bool {
        matches!(self.phase, SessionPhase::Connecting(_) | SessionPhase::Established(_))
    }

    /// 0 before the session is known.
    pub(super) const fn id(&self) -> SessionId {
        match (&self.phase, self.claimed) {
            (&SessionPhase::Established(id), _) | (SessionPhase::Connecting(_), Some(id)) => id,
            _ => SessionId(0),
        }
    }

    /// The session that the client asked to resume.
    pub(super) const fn claimed(&self) -> Option<SessionId> {
        self.claimed
    }

    pub(super) const fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// As packets have it. 0 before the connect request.
    pub(super) const fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    /// [`Self::timeout_ms`] for calculations with times. It is never negative.
    pub(super) fn timeout_span_ms(&self) -> u64 {
        u64::try_from(self.timeout_ms).unwrap_or(0)
    }
}
