//! A disk with one directory tree: page cache, durable data, names, capacity and planned faults.
//!
//! The fault model, which a server must survive:
//! - a power cut keeps synced bytes; unsynced writes are kept, torn or lost each on its own; of the names created,
//!   renamed or removed in a directory since its last directory sync a prefix (in order) is kept;
//! - the end of the process alone loses nothing: the page cache is the kernel's;
//! - a full disk fails a write after the bytes that still fit; a failed write leaves its prefix behind;
//! - a failed fsync loses some of what it should have kept, and is reported once; every process goes on reading it from the page
//!   cache, as with ext4 and XFS, until a power cut;
//! - durable files change only by the faults that the world injects, and the world keeps a budget for them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::inode::{Inode, Tear};
use super::volumes::{LOG_DIR, Volumes};
use crate::prng::Prng;

/// A change of a directory that no directory sync covers yet.
#[derive(Clone, Debug)]
enum NameChange {
    Put(String, u64),
    Remove(String),
    /// A directory has another name, and so have all files in it.
    Move(String, String),
}

/// One fault that waits for its moment. Operations are counted from 0 when the fault is planned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Planned {
    /// The operation after `after` others whose name starts with `what` ("write", "sync", "create", "rename", ...) and
    /// whose path contains `path` fails with an I/O error.
    Fail { what: String, path: String, after: u64 },
    /// The power goes right before that operation.
    PowerCut { what: String, path: String, after: u64 },
    /// The disk is full from that operation on.
    Fill { what: String, path: String, after: u64 },
}

/// The disk itself.
#[derive(Clone, Debug)]
pub(super) struct Model {
    inodes: BTreeMap<u64, Inode>,
    /// Open handles of each file: a file without a name lives as long as one of them.
    handles: BTreeMap<u64, u32>,
    /// Directories; they are created and removed durably.
    dirs: BTreeSet<String>,
    next_inode: u64,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    /// In order, for all directories; each change belongs to the parent of its path.
    changes: Vec<NameChange>,
    /// A fault has left so many bytes in all, whatever the volumes have.
    capacity: Option<usize>,
    pub(super) volumes: Option<Volumes>,
    /// Bytes reserved by files that a name or a handle reaches.
    used: usize,
    /// Files whose space is free again though a power cut could still bring them back.
    freed: BTreeSet<u64>,
    planned: Vec<Planned>,
    /// Set by a planned power cut: every operation fails until the world restarts the machine.
    dark: bool,
    prng: Prng,
    pub(super) operations: u64,
    /// Counts the starts of the machine.
    pub(super) boot: i64,
    /// How often a tool has replaced all files with copies.
    pub(super) copies: i64,
    /// A file, and the byte of it that cannot be read.
    unreadable: Option<(u64, usize)>,
}

impl Model {
    pub(super) fn new(prng: Prng) -> Self {
        Self {
            inodes: BTreeMap::new(),
            handles: BTreeMap::new(),
            dirs: BTreeSet::new(),
            next_inode: 1,
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            changes: Vec::new(),
            capacity: None,
            volumes: None,
            used: 0,
            freed: BTreeSet::new(),
            planned: Vec::new(),
            dark: false,
            prng,
            operations: 0,
            copies: 0,
            boot: 1,
            unreadable: None,
        }
    }

    // Operations of the process. Each begins with `begin`, which is where planned faults strike.

    pub(super) fn create(&mut self, path: &str) -> io::Result<u64> {
        self.begin("create", path)?;
        if let Some(inode) = self.names.get(path).copied() {
            self.resize(inode, 0);
            return Ok(self.opened(inode));
        }
        if !self.dirs.contains(parent(path)) {
            return Err(missing(path));
        }
        if self.headroom(path) == 0 {
            return Err(full(path));
        }
        let inode = self.next_inode;
        self.next_inode += 1;
        self.inodes.insert(inode, Inode::born_at(self.operations));
        self.names.insert(path.to_owned(), inode);
        self.changes.push(NameChange::Put(path.to_owned(), inode));
        Ok(self.opened(inode))
    }

