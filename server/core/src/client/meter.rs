//! Counts the requests of one connection while a user watches the load.

use zk_jute::OpCode;

use super::stats::has_transaction;

/// Bytes of a path that a sample keeps.
const PATH_MAX: usize = 256;
/// Bytes before the first part of a multi.
const MULTI_HEADER: usize = 9;

/// What a connection did in one round.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Metered {
    pub reads: u64,
    pub writes: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    /// The operation and the path of one request. Each has the same chance.
    pub sample: Option<(OpCode, String)>,
}

#[derive(Debug)]
pub(super) struct Meter {
    round: Metered,
    /// The output up to here is counted.
    output: u64,
    random: u64,
}

impl Meter {
    pub(super) fn new(output: u64, seed: u64) -> Self {
        Self { round: Metered::default(), output, random: seed }
    }

    pub(super) fn count(&mut self, op: i32, body: &[u8], bytes: usize) {
        let round = &mut self.round;
        if has_transaction(op) {
            round.writes += 1;
        } else {
            round.reads += 1;
        }
        round.bytes_in += bytes as u64;

        // Knuth's generator. A fixed interval would always hit the same request of a repeated sequence.
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        if (self.random >> 33).is_multiple_of(round.reads + round.writes) {
            let shown = |path: &[u8]| String::from_utf8_lossy(&path[..path.len().min(PATH_MAX)]).into_owned();
            round.sample =
                OpCode::from_i32(op).map(|op| (op, first_path(op, body).map(shown).unwrap_or_default()));
        }
    }

    pub(super) fn take(&mut self, output: u64) -> Option<Metered> {
        self.round.bytes_out = output - std::mem::replace(&mut self.output, output);
        Some(std::mem::take(&mut self.round)).filter(|round| *round != Metered::default())
    }
}

pub(super) fn first_path(op: OpCode, body: &[u8]) -> Option<&[u8]> {
    let record = match op {
        // They have passwords.
        OpCode::Auth | OpCode::Sasl => return None,
        OpCode::Multi | OpCode::MultiRead => body.get(MULTI_HEADER..)?,
        _ => body,
    };
    let (len, rest) = record.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*len) as usize).filter(|path| path.starts_with(b"/"))
}
