//! A read that a later write of its session *carries* to the core, so that the write need not wait for it.
//!
//! The core [starts](ReadStart) the read right before it applies that write. So the read sees all earlier writes of its session and
//! no later one, and its watch fires for the next change. The connection finishes it when its answer is due.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use zk_jute::records::Id;
use zk_jute::{ErrorCode, OpCode, SessionId};

use super::keeper_read::{finish_keeper_read, start_keeper_read, watched_parts};
use super::read::{counted_path, decode, finish_read, start_read};
use super::read_context::{ReadContext, ReadReply, ReadStart};
use super::{DataTree, ReadAnswer, ReadCost};
use crate::Shared;
use crate::config::Rules;
use crate::ids::ConnId;
use crate::mutants::mutant;

/// The core finishes a read if so many of its kind fit the [work](ReadCost::work) of one step. A clone of the tree that outlives
/// the start would cost it more, because the next write then copies its pages.
const QUICK_READS_PER_STEP: usize = 16;

/// The reply to a read, and the path for the statistics.
pub(crate) type FinishedRead = (ReadReply, Option<Arc<str>>);

/// Its connection owns it, and the core has only a [`Weak`].
#[derive(Debug)]
pub struct CarriedRead {
    pub(crate) conn: ConnId,
    pub(crate) session: SessionId,
    pub(crate) ids: Arc<[Id]>,
    pub(crate) sees_client_addresses: bool,
    pub(crate) op: OpCode,
    /// An error is the answer.
    pub(crate) body: Result<Bytes, ErrorCode>,
    pub(crate) started: Mutex<Option<Started>>,
}

#[derive(Debug)]
pub(crate) struct Started {
    start: ReadStart,
    path: Option<Arc<str>>,
    /// [`DataTree::outdated_bytes`] at the start.
    outdated: usize,
}

impl CarriedRead {
    fn context<'a>(&'a self, rules: &'a Rules) -> ReadContext<'a> {
        let Self { conn, session, sees_client_addresses, .. } = *self;
        ReadContext { conn, session, ids: &self.ids, rules, sees_client_addresses }
    }

    /// The caller has locked `tree`, and not the watches.
    pub(crate) fn start(carried: &Weak<Self>, tree: &DataTree, shared: &Shared, rules: &Rules) {
        let Some(read) = carried.upgrade() else { return };
        let (mut start, path) = read
            .start_at(tree, shared, rules)
            .unwrap_or_else(|code| (ReadStart::Answered(ReadReply::at(tree, Err(code))), None));
        let quick_work = rules.step_nodes / QUICK_READS_PER_STEP;
        if let ReadStart::FromClone(clone) = &start
            && read.cost_at(clone, shared, rules, quick_work).is_none_or(|cost| cost.work <= quick_work)
            && !mutant!("carried_read_of_present_tree")
        {
            start = ReadStart::Answered(read.answer_from(clone, shared, rules));
        }
        *read.started.lock() = Some(Started { start, path, outdated: tree.outdated_bytes() });

        // A connection that has ended meanwhile may have removed its watches before this read set its own.
        let conn = read.conn;
        drop(read);
        if carried.strong_count() == 0 || mutant!("carried_watch_is_lost") {
            shared.watches.lock().remove_some(conn);
        }
    }

    fn start_at(
        &self,
        tree: &DataTree,
        shared: &Shared,
        rules: &Rules,
    ) -> Result<(ReadStart, Option<Arc<str>>), ErrorCode> {
        let (body, context) = (self.body.clone()?, self.context(rules));
        if self.op.is_keepers() {
            return Ok((start_keeper_read(tree, shared, context, watched_parts(self.op, &body)), None));
        }
        let request = decode(self.op, body)?;
        Ok((start_read(tree, shared, context, &request), counted_path(request)))
    }

    fn answer_from(&self, clone: &Arc<DataTree>, shared: &Shared, rules: &Rules) -> ReadReply {
        let context = self.context(rules);
        let reply = self.body.clone().and_then(|body| {
            if self.op.is_keepers() {
                return Ok(finish_keeper_read(clone, context, self.op, body));
            }
            Ok(finish_read(clone, shared, context, &decode(self.op, body)?))
        });
        reply.unwrap_or_else(|code| ReadReply::at(clone, Err(code)))
    }

    fn cost_at(
        &self,
        clone: &DataTree,
        shared: &Shared,
        rules: &Rules,
        most_work: usize,
    ) -> Option<ReadCost> {
        let body = self.body.as_ref().ok()?;
        Some(ReadCost::of(clone, shared, rules, (self.session, self.op, body), most_work))
    }

    /// What [`Self::finish`] takes. None if the read has its answer.
    pub(crate) fn cost(&self, shared: &Shared, rules: &Rules) -> Option<ReadCost> {
        let started = self.started.lock();
        let ReadStart::FromClone(clone) = &started.as_ref()?.start else { return None };
        self.cost_at(clone, shared, rules, rules.atomic_nodes())
    }

    /// None unless the core has started it.
    pub(crate) fn finish(&self, shared: &Shared, rules: &Rules) -> Option<FinishedRead> {
        let Started { start, path, .. } = self.started.lock().take()?;
        let reply = match start {
            ReadStart::Answered(reply) => reply,
            ReadStart::FromClone(clone) if mutant!("carried_read_of_present_tree") => {
                let present = Arc::new(shared.tree.read().clone());
                ReadReply { zxid: clone.last_processed(), ..self.answer_from(&present, shared, rules) }
            }
            ReadStart::FromClone(clone) => self.answer_from(&clone, shared, rules),
        };
        Some((reply, path))
    }

    /// An upper bound of the bytes that `reads`, oldest first, hold and `tree` does not.
    pub(crate) fn bytes_beside<'a>(reads: impl Iterator<Item = &'a Self>, tree: &DataTree) -> usize {
        let (mut sum, mut outdated_since_first) = (0, None);
        for read in reads {
            let Some(Started { start, outdated, .. }) = &*read.started.lock() else { continue };
            outdated_since_first.get_or_insert(tree.outdated_bytes().wrapping_sub(*outdated));
            sum += match start {
                ReadStart::FromClone(clone) => tree.held_by(clone),
                ReadStart::Answered(ReadReply { result: Ok(ReadAnswer::InChunks(chunks)), .. }) => {
                    chunks.bytes_beside(tree)
                }
                ReadStart::Answered(_) => 0,
            };
        }
        // Several reads may hold the same old page.
        sum.min(outdated_since_first.unwrap_or(0))
    }
}
