//! Reads and writes the objects of one ensemble, and remembers what it has read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use zk_core::tree::DataTree;
use zk_jute::txn::LoggedTxn;
use zk_member_api::Zxid;
use zk_store::log_segment;

use crate::catalog::{Backup, BackupFolder, Catalog};
use crate::format::{
    BackupFile, BackupManifest, BackupRank, EndMarker, FolderDescription, FolderName, MANIFEST, TxnStamp,
    Verification, seal, unseal,
};
use crate::ports::{BackupError, Clock, SnapshotStream, Store, lasting};
use crate::time::STEP_BACK_MAX;

/// Folders that are read at a time.
const FOLDERS_AT_ONCE: usize = 8;
/// An object counts as unreadable when so many reads of it have failed in a row, over so much time.
const MAX_WAIT: (u32, Duration) = (3, Duration::from_secs(20));
/// Objects whose failed reads are counted.
const FAILING_MAX: usize = 65_536;

/// Which folders a scan reads again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScanDepth {
    /// Those that agents write to.
    Newest,
    All,
}

#[derive(Default)]
struct CachedFolder {
    folders: BTreeMap<FolderName, Arc<BackupFolder>>,
    index: BTreeMap<FolderName, BackupRank>,
    restores: u16,
}

/// The transactions of a segment, up to the first damage.
pub(crate) struct LogSegment {
    pub(crate) txns: Vec<LoggedTxn>,
    pub(crate) damage: Option<BackupError>,
}

/// The backups of one ensemble.
pub struct Archive<S, C> {
    pub(crate) store: Arc<S>,
    pub(crate) clock: Arc<C>,
    pub(crate) ensemble: String,
    pub(crate) uid: String,
    known: Mutex<CachedFolder>,
    max_wait: (u32, Duration),
    /// How often the read of an object has failed in a row, and since when.
    failing: Mutex<BTreeMap<String, (u32, Duration)>>,
}

impl<S: Store, C: Clock> Archive<S, C> {
    pub fn new(store: Arc<S>, clock: Arc<C>, ensemble: &str, uid: &str) -> Self {
        let (ensemble, uid) = (ensemble.to_owned(), uid.to_owned());
        Self {
            store,
            clock,
            ensemble,
            uid,
            known: Mutex::default(),
            max_wait: MAX_WAIT,
            failing: Mutex::default(),
        }
    }

    /// For a caller that makes only one attempt: an object that cannot be read counts as damage at once.
    #[must_use]
    pub fn impatient(self) -> Self {
        Self { max_wait: (0, Duration::ZERO), ..self }
    }

    pub fn uid(&self) -> &str {
        &self.uid
    }

    pub(crate) fn root(&self) -> String {
        format!("{}/{}", self.ensemble, self.uid)
    }

    /// The path of an entry right below the root.
    pub(crate) fn top(&self, entry: impl std::fmt::Display) -> String {
        format!("{}/{}/{entry}", self.ensemble, self.uid)
    }

    pub(crate) fn path(&self, name: FolderName, file: impl std::fmt::Display) -> String {
        format!("{}/{}/{name}/{file}", self.ensemble, self.uid)
    }

    /// What the last scan has found, with this agent's own changes since then.
    pub(crate) fn catalog(&self) -> Catalog {
        let known = self.known.lock();
        Catalog::new(&known.folders, &known.index)
    }

