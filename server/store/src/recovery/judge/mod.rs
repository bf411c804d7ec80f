//! The verdict of a start: do the files of a member still have every transaction that it has acknowledged? No I/O.
//!
//! # The safety rule
//!
//! **A member must never vote as if its log were intact while it lacks a transaction that it has acknowledged.** ZAB is safe
//! because each commit is on a quorum, and each voter supports only a candidate for leader whose position is
//! at least its own. A voter that forgets an acknowledgement breaks that argument. With the voters A, B and
//! C:
//!
//! 1. Leader A proposes 1/5. A and B log it, so A commits it and answers the client. C lags at 1/4.
//! 2. B is killed, and its disk damages the record of 1/5. A fails too.
//! 3. B starts. The damage looks like a write that a crash has torn, so B cuts it, and its log ends at 1/4.
//! 4. B and C elect a leader at 1/4. When A returns, that leader truncates 1/5: a committed write is lost.
//!
//! The log alone cannot show in step 3 that 1/5 was ever complete. So the store keeps a [`HardState`] with
//! the last logged zxid (`durable`), which it updates between the log's fsync and the ACK. B's hard
//! state says 1/5 and its log ends at 1/4, so B is damaged and does not vote with that log.
//!
//! **The rule holds only as far as the hard state reaches.** A power cut can set the hard state back by a second. An fsynced
//! log survives that, but if the disk also damages the records of that second, they can pass for a torn write, and the verdict is
//! "intact". The verdict also misses a loss if a whole volume goes back below the file system. `docs/reference/limits.md`
//! lists these limits under "Lost writes".
//!
//! # The evidence
//!
//! - The hard state is in two files. The first copy, `promises`, gets each zxid without an fsync of its own,
//!   which would double the latency of a write. A kill takes nothing from it, and a thread syncs it each
//!   second. That thread also repeats it in the second copy, `promises-copy`. This mirror lags by up to a
//!   second.
//! - The hard state has a stage, which says what the member was doing. It is `Running`, `Stopped` after an
//!   orderly stop, `Unverified` after that verdict, or `AwaitsResync` once a resync or a log repair has
//!   stored the position that the member has acknowledged.
//! - An orderly stop writes its last zxid into the marker file `clean`. `forceSync=no` leaves only that, and
//!   so does stored data from before the hard state.
//! - *Signs of a restore* suggest that a person has put older files here on purpose: snapshots and logs with other
//!   [identities](crate::record::identities) than the member knew, a
//!   `clean` that is ahead of the hard state, or a *copied* hard state (`is_copied`). The hard state records the identity of its
//!   own file, such as the inode, and a copy usually shows by having another one. The signs are guesses, so **they never make the
//!   verdict "intact"**. They only turn "damaged" or "intact" into "unverified", which gives up nothing.
//!
//! # The verdicts
//!
//! - *Intact*: nothing contradicts the files, so the start goes on. The member votes with them, except in case 1.
//! - *Unverified*: the files load, but the member may have acknowledged more. It asks the other voters for their positions
//!   before it votes.
//! - *Damaged*: the start refuses the files. There are three remedies: a log repair, a resync, and
//!   `zk-server trust`, with which a person accepts the loss. Meanwhile the member requires a position: it
//!   supports only a candidate that has it. That is its own acknowledged position or, if that is uncertain,
//!   the highest one that another voter reports.
//!
//! # The cases
//!
//! A hard state is *valid* unless the log has a later epoch than it has accepted, or both epoch files have the same later epoch.
//! A server that does not update it, such as a Java server, has then used the directory since. Such a hard state is *void*, and
//! counts as absent.
//!
//! Case 2 is about content. Members compare their data trees by their digests. A member has *lost the
//! comparison* if its tree differed from theirs at the same zxid, and the core has
//! found it to be the wrong one, usually because a quorum agrees on the other tree.
//!
//! The first row that applies decides, except that case 10 precedes case 2. The last two columns have the verdict without and with signs of a restore. A sign counts
//! only for a fault that it can explain (`restore_explains`).
//!
//! | case | evidence                                                  | fault          | no signs   | signs      |
//! |------|-----------------------------------------------------------|----------------|------------|------------|
//! |      | *With a valid hard state:*                                |                |            |            |
//! | 1    | a resync has quarantined the files, and none are new yet  |                | intact     | intact     |
//! | 2    | the member has recorded that its data tree is wrong       | `Diverged`     | damaged    | unverified |
//! | 3    | the logs go on in a new epoch, but lack the recorded end  | `LostEpochEnd` | damaged    | unverified |
//! | 4    | the history ends before the recorded zxid                 | `Short`        | damaged    | unverified |
//! | 5    | the history has a transaction that a TRUNC had cut        | `CutReturned`  | damaged    | unverified |
//! | 6    | a resync has begun, with the position of another voter    | `AwaitsResync` | damaged    | unverified |
//! | 7    | an earlier start left the history unverified              | `Unrecorded`   | unverified | unverified |
//! | 8    | the first copy is lost after a kill, without a reboot (*) | `Unrecorded`   | unverified | unverified |
//! | 9    | the history ends before the zxid in `clean`               | `ShortOfClean` | (+)        | unverified |
//! | 10   | the logs are from before a resync or `trust`              | `OldLogs`      | damaged    | damaged    |
//! | 11   | the hard state is copied (**)                             | `Copied`       | unverified | unverified |
//! | 12   | anything else                                             |                | intact     | intact     |
//! |      | *Without one:*                                            |                |            |            |
//! | 13   | the history ends before the zxid in `clean`               | `ShortOfClean` | damaged    | unverified |
//! | 14   | both copies are lost, and `clean` is not at the end       | `Unrecorded`   | unverified | unverified |
//! | 15   | there is a history, and no epoch file (**)                | `Copied`       | unverified | unverified |
//! | 16   | anything else                                             |                | intact     | intact     |
//!
//! (*) For a server without other voters, case 8 applies only if its log also ends in damage.
//!
//! (**) Only for a member with other voters. A consistent copy may be yesterday's backup, and only they can tell.
//!
//! (+) Case 9 always has a sign. The history reaches the recorded zxid, or case 4 would apply, so `clean` is ahead of the hard
//! state.
//!
//! "Unverified" becomes "damaged" in two situations. One is a log with intact records behind its damage ([`NewestLogEnd::Holed`]),
//! which a load would cut. The other is left to the caller, [`crate::Store::accept`]: a server without other voters cannot ask
//! for their positions, so it refuses an unverified history until a person trusts it.

