//! A member whose data cannot be used. It takes part in nothing, reports what is wrong, and accepts the same requests as
//! any other. [`Act::Resync`] replaces the data. An operator asks for that, or the member does so itself.
//!
//! If the member knows what it has acknowledged, it keeps that promise through the resync: it votes only for a candidate
//! that has as much. So one intact member is enough to heal a majority. Without an intact one, the members refill each
//! other's logs: see [`super::refill`].

use std::sync::Arc;
use std::sync::atomic::Ordering;

use zk_jute::Zxid;
use zk_jute::damage::{Claim, Damage, Refill};

use super::pending_act::{PendingAct, Step};
use super::refill::Refilling;
use super::{CtxParts, Peer, RoleState, Unusable};
use crate::acts::Act;
use crate::config::OnUnusable;
use crate::effect::HaltReason;
use crate::mutants::mutant;
use crate::role::Role;
use crate::time::Instant;

/// How long a member that may heal alone leaves the decision to its operator, which orders the resyncs.
const OPERATORS_TURN_MS: u64 = 30_000;

impl Peer {
    /// What was read from disk cannot be used because of `why`.
    pub(super) fn found_unusable(&mut self, parts: &mut CtxParts<'_>, why: String, damage: Option<Damage>) {
        let policy = self.base.config.on_unusable;
        let has_others = self.base.quorum().voters().into_iter().any(|id| id != self.base.my_id());
        let can_heal = damage.is_some() && has_others;
        let heals_now = can_heal && self.needs_no_permission();
        let leaderless = self.base.config.membership.is_none();
        if !heals_now && policy != OnUnusable::Wait || leaderless || self.drain.is_some() {
            return self.halt(parts, HaltReason::CorruptData(why));
        }
        if !matches!(self.role, RoleState::Loading) {
            // The member reads its disk again, as after a start. If only writes fail, that finds no fault, and the member would
            // vote and fail again at once. That can keep the others from electing a leader, so it rests first.
            return self.give_up(parts, &why);
        }
        self.waiting.refuse_all(parts.out);
        self.kept_votes.clear();
        self.base.journal.mark_dirty();
        self.base.standing.forget_tree();
        if let Some(damage) = &damage {
            self.base.standing.found_fence(damage.fence.clone());
        }
        let diverged = damage.as_ref().is_some_and(|damage| damage.diverged);
        let (claim, committed) =
            damage.map_or((Claim::Unknown, Zxid::ZERO), |damage| (damage.claim, damage.committed));
        let committed = if mutant!("damaged_member_forgets_its_commits") { Zxid::ZERO } else { committed };
        let may_refill = claim != Claim::Unknown && !diverged && !mutant!("logs_not_refilled");
        let refilling = may_refill.then(|| Box::new(Refilling::new(&parts.ctx(&mut self.base), claim)));
        let heals_at =
            can_heal.then(|| parts.now.mono.plus_ms(if heals_now { 0 } else { OPERATORS_TURN_MS }));
        self.role = RoleState::Unusable(Unusable {
            why: why.into(),
            claim,
            committed,
            diverged,
            heals_at,
            refilling,
        });
        self.role_changed(parts.out, Role::Unusable, self.base.epochs().current);
        self.answer_fence(parts);
        self.adopt_members_if_damaged(parts);
        self.begin_act(parts);
    }

    fn needs_no_permission(&self) -> bool {
        self.base.config.on_unusable == OnUnusable::Resync || self.census.has_taken_back
    }

    /// Set while this member takes part in nothing because of its data.
    pub(super) const fn unusable(&self) -> Option<&Unusable> {
        match &self.role {
            RoleState::Unusable(unusable) => Some(unusable),
            _ => None,
        }
    }

    pub(super) fn unusable_deadline(&self) -> Option<Instant> {
        self.heal_deadline().into_iter().chain(self.refill_deadline()).min()
    }

    pub(super) fn unusable_tick(&mut self, parts: &mut CtxParts<'_>) {
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|at| at <= parts.now.mono);
        let (refills, heals) = (is_due(self.refill_deadline()), is_due(self.heal_deadline()));
        if refills && let Some(refilling) = self.role.refilling() {
            refilling.tick(&mut parts.ctx(&mut self.base));
        }
        if heals {
            self.heal(parts);
        }
    }

    fn refill_deadline(&self) -> Option<Instant> {
        self.unusable()?
            .refilling
            .as_ref()
            .filter(|_| self.offers_its_logs())
            .map(|refilling| refilling.deadline())
    }

    /// See [`Refilling::hurry`].
    pub(super) fn hurry_refill(&mut self, parts: &mut CtxParts<'_>) {
        if let Some(refilling) = self.role.refilling() {
            refilling.hurry(&parts.ctx(&mut self.base));
        }
    }

    pub(super) fn close_refill(&mut self, parts: &mut CtxParts<'_>) {
        if let Some(refilling) = self.role.refilling() {
            refilling.close_all(&mut parts.ctx(&mut self.base));
        }
    }

    pub(super) fn refill_stored(&mut self, parts: &mut CtxParts<'_>, result: Refill) {
        let is_free = self.offers_its_logs();
        let Some(refilling) = self.role.refilling().filter(|_| is_free) else { return };
        if refilling.stored(&mut parts.ctx(&mut self.base), result) {
            self.drop_own_act();
            self.leave(parts, "the other members have refilled the logs");
        }
    }

    /// When [`Self::heal`] is due. A resync would remove a fence, so a fenced member waits.
    fn heal_deadline(&self) -> Option<Instant> {
        let is_free = self.acting.is_none() && self.base.standing.fence().is_none();
        if is_free { self.unusable()?.heals_at } else { None }
    }

    /// Asks for a resync as an operator would. The rules for that keep the data until another member has as much.
    fn heal(&mut self, parts: &mut CtxParts<'_>) {
        let is_allowed = self.needs_no_permission() || self.base.shared.heals_alone.load(Ordering::Relaxed);
        let RoleState::Unusable(unusable) = &mut self.role else { return };
        unusable.heals_at =
            Some(parts.now.mono.plus_ms(self.base.config.election_max_ms.min(self.base.config.tick_ms)));
        if !is_allowed {
            return;
        }
        let act = Act::Resync { reason: Arc::clone(&unusable.why) };
        self.acting = Some(PendingAct { id: None, act, step: Step::Waiting });
        self.begin_act(parts);
    }
}