    pub(crate) async fn scan(&self, depth: ScanDepth) -> Result<Catalog, BackupError> {
        let (entries, before) = (self.store.list(&self.root()).await?, self.catalog());
        let listed: BTreeSet<FolderName> =
            entries.folders.iter().filter_map(|name| FolderName::read(name)).collect();
        let (mut index, mut restores) = (BTreeMap::new(), 0);
        for object in &entries.objects {
            match BackupFile::read(&object.name) {
                Some(BackupFile::Index(rank, name)) => drop(index.insert(name, rank)),
                Some(BackupFile::Restore(count)) => restores = restores.max(count),
                _ => {}
            }
        }
        let unchanged =
            before.backups.iter().rev().skip(1).filter(|old| depth == ScanDepth::Newest && !old.is_deleted());
        let mut unchanged: BTreeSet<FolderName> = unchanged.map(|backup| backup.name).collect();
        if depth == ScanDepth::Newest {
            unchanged.extend(self.leftover_folders(&before, &index));
        }
        // Folders that appeared since the listing began are read too, so that none is forgotten by mistake.
        let mut wanted: BTreeSet<FolderName> = self.known.lock().folders.keys().copied().collect();
        wanted.extend(&listed);
        wanted.retain(|name| !unchanged.contains(name) || !listed.contains(name));
        let read = stream::iter(wanted).map(async |name| Ok((name, self.read_folder(name, depth).await?)));
        // All are tried before the first error is returned, so that each counts towards its grace period.
        let read: Vec<Result<_, BackupError>> = read.buffered(FOLDERS_AT_ONCE).collect().await;
        let mut known = self.known.lock();
        for (name, folder) in read.into_iter().collect::<Result<Vec<_>, _>>()? {
            known.put(name, folder, listed.contains(&name));
        }
        (known.index, known.restores) = (index, restores);
        Ok(Catalog::new(&known.folders, &known.index))
    }

    /// The empty folders from before the newest backup. On Azure with a hierarchical namespace, each deleted backup leaves one.
    /// If an agent completes a backup in one after all, it gets an entry in `index`.
    fn leftover_folders(
        &self,
        catalog: &Catalog,
        index: &BTreeMap<FolderName, BackupRank>,
    ) -> Vec<FolderName> {
        let Some(head) = catalog.head() else { return Vec::new() };
        let known = self.known.lock();
        let earlier = known.folders.range(..head.name);
        earlier
            .filter(|(name, folder)| is_empty(folder) && !index.contains_key(name))
            .map(|(name, _)| *name)
            .collect()
    }

    /// Reads one folder again.
    pub(crate) async fn refresh(&self, name: FolderName) -> Result<Catalog, BackupError> {
        let folder = self.read_folder(name, ScanDepth::All).await?;
        self.known.lock().put(name, folder, false);
        Ok(self.catalog())
    }

    async fn read_folder(&self, name: FolderName, depth: ScanDepth) -> Result<BackupFolder, BackupError> {
        let objects = self.store.list(&self.top(name)).await?.objects;
        let has_manifest = objects.iter().any(|object| object.name == MANIFEST);
        let before = self.known.lock().folders.get(&name).cloned().unwrap_or_default();
        let mut folder = BackupFolder::of(name, objects);
        folder.description = match &before.description {
            _ if !has_manifest => FolderDescription::Absent,
            FolderDescription::Current(_) | FolderDescription::Old(_) if depth == ScanDepth::Newest => {
                before.description.clone()
            }
            _ => self.read_manifest(name).await?,
        };
        if let Some(number) =
            folder.check_numbers.last().filter(|number| Some(*number) > before.check_numbers.last())
        {
            let bytes = lasting(self.read(&self.path(name, BackupFile::Check(*number))).await)?.ok();
            folder.check = bytes.flatten().and_then(|bytes| unseal(&bytes)).map(Arc::new);
        }
        if let (None, Some((first, _)), Some(last)) =
            (folder.manifest(), folder.segments.first(), folder.last_segment())
        {
            (folder.first_write, folder.last_write) = (before.first_write, before.last_write);
            if folder.first_write.is_none() {
                folder.first_write =
                    self.segment(name, *first).await?.txns.first().map(|txn| TxnStamp::of(txn).time);
            }
            if folder.markers.iter().chain(&folder.last_write).all(|known| known.zxid < last) {
                let stamp = self.segment(name, last).await?.txns.last().map(TxnStamp::of);
                folder.last_write = stamp.map(|stamp| EndMarker { zxid: stamp.zxid, until: stamp.time });
            }
        }
        Ok(folder)
    }

    async fn read_manifest(&self, name: FolderName) -> Result<FolderDescription, BackupError> {
        let path = self.path(name, MANIFEST);
        match self.read(&path).await {
            Ok(bytes) => Ok(bytes.map_or(FolderDescription::Absent, |bytes| {
                FolderDescription::read(&path, &bytes, &self.uid)
            })),
            Err(BackupError::Broken(why)) => Ok(FolderDescription::Damaged(why)),
            Err(BackupError::Unreadable(why)) => Ok(FolderDescription::Unreadable(why)),
            Err(fault) => Err(fault),
        }
    }

