//! Flags that a member adds to its vote. Most warn others not to rely on it for more than the election.
//!
//! A flag is a comment before the configuration in the notification. Java members skip comments.

use zk_jute::Zxid;
use zk_jute::election::Notification;

use crate::mutants::mutant;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum VoteFlag {
    /// No member may give up its data for a leader's because of this answer. The sender may lack the leader's data, be about to
    /// leave, know of a pending reconfiguration, or be a candidate whose tree does not fit the digests in its own log.
    Unreliable,
    /// The sender has an empty history. It may have lost its disk, so its vote does not show what was committed.
    Empty,
    /// The sender has logged a proposal that takes its vote away. If that is committed, the sender cannot lead.
    Leaving,
    /// The sender has no key, and would use a generated secret for the passwords of sessions from the start.
    WantsSecret,
    /// The sender asks without a plan to give up its data, for example at its first start. So a reconfiguration may count on it.
    KeepsData,
    /// A member that serves sends this vote unasked. One that serves another history answers it.
    Probe,
}

impl VoteFlag {
    const fn line(self) -> &'static [u8] {
        match self {
            Self::Unreliable => b"#unreliable\n",
            Self::Empty => b"#empty\n",
            Self::Leaving => b"#leaving\n",
            Self::WantsSecret => b"#wants-secret\n",
            Self::KeepsData => b"#keeps-data\n",
            Self::Probe => b"#probe\n",
        }
    }

    /// If the flag `applies`, puts it before all other lines of the configuration. A notification without a configuration gets no
    /// flag, but those of this member always have one.
    pub(crate) fn add_if(self, applies: bool, mut notification: Notification) -> Notification {
        if applies {
            notification.config = notification.config.map(|text| [self.line(), &text].concat().into());
        }
        notification
    }

    /// Whether the comments before the configuration have this flag. For `Empty`, a vote for an empty history counts too.
    pub(crate) fn is_in(self, notification: &Notification) -> bool {
        let lines = notification.config.iter().flat_map(|text| text.split_inclusive(|byte| *byte == b'\n'));
        let has_flag = lines.take_while(|line| line.starts_with(b"#")).any(|line| line == self.line());
        if self != Self::Empty {
            return has_flag;
        }
        if mutant!("empty_member_denies_a_commit") {
            return false;
        }

        // A Java member sends no flag. Its vote shows an empty history, but only while it knows no better candidate.
        has_flag || (notification.peer_epoch == 0 && notification.zxid == Zxid::ZERO)
    }
}
