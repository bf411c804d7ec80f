//! Damage at rest: a disk changes files that were durable.
//!
//! The server's guarantee is the oracle. If each acknowledged write has one intact copy, none is lost, and the ensemble
//! serves again without an operator. So damage strikes only where such a copy remains, and no other oracle is relaxed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use zk_core::tree::{DataTree, TreeBuilder};
use zk_jute::Zxid;

use super::World;
use crate::clock::MS;
use crate::event::Event;
use crate::log_records::records;
use crate::oracle::ledger::Ledger;
use crate::storage::{ACCEPTED_EPOCH, CURRENT_EPOCH, DATA_DIR, store_config};
use crate::wrong_tree::{with_node, without_node};

/// Bytes that a zeroed block takes. Files are small here.
const BLOCK: usize = 64;
/// Bytes that a read error takes.
const SECTOR: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Harm {
    FlippedBit,
    ZeroedBlock,
    Cut,
    Deletion,
    StaleCopy,
    ReadError,
    /// A file with a number gets a much higher one.
    AddedDigits,
}

const HARMS: [Harm; 6] =
    [Harm::FlippedBit, Harm::ZeroedBlock, Harm::Cut, Harm::Deletion, Harm::StaleCopy, Harm::ReadError];

impl World {
    pub(super) fn next_damage(&mut self) {
        if self.options.damage {
            let delay = self.damage_prng.between(100, 1_000) * MS;
            self.event_queue.after(delay, Event::Damage);
        }
    }

    /// Damages one member at a time, beside all other faults. It runs on, or its process ends first.
    pub(super) fn random_damage(&mut self) {
        if !self.faults_enabled {
            return;
        }
        self.next_damage();
        if self.options.all_logs {
            return self.damage_all_logs();
        }
        let id = self.damage_prng.between(1, self.nodes.len() as u64) as i64;
        if self.may_lose_a_copy() && self.is_at_rest(id) {
            if self.damage_prng.chance(500) {
                self.kill(id, 0);
            }
            self.damage(id);
        }
        for node in self.nodes.iter_mut().filter(|_| self.damage_prng.chance(500)) {
            let read = |path: String| Some((path.clone(), node.disk.durable_bytes(&path)?));
            node.damage.earlier = node.disk.paths().into_iter().filter_map(read).collect();
        }
    }

    /// All processes end, and any number of disks is damaged. The voter with the newest history stays intact, and starts last.
    pub(super) fn damage_many(&mut self) {
        if self.options.damage && self.options.all_logs {
            return self.damage_all_logs();
        }
        if !self.options.damage || !self.may_lose_a_copy() || self.damage_prng.chance(400) {
            return;
        }
        let history = |id: &i64| {
            let ledger = self.oracles.ledgers.get(id);
            ledger.map(|ledger| (ledger.current, ledger.durable_last())).unwrap_or_default()
        };
        let voters = self.oracles.committed.voters();
        let Some(intact) = voters.iter().copied().max_by_key(history) else { return };
        // A cut or an installation that has failed half way leaves the history of a member open.
        if self.oracles.ledgers.values().any(|ledger| ledger.unfinished.is_some()) {
            return;
        }
        // See `may_move`.
        let java = self.options.java_like;
        for id in java.into_iter().chain(self.options.machines().filter(|id| Some(*id) != java)) {
            let strikes = id != intact && self.is_at_rest(id) && self.damage_prng.chance(900);
            self.kill(id, 0);
            if strikes {
                self.damage(id);
            }
        }
        self.node_mut(intact).late = self.now() + self.damage_prng.below(1_500) * MS;
        self.counters.outages += 1;
    }

    /// All processes end, and the logs of all voters are damaged. Each transaction keeps an intact record somewhere.
    fn damage_all_logs(&mut self) {
        let voters = self.oracles.committed.voters().to_vec();
        if !self.may_lose_a_copy() || !voters.iter().all(|id| self.is_at_rest(*id)) {
            return;
        }
        self.options.machines().for_each(|id| self.kill(id, 0));
        let mut logs = Vec::new();
        for id in voters {
            if !self.let_a_second_pass(id) {
                return;
            }
            let disk = &self.node(id).disk;
            let paths = disk
                .paths()
                .into_iter()
                .filter(|path| path.starts_with(&format!("{DATA_DIR}/version-2/log.")));
            logs.extend(
                paths
                    .rev()
                    .enumerate()
                    .filter_map(|(age, path)| Some((age, id, disk.durable_bytes(&path)?, path))),
            );
        }
        let mut copies = BTreeMap::<Zxid, usize>::new();
        for (zxid, _) in logs.iter().flat_map(|(_, _, bytes, _)| records(bytes)) {
            *copies.entry(zxid).or_default() += 1;
        }
        logs.sort();
        for (_, id, intact, path) in logs.into_iter().filter(|(age, ..)| *age < 3) {
            let (harm, at, bytes) = self.draw_harm(id, &path);
            let is_hit = |record: &Range<usize>| match harm {
                Harm::Deletion => true,
                Harm::ReadError => {
                    (record.start / SECTOR..record.end.div_ceil(SECTOR)).contains(&(at / SECTOR))
                }
                _ => bytes.get(record.clone()) != intact.get(record.clone()),
            };
            let hit: Vec<Zxid> =
                records(&intact).filter(|(_, record)| is_hit(record)).map(|(zxid, _)| zxid).collect();
            if harm != Harm::StaleCopy && hit.iter().all(|zxid| copies[zxid] > 1) {
                hit.iter().for_each(|zxid| *copies.entry(*zxid).or_default() -= 1);
                self.do_harm(id, &path, (harm, at, bytes));
            }
        }
        self.counters.outages += u64::from(self.nodes.iter().filter(|node| node.damage.struck).count() > 1);
    }

