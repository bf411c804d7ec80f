//! ExpiredIsTrue, AnsweredSessionLives and ConnectionOrder: what a member tells a client about its session holds for the ensemble.

use std::collections::{BTreeMap, BTreeSet};

use zk_jute::txn::LoggedTxn;
use zk_jute::{OpCode, SessionId, Zxid};

use super::ledger::Entry;
use super::model::Model;
use super::violation::Violation;
use crate::clock::Nanos;

#[derive(Debug, Default)]
pub struct Sessions {
    /// When each `closeSession` was proposed.
    closings: BTreeMap<Zxid, Nanos>,
    closed_by_client: BTreeSet<SessionId>,
    /// When a client first heard that its session has expired.
    told: BTreeMap<SessionId, Nanos>,
    /// Each resumption: the session, the first xid of the new connection, and the end of the history at that time.
    resumptions: Vec<(SessionId, i32, Zxid)>,
}

impl Sessions {
    pub fn proposed(&mut self, entry: &Entry, now: Nanos) {
        if let Ok(LoggedTxn { header, .. }) = LoggedTxn::decode(entry.bytes.clone())
            && header.op == OpCode::CloseSession as i32
        {
            self.closings.entry(entry.zxid).or_insert(now);
            self.closed_by_client.extend((header.cxid != 0).then_some(SessionId(header.client_id)));
        }
    }

    pub fn told_expired(&mut self, session: SessionId, now: Nanos) {
        self.told.entry(session).or_insert(now);
    }

    pub fn resumed(&mut self, session: SessionId, next_xid: i32, committed: Zxid) {
        self.resumptions.push((session, next_xid, committed));
    }

    /// How many sessions their clients have lost.
    pub fn lost(&self) -> usize {
        self.told.keys().filter(|session| !self.closed_by_client.contains(session)).count()
    }

    /// Call this when all members have applied the history. A commit is not visible from outside until a member applies
    /// it, so the end of the session only has to be proposed before the client heard of it.
    pub fn judge(&self, model: &Model) -> Result<(), Violation> {
        for (session, next_xid, committed) in &self.resumptions {
            if let Some(zxid) = model.last_success(*session, *next_xid).filter(|zxid| zxid > committed) {
                let text = format!(
                    "{zxid} is a write of {session} from before the connection that it got at {committed}"
                );
                return Err(Violation::new("ConnectionOrder", text));
            }
        }
        let is_true = |session, told| {
            model.end_of(session).and_then(|end| self.closings.get(&end)).is_some_and(|at| *at <= told)
        };
        match self.told.iter().find(|(session, told)| !is_true(**session, **told)) {
            Some((session, _)) => Err(Violation::new(
                "ExpiredIsTrue",
                format!("the ensemble had {session} after its client heard of the end"),
            )),
            None => Ok(()),
        }
    }

    /// `node` answers a read or a ping of a client that has kept its session alive.
    pub fn answered(node: i64, session: SessionId, model: &Model) -> Result<(), Violation> {
        let expiry =
            model.end_of(session).filter(|end| model.summary(*end).is_some_and(|txn| txn.header.cxid == 0));
        expiry.map_or(Ok(()), |zxid| {
            Err(Violation::new(
                "AnsweredSessionLives",
                format!("{node} answers {session}, which expired with {zxid}"),
            ))
        })
    }
}
