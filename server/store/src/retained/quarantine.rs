//! The first half of a resync: moves all data of a member into a quarantine, so that it starts again without
//! a history and gets a leader's snapshot.
//!
//! The steps:
//! 1. The marker file `resync` is written durably beside `myid`. This is the commit point: until then no data has moved. The
//!    next recovery takes the following steps. If a crash interrupts it, the one after it repeats them.
//! 2. `version-2` is renamed to `quarantine-TIME` beside it. At any moment one of the two names has all the old data.
//!    A link or a mount point keeps its name, and its files move into a quarantine inside it ([`super::relocate`]).
//! 3. A new `version-2` gets the epochs of the old one, because promises to leaders outlive the data. It also gets a hard state
//!    with the position that the member has acknowledged, if that is known exactly. The member then requires
//!    that position: it votes only for a member that has at least as much.
//! 4. If the member was fenced, the fence is removed: the data that it kept out of the ensemble is in the quarantine.
//! 5. The marker file records that the data has been moved.
//! 6. If `myid` names another member, the directory becomes this one's: the configurations of the other member go into the
//!    quarantine, and `myid` is written again. The epochs and the hard state of the other member are not kept.
//!
//! While the marker file exists, the only history of this member is the one that a leader sends, even if other settings allow an
//! empty directory.
//!
//! A member *gives up* its data if a user has chosen the data of another member, or if a quorum serves in an older epoch. It uses the same marker file, but the directory is
//! called `kept-TIME`. It skips step 3, and removes the marker file at the end.

use std::path::Path;

use serde::{Deserialize, Serialize};
use zk_jute::Zxid;
use zk_jute::damage::LogPosition;

use super::manifest::RetainedManifest;
use super::relocate;
use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::padding;
use crate::names::{
    self, ACCEPTED_EPOCH, CURRENT_EPOCH, FENCED, KEPT, Layout, MOVING, MY_ID, QUARANTINE, RESYNC,
};
use crate::record::epoch_file::{EpochFile, promised_epoch, read_epoch};
use crate::record::hard_state::{HardState, HardStateStage};
use crate::record::hard_state_files;
use crate::store::Store;
use crate::utc::utc;

/// The content of the marker file `resync`, as JSON.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResyncMarker {
    /// The directory beside `version-2` that the old data is in, or will be.
    pub quarantine: String,
    /// When the resync was requested, in milliseconds since 1970.
    pub since_ms: i64,
    pub reason: String,
    /// The data is in the quarantine.
    pub(super) moved: bool,
    /// Id of the member that requested it, if known. Only that member may take over a directory with another `myid`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) member: Option<i64>,
    /// The last transaction of the old data. A stored marker may lack it.
    #[serde(default)]
    pub(super) last: i64,
    /// The tree of the old data was found wrong, as a rule in a comparison with other members. It may still be the right one, so
    /// the server keeps that quarantine even if a leader has all its transactions.
    #[serde(default)]
    pub(super) diverged: bool,
    /// See [`zk_jute::damage::Damage::has_old_logs`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_old_logs: bool,
}

impl ResyncMarker {
    /// True if the directory `name` is the quarantine of this resync, complete or not.
    pub(crate) fn owns(&self, name: &str) -> bool {
        name.strip_suffix(MOVING).unwrap_or(name) == self.quarantine
    }
}

pub(crate) fn read_resync<D: Disk>(disk: &D, layout: &Layout) -> Result<Option<ResyncMarker>, StoreError> {
    let path = layout.data_root.join(RESYNC);
    let Some(content) = files::read_small(disk, &path)? else { return Ok(None) };
    serde_json::from_str(&content)
        .map(Some)
        .map_err(|error| StoreError::corrupt(&path, 0, format!("not the marker file of a resync: {error}")))
}

/// Returns where the quarantined files of a member are, while it still requires their history. The member offers transactions
/// from there to others that repair their logs.
pub(crate) fn quarantined_files<D: Disk>(disk: &D, layout: &Layout) -> Result<Option<Layout>, StoreError> {
    let awaits_resync = hard_state_files::read(disk, layout)
        .is_some_and(|found| found.hard_state.stage == HardStateStage::AwaitsResync);
    if !awaits_resync {
        return Ok(None);
    }

    let moved = read_resync(disk, layout)?.filter(|resync| resync.moved);
    Ok(moved.map(|resync| layout.in_quarantine(disk, &resync.quarantine)))
}

