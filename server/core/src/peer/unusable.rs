//! What a member does if its data is damaged or has diverged.
//!
//! The member normally stays up, because a process that has exited takes no orders. But it neither votes nor serves: it reports
//! what is wrong, and accepts admin actions. [`AdminAction::Resync`] moves its files away, and replaces them by a leader's
//! snapshot. The operator asks for that resync, or the member does so itself.
//!
//! The process exits if it is standalone or stopping. Otherwise the setting `data.unusable` ([`OnUnusable`]) decides. With `wait`
//! it stays up, with `resync` only if a resync can help, and with `exit` only if it has undone an earlier resync and can begin
//! another.
//!
//! If the member knows what it has acknowledged, it keeps that position through the resync, and votes only
//! for a candidate that has as much. So one intact member is enough to repair a majority. Without an intact one, the members
//! repair each other's logs: see [`super::log_repair`].

use std::sync::atomic::Ordering;

use zk_jute::Zxid;
use zk_jute::damage::{Damage, LastAcked, RepairProgress};

use super::log_repair::LogRepair;
use super::pending_action::{ActionStep, PendingAction};
use super::{CtxParts, Peer, RoleState, UnusableData};
use crate::admin_actions::AdminAction;
use crate::config::OnUnusable;
use crate::effect::HaltReason;
use crate::input::Diagnosis;
use crate::mutants::{mutant, mutate};
use crate::role::Role;
use crate::time::Instant;

/// How long a member with `data.unusable=wait` leaves the decision to its operator, which orders the resyncs. Afterwards it
/// resyncs by itself if the operator has allowed that (`heals_alone`).
const OPERATOR_GRACE_MS: u64 = 30_000;

impl Peer {
    /// What was read from disk cannot be used because of `why`.
    pub(super) fn found_unusable(
        &mut self,
        parts: &mut CtxParts<'_>,
        why: Diagnosis,
        damage: Option<Damage>,
    ) {
        // Without `damage`, the cause may be a wrong setting, such as the directory of another member. No resync repairs that.
        let has_other_voters = self.member.quorum().voters().into_iter().any(|id| id != self.member.my_id());
        let can_resync = damage.is_some() && has_other_voters;
        let resyncs_at_once = can_resync && self.needs_no_permission();

        let stays_up = resyncs_at_once || self.member.config.on_unusable == OnUnusable::Wait;
        let is_standalone = self.member.config.membership.is_none();
        // A standalone server has no leader to take a snapshot from.
        if !stays_up || is_standalone || self.drain.is_some() {
            return self.halt(parts, HaltReason::CorruptData(why.to_string()));
        }

        if !matches!(self.role, RoleState::Loading) {
            // The member reads its disk again, as after a start. If only writes fail, that finds no fault, and the member would
            // vote and fail again at once. That can keep the others from electing a leader, so it backs off first.
            return self.give_up(parts, &why.to_string());
        }

        // This member will neither lead nor elect, so the learners and the votes that have waited for its election are of no use.
        // A dirty journal makes it read its disk again before any later role.
        self.waiting.refuse_all(parts.out);
        self.kept_votes.clear();
        self.member.journal.mark_dirty();
        // The tree is given up, and with it any suspicion of divergence and any trust of a person.
        self.member.data_state.forget_tree();
        if let Some(damage) = &damage {
            // The load has failed, so only the report of the damage shows a fence.
            self.member.data_state.found_fence(damage.fence.clone());
        }

        let Damage { last_acked, committed, diverged, has_old_logs, .. } = damage.unwrap_or_default();
        mutate!(mutant!("damaged_member_forgets_its_commits") => committed = Zxid::ZERO);

        // The logs of a diverged member are complete. It is their content that is wrong. And a log repair restores what the
        // member has acknowledged, so it needs to know how far that went. Old logs are of another history, which no repair
        // may continue.
        let may_repair_log = last_acked != LastAcked::Unknown && !diverged && !has_old_logs;
        mutate!(mutant!("logs_not_repaired") => may_repair_log = false);
        let mut repair = None;
        if may_repair_log {
            // The positions that other voters have reported earlier are forgotten, so that the repair relies on new answers only.
            self.replies.begin_log_repair();
            repair = Some(Box::new(LogRepair::new(&parts.ctx(&mut self.member), last_acked)));
        }

        let delay_ms = if resyncs_at_once { 0 } else { OPERATOR_GRACE_MS };
        let resyncs_at = can_resync.then_some(parts.now.mono.plus_ms(delay_ms));
        self.role =
            RoleState::Unusable(UnusableData { why, last_acked, committed, diverged, resyncs_at, repair });
        self.role_changed(parts.out, Role::Unusable, self.member.epochs().current);

        // This member begins no role, so it does here what `begin` would do: it answers a request for a fence, adopts a newer
        // configuration from a vote, and begins an admin action that has waited for the load.
        self.answer_fence(parts);
        self.adopt_members_if_damaged(parts);
        self.begin_action(parts);
    }