use zk_jute::damage::{LastAcked, LogPosition, UnverifiedHistory};
use zk_jute::{Epoch, Zxid};
use zk_mutants::mutate;

use crate::mutants;
use crate::record::epoch_file::{EpochFile, promised_epoch};
use crate::record::hard_state::{HardState, HardStateStage};
use crate::record::hard_state_files::LatestHardState;

/// What the two copies of the hard state yield.
#[derive(Clone, Debug)]
pub(crate) enum RecordedState {
    /// The directory is new, or another server or `forceSync=no` has written it. One unreadable file beside a missing one also
    /// counts as absent, because a crash during the first write of the hard state leaves that.
    Absent,
    /// This server has kept a hard state here, and neither copy is intact.
    Unreadable,
    Found(LatestHardState),
}

/// What a directory shows beside its snapshots and logs.
#[derive(Clone, Debug)]
pub(crate) struct DirectoryEvidence {
    pub(crate) record: RecordedState,
    /// `acceptedEpoch` and `currentEpoch`.
    pub(crate) epoch_files: [EpochFile; 2],
    /// The zxid in the marker file `clean`: where the last orderly stop left off.
    pub(crate) clean: Option<Zxid>,
    /// The machine has not restarted since it wrote the hard state, so no power cut has taken writes from the page cache.
    pub(crate) is_same_boot: bool,
    /// The marker file `resync` exists, so a resync is under way.
    pub(crate) has_resync: bool,
    /// There are other voters to poll. See [`crate::StoreConfig::asks_voters`].
    pub(crate) has_voters: bool,
    /// A sign of a restore: other files have taken the place of all snapshots and logs, and the member's records have stayed.
    pub(crate) is_replaced: bool,
    /// See [`super::log_volume::is_from_before_a_reset`].
    pub(crate) has_old_logs: bool,
}

