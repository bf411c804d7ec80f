//! The simulated disk behind the store's [`Disk`] trait.
//!
//! [`SimDisk`] is a handle; clones share one `Model`. The store under test runs on it unchanged, and the world keeps a
//! handle of its own to cut the power, fill the disk, plan a failing operation, or read what is durable.

mod inode;
mod model;
mod volumes;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use zk_store::disk::{Disk, DiskFile, DiskUsage};

pub use self::inode::{Tear, Times};
use self::model::Model;
pub use self::model::Planned;
pub use self::volumes::{LOG_DIR, Volumes};
use crate::prng::Prng;

/// Bytes reported as the size of a disk without a limit: 1 GiB.
const UNLIMITED: u64 = 1 << 30;

/// A handle to one simulated disk.
#[derive(Clone, Debug)]
pub struct SimDisk(Arc<Mutex<Model>>);

/// What the world knows of the damage to one disk. A run damages each disk once.
#[derive(Debug, Default)]
pub struct DiskDamage {
    pub struck: bool,
    /// The file of its hard state was copied, or the first of the two files was restored to an older state.
    pub looks_copied: bool,
    /// The member has not yet read the damaged disk with success, so its copy may be lost.
    pub is_open: bool,
    /// A load has found the damage, so the member had to repair it.
    pub was_found: bool,
    /// The member has read the damaged disk with success.
    pub is_loaded: bool,
    /// The damage is a wrong tree with valid checksums. The copy counts as lost until the member serves after a load.
    pub has_wrong_snapshot: bool,
    /// The member has begun to undo its resync, and no load has succeeded since.
    pub takes_back: bool,
    /// The damaged file and its new content, until the member writes it again.
    pub file: Option<(String, Option<Vec<u8>>)>,
    /// The files as they were some time ago.
    pub earlier: BTreeMap<String, Vec<u8>>,
}

/// An open file of a [`SimDisk`].
#[derive(Debug)]
pub struct SimFile {
    disk: SimDisk,
    /// The name it was opened by, for planned faults.
    path: String,
    inode: u64,
}

impl SimDisk {
    /// An empty disk; `prng` decides what a power cut keeps.
    pub fn new(prng: Prng) -> Self {
        Self(Arc::new(Mutex::new(Model::new(prng))))
    }

    /// The power goes and comes back; handles to open files are stale from here on and must not be used.
    pub fn power_cut(&self, tear: Tear) {
        self.model().power_cut(tear);
    }

    /// Creates a directory and its parents.
    pub fn make_dirs(&self, path: &str) {
        self.model().make_dirs(path).expect("no fault is planned yet");
    }

    /// True once a planned power cut struck: the machine must be restarted.
    pub fn is_dark(&self) -> bool {
        self.model().is_dark()
    }

