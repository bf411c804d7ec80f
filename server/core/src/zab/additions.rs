//! What this server adds to the packets of ZAB. `PROTOCOL.md` has the table.
//!
//! Each addition is an identity in the `auth_info` of a packet: the scheme is its name, and the id a decimal number or a keyring. Java servers
//! ignore names that they do not know. A Java learner returns all identities of a PING, so no name that a
//! leader reads in a PING may be one that it sends, except `round`. A returned `round` is the right answer, because it names the
//! PING that the learner answers. `beside` also travels both ways, but only on heartbeat links, which Java learners do not open.
//! Below, FOLLOWERINFO includes OBSERVERINFO.

use std::marker::PhantomData;

use zk_jute::epochs::{EpochTable, HistoryPoint};
use zk_jute::history::HistoryRecord;
use zk_jute::quorum::QuorumPacket;
use zk_jute::records::Id;
use zk_jute::{ServerId, Zxid};

use crate::recovery::tree_comparison::TreeReport;
use crate::session::secret::Keyring;
use crate::shared::Extensions;
use crate::time::Instant;
use crate::tree::Fingerprint;

// The names on the wire are released, so some differ from the names of their constants.

/// FOLLOWERINFO and PING of a learner: the largest tree that its memory can hold, in bytes, with its present watches and without
/// any. That is the total, and not what is still free.
pub(super) const HEADROOM: NumberAddition<usize> = NumberAddition::named("memory");
pub(super) const HEADROOM_WITHOUT_WATCHES: NumberAddition<usize> = NumberAddition::named("memory-idle");
/// FOLLOWERINFO and PING of a learner whose disk runs short: the bytes of data that its log still takes.
pub(super) const DISK_FOR_DATA: NumberAddition<u64> = NumberAddition::named("disk");
/// FOLLOWERINFO and PING of a learner: the largest snapshot that its disk allows, in bytes.
pub(super) const DISK_DATA_MAX: NumberAddition<u64> = NumberAddition::named("disk-snapshot");
/// FOLLOWERINFO and PING of a learner: its disk takes no write that adds data.
pub(super) const DISK_FULL: FlagAddition = FlagAddition("disk-full");
/// FOLLOWERINFO: the learner has the extensions of ClickHouse Keeper.
pub(super) const HAS_EXTENSIONS: FlagAddition = FlagAddition("keeper");
/// LEADERINFO and PING of a leader: who has those extensions. 0: the leader lacks them. 1: the leader has them, and another voter
/// may not. 2: all voters have them.
pub(super) const EXTENSIONS: NumberAddition<Extensions> = NumberAddition::named("keeper");
/// LEADERINFO: the leader logs a transaction for each resumed session, which makes it safe to park connections. That transaction
/// closes the session's older connections, so a parked one cannot repeat a write after its client has moved on.
pub(super) const LOGS_RESUMPTIONS: FlagAddition = FlagAddition("resumptions");
/// DIFF, TRUNC and SNAP: the leader's tree has at some time not fit a digest in its log. Without [`CONTRADICTS_LOG`], the tree
/// counts and those digests are wrong, so a learner ignores a mismatch in this synchronization.
pub(super) const DIVERGED: FlagAddition = FlagAddition("diverged");
/// FOLLOWERINFO, DIFF, TRUNC and SNAP: the sender compares trees. The NEWLEADER of such a leader has a [`TreeReport`].
pub(super) const COMPARES: FlagAddition = FlagAddition("compares");
/// DIFF and TRUNC: the leader's tree contradicts its log, and it is still open which is wrong. So a learner logs only the
/// transactions that fit its own tree. In a [`TreeReport`], of a learner too: the reported tree contradicts its log.
pub(super) const CONTRADICTS_LOG: FlagAddition = FlagAddition("tree-doubt");
/// NEWLEADER: a quorum of independent replicas or all voters have the leader's tree. UPTODATE: the same, and the learner has
/// another. An observer master sets it in UPTODATE for each observer with another tree.
pub(super) const OUTVOTED: FlagAddition = FlagAddition("outvoted");
/// NEWLEADER, and each PING of a leader with a [`TreeReport`]: its tree is proven, so a copy of it is an independent replica.
pub(super) const PROVEN: FlagAddition = FlagAddition("tree-proven");
/// FOLLOWERINFO: the learner takes leases, so it leaves by itself if its link is silent or its disk hangs.
pub(super) const TAKES_LEASES: FlagAddition = FlagAddition("pieces");
/// FOLLOWERINFO: the learner takes a DIFF that is larger than its memory. DIFF: this one may be.
pub(super) const LONG_DIFF: FlagAddition = FlagAddition("long-diff");
/// FOLLOWERINFO: the learner goes on although others may have more, so a new leader begins a branch.
pub(super) const DECIDED: FlagAddition = FlagAddition("decided");
/// FOLLOWERINFO: the learner has parked connections, which a snapshot would close.
pub(super) const PARKS: FlagAddition = FlagAddition("holds");
/// ACKEPOCH: the learner has lost its data, and may have acknowledged more than the leader has. It counts in the quorum that
/// accepts the new epoch, but not as evidence that the leader has each commit.
pub(super) const REQUIRES_MORE: FlagAddition = FlagAddition("owes-more");
/// SNAP of an established leader: the end of its log, which no commit exceeds. For a learner that has lost its data, it bounds
/// what that learner can have acknowledged.
pub(super) const LOG_END: NumberAddition<Zxid> = NumberAddition::named("log-end");
/// UPTODATE: the leader proposes no request of the learner's earlier links after this zxid. A learner that has applied this much
/// may send the unanswered writes of its parked connections again.
pub(super) const PROPOSED: NumberAddition<Zxid> = NumberAddition::named("proposed");
/// UPTODATE, and the first PING of a heartbeat link: the leader's number for the learner's link for data.
pub(super) const HEARTBEATS: NumberAddition<u64> = NumberAddition::named("heartbeats");
/// Each PING of a heartbeat link after the first, in both directions.
pub(super) const ON_HEARTBEAT_LINK: FlagAddition = FlagAddition("beside");
/// PING of a leader on a heartbeat link: its lease counts only if the learner has this transaction. That is the last expiry
/// before the link opened. The link overtakes proposals, so the learner could otherwise serve that session.
pub(super) const LEASE_AFTER: NumberAddition<Zxid> = NumberAddition::named("lease-after");
/// PING of a leader on a heartbeat link: the transaction with the zxid of the packet ends this session.
pub(super) const EXPIRED: NumberAddition<u64> = NumberAddition::named("expired");
/// PING, in both directions: the number of the leader's round of PINGs, which the learner returns in its answer.
pub(super) const ROUND: NumberAddition<usize> = NumberAddition::named("round");
/// PING of a leader: the start of the learner's leases, in the learner's clock.
pub(super) const CONFIRMED: NumberAddition<Instant> = NumberAddition::named("confirmed");
/// PING of a leader: after so many milliseconds of silence, a follower may look for another leader.
pub(super) const SILENCE: NumberAddition<u64> = NumberAddition::named("silence");
/// PING of a leader: the bytes of unanswered requests that it takes from a learner.
pub(super) const REQUESTS: NumberAddition<usize> = NumberAddition::named("memory-requests");
/// PING of a learner: its clock. In the first PING of a heartbeat link, it is the time before which only the link for data has
/// the reports of sessions.
pub(super) const CLOCK: NumberAddition<Instant> = NumberAddition::named("clock");
/// PING of a follower: its disk is slow, so a leader that hands over prefers another successor.
pub(super) const SLOW: FlagAddition = FlagAddition("slow");
/// PING of a follower: it asks for a handover to itself.
pub(super) const WANTS_TO_LEAD: FlagAddition = FlagAddition("lead");
/// PING of a learner: its tree has fit the leader's digests up to here. If a learner's tree differs from the leader's, these
/// reports show whether a quorum backs the leader's.
pub(super) const FITS_UNTIL: NumberAddition<Zxid> = NumberAddition::named("fits");
/// SYNC as the first packet of a link, and its answer: the sender repairs its logs, or helps with that.
pub(super) const LOG_REPAIR: FlagAddition = FlagAddition("refill");
/// Both of these packets: the gap.
pub(super) const GAP_AFTER: NumberAddition<Zxid> = NumberAddition::named("gap-after");
pub(super) const GAP_UNTIL: NumberAddition<Zxid> = NumberAddition::named("gap-until");
/// The answer: the sender's files prove that no transaction of the gap comes before those that it sends. Zxids cannot show that,
/// because the first transaction of an epoch can follow any other.
pub(super) const GAP_NEXT: FlagAddition = FlagAddition("gap-next");
/// The answer: the acknowledged position of the sender, which is its current epoch and its last zxid.
pub(super) const LAST_ACKED_EPOCH: NumberAddition<u64> = NumberAddition::named("claim-epoch");
pub(super) const LAST_ACKED_ZXID: NumberAddition<Zxid> = NumberAddition::named("claim-zxid");
/// LEADERINFO and PING of a leader, only for a learner that has sent a [`SecretReport`]: the leader's keyring.
pub(super) const LEADERS_KEYRING: KeyringAddition = KeyringAddition("keyring");
/// FOLLOWERINFO: the learner is empty, restored or of another history, so its keyring may be a foreign one.
pub(super) const KEYRING_OF_NEWCOMER: FlagAddition = FlagAddition("keyring-newcomer");