    /// Turns a failure that lasts into [`BackupError::Unreadable`], so that one object never stops all work.
    fn patiently<T>(&self, path: &str, result: Result<T, BackupError>) -> Result<T, BackupError> {
        let (mut failing, now) = (self.failing.lock(), self.clock.elapsed());
        let Err(BackupError::Failed(why)) = result else {
            failing.remove(path);
            return result;
        };
        if failing.len() >= FAILING_MAX {
            failing.clear();
        }
        let (count, since) = failing.entry(path.to_owned()).or_insert((0, now));
        *count = count.saturating_add(1);
        let lasts = *count >= self.max_wait.0 && now.saturating_sub(*since) >= self.max_wait.1;
        Err(if lasts { BackupError::Unreadable(why) } else { BackupError::Failed(why) })
    }

    async fn read(&self, path: &str) -> Result<Option<Bytes>, BackupError> {
        self.patiently(path, self.store.read(path).await)
    }

    pub(crate) async fn snapshot(&self, name: FolderName) -> Result<DataTree, BackupError> {
        let path = self.path(name, BackupFile::Snapshot(name.zxid));
        let tree = self.patiently(&path, self.store.read_snapshot(&path, name.zxid).await)?;
        tree.ok_or_else(|| BackupError::Broken(format!("{path} is missing")))
    }

    /// # Errors
    /// Only [`BackupError::Failed`].
    pub(crate) async fn segment(&self, name: FolderName, first: Zxid) -> Result<LogSegment, BackupError> {
        let (path, mut txns) = (self.path(name, BackupFile::Segment(first)), Vec::new());
        let mut damage = match self.read(&path).await {
            Err(fault) if fault.is_transient() => return Err(fault),
            Err(fault) => Some(fault),
            Ok(None) => Some(BackupError::Broken(format!("{path} is missing"))),
            Ok(Some(bytes)) => log_segment::decode_into(&bytes, &mut txns)
                .err()
                .map(|why| BackupError::Broken(format!("{path}: {why}"))),
        };
        if txns.first().is_none_or(|txn| txn.zxid().0 != first.0) {
            txns.clear();
            damage.get_or_insert_with(|| BackupError::Broken(format!("{path} does not start with {first}")));
        }
        Ok(LogSegment { txns, damage })
    }

    fn change(&self, name: FolderName, change: impl FnOnce(&mut BackupFolder)) {
        if let Some(folder) = self.known.lock().folders.get_mut(&name) {
            change(Arc::make_mut(folder));
        }
    }

    pub(crate) async fn write_snapshot(
        &self,
        name: FolderName,
        parts: SnapshotStream,
    ) -> Result<(), BackupError> {
        self.store.upload(&self.path(name, BackupFile::Snapshot(name.zxid)), parts).await
    }

    /// False if the manifest may be that of another agent, or may not exist.
    pub(crate) async fn write_manifest(
        &self,
        name: FolderName,
        manifest: &BackupManifest,
    ) -> Result<bool, BackupError> {
        self.store.create(&self.path(name, MANIFEST), seal(manifest)).await
    }

    pub(crate) async fn write_index(&self, backup: &Backup) -> Result<(), BackupError> {
        self.store
            .create(&self.top(BackupFile::Index(backup.rank, backup.name)), Bytes::new())
            .await
            .map(drop)
    }

    /// Stores transactions that follow `before`. False if a segment with the same first zxid may exist.
    pub(crate) async fn write_segment(
        &self,
        name: FolderName,
        before: Zxid,
        txns: &[LoggedTxn],
    ) -> Result<bool, BackupError> {
        let Some(TxnStamp { zxid: first, time, .. }) = txns.first().map(TxnStamp::of) else {
            return Ok(true);
        };
        // After a slow commit, or a small step back of the leader's clock, only that marker keeps the transaction out of a
        // restore.
        let markers =
            self.known.lock().folders.get(&name).map(|folder| folder.markers.clone()).unwrap_or_default();
        if let Some(marker) = markers
            .into_iter()
            .filter(|marker| marker.zxid == before && marker.until > time + STEP_BACK_MAX)
            .max()
        {
            self.store.create(&self.path(name, BackupFile::Hold(marker)), Bytes::new()).await?;
        }
        if first.epoch() != before.epoch()
            && !self.store.create(&self.path(name, BackupFile::Link(before, first)), Bytes::new()).await?
        {
            let links = self.refresh(name).await?.get(name).map(|backup| backup.links.clone());
            if !links.is_some_and(|links| links.contains(&(before, first))) {
                return Ok(false);
            }
        }
        self.store
            .create(&self.path(name, BackupFile::Segment(first)), log_segment::encode(txns).into())
            .await
    }