/// A history that has loaded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadedHistory<'a> {
    /// The zxid of its snapshot.
    pub(crate) from: Zxid,
    /// Its last transaction.
    pub(crate) last: Zxid,
    /// The transactions after which a new epoch begins.
    pub(crate) epoch_ends: &'a [Zxid],
    pub(crate) end: NewestLogEnd,
}

impl LoadedHistory<'_> {
    /// Returns what this history lacks of one that was logged up to `durable`, with these ends of epochs (cases 3 and 4). A start
    /// asks this, and so does the scrub.
    pub(crate) fn shortfall(&self, durable: Zxid, recorded_ends: &[Zxid]) -> Option<DataFault> {
        // The first transaction of an epoch may follow any other. If the logs go from 1/1 to 2/1, only the hard state shows
        // that epoch 1 ended at 1/2.
        let replayed = self.from..self.last;
        let lost_end = recorded_ends
            .iter()
            .copied()
            .find(|end| replayed.contains(end) && !self.epoch_ends.contains(end));
        mutate!(mutants::is_active("epoch_ends_ignored") => lost_end = None);
        if let Some(end) = lost_end {
            return Some(DataFault::LostEpochEnd(end));
        }

        if self.last < durable {
            return Some(DataFault::Short(self.last, durable));
        }
        None
    }
}

/// How the newest log ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NewestLogEnd {
    Clean,
    /// Damage follows the last intact record.
    Torn,
    /// Intact records follow the damage. A load would cut them. The caller looks for them only if there are other voters, who
    /// could fill the hole, and if the history has a fault. Otherwise it reports such a log as `Torn`.
    Holed,
}

/// Why a history is not intact. The table at the top of this file has the cases of each fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum DataFault {
    /// Case 2. The tree has differed from that of other members at the same zxid, and has lost the comparison. Or a log repair
    /// has left a log whose digests do not fit the tree. The hard state records both with the same flag.
    #[error(
        "this member has diverged: the other voters have other data, or its repaired log does not fit its digests, so it needs a resync"
    )]
    Diverged,
    #[error(
        "the logs go on in a new epoch, but not after {0} as they were written, so a log is corrupt or missing"
    )]
    LostEpochEnd(Zxid),
    #[error(
        "the history ends at {0}, and this member has logged {1}, so a log is corrupt or missing. Put it back, or set dataLogDir to its directory"
    )]
    Short(Zxid, Zxid),
    #[error(
        "the history ends at {0}, and this member has logged {1} according to the file `clean`, so a log is corrupt or missing. Put it back, or set dataLogDir to its directory"
    )]
    ShortOfClean(Zxid, Zxid),
    #[error(
        "the history ends at {0}, and this member has cut it at {1}, so an older copy has replaced a log"
    )]
    CutReturned(Zxid, Zxid),
    /// Case 6. The stage of the same name is no fault by itself.
    #[error("another voter has more than these files, so the member has begun a resync")]
    AwaitsResync,
    #[error(
        "the logs are from before the last resync or `zk-server trust`, and the member has gone on with other ones since. Set \
         dataLogDir to the directory that it has used since then, or unmount the volume that hides it"
    )]
    OldLogs,
    #[error("the files are a copy, so this member may have acknowledged more than they have")]
    Copied,
    /// In cases 8 and 14, the hard state is damaged, so nothing proves how much the member has acknowledged. Case 7 repeats the
    /// verdict of an earlier start, and uses this fault because the hard state does not keep the earlier one. That may have been
    /// a restore of older logs beside an exact hard state, so in case 7 the acknowledged position can be known (`is_exact`).
    #[error("the hard state is corrupt, so this member may have acknowledged more than its log has")]
    Unrecorded,
}

/// What a start makes of the files. The header of this module has the cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DataVerdict {
    Intact,
    Unverified(DataFault, UnverifiedHistory),
    Damaged(DataFault),
}