// These travel in groups, which the functions below write and read: a `SecretReport`, the table of epochs, the match zxids, a `HistoryRecord`, and a
// `TreeReport`.
const LEARNERS_KEYRING: KeyringAddition = KeyringAddition("keyring-own");
const KEYRING_READY: NumberAddition<u64> = NumberAddition::named("keyring-ready");
const EPOCH_END: NumberAddition<Zxid> = NumberAddition::named("epoch-end");
const EPOCH_TIME: NumberAddition<u64> = NumberAddition::named("epoch-time");
const MATCH_ZXID_OF: NumberAddition<u64> = NumberAddition::named("floor-of");
const MATCH_ZXID: NumberAddition<Zxid> = NumberAddition::named("floor");
const HISTORY: NumberAddition<u64> = NumberAddition::named("history");
const TREE_ZXID: NumberAddition<Zxid> = NumberAddition::named("tree-zxid");
const TREE_DIGEST: NumberAddition<u64> = NumberAddition::named("tree-digest");
const TREE_REST: NumberAddition<u64> = NumberAddition::named("tree-rest");
const TREE_TRUSTED: FlagAddition = FlagAddition("tree-trusted");
const TREE_COPY: FlagAddition = FlagAddition("tree-copy");

/// A value that travels as a number.
pub(super) trait WireNumber {
    fn to_wire(self) -> u64;
    fn from_wire(number: u64) -> Self;
}

