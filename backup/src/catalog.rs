//! The backups of one ensemble in their order, as far as listings and manifests tell.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use zk_member_api::Zxid;

use crate::format::{
    BackupExtent, BackupFile, BackupManifest, BackupRank, EndMarker, FolderDescription, FolderName,
    Verification,
};
use crate::mutants::Mutant;
use crate::ports::StoredObject;
use crate::time::{STEP_BACK_MAX, Time};

/// How far the name of a backup in format 1 may be ahead of the store's clock.
const NAME_AHEAD_MAX: Duration = Duration::from_secs(5);

/// What one folder contains.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackupFolder {
    pub(crate) description: FolderDescription,
    pub(crate) snapshot: Option<StoredObject>,
    /// The first zxid and the size of each segment, in order.
    pub(crate) segments: Vec<(Zxid, u64)>,
    pub(crate) links: Vec<(Zxid, Zxid)>,
    pub(crate) markers: Vec<EndMarker>,
    /// Markers that stay, because the next transaction has an earlier time.
    pub(crate) holds: Vec<EndMarker>,
    /// When it last got data or a marker, by the clock of the store.
    pub(crate) modified: Time,
    pub(crate) check_numbers: Vec<u64>,
    pub(crate) check: Option<Arc<Verification>>,
    /// The first and the last transaction. They are read only if no manifest of the present format describes the folder.
    pub(crate) first_write: Option<Time>,
    pub(crate) last_write: Option<EndMarker>,
}

impl BackupFolder {
    pub(crate) fn of(name: FolderName, objects: Vec<StoredObject>) -> Self {
        let mut folder = Self::default();
        for object in objects {
            let file = BackupFile::read(&object.name);
            if !matches!(file, Some(BackupFile::Check(_))) {
                folder.modified = folder.modified.max(object.modified);
            }
            match file {
                Some(BackupFile::Snapshot(zxid)) if zxid == name.zxid => folder.snapshot = Some(object),
                Some(BackupFile::Segment(first)) => folder.segments.push((first, object.bytes)),
                Some(BackupFile::Link(before, first)) => folder.links.push((before, first)),
                Some(BackupFile::End(marker)) => folder.markers.push(marker),
                Some(BackupFile::Hold(marker)) => folder.holds.push(marker),
                Some(BackupFile::Check(number)) => folder.check_numbers.push(number),
                _ => {}
            }
        }
        folder.segments.sort_unstable();
        // A paused agent may add the end of an epoch that `kubectl zk recover` has dropped. The history went on without it.
        for (before, next) in &folder.links {
            if folder.segments.iter().any(|(first, _)| first == next) {
                folder.segments.retain(|(first, _)| first <= before || first.epoch() != before.epoch());
            }
        }
        folder.check_numbers.sort_unstable();
        folder
    }

    pub(crate) const fn manifest(&self) -> Option<&BackupManifest> {
        if let FolderDescription::Current(manifest) = &self.description { Some(manifest) } else { None }
    }

    pub(crate) fn last_segment(&self) -> Option<Zxid> {
        self.segments.last().map(|(first, _)| *first)
    }

    pub(crate) fn extent(&self) -> BackupExtent {
        self.extent_to(self.last_segment().unwrap_or_default())
    }

    fn extent_to(&self, last_segment: Zxid) -> BackupExtent {
        let segments =
            self.segments.iter().filter(|(first, _)| *first <= last_segment).map(|(_, bytes)| *bytes);
        let sizes = self.snapshot.iter().map(|snapshot| snapshot.bytes).chain(segments);
        let (objects, bytes) =
            sizes.fold((0, 0_u64), |(count, sum), size| (count + 1, sum.saturating_add(size)));
        let described = matches!(self.description, FolderDescription::Current(_) | FolderDescription::Old(_));
        BackupExtent { last_piece: last_segment, objects: objects + usize::from(described), bytes }
    }

    /// Whether the objects that `extent` counted are as they were.
    pub(crate) fn still_has(&self, extent: BackupExtent) -> bool {
        self.extent_to(extent.last_piece) == extent
    }
}

/// A folder that is a *backup*, or was one. It has a snapshot, a manifest that describes it, and segments.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    pub(crate) name: FolderName,
    pub(crate) rank: BackupRank,
    /// The rank in the name of its index object, if it has one.
    pub(crate) indexed: Option<BackupRank>,
    pub(crate) folder: Arc<BackupFolder>,
}

impl std::ops::Deref for Backup {
    type Target = BackupFolder;

    fn deref(&self) -> &BackupFolder {
        &self.folder
    }
}

/// Sorts backups from the oldest to the newest.
pub(crate) type BackupOrder = (BackupRank, Zxid, FolderName);