/// A fault, and what else the verdict depends on.
struct Finding {
    fault: DataFault,
    /// Signs of a restore explain the fault.
    is_restored: bool,
    /// The member has acknowledged nothing beyond this. `None` if the hard state may lag (see `is_exact`).
    at_most: Option<LogPosition>,
}

/// Returns the verdict on a history that has loaded, by the table at the top of this file.
pub(crate) fn judge(evidence: &DirectoryEvidence, loaded: &LoadedHistory<'_>) -> DataVerdict {
    let finding = match evidence.valid_hard_state(loaded.last) {
        Some(found) => evidence.check_with_hard_state(&found, loaded),
        None => evidence.check_without_hard_state(loaded.last),
    };
    // Without a finding, a log that is reported as `Torn` may still have a hole (`Holed`). The
    // caller does not look for one, because it is no fault then. The history reaches the recorded zxid before the hole, so the
    // records behind it count as never acknowledged: a power cut can keep a later unsynced write and lose an earlier one.
    // Such a lost write leaves sectors of zeros within the last 16 MiB, the most that the store appends without an fsync
    // (`MAX_UNSYNCED`). A hole without such zeros, or further back, is damage, and the log reader has refused it already unless
    // the snapshot has its transactions. The limits of the safety rule apply here too.
    let Some(Finding { fault, is_restored, at_most }) = finding else {
        return DataVerdict::Intact;
    };
    if is_restored && mutants::is_active("copy_voids_record") {
        return DataVerdict::Intact;
    }

    // An unverified member loads its files, and that would cut the intact records behind the hole.
    if loaded.end == NewestLogEnd::Holed {
        return DataVerdict::Damaged(fault);
    }

    // Either a person seems to have chosen these files, or only the hard state is at fault and the log may lack nothing.
    if is_restored || fault == DataFault::Unrecorded {
        return DataVerdict::Unverified(fault, UnverifiedHistory { is_restored, at_most });
    }
    DataVerdict::Damaged(fault)
}

impl DirectoryEvidence {
    /// Returns the hard state that applies to a history that ends at `last`, with its epochs raised where the epoch files may
    /// safely raise them. Returns `None` if there is no hard state, or if it is void.
    ///
    /// A Java server may have used the directory since. It does not update the hard state, which is then
    /// void: it describes an earlier history.
    pub(crate) fn valid_hard_state(&self, last: Zxid) -> Option<LatestHardState> {
        let RecordedState::Found(mut found) = self.record.clone() else { return None };
        let hard_state = &mut found.hard_state;
        let [accepted_in_file, current_in_file] = self.epoch_files.each_ref().map(EpochFile::or_zero);

        // Such a server leaves a later epoch in the log, or in both epoch files. Damage to one file cannot cause either of these.
        // If a flipped bit turns `currentEpoch` from 2 into 3, the hard state stays valid.
        let log_has_later_epoch = last.epoch() > hard_state.accepted;
        let both_files_have_later_epoch =
            accepted_in_file > hard_state.accepted && current_in_file == accepted_in_file;
        if log_has_later_epoch || both_files_have_later_epoch {
            return None;
        }

        // What the member has logged after a TRUNC, in the epoch that the hard state names, must not look like truncated
        // transactions beside a later epoch from the file.
        let promised = promised_epoch(Some(hard_state.accepted), &self.epoch_files);
        if promised > hard_state.accepted && last > hard_state.durable {
            hard_state.cut = hard_state.has_dropped(last);
        }
        hard_state.accepted = promised;

        // A current epoch that is too high wins elections, so it needs proof: a log with a transaction of an epoch has the
        // history of that epoch's leader.
        let log_proves_current = current_in_file <= last.epoch();
        mutate!(mutants::is_active("epoch_file_trusted") => log_proves_current = true);
        if current_in_file > hard_state.current && log_proves_current {
            hard_state.accepted = hard_state.accepted.max(current_in_file);
            hard_state.current = current_in_file;
        }
        Some(found)
    }

