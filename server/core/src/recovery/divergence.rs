//! Why a member serves no client although its files are intact: it suspects that its tree differs from that of the others.

use std::fmt;

use zk_jute::Zxid;

use crate::tree::DigestMismatch;

/// Why the tree of this member may be wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SuspectedDivergence {
    /// It does not have the digests in its own log. Either the tree is wrong, or the leader that logged them was.
    ContradictsLog(DigestMismatch),
    /// The snapshot at this zxid has valid checksums, and is not the tree that the member wrote.
    SnapshotChanged(Zxid),
    /// It fits its log, and another member has another tree at this zxid.
    Disputed(Zxid),
}

impl SuspectedDivergence {
    pub(crate) const fn zxid(self) -> Zxid {
        let (Self::ContradictsLog(DigestMismatch { zxid, .. })
        | Self::SnapshotChanged(zxid)
        | Self::Disputed(zxid)) = self;
        zxid
    }

    /// The cause and the remedy, for a server that has no other voter to compare its tree with.
    pub fn advice_when_alone(self) -> String {
        format!(
            "{self}, so some znodes may be wrong. Restore a backup. To serve the data as it is, run `zk-server trust` while \
             this server runs"
        )
    }
}

impl fmt::Display for SuspectedDivergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ContradictsLog(first) => {
                write!(f, "its tree contradicts the digests in its log since {}", first.zxid)
            }
            Self::SnapshotChanged(zxid) => write!(f, "its snapshot at {zxid} is not the tree that it wrote"),
            Self::Disputed(zxid) => write!(f, "another member has another tree at {zxid}"),
        }
    }
}
