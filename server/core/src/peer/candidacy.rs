//! Whether this member offers itself in an election, also during a reconfiguration.

use super::Peer;
use crate::election::{Candidacy, CandidacyTurns};
use crate::mutants::mutant;
use crate::time::Instant;

impl Peer {
    /// This member's part in the election that begins now.
    pub(super) fn candidacy(&self, now: Instant) -> Candidacy {
        let my_id = self.base.my_id();
        if self.base.standing.owed().is_some() && !self.base.is_observer() {
            return Candidacy::Debtor(self.base.standing.owed_commit());
        }
        if self.base.members().committed.is_voter(my_id) {
            return Candidacy::Candidate;
        }
        if !self.base.quorum().is_voter(my_id) {
            return if self.base.follows_reconfig() { Candidacy::Elector } else { Candidacy::NonVoter };
        }
        if mutant!("new_voters_insist") {
            return Candidacy::Candidate;
        }
        // If the last role ended without serving, the old members may not be able to lead.
        let defers = self.failed_attempts.among(&self.base.members().committed) == 0;
        Candidacy::NewVoter(CandidacyTurns::new(defers, self.base.ticks_ms(self.base.config.sync_limit), now))
    }
}