    /// Cases 1 to 12.
    fn check_with_hard_state(&self, found: &LatestHardState, loaded: &LoadedHistory<'_>) -> Option<Finding> {
        let hard_state = &found.hard_state;

        // Case 1. The directory is empty on purpose. If the resync has given it a hard state, that has the stage `AwaitsResync`,
        // whatever the quarantined one had. "Intact" only lets the start go on. The stage stays, so the member does not vote with
        // this empty history, and supports only a candidate that has its required position.
        if hard_state.stage == HardStateStage::AwaitsResync && loaded.last == Zxid::ZERO && self.has_resync {
            return None;
        }

        // Case 10. A load would mix two histories.
        if self.has_old_logs {
            return Some(Finding { fault: DataFault::OldLogs, is_restored: false, at_most: None });
        }

        let Some(fault) = self.contradiction(found, loaded).or(self.ends_before_clean_stop(loaded.last))
        else {
            // Case 11. A copy of a member that has never had a leader or a write is as empty as a new directory.
            let was_used = loaded.last > Zxid::ZERO || hard_state.current > Epoch::ZERO;
            return self.copy_finding(found.is_copied && was_used);
        };
        Some(Finding {
            fault,
            is_restored: self.restore_explains(found, fault, loaded.last),
            at_most: self.is_exact(found).then(|| hard_state.last_acked()),
        })
    }

    /// Cases 11 and 15.
    fn copy_finding(&self, is_copy: bool) -> Option<Finding> {
        let must_ask = is_copy && self.has_voters;
        mutate!(mutants::is_active("copy_counts_as_intact") => must_ask = false);
        must_ask.then_some(Finding { fault: DataFault::Copied, is_restored: true, at_most: None })
    }

    /// Cases 13 to 16. Only replaced files are a sign of a restore here, because each other sign is read from the hard state.
    fn check_without_hard_state(&self, last: Zxid) -> Option<Finding> {
        if let Some(fault) = self.ends_before_clean_stop(last) {
            return Some(Finding { fault, is_restored: self.is_replaced, at_most: None });
        }

        // Case 14. If the history ends where an orderly stop left off, it lacks nothing, whatever became of the hard state.
        let is_end_unknown = matches!(self.record, RecordedState::Unreadable) && self.clean != Some(last);
        mutate!(mutants::is_active("lost_record_counts_as_none") => is_end_unknown = false);
        if is_end_unknown {
            return Some(Finding {
                fault: DataFault::Unrecorded,
                is_restored: self.is_replaced,
                at_most: None,
            });
        }

        // Case 15. Each member of an ensemble has epoch files, a Java one too. A snapshot without them is a backup, or the data
        // of a standalone server.
        let has_no_epochs = self.epoch_files.iter().all(|file| *file == EpochFile::Missing);
        self.copy_finding(has_no_epochs && last > Zxid::ZERO)
    }

    /// Cases 9 and 13.
    fn ends_before_clean_stop(&self, last: Zxid) -> Option<DataFault> {
        let stopped_at = self.clean?;
        (last < stopped_at).then_some(DataFault::ShortOfClean(last, stopped_at))
    }

