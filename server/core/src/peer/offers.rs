//! Handles the links that reach a member without a leader.
//!
//! A learner may connect before this member knows that it has won the election, so its link waits. A member with damaged logs connects
//! to ask for transactions, and gets those that this member has: see [`super::log_repair`].
//!
//! The answer has a [`RepairOffer`](zk_jute::damage::RepairOffer), and the position up to which this member
//! may have acknowledged.

use zk_jute::damage::{LogPosition, RepairOffer};

use super::{CtxParts, Peer, RoleState};
use crate::effect::Effect;
use crate::input::{LinkEvent, LinkId};
use crate::zab::log_repair_packets::{RepairRequest, RepairResponse};

/// An answer ends with the transaction that reaches this size.
const OFFER_BYTES: usize = 4 << 20;

impl Peer {
    /// Answers a question, or lets the link wait for the end of the election. The link of a question stays among the waiting
    /// ones. So that link ends before a synchronization can change the logs, and no offer mixes two histories.
    pub(super) fn leaderless_link(&mut self, parts: &mut CtxParts<'_>, link: LinkId, event: LinkEvent) {
        let question = match event {
            // The code that does the I/O has read the transactions that `ReadOffer` below asked for.
            LinkEvent::Offer(offer) => return self.send_answer(parts, link, Some(offer)),
            // Only the first packet of a link can be a question.
            LinkEvent::Packet(ref packet) if self.waiting.is_silent(link) => RepairRequest::read(packet),
            _ => None,
        };

        // In the other roles, the logs can change or cannot be trusted.
        let answers = matches!(self.role, RoleState::Looking(_)) || self.offers_its_logs();
        if answers && let Some(RepairRequest(gap)) = question {
            // The link stays open for as long as the asker waits for its answer, which is `initLimit`.
            let until = parts.now.mono.plus_ms(self.member.ticks_ms(self.member.config.init_limit));
            self.waiting.prolong(link, event, until);
            // The asker has no leader, so it could answer the questions of this member's own log repair too.
            self.hurry_log_repair(parts);
            // A member with little memory sends less.
            let most = OFFER_BYTES.min(self.member.config.memory.received / 4);
            return match gap {
                Some(gap) => parts.out.emit(Effect::ReadOffer { link, gap, most }),
                // A question without a gap asks only for the epoch and zxid.
                None => self.send_answer(parts, link, None),
            };
        }

        // A member with unusable data will not lead. So it waits only for the first packet
        // of a link, which may be a question.
        let is_unusable = self.unusable().is_some();
        if is_unusable {
            self.waiting.refuse_overdue(parts.now.mono, parts.out);
        }
        // The link also ends if it has brought a question that this member may not answer.
        if question.is_some() || is_unusable && matches!(event, LinkEvent::Packet(_)) {
            return self.waiting.refuse(link, parts.out);
        }

        // The learner has ended its election. Its link waits for this member's to end too, which includes the wait for a better
        // vote (`election_finalize_ms`).
        let config = &self.member.config;
        let until = parts.now.mono.plus_ms(2 * config.election_finalize_ms + config.tick_ms);
        self.waiting.park(until, link, event, parts.out);
    }

    /// True if this member repairs its own damaged logs, whose intact records can be trusted, and no operator has told it to stay
    /// out.
    pub(super) fn offers_its_logs(&self) -> bool {
        self.unusable().is_some_and(|unusable| unusable.repair.is_some())
            && self.member.data_state.fence().is_none()
    }

    fn send_answer(&self, parts: &mut CtxParts<'_>, link: LinkId, offer: Option<Box<RepairOffer>>) {
        if self.waiting.has(link) {
            parts.out.emit(Effect::Send {
                link,
                packet: RepairResponse { last_acked: self.last_acked(), offer }.packet(),
            });
        }
    }

    /// The epoch and zxid for an answer. `None` if this member does not know them, or its log can change.
    fn last_acked(&self) -> Option<LogPosition> {
        match &self.role {
            // `known` may be only a lower bound, if the end of the log is lost. That is enough here: the member has no intact
            // record beyond it.
            RoleState::Unusable(unusable) => unusable.last_acked.known(),
            // The member has no files. If it has moved them away to take a leader's snapshot, it may have recorded where they ended.
            RoleState::Looking(_) if self.member.data_state.no_history() => {
                self.member.data_state.recorded_requirement()
            }
            RoleState::Looking(_) => Some(self.position_in_files()),
            _ => None,
        }
    }
}
