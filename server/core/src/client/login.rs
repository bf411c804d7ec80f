//! Whom the server admits and how it refuses a client, and the identities that do not come in `auth` packets:
//! those of the connection itself, and SASL (upstream `ZooKeeperServer.processSasl`).

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::request::Request;
use zk_jute::{ErrorCode, OpCode, Writer, Zxid};

use super::fifo::{ReadyReply, ReceivedRequest};
use super::requests::empty_reply;
use super::{ClientConn, CloseReason};
use crate::input::ClientCommand;
use crate::pipeline::auth::{AuthRefusal, CHROOT_SCHEME, sasl_ids};
use crate::sasl::{SaslAnswer, SaslServer};
use crate::shared::Service;
use crate::tree::decode;

/// The xid of the `sync` of [`ClientConn::catch_up_for_login`]. Its answer stays here.
pub(super) const LOGIN_XID: i32 = i32::MIN + 3;
/// The same for the `closeSession` of [`ClientConn::refuse`].
const REFUSAL_XID: i32 = i32::MIN + 2;
/// Characters of a user name in the log.
const USER_MAX: usize = 64;

impl ClientConn {
    /// The connection proves who its client is. To be called before anything is read from it.
    ///
    /// # Errors
    /// There are too many identities, or they are too long.
    pub fn introduce(&mut self, ids: Vec<Id>) -> Result<(), AuthRefusal> {
        self.add_ids(ids)
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.identity.is_admitted(&self.config.rules)
    }

    /// Any client can claim a `digest` identity, so only one that a record has counts. Call it after a login
    /// or a change of the records.
    pub(super) fn check_chroot_login(&mut self) {
        if !self.accepts_chroot_logins() || self.identity.digests().next().is_none() {
            return;
        }

        let tree = self.shared.tree.read().clone();
        // The member may have released its tree.
        if self.shared.service() == Service::Nothing || tree.last_processed() == Zxid::ZERO {
            return;
        }

        let paths = self.identity.digests().flat_map(|id| (self.config.chroots_of)(&tree, id)).collect();
        let was_admitted = self.is_admitted();
        if !self.identity.enter_chroots(paths, &self.config.rules) {
            return self.refuse(self.missing_login(), None);
        }
        if !was_admitted {
            self.confirm_resumption();
        }
    }

    /// A SASL login lasts only as long as its password. The connection ends even where no login is required,
    /// because its watches and its waiting requests have the user's permissions.
    pub(super) fn check_sasl_login(&mut self) {
        let Some(user) = self.identity.sasl().and_then(SaslServer::revoked_user) else { return };
        self.refuse(CloseReason::UserRevoked(user.chars().take(USER_MAX).collect()), None);
    }

    /// The reason for which a client that is not admitted is refused.
    pub(super) fn missing_login(&self) -> CloseReason {
        if !self.accepts_chroot_logins() {
            return CloseReason::AuthRequired;
        }
        match self.identity.digests().next().and_then(|id| id.split(':').next()) {
            Some(user) => CloseReason::PasswordRefused(user.chars().take(USER_MAX).collect()),
            None => CloseReason::AuthRequired,
        }
    }

    /// Each refusal of a client comes here. The client gets no more events, and this connection renews its
    /// session no more. The connection ends after `last`.
    ///
    /// The session then expires, so the client hears of the refusal before it loses its locks. A stranger who
    /// resumes the session of another client does not end it.
    pub(super) fn refuse(&mut self, reason: CloseReason, last: Option<(ReceivedRequest, ReadyReply)>) {
        self.ending.refuse(reason.clone());
        match last {
            Some((received, reply)) => {
                self.answer(received, ReadyReply { then_close: Some(reason), ..reply })
            }
            // This client has its login, and its next connection would be admitted as one that resumes.
            None if matches!(reason, CloseReason::TooManySessions(_)) && self.session().is_some() => {
                self.send_own(REFUSAL_XID, OpCode::CloseSession, Bytes::new());
            }
            None => self.close(reason),
        }
    }

    pub(super) fn renew_session(&mut self) {
        if let Some(session) = self.session()
            && self.is_admitted()
            && self.ending.refusal().is_none()
        {
            self.commands.push(ClientCommand::Touch { session, timeout_ms: self.session.timeout_ms() });
        }
    }

    /// Call it when the client may have become admitted: see
    /// [`crate::session::SessionTracker::resume_before_login`].
    pub(super) fn confirm_resumption(&mut self) {
        if !self.config.rules.required_schemes.is_empty() {
            self.renew_session();
        }
    }

    fn accepts_chroot_logins(&self) -> bool {
        self.config.rules.required_schemes.iter().any(|scheme| &**scheme == CHROOT_SCHEME)
    }

    /// Call it after a `digest` login. This member may not have the record of a new password yet, so later
    /// requests wait for a `sync`.
    pub(super) fn catch_up_for_login(&mut self) {
        if self.accepts_chroot_logins() && !self.is_admitted() && !self.session.is_read_only() {
            self.flow.wait_for_login();
            self.send_own(
                LOGIN_XID,
                OpCode::Sync,
                Writer::build(|w| Request::Sync { path: "/".into() }.encode(w)),
            );
        }
    }

    /// The client may log in with SASL, once. Without this call its tokens get empty answers.
    pub fn offer_sasl(&mut self, server: SaslServer) {
        self.identity.offer_sasl(server);
    }

    pub(super) fn on_sasl(&mut self, received: ReceivedRequest, xid: i32, body: Bytes) {
        let op = OpCode::Sasl as i32;
        let token = match decode(OpCode::Sasl, body) {
            Ok(Request::Sasl { token }) => token,
            Ok(_) => unreachable!("the operation decides the record"),
            Err(code) => return self.answer(received, empty_reply(xid, op, 0, code)),
        };

        // As upstream, a server without SASL answers every token with an empty one, and the connection stays
        // open.
        let Some(server) = self.identity.sasl() else { return self.answer_token(received, xid, None) };
        match server.evaluate(&token) {
            Ok(SaslAnswer::Challenge(challenge)) => self.answer_token(received, xid, Some(&challenge)),
            Ok(SaslAnswer::Done { token, user }) => match self.add_ids(sasl_ids(&user, &self.config.rules)) {
                Ok(()) => self.answer_token(received, xid, Some(&token)),
                Err(_) => self.sasl_failed(received, xid, "too many identities".to_owned()),
            },
            Err(error) => self.sasl_failed(received, xid, error.to_string()),
        }
    }

    fn sasl_failed(&mut self, received: ReceivedRequest, xid: i32, why: String) {
        let rules = &self.config.rules;
        let required = rules.required_schemes.iter().any(|scheme| &**scheme == "sasl");
        if rules.allow_sasl_failed && !required {
            return self.answer_token(received, xid, None);
        }

        let code = if required { ErrorCode::SessionClosedRequireAuth } else { ErrorCode::AuthFailed };
        let reply = ReadyReply { body: token_of(None), ..empty_reply(xid, OpCode::Sasl as i32, 0, code) };
        self.refuse(CloseReason::AuthFailed(format!("sasl: {why}")), Some((received, reply)));
    }

    fn answer_token(&mut self, received: ReceivedRequest, xid: i32, token: Option<&[u8]>) {
        let reply = empty_reply(xid, OpCode::Sasl as i32, 0, ErrorCode::Ok);
        self.answer(received, ReadyReply { body: token_of(token), ..reply });
    }
}

fn token_of(token: Option<&[u8]>) -> Bytes {
    Writer::build(|w| w.buffer(token.filter(|token| !token.is_empty())))
}
