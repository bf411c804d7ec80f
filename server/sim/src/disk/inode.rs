//! One file, with its content in the page cache and on disk.
//!
//! `cached` is what the process reads; `durable` is what a power cut leaves, and `dirty` the changes between the two in
//! their order. A power cut applies each dirty write wholly, partly or not at all, independently of the others: that is
//! all that POSIX promises about writes that were never synced.

use crate::prng::Prng;

/// A change that no fsync covers yet.
#[derive(Clone, Debug)]
enum Dirty {
    Write { at: usize, bytes: Vec<u8> },
    Length(usize),
}

/// The bytes that a disk writes atomically. Smaller sectors model file systems that copy pages from the start.
const WHOLE_SECTOR: usize = 512;

/// How unsynced data fares at a power cut.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tear {
    /// All of it is lost.
    Lose,
    /// Each write is kept, lost, or cut at a multiple of this many bytes, at random. 512 is what disks promise, and then any of its
    /// sectors may be missing; less is what file systems that copy pages do.
    Sectors(usize),
}

/// When a file was created, in operations of its disk. That is its identity.
#[derive(Clone, Copy, Debug, Default)]
pub struct Times {
    pub born: u64,
}

/// The contents of one file.
#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    pub(super) times: Times,
    cached: Vec<u8>,
    durable: Vec<u8>,
    dirty: Vec<Dirty>,
    /// Bytes from the start that have space reserved, written or not; a hole beyond costs nothing.
    reserved: usize,
}

impl Inode {
    pub(super) fn born_at(born: u64) -> Self {
        Self { times: Times { born }, ..Self::default() }
    }

    pub(super) fn cached(&self) -> &[u8] {
        &self.cached
    }

    pub(super) fn durable(&self) -> &[u8] {
        &self.durable
    }

    /// True if a power cut now could change what is read.
    pub(super) fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Bytes of space that this file occupies.
    pub(super) const fn reserved(&self) -> usize {
        self.reserved
    }

    /// Bytes of space that `len` bytes at `at` would take beyond what is reserved.
    pub(super) fn growth(&self, at: usize, len: usize) -> usize {
        (at + len).saturating_sub(self.reserved)
    }

    pub(super) fn write(&mut self, at: usize, bytes: &[u8]) {
        put(&mut self.cached, at, bytes);
        self.reserved = self.reserved.max(at + bytes.len());
        self.dirty.push(Dirty::Write { at, bytes: bytes.to_vec() });
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.cached.resize(len, 0);
        self.reserved = self.reserved.min(len);
        self.dirty.push(Dirty::Length(len));
    }

    /// Reserves space up to `end` and extends the file to it.
    pub(super) fn allocate(&mut self, end: usize) {
        self.reserved = self.reserved.max(end);
        if end > self.cached.len() {
            self.cached.resize(end, 0);
            self.dirty.push(Dirty::Length(end));
        }
    }

    /// Whether a read at `at` already returns these bytes.
    pub(super) fn reads_as(&self, at: usize, bytes: &[u8]) -> bool {
        self.cached.get(at..at + bytes.len()) == Some(bytes)
    }

    /// fsync: the cached data becomes durable.
    pub(super) fn sync(&mut self) {
        for change in std::mem::take(&mut self.dirty) {
            apply(&mut self.durable, &change);
        }
    }

    /// A failed fsync: the kernel reports the error once and marks the pages clean, so that a later fsync succeeds without
    /// them. Some reached the disk, some will only if they are written again. Every process reads them until a power cut.
    pub(super) fn sync_failed(&mut self, prng: &mut Prng) {
        for change in std::mem::take(&mut self.dirty) {
            if prng.chance(500) {
                apply(&mut self.durable, &change);
            }
        }
    }

    /// Cuts the power. Later reads return only the data that reached the disk.
    pub(super) fn power_cut(&mut self, tear: Tear, prng: &mut Prng) {
        for change in std::mem::take(&mut self.dirty) {
            if let Tear::Sectors(sector) = tear {
                tear_one(&mut self.durable, change, sector, prng);
            }
        }
        self.cached = self.durable.clone();
        self.reserved = self.cached.len();
    }

    /// The same file if the power went now and everything unsynced was lost.
    pub(super) fn durable_only(&self) -> Self {
        Self {
            times: self.times,
            cached: self.durable.clone(),
            durable: self.durable.clone(),
            dirty: Vec::new(),
            reserved: self.durable.len(),
        }
    }
}

fn tear_one(durable: &mut Vec<u8>, change: Dirty, sector: usize, prng: &mut Prng) {
    match (prng.below(3), change) {
        (0, change) => apply(durable, &change),
        (1, Dirty::Write { at, bytes }) => {
            if sector >= WHOLE_SECTOR && prng.chance(500) {
                return tear_anywhere(durable, at, &bytes, sector, prng);
            }
            let end = at + prng.below(bytes.len() as u64 + 1) as usize;
            let cut = (end - end % sector.max(1)).saturating_sub(at);
            put(durable, at, &bytes[..cut]);
        }
        _ => {}
    }
}

/// Disks write the sectors of one write in any order.
fn tear_anywhere(durable: &mut Vec<u8>, at: usize, bytes: &[u8], sector: usize, prng: &mut Prng) {
    if durable.len() < at + bytes.len() {
        durable.resize(at + bytes.len(), 0);
    }
    let mut from = 0;
    while from < bytes.len() {
        let to = ((at + from) / sector * sector + sector - at).min(bytes.len());
        if prng.chance(500) {
            put(durable, at + from, &bytes[from..to]);
        }
        from = to;
    }
}

fn apply(durable: &mut Vec<u8>, change: &Dirty) {
    match change {
        Dirty::Write { at, bytes } => put(durable, *at, bytes),
        Dirty::Length(len) => durable.resize(*len, 0),
    }
}

fn put(target: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    if bytes.is_empty() {
        return;
    }
    if target.len() < at + bytes.len() {
        target.resize(at + bytes.len(), 0);
    }
    target[at..at + bytes.len()].copy_from_slice(bytes);
}
