//! A graceful stop (upstream has none; its faults at shutdown are ZOOKEEPER-4541 and 4712).
//!
//! A leader hands over. The member accepts no new requests, completes its disk operations, writes how far the log goes
//! into the clean marker, and halts. If an operation fails meanwhile, the process ends without a clean marker.

use zk_jute::Zxid;

use super::{CtxParts, Drain, Peer, RoleState};
use crate::effect::{HaltReason, PersistOp};
use crate::zab::leader::Phase;

impl Peer {
    pub(super) fn begin_drain(&mut self, parts: &mut CtxParts<'_>) {
        if self.drain.is_some() {
            return;
        }
        let resigned = matches!(&self.role, RoleState::Leading(leader) if leader.phase == Phase::Broadcast);
        self.drain = Some(Drain { resigned });
        self.abandon_act(parts);
        match &mut self.role {
            RoleState::Leading(leader) => {
                let mut ctx = parts.ctx(&mut self.base);
                let flow = leader.resign(&mut ctx, None);
                self.conclude(parts, flow);
            }
            RoleState::Learning(_) | RoleState::Looking(_) | RoleState::Standalone(_) => {
                self.leave(parts, "draining");
            }
            RoleState::Resting(_) => self.load(parts),
            RoleState::Pausing(_) | RoleState::Fenced => self.write_clean_marker(parts),
            RoleState::Unusable(why) => {
                let why = why.to_string();
                self.halt(parts, HaltReason::CorruptData(why));
            }
            // These write the marker before they would begin the next role.
            RoleState::Loading | RoleState::AwaitingDisk | RoleState::Stopping | RoleState::Halted => {}
        }
    }

    /// Every disk operation is complete: writes the clean marker.
    pub(super) fn write_clean_marker(&mut self, parts: &mut CtxParts<'_>) {
        self.role = RoleState::Stopping;
        let (zxid, committed) = (self.base.journal.durable(), self.base.known_committed());
        self.base.io.submit(PersistOp::WriteCleanMarker { zxid, committed }, parts.out);
    }

    pub(super) fn drained(&mut self, parts: &mut CtxParts<'_>, zxid: Zxid) {
        let resigned = self.drain.as_ref().is_some_and(|drain| drain.resigned);
        self.halt(parts, HaltReason::Drained { zxid, resigned });
    }
}