impl Backup {
    pub(crate) const fn order(&self) -> BackupOrder {
        (self.rank, self.name.zxid, self.name)
    }

    /// Only its index object is left, or a segment that an agent wrote while the folder was deleted.
    pub(crate) fn is_deleted(&self) -> bool {
        self.snapshot.is_none() && matches!(self.description, FolderDescription::Absent)
    }

    /// What is wrong with it, as far as it is known.
    pub(crate) fn damage(&self) -> Option<String> {
        match &self.description {
            _ if self.is_deleted() => Some(format!("backup {} was deleted", self.name)),
            FolderDescription::Absent => Some(format!("{}/backup.json is missing", self.name)),
            FolderDescription::Damaged(why)
            | FolderDescription::Unreadable(why)
            | FolderDescription::Foreign(why) => Some(why.clone()),
            FolderDescription::Current(_) | FolderDescription::Old(_) => self.check.as_ref()?.damage.clone(),
        }
    }

    /// The digest of its snapshot.
    pub(crate) fn digest(&self) -> Option<i64> {
        self.manifest().map(|manifest| manifest.digest).or_else(|| Some(self.check.as_ref()?.start?.0.digest))
    }

    /// A time after which the snapshot has no write. The name is no proof of that.
    pub(crate) fn proven_from(&self) -> Option<Time> {
        match self.manifest() {
            Some(manifest) if Mutant::AgentClockDatesSnapshots.is_on() => Some(manifest.agent_time),
            Some(manifest) => Some(manifest.from),
            None => self.first_write,
        }
    }

    /// The first time that a restore may take from this snapshot.
    pub(crate) fn from(&self) -> Time {
        match (self.proven_from(), self.manifest()) {
            (Some(from), Some(_)) => from,
            (from, _) => from.map_or(self.name.time, |from| from.min(self.name.time)),
        }
    }

    pub(crate) fn taken(&self) -> Time {
        self.manifest().map_or(self.name.time, |manifest| manifest.taken)
    }

    /// The last zxid that it is known to have had.
    pub(crate) fn end(&self) -> Zxid {
        let marked = self.markers.iter().chain(&self.last_write).map(|marker| marker.zxid);
        marked.chain(self.last_segment()).fold(self.name.zxid, Zxid::max)
    }

    /// The last zxid that it, or the backup before it, is known to have had.
    pub(crate) fn known_end(&self) -> Zxid {
        self.manifest()
            .and_then(|manifest| manifest.previous_end)
            .map_or(self.end(), |before| before.max(self.end()))
    }

    /// Times up to which its transactions are known to be all. Format 1 has no markers: without a segment, the name of the backup
    /// counts if the clock of the store agrees.
    pub(crate) fn completeness_markers(&self) -> impl Iterator<Item = EndMarker> {
        let by_name = matches!(self.description, FolderDescription::Old(_))
            && self.segments.is_empty()
            && self.markers.is_empty();
        let agreed = self
            .snapshot
            .as_ref()
            .is_some_and(|snapshot| self.name.time <= snapshot.modified + NAME_AHEAD_MAX);
        let named = (by_name && agreed).then_some(EndMarker { zxid: self.name.zxid, until: self.name.time });
        self.markers.iter().copied().chain(self.last_write).chain(named)
    }

    /// Whether an older history may have later times than this backup.
    pub(crate) fn may_be_set_back(&self) -> bool {
        self.manifest()
            .map_or(!matches!(self.description, FolderDescription::Old(_)), |manifest| manifest.set_back)
    }

    pub(crate) fn gap(&self) -> Option<&str> {
        match &self.description {
            FolderDescription::Current(manifest) => manifest.gap.as_deref(),
            FolderDescription::Old(manifest) => manifest.gap.as_deref(),
            _ => None,
        }
    }

    pub(crate) fn request(&self) -> Option<&str> {
        match &self.description {
            FolderDescription::Current(manifest) => manifest.request.as_deref(),
            FolderDescription::Old(manifest) => manifest.request.as_deref(),
            _ => None,
        }
    }
}

/// The *catalog*: all folders of an ensemble in the store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    /// The oldest first.
    pub(crate) backups: Vec<Backup>,
    /// Folders of snapshots that have not become backups.
    pub(crate) drafts: Vec<FolderName>,
    /// Folders of another ensemble or of a later format, each with the reason. Nothing uses or deletes them.
    pub(crate) foreign: BTreeMap<FolderName, String>,
}

