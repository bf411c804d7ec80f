//! Feeds the audit log, if `audit.enable` is set.

use bytes::Bytes;
use zk_jute::records::Id;
use zk_jute::request::Request;
use zk_jute::txn::{LoggedTxn, Txn};
use zk_jute::{OpCode, Reader, SessionId};

use super::{Base, Ctx};
use crate::audit::Audited;
use crate::effect::Observation;
use crate::tree::SPLIT_CXID;
use crate::tree::{DataTree, EphemeralType};
use crate::zab::trail::{Asked, changes_of};

impl Base {
    /// This member takes a request that may change the tree.
    pub(crate) fn audit_request(&mut self, session: SessionId, xid: i32, op: i32, body: &Bytes, auth: &[Id]) {
        let Some(trail) = &mut self.trail else { return };
        let Some(op) = OpCode::from_i32(op) else { return };
        let Ok(request) = Request::decode(op, &mut Reader::new(body.clone())) else { return };
        let Some(changes) = changes_of(&request) else { return };
        let (multi, after) = (matches!(request, Request::Multi(_)), self.journal.appended());
        let epoch = self.config.membership.is_some().then_some(self.epochs.current);
        trail.ask(
            session,
            Asked { xid, auth: auth.to_vec(), multi, is_keepers: op.is_keepers(), changes, after, epoch },
        );
    }
}

impl Ctx<'_> {
    /// Reports the ephemeral nodes that `txn` is about to delete because their session ends.
    pub(super) fn audit_ephemerals(&mut self, tree: &DataTree, txn: &LoggedTxn) {
        let session = SessionId(txn.header.client_id);
        let is_owned = |path: &str| {
            tree.node(path).is_some_and(|node| node.ephemeral_type() == EphemeralType::Session(session))
        };
        let paths: Vec<_> = match &txn.txn {
            // The member applied it before it read its disk again.
            _ if txn.header.zxid <= self.base.committed_before => return,
            Txn::CloseSession { .. } => tree.ephemerals_of(session).cloned().collect(),
            Txn::Multi(entries) if txn.header.cxid == SPLIT_CXID => entries
                .iter()
                .filter_map(|(_, entry)| match entry {
                    Txn::Delete { path } if is_owned(path) => Some(path.clone()),
                    _ => None,
                })
                .collect(),
            _ => return,
        };
        self.observe(Observation::Audited(Box::new(Audited::Ephemerals { session, paths })));
    }
}