/// An addition with a value.
#[derive(Debug)]
pub(super) struct NumberAddition<T>(&'static str, PhantomData<T>);

impl<T: WireNumber> NumberAddition<T> {
    const fn named(name: &'static str) -> Self {
        Self(name, PhantomData)
    }

    pub(super) fn add(&self, mut packet: QuorumPacket, value: T) -> QuorumPacket {
        let id = Id { scheme: self.0.into(), id: value.to_wire().to_string().into() };
        packet.auth_info.get_or_insert_default().push(id);
        packet
    }

    pub(super) fn add_some(&self, packet: QuorumPacket, value: Option<T>) -> QuorumPacket {
        match value {
            Some(value) => self.add(packet, value),
            None => packet,
        }
    }

    /// `None` if the packet lacks it, or it is no number.
    pub(super) fn read(&self, packet: &QuorumPacket) -> Option<T> {
        self.all(packet).next()
    }

    /// The values in their order. They end at the first that is no number, so that the lists of a group stay in step.
    fn all(&self, packet: &QuorumPacket) -> impl Iterator<Item = T> {
        let ids = packet.auth_info.iter().flatten().filter(|id| &*id.scheme == self.0);
        ids.map_while(|id| id.id.parse().ok().map(T::from_wire))
    }
}

/// Adds the leader's table of epochs to SNAP: the last zxid of each epoch, and the time of its first transaction. A time that the
/// leader does not know is 0. The times tell two histories apart that have used the same zxids.
pub(super) fn add_epochs(mut packet: QuorumPacket, epochs: &EpochTable) -> QuorumPacket {
    for row in epochs.rows() {
        packet = EPOCH_END.add(packet, row.zxid);
        packet = EPOCH_TIME.add(packet, row.began_ms.unwrap_or(0).cast_unsigned());
    }
    packet
}

pub(super) fn read_epochs(packet: &QuorumPacket) -> EpochTable {
    let rows = EPOCH_END.all(packet).zip(EPOCH_TIME.all(packet));
    rows.map(|(zxid, time)| HistoryPoint { zxid, began_ms: (time != 0).then_some(time.cast_signed()) })
        .collect()
}

/// Adds the record of the sender's history to NEWLEADER.
pub(super) fn add_history(packet: QuorumPacket, record: &HistoryRecord) -> QuorumPacket {
    record.to_numbers().into_iter().fold(packet, |packet, number| HISTORY.add(packet, number.cast_unsigned()))
}

pub(super) fn read_history(packet: &QuorumPacket) -> Option<HistoryRecord> {
    HistoryRecord::from_numbers(&mut HISTORY.all(packet).map(u64::cast_signed))
}

/// Adds the match zxid of each voter, which is a commit that the leader has seen it log. One PING in each tick has them. A voter
/// whose log later ends before its match zxid has lost data that it had acknowledged.
pub(super) fn add_match_zxids(mut packet: QuorumPacket, match_zxids: &[(ServerId, Zxid)]) -> QuorumPacket {
    for (voter, match_zxid) in match_zxids {
        packet = MATCH_ZXID_OF.add(packet, voter.0.cast_unsigned());
        packet = MATCH_ZXID.add(packet, *match_zxid);
    }
    packet
}

pub(super) fn read_match_zxids(packet: &QuorumPacket) -> impl Iterator<Item = (ServerId, Zxid)> {
    MATCH_ZXID_OF.all(packet).map(|voter| ServerId(voter.cast_signed())).zip(MATCH_ZXID.all(packet))
}

/// An addition that is set if it is 1. An unset one is left out.
#[derive(Debug)]
pub(super) struct FlagAddition(&'static str);

impl FlagAddition {
    pub(super) fn add_if(&self, packet: QuorumPacket, is_set: bool) -> QuorumPacket {
        NumberAddition::<u64>::named(self.0).add_some(packet, is_set.then_some(1))
    }

    pub(super) fn is_set(&self, packet: &QuorumPacket) -> bool {
        NumberAddition::<u64>::named(self.0).read(packet) == Some(1)
    }
}

/// An addition whose value is the text of a keyring.
#[derive(Debug)]
pub(super) struct KeyringAddition(&'static str);

impl KeyringAddition {
    pub(super) fn add(&self, mut packet: QuorumPacket, keyring: &Keyring) -> QuorumPacket {
        let id = Id { scheme: self.0.into(), id: keyring.to_text().into() };
        packet.auth_info.get_or_insert_default().push(id);
        packet
    }

    pub(super) fn read(&self, packet: &QuorumPacket) -> Option<Keyring> {
        Keyring::parse(&packet.auth_info.iter().flatten().find(|id| &*id.scheme == self.0)?.id)
    }
}

/// What a learner says about the generated secret, in FOLLOWERINFO and in each PING to a leader that has a keyring.
#[derive(Debug)]
pub(crate) struct SecretReport {
    pub keyring: Keyring,
    /// The learner and its observers, if all of them have stored this keyring and agree to its use. Otherwise none.
    pub ready: Vec<ServerId>,
}

impl SecretReport {
    pub(super) fn add_to(&self, packet: QuorumPacket) -> QuorumPacket {
        let packet = LEARNERS_KEYRING.add(packet, &self.keyring);
        self.ready.iter().fold(packet, |packet, id| KEYRING_READY.add(packet, id.0.cast_unsigned()))
    }

    pub(super) fn read(packet: &QuorumPacket) -> Option<Self> {
        let keyring = LEARNERS_KEYRING.read(packet)?;
        Some(Self {
            keyring,
            ready: KEYRING_READY.all(packet).map(|id| ServerId(id.cast_signed())).collect(),
        })
    }
}

impl TreeReport {
    pub(super) fn add_some(packet: QuorumPacket, report: Option<Self>) -> QuorumPacket {
        let Some(Self { zxid, fingerprint, fits_log, trusted, is_copy }) = report else { return packet };

        let packet = TREE_ZXID.add(packet, zxid);
        let packet = TREE_DIGEST.add(packet, fingerprint.digest.cast_unsigned());
        let packet = TREE_REST.add(packet, fingerprint.rest);
        let packet = CONTRADICTS_LOG.add_if(packet, !fits_log);
        let packet = TREE_TRUSTED.add_if(packet, trusted);
        TREE_COPY.add_if(packet, is_copy)
    }

    pub(super) fn read(packet: &QuorumPacket) -> Option<Self> {
        Some(Self {
            zxid: TREE_ZXID.read(packet)?,
            fingerprint: Fingerprint {
                digest: TREE_DIGEST.read(packet)?.cast_signed(),
                rest: TREE_REST.read(packet)?,
            },
            fits_log: !CONTRADICTS_LOG.is_set(packet),
            trusted: TREE_TRUSTED.is_set(packet),
            is_copy: TREE_COPY.is_set(packet),
        })
    }
}

impl WireNumber for u64 {
    fn to_wire(self) -> u64 {
        self
    }

    fn from_wire(number: u64) -> Self {
        number
    }
}

impl WireNumber for usize {
    fn to_wire(self) -> u64 {
        self as u64
    }

    fn from_wire(number: u64) -> Self {
        number.try_into().unwrap_or(Self::MAX)
    }
}

impl WireNumber for Zxid {
    fn to_wire(self) -> u64 {
        self.0.cast_unsigned()
    }

    fn from_wire(number: u64) -> Self {
        Self(number.cast_signed())
    }
}

/// In milliseconds.
impl WireNumber for Instant {
    fn to_wire(self) -> u64 {
        self.ms_since(Self(0))
    }

    fn from_wire(number: u64) -> Self {
        Self(0).plus_ms(number)
    }
}

impl WireNumber for Extensions {
    fn to_wire(self) -> u64 {
        self as u64
    }

    fn from_wire(number: u64) -> Self {
        Self::from_number(usize::from_wire(number))
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::Writer;
    use zk_jute::quorum::PacketType;

    use super::*;
    use crate::zab::packets::bare;

    const PING: QuorumPacket = bare(PacketType::Ping, Zxid(9));
    const REPORT: TreeReport = TreeReport {
        zxid: Zxid(7),
        fingerprint: Fingerprint { digest: -1, rest: 3 },
        fits_log: false,
        trusted: true,
        is_copy: true,
    };

    fn text(packet: &QuorumPacket) -> String {
        let ids = packet.auth_info.iter().flatten().map(|id| format!("{}={}", id.scheme, id.id));
        ids.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn an_addition_is_an_identity_of_upstreams_packet() {
        let bytes = Writer::build(|writer| ROUND.add(PING, 12).encode(writer));
        assert_eq!(
            &bytes[..],
            b"\0\0\0\x05\0\0\0\0\0\0\0\x09\xff\xff\xff\xff\0\0\0\x01\0\0\0\x05round\0\0\0\x0212"
        );
    }

    /// Members of other releases depend on these names and units. `round` has the test above, and the log repair has its own in
    /// `log_repair_packets.rs`.
    #[test]
    fn each_addition_keeps_its_name_and_its_unit() {
        let at = Instant(0).plus_ms(1_500);
        let flags =
            [HAS_EXTENSIONS, LOGS_RESUMPTIONS, DIVERGED, COMPARES, OUTVOTED, PROVEN, SLOW, WANTS_TO_LEAD];
        let packets = [
            (HEADROOM_WITHOUT_WATCHES.add(HEADROOM.add(PING, 1), 2), "memory=1 memory-idle=2"),
            (EXTENSIONS.add(REQUESTS.add(PING, 3), Extensions::Announced), "memory-requests=3 keeper=2"),
            (SILENCE.add(CONFIRMED.add(PING, at), 4), "confirmed=1500 silence=4"),
            (FITS_UNTIL.add(CLOCK.add(PING, at), Zxid(1 << 32)), "clock=1500 fits=4294967296"),
            (
                flags.iter().fold(PING, |packet, flag| flag.add_if(packet, true)),
                "keeper=1 resumptions=1 diverged=1 compares=1 outvoted=1 tree-proven=1 slow=1 lead=1",
            ),
            (flags.iter().fold(PING, |packet, flag| flag.add_if(packet, false)), ""),
            (
                TreeReport::add_some(PING, Some(REPORT)),
                "tree-zxid=7 tree-digest=18446744073709551615 tree-rest=3 tree-doubt=1 tree-trusted=1 tree-copy=1",
            ),
            (
                HEARTBEATS.add(PROPOSED.add(TAKES_LEASES.add_if(PARKS.add_if(PING, true), true), Zxid(5)), 6),
                "holds=1 pieces=1 proposed=5 heartbeats=6",
            ),
            (REQUIRES_MORE.add_if(PING, true), "owes-more=1"),
            (DISK_FULL.add_if(DISK_FOR_DATA.add(PING, 7), true), "disk=7 disk-full=1"),
            (
                EXPIRED.add(LEASE_AFTER.add(ON_HEARTBEAT_LINK.add_if(PING, true), Zxid(7)), 8),
                "beside=1 lease-after=7 expired=8",
            ),
            (LOG_END.add(LONG_DIFF.add_if(PING, true), Zxid(5)), "long-diff=1 log-end=5"),
            (EPOCH_TIME.add(EPOCH_END.add(PING, Zxid(5)), 6), "epoch-end=5 epoch-time=6"),
            (MATCH_ZXID.add(MATCH_ZXID_OF.add(PING, 2), Zxid(5)), "floor-of=2 floor=5"),
            (
                SecretReport { keyring: Keyring::default(), ready: vec![ServerId(2)] }
                    .add_to(LEADERS_KEYRING.add(PING, &Keyring::parse("3 a").expect("a keyring"))),
                "keyring=3 0000000000000000000000000000000a keyring-own=0 keyring-ready=2",
            ),
        ];
        for (packet, expected) in &packets {
            assert_eq!(text(packet), *expected);
        }
        assert_eq!(
            (CONFIRMED.read(&packets[2].0), TreeReport::read(&packets[6].0)),
            (Some(at), Some(REPORT))
        );
    }
}
