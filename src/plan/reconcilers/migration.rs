//! The migration from a running ensemble.
//!
//! The members first observe the old ensemble, and then take over from it. *Promoting* a member turns it from such an observer
//! into a voter of the new ensemble.
//!
//! A write that the old ensemble acknowledged may have reached only one member. So the takeover needs all members, and the one
//! with the newest data must lead. It has four steps, each derived from what the members report:
//!
//! 1. When the old voters can form no quorum any more, and the user has asked for the promotion, fence all members. Their
//!    histories no longer change.
//! 2. Promote all. The first promotion is the point of no return.
//! 3. Unfence the newest member, and only as many others as a quorum needs. So no election can miss it.
//! 4. When a leader serves, unfence the rest.
//!
//! `observed.old` has what the members and
//! Kubernetes report about the old ensemble. An `Err` is no failure: it tells the user what the migration waits for.

use std::cmp::Reverse;

use k8s_openapi::jiff::Timestamp;
use zk_crd::OldEnsembleSpec;
use zk_member_api::{MemberData, Role, Zxid};

use super::bootstrap::{Bootstrap, BootstrapStep};
use super::requests::survivor;
use crate::observation::fence::Fence;
use crate::observation::observed::Observed;
use crate::observation::old_reports;
use crate::observation::server_status::{ServerStatus, has_leader, is_promoted};
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::planner_memory::Ensemble;
use crate::step::Step;
use crate::template::old_servers;
use crate::template::zoo_cfg::server_lines;

struct Migration<'a> {
    ensemble: &'a Ensemble,
    view: &'a EnsembleView<'a>,
    observed: &'a Observed,
    /// The members that answer, the one with the newest data first.
    members: Vec<&'a ServerStatus>,
    now: Timestamp,
}

pub(crate) fn decide(
    ensemble: &Ensemble,
    spec: &OldEnsembleSpec,
    view: &EnsembleView<'_>,
    observed: &Observed,
    now: Timestamp,
) -> BootstrapStep {
    let mut members: Vec<_> = view.members.iter().filter_map(MemberView::server_status).collect();
    // This is the order in which an election prefers them.
    members.sort_by_key(|status| Reverse((status.current_epoch, status.zxid_logged, status.my_id)));
    Migration { ensemble, view, observed, members, now }.next(spec)
}

/// Whether the member is neither fenced nor blank.
fn is_free_with_data(status: &ServerStatus) -> bool {
    Fence::of(status).is_none() && status.data() != MemberData::Blank
}