    /// The damage comes more than a second after the last write, so the hard state is durable. Now and then the files of a
    /// stopped member are copied meanwhile.
    /// Returns false if another fault has kept the hard state from the disk.
    fn let_a_second_pass(&mut self, id: i64) -> bool {
        let synced = zk_store::sync_hard_state(&self.node(id).disk, &zk_store::StoreConfig::new(DATA_DIR));
        if self.power_cut_if_dark(id) || synced.is_err() {
            return false;
        }
        let disk = &self.node(id).disk;
        disk.write_back();
        if self.may_move(id) && (self.now() / MS + id.unsigned_abs()).is_multiple_of(2) {
            disk.copy_files();
            self.node_mut(id).damage.looks_copied = true;
            self.note(&format!("the files of {id} are copied"));
        }
        true
    }

    /// A copy need not keep a write that was never committed, so only the files of a stopped member without one move. A
    /// short copy needs the acknowledged positions of all voters, and a damaged Java server
    /// reports none. A quorum of short copies is a restore, which
    /// [`crate::admin`] plays.
    fn may_move(&self, id: i64) -> bool {
        let committed = self.oracles.committed.last();
        let is_committed =
            |ledger: &Ledger| ledger.last().epoch() == committed.epoch() && ledger.last() <= committed;
        self.options.java_like.is_none_or(|java| java != id && !self.node(java).damage.struck)
            && !self.node(id).is_up()
            && self.nodes.iter().filter(|node| node.id != id && node.damage.looks_copied).count()
                < self.oracles.committed.voters().len() / 2
            && self.oracles.ledgers.get(&id).is_some_and(is_committed)
    }

    /// True if the member runs with files that it has read, and that no damage has struck yet.
    fn is_at_rest(&self, id: i64) -> bool {
        let node = self.node(id);
        let is_loaded = self.peer_status(id).is_some_and(|peer_status| peer_status.zxid_logged > Zxid::ZERO);
        let is_changing = self.oracles.ledgers.get(&id).is_some_and(|ledger| ledger.unfinished.is_some());
        is_loaded && !is_changing && !node.damage.struck && !node.disk.is_dark()
    }

    /// Writes the newest snapshot again with another tree, and with that tree's digest.
    pub(crate) fn falsify_snapshot(
        &mut self,
        id: i64,
        change: impl Fn(&DataTree) -> Result<DataTree, String>,
    ) -> Result<(), String> {
        let (path, zxid) = self.newest_snapshot(id).ok_or("there is no snapshot")?;
        let (disk, mut builder, mut bytes) = (self.node(id).disk.clone(), TreeBuilder::new(), Vec::new());
        let intact = disk.durable_bytes(&path).unwrap_or_default();
        let tail = zk_store::read_snapshot(&intact[..], Path::new(&path), &mut builder)
            .map_err(|error| error.to_string())?;
        let tree = change(&builder.finish(tail, zxid)?)?;
        zk_store::stream_snapshot(&tree, zxid, &mut |chunk| std::io::Write::write_all(&mut bytes, chunk))
            .map_err(|error| error.to_string())?;
        disk.overwrite(&path, &bytes);
        self.note(&format!("damage WrongTree {id} {path}"));
        let damage = &mut self.node_mut(id).damage;
        (damage.struck, damage.is_open, damage.has_wrong_snapshot) = (true, true, true);
        self.counters.wrong_trees += 1;
        Ok(())
    }

    fn newest_snapshot(&self, id: i64) -> Option<(String, Zxid)> {
        let named = |path: String| {
            let zxid =
                i64::from_str_radix(path.strip_prefix(DATA_DIR)?.strip_prefix("/version-2/snapshot.")?, 16)
                    .ok()?;
            Some((path, Zxid(zxid)))
        };
        self.node(id).disk.paths().into_iter().filter_map(named).max_by_key(|(_, zxid)| *zxid)
    }