impl<D: Disk> Store<D> {
    /// Writes the marker file durably. The next recovery quarantines the data; until then it stays as it is.
    ///
    /// A member that logs nothing more, because it is damaged or fenced, passes its acknowledged position as `required`. It
    /// votes only for a member that has at least as much, until it has a history again.
    ///
    /// # Errors
    /// As [`Store::write_accepted_epoch`].
    pub fn begin_resync(
        &mut self,
        since_ms: i64,
        reason: &str,
        required: Option<LogPosition>,
    ) -> Result<(), StoreError> {
        self.health.ready_for_markers()?;
        let written = self.commit_to_resync(since_ms, reason, required);
        // An error takes the store out of use. A full disk does not, because it leaves a small file as it was.
        self.fail_unless_full(written)
    }

    fn commit_to_resync(
        &mut self,
        since_ms: i64,
        reason: &str,
        required: Option<LogPosition>,
    ) -> Result<(), StoreError> {
        let quarantine = self.free_name(QUARANTINE, since_ms)?;
        // This comes before the marker file, so that no power cut after the commit point can make the position uncertain.
        self.record_required_position(required)?;

        // A store that is in use knows its last transaction, synced or not. Any other must search its files for the highest zxid
        // of a snapshot or an intact record.
        let last = if self.health.ready().is_ok() {
            self.end.appended()
        } else {
            self.last_intact().unwrap_or_default()
        };
        self.write_resync(&ResyncMarker {
            quarantine,
            since_ms,
            reason: names::shortened(reason).to_owned(),
            moved: false,
            member: self.cfg.my_id,
            last: last.0,
            diverged: self.damage().is_some_and(|damage| damage.diverged),
            has_old_logs: self.damage().is_some_and(|damage| damage.has_old_logs),
        })
    }

    /// Writes into the hard state which position the member requires during its resync, if that is known.
    fn record_required_position(&mut self, required: Option<LogPosition>) -> Result<(), StoreError> {
        let Some(damaged) = &self.damaged else {
            // The hard state of an undamaged member has that position already.
            if required.is_some() {
                self.update_hard_state(|hard_state| hard_state.stage = HardStateStage::AwaitsResync)?;
            }
            return Ok(());
        };
        // Only the position and the stage change. Until the data is quarantined, a recovery needs the other fields of the hard
        // state to find the damage again.
        // The member has no position to require if its hard state is lost, or if the caller names none and
        // its own is only a lower bound.
        let Some(mut hard_state) = damaged.required() else { return Ok(()) };
        let Some((epoch, zxid)) = required.or(damaged.damage().last_acked.exact()) else { return Ok(()) };

        // B has acknowledged at least 1/2, and learns that C has 1/3. B requires 1/3, which its own logs may never have had.
        let is_of_another_voter = epoch < hard_state.current || zxid > hard_state.durable;
        if is_of_another_voter {
            hard_state.required_epoch = Some(epoch.min(hard_state.current));
        }
        hard_state.stage = HardStateStage::AwaitsResync;
        hard_state.durable = hard_state.durable.max(zxid);
        self.begin_hard_state(hard_state)
    }

    /// Writes the marker file durably. The next recovery keeps the data as `kept-TIME`, and finds an empty directory without epochs
    /// or a hard state.
    ///
    /// # Errors
    /// As [`Store::write_accepted_epoch`].
    pub fn give_up(&mut self, since_ms: i64) -> Result<(), StoreError> {
        // If a resync is under way, the old files are in its quarantine, so that becomes a `kept-*` directory too.
        if self.health.ready().is_ok() {
            self.keep_quarantine()?;
        }
        self.health.ready_for_markers()?;

        let written = self.free_name(KEPT, since_ms).and_then(|quarantine| {
            let last = self.last_intact().unwrap_or_default();
            self.write_resync(&ResyncMarker {
                quarantine,
                since_ms,
                reason: "the ensemble goes on without this data".to_owned(),
                moved: false,
                member: self.cfg.my_id,
                last: last.0,
                diverged: false,
                has_old_logs: false,
            })
        });
        self.fail_unless_full(written)
    }