    pub(super) fn open(&mut self, path: &str) -> io::Result<u64> {
        self.begin("open", path)?;
        let inode = self.names.get(path).copied().ok_or_else(|| missing(path))?;
        Ok(self.opened(inode))
    }

    /// The last use of a handle from [`Model::create`] or [`Model::open`].
    pub(super) fn close(&mut self, inode: u64) {
        let Some(count) = self.handles.get_mut(&inode) else { return };
        *count -= 1;
        if *count == 0 {
            self.handles.remove(&inode);
            self.release(inode);
        }
    }

    pub(super) fn exists(&self, path: &str) -> bool {
        self.names.contains_key(path) || self.dirs.contains(path)
    }

    pub(super) fn make_dirs(&mut self, path: &str) -> io::Result<()> {
        self.begin("mkdir", path)?;
        let ends = path.char_indices().filter(|(at, letter)| *letter == '/' && *at > 0).map(|(at, _)| at);
        for end in ends.chain([path.len()]) {
            self.dirs.insert(path[..end].to_owned());
        }
        Ok(())
    }

    pub(super) fn len(&self, inode: u64) -> usize {
        self.inodes.get(&inode).map_or(0, |file| file.cached().len())
    }

    /// Copies cached bytes into `buf` and says how many there were.
    pub(super) fn read(&mut self, path: &str, inode: u64, at: usize, buf: &mut [u8]) -> io::Result<usize> {
        self.begin("read", path)?;
        if self.unreadable.is_some_and(|(file, byte)| file == inode && (at..at + buf.len()).contains(&byte)) {
            return Err(io::Error::other("input/output error"));
        }
        let bytes = self.inodes.get(&inode).ok_or_else(|| missing(path))?.cached();
        let rest = bytes.get(at..).unwrap_or_default();
        let count = rest.len().min(buf.len());
        buf[..count].copy_from_slice(&rest[..count]);
        Ok(count)
    }

    pub(super) fn write(&mut self, path: &str, inode: u64, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.begin("write", path)?;
        self.unreadable.take_if(|(file, byte)| *file == inode && (at..at + bytes.len()).contains(byte));
        let headroom = self.headroom(path);
        let file = self.inodes.get_mut(&inode).ok_or_else(|| missing(path))?;
        if writes_nothing_anew() && file.reads_as(at, bytes) {
            return Ok(());
        }
        let growth = file.growth(at, bytes.len());
        if growth <= headroom {
            file.write(at, bytes);
            self.used += growth;
            return Ok(());
        }
        let fits = bytes.len().saturating_sub(growth - headroom);
        self.used += file.growth(at, fits);
        file.write(at, &bytes[..fits]);
        Err(full(path))
    }

    pub(super) fn set_len(&mut self, path: &str, inode: u64, len: usize) -> io::Result<()> {
        self.begin("resize", path)?;
        self.resize(inode, len);
        Ok(())
    }

    pub(super) fn allocate(&mut self, path: &str, inode: u64, end: usize) -> io::Result<()> {
        self.begin("allocate", path)?;
        let headroom = self.headroom(path);
        let file = self.inodes.get_mut(&inode).ok_or_else(|| missing(path))?;
        let growth = file.growth(end, 0);
        if growth > headroom {
            return Err(full(path));
        }
        file.allocate(end);
        self.used += growth;
        Ok(())
    }

