//! Everything that crosses the simulated network is encoded on one side and decoded on the other, so that the codec takes part in
//! every run. What does not decode to what was sent is a defect of the codec and stops the run.

use std::ops::ControlFlow;

use bytes::Bytes;
use zk_core::tree::{DataTree, TreeBuilder};
use zk_jute::election::Notification;
use zk_jute::quorum::{QuorumPacket, SNAP_SIGNATURE};
use zk_jute::snapshot::{SnapshotChunk, SnapshotDecoder, SnapshotTail, encode_end, encode_head, encode_node};
use zk_jute::tree_snapshot::{SnapshotSink, SnapshotSource};
use zk_jute::{Reader, Writer, Zxid};

/// A packet as it goes on a quorum link.
pub fn encode_packet(packet: &QuorumPacket) -> Bytes {
    Writer::build(|w| packet.encode(w))
}

/// The packet in `bytes`, which hold nothing else.
pub fn decode_packet(bytes: &Bytes) -> Result<QuorumPacket, String> {
    match QuorumPacket::try_decode(bytes) {
        Ok(Some((packet, len))) if len == bytes.len() => Ok(packet),
        other => Err(format!("{} bytes do not decode to one packet: {other:?}", bytes.len())),
    }
}

/// The body of an election message.
pub fn encode_vote(vote: &Notification) -> Bytes {
    Writer::build(|w| vote.encode(w))
}

/// The election message in `bytes`.
pub fn decode_vote(bytes: Bytes) -> Result<Notification, String> {
    Notification::decode(bytes).map_err(|error| format!("an election message does not decode: {error}"))
}

/// A database and its signature, as they follow a SNAP packet.
pub fn encode_snapshot(tree_snapshot: &DataTree) -> Bytes {
    let mut out = Vec::new();
    encode_head(&tree_snapshot.head(), &mut out);
    tree_snapshot.visit_nodes(&mut |node| {
        encode_node(node, &mut out);
        ControlFlow::Continue(())
    });
    encode_end(&mut out);
    Writer::new(&mut out).string(SNAP_SIGNATURE);
    Bytes::from(out)
}

/// The database in `bytes`, which the SNAP packet before it said ends at `zxid`.
pub fn decode_snapshot(bytes: &Bytes, zxid: Zxid) -> Result<DataTree, String> {
    let mut decoder = SnapshotDecoder::new();
    // Two chunks, so that a record is cut somewhere.
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let mut builder = TreeBuilder::new();
    let mut complete = false;
    for chunk in [first, second] {
        decoder.push(chunk);
        while let Some(chunk) = decoder.next().map_err(|error| error.to_string())? {
            match chunk {
                SnapshotChunk::Head(head) => builder.head(head)?,
                SnapshotChunk::Node(node) => builder.node(node)?,
                SnapshotChunk::End => complete = true,
            }
        }
    }
    let signature = Reader::new(Bytes::from(decoder.take_rest())).string_required("signature");
    match signature {
        Ok(signature) if complete && &*signature == SNAP_SIGNATURE => {
            builder.finish(SnapshotTail::default(), zxid)
        }
        other => Err(format!("the snapshot has no signature: {other:?}")),
    }
}

/// The packet without the additions for comparisons, log repairs, leases, parking, heartbeat links and the keyring.
pub fn as_java(packet: &QuorumPacket) -> QuorumPacket {
    let ours = [
        "compares",
        "outvoted",
        "fits",
        "diverged",
        "refill",
        "pieces",
        "holds",
        "long-diff",
        "proposed",
        "heartbeats",
        "owes-more",
    ];
    without(packet, |name| name.starts_with("tree-") || name.starts_with("keyring") || ours.contains(&name))
}

pub fn without(packet: &QuorumPacket, is_left_out: impl Fn(&str) -> bool) -> QuorumPacket {
    let mut packet = packet.clone();
    packet.auth_info.iter_mut().for_each(|ids| ids.retain(|id| !is_left_out(&id.scheme)));
    packet
}

/// The configuration in a vote, without the lines that begin with `comment`.
pub fn without_comment(text: &[u8], comment: &[u8]) -> Bytes {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.filter(|line| !line.starts_with(comment)).flatten().copied().collect()
}
