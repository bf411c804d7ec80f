//! What this member remembers of the other voters. A disk that has gone back has no evidence of that itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_jute::epochs::{EpochTable, Lineage};
use zk_jute::{ServerId, Zxid};

use crate::config::QuorumVerifier;
use crate::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Floors {
    /// See [`Lineage::floors`].
    of_voters: BTreeMap<ServerId, Zxid>,
    written: Arc<Lineage>,
    next_write: Instant,
}

impl Floors {
    pub(super) fn loaded(&mut self, lineage: &Lineage) {
        (self.of_voters, self.written) = (lineage.floors.clone(), Arc::new(lineage.clone()));
    }

    /// The installation of a snapshot removes the file.
    pub(super) fn forget_file(&mut self) {
        self.written = Arc::default();
    }

    /// Takes the floors that a leader names. An absent voter keeps its floor.
    pub(super) fn note(
        &mut self,
        floors: impl IntoIterator<Item = (ServerId, Zxid)>,
        quorum: &QuorumVerifier,
    ) {
        self.of_voters.extend(floors);
        self.of_voters.retain(|voter, _| quorum.is_voter(*voter));
    }

    /// It is capped at the end of the `own` log, so that a voter which has all of this member is never below it.
    pub(crate) fn of(&self, voter: ServerId, own: Zxid) -> Zxid {
        self.of_voters
            .get(&voter)
            .map(|floor| own.min(*floor))
            .filter(|floor| floor.counter() != 0)
            .unwrap_or_default()
    }

    /// What to write now: a new epoch at once, and other changes once in a tick.
    pub(super) fn take_due(
        &mut self,
        epochs: EpochTable,
        now: Instant,
        tick_ms: u64,
    ) -> Option<Arc<Lineage>> {
        let lineage = Lineage { epochs, floors: self.of_voters.clone() };
        let began = |lineage: &Lineage| lineage.epochs.rows().last().and_then(|row| row.began_ms);
        let is_due = self.next_write <= now || began(&lineage) != began(&self.written);
        (is_due && lineage != *self.written).then(|| {
            (self.written, self.next_write) = (Arc::new(lineage), now.plus_ms(tick_ms));
            Arc::clone(&self.written)
        })
    }
}
