//! Finds out whether the leader and all voters have the extensions of ClickHouse Keeper.
//!
//! A learner says in FOLLOWERINFO that it has them. A leader or observer master sends its [`Extensions`] in LEADERINFO and
//! PING. Each member remembers the voters that have them, so a new leader announces them although the old one is down.

use zk_jute::ServerId;
use zk_jute::quorum::{PacketType, QuorumPacket};

use super::Base;
use crate::mutants::mutant;
use crate::shared::Extensions;
use crate::zab::additions::{EXTENSIONS, HAS_EXTENSIONS};

/// Beyond so many, servers that are no members are forgotten.
const REMEMBERED_MAX: usize = 1024;

impl Base {
    /// Completes FOLLOWERINFO.
    pub(crate) fn offering_extensions(&self, info: QuorumPacket) -> QuorumPacket {
        HAS_EXTENSIONS.add_if(info, self.config.rules.keeper_extensions)
    }

    /// Reads the FOLLOWERINFO of `learner`.
    pub(crate) fn heard_of_extensions(&mut self, learner: ServerId, info: &QuorumPacket) {
        // A learner may become a member later.
        if self.extended.len() >= REMEMBERED_MAX {
            self.extended.retain(|id| self.members.line(*id).is_some());
        }
        if HAS_EXTENSIONS.is_set(info) {
            self.extended.insert(learner);
        } else {
            self.extended.remove(&learner);
        }
    }

    /// Completes LEADERINFO or a PING for a learner.
    pub(crate) fn telling_extensions(&self, packet: QuorumPacket) -> QuorumPacket {
        EXTENSIONS.add(packet, self.shared.extensions())
    }

    /// Reads LEADERINFO or a PING of the leader.
    pub(crate) fn follow_extensions(&mut self, packet: &QuorumPacket) {
        match EXTENSIONS.read(packet).unwrap_or(Extensions::Absent) {
            Extensions::Absent => {
                self.extended.clear();
                return self.shared.set_extensions(Extensions::Absent);
            }
            // At LEADERINFO, the leader may not have heard of all voters.
            Extensions::Served if packet.kind == PacketType::LeaderInfo => {}
            Extensions::Served => self.extended.clear(),
            Extensions::Announced => self.extended = self.quorum.voters(),
        }
        self.publish_extensions();
    }

    /// Call it only if this member leads, or its leader has the extensions.
    pub(crate) fn publish_extensions(&mut self) {
        let my_id = self.my_id();
        let all = self.quorum.voters().iter().all(|id| *id == my_id || self.extended.contains(id));
        self.shared.set_extensions(if !self.config.rules.keeper_extensions {
            Extensions::Absent
        } else if all || mutant!("announces_beside_plain_voters") {
            Extensions::Announced
        } else {
            Extensions::Served
        });
    }
}
