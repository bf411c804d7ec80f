//! Carries out admin actions, such as fence, resync and resign, from the request to the answer.
//!
//! A member carries out one action at a time, and answers each request of an operator. If an action must outlive the process,
//! the member first writes a marker file for it. It takes the same steps after that write as after a start that finds the file,
//! so a crash in between does not lose the action.
//!
//! Before a resync, and before it begins with an empty history, the member polls the other voters:
//! [`crate::recovery::action_checks`] decides from their answers.
//!
//! A member with unusable data can request a resync itself. Such a request has no id.

use std::sync::Arc;

use zk_jute::damage::{LogPosition, TrustedHistory};
use zk_jute::election::Notification;
use zk_jute::{ServerId, Zxid};

use super::pending_action::{ActionStep, PendingAction};
use super::{CtxParts, Peer, RoleState, VoteRecovery};
use crate::admin_actions::{ActionId, ActionRefusal, ActionResult, AdminAction, Marker, NOT_REPLACEABLE};
use crate::effect::{Effect, IoId, PersistOp};
use crate::input::DiskError;
use crate::mutants::{mutant, mutate};
use crate::recovery::action_checks::{PollVerdict, VoterPoll};
use crate::recovery::data_state::VotingRule;
use crate::recovery::history_choice::Standing;
use crate::recovery::resync::Resync;
use crate::recovery::voter_replies::AwaitedObserver;
use crate::recovery::voting::{AdminOverride, UnverifiedCause};
use crate::role::Role;
use crate::time::Instant;
use crate::zab::leader::LeaderPhase;

/// How long the other voters have for an answer, ticks. They may have to open a connection for it.
const POLL_TICKS: u64 = 2;
const MEMBERS_CHANGE: &str = "the members are changing: ask again when that is over";

impl Peer {
    /// Accepts or refuses a request.
    pub(super) fn accept_action(&mut self, parts: &mut CtxParts<'_>, id: ActionId, action: AdminAction) {
        // An operator's request comes before the member's own. A `drain` is an orderly stop of the process.
        self.drop_own_action();
        if self.drain.is_some() || matches!(self.role, RoleState::Stopping) {
            return parts.out.emit(Effect::ActionDone { id, result: Err(ActionRefusal::Stopping) });
        }
        if self.running_action.is_some() {
            return parts.out.emit(Effect::ActionDone { id, result: Err(ActionRefusal::Busy) });
        }

        self.running_action = Some(PendingAction { id: Some(id), action, step: ActionStep::Waiting });
        self.begin_action(parts);
    }

    /// The member gives its own request up, unless the marker is on its way.
    pub(super) fn drop_own_action(&mut self) {
        self.running_action.take_if(|own| {
            own.id.is_none() && matches!(own.step, ActionStep::Waiting | ActionStep::Polling { .. })
        });
    }

    /// Begins the action that waits, as soon as the disk takes markers.
    pub(super) fn begin_action(&mut self, parts: &mut CtxParts<'_>) {
        let Some(PendingAction { action, step: ActionStep::Waiting, .. }) = &self.running_action else {
            return;
        };
        if matches!(self.role, RoleState::Loading | RoleState::DiskBackoff(_)) {
            return;
        }

        // The disk was read again, and the member's own reason for a resync is gone.
        let is_own = self.running_action.as_ref().is_some_and(|own| own.id.is_none());
        if is_own && matches!(action, AdminAction::Resync { .. }) && self.unusable().is_none() {
            self.running_action = None;
            return;
        }

        match action.clone() {
            AdminAction::Fence { reason } => self.write_marker(parts, Marker::Fence { reason }),
            AdminAction::Unfence if self.member.data_state.fence().is_none() => {
                self.finish_action(parts, Ok(ActionResult::Unfenced))
            }
            AdminAction::Unfence => self.write_marker(parts, Marker::Unfence),
            AdminAction::Trust => self.trust(parts),
            AdminAction::BoundVote(bound) => self.bound_vote(parts, bound),
            // A majority has lost its data, and a person has chosen the copy of one survivor. If this member has files in the way,
            // the first request only gives those up, and a second one lets it vote.
            AdminAction::InitializeBeside(_) if self.must_give_up() => self.poll_voters(parts),
            AdminAction::Initialize { .. } | AdminAction::InitializeBeside(_) => self.initialize(parts),
            AdminAction::Resync { .. } => match self.resync_refusal() {
                Some(why) => self.finish_action(parts, refused(why)),
                None => self.poll_voters(parts),
            },
            AdminAction::Yield { .. } => self.poll_voters(parts),
            AdminAction::Resign { successor } => self.resign(parts, successor),
            // A restore replaces each node, so the ACLs of all nodes must allow it to the caller's identities. No ACL applies to
            // a request without `caller`.
            AdminAction::Restore { tree_snapshot, caller: Some(ids), .. }
                if !self.member.shared.tree.read().is_replaceable_by(
                    &tree_snapshot.0,
                    &ids,
                    &self.member.config.rules,
                ) =>
            {
                self.finish_action(parts, refused(NOT_REPLACEABLE));
            }
            AdminAction::Restore { tree_snapshot, keep_sessions, .. } => {
                match self.restore(parts, &tree_snapshot.0, keep_sessions) {
                    Ok(io) => self.step_to(ActionStep::Restoring(io)),
                    Err(why) => self.finish_action(parts, refused(why)),
                }
            }
            AdminAction::Snapshot | AdminAction::BeginSnapshot => self.snapshot(parts),
            AdminAction::Lead => self.ask_to_lead(parts),
            AdminAction::Reconfig(change) => match self.reconfigure(parts, &change) {
                Ok(version) => self.step_to(ActionStep::Reconfiguring(version)),
                Err(refusal) => self.finish_action(parts, Err(refusal)),
            },
        }
    }

