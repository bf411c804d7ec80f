//! The damage that the last recovery has found, and how far its refill is.

use zk_jute::damage::{Damage, Offer, Refill};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::record::promises::Promises;
use crate::refill::refiller::Refiller;

pub(crate) struct Damaged<D: Disk> {
    damage: Damage,
    owed: Option<Promises>,
    /// It waits for an offer.
    refiller: Option<Refiller<D>>,
    /// A refill has changed a log or the claim, so the next recovery may succeed.
    is_mended: bool,
}

impl<D: Disk> Damaged<D> {
    pub(crate) const fn new(damage: Damage, owed: Option<Promises>) -> Self {
        Self { damage, owed, refiller: None, is_mended: false }
    }

    pub(crate) const fn damage(&self) -> &Damage {
        &self.damage
    }

    /// The record that the member keeps when it sets its data aside or refills it.
    pub(crate) fn owed(&self) -> Option<Promises> {
        self.owed.clone()
    }

    /// Ends the wait for an offer.
    pub(crate) const fn take_refiller(&mut self) -> Option<Refiller<D>> {
        self.refiller.take()
    }

    /// Runs `refiller` up to the next gap, where it waits.
    pub(crate) fn refill(
        &mut self,
        mut refiller: Refiller<D>,
        offer: Option<&Offer>,
    ) -> Result<Refill, StoreError> {
        let gap = offer.map_or(Ok(()), |offer| refiller.take(offer)).and_then(|()| refiller.advance());
        self.is_mended |= refiller.has_replaced;
        Ok(match gap? {
            Some(gap) => {
                self.refiller = Some(refiller);
                Refill::Lacks(gap)
            }
            None if self.is_mended => Refill::Done,
            None => Refill::Failed("the logs lack nothing".to_owned()),
        })
    }
}
