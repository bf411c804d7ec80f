//! Links that reach a member without a leader. A learner's link waits for the election. A damaged member gets the transactions
//! that it asks for.

use zk_jute::damage::{Offer, Promised};

use super::{CtxParts, Peer, RoleState};
use crate::effect::Effect;
use crate::input::{LinkEvent, LinkId};
use crate::zab::refill_packets::{Answer, Question};

/// An answer ends with the transaction that reaches this size.
const OFFER_BYTES: usize = 4 << 20;

impl Peer {
    /// The link of a question stays among the waiting ones. So it ends before a synchronization can change the logs, and no
    /// offer mixes two histories.
    pub(super) fn leaderless_link(&mut self, parts: &mut CtxParts<'_>, link: LinkId, event: LinkEvent) {
        let question = match event {
            LinkEvent::Offer(offer) => return self.send_answer(parts, link, Some(offer)),
            LinkEvent::Packet(ref packet) if self.waiting.is_silent(link) => Question::read(packet),
            _ => None,
        };
        let answers = matches!(self.role, RoleState::Looking(_)) || self.offers_its_logs();
        if let Some(Question(gap)) = question.filter(|_| answers) {
            let until = parts.now.mono.plus_ms(self.base.ticks_ms(self.base.config.init_limit));
            self.waiting.prolong(link, event, until);
            self.hurry_refill(parts);
            let most = OFFER_BYTES.min(self.base.config.memory.received / 4);
            return match gap {
                Some(gap) => parts.out.emit(Effect::ReadOffer { link, gap, most }),
                None => self.send_answer(parts, link, None),
            };
        }
        let is_unusable = self.unusable().is_some();
        if is_unusable {
            self.waiting.refuse_overdue(parts.now.mono, parts.out);
        }
        if question.is_some() || is_unusable && matches!(event, LinkEvent::Packet(_)) {
            return self.waiting.refuse(link, parts.out);
        }
        let config = &self.base.config;
        let until = parts.now.mono.plus_ms(2 * config.election_finalize_ms + config.tick_ms);
        self.waiting.hold(until, link, event, parts.out);
    }

    /// True if the member takes part in nothing else, and its intact records can be trusted.
    pub(super) fn offers_its_logs(&self) -> bool {
        self.unusable().is_some_and(|unusable| unusable.refilling.is_some())
            && self.base.standing.fence().is_none()
    }

    fn send_answer(&self, parts: &mut CtxParts<'_>, link: LinkId, offer: Option<Box<Offer>>) {
        if self.waiting.has(link) {
            parts.out.emit(Effect::Send { link, packet: Answer { claim: self.claim(), offer }.packet() });
        }
    }

    fn claim(&self) -> Option<Promised> {
        match &self.role {
            RoleState::Unusable(unusable) => unusable.claim.known(),
            RoleState::Looking(_) if self.base.standing.no_history() => self.base.standing.recorded_debt(),
            RoleState::Looking(_) => Some(self.shown_claim()),
            _ => None,
        }
    }
}