    /// No file precedes a snapshot that came from a leader, so only its fingerprint can show that it has changed. No two members get
    /// the same wrong tree: a quorum of equal trees is right by definition.
    fn make_tree_wrong(&mut self, id: i64) {
        let received = self.oracles.ledgers.get(&id).map_or(Zxid::ZERO, |ledger| ledger.received);
        let noted = zk_store::read_lineage(&self.node(id).disk, &store_config(&self.options)).snapshots;
        if self.newest_snapshot(id).is_none_or(|(_, zxid)| zxid <= received && !noted.contains_key(&zxid)) {
            return;
        }
        let choice = self.damage_prng.below(1 << 16) as usize;
        let is_first = !self.nodes.iter().any(|node| node.damage.has_wrong_snapshot);
        let lose = |tree: &DataTree| {
            if !is_first {
                return with_node(tree, &format!("/only-at-{id}"));
            }
            let mut paths = Vec::new();
            tree.walk("/", |path, _| {
                paths.extend((path != "/" && !path.starts_with("/zookeeper")).then(|| path.to_owned()));
                true
            });
            without_node(tree, paths.get(choice % paths.len().max(1)).ok_or("the tree is empty")?)
        };
        if let Err(why) = self.falsify_snapshot(id, lose) {
            self.note(&format!("no wrong tree at {id}: {why}"));
        }
    }

    fn damage(&mut self, id: i64) {
        let disk = self.node(id).disk.clone();
        if !self.let_a_second_pass(id) {
            return;
        }
        if self.options.wrong_trees && self.damage_prng.chance(800) {
            return self.make_tree_wrong(id);
        }
        let mut files = disk.paths();
        files.retain(|path| path.starts_with(&format!("{DATA_DIR}/version-2/")) && !path.contains("/."));
        // Most files are old, and a start needs the last logs and the epochs.
        let logs: Vec<&String> = files.iter().filter(|path| path.contains("/log.")).rev().collect();
        let needed = match self.damage_prng.below(10) {
            0..3 => logs.first().copied(),
            3..5 => logs.get(1).copied(),
            5..7 => files.iter().find(|path| *path == CURRENT_EPOCH),
            _ => None,
        };
        let Some(path) = needed.or_else(|| self.damage_prng.pick(&files)).cloned() else { return };
        let harm = self.draw_harm(id, &path);
        self.do_harm(id, &path, harm);
    }

    /// Returns a harm, its place, and the bytes of the file after it.
    fn draw_harm(&mut self, id: i64, path: &str) -> (Harm, usize, Vec<u8>) {
        let mut bytes = self.node(id).disk.durable_bytes(path).unwrap_or_default();
        let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let at = self.damage_prng.below(used.max(1) as u64) as usize;
        let harm = *self.damage_prng.pick(&HARMS).unwrap_or(&Harm::Cut);
        // A zeroed block would leave as little of an epoch file as a cut does.
        let is_epoch_file = [ACCEPTED_EPOCH, CURRENT_EPOCH].contains(&path);
        let harm = if is_epoch_file && harm == Harm::ZeroedBlock { Harm::AddedDigits } else { harm };
        match harm {
            Harm::AddedDigits => bytes.extend(b"7654321"),
            Harm::FlippedBit => {
                bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << self.damage_prng.below(8))
            }
            Harm::ZeroedBlock => {
                bytes.iter_mut().skip(at - at % BLOCK).take(BLOCK).for_each(|byte| *byte = 0)
            }
            Harm::Cut => bytes.truncate(at),
            Harm::StaleCopy => bytes = self.node(id).damage.earlier.get(path).cloned().unwrap_or_default(),
            Harm::Deletion | Harm::ReadError => {}
        }
        (harm, at, bytes)
    }

    fn do_harm(&mut self, id: i64, path: &str, (harm, at, bytes): (Harm, usize, Vec<u8>)) {
        let disk = self.node(id).disk.clone();
        match harm {
            Harm::Deletion => disk.delete(path),
            Harm::ReadError => disk.make_unreadable(path, at),
            _ => disk.overwrite(path, &bytes),
        }
        self.note(&format!("damage {harm:?} {id} {path} at {at}"));
        // If the volume of logs is restored to an older state, so is the first copy of the hard state.
        let record = format!("{DATA_DIR}/version-2/promises");
        if harm == Harm::StaleCopy
            && path.contains("/log.")
            && self.may_move(id)
            && let Some(earlier) = self.node(id).damage.earlier.get(&record)
        {
            disk.overwrite(&record, earlier);
            self.node_mut(id).damage.looks_copied = true;
            self.note(&format!("damage {harm:?} {id} {record}"));
        }
        let damage = &mut self.node_mut(id).damage;
        (damage.struck, damage.is_open) = (true, true);
        damage.file = Some((path.to_owned(), disk.durable_bytes(path)));
        self.counters.damages += 1;
    }
}