    /// Removes the marker file, when the new data is complete. From then on the member is like any other.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn end_resync(&mut self) -> Result<(), StoreError> {
        self.health.ready()?;
        let removed = files::remove_durably(&self.disk, &self.layout.data_root.join(RESYNC));
        self.fail_on_error(removed).map(drop)
    }

    pub(super) fn write_resync(&mut self, resync: &ResyncMarker) -> Result<(), StoreError> {
        let text = serde_json::to_string(resync).expect("a resync is plain JSON");
        self.write_reserved(&self.layout.data_root.join(RESYNC), &text)
    }

    /// A new name for a directory of retained data.
    pub(crate) fn free_name(&self, prefix: &str, since_ms: i64) -> Result<String, StoreError> {
        let time: String = utc(since_ms).chars().filter(char::is_ascii_alphanumeric).collect();
        let mut name = format!("{prefix}{time}");
        loop {
            let Layout { snap_dir, log_dir, .. } = self.layout.in_quarantine(&self.disk, &name);
            if !files::exists(&self.disk, &snap_dir)? && !files::exists(&self.disk, &log_dir)? {
                return Ok(name);
            }
            name.push('a');
        }
    }

    /// Quarantines the data if the marker file asks for it, or completes an interrupted attempt. Returns the resync that is under
    /// way. A recovery calls it before it reads any data.
    pub(crate) fn quarantine_if_requested(&mut self) -> Result<Option<ResyncMarker>, StoreError> {
        let other_owner = self.other_owner()?;
        let marker = read_resync(&self.disk, &self.layout)?;
        // Only a resync that this member has requested may take over the directory of another.
        if let Some(other) = &other_owner
            && marker.as_ref().is_none_or(|resync| resync.member != self.cfg.my_id)
        {
            let what = format!(
                "this is the data of server {other}. Give this member its own dataDir, or the id that is in myid. \
                 To replace the data, run `zk-server resync` on a member that waits"
            );
            return Err(StoreError::Config { what });
        }
        let Some(mut resync) = marker else { return Ok(None) };
        let gives_up = resync.quarantine.starts_with(KEPT);

        if !resync.moved {
            // Step 2.
            // A recovery refuses files that end before the last durable zxid, and the store remembers their faults. Neither may
            // apply to the new, empty directory.
            self.end.require(Zxid::ZERO);
            self.health.forget_files();
            let old = self.layout.in_quarantine(&self.disk, &resync.quarantine);
            for (dir, quarantine) in self.layout.data_dirs().iter().zip(&old.data_dirs()) {
                relocate::move_out(&self.disk, dir, quarantine)?;
            }

            // Step 3. The promises of another member are not this one's.
            if other_owner.is_none() && !gives_up {
                self.write_hard_state_again(&resync)?;
            }

            let reason = if gives_up {
                "a history that the ensemble went on without"
            } else if resync.diverged {
                "the data before a resync; the other members had another tree"
            } else {
                "the data before a resync; no leader has proven that it has all its transactions"
            };
            RetainedManifest::new(&resync.quarantine, reason, Zxid(resync.last))
                .write(&self.disk, &old.snap_dir)?;

            // Steps 4 and 5.
            files::remove_durably(&self.disk, &self.layout.data_root.join(FENCED))?;
            resync.moved = true;
            self.write_resync(&resync)?;
        }

        // Step 6.
        if other_owner.is_some()
            && let Some(my_id) = self.cfg.my_id
        {
            self.take_over(&resync.quarantine, my_id)?;
        }

        if gives_up {
            files::remove_durably(&self.disk, &self.layout.data_root.join(RESYNC))?;
            return Ok(None);
        }
        Ok(Some(resync))
    }

    /// The id in `myid`, if it is not the one that this directory must belong to.
    fn other_owner(&self) -> Result<Option<String>, StoreError> {
        let Some(my_id) = self.cfg.my_id else { return Ok(None) };
        let content = files::read_small_bytes(&self.disk, &self.layout.data_root.join(MY_ID))?;
        let found = content.map(|content| {
            zk_text::file::decode(&content).lines().next().unwrap_or_default().trim().to_owned()
        });
        Ok(found.filter(|found| found.parse() != Ok(my_id)))
    }

    /// Makes the directory belong to this member. The configurations of the other member, which may be of another ensemble, go
    /// into the quarantine.
    fn take_over(&self, quarantine: &str, my_id: i64) -> Result<(), StoreError> {
        let disk = &self.disk;
        let root = &self.layout.data_root;
        let retained = self.layout.in_quarantine(disk, quarantine).snap_dir;
        for name in files::list(disk, root)?.iter().filter(|name| name.contains(".dynamic.")) {
            disk.create_dir_all(&retained).map_err(StoreError::io(&retained, "create"))?;
            files::copy_file(disk, files::Window::open(disk, &root.join(name))?, &retained.join(name))?;
            files::sync_dir(disk, &retained)?;
            files::remove(disk, &root.join(name))?;
        }
        files::write_small(&self.disk, &root.join(MY_ID), &format!("{my_id}\n"))
    }

    /// Writes the epochs of the old data to the new directory, and its hard state if that is exact.
    ///
    /// The highest epoch in the names of logs and snapshots replaces an unreadable accepted epoch. That is enough, because a
    /// member without a history does not count in the quorum that agrees on a new epoch.
    fn write_hard_state_again(&mut self, resync: &ResyncMarker) -> Result<(), StoreError> {
        let old = self.layout.in_quarantine(&self.disk, &resync.quarantine);

        // The hard state is read twice, and the copy in the evidence cannot replace this one. That copy is adjusted for the verdict
        // on the old logs: its flag `cut`, which records a TRUNC, may be cleared, while the new directory gets the flag as it was
        // written. And there is no evidence if other old files cannot be read, but the epochs in the hard state must still be kept.
        let old_state = hard_state_files::read(&self.disk, &old).map(|found| found.hard_state);
        // Old files that cannot be read must not stop the resync, which is their remedy. They only prove no position.
        let evidence = self.read_evidence_in(&old);
        let is_exact = evidence.is_ok_and(|evidence| evidence.may_require_hard_state(Zxid(resync.last)));

        let epoch_files = [ACCEPTED_EPOCH, CURRENT_EPOCH]
            .map(|name| read_epoch(&self.disk, old.in_snap_dir(name)).unwrap_or(EpochFile::Missing));
        let [_, current_file] = &epoch_files;
        let current = old_state.as_ref().map_or(current_file.or_zero(), |old_state| old_state.current);
        let logs = files::list_logs(&self.disk, &old).unwrap_or_default();
        let snapshots = files::list_snapshots(&self.disk, &old).unwrap_or_default();
        let in_names =
            logs.iter().chain(&snapshots).map(|named| named.zxid.epoch()).max().unwrap_or_default();
        let recorded = old_state.as_ref().map(|old_state| old_state.accepted);
        let accepted = promised_epoch(recorded, &epoch_files).max(in_names);

        for dir in self.layout.data_dirs() {
            self.disk.create_dir_all(&dir).map_err(StoreError::io(&dir, "create"))?;
        }
        for (name, epoch) in [(CURRENT_EPOCH, current), (ACCEPTED_EPOCH, accepted)] {
            files::write_small(&self.disk, &self.layout.in_snap_dir(name), &epoch.to_string())?;
        }

        // `diverged`, `repaired` and `epoch_ends` describe the old tree and logs, so the new directory does not inherit them.
        // Without an exact position, the member gets no hard state, and so has no position to vote with.
        if is_exact && let Some(old_state) = old_state {
            self.begin_hard_state(HardState {
                stage: HardStateStage::AwaitsResync,
                accepted,
                diverged: false,
                repaired: false,
                epoch_ends: Vec::new(),
                ..old_state
            })?;
        }
        Ok(())
    }
}

/// An estimate of the bytes that a resync needs: the newest snapshot, everything logged since it began, and the next
/// log.
///
/// # Errors
/// [`StoreError::Io`] if files cannot be read.
pub fn headroom_for_resync<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<u64, StoreError> {
    let layout = Layout::new(cfg);
    let newest = files::list_snapshots(disk, &layout)?.into_iter().next();
    let mut needed = padding::step(disk, &layout.log_dir, cfg.prealloc_bytes);
    if let Some(snapshot) = &newest {
        needed += measure(disk, &snapshot.path, DiskFile::size)?;
    }

    let logs = files::list_logs(disk, &layout)?;
    let since = newest.map_or(&logs[..], |newest| crate::log::chain::needed_after(&logs, newest.zxid));
    for log in since {
        needed += measure(disk, &log.path, padding::unpadded_len)?;
    }
    Ok(needed)
}

fn measure<D: Disk>(
    disk: &D,
    path: &Path,
    length: fn(&mut D::File) -> std::io::Result<u64>,
) -> Result<u64, StoreError> {
    let for_writing = false;
    disk.open(path, for_writing)
        .and_then(|mut file| length(&mut file))
        .map_err(StoreError::io(path, "measure"))
}
