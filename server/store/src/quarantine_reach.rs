//! Decides which files of a quarantine a leader's history replaces. No I/O.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use zk_jute::Zxid;

use crate::names::Named;

/// How far the history in a quarantine reaches. Data that has diverged has no such note, because it may be the right data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Reach {
    logged: i64,
    committed: i64,
}

impl Reach {
    pub(crate) const fn new(logged: Zxid, committed: Zxid) -> Self {
        Self { logged: logged.0, committed: committed.0 }
    }

    /// The files that a history with the zxids `known` replaces, oldest first. If it may lack a known commit, it replaces none.
    pub(crate) fn replaced(self, known: &[Zxid], logs: &[Named], snapshots: &[Named]) -> Vec<PathBuf> {
        // A later epoch proves nothing: emptied members may have elected its leader.
        let shared = known.iter().filter(|zxid| zxid.epoch() == Zxid(self.logged).epoch()).max();
        let Some(&end) = shared.filter(|end| end.0 >= self.committed) else { return Vec::new() };
        let bounds = logs.iter().skip(1).map(|next| Zxid(next.zxid.0 - 1)).chain([Zxid(self.logged)]);
        let logs = bounds.zip(logs).map(|(last, log)| (last.max(log.zxid), &log.path));
        let snapshots = snapshots.iter().map(|snapshot| (snapshot.zxid, &snapshot.path));
        let mut files: Vec<_> = snapshots.chain(logs).filter(|(last, _)| *last <= end).collect();
        files.sort_by_key(|(last, _)| *last);
        files.into_iter().map(|(_, path)| path.clone()).collect()
    }
}
