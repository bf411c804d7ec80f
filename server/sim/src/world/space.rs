//! Small volumes: members measure them, and the server's own [`zk_executor::Purger`] frees space.

use zk_core::input::{DiskError, Input};
use zk_core::space::DiskHeadroom;
use zk_executor::{PurgeEvent, PurgeProgress, goal_for_data};
use zk_store::SnapshotCheck;

use super::World;
use crate::clock::{MS, Nanos};
use crate::disk::{Planned, SimDisk};
use crate::event::Event;
use crate::oracle::Violation;
use crate::oracle::space::FilesBefore;

/// As in the server while space is short.
const MEASURE_EVERY: Nanos = 200 * MS;

impl World {
    /// Measures the small volumes of `id` now, and then at intervals until its process ends.
    pub(super) fn watch_space(&mut self, id: i64) {
        if self.options.volumes.is_some() {
            self.event_queue.after(MEASURE_EVERY, Event::Measure { node: id, boot: self.node(id).boot });
            self.measure_space(id);
        }
    }

    /// Other volumes are measured only when a fault fills them.
    pub(super) fn measure_space(&mut self, id: i64) {
        if self.options.volumes.is_some() {
            self.report_space(id);
        }
    }

    /// As the server does, it asks for a purge with each report of short space.
    pub(super) fn report_space(&mut self, id: i64) {
        let Some(process) = &self.node(id).proc else { return };
        let space = process.storage.measure();
        let data_bytes = process.shared.snapshot_bytes().unwrap_or(space.newest_snapshot_bytes);

        let is_calm = self.options.faults.is_empty()
            && self.options.admin_actions.is_empty()
            && !self.options.fills_volumes;
        let is_well_sized = space.newest_snapshot_bytes * 2 * (space.retain + 1) <= space.snapshots.total;
        if is_calm && is_well_sized && space.judge(0, None).headroom() == DiskHeadroom::Critical {
            self.oracles.check(Err(Violation::new(
                "VolumeHasRoom",
                format!("{id} has filled its volume: {space:?}"),
            )));
        }
        self.input_only(id, Input::Space(Box::new(space)));
        if self.options.volumes.is_some()
            && !space.is_purging
            && !goal_for_data(&space, data_bytes).is_reached()
        {
            self.purge(id, PurgeEvent::Measured);
        }
    }

    pub(super) fn purge(&mut self, id: i64, event: PurgeEvent) {
        let before = self.files_before_purge(id);
        let Some(process) = &mut self.node_mut(id).proc else { return };
        let data_bytes = process.shared.snapshot_bytes();
        let PurgeProgress { has_news, inputs, check, .. } = process.storage.purge(event, data_bytes);
        if self.power_cut_if_dark(id) {
            return;
        }
        self.judge_purge(id, before, data_bytes);

        if let Some(check) = check {
            let delay = self.disk_prng.between(self.options.disk_least, 3 * self.options.disk_most);
            self.event_queue.after(delay, Event::Check { node: id, boot: self.node(id).boot, check });
        }
        if has_news {
            self.report_space(id);
        }
        inputs.into_iter().for_each(|input| self.input_only(id, input));
    }

    /// The read of a purge has had its time.
    pub(super) fn check_snapshot(&mut self, id: i64, check: SnapshotCheck<SimDisk>) {
        let disk = self.node(id).disk.clone();
        let fails = self.failing_reads > 0 && self.disk_prng.chance(self.failing_reads);
        if fails {
            let what = self.disk_prng.pick(&["open", "read"]).copied().unwrap_or_default();
            disk.plan(Planned::Fail { what: what.to_owned(), path: "snapshot.".to_owned(), after: 0 });
        }

        let checked = check.run();
        self.counters.checked_snapshots += 1;
        if fails {
            disk.clear_plan();
        }
        if !self.power_cut_if_dark(id) {
            self.purge(id, PurgeEvent::Checked(checked));
            self.settle(id);
        }
    }

    pub(super) fn note_lack_of_space<T>(&mut self, id: i64, result: &Result<T, DiskError>) {
        if let Err(DiskError::NoSpace(text)) = result {
            self.lacks_space.get_or_insert(format!("{id}: {text}"));
        }
    }

    pub(super) fn files_before_purge(&self, id: i64) -> Option<FilesBefore> {
        self.options.fills_volumes.then(|| FilesBefore::of(&self.node(id).disk))
    }

    pub(super) fn judge_purge(&mut self, id: i64, before: Option<FilesBefore>, data_bytes: Option<u64>) {
        let Some(before) = before else { return };
        let judged = before.judge(&self.node(id).disk, &self.options, data_bytes);
        self.counters.snapshots_given_up += u64::from(judged == Ok(true));
        self.oracles.check(
            judged
                .map(drop)
                .map_err(|violation| Violation::new(violation.oracle, format!("{id} {}", violation.text))),
        );
    }
}