impl Migration<'_> {
    fn next(&self, spec: &OldEnsembleSpec) -> BootstrapStep {
        let is_past_first_promotion = self.members.iter().any(|status| is_promoted(status));
        // These checks stop the migration only while it can still be given up. Later it has to be completed. The caller still
        // waits at any time for a Secret without which no member can start now.
        if !is_past_first_promotion {
            old_servers::parse(spec)?;
            if let Some((_, why)) = self.observed.any_unusable_secret(self.ensemble) {
                return Err(why);
            }
        }
        if let Some(step) = self.restart() {
            return Ok(vec![step]);
        }

        // A silent member may be promoted already, so the others keep their fences. A `draining` one is about to stop, as it does
        // to restart after its promotion.
        for member in &self.view.members {
            if member.server_status().is_none_or(|status| status.draining) {
                return Err(self.absent(member));
            }
        }
        if is_past_first_promotion {
            return self.complete();
        }

        match self.may_take_over() {
            // The version of the new configuration is above every zxid that a member has. A member refuses a lower one.
            Ok(newest) => Ok(self.promote(Zxid(newest.0.saturating_add(1)))),
            Err(why) => {
                // A promotion of an earlier reconcile may still arrive. The fences end one at a time, from the newest member,
                // so that member is in every quorum even then.
                let steps = self.unfence(1, "the promotion has to wait");
                if steps.is_empty() { Err(why) } else { Ok(steps) }
            }
        }
    }

    /// Why the migration waits for a member. The remedy deletes data, so a member that may still be starting gets none.
    fn absent(&self, member: &MemberView<'_>) -> String {
        let deadline = i64::from(self.ensemble.spec.rollout.progress_deadline_seconds);
        let late =
            member.observed.is_some_and(|pod| self.now.duration_since(pod.created_at).as_secs() > deadline);
        // `Lost` means that its node is gone, or that no node can use its volume. Such a member is not starting.
        let remedy = if late && !member.stops() || member.health == MemberHealth::Lost {
            ": if its volume is lost, delete its PVCs and pod"
        } else {
            ""
        };
        format!("{member} does not answer, and the migration needs every member{remedy}")
    }

    /// Restarts one `outdated` member, so that it gets the present image and settings. It leaves a member alone while that stops,
    /// is fenced, as in steps 1 to 3, or replaces its data.
    fn restart(&self) -> Option<Step> {
        if self.ensemble.spec.rollout.paused {
            return None;
        }

        let member = self.view.members.iter().find(|member| {
            member.outdated && !member.stops() && !member.is_fenced_or_resyncing() && self.can_spare(member)
        })?;
        let uid = member.observed?.uid.clone();
        Some(Step::Restart {
            member: member.id,
            uid,
            successor: None,
            reason: "it runs an old revision".to_owned(),
        })
    }

    /// Whether the member may restart now. One that does not answer always may.
    fn can_spare(&self, member: &MemberView<'_>) -> bool {
        let Some(status) = member.server_status() else { return true };
        let mut all = self.view.members.iter();

        // A member that serves restarts only while all serve as observers of the old ensemble. `view.leader()` is a leader among
        // the members, so it is `None` until the takeover.
        if has_leader(status) {
            return self.view.leader().is_none()
                && all
                    .all(|other| other.server_status().is_some_and(has_leader) && other.unready().is_none());
        }

        // The member has no leader, but the old ensemble may only be electing one. So a member with data restarts only while all
        // members answer.
        member.data == MemberData::Blank || all.all(|other| other.server_status().is_some())
    }

    /// The highest zxid of the members, if they may take over now.
    fn may_take_over(&self) -> Result<Zxid, String> {
        self.check_members_can_migrate()?;
        self.check_members_stopped_following()?;
        self.check_old_voters_are_gone()?;
        self.check_no_write_is_lost()
    }

    fn check_members_can_migrate(&self) -> Result<(), String> {
        // The members must be able to follow the old servers, and the resource must list each old voter.
        old_reports::check(&self.observed.old)?;

        let is_corrupt = |status: &ServerStatus| {
            status.data().is_unusable()
                || status.data() == MemberData::Unverified
                || status.digest_mismatches > 0
        };
        if let Some(status) = self.members.iter().find(|status| is_corrupt(status)) {
            return Err(format!(
                "the data of {} is corrupt: while the old ensemble runs, delete the member's PVCs and pod",
                self.view.names.of(status.my_id)
            ));
        }
        Ok(())
    }

    /// Each member must have a history, and no leader any more.
    fn check_members_stopped_following(&self) -> Result<(), String> {
        let leaderless = self.view.ids(|member| !member.server_status().is_some_and(has_leader));
        if leaderless.is_empty() {
            // All still follow the old ensemble, so the next move is the user's.
            return Err(old_reports::advice(self.ensemble, &self.observed.old));
        }

        let all_are_idle = self
            .members
            .iter()
            .all(|status| status.data().has_history() && matches!(status.role, Role::Looking | Role::Fenced));
        if !all_are_idle {
            let members_do = self.view.names.with(leaderless, "does", "do");
            return Err(format!(
                "{members_do} not follow the old ensemble: if this stays, check its leader, the network and spec.bootstrap.ensemble; \
                 the logs of both sides have the cause"
            ));
        }
        Ok(())
    }

    /// The members, the user and Kubernetes must all say that the old voters have stopped.
    fn check_old_voters_are_gone(&self) -> Result<(), String> {
        let old = &self.observed.old;
        let remaining = old_reports::remaining(old);
        if !remaining.is_empty() {
            return Err(format!(
                "the old voters {remaining:?} still run, and no member follows them: unless you are stopping them, read their logs"
            ));
        }

        // Only the user can tell a stop for good from an outage. `to_stop` then lists what Kubernetes still runs of the old
        // voters.
        if !self.ensemble.wants_promotion() {
            let plugin = self.ensemble.plugin();
            let name = self.ensemble.name();
            return Err(format!(
                "no old voter answers: if you have stopped them for good, run `{plugin} promote {name}`"
            ));
        }
        if !old.to_stop.is_empty() {
            return Err("Kubernetes still runs old voters, and no member reaches them: the promotion waits"
                .to_owned());
        }

        let all_have_reported = self.members.iter().all(|status| old.reports.contains_key(&status.my_id));
        // `non_members` are pods outside the configuration. The checks above have not looked at their data.
        if !all_have_reported || !self.view.non_members.is_empty() {
            return Err("not every member has confirmed that the old voters are gone".to_owned());
        }
        Ok(())
    }

    /// The highest zxid of the members, if the old ensemble has reported no higher one, or a user has given those writes up.
    fn check_no_write_is_lost(&self) -> Result<Zxid, String> {
        let (highest, holder) =
            self.members.iter().map(|status| (status.zxid_logged, status.my_id)).max().unwrap_or_default();
        // `survivor` is set while a user's request `recover` is valid. Which member it names plays no part here.
        let is_given_up = survivor(self.ensemble, self.observed, self.now).is_some();
        if let Some(last) = old_reports::last_zxid(self.ensemble, &self.observed.old)
            && last > highest
            && !is_given_up
        {
            let plugin = self.ensemble.plugin();
            let name = self.ensemble.name();
            return Err(format!(
                "the old ensemble reached {last}, and the members have only {highest}: start it again until they have caught up, or give up \
                 those writes with `{plugin} recover {name} {}`",
                self.view.names.of(holder)
            ));
        }
        Ok(highest)
    }

    /// Steps 1 and 2, for the members that are not promoted yet. `version` is that of their new configuration.
    fn promote(&self, version: Zxid) -> Vec<Step> {
        let following = self.members.iter().filter(|status| !is_promoted(status));
        // A member with another's fence gets this one too, because `unfence` ends no other.
        let free = following
            .clone()
            .filter(|status| status.role != Role::Fenced || Fence::of(status) != Some(Fence::Migration));
        let fences: Vec<Step> = free
            .map(|status| Step::Fence { member: status.my_id, reason: Fence::Migration.reason() })
            .collect();
        if !fences.is_empty() {
            return fences;
        }
        let members = server_lines(self.ensemble.name(), &self.view.membership, &self.observed.layout);
        following
            .map(|status| Step::Promote { member: status.my_id, members: members.clone(), version })
            .collect()
    }

    /// All that follows the first promotion.
    fn complete(&self) -> BootstrapStep {
        // A member that has just started reports neither its fence nor its history.
        if let Some(status) =
            self.members.iter().find(|status| status.current_epoch == 0 && status.data() != MemberData::Blank)
        {
            return Err(format!(
                "{} has not read its data yet: if it cannot, delete its PVCs and pod",
                self.view.names.of(status.my_id)
            ));
        }
        // Step 1 has fenced all members with data. One that is neither fenced nor promoted may have taken writes of the old
        // ensemble since.
        if let Some(status) =
            self.members.iter().find(|status| !is_promoted(status) && is_free_with_data(status))
        {
            return Err(format!(
                "{} has followed the old ensemble after the promotion: stop the old voters, then delete the member's PVCs and pod",
                self.view.names.of(status.my_id)
            ));
        }

        // Finish step 2.
        let steps = self.promote(self.view.membership.version);
        if !steps.is_empty() {
            return Ok(steps);
        }

        // When no fence of the migration is left, the ensemble begins like any other that has data.
        let rest = self.unfence(usize::MAX, "a leader serves");
        if rest.is_empty() {
            let Self { ensemble, view, observed, now, .. } = *self;
            return Bootstrap { ensemble, view, observed, now }.next();
        }

        // Step 4.
        if self.view.leader().is_some_and(|leader| leader.synced) {
            return Ok(rest);
        }

        // Step 3. Only a bare quorum may vote. So if the newest member stays fenced because its step fails, the others cannot
        // elect a leader without it.
        let voting = self.members.iter().filter(|status| is_free_with_data(status)).count();
        let steps = self
            .unfence(self.view.membership.quorum().saturating_sub(voting), "it belongs to the first quorum");
        if steps.is_empty() { Err("the members elect their first leader".to_owned()) } else { Ok(steps) }
    }

    /// Removes the fence of the migration from the `count` newest members that have it.
    fn unfence(&self, count: usize, reason: &str) -> Vec<Step> {
        let fenced = self.members.iter().filter(|status| Fence::of(status) == Some(Fence::Migration));
        fenced
            .take(count)
            .map(|status| Step::Unfence { member: status.my_id, reason: reason.to_owned() })
            .collect()
    }
}