    /// An independent disk that holds what is durable at this moment, without faults.
    pub fn durable_copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.model().durable_copy())))
    }

    /// An independent disk with the same files, which keep their identities: a clone below the file system.
    #[must_use]
    pub fn duplicate(&self) -> Self {
        let mut model = self.model().clone();
        model.write_back();
        Self(Arc::new(Mutex::new(model)))
    }

    /// Durable contents of one file, `None` if its name is not durable.
    pub fn durable_bytes(&self, path: &str) -> Option<Vec<u8>> {
        self.model().durable_bytes(path).map(<[u8]>::to_vec)
    }

    /// Removes every file whose path starts with `prefix`, at once and durably: an operator's `rm`.
    pub fn wipe(&self, prefix: &str) {
        self.model().wipe(prefix);
    }

    /// Puts a file there, durably, as an operator would.
    pub fn place(&self, path: &str, bytes: &[u8]) {
        self.model().place(path, bytes);
    }

    /// The content of a file as a process reads it.
    pub fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.model().file(path).map(|file| file.cached().to_vec())
    }

    pub fn times(&self, path: &str) -> Option<Times> {
        self.model().file(path).map(|file| file.times)
    }

    /// Gives a file these times, as `mv` or a snapshot of a volume keeps them.
    pub fn set_times(&self, path: &str, times: Times) {
        self.model().file(path).into_iter().for_each(|file| file.times = times);
    }

    /// Allows `bytes` in all, or any number.
    pub fn limit(&self, bytes: Option<usize>) {
        self.model().limit(bytes);
    }

    /// Gives the disk a size, or divides it into two volumes.
    pub fn set_volumes(&self, volumes: Option<Volumes>) {
        self.model().volumes = volumes;
    }

    /// Bytes occupied.
    pub fn used(&self) -> usize {
        self.model().used()
    }

    /// Plans one fault.
    pub fn plan(&self, fault: Planned) {
        self.model().plan(fault);
    }

    /// Forgets faults that have not struck yet.
    pub fn clear_plan(&self) {
        self.model().clear_plan();
    }

    /// Makes all names and bytes durable, as the kernel does after some time.
    pub fn write_back(&self) {
        self.model().write_back();
    }

    /// Replaces all files with copies, as a move to another machine does.
    pub fn copy_files(&self) {
        self.model().copies += 1;
    }

    /// Gives a file other bytes, durably. Open handles see them. Does nothing without such a file.
    pub fn overwrite(&self, path: &str, bytes: &[u8]) {
        self.model().overwrite(path, bytes);
    }

    /// Removes a file durably. Open handles stay usable.
    pub fn delete(&self, path: &str) {
        self.model().delete(path);
    }

    /// Reads of the byte `at` fail until it is written again.
    pub fn make_unreadable(&self, path: &str, at: usize) {
        self.model().make_unreadable(path, at);
    }

    /// True if there is such a file.
    pub fn has(&self, path: &str) -> bool {
        self.model().exists(path)
    }

    /// Paths of all files, in order.
    pub fn paths(&self) -> Vec<String> {
        self.model().paths().cloned().collect()
    }

    /// True if a power cut now could change the contents of `path`.
    pub fn is_dirty(&self, path: &str) -> bool {
        self.model().is_dirty(path)
    }

    /// Operations so far: two runs of one seed agree on it.
    pub fn operations(&self) -> u64 {
        self.model().operations
    }

    fn model(&self) -> MutexGuard<'_, Model> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn file(&self, path: &str, inode: u64) -> SimFile {
        SimFile { disk: self.clone(), path: path.to_owned(), inode }
    }
}

impl Disk for SimDisk {
    type File = SimFile;

    fn create(&self, path: &Path) -> io::Result<SimFile> {
        let path = text(path);
        let inode = self.model().create(&path)?;
        Ok(self.file(&path, inode))
    }

    fn open(&self, path: &Path, _write: bool) -> io::Result<SimFile> {
        let path = text(path);
        let inode = self.model().open(&path)?;
        Ok(self.file(&path, inode))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.model().rename(&text(from), &text(to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.model().remove(&text(path))
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.model().remove_dir(&text(dir))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.model().list(&text(dir))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.model().exists(&text(path)))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.model().make_dirs(&text(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.model().sync_dir(&text(dir))
    }

    fn boot(&self) -> Option<i64> {
        Some(self.model().boot)
    }

    fn identity(&self, path: &Path) -> Option<i64> {
        let born = self.times(&text(path))?.born;
        Some(self.model().copies << 32 | born.cast_signed())
    }

    fn usage(&self, dir: &Path) -> io::Result<DiskUsage> {
        let (model, dir) = (self.model(), text(dir));
        let (size, used) = model.volume_of(&dir);
        let total = size.map_or(UNLIMITED, |size| size as u64);
        let device = model.is_on_log_volume(&dir).into();
        Ok(DiskUsage { total, free: total.saturating_sub(used as u64), inodes_free: u64::MAX, device })
    }
}

impl DiskFile for SimFile {
    fn write_at(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.disk.model().write(&self.path, self.inode, offset as usize, data)
    }

    fn read_at(&mut self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.disk.model().read(&self.path, self.inode, offset as usize, buf)
    }

    fn size(&mut self) -> io::Result<u64> {
        Ok(self.disk.model().len(self.inode) as u64)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.disk.model().set_len(&self.path, self.inode, len as usize)
    }

    fn allocate(&mut self, offset: u64, len: u64) -> io::Result<()> {
        self.disk.model().allocate(&self.path, self.inode, (offset + len) as usize)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.disk.model().sync(&self.path, self.inode)
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        self.disk.model().close(self.inode);
    }
}

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests;
