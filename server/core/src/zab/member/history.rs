//! When a member names its history, begins a branch, and records the voters and the place with which it serves.
//!
//! A leader and its learners store the [`HistoryRecord`] before they enter an epoch. So a member that may have acknowledged anything
//! in that epoch knows its branch and its voters after each crash.

use sha2::{Digest as _, Sha256};
use zk_jute::Zxid;
use zk_jute::history::{HistoryRecord, Place};
use zk_jute::txn::Txn;

use super::{Ctx, MemberState};
use crate::admin_actions::Marker;
use crate::config::{HostPort, QuorumVerifier};
use crate::effect::{Observation, PersistOp};
use crate::mutants::{mutant, mutate};
use crate::recovery::history_summary::Content;

const FILES_OF_A_MEMBER: &str = "these files come from a member of an ensemble, and this server runs standalone. If that is a mistake, stop it \
     and put the server.N lines back: the ensemble will not have the writes that it accepts";

const fn may_store(txn: &Txn) -> bool {
    !matches!(txn, Txn::CreateSession { .. } | Txn::CloseSession { .. } | Txn::Error { .. })
}

fn place_at<'a>(addresses: impl Iterator<Item = &'a HostPort>) -> Place {
    // Many ensembles have a wildcard in the line of the member itself.
    let addresses = addresses.filter(|address| !address.is_wildcard());
    Place {
        addresses: addresses.map(|address| crc32fast::hash(address.to_string().as_bytes())).collect(),
        ..Place::default()
    }
}

impl MemberState {
    /// Where this member runs now.
    pub(crate) fn place(&self) -> Place {
        let ensemble_ids = self.config.ensemble_ids.iter().map(|id| crc32fast::hash(id.as_bytes())).collect();
        Place { ensemble_ids, ..place_at(self.members.committed.quorum_addresses()) }
    }

    pub(crate) fn content(&self) -> Content {
        let tree = self.applied_tree();
        if tree.has_data() || self.journal.unapplied().any(|logged| may_store(&logged.txn)) {
            Content::Data
        } else if tree.has_had_znodes() {
            Content::Emptied
        } else {
            Content::Untouched
        }
    }

    /// See [`crate::recovery::history_summary::Summary::birthmark`]. A young history may have all its znodes in the end of the log,
    /// which a load leaves out of the tree.
    pub(crate) fn birthmark(&self) -> u64 {
        let first_logged = || {
            self.journal
                .unapplied()
                .find(|logged| may_store(&logged.txn))
                .map(|it| (it.header.zxid.0, it.header.time))
        };
        let birth = self.applied_tree().first_birth().or_else(first_logged);
        birth.map_or(0, |(zxid, time)| (zxid.rotate_left(32) ^ time).cast_unsigned())
    }

    /// True if these files have never served with the listed voters. The member may then stand in for a host that has acknowledged
    /// writes, or the other voters may have the data that counts. So it is in the position of a member with a new disk.
    pub(crate) fn is_new_here(&self) -> bool {
        let record = self.lineage_tracker.record();
        let Some(last_voters) = record.voter_sets.last() else {
            // Without a record, only the epoch tells a standalone server from a member.
            let was_standalone = !record.branches.is_empty() || self.epochs.current == zk_jute::Epoch::ZERO;
            return was_standalone || self.lineage_tracker.is_detached();
        };

        // A start script has let this host lead alone before it knew the others.
        let is_written = !self.members.committed.is_from_reconfig();
        let has_led_alone = is_written
            && !self.quorum.is_quorum_of_committed(last_voters.weighted())
            && self.content() != Content::Data;
        // A disk may have been cloned for a new member. An observer that becomes a voter was on its own list.
        let own_addresses =
            self.members.committed.line(self.my_id()).into_iter().flat_map(|line| &line.quorum);
        let is_clone = is_written
            && !last_voters.voters.contains_key(&self.my_id())
            && !record.place.fits(&place_at(own_addresses));
        has_led_alone || is_clone || !record.place.fits(&self.place())
    }