    /// Lets a member without data vote with an empty history, if the poll allows that: see `decide_from_answers`.
    fn initialize(&mut self, parts: &mut CtxParts<'_>) {
        if self.unusable().is_some() {
            return self.finish_action(
                parts,
                refused("this member has data, which cannot be used: do what its log says"),
            );
        }
        // A person who has chosen a survivor has given up what the observers have.
        let is_new =
            matches!(self.running_action, Some(PendingAction { action: AdminAction::Initialize { .. }, .. }));
        let is_leaderless = self.serves().is_none();
        if is_new
            && is_leaderless
            && let Some(AwaitedObserver::Newer(observer)) = self.observer_beyond_voters()
        {
            let why = format!(
                "observer {observer} has data, so the ensemble is not new: do what `zk-server status` says"
            );
            return self.finish_action(parts, refused(why));
        }
        if self.member.data_state.no_history() {
            return self.poll_voters(parts);
        }

        let end = self.member.journal.durable();
        if end != Zxid::ZERO {
            return self.finish_action(parts, refused(format!("this member has history up to {end}")));
        }

        // An empty history that `db.autocreate` has made needs the same permission as a missing one.
        let is_empty = self.unverified_cause() == Some(UnverifiedCause::Empty);
        if is_empty && self.vote_recovery.admin_override == AdminOverride::None && self.serves().is_none() {
            return self.poll_voters(parts);
        }

        // The operator may have asked twice. But if the member waits for a voter with data, the caller must not take the ensemble
        // for a new one.
        let result = match self.own_wait() {
            Some(why) => refused(&*why),
            None => Ok(ActionResult::Initialized),
        };
        self.finish_action(parts, result);
    }

    /// Whether files or the marker of a resync keep this member from voting with an empty history.
    /// Such files are unusable, or look restored, or have lost the record of what the member has acknowledged.
    fn must_give_up(&self) -> bool {
        self.unusable().is_some()
            // `Empty` is the cause for a member that is new or has lost its disk, so it has no files to give up.
            || self.unverified_cause().is_some_and(|cause| cause != UnverifiedCause::Empty)
            || self.member.data_state.no_history()
                && self.member.resync.as_ref().is_some_and(Resync::is_syncing)
    }

    /// A person says that the data of this member counts. That chooses between histories, lets a new list of members go on without the
    /// former voters, accepts files which may lack writes, or settles whose tree is right. It does only what the status has named.
    fn trust(&mut self, parts: &mut CtxParts<'_>) {
        if matches!(self.role, RoleState::Looking(_)) && self.trust_in_election(parts) {
            return;
        }

        let data_state = &self.member.data_state;
        // Under any rule but `Own`, the member may lack acknowledged writes, and does not vote with its files.
        let is_restricted = self.unusable().is_some() || data_state.voting_rule() != VotingRule::Own;
        // A member that has found a leader gets the data from there.
        if is_restricted && self.serves().is_none() {
            // The store serves no role until it has read the disk again.
            self.write_marker(parts, Marker::Trust { since_ms: parts.now.wall_ms });
            self.member.journal.mark_dirty();
            return self.leave(parts, "told to go on with the data that it has");
        }

        // `trust` makes the tree count in the next comparison. It returns false if the member does not suspect it of divergence.
        let result = if self.member.data_state.trust() {
            Ok(ActionResult::Trusted)
        } else if is_restricted {
            refused("this member has found a leader, and copies its data")
        } else {
            refused("the data of this member is in no doubt")
        };
        self.finish_action(parts, result);
    }

