//! Keeps the place or the memory that an answer has reserved until its caller has taken it.
//!
//! That works only while hyper sends these bytes without a copy, for which the connection must say `is_write_vectored`.

use bytes::Bytes;

struct Guarded<G> {
    bytes: Vec<u8>,
    _guard: G,
}

impl<G> AsRef<[u8]> for Guarded<G> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// `guard` is dropped with the last part of the result.
pub(super) fn guarded(bytes: impl Into<Vec<u8>>, guard: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Guarded { bytes: bytes.into(), _guard: guard })
}
