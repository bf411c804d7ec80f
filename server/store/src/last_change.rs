//! Finds the transaction whose digest a snapshot must have. A start needs it if it applies no later one.

use zk_jute::Zxid;
use zk_jute::txn::{LoggedTxn, Txn};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log_chain::{self, Seen};
use crate::names::{Layout, Named};
use crate::promise_files;

/// Each restart of an idle ensemble may add a log without a change.
const LOGS_MAX: usize = 16;

/// A failed write, a resumed session and a handover change nothing, and have no digest.
pub(crate) const fn changes_nothing(txn: &LoggedTxn) -> bool {
    matches!(txn.txn, Txn::Error { .. })
}

/// As a start finds it: the last transaction up to `snapshot` that changed the tree.
///
/// # Errors
/// The logs cannot be listed.
pub fn last_change_before<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    snapshot: Zxid,
) -> Result<Option<LoggedTxn>, StoreError> {
    let layout = Layout::new(cfg);
    let record = promise_files::read(disk, &layout).map(|found| found.promises).unwrap_or_default();
    Ok(last_change(disk, &files::list_logs(disk, &layout)?, cfg.max_record, snapshot, &record.epoch_ends))
}

/// The last transaction up to `snapshot` that changed the tree. `None` if no intact logs lead from one to the snapshot.
/// Only `epoch_ends`, from the record of promises, show that the log of a whole epoch is missing.
pub(crate) fn last_change<D: Disk>(
    disk: &D,
    logs: &[Named],
    limit: usize,
    snapshot: Zxid,
    epoch_ends: &[Zxid],
) -> Option<LoggedTxn> {
    let mut next: Option<Zxid> = None;
    for log in logs.iter().rev().filter(|log| log.zxid <= snapshot).take(LOGS_MAX) {
        let (mut found, mut last) = (None, Zxid::NONE);
        let mut visit = |_: &_, _, seen| {
            if let Seen::New(txn) = seen
                && txn.zxid() <= snapshot
            {
                last = txn.zxid();
                found = if changes_nothing(&txn) { found.take() } else { Some(txn) };
            }
            Ok(())
        };
        let walked = log_chain::walk(disk, std::slice::from_ref(log), limit, None, &mut visit).ok()?;
        let is_next =
            |next: Zxid| next.follows(last) && !epoch_ends.iter().any(|end| last < *end && *end < next);
        let is_whole = next.map_or(last == snapshot, |next| walked.torn.is_none() && is_next(next));
        if !is_whole || found.is_some() {
            return found.filter(|_| is_whole);
        }
        next = walked.first;
    }
    None
}