    /// Ends a wait that is not about the files of this member, and answers. Returns false if there is none.
    fn trust_in_election(&mut self, parts: &mut CtxParts<'_>) -> bool {
        self.renew_standing(parts.now.mono);
        let gives_up = if matches!(self.vote_recovery.standing, Standing::Open(_)) {
            if !self.choose_own_history(parts.now.mono) {
                let why = "this member has none of the histories to choose from: run the command on a member whose data is to count";
                self.finish_action(parts, refused(why));
                return true;
            }
            "the writes of the other histories, whose members keep them in a directory kept-*"
        } else if self.left_out_voter_with_more().is_some() || !self.awaited_former_voters().is_empty() {
            self.skip_epochs();
            self.member.waive_former_voters();
            "the writes under the former list of members that no voter of the next election has"
        } else {
            return false;
        };

        self.finish_action(parts, Ok(ActionResult::WentOn { gives_up }));
        self.leave(parts, "told to go on with the data that it has");
        true
    }

    /// Lets a member with a new disk vote for each candidate that reaches `bound`. The operator has seen that the member
    /// acknowledged nothing later on its old disk.
    fn bound_vote(&mut self, parts: &mut CtxParts<'_>, bound: LogPosition) {
        // A member in a resync has had data on this disk, so it may have acknowledged more than the operator saw.
        if !self.member.data_state.is_blank() || self.member.resync.is_some() || self.unusable().is_some() {
            return self.finish_action(parts, refused("the disk of this member is not new"));
        }

        self.member.data_state.lower_acknowledgement_bound(bound);
        self.finish_action(parts, Ok(ActionResult::VoteBounded));
        self.reconsider_vote(parts);
    }

    /// Answers a `Trust`: the store has cut the files to their intact part, or has refused that.
    pub(super) fn action_trusted(
        &mut self,
        parts: &mut CtxParts<'_>,
        result: Result<TrustedHistory, String>,
    ) {
        self.finish_action(parts, result.map(ActionResult::TrustedFiles).map_err(ActionRefusal::State));
    }

    fn snapshot(&mut self, parts: &mut CtxParts<'_>) {
        // `Snapshot` is answered when the file is written, and `BeginSnapshot` at once.
        let waits = matches!(self.running_action, Some(PendingAction { action: AdminAction::Snapshot, .. }));
        match parts.ctx(&mut self.member).snapshot_now() {
            Some(zxid) if waits => self.step_to(ActionStep::Snapshotting(zxid)),
            Some(zxid) => self.finish_action(parts, Ok(ActionResult::SnapshotBegun(zxid))),
            None => {
                let why = "a snapshot is being written, the disk is nearly full, the log is not committed yet, or the data is in doubt";
                self.finish_action(parts, refused(why));
            }
        }
    }

    fn ask_to_lead(&mut self, parts: &mut CtxParts<'_>) {
        let asked = match &mut self.role {
            // A follower asks its leader for a handover. A member that leads already has nothing to do.
            RoleState::Learning(learner) => learner.ask_to_lead(&mut parts.ctx(&mut self.member)),
            role => matches!(role, RoleState::Leading(_) | RoleState::Standalone(_)),
        };
        let why = "this server is no synced voter, or its leader takes no such request";
        self.finish_action(parts, if asked { Ok(ActionResult::AskedToLead) } else { refused(why) });
    }

    /// The members may have changed, or this leadership `ended`: answers a request for a change of the members.
    pub(super) fn action_reconfigured(&mut self, parts: &mut CtxParts<'_>, ended: bool) {
        let Some(PendingAction { step: ActionStep::Reconfiguring(version), .. }) = &self.running_action
        else {
            return;
        };
        let members = &self.member.members().committed;
        // The version of a configuration is the zxid of the transaction that proposed it.
        if members.version >= version.0 {
            let done = ActionResult::Reconfigured(Arc::clone(members));
            self.finish_action(parts, Ok(done));
        } else if ended {
            let why =
                "leadership ended before the change was committed: the next leader may still complete it";
            self.finish_action(parts, refused(why));
        }
    }

