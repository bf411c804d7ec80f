//! The [`HardState`] of a member, and its bytes. No I/O.
//!
//! Upstream's files cannot tell a torn tail from damage, a lost log from none, or a flipped bit from another epoch. The hard state
//! can, because it has a checksum and is written separately from them. Its file is called `promises`.
//! [`crate::recovery::judge`] compares it with the logs.
//!
//! The hard state has 128 bytes, in big-endian order:
//!
//! | bytes | content                                                      |
//! |-------|--------------------------------------------------------------|
//! | 4     | `ZKP1`                                                       |
//! | 8     | the generation                                               |
//! | 4     | the stage in the low byte, and the flags above it            |
//! | 3 × 4 | the accepted, the current and the required epoch (0 if none) |
//! | 2 × 8 | the durable and the committed zxid                           |
//! | 2 × 8 | the machine's boot, and the identity of the file             |
//! | 8 × 8 | the ends of epochs, padded with 0                            |
//! | 4     | a CRC-32                                                     |

use bytes::Bytes;
use zk_jute::damage::LogPosition;
use zk_jute::{Epoch, Reader, Writer, Zxid};

/// "ZKP1".
const MAGIC: i32 = 0x5a4b_5031;
/// A start needs only the ends of epochs that lie between two logs after its snapshot. A member writes a snapshot soon after each
/// start, so there are rarely two of them.
const EPOCH_ENDS_MAX: usize = 8;
/// The flags, which share a number with the stage.
const DIVERGED: u32 = 1 << 8;
const LOG_REPAIRED: u32 = 1 << 9;
const COPY: u32 = 1 << 10;
const CUT: u32 = 1 << 11;
/// The two fields of the stage `Unverified`. They are written inverted, in place of the file's identity, which gives -4 to -1. A
/// real identity is a time of creation or an inode number, and so is not in that range.
const UNVERIFIED_RESTORED: i64 = 1;
const UNVERIFIED_EXACT: i64 = 1 << 1;
/// Every hard state has this length, so it is overwritten in place and needs no new space.
pub(crate) const LEN: usize = 4 + 8 + 4 * 4 + 4 * 8 + EPOCH_ENDS_MAX * 8 + 4;

/// What the member did when it wrote the hard state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum HardStateStage {
    #[default]
    Running,
    /// It has stopped in good order, and has written the marker file `clean`.
    Stopped,
    /// It has begun a resync or a log repair. Until it has a history again, it requires the position [`HardState::last_acked`].
    AwaitsResync,
    /// It has loaded files that may lack what it has acknowledged. With `is_restored`, a person seems to have chosen them. With
    /// `is_exact`, it has acknowledged nothing beyond `durable`. See [`zk_jute::damage::UnverifiedHistory`].
    ///
    /// On disk this is `Running` with a negative identity, which is the format of 0.4.0.
    Unverified { is_restored: bool, is_exact: bool },
}

/// The *hard state*, as in Raft: a small record of the member's epochs, and of its last logged and committed
/// zxids. It lies outside the logs, so that a start can tell whether those have lost transactions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct HardState {
    /// Rises with each durable write. The hard state is in two files, and the one with the later generation counts.
    pub(crate) generation: i64,
    pub(crate) stage: HardStateStage,
    /// The tree of these files has lost a comparison with other members, or does not fit the digests of a repaired log.
    pub(crate) diverged: bool,
    /// The logs may have records of other members, and the member has logged nothing since. If the tree then does not fit the
    /// logged digests, the member counts as diverged.
    pub(crate) repaired: bool,
    /// The tree came as a snapshot from a leader whose own tree was not confirmed yet. It would repeat an error of that leader, so
    /// it is no independent evidence when members compare their trees.
    pub(crate) copy: bool,
    /// A TRUNC has cut the log at `durable`. Since then the member has logged nothing of an epoch before `accepted`. With it, a
    /// start notices if a stale copy of the log has brought the truncated transactions back.
    pub(crate) cut: bool,
    pub(crate) accepted: Epoch,
    pub(crate) current: Epoch,
    /// With [`HardStateStage::AwaitsResync`]: set if the member requires the position of another voter, not its own. It is that
    /// position's epoch, but at most `current`. A member does so if it has lost track of how much it has acknowledged.
    pub(crate) required_epoch: Option<Epoch>,
    /// The log was durable up to here. After a power cut it may have been durable further.
    pub(crate) durable: Zxid,
    /// The member knew that all up to here is committed. The log may not have it yet.
    pub(crate) committed: Zxid,
    /// The last zxid of each recent epoch, in order. Any transaction can precede the first of an epoch, so only this list shows
    /// that a log has lost the end of one.
    pub(crate) epoch_ends: Vec<Zxid>,
    /// Identifies the boot of the machine, so that a start can rule out a power cut. See [`crate::Disk::boot`]; 0 if not known.
    pub(crate) boot: i64,
}

