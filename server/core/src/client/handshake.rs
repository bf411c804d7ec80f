//! From the connect request to the session (upstream `ZooKeeperServer.processConnectRequest`,
//! `reopenSession`, `finishSessionInit`).
//!
//! A connect request waits while the connection lacks its [lease](super::lease). The core is asked for the
//! session only if the client has seen no later zxid than this member has. To resume a session, the client
//! must have its password.

use bytes::Bytes;
use zk_jute::keeper::Xids;
use zk_jute::proxy::{MARKER, MOVE_MARKER};
use zk_jute::request::{ConnectRequest, ConnectResponse};
use zk_jute::{OpCode, Reader, SessionId, Zxid};

use super::departure::Mobility;
use super::liveness::Liveness;
use super::session::Connecting;
use super::wire::Wire;
use super::{ClientConn, CloseReason};
use crate::input::ClientCommand;
use crate::session::secret::PasswordVerdict;
use crate::shared::Service;
use crate::time::Now;

const NO_PASSWORD: Bytes = Bytes::from_static(&[0; 16]);

impl ClientConn {
    /// True if `input` begins with a whole connect request for a session that exists.
    pub fn resumes(input: &[u8]) -> bool {
        let frame = Bytes::copy_from_slice(input.get(4..).unwrap_or_default());
        ConnectRequest::decode(&mut Reader::new(frame)).is_ok_and(|request| request.session_id != 0)
    }

    pub(super) fn on_connect_request(&mut self, now: Now, frame: Bytes) {
        let mut reader = Reader::new(frame);
        match ConnectRequest::decode(&mut reader) {
            Ok(request) if request.xids() == Xids::Wide && !self.config.rules.keeper_extensions => {
                self.close(CloseReason::WideXids);
            }
            Ok(request) => {
                self.wire = Wire::of(request.xids());
                let marker = reader.rest();
                if marker == MARKER[..] || marker == MOVE_MARKER[..] {
                    self.mobility = Mobility::of_proxy(self.shared.interruptions());
                }

                let timeout_ms = self.config.negotiate(request.timeout_ms);
                self.session.requested(&request, timeout_ms);
                if marker == MOVE_MARKER[..] && timeout_ms != request.timeout_ms {
                    self.respond(timeout_ms, SessionId(0), NO_PASSWORD, request.read_only);
                    return self.close(CloseReason::OtherTimeout(SessionId(request.session_id)));
                }

                self.session.wait_for_lease(request);
                self.check_lease(now);
                self.connect_if_due(now);
            }
            Err(_) if self.shared.service() == Service::Nothing => self.close(CloseReason::NotServing),
            Err(error) => self.close(CloseReason::BadConnectRequest(error)),
        }
    }

    /// Carries out the connect request, unless it has to wait.
    pub(super) fn connect_if_due(&mut self, now: Now) {
        let due = self.session.waits_for_lease()
            && self.closing().is_none()
            && (!self.flow.lacks_lease() || self.shared.service() == Service::Nothing);
        if due
            && let Some(request) = self.session.end_wait()
            && let Err(reason) = self.connect(now, &request)
        {
            self.close(reason);
        }
    }

    /// Checks in upstream's order, then asks the core for the session.
    fn connect(&mut self, now: Now, request: &ConnectRequest) -> Result<(), CloseReason> {
        match self.shared.service() {
            Service::Nothing => return Err(CloseReason::NotServing),
            Service::ReadOnly => self.session.restrict_to_reads(),
            Service::Everything | Service::Parking => {}
        }

        self.take_tokens(now, request.session_id != 0)?;
        self.stats.connect_requested(request.session_id != 0);
        if self.session.is_read_only() && request.read_only != Some(true) {
            return Err(CloseReason::NotReadOnlyClient);
        }

        let (seen, ours) = (Zxid(request.last_zxid_seen), self.shared.tree.read().last_processed());
        if seen > ours {
            // The client has seen a later state than this server has, and must not see an older one. It has
            // to connect to a server that is as far.
            return Err(CloseReason::ZxidAhead { seen, ours });
        }

        let timeout_ms = self.session.timeout_ms();
        let command = match self.session.claimed() {
            None => {
                self.require_headroom_for_session()?;
                ClientCommand::CreateSession { timeout_ms }
            }
            Some(session) => {
                self.check_password(session, request)?;
                ClientCommand::Reattach { session, timeout_ms }
            }
        };

        self.session.ask_core(request.read_only, now.mono);
        self.commands.push(command);
        if self.mobility.is_movable() && !self.session.is_read_only() {
            // The handshake may have waited while the member got another tree.
            self.mobility = Mobility::of_proxy(self.shared.interruptions());
            self.commands.push(ClientCommand::Movable);
        }
        Ok(())
    }