    /// Stores a marker, and deletes those that it includes. If a deletion fails, the markers stay until retention deletes the
    /// folder.
    pub(crate) async fn write_marker(&self, backup: &Backup, marker: EndMarker) -> Result<(), BackupError> {
        if backup.markers.contains(&marker)
            || !self.store.create(&self.path(backup.name, BackupFile::End(marker)), Bytes::new()).await?
        {
            return Ok(());
        }
        self.change(backup.name, |folder| folder.markers.push(marker));
        for old in backup.markers.iter().filter(|old| old.zxid <= marker.zxid && old.until <= marker.until) {
            if self.store.delete(&self.path(backup.name, BackupFile::End(*old))).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    pub(crate) fn remember(&self, name: FolderName, check: Verification, stored_as: Option<u64>) {
        self.change(name, |folder| {
            folder.check = Some(Arc::new(check));
            folder.check_numbers.extend(stored_as);
        });
    }

    /// The check counts for this agent even if the store does not take it: retention needs checks while the store is full.
    pub(crate) async fn write_check(&self, backup: &Backup, check: Verification) {
        let number = backup.check_numbers.last().map_or(1, |last| last.saturating_add(1));
        let stored =
            self.store.create(&self.path(backup.name, BackupFile::Check(number)), seal(&check)).await
                == Ok(true);
        self.remember(backup.name, check, stored.then_some(number));
        for old in backup.check_numbers.iter().filter(|_| stored) {
            if self.store.delete(&self.path(backup.name, BackupFile::Check(*old))).await.is_err() {
                break;
            }
        }
    }

    /// Deletes a snapshot that has not become a backup. Another agent may complete it at this very moment. So the rest of the
    /// folder stays, and an older snapshot can stand in.
    pub(crate) async fn delete_draft(&self, name: FolderName) -> Result<(), BackupError> {
        let catalog = self.refresh(name).await?;
        if catalog.get(name).is_some() || catalog.foreign.contains_key(&name) {
            return Ok(());
        }
        self.store.delete_upload(&self.path(name, BackupFile::Snapshot(name.zxid))).await
    }

    /// The index object goes last, so that a folder keeps its place if the deletion is interrupted.
    pub(crate) async fn delete(
        &self,
        name: FolderName,
        indexed: Option<BackupRank>,
    ) -> Result<(), BackupError> {
        self.store.delete_folder(&self.top(name)).await?;
        if let Some(rank) = indexed {
            self.store.delete(&self.top(BackupFile::Index(rank, name))).await?;
        }
        let mut known = self.known.lock();
        known.index.remove(&name);
        known.folders.remove(&name);
        Ok(())
    }

    /// Counts a restore in the store, if the credentials allow that. Returns the number of earlier restores.
    pub async fn count_restore(&self) -> u16 {
        let earlier = self.known.lock().restores;
        let _ =
            self.store.create(&self.top(BackupFile::Restore(earlier.saturating_add(1))), Bytes::new()).await;
        earlier
    }
}

impl CachedFolder {
    /// A check of this agent stays unless the store has a later one.
    fn put(&mut self, name: FolderName, mut folder: BackupFolder, listed: bool) {
        let before = self.folders.remove(&name).unwrap_or_default();
        if folder.check.is_none() || folder.check_numbers.last() <= before.check_numbers.last() {
            folder.check.clone_from(&before.check);
        }
        if listed || !is_empty(&folder) {
            self.folders.insert(name, Arc::new(folder));
        }
    }
}

fn is_empty(folder: &BackupFolder) -> bool {
    folder.extent().objects + folder.markers.len() == 0
        && matches!(folder.description, FolderDescription::Absent)
}