impl HardState {
    /// Adds the last transaction of an epoch. It replaces any later end, and the oldest one gives way if the list is full.
    pub(crate) fn add_epoch_end(&mut self, end: Zxid) {
        self.epoch_ends.retain(|earlier| *earlier < end);
        if self.epoch_ends.len() == EPOCH_ENDS_MAX {
            self.epoch_ends.remove(0);
        }
        self.epoch_ends.push(end);
    }

    /// The position that the member may have acknowledged. It requires that while its files are damaged or quarantined.
    pub(crate) fn last_acked(&self) -> LogPosition {
        (self.required_epoch.unwrap_or(self.current), self.durable)
    }

    /// Records an orderly stop. A member that awaits a resync or is unverified keeps that stage.
    pub(crate) fn stop(&mut self) {
        if self.stage == HardStateStage::Running {
            self.stage = HardStateStage::Stopped;
        }
    }

    /// True if a log that ends at `last` has a transaction that was cut from it.
    pub(crate) fn has_dropped(&self, last: Zxid) -> bool {
        // While `cut` is set, the member has logged nothing of an earlier epoch. So such a transaction is from before the TRUNC.
        self.cut && last > self.durable && last.epoch() < self.accepted
    }

    /// Takes back the acknowledgements after `zxid`.
    pub(crate) fn lower_to(&mut self, zxid: Zxid) {
        // `cut` means a cut at `durable`, so it holds only while the history ends there.
        if zxid != self.durable {
            self.cut = false;
        }
        self.durable = self.durable.min(zxid);
        self.committed = self.committed.min(zxid);
        // An end at `zxid` goes too: that epoch is the last one again, and may continue.
        self.epoch_ends.retain(|end| *end < zxid);
    }

    /// Records that the history is intact, and ends at `last`.
    pub(crate) fn run_from(&mut self, last: Zxid) {
        self.lower_to(last);
        self.stage = HardStateStage::Running;
        self.durable = last;
        self.required_epoch = None;
    }

    /// Returns the bytes for the file with this [`crate::Disk::identity`]. A start that finds them in another file knows that
    /// they were copied. The stage `Unverified` records no identity.
    pub(crate) fn encode(&self, identity: i64) -> Vec<u8> {
        let (stage, identity) = match self.stage {
            HardStateStage::Running => (0, identity),
            HardStateStage::Stopped => (1, identity),
            HardStateStage::AwaitsResync => (2, identity),
            HardStateStage::Unverified { is_restored, is_exact } => {
                let bits =
                    (i64::from(is_restored) * UNVERIFIED_RESTORED) | (i64::from(is_exact) * UNVERIFIED_EXACT);
                (0, !bits)
            }
        };
        let stage_and_flags: u32 = stage
            | (u32::from(self.diverged) * DIVERGED)
            | (u32::from(self.repaired) * LOG_REPAIRED)
            | (u32::from(self.copy) * COPY)
            | (u32::from(self.cut) * CUT);

        let body = Writer::build(|writer| {
            writer.i32(MAGIC);
            writer.i64(self.generation);
            writer.i32(stage_and_flags.cast_signed());
            writer.i32(self.accepted.get().cast_signed());
            writer.i32(self.current.get().cast_signed());
            writer.i32(self.required_epoch.map_or(0, Epoch::get).cast_signed());
            writer.i64(self.durable.0);
            writer.i64(self.committed.0);
            writer.i64(self.boot);
            writer.i64(identity);
            for index in 0..EPOCH_ENDS_MAX {
                writer.i64(self.epoch_ends.get(index).map_or(0, |end| end.0));
            }
        });
        [&body[..], &crc32fast::hash(&body).to_be_bytes()].concat()
    }

    /// Returns the hard state, and the identity of the file that it was written to. `None` if the bytes are no hard state.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(Self, i64)> {
        let (body, checksum) = bytes.get(..LEN)?.split_last_chunk::<4>()?;
        let mut reader = Reader::new(Bytes::copy_from_slice(body));
        if crc32fast::hash(body) != u32::from_be_bytes(*checksum) || reader.i32().ok()? != MAGIC {
            return None;
        }

