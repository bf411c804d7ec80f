//! Packets of the quorum port, as learners and those who serve them build and read them (upstream `Learner`,
//! `LearnerHandler`).

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::records::Id;
use zk_jute::{Reader, SessionId, Zxid};

use crate::mutants::mutant;

/// A packet without data.
pub(crate) const fn bare(kind: PacketType, zxid: Zxid) -> QuorumPacket {
    QuorumPacket { kind, zxid, data: None, auth_info: None }
}

/// A packet with data.
pub(crate) const fn with_data(kind: PacketType, zxid: Zxid, data: Bytes) -> QuorumPacket {
    QuorumPacket { kind, zxid, data: Some(data), auth_info: None }
}

/// A client request as a learner forwards it to its leader: session, xid, operation, then the record.
#[derive(Debug)]
pub(crate) struct ForwardedRequest {
    pub session: SessionId,
    pub cxid: i32,
    pub op: i32,
    pub body: Bytes,
    pub auth: Arc<[Id]>,
}

impl ForwardedRequest {
    /// Reads the data of a REQUEST packet.
    pub(crate) fn decode(packet: &QuorumPacket) -> Result<Self, String> {
        let data = packet.data.clone().ok_or("REQUEST without data")?;
        let mut reader = Reader::new(data.clone());
        let mut head =
            || -> Result<_, zk_jute::DecodeError> { Ok((reader.i64()?, reader.i32()?, reader.i32()?)) };
        let (session, cxid, op) = head().map_err(|error| format!("REQUEST: {error}"))?;
        let auth = packet.auth_info.as_deref().unwrap_or_default().into();
        Ok(Self { session: SessionId(session), cxid, op, body: data.slice(16..), auth })
    }

    /// The packet for a request.
    pub(crate) fn encode(&self) -> QuorumPacket {
        let mut data = Vec::with_capacity(16 + self.body.len());
        data.extend_from_slice(&self.session.0.to_be_bytes());
        data.extend_from_slice(&self.cxid.to_be_bytes());
        data.extend_from_slice(&self.op.to_be_bytes());
        data.extend_from_slice(&self.body);
        QuorumPacket {
            kind: PacketType::Request,
            zxid: Zxid(-1),
            data: Some(data.into()),
            auth_info: Some(self.auth.to_vec()),
        }
    }
}

/// Current epoch (-1: does not count) and last logged zxid of an ACKEPOCH.
pub(super) fn epoch_acknowledgement(packet: &QuorumPacket) -> Result<(i32, Zxid), String> {
    let data = packet.data.clone().ok_or("ACKEPOCH without the current epoch")?;
    let epoch = Reader::new(data).i32().map_err(|error| format!("ACKEPOCH: {error}"))?;
    Ok((epoch, packet.zxid))
}

/// Adds named figures to a packet as its identities. Java servers and earlier releases do not read them.
pub(super) fn with_figures(mut packet: QuorumPacket, figures: &[(&str, usize)]) -> QuorumPacket {
    let ids = figures.iter().map(|(name, value)| Id { scheme: (*name).into(), id: value.to_string().into() });
    packet.auth_info.get_or_insert_default().extend(ids);
    packet
}

pub(super) fn figure(packet: &QuorumPacket, name: &str) -> Option<usize> {
    packet.auth_info.iter().flatten().find(|id| &*id.scheme == name)?.id.parse().ok()
}

/// The figure with which a leader says that its own tree has diverged.
const DIVERGED: &str = "diverged";

/// A bare packet that says whether the tree of its sender has `diverged`.
pub(crate) fn admitting(kind: PacketType, zxid: Zxid, diverged: bool) -> QuorumPacket {
    let admits = diverged && !mutant!("divergence_not_admitted");
    if admits { with_figures(bare(kind, zxid), &[(DIVERGED, 1)]) } else { bare(kind, zxid) }
}

pub(crate) fn admits_divergence(packet: &QuorumPacket) -> bool {
    figure(packet, DIVERGED).is_some()
}

/// The figure with which a leader says in LEADERINFO that it logs resumed sessions.
const LOGS_RESUMPTIONS: &str = "resumptions";

pub(crate) fn announcing_resumptions(leader_info: QuorumPacket, logs: bool) -> QuorumPacket {
    if logs { with_figures(leader_info, &[(LOGS_RESUMPTIONS, 1)]) } else { leader_info }
}

pub(crate) fn announces_resumptions(leader_info: &QuorumPacket) -> bool {
    figure(leader_info, LOGS_RESUMPTIONS).is_some()
}

/// The figure with which a follower asks in a PING for a handover to itself.
const WANTS_TO_LEAD: &str = "lead";

pub(super) fn asking_to_lead(ping: QuorumPacket) -> QuorumPacket {
    with_figures(ping, &[(WANTS_TO_LEAD, 1)])
}

pub(super) fn wants_to_lead(ping: &QuorumPacket) -> bool {
    figure(ping, WANTS_TO_LEAD).is_some()
}
