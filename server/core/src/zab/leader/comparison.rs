//! The state of a leader's comparison of trees. [`crate::recovery::tree_comparison`] has the rules, and
//! `confirmation.rs` acts on them.
//!
//! A tree can be wrong although each checksum fits, so a new leader compares its tree with those that its
//! learners report.

use zk_jute::Zxid;

use crate::recovery::tree_comparison::{ComparisonVerdict, TreeReport};
use crate::time::Instant;
use crate::zab::member::Ctx;

/// How long a leader whose tree contradicts its log waits for the reports of other voters. A quorum with the same tree would show
/// that the digest is wrong. Without one, the leader gives way to another member.
const MAX_WAIT_TICKS: u64 = 2;

/// What a leader knows of its own tree.
#[derive(Debug)]
pub(super) struct LeaderComparison {
    /// The leader's tree at the end of its log. `None` if it compares no trees, as with `digest.enabled=false`.
    pub(super) own: Option<TreeReport>,
    /// The first transaction that contradicts that tree.
    pub(super) contradicted_at: Option<Zxid>,
    /// Until then, the leader waits for the reports of more voters if its tree is disputed or contradicts its log.
    pub(super) waits_until: Instant,
    /// Set during that wait: when the leader compares again, even if no report has come.
    pub(super) retry_at: Option<Instant>,
    /// True once a quorum of independent replicas has had this leader's tree, or all voters have.
    pub(super) has_quorum: bool,
    /// The last verdict before the leader was established.
    pub(super) verdict: ComparisonVerdict,
}

impl LeaderComparison {
    /// Checks the tree of a new leader against its own log.
    pub(super) fn of(ctx: &Ctx<'_>) -> Self {
        let end = ctx.member.journal.appended();
        let tree = ctx.member.tree_at(end);
        let own = tree.as_ref().and_then(|tree| ctx.member.report_of(tree, end));

        // A user's trust overrules each objection, because it is the way out when the members cannot decide.
        let contradicted_at = match (own, &tree) {
            (Some(own), Some(tree)) if !own.trusted => {
                ctx.member.data_state.objection_to(tree).map(|objection| objection.zxid())
            }
            _ => None,
        };

        Self {
            own,
            contradicted_at,
            waits_until: ctx.now.mono,
            retry_at: None,
            has_quorum: false,
            verdict: ComparisonVerdict::Wait,
        }
    }

    /// True if this leader's tree is *proven*: a quorum of independent replicas or all voters have had it, or
    /// a user has trusted it. A member that installs it then counts as an independent replica. Trust does not
    /// beat a quorum with another tree: the leader still gives way to that.
    pub(super) fn is_proven(&self) -> bool {
        self.has_quorum || self.own.is_some_and(|own| own.trusted)
    }

    /// Starts the wait for reports. The leader calls this when it begins to synchronize.
    pub(super) fn begin(&mut self, ctx: &Ctx<'_>) {
        // This is half of `initLimit`, and at most five ticks: users raise `initLimit` to hours, and no client is
        // served meanwhile.
        let mut wait_ms = ctx.member.config.restart_allowance_ms() / 2;
        if self.contradicted_at.is_some() {
            wait_ms = wait_ms.min(ctx.member.ticks_ms(MAX_WAIT_TICKS));
        }

        self.waits_until = ctx.now.mono.plus_ms(wait_ms);
    }
}