impl Catalog {
    pub(crate) fn new(
        folders: &BTreeMap<FolderName, Arc<BackupFolder>>,
        index: &BTreeMap<FolderName, BackupRank>,
    ) -> Self {
        let previous = |manifest: &BackupManifest| {
            let history = manifest.rank.history.saturating_sub(manifest.gap.is_some().into());
            Some((manifest.previous?, BackupRank { history, number: manifest.rank.number.saturating_sub(1) }))
        };
        let named: BTreeMap<FolderName, BackupRank> =
            folders.values().filter_map(|folder| previous(folder.manifest()?)).collect();
        let names: BTreeSet<FolderName> = folders.keys().chain(index.keys()).copied().collect();
        let (mut catalog, mut before, mut old, mut since) =
            (Self::default(), BackupRank::default(), BackupRank::default(), None);
        for name in names {
            let (folder, indexed) =
                (folders.get(&name).cloned().unwrap_or_default(), index.get(&name).copied());
            let used = indexed.is_some()
                || named.contains_key(&name)
                || !folder.segments.is_empty()
                || !folder.markers.is_empty();
            if matches!(folder.description, FolderDescription::Absent)
                && (!used || Mutant::LostManifestHidesBackup.is_on())
            {
                catalog.drafts.push(name);
                continue;
            }
            let rank = match &folder.description {
                FolderDescription::Foreign(why) => {
                    catalog.foreign.insert(name, why.clone());
                    continue;
                }
                FolderDescription::Current(manifest) => manifest.rank,
                // Names of format 1 only grow, so they give the order.
                FolderDescription::Old(manifest) if since.replace(manifest.since) != Some(manifest.since) => {
                    let second = u64::try_from(manifest.since.min(name.time).0 / 1000).unwrap_or_default();
                    old.history = second.max(old.history.saturating_add(1));
                    old
                }
                FolderDescription::Old(_) => old,
                // An agent that was paused may write a segment into a folder that retention has deleted.
                _ if indexed.is_none() && folder.snapshot.is_none() && !index.is_empty() => {
                    BackupRank::default()
                }
                _ => {
                    // Without any record, it continues the backup before it, unless its zxid is lower.
                    let continues = catalog.backups.last().is_none_or(|last| last.name.zxid <= name.zxid);
                    indexed.or(named.get(&name).copied()).unwrap_or(if continues { before } else { old })
                }
            };
            before = rank;
            catalog.backups.push(Backup { name, rank, indexed, folder });
        }
        // A manifest of format 1 has no checksum. A wrong bit must not move it after the backup that an upgrade has indexed.
        let mut latest = None;
        for backup in catalog.backups.iter_mut().rev().filter(|backup| backup.manifest().is_none()) {
            if matches!(backup.description, FolderDescription::Old(_)) {
                latest = backup.indexed.or(named.get(&backup.name).copied()).or(latest);
                backup.rank = latest.map_or(backup.rank, |latest| latest.min(backup.rank));
            } else if let Some(indexed) = backup.indexed.filter(|indexed| indexed.number == 0) {
                latest = Some(indexed);
            }
        }
        catalog.backups.sort_by_key(Backup::order);
        catalog
    }

    /// The *head*: the newest backup, and the only one that grows. It has *ended* if the members'
    /// transactions cannot continue it, for example because no member has the next one any more. The next
    /// backup then begins a new history.
    pub(crate) fn head(&self) -> Option<&Backup> {
        self.backups.last()
    }

    pub(crate) fn get(&self, name: FolderName) -> Option<&Backup> {
        self.backups.iter().rfind(|backup| backup.name == name)
    }

    /// Runs of backups that continue each other, the oldest first. None is empty.
    pub(crate) fn histories(&self) -> impl DoubleEndedIterator<Item = &[Backup]> {
        self.backups.chunk_by(|one, next| one.rank.history == next.rank.history)
    }

    /// The history of a backup, and its place there.
    pub(crate) fn locate(&self, name: FolderName) -> Option<(&[Backup], usize)> {
        self.histories()
            .rev()
            .find_map(|history| Some((history, history.iter().position(|one| one.name == name)?)))
    }

    /// Why the newest folder cannot be used, if it is foreign.
    pub(crate) fn hidden_end(&self) -> Option<&String> {
        let (name, why) = self.foreign.last_key_value()?;
        self.head().is_none_or(|head| head.name < *name).then_some(why)
    }

    /// If the leader's clock was set back before `history` began: the last time that older histories have too.
    pub(crate) fn shared_until(&self, history: &[Backup]) -> Option<Time> {
        let first = history.first().filter(|first| first.may_be_set_back())?;
        let older = self.backups.iter().take_while(|backup| backup.rank.history < first.rank.history);
        older.filter_map(latest_time).max().filter(|until| *until > first.from() + STEP_BACK_MAX)
    }
}

/// The latest time that the leader's clock showed during a backup.
pub(crate) fn latest_time(backup: &Backup) -> Option<Time> {
    let marked = backup.markers.iter().chain(&backup.last_write).map(|marker| marker.until);
    marked.chain(backup.manifest().map(|manifest| manifest.from)).max()
}