        let generation = reader.i64().ok()?;
        let stage_and_flags = reader.i32().ok()?.cast_unsigned();
        let accepted = decode_epoch(reader.i32().ok()?)?;
        let current = decode_epoch(reader.i32().ok()?)?;
        let required_epoch = decode_epoch(reader.i32().ok()?)?;
        let durable = Zxid(reader.i64().ok()?);
        let committed = Zxid(reader.i64().ok()?);
        let boot = reader.i64().ok()?;
        let identity = reader.i64().ok()?;
        let ends = (0..EPOCH_ENDS_MAX).map_while(|_| reader.i64().ok().filter(|end| *end > 0));
        let epoch_ends = ends.map(Zxid).collect();
        // A member accepts an epoch before it enters it, so no server has written this.
        if current > accepted {
            return None;
        }

        let stage = match stage_and_flags & !(DIVERGED | LOG_REPAIRED | COPY | CUT) {
            0 if (-4..0).contains(&identity) => {
                let bits = !identity;
                HardStateStage::Unverified {
                    is_restored: bits & UNVERIFIED_RESTORED != 0,
                    is_exact: bits & UNVERIFIED_EXACT != 0,
                }
            }
            0 => HardStateStage::Running,
            1 => HardStateStage::Stopped,
            2 => HardStateStage::AwaitsResync,
            _ => return None,
        };
        let hard_state = Self {
            generation,
            stage,
            diverged: stage_and_flags & DIVERGED != 0,
            repaired: stage_and_flags & LOG_REPAIRED != 0,
            copy: stage_and_flags & COPY != 0,
            cut: stage_and_flags & CUT != 0,
            accepted,
            current,
            required_epoch: (required_epoch > Epoch::ZERO).then_some(required_epoch),
            durable,
            committed,
            epoch_ends,
            boot,
        };
        Some((hard_state, identity))
    }
}

fn decode_epoch(number: i32) -> Option<Epoch> {
    Epoch::try_from(i64::from(number)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> HardState {
        HardState {
            generation: 7,
            stage: HardStateStage::Stopped,
            diverged: false,
            repaired: false,
            copy: false,
            cut: false,
            required_epoch: Some(Epoch::new(1)),
            accepted: Epoch::new(3),
            current: Epoch::new(2),
            durable: Zxid(0x2_0000_0009),
            committed: Zxid(0x2_0000_0008),
            epoch_ends: vec![Zxid(0x1_0000_0005)],
            boot: 0x11,
        }
    }

    #[test]
    fn the_format_stays_as_it_was_first_written() {
        let hex: String = sample().encode(0x22).iter().map(|byte| format!("{byte:02x}")).collect();
        let head = "5a4b5031 0000000000000007 00000001 00000003 00000002 00000001 0000000200000009 0000000200000008 \
                    0000000000000011 0000000000000022 0000000100000005";
        assert_eq!(hex, format!("{}{}7f8d95c6", head.replace(' ', ""), "0".repeat(7 * 16)));
        assert_eq!(HardState::decode(&sample().encode(0x22)), Some((sample(), 0x22)));
        let diverged = HardState {
            diverged: true,
            repaired: true,
            copy: true,
            cut: true,
            required_epoch: None,
            ..sample()
        };
        assert_eq!(diverged.encode(0)[12..16], [0, 0, 15, 1]);
        assert_eq!(HardState::decode(&diverged.encode(0)), Some((diverged, 0)));
        let unverified = HardState {
            stage: HardStateStage::Unverified { is_restored: true, is_exact: false },
            ..sample()
        };
        assert_eq!(
            unverified.encode(0x22),
            HardState { stage: HardStateStage::Running, ..sample() }.encode(-2)
        );
        assert_eq!(HardState::decode(&unverified.encode(0x22)), Some((unverified, -2)));
    }

    #[test]
    fn no_flipped_bit_and_no_cut_is_a_hard_state() {
        let intact = sample().encode(0);
        assert_eq!(intact.len(), LEN);
        for bit in 0..8 * LEN {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!((HardState::decode(&bytes), HardState::decode(&intact[..bit / 8])), (None, None));
        }
        assert_eq!(HardState::decode(&[0; LEN]), None);
    }
}
