//! Damages inputs. The same seed gives the same damage.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

pub(crate) struct Random(ChaCha8Rng);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `end`, which must not be 0.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        (self.next() % end as u64) as usize
    }

    pub(crate) fn bytes(&mut self, length: usize) -> Vec<u8> {
        (0..length).map(|_| self.next() as u8).collect()
    }
}

/// Numbers at the limits of lengths, counts and codes.
const EDGES: [i32; 12] = [0, 1, -1, -2, i32::MAX, i32::MIN, 0xf_ffff, 0x10_0000, 0x7f, 0x80, 255, 65_536];

/// A damaged copy of `seed`. It may contain a part of `other`.
pub(crate) fn mutate(random: &mut Random, seed: &[u8], other: &[u8]) -> Vec<u8> {
    let mut input = seed.to_vec();
    for _ in 0..=random.below(4) {
        change(random, &mut input, other);
    }
    input
}

fn change(random: &mut Random, input: &mut Vec<u8>, other: &[u8]) {
    if input.is_empty() {
        *input = random.bytes(16);
        return;
    }
    let at = random.below(input.len());
    let end = at + random.below(input.len() - at + 1);
    match random.below(8) {
        0 => input[at] ^= 1 << random.below(8),
        1 => input[at] = random.next() as u8,
        2 => {
            let edge = EDGES[random.below(EDGES.len())].to_be_bytes();
            let end = input.len().min(at + 4);
            input[at..end].copy_from_slice(&edge[..end - at]);
        }
        3 => drop(input.drain(at..end)),
        4 => {
            let part = input[at..end].to_vec();
            input.splice(at..at, part);
        }
        5 => {
            let length = random.below(9);
            input.splice(at..at, random.bytes(length));
        }
        6 => input.truncate(at),
        _ if other.is_empty() => {}
        _ => {
            let from = random.below(other.len());
            input.splice(at..end, other[from..].iter().take(64).copied());
        }
    }
}
