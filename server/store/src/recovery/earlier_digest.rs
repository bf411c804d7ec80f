//! Finds the digest that a snapshot must have, in the files before it.
//!
//! A logged change has the digest of the tree after it, so the replay of one checks the snapshot too. A start that applies no
//! change after its snapshot has no such check. It takes the digest of the last change before the snapshot, or else that of an
//! earlier snapshot, if intact logs show that nothing has changed since.

use zk_jute::Zxid;
use zk_jute::txn::{LoggedTxn, Txn, TxnDigest};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::chain::{self, VisitedTxn, WalkResult};
use crate::mutants;
use crate::names::{Layout, Named};
use crate::record::hard_state_files;
use crate::snapshot::reader::{NullSink, load_within};

/// The search reads at most so many logs. It needs several, because each restart of an idle ensemble may add one without a change.
const LOGS_MAX: usize = 16;
/// Usually one of so many last transactions is a change. The rest of a log is decoded only if none is.
const NEAR: i64 = 16;

/// A failed write is logged as an error transaction, and so are a resumed session and a handover of the leadership. These change
/// nothing, and have no digest.
pub(crate) const fn changes_nothing(txn: &LoggedTxn) -> bool {
    matches!(txn.txn, Txn::Error { .. })
}

/// The digest of the tree at `zxid`. No transaction between that and the snapshot has changed the tree.
#[derive(Debug)]
pub struct EarlierDigest {
    pub zxid: Zxid,
    pub digest: TxnDigest,
    /// The transaction that has the digest. `None` if an earlier snapshot has it.
    pub txn: Option<LoggedTxn>,
}

/// What the logs show before a snapshot.
enum EarlierLog {
    Change(LoggedTxn),
    /// They lead from this transaction to the snapshot, without a change.
    IdleSince(Zxid),
}

/// Returns the digest that `snapshot` must have, as a start finds it.
///
/// # Errors
/// The logs cannot be listed.
pub fn digest_before<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    snapshot: Zxid,
) -> Result<Option<EarlierDigest>, StoreError> {
    let layout = Layout::new(cfg);
    // The hard state is the small file in which a member records its epochs. Without one, as in the directory of a Java server,
    // only the snapshots show holes between logs.
    let hard_state = hard_state_files::read(disk, &layout).map(|found| found.hard_state).unwrap_or_default();
    let logs = files::list_logs(disk, &layout)?;
    Ok(earlier_digest(disk, cfg, &logs, snapshot, &hard_state.epoch_ends))
}

/// Returns `None` if the search finds no digest from which at most `LOGS_MAX` intact logs lead to `snapshot`. A file that cannot
/// be read is no error here. `epoch_ends` are the last zxids of recent epochs, as the member has recorded them outside its logs.
pub(crate) fn earlier_digest<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    logs: &[Named],
    snapshot: Zxid,
    epoch_ends: &[Zxid],
) -> Option<EarlierDigest> {
    let snapshots = files::list_snapshots(disk, &Layout::new(cfg)).ok()?;
    // A Java server keeps its old logs when it gets a leader's snapshot, so a snapshot between two logs may stand for a hole.
    let known_zxids: Vec<Zxid> =
        snapshots.iter().map(|named| named.zxid).chain(epoch_ends.iter().copied()).collect();

    let idle_since = match read_back(disk, logs, cfg.max_record, snapshot, &known_zxids)? {
        EarlierLog::Change(txn) => {
            // If the last change has no digest, the search ends: each earlier digest is that of another tree.
            return Some(EarlierDigest { zxid: txn.zxid(), digest: txn.digest?, txn: Some(txn) });
        }
        EarlierLog::IdleSince(first) => first,
    };
    if mutants::is_active("earlier_snapshot_ignored") {
        return None;
    }

    // A leader's snapshot or a purge has replaced the last change. Each snapshot of the idle time has the same tree, and the
    // oldest is the nearest to that change. `snapshots` has the newest first.
    let oldest = snapshots.iter().rfind(|named| {
        named.zxid < snapshot && (named.zxid >= idle_since || is_next(named.zxid, idle_since, &known_zxids))
    })?;
    let footer = load_within(disk, &oldest.path, cfg.max_record, &mut NullSink).ok()?;
    let (zxid, version, tree_digest) = footer.digest?;

    // The footer has the zxid of its digest. That may be later than the file's name, because a server applies transactions while
    // it writes a snapshot. Only the zxids up to `snapshot` are known to be idle. A Java server writes 0 if it has no digest.
    let is_comparable = zxid > Zxid::ZERO && (oldest.zxid..=snapshot).contains(&zxid);
    is_comparable.then_some(EarlierDigest { zxid, digest: TxnDigest { version, tree_digest }, txn: None })
}

