//! What a member has on its disk, as one value.

use crate::server_status::ServerStatus;
use crate::states::DataState;
use crate::zxid::Zxid;

/// The state of a member's data. The flags of a [`ServerStatus`] can overlap, and [`ServerStatus::data`] alone decides which
/// wins.
///
/// A *history* is what a member has once it has logged a transaction or has taken part in an epoch. Without one, it has no vote.
///
/// A resync is no state of the data. During one, the member first still has its old data, and is then [`Self::Blank`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberData {
    /// The member does not answer. No server status has this state.
    Unknown,
    /// It still reads its disk, or it was asked to begin and has not done so yet.
    Loading,
    /// It has no history. It waits until the operator lets it begin, or until it gets a history from a leader.
    Blank,
    /// It has a history without a transaction.
    Empty,
    /// It has transactions, and knows of no fault.
    Intact,
    /// It is suspected of divergence. It takes no clients until it has compared its data with that of other members.
    Suspected,
    /// It withholds its vote, for example because its files are restored or copied and voters are absent. The files are not
    /// damaged, and may be the newest that are left.
    Unverified,
    /// It cannot use its files.
    Damaged,
    /// Other members have shown that its data is wrong.
    Diverged,
}

impl MemberData {
    /// Whether the member is known to have a history. Data that cannot be used counts as one.
    #[must_use]
    pub const fn has_history(self) -> bool {
        match self {
            Self::Unknown | Self::Loading | Self::Blank => false,
            Self::Empty
            | Self::Intact
            | Self::Suspected
            | Self::Unverified
            | Self::Damaged
            | Self::Diverged => true,
        }
    }

    /// Whether the data is *unusable*: the member has found it damaged or wrong, and takes no part until it has the leader's.
    #[must_use]
    pub const fn is_unusable(self) -> bool {
        matches!(self, Self::Damaged | Self::Diverged)
    }

    /// Whether nothing is known that would keep the member from voting with a history of its own.
    #[must_use]
    pub const fn allows_vote(self) -> bool {
        match self {
            Self::Loading | Self::Empty | Self::Intact | Self::Suspected => true,
            Self::Unknown | Self::Blank | Self::Unverified | Self::Damaged | Self::Diverged => false,
        }
    }
}

impl<Id> ServerStatus<Id> {
    /// The state of the member's data. What keeps a member from voting comes first, and a fault comes before its absence.
    #[must_use]
    pub fn data(&self) -> MemberData {
        match self.state_of_problem() {
            Some(DataState::Diverged) => return MemberData::Diverged,
            Some(DataState::Damaged) => return MemberData::Damaged,
            Some(DataState::Unverified) => return MemberData::Unverified,
            None => {}
        }
        if self.no_history {
            return MemberData::Blank;
        }
        if self.doubt.is_some() {
            return MemberData::Suspected;
        }

        // The data of a standalone server has no epoch files.
        if self.zxid_logged > Zxid(0) {
            return MemberData::Intact;
        }
        let epoch = self.accepted_epoch_disk.max(self.current_epoch_disk);
        if epoch > Some(0) { MemberData::Empty } else { MemberData::Loading }
    }

    fn state_of_problem(&self) -> Option<DataState> {
        if let Some(problem) = &self.data_problem {
            return Some(problem.state);
        }

        // Only a server of 0.5.0 has the following fields without `data_problem`. It names members if it waits, and none if its
        // files are damaged.
        if self.diverged {
            return Some(DataState::Diverged);
        }
        self.data_error.as_ref()?;
        Some(if self.awaited_members.is_empty() { DataState::Damaged } else { DataState::Unverified })
    }
}