    /// Makes the quorums those of the present members. If a person has written another list than that of the last leader, they
    /// depend on the former voters too. A `reconfig` needs no such care, because quorums of both lists have committed it.
    pub(crate) fn renew_quorum(&mut self) {
        let is_written = self.config.membership.is_some() && !self.members.committed.is_from_reconfig();
        let heeds_former = is_written && !self.waives_former_voters;
        mutate!(mutant!("written_list_forgets_former_voters") => heeds_former = false);

        let former = if heeds_former { self.lineage_tracker.record().voter_sets.as_slice() } else { &[] };
        self.quorum = QuorumVerifier::of(&self.members).after(former);
    }

    /// A person lets the listed voters go on without the former ones.
    pub(crate) fn waive_former_voters(&mut self) {
        self.waives_former_voters = true;
        self.renew_quorum();
    }

    /// A `reconfig` has put the committed voters in force.
    pub(super) fn record_reconfigured_voters(&mut self) {
        let record = self.lineage_tracker.record();
        // A member that has only heard of the change must not look as if it had served here.
        if !record.voter_sets.is_empty() {
            let record =
                HistoryRecord { voter_sets: vec![self.members.committed.voter_set()], ..record.clone() };
            self.lineage_tracker.set_record(record, self.my_id());
        }
    }

    /// Takes over the record of a leader, whose history this member gets.
    pub(crate) fn set_history_record(&mut self, record: HistoryRecord) {
        self.lineage_tracker.set_heard([]);
        self.lineage_tracker.set_record(HistoryRecord { place: self.place(), ..record }, self.my_id());
        self.renew_quorum();
    }
}

impl Ctx<'_> {
    /// A leader is about to enter its epoch. `is_decided`: a member of its quorum goes on although others may have more.
    pub(crate) fn lead_history(&mut self, is_decided: bool) {
        let mut record = self.member.lineage_tracker.record().clone();
        let last = self.member.journal.durable();

        // All hosts from one machine image have the name that its server got at a trial start.
        if last == Zxid::ZERO && record.voter_sets.is_empty() {
            record = HistoryRecord::default();
        }

        // Half of four voters have each commit, so they may go on under a new list. But so may the other half, under another one.
        let voters = self.member.members.committed.voter_set();
        let is_written = !self.member.members.committed.is_from_reconfig();
        let may_have_twin =
            is_written && record.voter_sets.iter().any(|former| *former != voters && former.may_tie());
        mutate!(mutant!("both_halves_keep_the_name") => may_have_twin = false);
        if is_decided || may_have_twin || record.branches.is_empty() || self.member.is_new_here() {
            record.branch(self.new_branch_id(), last);
        }

        record.add_voters(voters);
        self.member.set_history_record(record);
        self.store_history_record();
    }

    /// A standalone server begins a branch at each start. It goes on in the epoch of its files, and cannot know whether a copy of
    /// them does the same.
    pub(crate) fn serve_history_alone(&mut self) {
        let (id, last) = (self.new_branch_id(), self.member.journal.durable());
        let tracker = &mut self.member.lineage_tracker;
        // A Java server records no voters, and its member cannot be told from a backup.
        let may_be_member =
            tracker.record() == &HistoryRecord::default() && !tracker.is_detached() && last.epoch().get() > 0;

        tracker.branch_alone(id, last);
        if may_be_member {
            self.observe(Observation::LogLine(FILES_OF_A_MEMBER.into()));
        }
    }

    /// The role serves, so its branch counts, and the former voters no longer do.
    pub(super) fn history_serves(&mut self) {
        self.member.waives_former_voters = false;
        self.member.lineage_tracker.set_heard([]);
        let mut record = self.member.lineage_tracker.record().clone();
        record.serves();
        if record != *self.member.lineage_tracker.record() {
            self.member.set_history_record(record);
        }

        self.member.renew_quorum();
        if self.member.lineage_tracker.has_unwritten_record() {
            self.record_lineage();
        }
    }

    /// Writes the record if it has changed. It is durable before the next disk operation.
    pub(crate) fn store_history_record(&mut self) {
        if let Some(lineage) = self.member.lineage_tracker.take_changed_record() {
            self.member.io.submit(PersistOp::Marker(Marker::DurableLineage(lineage)), self.out);
        }
    }

    /// The seed differs between processes, and the other numbers between the branches of one.
    fn new_branch_id(&self) -> u64 {
        let numbers = [
            self.member.config.seed,
            self.now.wall_ms.cast_unsigned(),
            self.member.epochs.accepted.get().into(),
        ];
        let hash = Sha256::digest(numbers.map(u64::to_be_bytes).concat());
        hash.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
    }
}
