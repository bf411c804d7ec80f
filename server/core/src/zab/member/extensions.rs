//! Finds out whether the leader and all voters have the extensions of ClickHouse Keeper.
//!
//! The extensions are operations beyond ZooKeeper's, which a client uses only if the server's feature flags
//! announce them. A learner says in FOLLOWERINFO that it has them. A leader or observer master sends its
//! [`Extensions`] in LEADERINFO and PING: `Absent` if it lacks them, `Served` if another voter may lack them,
//! and `Announced` if all voters have them.
//!
//! A voter that has not been heard counts as one that has them, unless a leader has said that some voter lacks them. So an
//! ensemble of these servers goes on announcing them while a member restarts. The price is that a client may learn of them just
//! before a Java voter joins.

use zk_jute::ServerId;
use zk_jute::quorum::QuorumPacket;

use super::{ExtensionSupport, MemberState};
use crate::mutants::{mutant, mutate};
use crate::shared::Extensions;
use crate::zab::additions::{EXTENSIONS, HAS_EXTENSIONS};

/// Beyond so many, servers that are no members are forgotten.
const REMEMBERED_MAX: usize = 1024;

impl MemberState {
    /// Completes FOLLOWERINFO.
    pub(crate) fn offering_extensions(&self, info: QuorumPacket) -> QuorumPacket {
        HAS_EXTENSIONS.add_if(info, self.config.rules.keeper_extensions)
    }

    /// Reads the FOLLOWERINFO of `learner`.
    pub(crate) fn heard_of_extensions(&mut self, learner: ServerId, info: &QuorumPacket) {
        // A learner may become a member later.
        let heard = &mut self.extended.heard;
        if heard.len() >= REMEMBERED_MAX {
            heard.retain(|id, _| self.members.line(*id).is_some());
        }
        heard.insert(learner, HAS_EXTENSIONS.is_set(info));
    }

    /// Completes LEADERINFO or a PING for a learner.
    pub(crate) fn telling_extensions(&self, packet: QuorumPacket) -> QuorumPacket {
        EXTENSIONS.add(packet, self.shared.extensions())
    }

    /// Reads LEADERINFO or a PING of the leader.
    pub(crate) fn follow_extensions(&mut self, packet: &QuorumPacket) {
        let told = EXTENSIONS.read(packet).unwrap_or(Extensions::Absent);
        // The leader's word replaces what this member has heard from learners. `suspects_others` keeps that word for the time
        // when this member leads: it says that a voter which has not been heard counts as one without the extensions.
        self.extended = ExtensionSupport {
            suspects_others: told != Extensions::Announced,
            ..ExtensionSupport::default()
        };
        // The leader carries out the writes, so without its support this member cannot serve the extensions, whatever it has
        // itself.
        if told == Extensions::Absent { self.shared.set_extensions(told) } else { self.publish_extensions() }
    }

    /// Tells the connections how far the ensemble has the extensions. A member that follows a leader without them must not call
    /// it.
    pub(crate) fn publish_extensions(&mut self) {
        let my_id = self.my_id();
        let ExtensionSupport { heard, suspects_others } = &self.extended;
        let unheard_has_them = !suspects_others;
        mutate!(mutant!("unheard_voter_lacks_extensions") => unheard_has_them = false);
        let all_have_them =
            self.quorum.voters().iter().all(|id| *id == my_id || *heard.get(id).unwrap_or(&unheard_has_them));
        if all_have_them {
            // With a suspicion, this means that each voter was heard and has them, so the last leader's word is out of date.
            self.extended.suspects_others = false;
        }

        mutate!(mutant!("announces_beside_plain_voters") => all_have_them = true);
        let extensions = if !self.config.rules.keeper_extensions {
            Extensions::Absent
        } else if all_have_them {
            Extensions::Announced
        } else {
            Extensions::Served
        };
        self.shared.set_extensions(extensions);
    }
}
