//! The migration from a running ensemble.
//!
//! The members first observe the old ensemble. A write that it acknowledged may have reached only one of them, so the
//! promotion needs all, and the one with the newest data must lead. It has four steps, each derived from facts:
//!
//! 1. When the old voters can form no quorum any more, fence all members. Their histories no longer change.
//! 2. Promote all. The first promotion is the point of no return.
//! 3. Unfence the newest member, and only as many others as a quorum needs. So no election can miss it.
//! 4. When a leader serves, unfence the rest.

use std::cmp::Reverse;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{OldEnsembleSpec, ZkEnsemble};
use zk_member_api::{Past, Role, Zxid};

use super::bootstrap::{Bootstrap, Next};
use super::requests::survivor;
use crate::observation::facts::{MemberFacts, has_leader, is_promoted};
use crate::observation::observed::Observed;
use crate::observation::old_reports;
use crate::observation::view::{Seat, Standing, View};
use crate::step::Step;
use crate::template::old_servers;
use crate::template::zoo_cfg::server_lines;

/// Operators find their fence by this text, so it must not change.
const FENCE: &str = "the members take over from the old ensemble";

struct Migration<'a> {
    ensemble: &'a ZkEnsemble,
    view: &'a View<'a>,
    observed: &'a Observed,
    /// The members that answer, the one with the newest data first.
    members: Vec<&'a MemberFacts>,
    now: Timestamp,
}

pub(crate) fn decide(
    ensemble: &ZkEnsemble,
    spec: &OldEnsembleSpec,
    view: &View<'_>,
    observed: &Observed,
    now: Timestamp,
) -> Next {
    let mut members: Vec<_> = view.seats.iter().filter_map(Seat::facts).collect();
    members.sort_by_key(|facts| Reverse((facts.current_epoch, facts.zxid_logged, facts.my_id)));
    Migration { ensemble, view, observed, members, now }.next(spec)
}