    /// Why this member must keep its data, as far as it knows without asking the others.
    fn resync_refusal(&self) -> Option<&'static str> {
        if self.member.config.membership.is_none() {
            return Some("a standalone server has no leader to learn from");
        }
        if matches!(self.role, RoleState::Leading(_)) {
            return Some("this server leads, or is about to: ask it to resign first");
        }
        // A member with unusable data would never learn that a change of the members is over, so it does not wait for that.
        if self.unusable().is_some() {
            return None;
        }
        if self.member.members().seen.is_some() {
            return Some(MEMBERS_CHANGE);
        }
        let under_way = self.member.resync.as_ref().is_some_and(Resync::lacks_data);
        under_way.then_some("a resync is under way")
    }

    fn resign(&mut self, parts: &mut CtxParts<'_>, wanted: Option<ServerId>) {
        // The handover to the successor may take `syncLimit`, and the election after it gets `initLimit`.
        let limit = self.member.ticks_ms(self.member.config.sync_limit + self.member.config.init_limit);
        let until = parts.now.mono.plus_ms(limit);
        let changing = self.member.members().seen.is_some();
        let mut ctx = parts.ctx(&mut self.member);
        let flow = match &mut self.role {
            // New voters may still need this leader's data. Without it no leader could be elected.
            RoleState::Leading(_) if changing => Err(MEMBERS_CHANGE.to_owned()),
            RoleState::Leading(leader) if leader.phase == LeaderPhase::Broadcast => {
                leader.successor(&ctx, wanted).map(|successor| leader.resign(&mut ctx, Some(successor)))
            }
            RoleState::Learning(learner) => {
                Err(format!("this server does not lead: server {} does", learner.leader))
            }
            _ => Err("this server does not lead".to_owned()),
        };
        match flow {
            Ok(flow) => {
                self.step_to(ActionStep::Electing(until));
                self.conclude(parts, flow);
            }
            Err(why) => self.finish_action(parts, refused(why)),
        }
    }

    /// An election is over.
    pub(super) fn action_elected(&mut self, parts: &mut CtxParts<'_>, leader: ServerId) {
        if let Some(PendingAction { step: ActionStep::Electing(_), .. }) = &self.running_action {
            let again = leader == self.member.my_id();
            let result = if again {
                refused("it has resigned, and was elected again")
            } else {
                Ok(ActionResult::Resigned { successor: leader })
            };
            self.finish_action(parts, result);
        }
    }

    fn write_marker(&mut self, parts: &mut CtxParts<'_>, marker: Marker) {
        if self.serves() == Some(true) {
            // The marker may end the role. A resync reads the last zxid of each epoch from the file `lineage`, so update that first.
            parts.ctx(&mut self.member).record_lineage();
        }
        let io = self.member.io.submit(PersistOp::Marker(marker), parts.out);
        self.step_to(ActionStep::Marking(io));
    }

    fn step_to(&mut self, step: ActionStep) {
        if let Some(pending) = &mut self.running_action {
            pending.step = step;
        }
    }

    /// The snapshot at `zxid` is written, or failed.
    pub(super) fn action_snapshot_done(
        &mut self,
        parts: &mut CtxParts<'_>,
        zxid: Zxid,
        result: &Result<(), DiskError>,
    ) {
        if matches!(&self.running_action, Some(PendingAction { step: ActionStep::Snapshotting(awaited), .. }) if *awaited == zxid)
        {
            let result = result.as_ref().map(|()| ActionResult::Snapshot(zxid));
            self.finish_action(parts, result.map_err(|error| ActionRefusal::Disk(error.to_string())));
        }
    }

    /// Every operation up to `io` is durable. If the marker of the request is among them, the request goes on.
    pub(super) fn action_persisted(&mut self, parts: &mut CtxParts<'_>, io: IoId) {
        if matches!(&self.running_action, Some(PendingAction { step: ActionStep::Restoring(last), .. }) if *last <= io)
        {
            let zxid = self.member.journal.applied();
            return self.finish_action(parts, Ok(ActionResult::Restored(zxid)));
        }
        let Some(PendingAction { action, step: ActionStep::Marking(marking), .. }) = &self.running_action
        else {
            return;
        };
        if *marking > io {
            return;
        }
        match action {
            AdminAction::Fence { .. } => {
                self.step_to(ActionStep::Leaving);
                self.leave_for_fence(parts);
            }
            AdminAction::Unfence => {
                self.finish_action(parts, Ok(ActionResult::Unfenced));
                if matches!(self.role, RoleState::Fenced) {
                    // The fence may have been for a fault in memory. So the member reads its disk again
                    // before the next role.
                    self.member.journal.mark_dirty();
                    self.role = RoleState::AwaitingDisk;
                }
            }
            AdminAction::Initialize { .. } | AdminAction::InitializeBeside(_) => {
                let done = if self.must_give_up() { ActionResult::GaveUp } else { ActionResult::Initialized };
                if matches!(action, AdminAction::InitializeBeside(_)) {
                    self.vote_recovery.admin_override = AdminOverride::SurvivorChosen;
                }
                self.finish_action(parts, Ok(done));
                // The marker counts when the directory is read.
                self.member.journal.mark_dirty();
                self.leave(parts, "told to begin with an empty history");
            }
            AdminAction::Yield { .. } => {
                self.finish_action(parts, Ok(ActionResult::GaveUp));
                // A person's trust was for the old files, which move when the directory is read.
                self.vote_recovery = VoteRecovery::default();
                self.member.journal.mark_dirty();
                self.leave(
                    parts,
                    "the ensemble has gone on without the data of this member, so it sets that data aside",
                );
            }
            AdminAction::Resync { .. } => {
                self.finish_action(parts, Ok(ActionResult::Resyncing));
                // The data is quarantined when the directory is read.
                self.member.journal.mark_dirty();
                self.leave(parts, "told to begin again from a leader's data");
            }
            AdminAction::Resign { .. }
            | AdminAction::Reconfig(_)
            | AdminAction::Restore { .. }
            | AdminAction::Snapshot
            | AdminAction::BeginSnapshot
            | AdminAction::Trust
            | AdminAction::BoundVote(_)
            | AdminAction::Lead => {}
        }
    }

    /// Ends the role because of the fence; a leader hands over first.
    fn leave_for_fence(&mut self, parts: &mut CtxParts<'_>) {
        match &mut self.role {
            RoleState::Leading(leader) => {
                let mut ctx = parts.ctx(&mut self.member);
                // Without a named successor, the leader chooses its best follower.
                let flow = leader.resign(&mut ctx, None);
                self.conclude(parts, flow);
            }
            RoleState::Fenced | RoleState::Unusable(_) => {
                self.waiting.refuse_all(parts.out);
                self.close_log_repair(parts);
                self.finish_action(parts, Ok(ActionResult::Fenced));
            }
            // These look at the fence before they begin the next role.
            RoleState::Loading | RoleState::AwaitingDisk | RoleState::DiskBackoff(_) => {}
            _ => self.leave(parts, "fenced"),
        }
    }

    /// Takes part in nothing until the fence is removed.
    pub(super) fn enter_fenced(&mut self, parts: &mut CtxParts<'_>) {
        self.waiting.refuse_all(parts.out);
        self.kept_votes.clear();
        self.role = RoleState::Fenced;
        self.role_changed(parts.out, Role::Fenced, self.member.epochs().current);
        self.answer_fence(parts);
    }

    /// This member takes part in nothing now, so a fence that waited for that is done.
    pub(super) fn answer_fence(&mut self, parts: &mut CtxParts<'_>) {
        if let Some(PendingAction { action: AdminAction::Fence { .. }, step: ActionStep::Leaving, .. }) =
            &self.running_action
        {
            self.finish_action(parts, Ok(ActionResult::Fenced));
        }
    }

    /// The operation `io` failed, and everything behind it was dropped.
    pub(super) fn action_failed(&mut self, parts: &mut CtxParts<'_>, io: IoId, error: &DiskError) {
        if let Some(PendingAction { step: ActionStep::Restoring(_), .. }) = &self.running_action {
            return self.finish_action(parts, Err(ActionRefusal::Disk(error.to_string())));
        }
        let Some(PendingAction { step: ActionStep::Marking(marking), .. }) = &self.running_action else {
            return;
        };
        if *marking == io {
            self.finish_action(parts, Err(ActionRefusal::Disk(error.to_string())));
        } else {
            // An earlier operation has failed, and the marker was never tried. The action begins again after the disk is read.
            self.step_to(ActionStep::Waiting);
        }
    }

    /// The member stops, so the request under way is refused.
    pub(super) fn abandon_action(&mut self, parts: &mut CtxParts<'_>) {
        self.finish_action(parts, Err(ActionRefusal::Stopping));
    }

    fn finish_action(&mut self, parts: &mut CtxParts<'_>, result: Result<ActionResult, ActionRefusal>) {
        if let Some(PendingAction { id: Some(id), .. }) = self.running_action.take() {
            parts.out.emit(Effect::ActionDone { id, result });
        }
    }

    /// Asks the other voters whom they follow or vote for.
    fn poll_voters(&mut self, parts: &mut CtxParts<'_>) {
        let now = parts.now.mono;
        let timeout_at = now.plus_ms(self.member.ticks_ms(POLL_TICKS));

        self.replies.begin_poll();
        self.step_to(ActionStep::Polling { asks_again_at: now, timeout_at });
        self.action_tick(parts);
    }

    /// When an action wants [`Self::action_tick`].
    pub(super) fn action_deadline(&self) -> Option<Instant> {
        match self.running_action.as_ref()?.step {
            ActionStep::Polling { asks_again_at, timeout_at } => Some(asks_again_at.min(timeout_at)),
            ActionStep::Electing(until) => Some(until),
            _ => None,
        }
    }

    /// Asks again, or decides without the voters that did not answer.
    pub(super) fn action_tick(&mut self, parts: &mut CtxParts<'_>) {
        let now = parts.now.mono;
        let Some(running) = &mut self.running_action else { return };
        if matches!(running.step, ActionStep::Electing(until) if until <= now) {
            return self.finish_action(parts, refused("it has resigned, and no leader was elected in time"));
        }

        let ActionStep::Polling { asks_again_at, timeout_at } = &mut running.step else { return };
        if *asks_again_at <= now && now < *timeout_at {
            *asks_again_at = now.plus_ms(self.member.config.election_min_ms);
            for voter in self.replies.silent_in_poll(self.member.my_id(), self.member.quorum()) {
                self.ask(parts, voter);
            }
        }
        self.decide_from_answers(parts);
    }

    /// Takes a notification of another voter as an answer, if a poll is under way.
    pub(super) fn action_heard(
        &mut self,
        parts: &mut CtxParts<'_>,
        from: ServerId,
        notification: &Notification,
    ) {
        if !matches!(self.running_action, Some(PendingAction { step: ActionStep::Polling { .. }, .. })) {
            return;
        }

        let messages = self.replies.record_vote(from, notification);
        if self.role.repair().is_some() {
            // A Java server does not answer the questions of a log repair, so the repair uses its vote from this poll.
            self.replies.keep_candidates_for_repair();
        }

        // The first messages of a connection may be old ones, so an answer counts only once the voter has sent three.
        if !messages.is_confirmed() {
            self.ask(parts, from);
        }
        self.decide_from_answers(parts);
    }

    /// Allows or refuses the action, if the answers to its poll are enough for that.
    pub(super) fn decide_from_answers(&mut self, parts: &mut CtxParts<'_>) {
        let Some(PendingAction { action, step: ActionStep::Polling { timeout_at, .. }, .. }) =
            &self.running_action
        else {
            return;
        };
        let now = parts.now;
        let has_timed_out = *timeout_at <= now.mono;

        let (verdict, marker) = match action {
            AdminAction::Resync { reason } => {
                let marker = Marker::Resync {
                    since_ms: now.wall_ms,
                    reason: reason.clone(),
                    required: self.last_acked_while_idle(),
                };
                (self.verdict_on_resync(has_timed_out, now.mono), marker)
            }
            // This is refused if another voter has a newer copy than `survivor`.
            AdminAction::InitializeBeside(survivor) => {
                let marker = if self.must_give_up() {
                    Marker::GiveUp { since_ms: now.wall_ms }
                } else {
                    Marker::Initialize
                };
                (self.poll(has_timed_out).may_initialize_for_survivor(*survivor), marker)
            }
            // Each voter but those in `without` must confirm that it has no history.
            AdminAction::Initialize { without, assume_new } => {
                let poll = self.poll(has_timed_out);
                let verdict = poll.may_initialize(without, *assume_new);
                // The caller may be wrong about a silent voter, whose data must not undo the writes of the new ensemble.
                if verdict == PollVerdict::Allowed && !poll.silent().is_empty() {
                    self.skip_epochs();
                }
                (verdict, Marker::Initialize)
            }
            // The member may have entered a new epoch during the poll. The answers of the leader before do not outdate it.
            AdminAction::Yield { own_epoch } => {
                let own_epoch = self.epoch_to_yield().min(*own_epoch);
                mutate!(mutant!("yield_to_the_previous_leader") => own_epoch = self.epoch_to_yield());
                let verdict = self.poll(has_timed_out).may_yield(own_epoch);
                (verdict, Marker::GiveUp { since_ms: now.wall_ms })
            }
            _ => return,
        };

        match verdict {
            PollVerdict::Pending => return,
            PollVerdict::Allowed => self.write_marker(parts, marker),
            // The ensemble has a leader already, so there is nothing to initialize.
            PollVerdict::HasLeader(leader) => self.finish_action(parts, Ok(ActionResult::LedBy(leader))),
            PollVerdict::Refused(why) => self.finish_action(parts, refused(why)),
        }

        // Only the newest notification to a member is sent, so a question may have replaced a vote.
        self.broadcast_proposal(parts);
    }

    fn poll(&self, has_timed_out: bool) -> VoterPoll<'_> {
        VoterPoll {
            me: self.member.my_id(),
            quorum: self.member.quorum(),
            replies: &self.replies,
            has_timed_out,
        }
    }

    /// What this member has acknowledged, if it knows that and takes no part in the ensemble. The marker of a resync records that
    /// position, so the member can still vote for a candidate that reaches it.
    ///
    /// The simulator's scenario `fenced_member_resyncs_without_a_leader` shows such a resync.
    pub(super) fn last_acked_while_idle(&self) -> Option<LogPosition> {
        if let Some(unusable) = self.unusable() {
            return unusable.required_position();
        }

        // A fenced member logs nothing, so its files show exactly what it has acknowledged.
        let is_fenced = matches!(self.role, RoleState::Fenced);
        mutate!(mutant!("fenced_member_needs_a_leader") => is_fenced = false);
        if is_fenced && self.votes_with_own_log() { Some(self.position_in_files()) } else { None }
    }

    /// False if the files may lack a write that this member has acknowledged.
    pub(super) fn votes_with_own_log(&self) -> bool {
        self.member.data_state.voting_rule() == VotingRule::Own && self.unverified_cause().is_none()
    }

    /// Whether the answers so far let this member quarantine its files.
    fn verdict_on_resync(&mut self, has_timed_out: bool, now: Instant) -> PollVerdict {
        // A new configuration is being written, and the answers are those of the old voters.
        if self.member.io.members_on_their_way().is_some() {
            return PollVerdict::Refused(MEMBERS_CHANGE.to_owned());
        }

        // A member that knows what it has acknowledged needs only one other member with that data. Any other member loses its vote
        // by the resync, so it needs a leader that has a quorum without it.
        let poll = self.poll(has_timed_out);
        let Some(last_acked) = self.last_acked_while_idle() else { return poll.may_resync() };
        // Either a leader or a candidate has all that this member has acknowledged, or the votes prove that the rest was never
        // committed.
        let others_have_its_data = poll.finds_log_with(last_acked)
            || self.unusable().is_some_and(|unusable| poll.finds_all_commits(unusable.committed));
        if !others_have_its_data {
            return poll.may_resync();
        }

        // A candidate has logged its own removal from the voters. If that is committed, it cannot lead. A repair of the logs with
        // the transactions of other members needs no leader, so it is tried first.
        if poll.finds_leaving_candidate()
            && self.role.repair().is_some_and(|repair| repair.goes_first(&self.member, now))
        {
            let seconds = self.member.ticks_ms(self.member.config.sync_limit).div_ceil(1000);
            return PollVerdict::Refused(format!(
                "this member first tries to repair its logs: ask again in {seconds} s"
            ));
        }
        PollVerdict::Allowed
    }
}

fn refused(why: impl Into<String>) -> Result<ActionResult, ActionRefusal> {
    Err(ActionRefusal::State(why.into()))
}