    /// Cases 2 to 8: returns the first way in which the hard state speaks against the history.
    ///
    /// The simulator's scenario `log_and_hard_state_are_damaged_together` shows case 8.
    fn contradiction(&self, found: &LatestHardState, loaded: &LoadedHistory<'_>) -> Option<DataFault> {
        let hard_state = &found.hard_state;

        // Case 2. Each checksum may fit, and the tree still be wrong. So only this flag remembers the divergence.
        if hard_state.diverged {
            return Some(DataFault::Diverged);
        }
        if mutants::is_active("hard_state_ignored") {
            return None;
        }

        // Cases 3 and 4.
        if let Some(fault) = loaded.shortfall(hard_state.durable, &hard_state.epoch_ends) {
            return Some(fault);
        }

        // Case 5. C cuts 1/3 in epoch 2, and a stale copy of its log brings 1/3 back. C would stand for election with 1/3
        // and epoch 2, whose leader has dropped 1/3. `has_dropped` sees that: the hard state records a TRUNC, and the log goes
        // beyond `durable` with a transaction from before the accepted epoch.
        let has_cut_transaction = hard_state.has_dropped(loaded.last);
        mutate!(mutants::is_active("cut_log_returns") => has_cut_transaction = false);
        if has_cut_transaction {
            return Some(DataFault::CutReturned(loaded.last, hard_state.durable));
        }

        // Case 6. `required_epoch` is set only if the member requires the position of another voter, and is the epoch of that
        // position. The member has lost an unknown part of its log, so with these files it would vote with a current epoch whose
        // history it may lack. Without `required_epoch`, this stage is no fault: the hard state still has it at the load that
        // follows a successful log repair, and that load must accept the files.
        if hard_state.stage == HardStateStage::AwaitsResync && hard_state.required_epoch.is_some() {
            return Some(DataFault::AwaitsResync);
        }

        // Case 7. A restart verifies nothing, so the history stays unverified.
        if matches!(hard_state.stage, HardStateStage::Unverified { .. }) {
            return Some(DataFault::Unrecorded);
        }

        // Case 8. The mirror lacks up to a second, and a log can lose its end without a trace. A power cut can tear the first
        // copy, but within one boot its loss is damage, which may have hit the log too.
        let has_only_mirror = !found.is_first && found.lost.is_some();
        let was_killed = hard_state.stage == HardStateStage::Running && self.is_same_boot;
        // A server without other voters cannot ask for that second, so it refuses only a log with signs of damage.
        let can_ask_or_sees_damage = self.has_voters || loaded.end != NewestLogEnd::Clean;
        let may_lack_last_second = has_only_mirror && was_killed && can_ask_or_sees_damage;
        mutate!(mutants::is_active("mirror_counts_as_exact") => may_lack_last_second = false);
        if may_lack_last_second {
            return Some(DataFault::Unrecorded);
        }
        None
    }

    /// Returns true if there are signs of a restore that can have caused `fault`.
    ///
    /// The simulator's scenario `copied_directory_keeps_its_acknowledged_position` shows a copy whose log
    /// ends before its hard state.
    fn restore_explains(&self, found: &LatestHardState, fault: DataFault, last: Zxid) -> bool {
        let hard_state = &found.hard_state;
        // If `clean` is ahead of the hard state, a restore has brought an older hard state, together with the other files.
        let is_replaced = self.is_replaced || self.clean > Some(hard_state.durable);

        // Only other files can give another tree. Files that end where the diverged ones did count as those files, whatever their identities say.
        if fault == DataFault::Diverged {
            return is_replaced && last != hard_state.durable;
        }

        // A tool that copies the directory of a running server may read the hard state later than the logs, which then look short.
        let is_copy_of_running_server = found.is_copied && hard_state.stage == HardStateStage::Running;
        if matches!(fault, DataFault::Short(..)) && is_copy_of_running_server {
            return true;
        }

        let was_restored = matches!(hard_state.stage, HardStateStage::Unverified { is_restored: true, .. });
        is_replaced || was_restored
    }

    /// Returns true if the hard state is *exact*: the member cannot have acknowledged more than it says.
    fn is_exact(&self, found: &LatestHardState) -> bool {
        // The member may have gone on after the copy was made.
        if found.is_copied {
            return false;
        }

        let durable = found.hard_state.durable;
        match found.hard_state.stage {
            // Only the first copy has each zxid, and only the page cache of this boot is sure to have kept it. A hard state that is
            // older than `clean` is from another moment.
            HardStateStage::Running => found.is_first && self.is_same_boot && self.clean <= Some(durable),
            // A member removes `clean` before it logs again.
            HardStateStage::Stopped => self.clean == Some(durable),
            // The member took the position as exact when it stored this stage (see `required_position`), and has logged nothing since.
            HardStateStage::AwaitsResync => true,
            HardStateStage::Unverified { is_exact, .. } => is_exact,
        }
    }

