//! Records what each pass observes in the [`History`].

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use zk_crd::ZkEnsemble;

use super::{Disk, Growing, History, Joined, Mismatches, NO_LEADER_GRACE_SECONDS, Sighting, Trouble};
use crate::membership::MemberId;
use crate::observation::consistency::Consistency;
use crate::observation::facts::has_faulty_files;
use crate::observation::observed::{Observed, Process, Volume};
use crate::observation::view::{Leadership, Seat, Standing, View};

/// Seconds that a voter gets to fill a new volume before a hibernation goes on without that.
const FILL_SECONDS: i64 = 300;

type Volumes = BTreeMap<MemberId, Volume>;

impl Observed {
    /// Updates [`Observed::history`] with this observation. Adapters call it once in each pass, before [`crate::plan()`].
    pub fn note(&mut self, ensemble: &ZkEnsemble, now: Timestamp) {
        let mut history = self.history.clone();
        let view = View::new(ensemble, self);
        history.note(&view, now);
        history.note_filling(&view, &self.volumes, now);
        history.note_volumes(&self.volumes, &self.log_volumes, now);
        self.history = history;
    }
}

/// Counts this pass for each member that `counts` accepts, and forgets all other members.
fn note_joined(
    all: &mut BTreeMap<MemberId, Joined>,
    view: &View<'_>,
    now: Timestamp,
    counts: fn(&Seat<'_>) -> bool,
) {
    all.retain(|id, _| view.seat(*id).is_some_and(counts));
    for seat in view.seats.iter().filter(|seat| counts(seat)) {
        let Some((member, facts)) = seat.observed.zip(seat.facts()) else { continue };
        match all.get_mut(&seat.id) {
            Some(joined) if joined.boot_id == facts.boot_id && joined.uid == member.uid => {
                joined.samples = joined.samples.saturating_add(1);
            }
            _ => {
                let (boot_id, uid) = (facts.boot_id.clone(), member.uid.clone());
                all.insert(seat.id, Joined { boot_id, uid, since: now, samples: 1 });
            }
        }
    }
}

impl History {
    /// Records one pass's view of the ensemble.
    pub(crate) fn note(&mut self, view: &View<'_>, now: Timestamp) {
        // A voter that the platform will restart soon gets the same time to find the others.
        let returning = view.seats.iter().any(|seat| seat.voter && seat.awaits_restart());
        self.leaderless_since = match view.leadership {
            Leadership::None if !returning && !view.may_serve() => self.leaderless_since.or(Some(now)),
            Leadership::None | Leadership::One(_) | Leadership::Many(_) | Leadership::Foreign(_) => None,
        };
        self.stranded = self.leaderless_for_long(view, now);
        self.committed = view.leader().map(|leader| leader.zxid_committed);
        self.note_troubles(view, now);
        self.note_mismatches(view);
        self.note_lost_volumes(view, now);
        note_joined(&mut self.joined, view, now, |seat| seat.standing == Standing::Joined);
        note_joined(&mut self.serving, view, now, |seat| seat.serves());
    }

    fn note_troubles(&mut self, view: &View<'_>, now: Timestamp) {
        let divergent = Consistency::compare(view).divergent;
        let epoch = view.leader().map(|leader| leader.current_epoch);
        let mut seen = BTreeMap::new();
        for (seat, facts) in view.seats.iter().filter_map(|seat| Some((seat, Seat::facts(seat)?))) {
            let troubles = [
                (Trouble::Divergent, divergent.contains(&seat.id)),
                (Trouble::Unusable, facts.data_error.is_some()),
                (Trouble::EpochFiles, facts.epoch_trouble().is_some()),
                (Trouble::SelfCheck, has_faulty_files(facts)),
            ];
            for (trouble, _) in troubles.into_iter().filter(|(_, there)| *there) {
                let key = (seat.id, trouble);
                let before = self.troubles.remove(&key).filter(|before| before.boot_id == facts.boot_id);
                let sighting = match before {
                    Some(before) => Sighting { samples: before.samples.saturating_add(1), ..before },
                    None => Sighting { boot_id: facts.boot_id.clone(), since: now, samples: 1, epoch },
                };
                seen.insert(key, sighting);
            }
        }
        self.troubles = seen;
    }

    /// Records which volumes are growing.
    pub(crate) fn note_volumes(&mut self, data: &Volumes, logs: &Volumes, now: Timestamp) {
        let all = data.iter().map(|(id, volume)| ((*id, Disk::Data), volume));
        let all = all.chain(logs.iter().map(|(id, volume)| ((*id, Disk::Log), volume)));
        let growing = all.filter(|(_, volume)| volume.grows()).map(|(key, volume)| {
            let before = self.growing.get(&key).filter(|before| before.requested == volume.requested);
            let since = before.map_or(now, |before| before.since);
            (key, Growing { requested: volume.requested, since })
        });
        self.growing = growing.collect();
    }

    fn note_filling(&mut self, view: &View<'_>, volumes: &Volumes, now: Timestamp) {
        let is_recent = |since: Timestamp| now.duration_since(since).as_secs() < FILL_SECONDS;
        let is_new =
            |id| volumes.get(&id).is_none_or(|volume| volume.is_deleted || is_recent(volume.created_at));
        let fills = |seat: &Seat<'_>| seat.voter && seat.standing != Standing::Joined && is_new(seat.id);
        let holds = view.leader().is_some() && !volumes.is_empty() && view.seats.iter().any(fills);
        let since = self.filling.map_or(now, |(since, _)| since);
        self.filling = holds.then(|| (since, is_recent(since)));
    }

    fn note_lost_volumes(&mut self, view: &View<'_>, now: Timestamp) {
        let lost = view.all().filter(|seat| {
            seat.observed.is_some_and(|member| matches!(member.process, Process::Stranded { .. }))
        });
        let since = |id| self.volume_lost_since.get(&id).copied().unwrap_or(now);
        self.volume_lost_since = lost.map(|seat| (seat.id, since(seat.id))).collect();
    }

    fn note_mismatches(&mut self, view: &View<'_>) {
        let mut seen = BTreeMap::new();
        for (seat, facts) in view.seats.iter().filter_map(|seat| Some((seat, Seat::facts(seat)?))) {
            let (boot_id, count) = (facts.boot_id.clone(), facts.digest_mismatches);
            let now = Mismatches { boot_id, count, at: facts.zxid_applied };
            let before = self.mismatches.remove(&seat.id);
            let same = |before: &Mismatches| before.boot_id == now.boot_id && before.count == now.count;
            if count > 0 {
                seen.insert(seat.id, before.filter(same).unwrap_or(now));
            }
        }
        self.mismatches = seen;
    }

    /// Whether the ensemble has had neither leader nor follower for long, as far as the members' answers and the platform
    /// show.
    pub(crate) fn leaderless_for_long(&self, view: &View<'_>, now: Timestamp) -> bool {
        let since = self.leaderless_seconds(now);
        !view.may_hide_leader() && since.is_some_and(|since| since >= NO_LEADER_GRACE_SECONDS)
    }
}
