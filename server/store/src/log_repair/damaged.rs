//! The damage that the last recovery has found, and how far its log repair is.

use zk_jute::damage::{Damage, RepairOffer, RepairProgress};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::log_repair::log_rewriter::LogRewriter;
use crate::record::hard_state::HardState;

pub(crate) struct DamagedLogs<D: Disk> {
    damage: Damage,
    required: Option<HardState>,
    /// The repair, while it waits for an offer.
    log_rewriter: Option<LogRewriter<D>>,
    /// A repair has replaced a log, so the next recovery may succeed.
    has_repaired: bool,
}

impl<D: Disk> DamagedLogs<D> {
    pub(crate) const fn new(damage: Damage, required: Option<HardState>) -> Self {
        Self { damage, required, log_rewriter: None, has_repaired: false }
    }

    pub(crate) const fn damage(&self) -> &Damage {
        &self.damage
    }

    /// The hard state that the member keeps until it has a history again. It has the epoch and the zxid that
    /// the member may have acknowledged. `None` if those are not known.
    pub(crate) fn required(&self) -> Option<HardState> {
        self.required.clone()
    }

    /// Ends the wait for an offer.
    pub(crate) const fn take_log_rewriter(&mut self) -> Option<LogRewriter<D>> {
        self.log_rewriter.take()
    }

    /// Gives `log_rewriter` the `offer`, and runs it up to the next gap, where it waits.
    pub(crate) fn log_repair(
        &mut self,
        mut log_rewriter: LogRewriter<D>,
        offer: Option<&RepairOffer>,
    ) -> Result<RepairProgress, StoreError> {
        let taken = match offer {
            Some(offer) => log_rewriter.take(offer),
            None => Ok(()),
        };
        let advanced = taken.and_then(|()| log_rewriter.advance());
        // A log that was replaced before an error stays repaired.
        self.has_repaired |= log_rewriter.has_replaced;

        if let Some(gap) = advanced? {
            self.log_rewriter = Some(log_rewriter);
            return Ok(RepairProgress::Lacks(gap));
        }
        // No log has changed, so another recovery would find the same damage. `Done` would make the member try that for ever.
        if !self.has_repaired {
            return Ok(RepairProgress::Failed("the logs lack nothing".to_owned()));
        }
        Ok(RepairProgress::Done)
    }
}