impl Migration<'_> {
    fn next(&self, spec: &OldEnsembleSpec) -> Next {
        let begun = self.members.iter().any(|facts| is_promoted(facts));
        if !begun {
            old_servers::parse(spec)?;
            self.observed.any_unusable_secret(self.ensemble).map_or(Ok(()), |(_, why)| Err(why))?;
        }
        if let Some(step) = self.restart() {
            return Ok(vec![step]);
        }
        // A silent member may be promoted already, so the others keep their fences.
        if let Some(seat) =
            self.view.seats.iter().find(|seat| seat.facts().is_none_or(|facts| facts.draining))
        {
            return Err(self.absent(seat));
        }
        if begun {
            return self.complete();
        }
        match self.may_take_over() {
            Ok(newest) => Ok(self.promote(Zxid(newest.0.saturating_add(1)))),
            // A promotion of an earlier pass may still arrive. In this order, the newest member is in every quorum even then.
            Err(why) => Some(self.unfence(1, "the promotion has to wait"))
                .filter(|steps| !steps.is_empty())
                .ok_or(why),
        }
    }

    /// Why the migration waits for a member. The remedy deletes data, so a member that may still be starting gets none.
    fn absent(&self, seat: &Seat<'_>) -> String {
        let deadline = i64::from(self.ensemble.spec.rollout.progress_deadline_seconds);
        let late =
            seat.observed.is_some_and(|pod| self.now.duration_since(pod.created_at).as_secs() > deadline);
        let remedy = if late && !seat.stops() || seat.standing == Standing::Lost {
            ": if its volume is lost, delete its claims and pod"
        } else {
            ""
        };
        format!("{seat} does not answer, and the migration needs every member{remedy}")
    }

    /// Gives one member the present template. A member that serves gets it only while all do.
    fn restart(&self) -> Option<Step> {
        let seats = &self.view.seats;
        let serves = |seat: &Seat<'_>| seat.facts().is_some_and(has_leader);
        let all_serve =
            seats.iter().all(|seat| serves(seat) && seat.unready().is_none()) && self.view.leader().is_none();
        let all_answer = seats.iter().all(|seat| seat.facts().is_some());
        let spared = |seat: &Seat<'_>| match seat.facts() {
            Some(facts) if has_leader(facts) => all_serve,
            // The old ensemble may only be electing a leader.
            Some(facts) => all_answer || facts.no_history,
            None => true,
        };
        let seat = seats
            .iter()
            .find(|seat| seat.outdated && !seat.stops() && !seat.is_fenced_or_resyncing() && spared(seat))?;
        let (uid, reason) = (seat.observed?.uid.clone(), "it runs an old revision".to_owned());
        (!self.ensemble.spec.rollout.paused).then_some(Step::Restart {
            member: seat.id,
            uid,
            successor: None,
            reason,
        })
    }

    /// The highest zxid of the members, if they may take over now.
    fn may_take_over(&self) -> Result<Zxid, String> {
        let (zk, name, seen) = (self.ensemble.plugin(), self.ensemble.name(), &self.observed.old);
        if let Some(facts) = self.members.iter().find(|facts| facts.following.is_none()) {
            return Err(format!(
                "spec.version: zk-server {} of {} cannot migrate: use the operator's version",
                facts.version,
                self.view.names.of(facts.my_id)
            ));
        }
        old_reports::check(seen)?;
        if let Some(facts) =
            self.members.iter().find(|facts| facts.data_error.is_some() || facts.digest_mismatches > 0)
        {
            return Err(format!(
                "the data of {} is damaged: while the old ensemble runs, delete the member's claims and pod",
                self.view.names.of(facts.my_id)
            ));
        }
        let apart = self.view.ids(|seat| !seat.facts().is_some_and(has_leader));
        if apart.is_empty() {
            return Err(old_reports::advice(self.ensemble, seen));
        }
        let idle = |facts: &&MemberFacts| {
            facts.past() == Past::History && matches!(facts.role, Role::Looking | Role::Fenced)
        };
        if !self.members.iter().all(idle) {
            let apart = self.view.names.with(apart, "does", "do");
            return Err(format!(
                "{apart} not follow the old ensemble: if this stays, check its leader, the network and spec.bootstrap.ensemble; \
                 the logs of both sides have the cause"
            ));
        }
        let remaining = old_reports::remaining(seen);
        if !remaining.is_empty() {
            return Err(format!(
                "the old voters {remaining:?} still run, and no member follows them: unless you are stopping them, read their logs"
            ));
        }
        if !self.ensemble.wants_promotion() {
            return Err(format!(
                "no old voter answers: if you have stopped them for good, run `{zk} promote {name}`"
            ));
        }
        if !seen.to_stop.is_empty() {
            return Err("Kubernetes still runs old voters, and no member reaches them: the promotion waits"
                .to_owned());
        }
        if !self.view.guests.is_empty()
            || self.members.iter().any(|facts| !seen.reports.contains_key(&facts.my_id))
        {
            return Err("not every member has confirmed that the old voters are gone".to_owned());
        }
        let newest =
            self.members.iter().map(|facts| (facts.zxid_logged, facts.my_id)).max().unwrap_or_default();
        match old_reports::last_zxid(self.ensemble, seen) {
            Some(last) if last > newest.0 && survivor(self.ensemble, self.now).is_none() => Err(format!(
                "the old ensemble reached {last}, and the members have only {}: start it again until they have caught up, or give up \
                 those writes with `{zk} recover {name} {}`",
                newest.0,
                self.view.names.of(newest.1)
            )),
            _ => Ok(newest.0),
        }
    }

    /// Steps 1 and 2, for the members that still follow.
    fn promote(&self, version: Zxid) -> Vec<Step> {
        let following = self.members.iter().filter(|facts| !is_promoted(facts));
        let free = following
            .clone()
            .filter(|facts| facts.role != Role::Fenced || facts.fence_reason.as_deref() != Some(FENCE));
        let fences: Vec<Step> =
            free.map(|facts| Step::Fence { member: facts.my_id, reason: FENCE.to_owned() }).collect();
        if !fences.is_empty() {
            return fences;
        }
        let members = server_lines(self.ensemble.name(), &self.view.membership, &self.observed.layout);
        following
            .map(|facts| Step::Promote { member: facts.my_id, members: members.clone(), version })
            .collect()
    }

    /// All that follows the first promotion.
    fn complete(&self) -> Next {
        // A member that has just started reports neither its fence nor its history.
        if let Some(facts) = self.members.iter().find(|facts| facts.current_epoch == 0 && !facts.no_history) {
            return Err(format!(
                "{} has not read its data yet: if it cannot, delete its claims and pod",
                self.view.names.of(facts.my_id)
            ));
        }
        if let Some(facts) =
            self.members.iter().find(|facts| !is_promoted(facts) && !facts.fenced && !facts.no_history)
        {
            return Err(format!(
                "{} has followed the old ensemble after the promotion: stop the old voters, then delete the member's claims and pod",
                self.view.names.of(facts.my_id)
            ));
        }
        let steps = self.promote(self.view.membership.version);
        if !steps.is_empty() {
            return Ok(steps);
        }
        let rest = self.unfence(usize::MAX, "a leader serves");
        if rest.is_empty() {
            let Self { ensemble, view, observed, now, .. } = *self;
            return Bootstrap { ensemble, view, observed, now }.next();
        }
        if self.view.leader().is_some_and(|leader| leader.synced) {
            return Ok(rest);
        }
        // If one of these steps fails, the other members are no quorum.
        let voting = self.members.iter().filter(|facts| !facts.fenced && !facts.no_history).count();
        let steps = self
            .unfence(self.view.membership.quorum().saturating_sub(voting), "it belongs to the first quorum");
        if steps.is_empty() { Err("the members elect their first leader".to_owned()) } else { Ok(steps) }
    }

    /// Removes the fence of the migration from the `count` newest members that have it.
    fn unfence(&self, count: usize, reason: &str) -> Vec<Step> {
        let fenced = self.members.iter().filter(|facts| facts.fence_reason.as_deref() == Some(FENCE));
        fenced
            .take(count)
            .map(|facts| Step::Unfence { member: facts.my_id, reason: reason.to_owned() })
            .collect()
    }
}
