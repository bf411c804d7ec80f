//! A data directory, and what the oracle knows of it.

use std::ops::BitOr;

use super::list::List;
use crate::disk::SimDisk;
use crate::prng::Prng;
use crate::storage::DATA_DIR;

/// A set of writes, with a bit for each. A write creates the znode [`path_of`] its number.
pub(super) type Writes = u128;

const PATH_START: &str = "/write-";

pub(super) fn path_of(write: u32) -> String {
    format!("{PATH_START}{write:03}")
}

/// The number of each write.
pub(super) fn each(writes: Writes) -> impl Iterator<Item = u32> {
    (0..Writes::BITS - writes.leading_zeros()).filter(move |write| writes >> write & 1 == 1)
}

/// What has happened to a directory since a member last served with it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) enum Fate {
    #[default]
    Untouched,
    Copied,
    /// It has replaced another disk, and its files have kept their identities.
    Swapped,
}

#[derive(Clone, Debug)]
pub(super) struct Directory {
    pub disk: SimDisk,
    /// The list of the leader under which it has last served on these hosts.
    pub served_with: Option<List>,
    pub fate: Fate,
    /// A standalone server has run on it, although it was not that server's own.
    pub is_detached: bool,
    /// No member has served with it since a Java server has.
    pub is_of_java: bool,
    /// The writes that other members had while its member named a command, and that it lacks.
    pub awaited: Writes,
    /// The writes of its history, and of all its files, as of the last [`Self::read`].
    pub history: Writes,
    pub anywhere: Writes,
}

impl Directory {
    pub(super) fn empty() -> Self {
        let disk = SimDisk::new(Prng::new(0, "disk"));
        disk.make_dirs(DATA_DIR);
        Self {
            disk,
            served_with: None,
            fate: Fate::Untouched,
            is_detached: false,
            is_of_java: false,
            awaited: 0,
            history: 0,
            anywhere: 0,
        }
    }

    /// The same on a disk of its own.
    pub(super) fn duplicate(&self) -> Self {
        Self { disk: self.disk.duplicate(), ..self.clone() }
    }

    pub(super) fn keep_files_of_java(&mut self) {
        let is_javas = |path: &str| ["/snapshot.", "/log.", "Epoch"].iter().any(|part| path.contains(part));
        self.disk.paths().iter().filter(|path| !is_javas(path)).for_each(|path| self.disk.delete(path));
        self.is_of_java = true;
    }

    /// Looks for the paths in the bytes of the files, so that the oracle relies on no reader of the product.
    pub(super) fn read(&mut self) {
        (self.history, self.anywhere) = (0, 0);
        for path in self.disk.paths() {
            let writes = writes_in(&self.disk.read(&path).unwrap_or_default());
            let is_history = path.strip_prefix("/data/version-2/").is_some_and(|name| !name.contains('/'));
            self.history |= if is_history { writes } else { 0 };
            self.anywhere |= writes;
        }
    }
}

fn writes_in(bytes: &[u8]) -> Writes {
    let numbers = bytes.windows(PATH_START.len() + 3).filter_map(|window| {
        let digits = window.strip_prefix(PATH_START.as_bytes())?;
        str::from_utf8(digits).ok()?.parse::<u32>().ok()
    });
    numbers.map(|write| 1 << write).fold(0, BitOr::bitor)
}