    pub(super) fn sync(&mut self, path: &str, inode: u64) -> io::Result<()> {
        let begun = self.begin("sync", path);
        let file = self.inodes.get_mut(&inode).ok_or_else(|| missing(path))?;
        match begun {
            Ok(()) => file.sync(),
            Err(_) if !self.dark => file.sync_failed(&mut self.prng),
            Err(_) => {}
        }
        begun
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.begin("rename", from)?;
        if self.dirs.contains(from) {
            self.move_dir(from, to);
            return Ok(());
        }
        let inode = self.names.remove(from).ok_or_else(|| missing(from))?;
        let replaced = self.names.insert(to.to_owned(), inode);
        // One change for both names: a rename is atomic, across a power cut too.
        self.changes.push(NameChange::Put(to.to_owned(), inode));
        if let Some(old) = replaced.filter(|old| *old != inode) {
            self.release(old);
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, path: &str) -> io::Result<()> {
        self.begin("remove", path)?;
        let inode = self.names.remove(path).ok_or_else(|| missing(path))?;
        self.changes.push(NameChange::Remove(path.to_owned()));
        self.release(inode);
        Ok(())
    }

    fn move_dir(&mut self, from: &str, to: &str) {
        let inside = |change: &NameChange| match change {
            NameChange::Put(path, _) | NameChange::Remove(path) | NameChange::Move(path, _) => {
                parent(path) == from
            }
        };
        assert!(!self.changes.iter().any(inside), "{from} is renamed while names in it are not durable");
        self.dirs.remove(from);
        self.dirs.insert(to.to_owned());
        let change = NameChange::Move(from.to_owned(), to.to_owned());
        commit_name(&mut self.names, change.clone());
        self.changes.push(change);
    }

    pub(super) fn remove_dir(&mut self, dir: &str) -> io::Result<()> {
        self.begin("rmdir", dir)?;
        if self.names.keys().any(|path| parent(path) == dir) {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        if self.dirs.remove(dir) { Ok(()) } else { Err(missing(dir)) }
    }

    /// Names directly in `dir`, in order.
    pub(super) fn list(&mut self, dir: &str) -> io::Result<Vec<String>> {
        self.begin("list", dir)?;
        if !self.dirs.contains(dir) {
            return Err(missing(dir));
        }
        let all = self.names.keys().chain(&self.dirs);
        let mut names: Vec<String> =
            all.filter(|path| parent(path) == dir).map(|path| leaf(path).to_owned()).collect();
        names.sort_unstable();
        Ok(names)
    }

    pub(super) fn sync_dir(&mut self, dir: &str) -> io::Result<()> {
        self.begin("syncdir", dir)?;
        for change in std::mem::take(&mut self.changes) {
            let (NameChange::Put(path, _) | NameChange::Remove(path) | NameChange::Move(_, path)) = &change;
            if parent(path) == dir {
                commit_name(&mut self.durable_names, change);
            } else {
                self.changes.push(change);
            }
        }
        self.forget_unreachable();
        Ok(())
    }

    // Faults that the world injects.

    /// Restores the power after a cut. Only the data that reached the disk remains.
    pub(super) fn power_cut(&mut self, tear: Tear) {
        let kept = self.kept_changes(tear);
        for (at, change) in std::mem::take(&mut self.changes).into_iter().enumerate() {
            match change {
                change if at < kept => commit_name(&mut self.durable_names, change),
                NameChange::Move(from, to) => {
                    self.dirs.remove(&to);
                    self.dirs.insert(from);
                }
                NameChange::Put(..) | NameChange::Remove(_) => {}
            }
        }
        self.names = self.durable_names.clone();
        self.handles.clear();
        for inode in self.inodes.values_mut() {
            inode.power_cut(tear, &mut self.prng);
        }
        self.forget_unreachable();
        self.recount();
        self.dark = false;
        self.boot += 1;
        self.planned.clear();
    }

    /// A copy of the durable data, as a separate disk without faults.
    pub(super) fn durable_copy(&self) -> Self {
        let mut copy = Self::new(self.prng.clone());
        copy.next_inode = self.next_inode;
        copy.dirs = self.dirs.clone();
        copy.names = self.durable_names.clone();
        copy.durable_names = self.durable_names.clone();
        copy.inodes = self
            .durable_names
            .values()
            .filter_map(|id| Some((*id, self.inodes.get(id)?.durable_only())))
            .collect();
        copy.recount();
        copy
    }

    /// Removes every file below `prefix`, names and all, at once and durably.
    pub(super) fn wipe(&mut self, prefix: &str) {
        self.changes.clear();
        self.names.retain(|path, _| !path.starts_with(prefix));
        self.durable_names = self.names.clone();
        self.handles.clear();
        self.forget_unreachable();
        self.recount();
    }

    /// Writes a file durably, past every fault.
    pub(super) fn place(&mut self, path: &str, bytes: &[u8]) {
        let inode = self.next_inode;
        self.next_inode += 1;
        self.operations += 1;
        let mut file = Inode::born_at(self.operations);
        file.write(0, bytes);
        file.sync();
        self.inodes.insert(inode, file);
        self.names.insert(path.to_owned(), inode);
        self.durable_names.insert(path.to_owned(), inode);
        self.used += bytes.len();
    }

    pub(super) fn write_back(&mut self) {
        self.changes.clear();
        self.durable_names = self.names.clone();
        self.inodes.values_mut().for_each(Inode::sync);
        self.forget_unreachable();
    }

    pub(super) fn file(&mut self, path: &str) -> Option<&mut Inode> {
        self.inodes.get_mut(self.names.get(path)?)
    }

    pub(super) fn overwrite(&mut self, path: &str, bytes: &[u8]) {
        if let Some(file) = self.names.get(path).and_then(|inode| self.inodes.get_mut(inode)) {
            file.set_len(bytes.len());
            file.write(0, bytes);
            file.sync();
            self.recount();
        }
    }

    pub(super) fn delete(&mut self, path: &str) {
        self.durable_names.remove(path);
        if let Some(inode) = self.names.remove(path) {
            self.release(inode);
        }
    }

    pub(super) fn make_unreadable(&mut self, path: &str, at: usize) {
        self.unreadable = self.names.get(path).map(|inode| (*inode, at));
    }

    pub(super) fn limit(&mut self, capacity: Option<usize>) {
        self.capacity = capacity;
    }

    pub(super) const fn used(&self) -> usize {
        self.used
    }

    pub(super) fn plan(&mut self, fault: Planned) {
        self.planned.push(fault);
    }

    pub(super) fn clear_plan(&mut self) {
        self.planned.clear();
    }

    pub(super) const fn is_dark(&self) -> bool {
        self.dark
    }

    pub(super) fn durable_bytes(&self, path: &str) -> Option<&[u8]> {
        self.inodes.get(self.durable_names.get(path)?).map(Inode::durable)
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &String> {
        self.names.keys()
    }

    /// True if a power cut now could change the contents of `path`.
    pub(super) fn is_dirty(&self, path: &str) -> bool {
        self.names.get(path).and_then(|inode| self.inodes.get(inode)).is_some_and(Inode::is_dirty)
    }

    fn begin(&mut self, what: &str, path: &str) -> io::Result<()> {
        if self.dark {
            return Err(io::Error::other("the power is gone"));
        }
        self.operations += 1;
        let struck = self.planned.iter_mut().position(|fault| {
            let (Planned::Fail { what: w, path: p, after }
            | Planned::PowerCut { what: w, path: p, after }
            | Planned::Fill { what: w, path: p, after }) = fault;
            if !what.starts_with(w.as_str()) || !path.contains(p.as_str()) {
                return false;
            }
            *after = after.wrapping_sub(1);
            *after == u64::MAX
        });
        match struck.map(|index| self.planned.remove(index)) {
            None => Ok(()),
            Some(Planned::Fail { .. }) => Err(io::Error::other(format!("injected: {what} {path}"))),
            Some(Planned::PowerCut { .. }) => {
                self.dark = true;
                Err(io::Error::other("the power is gone"))
            }
            Some(Planned::Fill { .. }) => {
                self.capacity = Some(self.used);
                Ok(())
            }
        }
    }

    /// Counts the occupied space anew, and which files are only kept because a power cut could bring them back.
    fn recount(&mut self) {
        let reached: BTreeSet<u64> = self.names.values().chain(self.handles.keys()).copied().collect();
        let (used, free): (Vec<_>, Vec<_>) = self.inodes.iter().partition(|(id, _)| reached.contains(id));
        self.used = used.iter().map(|(_, file)| file.reserved()).sum();
        self.freed = free.iter().map(|(id, _)| **id).collect();
    }

    pub(super) fn is_on_log_volume(&self, path: &str) -> bool {
        self.volumes.is_some_and(|volumes| volumes.logs.is_some()) && path.starts_with(LOG_DIR)
    }

    /// The size of the volume that has `path`, and the bytes that are in use there.
    pub(super) fn volume_of(&self, path: &str) -> (Option<usize>, usize) {
        let (None, Some(Volumes { data, logs, .. })) = (self.capacity, self.volumes) else {
            return (self.capacity, self.used);
        };
        let on_log_volume = self.names.iter().filter(|(name, _)| self.is_on_log_volume(name));
        let used_by_logs: usize =
            on_log_volume.filter_map(|(_, inode)| self.inodes.get(inode)).map(Inode::reserved).sum();
        match logs.filter(|_| self.is_on_log_volume(path)) {
            Some(logs) => (Some(logs as usize), used_by_logs),
            None => (Some(data as usize), self.used - used_by_logs),
        }
    }

    fn headroom(&self, path: &str) -> usize {
        if self.capacity.is_none() && self.volumes.is_none_or(|volumes| !volumes.are_enforced) {
            return usize::MAX;
        }
        let (size, used) = self.volume_of(path);
        size.map_or(usize::MAX, |size| size.saturating_sub(used))
    }

    fn opened(&mut self, inode: u64) -> u64 {
        *self.handles.entry(inode).or_default() += 1;
        inode
    }

    fn resize(&mut self, inode: u64, len: usize) {
        if let Some(file) = self.inodes.get_mut(&inode) {
            let before = file.reserved();
            file.set_len(len);
            self.used -= before - file.reserved();
        }
    }

    /// Frees the space of a file that nothing of the running system reaches any more.
    fn release(&mut self, inode: u64) {
        if self.handles.contains_key(&inode) || self.names.values().any(|id| *id == inode) {
            return;
        }
        if let Some(file) = self.inodes.get(&inode).filter(|_| !self.freed.contains(&inode)) {
            self.used -= file.reserved();
            self.freed.insert(inode);
        }
    }

    /// Drops files that no name, no handle and no name that a power cut could bring back reaches.
    fn forget_unreachable(&mut self) {
        let put = |change: &NameChange| match change {
            NameChange::Put(_, inode) => Some(*inode),
            NameChange::Remove(_) | NameChange::Move(..) => None,
        };
        let named =
            self.names.values().chain(self.durable_names.values()).chain(self.handles.keys()).copied();
        let reachable: BTreeSet<u64> = named.chain(self.changes.iter().filter_map(put)).collect();
        self.inodes.retain(|id, _| reachable.contains(id));
        let inodes = &self.inodes;
        self.freed.retain(|id| inodes.contains_key(id));
    }

    fn kept_changes(&mut self, tear: Tear) -> usize {
        match tear {
            Tear::Lose => 0,
            Tear::Sectors(_) => self.prng.below(self.changes.len() as u64 + 1) as usize,
        }
    }
}

/// A mutant of the store: its recovery relies on what it reads, and writes none of it anew.
fn writes_nothing_anew() -> bool {
    zk_core::mutants::is_active("recovery_trusts_cache")
}

fn commit_name(names: &mut BTreeMap<String, u64>, change: NameChange) {
    match change {
        NameChange::Put(path, inode) => {
            names.retain(|_, id| *id != inode);
            names.insert(path, inode);
        }
        NameChange::Remove(path) => {
            names.remove(&path);
        }
        NameChange::Move(from, to) => {
            let inside: Vec<String> = names.keys().filter(|path| parent(path) == from).cloned().collect();
            for path in inside {
                if let Some(inode) = names.remove(&path) {
                    names.insert(format!("{to}/{}", leaf(&path)), inode);
                }
            }
        }
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}

fn leaf(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn missing(path: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, path.to_owned())
}

fn full(path: &str) -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, format!("no space left on device: {path}"))
}