    /// For the files that a resync has quarantined, which end at `last`: returns true if the new directory may take its required
    /// position from their hard state. The member may then vote for a candidate that has as much, so the ensemble outlasts the
    /// loss of its leader during the resync.
    ///
    /// This is asked after the files have moved, and `required_position` before, only for a damaged member. If that has returned
    /// `Exactly`, also for the stage `Unverified`, the resync has stored `AwaitsResync` by then. So the other stages occur here
    /// only if the resync began without storing a position.
    pub(crate) fn may_require_hard_state(&self, last: Zxid) -> bool {
        let Some(found) = self.valid_hard_state(last) else { return false };
        match found.hard_state.stage {
            // The files loaded, and an earlier start has found that the member may have acknowledged more than they have. Even an
            // exact position is not required then: if all members were restored to older files, no candidate would ever have it.
            // A member whose files are also damaged does require it (`required_position`). That errs on the safe side: the member
            // may withhold its vote needlessly, but it loses no write.
            HardStateStage::Unverified { .. } => false,
            HardStateStage::AwaitsResync => true,
            HardStateStage::Running | HardStateStage::Stopped => {
                let is_exact = self.is_exact(&found);
                mutate!(mutants::is_active("intact_member_forgets_its_position") => is_exact = false);
                is_exact
            }
        }
    }

    /// Returns the last transaction that the member has logged, as far as the hard state and `clean` show that. Callers use it
    /// to tell the user what was given up. A void hard state counts too, because the member did log that much at some time.
    pub(crate) fn logged(&self) -> Zxid {
        let recorded = match &self.record {
            RecordedState::Found(found) => found.hard_state.durable,
            RecordedState::Absent | RecordedState::Unreadable => Zxid::ZERO,
        };
        recorded.max(self.clean.unwrap_or_default())
    }

    /// For a damaged member, returns the position that it may have acknowledged, and the hard state for its log repair or
    /// resync. B in the example at the top gets 1/5: it lacks the data, but can still refuse its vote to C at 1/4.
    ///
    /// `last_intact` is the highest zxid in its files, also behind damage. Returns `None` without a valid hard state.
    ///
    /// This function stores nothing. The returned hard state has the stage `AwaitsResync`, which a later start takes as exact,
    /// even if the position is only `AtLeast`. The two callers that store it must first close that gap:
    ///
    /// - A resync (`record_required_position`) stores it only if the position is `Exactly`, or if the core passes a position that it
    ///   has learned from all other voters.
    /// - A log repair (`begin_log_repair`) stores it unchecked. It relies on the core, which begins a
    ///   repair with `AtLeast` only after all other voters have reported no higher position (`AckedBound::Own` in
    ///   `peer/log_repair.rs`).
    pub(crate) fn required_position(&self, last_intact: Option<Zxid>) -> Option<(LastAcked, HardState)> {
        let found = self.valid_hard_state(last_intact.unwrap_or_default())?;
        let is_exact = self.is_exact(&found);
        // If intact records reach the recorded zxid, the last of them counts as the end, even if the hard state may lag. A power cut
        // takes nothing that was fsynced, and nothing shows damage to the end of the log. A start trusts an intact log on the same
        // evidence, and with the same limit: it misses damage that has hit only the records beyond the recorded zxid.
        let log_reaches_hard_state = found.is_first
            && !found.is_copied
            && last_intact >= Some(found.hard_state.durable)
            && !matches!(found.hard_state.stage, HardStateStage::Unverified { .. });

        let mut hard_state = found.hard_state;
        // `required_epoch` has a meaning only in this stage.
        if hard_state.stage != HardStateStage::AwaitsResync {
            hard_state.required_epoch = None;
        }

        // The log can be ahead of the hard state after a power cut. A transaction that was cut (case 5) does not count.
        let log_end = last_intact.filter(|zxid| !hard_state.has_dropped(*zxid)).unwrap_or_default();
        // The stage `AwaitsResync` keeps the position exact after a reboot.
        hard_state.stage = HardStateStage::AwaitsResync;
        hard_state.durable = hard_state.durable.max(log_end);

        let last_acked = if is_exact || log_reaches_hard_state {
            LastAcked::Exactly(hard_state.last_acked())
        } else {
            LastAcked::AtLeast(hard_state.last_acked())
        };
        Some((last_acked, hard_state))
    }
}

#[cfg(test)]
mod tests;
