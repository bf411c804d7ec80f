//! Reading a part of the history back from the logs, beside the storage thread (upstream `ZKDatabase.getProposalsFromTxnLog`).

use zk_jute::Zxid;
use zk_jute::txn::LoggedTxn;

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::dump::for_each_txn;
use crate::error::StoreError;
use crate::mutants;

/// Why a walk ended early.
enum Stop {
    /// All that was wanted is read.
    Complete,
    /// The transaction to begin with is not in the logs, or there is too much.
    Useless,
}

/// The transactions after `from`, up to `until`, which must be durable. `None` if `from` itself is not in the logs, for then nothing
/// proves that the learner shares this history. `None` too if they take more than `most` bytes.
///
/// # Errors
/// A disk that cannot be read. A gap or damage is no error here: it gives `None`.
pub fn read_history<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    from: Zxid,
    until: Zxid,
    most: usize,
) -> Result<Option<Vec<LoggedTxn>>, StoreError> {
    let (mut found, mut bytes, mut proven, mut stop) = (Vec::new(), 0, false, None);
    let mut visit = |txn: LoggedTxn| {
        let zxid = txn.zxid();
        bytes += txn.bytes.len();
        if !proven {
            proven = zxid == from || mutants::is_active("logged_history_unproven");
            stop = (!proven).then_some(Stop::Useless);
        } else if zxid > until {
            stop = Some(Stop::Complete);
        } else if bytes > most {
            stop = Some(Stop::Useless);
        } else {
            found.push(txn);
        }
        // Any error ends the walk; which one it was is in `stop`.
        if stop.is_some() {
            Err(StoreError::Gap { after: from, found: Some(zxid), file: cfg.log_dir.clone() })
        } else {
            Ok(())
        }
    };
    let walked = for_each_txn(disk, cfg, Zxid(from.0 - 1), &mut visit);
    let ends = found.last().is_some_and(|last| last.zxid() == until);
    match (stop, walked) {
        (Some(Stop::Useless), _) => Ok(None),
        (Some(Stop::Complete), _) | (None, Ok(_)) => Ok(ends.then_some(found)),
        (None, Err(StoreError::Gap { .. } | StoreError::Corrupt { .. } | StoreError::Unreadable { .. })) => {
            Ok(None)
        }
        (None, Err(error)) => Err(error),
    }
}