/// Returns true if nothing is known to lie between `last` and `next`. The first zxid of an epoch may follow any other, so only
/// `known_zxids`, which the history has passed through, show what is missing before it.
fn is_next(last: Zxid, next: Zxid, known_zxids: &[Zxid]) -> bool {
    next.follows(last) && !known_zxids.iter().any(|known| last < *known && *known < next)
}

/// Reads the logs back from `snapshot`, until one has a change or does not lead to the next. `limit` is the length of the longest
/// valid record, in bytes.
fn read_back<D: Disk>(
    disk: &D,
    logs: &[Named],
    limit: usize,
    snapshot: Zxid,
    known_zxids: &[Zxid],
) -> Option<EarlierLog> {
    // The first transaction of the logs that have been read, all of which are idle.
    let mut idle_since: Option<Zxid> = None;
    for log in logs.iter().rev().filter(|log| log.zxid <= snapshot).take(LOGS_MAX) {
        let end = idle_since.unwrap_or(snapshot);
        let Some(scan) = scan_end_first(disk, log, limit, end, snapshot) else { break };

        // The newest log must reach the snapshot. An earlier one must end without damage (`torn`), right before the next.
        let leads_on = match idle_since {
            None => scan.last == snapshot,
            Some(next) => scan.walked.torn.is_none() && is_next(scan.last, next, known_zxids),
        };
        if !leads_on {
            break;
        }

        if let Some(txn) = scan.last_change {
            return Some(EarlierLog::Change(txn));
        }
        idle_since = scan.walked.first;
    }
    idle_since.map(EarlierLog::IdleSince)
}

/// What one log has up to the snapshot.
struct LogScan {
    last_change: Option<LoggedTxn>,
    /// The last transaction, whether it is a change or not.
    last: Zxid,
    walked: WalkResult,
}

/// Scans the [`NEAR`] transactions before `end`, and the whole log only if none of them is a change.
fn scan_end_first<D: Disk>(
    disk: &D,
    log: &Named,
    limit: usize,
    end: Zxid,
    snapshot: Zxid,
) -> Option<LogScan> {
    let near_end = Zxid(end.0 - NEAR);
    if near_end > log.zxid
        && let Some(scan) = scan_log(disk, log, limit, Some(near_end), snapshot)
        && scan.last_change.is_some()
    {
        return Some(scan);
    }
    scan_log(disk, log, limit, None, snapshot)
}

/// Reads the transactions of `log` after `after`, up to `snapshot`. Returns `None` if the walk fails.
fn scan_log<D: Disk>(
    disk: &D,
    log: &Named,
    limit: usize,
    after: Option<Zxid>,
    snapshot: Zxid,
) -> Option<LogScan> {
    let mut last_change = None;
    let mut last = Zxid::NONE;
    let walked = chain::walk(disk, std::slice::from_ref(log), limit, after, &mut |_, _, visited| {
        // The walk also shows transactions that a log repeats. Only the first occurrence is `New`.
        if let VisitedTxn::New(txn) = visited
            && txn.zxid() <= snapshot
        {
            last = txn.zxid();
            if !changes_nothing(&txn) {
                last_change = Some(txn);
            }
        }
        Ok(())
    });
    Some(LogScan { last_change, last, walked: walked.ok()? })
}
