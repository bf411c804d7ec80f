//! Identities that do not come in `auth` packets: those of the connection itself, and SASL (upstream
//! `ZooKeeperServer.processSasl`).

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::request::Request;
use zk_jute::{ErrorCode, OpCode, Writer};

use super::fifo::{Ready, Received};
use super::frame::decode;
use super::requests::ready;
use super::{ClientConn, CloseReason};
use crate::pipeline::auth::{CHROOT_SCHEME, Refusal, sasl_ids, suffices};
use crate::sasl::{Answer, SaslServer};
use crate::shared::Service;

/// The xid of the `sync` of [`ClientConn::catch_up_for_login`]. Its answer stays here.
pub(super) const LOGIN_XID: i32 = i32::MIN + 3;

impl ClientConn {
    /// The connection proves who its client is. To be called before anything is read from it.
    ///
    /// # Errors
    /// There are too many identities, or they are too long.
    pub fn introduce(&mut self, ids: Vec<Id>) -> Result<(), Refusal> {
        self.add_ids(ids)
    }

    /// True if the client has a login that the rules require.
    pub(super) fn is_admitted(&self) -> bool {
        self.has_chroot_login || suffices(&self.ids, &self.config.rules)
    }

    /// Any client can claim a `digest` identity, so only one that a record has counts. Call it after a login or a change of the records.
    pub(super) fn check_chroot_login(&mut self) {
        let mut digests = self.ids.iter().filter(|id| &*id.scheme == "digest").peekable();
        if self.accepts_chroot_logins()
            && digests.peek().is_some()
            && self.shared.service() != Service::Nothing
        {
            let tree = self.shared.tree.read().clone();
            self.has_chroot_login = digests.any(|id| (self.config.is_chroot_login)(&tree, &id.id));
        }
    }

    fn accepts_chroot_logins(&self) -> bool {
        self.config.rules.required_schemes.iter().any(|scheme| &**scheme == CHROOT_SCHEME)
    }

    /// Call it after a `digest` login. This member may not have the record of a new password yet, so later requests wait for a `sync`.
    pub(super) fn catch_up_for_login(&mut self) {
        if self.accepts_chroot_logins() && !self.is_admitted() && !self.read_only {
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
        self.sasl = Some(server);
    }

    pub(super) fn on_sasl(&mut self, received: Received, xid: i32, body: Bytes) {
        let op = OpCode::Sasl as i32;
        let token = match decode(OpCode::Sasl, body) {
            Ok(Request::Sasl { token }) => token,
            Ok(_) => unreachable!("the operation decides the record"),
            Err(code) => return self.answer(received, ready(xid, op, 0, code)),
        };
        // As upstream, a server without SASL answers every token with an empty one, and the connection stays open.
        let Some(server) = &mut self.sasl else { return self.answer_token(received, xid, None) };
        match server.evaluate(&token) {
            Ok(Answer::Challenge(challenge)) => self.answer_token(received, xid, Some(&challenge)),
            Ok(Answer::Done { token, user }) => match self.add_ids(sasl_ids(&user, &self.config.rules)) {
                Ok(()) => self.answer_token(received, xid, Some(&token)),
                Err(_) => self.sasl_failed(received, xid, "too many identities".to_owned()),
            },
            Err(error) => self.sasl_failed(received, xid, error.to_string()),
        }
    }

    fn sasl_failed(&mut self, received: Received, xid: i32, why: String) {
        let rules = &self.config.rules;
        let required = rules.required_schemes.iter().any(|scheme| &**scheme == "sasl");
        if rules.allow_sasl_failed && !required {
            return self.answer_token(received, xid, None);
        }
        self.input_ended = true;
        let code = if required { ErrorCode::SessionClosedRequireAuth } else { ErrorCode::AuthFailed };
        let then_close = Some(CloseReason::AuthFailed(format!("sasl: {why}")));
        self.answer(
            received,
            Ready { body: token_of(None), then_close, ..ready(xid, OpCode::Sasl as i32, 0, code) },
        );
    }

    fn answer_token(&mut self, received: Received, xid: i32, token: Option<&[u8]>) {
        let reply = ready(xid, OpCode::Sasl as i32, 0, ErrorCode::Ok);
        self.answer(received, Ready { body: token_of(token), ..reply });
    }
}

fn token_of(token: Option<&[u8]>) -> Bytes {
    Writer::build(|w| w.buffer(token.filter(|token| !token.is_empty())))
}