    /// True if the member may begin a resync unasked: by its setting, or because it has undone one that was allowed.
    fn needs_no_permission(&self) -> bool {
        self.member.config.on_unusable == OnUnusable::Resync || self.vote_recovery.has_taken_files_back
    }

    /// Set while this member takes part in nothing because of its data.
    pub(super) const fn unusable(&self) -> Option<&UnusableData> {
        match &self.role {
            RoleState::Unusable(unusable) => Some(unusable),
            _ => None,
        }
    }

    pub(super) fn unusable_deadline(&self) -> Option<Instant> {
        self.resync_deadline().into_iter().chain(self.log_repair_deadline()).min()
    }

    pub(super) fn unusable_tick(&mut self, parts: &mut CtxParts<'_>) {
        let now = parts.now.mono;
        let is_repair_due = self.log_repair_deadline().is_some_and(|at| at <= now);
        let is_resync_due = self.resync_deadline().is_some_and(|at| at <= now);

        if is_repair_due && let Some(repair) = self.role.repair() {
            repair.tick(&mut parts.ctx(&mut self.member));
        }
        if is_resync_due {
            self.request_own_resync(parts);
        }
    }

    /// `None` without a log repair, and while the member is fenced. `offers_its_logs` tests
    /// both.
    fn log_repair_deadline(&self) -> Option<Instant> {
        if !self.offers_its_logs() {
            return None;
        }
        Some(self.unusable()?.repair.as_ref()?.deadline())
    }

    /// Lets the log repair ask sooner, because another member has shown that it could answer. See [`LogRepair::hurry`].
    pub(super) fn hurry_log_repair(&mut self, parts: &mut CtxParts<'_>) {
        if let Some(repair) = self.role.repair() {
            repair.hurry(&parts.ctx(&mut self.member));
        }
    }

    pub(super) fn close_log_repair(&mut self, parts: &mut CtxParts<'_>) {
        if let Some(repair) = self.role.repair() {
            repair.close_all(&mut parts.ctx(&mut self.member));
        }
    }

    /// Takes in the disk's report on the transactions that the log repair has fetched. It is ignored if the repair has ended or
    /// the member was fenced meanwhile.
    pub(super) fn log_repair_stored(&mut self, parts: &mut CtxParts<'_>, result: RepairProgress) {
        if !self.offers_its_logs() {
            return;
        }

        let Some(repair) = self.role.repair() else { return };
        // With complete logs the member needs no resync, and reads its disk again.
        if repair.stored(&mut parts.ctx(&mut self.member), result) {
            self.drop_own_action();
            self.leave(parts, "the other members have repaired the logs");
        }
    }

    /// When [`Self::request_own_resync`] is due. A resync would remove a fence, so a fenced member waits.
    fn resync_deadline(&self) -> Option<Instant> {
        let is_free = self.running_action.is_none() && self.member.data_state.fence().is_none();
        if is_free { self.unusable()?.resyncs_at } else { None }
    }

    /// Asks for a resync as an operator would. The rules for that keep the data until another member has as much.
    fn request_own_resync(&mut self, parts: &mut CtxParts<'_>) {
        // With `data.unusable=wait`, the operator sets `heals_alone` to let the member resync if no request comes.
        let is_allowed = self.needs_no_permission() || self.member.shared.heals_alone.load(Ordering::Relaxed);
        let RoleState::Unusable(unusable) = &mut self.role else { return };

        // The permission can come later, and the other voters can refuse. So the member tries again soon in any case.
        unusable.resyncs_at =
            Some(parts.now.mono.plus_ms(self.member.config.election_max_ms.min(self.member.config.tick_ms)));
        if !is_allowed {
            return;
        }

        let action = AdminAction::Resync { reason: unusable.why.to_string().into() };
        // The action has no id, because no caller waits for its answer.
        self.running_action = Some(PendingAction { id: None, action, step: ActionStep::Waiting });
        self.begin_action(parts);
    }
}
