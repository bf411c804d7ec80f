//! Records what each reconcile observes in the [`History`].
//!
//! `uid` identifies a member's pod, and `boot_id` one run of its process.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;

use super::{
    Disk, FaultSighting, Growing, History, Joined, MemberFault, Mismatches, NO_LEADER_GRACE_SECONDS,
};
use crate::membership::MemberId;
use crate::observation::consistency::Consistency;
use crate::observation::observed::{Observed, Process, Volume};
use crate::observation::server_status::has_faulty_files;
use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};
use crate::planner_memory::Ensemble;

/// Seconds that a voter gets to fill a new volume with the leader's data. A hibernation, which stops all members, waits that
/// long.
const FILL_SECONDS: i64 = 300;

type Volumes = BTreeMap<MemberId, Volume>;

impl Observed {
    /// Updates [`Observed::history`] with this observation. An adapter calls it once in each reconcile, before [`crate::plan()`].
    pub fn update_history(&mut self, ensemble: &Ensemble, now: Timestamp) {
        let mut history = self.history.clone();
        let view = EnsembleView::new(ensemble, self);
        history.record(&view, now);
        history.record_filling(&view, &self.volumes, now);
        history.record_volumes(&self.volumes, &self.log_volumes, now);
        self.history = history;
    }
}

