//! The state of a leader's reconfiguration, and which members count meanwhile. `reconfig.rs` has the steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_jute::ServerId;
use zk_jute::txn::LoggedTxn;

use crate::config::{Membership, ServerLine};
use crate::role::EndCause;
use crate::time::Instant;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};

/// The steps of a reconfiguration after a quorum has logged it. The leader announces the commit only when the file with the new
/// configuration is durable, and the configuration is in force from then on.
#[derive(Debug)]
pub(super) enum ReconfigStage {
    /// No reconfiguration is in one of the other stages.
    Idle,
    /// A quorum has logged `txn`. The write of its file began at `since`.
    Activating { txn: Arc<LoggedTxn>, since: Instant },
    /// The configuration is in force, and `to` leads it. The followers disconnect and go there. This leader waits for them
    /// until `until`.
    HandingOver { to: ServerId, until: Instant },
}

/// What a leader knows of its own reconfiguration.
#[derive(Debug)]
pub(crate) struct ReconfigState {
    pub(super) stage: ReconfigStage,
    /// The quorum ports of this leader when it began, at which the learners know it.
    ports: Vec<u16>,
    /// Since when the connected members are a quorum of the old configuration but not of the new one.
    lacks_quorum_since: Option<Instant>,
    /// Members that asked whether the ensemble works without them, and when. They may begin a resync next.
    /// Bound: one entry for each sender, until the leadership ends.
    resync_polls: BTreeMap<ServerId, Instant>,
}

impl ReconfigState {
    pub(super) fn begin(ctx: &Ctx<'_>) -> Self {
        let line = ctx.member.members().line(ctx.member.my_id());
        Self {
            stage: ReconfigStage::Idle,
            ports: line.map_or_else(Vec::new, quorum_ports),
            lacks_quorum_since: None,
            resync_polls: BTreeMap::new(),
        }
    }

    /// True while this leader may commit no later transaction. Commits go in order, so they wait for that of the reconfiguration.
    /// After a change of the leader, they are the next leader's to make.
    pub(super) const fn blocks_commits(&self) -> bool {
        !matches!(self.stage, ReconfigStage::Idle)
    }

    /// True while learners have to wait for their synchronization. A quorum has logged the reconfiguration, but it is
    /// not committed here yet. A learner that connected now would have to remove it from its log, and there would be no
    /// quorum for it any more.
    pub(super) fn blocks_synchronization(&self) -> bool {
        matches!(self.stage, ReconfigStage::Activating { .. })
    }

    /// True if another member leads after the reconfiguration.
    pub(super) const fn has_replaced_leader(&self) -> bool {
        matches!(self.stage, ReconfigStage::HandingOver { .. })
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        match self.stage {
            ReconfigStage::HandingOver { until, .. } => Some(until),
            ReconfigStage::Idle | ReconfigStage::Activating { .. } => None,
        }
    }

    /// Ends the role if the write of the configuration takes too long. The ensemble waits for that write, so the disk has
    /// `syncLimit` for it, as for an append.
    pub(super) fn require_disk(&self, ctx: &Ctx<'_>) -> RoleResult {
        let ReconfigStage::Activating { since, .. } = self.stage else { return Ok(()) };

        let limit_ms = ctx.member.ticks_ms(ctx.member.config.sync_limit);
        if ctx.now.mono.ms_since(since) < limit_ms {
            return Ok(());
        }
        Err(RoleEnd::of(
            EndCause::SlowDisk,
            "our own disk has not written the configuration within syncLimit",
        ))
    }

    /// True if the members in `synced` are enough for the leader to stay.
    pub(super) fn has_quorum(&mut self, ctx: &Ctx<'_>, synced: &[ServerId]) -> bool {
        // During a reconfiguration, `is_quorum` needs a quorum of the old (`committed`) members and one of the new members.
        let quorum = ctx.member.quorum();
        if quorum.is_quorum(synced.iter().copied()) {
            self.lacks_quorum_since = None;
            return true;
        }

        // Upstream's leader leaves as soon as it has no quorum of the new members. If the missing ones have no data yet, there
        // is never a leader again, because only a leader can give them data. So this leader waits `initLimit` for them while it
        // has a quorum of the old members. It commits nothing meanwhile.
        let since = *self.lacks_quorum_since.get_or_insert(ctx.now.mono);
        let limit_ms = ctx.member.ticks_ms(ctx.member.config.init_limit);
        quorum.is_quorum_of_committed(synced.iter().copied()) && ctx.now.mono.ms_since(since) < limit_ms
    }

    /// Records that `sid` has asked whether the ensemble works without it.
    pub(crate) fn record_resync_poll(&mut self, sid: ServerId, now: Instant) {
        self.resync_polls.insert(sid, now);
    }

    /// False if `sid` may be about to give up its data. After it has asked, it has `syncLimit` to write the marker file of its
    /// resync, and a reconfiguration must not count on it meanwhile.
    pub(super) fn is_available(&self, ctx: &Ctx<'_>, sid: ServerId) -> bool {
        let limit = ctx.member.ticks_ms(ctx.member.config.sync_limit);
        self.resync_polls.get(&sid).is_none_or(|asked| ctx.now.mono.ms_since(*asked) >= limit)
    }

    /// True if the member goes on leading with these members: as a voter, on the ports that its learners use. Another name
    /// of its host ends no connection. Upstream compares the addresses that the names resolve to.
    pub(super) fn leads_in(&self, members: &Membership, my_id: ServerId) -> bool {
        members.line(my_id).is_some_and(|line| line.voter && quorum_ports(line) == self.ports)
    }
}

fn quorum_ports(line: &ServerLine) -> Vec<u16> {
    line.quorum.iter().map(|address| address.port).collect()
}
