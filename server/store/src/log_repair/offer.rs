//! Reads an offer for a gap in the damaged logs of another member. The own logs may be damaged too.
//!
//! An offer has only transactions that the asking member's history has too. Within an epoch, a zxid names one transaction, so
//! any intact record will do. A gap across epochs needs more: see [`read_run`].

use zk_jute::damage::{LogGap, RepairOffer};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::chain::needed_after;
use crate::log::reader::LogPlace;
use crate::log_repair::salvage::Salvage;
use crate::names::{Layout, Named};
use crate::record::hard_state::HardState;
use crate::record::hard_state_files;
use crate::retained::damaged::damaged_copy;
use crate::retained::quarantine::quarantined_files;

/// The first intact transactions of `gap`, up to the record that reaches `most` bytes. Any thread may call this.
///
/// `place` is where an earlier offer ended, so that a long gap needs only one scan of a log. It gets the end of this one.
///
/// # Errors
/// A file cannot be opened, or the marker file of a resync is corrupt.
pub fn read_offer<D: Disk>(
    disk: &D,
    cfg: &StoreConfig,
    gap: LogGap,
    most: usize,
    place: &mut Option<LogPlace>,
) -> Result<RepairOffer, StoreError> {
    let layout = Layout::new(cfg);
    // A member that waits for a leader's snapshot has moved its files into another directory, the quarantine. It still offers from
    // there: the member whose data it waits for may have those transactions only in a snapshot.
    let layout = quarantined_files(disk, &layout)?.unwrap_or(layout);
    let hard_state = hard_state_files::read(disk, &layout).map(|found| found.hard_state).unwrap_or_default();
    // This member's tree has proved wrong, so its records may be wrong too.
    if hard_state.diverged {
        return Ok(RepairOffer::empty(gap));
    }

    let logs = needed_after(&files::list_logs(disk, &layout)?, gap.after).to_vec();
    let reaches_back = logs.first().is_some_and(|log| log.zxid <= gap.after)
        || files::list_snapshots(disk, &layout)?.iter().any(|snapshot| snapshot.zxid <= gap.after);
    let salvage = Salvage::new(disk, logs.clone(), cfg.max_record);
    let offer = read_run(salvage, &hard_state, reaches_back, gap, most, place)?;
    if !offer.txns.is_empty() {
        return Ok(offer);
    }

    // The member keeps a log that it has cut or replaced in `damaged-ZXID`, and that may have more. But it may also have an end
    // that a TRUNC has removed since, so it serves only within an epoch, where any intact record will do.
    if gap.after.epoch() != gap.until.epoch() {
        return Ok(offer);
    }
    let copies = logs
        .into_iter()
        .filter_map(|log| Some(Named { path: damaged_copy(disk, &layout, log.zxid)?, ..log }));
    let salvage = Salvage::new(disk, copies.collect(), cfg.max_record);
    read_run(salvage, &hard_state, reaches_back, gap, most, place)
}

/// Reads the first consecutive transactions of `gap`. `reaches_back` says that the files begin at or before the gap.
///
/// An old epoch may have gone on here and not there: this member has 1/4, and the other went from 1/3 to 2/1. Two members have
/// the same history before an epoch if both have synchronized with its leader. So the offer is empty unless the gap lies within
/// one epoch, or this member has been in the epoch in which the gap ends.
fn read_run<D: Disk>(
    mut salvage: Salvage<D>,
    hard_state: &HardState,
    mut reaches_back: bool,
    gap: LogGap,
    most: usize,
    place: &mut Option<LogPlace>,
) -> Result<RepairOffer, StoreError> {
    let end_epoch = gap.until.epoch();
    let mut shares_history = end_epoch == gap.after.epoch() || end_epoch == hard_state.current;
    // A scan that began beyond the start of the gap would miss its first transactions.
    salvage.start = place.take().filter(|place| place.zxid <= gap.after);

    let mut offer = RepairOffer::empty(gap);
    let mut last = gap.after;
    let mut bytes = 0;
    let mut is_complete = false;
    // When the offer is complete, the scan goes on only to look for a transaction of `end_epoch`.
    while !(is_complete && shares_history) {
        let Some(found) = salvage.next()? else { break };
        let zxid = found.txn.zxid();
        shares_history |= zxid.epoch() == end_epoch;
        if zxid > gap.until {
            break;
        }
        if zxid <= gap.after || is_complete {
            continue;
        }

        // `follows` only says that the zxid can come next, as 2/1 can after 1/3 or 1/4. `is_next` says that the files prove it.
        // Its 0 is the bytes that other members have supplied for a damaged place here, which are none. If the files begin within
        // the gap, they cannot show what came before the first transaction of an epoch.
        let is_next =
            found.is_next(last, 0, &hard_state.epoch_ends) && (reaches_back || zxid.epoch() == last.epoch());
        if offer.txns.is_empty() && zxid.follows(last) {
            // The first transaction needs no proof here, because the asking member's files may give one.
            offer.is_next = is_next;
        } else if !is_next {
            is_complete = true;
            continue;
        }

        last = zxid;
        bytes += found.txn.bytes.len();
        reaches_back = true;
        offer.txns.push(found.txn);
        *place = Some(found.place);
        is_complete = bytes >= most;
    }
    Ok(if shares_history { offer } else { RepairOffer::empty(gap) })
}
