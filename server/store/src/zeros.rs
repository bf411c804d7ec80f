//! Searches in the zeros that pad a log.

/// A comparison of blocks is much faster than a search by bytes.
static BLOCK: [u8; 256] = [0; 256];

fn is_zero(block: &[u8]) -> bool {
    block == &BLOCK[..block.len()]
}

pub(crate) fn first_nonzero(bytes: &[u8]) -> Option<usize> {
    let start = bytes.chunks(BLOCK.len()).position(|block| !is_zero(block))? * BLOCK.len();
    bytes[start..].iter().position(|byte| *byte != 0).map(|at| start + at)
}

pub(crate) fn last_nonzero(bytes: &[u8]) -> Option<usize> {
    let end = bytes.len() - bytes.rchunks(BLOCK.len()).position(|block| !is_zero(block))? * BLOCK.len();
    bytes[..end].iter().rposition(|byte| *byte != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_byte_is_found_from_both_ends_at_each_place() {
        for at in 0..600 {
            let mut bytes = [0; 600];
            assert_eq!((first_nonzero(&bytes[..at]), last_nonzero(&bytes[..at])), (None, None));
            bytes[at] = 1;
            assert_eq!((first_nonzero(&bytes), last_nonzero(&bytes)), (Some(at), Some(at)));
        }
    }
}
