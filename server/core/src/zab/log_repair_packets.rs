//! The packets of a log repair: a request for a [gap](zk_jute::damage::LogGap), and the response with an
//! [offer](zk_jute::damage::RepairOffer).
//!
//! Each link carries one request and one response. Both are a SYNC with the flag `LOG_REPAIR`. A Java server
//! closes a link that begins with that packet.
//!
//! Apart from the transactions, all fields travel as named numbers in `auth_info`: see [`super::additions`].

use zk_jute::damage::{LogGap, LogPosition, RepairOffer};
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::txn::LoggedTxn;
use zk_jute::{Epoch, Reader, Writer, Zxid};

use super::additions::{GAP_AFTER, GAP_NEXT, GAP_UNTIL, LAST_ACKED_EPOCH, LAST_ACKED_ZXID, LOG_REPAIR};
use super::packets::bare;
use crate::input::LinkEvent;

/// Asks for the transactions of a gap. Without a gap, the member asks only for the other's acknowledged position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RepairRequest(pub Option<LogGap>);

impl RepairRequest {
    pub(crate) fn packet(self) -> QuorumPacket {
        let packet = LOG_REPAIR.add_if(bare(PacketType::Sync, Zxid::ZERO), true);
        let Some(gap) = self.0 else { return packet };

        let packet = GAP_AFTER.add(packet, gap.after);
        GAP_UNTIL.add(packet, gap.until)
    }

    pub(crate) fn is_in(event: &LinkEvent) -> bool {
        matches!(event, LinkEvent::Packet(packet) if Self::read(packet).is_some())
    }

    /// Returns `None` for another packet, and for a gap that is empty or begins below zxid 0. A packet with only one of the two
    /// bounds counts as a request without a gap.
    pub(crate) fn read(packet: &QuorumPacket) -> Option<Self> {
        if packet.kind != PacketType::Sync || !LOG_REPAIR.is_set(packet) {
            return None;
        }
        let Some((after, until)) = GAP_AFTER.read(packet).zip(GAP_UNTIL.read(packet)) else {
            return Some(Self(None));
        };

        if after < Zxid::ZERO || until <= after {
            return None;
        }
        Some(Self(Some(LogGap { after, until })))
    }
}

#[derive(Debug)]
pub(crate) struct RepairResponse {
    /// The acknowledged position of the sender, which has no intact record beyond it. `None` if the sender cannot tell, as after
    /// the loss of its data.
    pub last_acked: Option<LogPosition>,
    /// `None` if the request had no gap. An offer without transactions says that the sender has none to give.
    pub offer: Option<Box<RepairOffer>>,
}

impl RepairResponse {
    /// Repeats the gap of the request. The data has each transaction of the offer as a jute buffer: a length of four bytes, and
    /// the transaction as it is logged.
    pub(crate) fn packet(&self) -> QuorumPacket {
        let packet = RepairRequest(self.offer.as_ref().map(|offer| offer.gap)).packet();
        let packet = LAST_ACKED_EPOCH.add_some(packet, self.last_acked.map(|(epoch, _)| epoch.get().into()));
        let packet = LAST_ACKED_ZXID.add_some(packet, self.last_acked.map(|(_, zxid)| zxid));
        let Some(offer) = &self.offer else { return packet };
        let data = Writer::build(|writer| offer.txns.iter().for_each(|txn| writer.buffer(Some(&txn.bytes))));
        QuorumPacket { data: Some(data), ..GAP_NEXT.add_if(packet, offer.is_next) }
    }

    pub(crate) fn read(packet: &QuorumPacket) -> Option<Self> {
        let RepairRequest(gap) = RepairRequest::read(packet)?;
        let epoch = LAST_ACKED_EPOCH.read(packet).and_then(|epoch| Epoch::try_from(epoch.cast_signed()).ok());

        let mut reader = Reader::new(packet.data.clone().unwrap_or_default());
        let mut txns = Vec::new();
        while reader.remaining() > 0 {
            txns.push(LoggedTxn::decode(reader.buffer().ok()??).ok()?);
        }

        let offer = gap.map(|gap| Box::new(RepairOffer { gap, txns, is_next: GAP_NEXT.is_set(packet) }));
        Some(Self { last_acked: epoch.zip(LAST_ACKED_ZXID.read(packet)), offer })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of other releases depend on these names.
    #[test]
    fn question_and_answer_keep_their_form() {
        let gap = LogGap { after: Zxid(4), until: Zxid(9) };
        let offer = Some(Box::new(RepairOffer { is_next: true, ..RepairOffer::empty(gap) }));
        let packet = RepairResponse { last_acked: Some((Epoch::new(2), Zxid(11))), offer }.packet();
        let ids = packet.auth_info.iter().flatten().map(|id| format!("{}={}", id.scheme, id.id));
        assert_eq!(
            ids.collect::<Vec<_>>().join(" "),
            "refill=1 gap-after=4 gap-until=9 claim-epoch=2 claim-zxid=11 gap-next=1"
        );
        assert_eq!(RepairRequest::read(&RepairRequest(Some(gap)).packet()), Some(RepairRequest(Some(gap))));
        assert_eq!(RepairRequest::read(&bare(PacketType::Sync, Zxid::ZERO)), None);
        let cut = QuorumPacket { data: Some(vec![0, 0, 0, 9, 1].into()), ..packet };
        assert!(RepairResponse::read(&cut).is_none());
    }
}
