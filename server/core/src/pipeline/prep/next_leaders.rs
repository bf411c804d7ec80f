//! Whether a session may end in pieces. A leader that does not know them would let the client resume its session between two.

use zk_jute::SessionId;

use crate::config::Rules;
use crate::tree::{CLOSING_TIMEOUT, DataTree};

/// A larger session ends in pieces in any case, because an older member would be silent for too long while it applies the close.
const PIECES_AT_ONCE: usize = 250;

/// What is known of the other voters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum NextLeaders {
    KnowPieces,
    /// A voter is not connected. A session gets pieces if its paths do not fit into one transaction.
    Unknown,
    /// A voter is a Java server or an earlier release. A close leaves out a list that does not fit.
    Older,
}

impl NextLeaders {
    /// The most nodes with which `session` ends in one transaction. `None` if that is one piece.
    pub(super) fn nodes_at_once(self, tree: &DataTree, session: SessionId, rules: &Rules) -> Option<usize> {
        let avoids_pieces = match self {
            Self::KnowPieces => false,
            Self::Unknown => tree.session_timeout(session) != Some(CLOSING_TIMEOUT),
            Self::Older => true,
        };
        let most = PIECES_AT_ONCE * rules.step_nodes;
        (avoids_pieces && tree.ephemerals_count_of(session) <= most).then_some(most)
    }
}
