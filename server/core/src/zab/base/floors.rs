//! What this member remembers of the other voters. A disk that has gone back has no evidence of that itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_jute::epochs::Lineage;
use zk_jute::{ServerId, Zxid};

use super::{Base, Ctx};
use crate::acts::Mark;
use crate::effect::PersistOp;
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
}

impl Base {
    /// Takes the floors that a leader names. An absent voter keeps its floor.
    pub(crate) fn note_floors(&mut self, floors: impl IntoIterator<Item = (ServerId, Zxid)>) {
        self.floors.of_voters.extend(floors);
        self.floors.of_voters.retain(|voter, _| self.quorum.is_voter(*voter));
    }

    /// It is capped at the own log, so that a voter which has all of this member is never below it.
    pub(crate) fn floor_of(&self, voter: ServerId) -> Zxid {
        let floor =
            self.floors.of_voters.get(&voter).map_or(Zxid::ZERO, |floor| self.journal.durable().min(*floor));
        if floor.counter() == 0 { Zxid::ZERO } else { floor }
    }
}

impl Ctx<'_> {
    /// Writes a new epoch at once, and other changes once in a tick.
    pub(crate) fn record_lineage(&mut self) {
        let base = &mut *self.base;
        let lineage = Lineage {
            epochs: base.journal.epochs().at(base.known_committed()),
            floors: base.floors.of_voters.clone(),
        };
        let began = |lineage: &Lineage| lineage.epochs.rows().last().and_then(|row| row.began_ms);
        let is_due =
            base.floors.next_write <= self.now.mono || began(&lineage) != began(&base.floors.written);
        if is_due && lineage != *base.floors.written {
            (base.floors.written, base.floors.next_write) =
                (Arc::new(lineage), self.now.mono.plus_ms(base.config.tick_ms));
            base.io.submit(PersistOp::Mark(Mark::Lineage(Arc::clone(&base.floors.written))), self.out);
        }
    }
}