    /// A session outlives its connection until its timeout, so `maxCnxns` does not bound the sessions.
    fn require_headroom_for_session(&self) -> Result<(), CloseReason> {
        let bytes_max = self.shared.memory.read().sessions;
        let tree = self.shared.tree.read();
        if tree.footprint_of_sessions() >= bytes_max {
            return Err(CloseReason::NoHeadroomForSessions(tree.sessions().len()));
        }
        Ok(())
    }

    fn check_password(&mut self, session: SessionId, request: &ConnectRequest) -> Result<(), CloseReason> {
        let verdict = self.shared.session_secret.read().keyring().judge(
            &self.config.passwords,
            session,
            &request.password,
        );
        if verdict == PasswordVerdict::Right {
            return Ok(());
        }

        // A client that hears "expired" gives its session up. Without an answer, it tries another member, until the session ends.
        if verdict == PasswordVerdict::Unproven && self.shared.tree.read().session_timeout(session).is_some()
        {
            return Err(CloseReason::UnprovenPassword(session));
        }

        self.say_expired(request.read_only);
        Err(CloseReason::WrongPassword(session))
    }

    /// Limits how fast sessions are opened and resumed (`connection_throttle_*`).
    fn take_tokens(&mut self, now: Now, resumes: bool) -> Result<(), CloseReason> {
        let Some(throttle) = self.config.limits.connections.read().clone() else { return Ok(()) };
        let weights = throttle.weights();
        let cost = match (resumes, self.config.rules.local_sessions) {
            (true, _) => weights.renew,
            (false, true) => weights.local,
            (false, false) => weights.global,
        };

        let (taken, missing) = throttle.take(cost, now.mono);
        if !taken {
            return Err(CloseReason::Throttled);
        }
        self.stats.tokens_missing(missing);
        Ok(())
    }

    pub(super) fn on_established(&mut self, now: Now, session: SessionId, timeout_ms: i32) {
        let Some(Connecting { read_only, new_session_asked_at }) =
            self.session.establish(session, timeout_ms)
        else {
            return self.close(CloseReason::Internal(format!("session {session} established twice")));
        };

        // The leader has counted the timeout since it proposed the session, which may have waited long behind other writes.
        self.liveness = Liveness::since(new_session_asked_at.unwrap_or(now.mono));
        self.liveness.hear(now.mono);
        self.touch(now);

        // A new session is a transaction, answered as such; one that is resumed is not (upstream
        // `revalidateSession`).
        if let Some(asked) = new_session_asked_at {
            let zxid = self.shared.tree.read().last_processed();
            self.stats.answered(OpCode::CreateSession as i32, 0, zxid.0, asked, now);
        }

        self.confirm_resumption();
        let password = self.shared.session_secret.read().keyring().give(&self.config.passwords, session);
        self.respond(timeout_ms, session, Bytes::copy_from_slice(&password), read_only);
    }

    pub(super) fn on_session_invalid(&mut self) {
        if let Some(Connecting { read_only, .. }) = self.session.connecting() {
            self.say_expired(read_only);
        }
        self.close(CloseReason::SessionInvalid(self.session.id()));
    }

    /// Answers with zeros, which tell the client that its session has expired.
    fn say_expired(&mut self, read_only: Option<bool>) {
        self.respond(0, SessionId(0), NO_PASSWORD, read_only);
    }

    fn respond(&mut self, timeout_ms: i32, session: SessionId, password: Bytes, read_only: Option<bool>) {
        let response = ConnectResponse {
            protocol_version: self.wire.width().version(),
            timeout_ms,
            session_id: session.0,
            password,
            // A client that did not send the byte does not expect it either (ZOOKEEPER-4814).
            read_only: read_only.map(|_| self.session.is_read_only()),
        };

        if self.session.is_read_only() {
            self.mobility = Mobility::default();
        }
        self.output.put_frame(0, |w| {
            response.encode(w);
            w.raw(if self.mobility.is_movable() { &MARKER } else { &[] });
        });
        self.stats.sent();
    }
}
