//! What a member without a leader tells the other voters about its own data.
//!
//! A vote does not show that: it may be for another member, or the sender may have no vote at all. So the sender adds a report, as a
//! comment before the configuration in its notification. Java members skip comments.

use zk_jute::damage::LogPosition;
use zk_jute::election::{Notification, PeerState};
use zk_jute::{Epoch, ServerId, Zxid};

use super::vote_flag::VoteFlag;

const PREFIX: &str = "#history ";

/// How far others can rely on the data of the sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HistoryKind {
    /// It votes, and has all that it has acknowledged.
    Intact,
    /// It is empty, or its files look restored.
    Restored,
    /// It cannot lead with its data. It has damaged files, has quarantined them, is reading its disk again,
    /// or is fenced.
    CannotLead,
    /// It does not know how much it has, for example before it has first read its disk.
    Unknown,
}

/// The words on the wire, in the order of the variants.
const KINDS: [(HistoryKind, &str); 4] = [
    (HistoryKind::Intact, "whole"),
    (HistoryKind::Restored, "back"),
    (HistoryKind::CannotLead, "withheld"),
    (HistoryKind::Unknown, "unknown"),
];

/// A *report*: where the history of a voter without a leader ends, and how far others can rely on its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct HistoryReport {
    pub kind: HistoryKind,
    /// The epoch and the zxid at which the history of the sender ends, or up to which it had acknowledged if its files are
    /// damaged or moved away.
    pub last_acked: LogPosition,
    /// The last commit that the sender knows the receiver to have logged, like Raft's match index. No leader
    /// removes a commit. So if the log of the receiver ends earlier, its files have gone back to an older
    /// state, as after a restore.
    pub match_zxid: Zxid,
}

impl HistoryReport {
    /// A report that says nothing but its kind and its position. Every log reaches the `match_zxid` zero.
    pub(crate) const fn of(kind: HistoryKind, last_acked: LogPosition) -> Self {
        Self { kind, last_acked, match_zxid: Zxid::ZERO }
    }

    /// A sender that does not know how much it has counts as one with data. Otherwise empty members could begin a new ensemble
    /// without the writes that it may have.
    pub(crate) fn has_data(&self) -> bool {
        self.kind == HistoryKind::Unknown || self.last_acked.1 > Zxid::ZERO
    }

    /// Puts the comment `#history KIND EPOCH ZXID MATCH_ZXID` before the configuration. A notification without a
    /// configuration gets no report.
    pub(crate) fn add_to(self, mut notification: Notification) -> Notification {
        let (word, (epoch, zxid)) = (KINDS[self.kind as usize].1, self.last_acked);
        let line = format!("{PREFIX}{word} {epoch} {} {}\n", zxid.0, self.match_zxid.0);
        notification.config = notification.config.map(|text| [line.as_bytes(), &text].concat().into());
        notification
    }

    /// Returns `None` if the notification has no report, or a malformed one.
    pub(crate) fn read(notification: &Notification) -> Option<Self> {
        let config = str::from_utf8(notification.config.as_ref()?).ok()?;
        let mut comments = config.lines().take_while(|line| line.starts_with('#'));
        let mut words = comments.find_map(|line| line.strip_prefix(PREFIX))?.split(' ');

        let kind_word = words.next()?;
        let (kind, _) = KINDS.into_iter().find(|(_, word)| *word == kind_word)?;
        let epoch = Epoch::try_from(non_negative(words.next()?)?).ok()?;
        let zxid = Zxid(non_negative(words.next()?)?);
        let match_zxid = Zxid(non_negative(words.next()?)?);
        Some(Self { kind, last_acked: (epoch, zxid), match_zxid })
    }

    /// Derives a report from the vote of a Java server. Such a member has no more than the candidate that
    /// it votes for.
    pub(crate) fn of_vote(notification: &Notification, me: ServerId) -> Option<Self> {
        // Only a member that looks for a leader votes. Any other names its leader, and the caller records that separately.
        if notification.state != PeerState::Looking {
            return None;
        }

        // The sender says that its own history is empty, by a flag or, if it is a Java server, by a vote with epoch and zxid 0.
        // It may have lost its disk, so it does not count as intact.
        if VoteFlag::Empty.is_in(notification) {
            return Some(Self::of(HistoryKind::Restored, LogPosition::default()));
        }

        // A negative zxid is `Zxid::NONE`: the sender has no vote to give. A vote for this member may be for the history that it
        // has since lost.
        if notification.zxid < Zxid::ZERO || notification.leader == me {
            return None;
        }

        // The candidate's position stands in for the sender's, as an upper bound.
        let epoch = Epoch::try_from(notification.peer_epoch).ok()?;
        Some(Self::of(HistoryKind::Intact, (epoch, notification.zxid)))
    }
}

fn non_negative(word: &str) -> Option<i64> {
    word.parse().ok().filter(|number| *number >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of other releases depend on this text.
    #[test]
    fn a_report_keeps_its_form() {
        let config = Some("version=0".into());
        let vote = Notification {
            state: PeerState::Looking,
            leader: ServerId(1),
            zxid: Zxid(3),
            election_epoch: 1,
            peer_epoch: 0,
            version: 2,
            config,
        };
        for (kind, word) in
            KINDS.map(|(kind, _)| kind).into_iter().zip(["whole", "back", "withheld", "unknown"])
        {
            let report =
                HistoryReport { match_zxid: Zxid(11), ..HistoryReport::of(kind, (Epoch::new(2), Zxid(17))) };
            let told = VoteFlag::Unreliable.add_if(true, report.add_to(vote.clone()));
            assert_eq!(told.config, Some(format!("#unreliable\n#history {word} 2 17 11\nversion=0").into()));
            assert_eq!((HistoryReport::read(&told), HistoryReport::read(&vote)), (Some(report), None));
        }
    }
}