/// Counts this reconcile for each member that `counts` accepts, and forgets all other members. A new pod or process begins anew.
fn record_joined(
    all: &mut BTreeMap<MemberId, Joined>,
    view: &EnsembleView<'_>,
    now: Timestamp,
    counts: fn(&MemberView<'_>) -> bool,
) {
    all.retain(|id, _| view.member(*id).is_some_and(counts));

    for member in view.members.iter().filter(|member| counts(member)) {
        let Some((pod, status)) = member.observed.zip(member.server_status()) else { continue };
        match all.get_mut(&member.id) {
            Some(joined) if joined.boot_id == status.boot_id && joined.uid == pod.uid => {
                joined.samples = joined.samples.saturating_add(1);
            }
            _ => {
                let joined =
                    Joined { boot_id: status.boot_id.clone(), uid: pod.uid.clone(), since: now, samples: 1 };
                all.insert(member.id, joined);
            }
        }
    }
}

/// Whether `member` is a voter that has yet to join, and whose volume is missing, deleted or new.
fn is_filling(member: &MemberView<'_>, volumes: &Volumes, now: Timestamp) -> bool {
    if !member.voter || member.health == MemberHealth::Joined {
        return false;
    }
    volumes
        .get(&member.id)
        .is_none_or(|volume| volume.is_deleted || is_within_fill_time(volume.created_at, now))
}

fn is_within_fill_time(since: Timestamp, now: Timestamp) -> bool {
    now.duration_since(since).as_secs() < FILL_SECONDS
}

impl History {
    /// Records one reconcile's view of the ensemble.
    fn record(&mut self, view: &EnsembleView<'_>, now: Timestamp) {
        // A voter that the platform will restart soon may complete a quorum. So the time without a leader counts only from its
        // return. `awaits_restart` accepts only a process that has ended once: one that keeps ending is unlikely to recover.
        let voter_returns = view.voters().any(MemberView::awaits_restart);
        // `may_serve`: a member follows, or a ready voter does not answer, so there may be a leader that the operator cannot see.
        let is_leaderless =
            matches!(view.leadership, Leadership::None) && !view.may_serve() && !voter_returns;
        self.leaderless_since = if is_leaderless { self.leaderless_since.or(Some(now)) } else { None };
        // While this is set, the planner may restart members without a leader.
        self.stranded = self.leaderless_for_long(view, now);
        // The next reconcile also measures the lag of each member against this zxid.
        self.committed = view.leader().map(|leader| leader.zxid_committed);

        self.record_faults(view, now);
        self.record_mismatches(view);
        self.record_lost_volumes(view, now);
        record_joined(&mut self.joined, view, now, |member| member.health == MemberHealth::Joined);
        record_joined(&mut self.serving, view, now, |member| member.serves());
    }

    /// Counts this reconcile for each fault that the same process had before, and forgets the faults that are gone or whose
    /// member does not answer. The planner acts only on a fault that has lasted.
    fn record_faults(&mut self, view: &EnsembleView<'_>, now: Timestamp) {
        // The members whose digest differs from that of the majority.
        let divergent = Consistency::compare(view).divergent;
        // A new epoch may repair faulty epoch files. The epoch of the first sighting shows whether one has been tried since.
        let epoch = view.leader().map(|leader| leader.current_epoch);
        let mut earlier = std::mem::take(&mut self.member_faults);

        for member in &view.members {
            let Some(status) = member.server_status() else { continue };
            let faults = [
                (MemberFault::Divergent, divergent.contains(&member.id)),
                (MemberFault::Unusable, member.unusable()),
                (MemberFault::EpochFiles, status.epoch_fault().is_some()),
                // The member's own check has found a fault in its present files.
                (MemberFault::SelfCheck, has_faulty_files(status)),
            ];
            for (fault, _) in faults.into_iter().filter(|(_, is_present)| *is_present) {
                let sighting = match earlier.remove(&(member.id, fault)) {
                    Some(before) if before.boot_id == status.boot_id => {
                        FaultSighting { samples: before.samples.saturating_add(1), ..before }
                    }
                    _ => FaultSighting { boot_id: status.boot_id.clone(), since: now, samples: 1, epoch },
                };
                self.member_faults.insert((member.id, fault), sighting);
            }
        }
    }

    /// Records since when each volume has been growing, so that the planner notices a growth that is stuck. The time begins anew
    /// with each request for another size.
    pub(crate) fn record_volumes(&mut self, data: &Volumes, logs: &Volumes, now: Timestamp) {
        let earlier = std::mem::take(&mut self.growing);
        for (disk, volumes) in [(Disk::Data, data), (Disk::Log, logs)] {
            for (id, volume) in volumes.iter().filter(|(_, volume)| volume.grows()) {
                let since = match earlier.get(&(*id, disk)) {
                    Some(before) if before.requested == volume.requested => before.since,
                    _ => now,
                };
                self.growing.insert((*id, disk), Growing { requested: volume.requested, since });
            }
        }
    }

    /// Records since when any voter with a new or deleted volume has had yet to join, while there is a leader to copy from.
    fn record_filling(&mut self, view: &EnsembleView<'_>, volumes: &Volumes, now: Timestamp) {
        let is_any_filling = view.members.iter().any(|member| is_filling(member, volumes, now));
        // On a platform without volumes, each voter's volume would count as missing.
        if view.leader().is_none() || volumes.is_empty() || !is_any_filling {
            self.filling = None;
            return;
        }

        // The flag says whether a hibernation still waits. It ends by time, so a voter that never joins cannot prevent one.
        let since = self.filling.map_or(now, |(since, _)| since);
        self.filling = Some((since, is_within_fill_time(since, now)));
    }

    /// Records since when each pod has been `Stranded`: no node matches the node affinity of its volume. That includes pods that
    /// are not in the configuration. After the time that the spec sets, the planner replaces such a member.
    fn record_lost_volumes(&mut self, view: &EnsembleView<'_>, now: Timestamp) {
        let earlier = std::mem::take(&mut self.volume_lost_since);
        for member in view.all() {
            if member.observed.is_some_and(|pod| matches!(pod.process, Process::Stranded { .. })) {
                self.volume_lost_since.insert(member.id, earlier.get(&member.id).copied().unwrap_or(now));
            }
        }
    }

    /// Records what each member had applied when its count of mismatches last changed. A digest covers the whole tree, so the
    /// mismatch is over once the member has agreed with a majority at a later zxid.
    fn record_mismatches(&mut self, view: &EnsembleView<'_>) {
        let mut earlier = std::mem::take(&mut self.mismatches);
        for member in &view.members {
            let Some(status) = member.server_status() else { continue };
            let count = status.digest_mismatches;
            if count == 0 {
                continue;
            }

            let mismatches = match earlier.remove(&member.id) {
                Some(before) if before.boot_id == status.boot_id && before.count == count => before,
                _ => Mismatches { boot_id: status.boot_id.clone(), count, at: status.zxid_applied },
            };
            self.mismatches.insert(member.id, mismatches);
        }
    }

    /// Whether the ensemble has had neither leader nor follower for long, as far as the members' answers and the platform
    /// show. The grace is longer than any election, which the restart of a voter would only prolong. A ready voter that does not
    /// answer may hide a leader, so the result is then false.
    pub(crate) fn leaderless_for_long(&self, view: &EnsembleView<'_>, now: Timestamp) -> bool {
        let since = self.leaderless_seconds(now);
        !view.may_hide_leader() && since.is_some_and(|since| since >= NO_LEADER_GRACE_SECONDS)
    }
}
