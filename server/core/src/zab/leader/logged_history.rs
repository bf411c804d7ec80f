//! Sends a DIFF of transactions that have left the leader's memory, and that only its logs have.
//!
//! The journal's window begins after its `history_base`. The leader asks the disk for what lies between the
//! learner's log and that base. If the logs cannot give it, the learner gets a snapshot, or is dropped if its
//! DIFF has begun.
//!
//! An established leader sends a [long DIFF](crate::zab::learner_handler::LongDiff) in parts, if the learner
//! can take that. It reads each part from where the last one ended, until a part reaches the window. The
//! writes go on meanwhile, and may outrun the parts.

use zk_jute::txn::LoggedTxn;

use super::{Leader, LeaderPhase};
use crate::effect::Effect;
use crate::input::LinkId;
use crate::zab::learner_handler::{HandlerState, LongDiff};
use crate::zab::member::Ctx;

impl Leader {
    /// Asks the disk for the next transactions that the learner of `link` lacks. [`Self::history_read`] gets them.
    pub(super) fn read_history(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(handler) = self.handlers.get_mut(&link) else { return };
        // The writes have outrun this learner's last long DIFF, so this one attempt goes without parts.
        if handler.long_diff == LongDiff::Possible && self.outrun_learners.remove(&handler.sid) {
            handler.long_diff = LongDiff::Refused;
        }

        // `diff_max` is a share of the snapshot's size, beyond which the learner gets a snapshot instead. `memory_max` is what
        // this leader can hold at once. A read is for at most `most` bytes in all, and with `part` it returns only about that
        // many.
        let from = handler.last_logged;
        let window_base = ctx.member.journal.history_base();
        let diff_max = ctx.log_sync_limit();
        let memory_max = ctx.member.memory.history_max();

        let read = match handler.long_diff {
            // A full window moves on during each read, so a part that ended at its base would never meet it. The read goes up to
            // the window's end (`applied`) instead. `continue_long_diff` limits the sum of the parts.
            LongDiff::Begun(_) => {
                let until = ctx.member.journal.applied();
                Effect::ReadHistory { link, from, until, most: usize::MAX, part: Some(memory_max) }
            }
            // Before the leader is established, the learner must compare its tree, which needs memory for all changes.
            LongDiff::Possible if self.phase == LeaderPhase::Broadcast => {
                Effect::ReadHistory { link, from, until: window_base, most: diff_max, part: Some(memory_max) }
            }
            LongDiff::Possible | LongDiff::Refused => Effect::ReadHistory {
                link,
                from,
                until: window_base,
                most: diff_max.min(memory_max),
                part: None,
            },
        };

        // The transactions after those must stay in memory until the read is over.
        handler.state = HandlerState::Reading;
        ctx.member.journal.keep_window(true);
        ctx.out.emit(read);
    }

    /// Goes on with the transactions that the logs had for the learner of `link`.
    pub(super) fn history_read(&mut self, ctx: &mut Ctx<'_>, link: LinkId, logged: Vec<LoggedTxn>) {
        let Some(handler) = self.handlers.get(&link) else { return };
        let committed = ctx.member.journal.committed();

        let allows_parts = handler.long_diff != LongDiff::Refused && self.phase == LeaderPhase::Broadcast;
        let ends_before_window =
            logged.last().is_some_and(|last| last.zxid() < ctx.member.journal.history_base());
        if allows_parts && ends_before_window {
            return self.continue_long_diff(ctx, link, &logged);
        }

        // A learner has to wait while the leader writes a new configuration (`blocks_synchronization`). A DIFF that has begun can
        // neither wait nor turn into a SNAP. The learner connects again with the log that it has by then.
        let has_begun = matches!(handler.long_diff, LongDiff::Begun(_));
        if has_begun
            && (self.reconfig.blocks_synchronization() || handler.needs_snapshot(ctx, committed, &logged))
        {
            return self.drop_learner(ctx, link, "the logs or the members have changed during its DIFF");
        }

        self.synchronize_with(ctx, link, logged);
    }

    /// Sends a part of a long DIFF, and reads the next.
    fn continue_long_diff(&mut self, ctx: &mut Ctx<'_>, link: LinkId, part: &[LoggedTxn]) {
        // The fingerprint of the leader's tree, with which a learner compares its own.
        let tree = self.tree_report(ctx, ctx.member.journal.committed());
        let Some(handler) = self.handlers.get_mut(&link) else { return };
        let sent_bytes = handler.send_part(ctx, tree, part);

        // The DIFF has grown to twice its limit. Another long DIFF would end in the same way, and a snapshot does not.
        if sent_bytes / 2 > ctx.log_sync_limit() {
            self.outrun_learners.insert(handler.sid);
            return self.drop_learner(ctx, link, "its DIFF does not catch up with the writes");
        }

        self.read_history(ctx, link);
    }
}
