//! Which history a member has, as it tells the others in each notification, and how two such histories are related.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use zk_jute::damage::LogPosition;
use zk_jute::election::Notification;
use zk_jute::epochs::{EpochTable, HistoryPoint};
use zk_jute::history::{Branch, HistoryRecord, Place};
use zk_jute::{Epoch, Zxid};

use crate::mutants::{mutant, mutate};

const PREFIX: &str = "#history-name";

/// A summary has the newest rows of the table of epochs, so many at most.
pub(crate) const ROWS_MAX: usize = 32;

/// What clients have stored in a history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Content {
    /// It has never had a znode. Health checks leave such a history.
    #[default]
    Untouched,
    /// It has no znode that outlives a session.
    Emptied,
    Data,
    /// The member has transactions and sends no summary, as a Java server.
    Unknown,
}

const CONTENTS: [Content; 3] = [Content::Untouched, Content::Emptied, Content::Data];

/// A *summary*: the history that a member has. The default is that of an empty member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Summary {
    pub record: HistoryRecord,
    pub position: LogPosition,
    pub content: Content,
    /// The member has served in this ensemble with these very files.
    pub is_intact: bool,
    pub is_serving: bool,
    /// See [`zk_jute::epochs::Lineage::is_detached`].
    pub is_detached: bool,
    /// Above 0 if a person has chosen this history. A later choice has a higher number than each that its member has heard of.
    pub choice: u32,
    /// As in a [report](super::history_report::HistoryReport::match_zxid), which a member with a leader does not send. A leader that has
    /// just lost its quorum may be the only one that knows of a commit.
    pub match_zxid: Zxid,
    /// Stands for the creation of its oldest znode, or is 0. Two histories with the same one have a common past.
    pub birthmark: u64,
    pub epochs: EpochTable,
}

/// What one history is to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Relation {
    /// The order of ZAB decides between them.
    Same,
    /// It has left the other by a decision, after this transaction.
    Descendant(Zxid),
    Ancestor,
    /// Both have left a common branch.
    Sibling,
    Foreign,
}

impl Summary {
    /// Stands in for a member that has reported `position`, and has sent no summary.
    pub(crate) fn unknown(position: LogPosition) -> Self {
        let content = if position.1 > Zxid::ZERO { Content::Unknown } else { Content::Untouched };
        Self { position, content, ..Self::default() }
    }

    pub(crate) const fn last_zxid(&self) -> Zxid {
        self.position.1
    }

    pub(crate) const fn has_data(&self) -> bool {
        matches!(self.content, Content::Data | Content::Unknown)
    }

    pub(crate) fn name(&self) -> &[Branch] {
        self.record.name(self.last_zxid())
    }

    /// True if this history has last served as an ensemble at `place`.
    pub(crate) fn has_served_at(&self, place: &Place) -> bool {
        !self.record.voter_sets.is_empty() && self.record.place.fits(place)
    }

    pub(crate) fn is_rival_of(&self, other: &Self) -> bool {
        self.relation_to(other) != Relation::Same
    }

    pub(crate) fn relation_to(&self, other: &Self) -> Relation {
        let is_empty = |summary: &Self| summary.position == LogPosition::default();
        let have_no_transaction = self.last_zxid().max(other.last_zxid()) == Zxid::ZERO;
        let are_alike = is_empty(self) || is_empty(other) || have_no_transaction;
        mutate!(mutant!("histories_have_no_names") => are_alike = true);
        if are_alike {
            return Relation::Same;
        }

        let (own, others) = (self.name(), other.name());
        let has_common_root =
            own.first().is_some_and(|root| others.first().is_some_and(|it| it.id == root.id));
        if !has_common_root {
            return if self.is_foreign_to(other) { Relation::Foreign } else { Relation::Same };
        }

        // The branches of `name` that follow the newest of `earlier`.
        let after = |name: &'_ [Branch], earlier: &[Branch]| {
            let newest = name.iter().position(|branch| Some(branch.id) == earlier.last().map(|it| it.id))?;
            Some(name.get(newest + 1).map(|next| next.left_at))
        };
        match (after(own, others), after(others, own)) {
            (Some(None), _) => Relation::Same,
            (Some(Some(left_at)), _) => Relation::Descendant(left_at),
            (None, Some(_)) => Relation::Ancestor,
            (None, None) => Relation::Sibling,
        }
    }

    /// Decides for two histories whose names do not show a common beginning.
    fn is_foreign_to(&self, other: &Self) -> bool {
        // A standalone server goes on in the epoch of its files, so the tables would not show its writes.
        if self.is_detached || other.is_detached {
            return true;
        }

        // One history can get two names: a leader without a name gives one while the members that have the first are down.
        if let Some(is_shared) = self.epochs.shares_an_epoch(&other.epochs) {
            return !is_shared;
        }

        match (self.name(), other.name()) {
            ([], []) => false,
            (_, []) => self.is_threatened_by(other),
            ([], _) => other.is_threatened_by(self),
            _ => true,
        }
    }

    /// True if the order of ZAB must not decide between this named history and one without a name, as in the files of a Java server.
    /// No epoch shows whether the two are related.
    fn is_threatened_by(&self, unnamed: &Self) -> bool {
        // The files of a Java server date only the epochs after their newest snapshot, so a member that comes from Java often shares
        // none. But it is not an epoch ahead, unless the named member has missed all transactions of an epoch.
        let is_ahead = unnamed.last_zxid().epoch() > self.last_zxid().epoch();
        mutate!(mutant!("files_of_java_win_by_their_epoch") => is_ahead = false);

        // Data may be a later state of a history that has never had a znode. But then it would win by its position, and the other
        // could not serve without it.
        let would_replace = |untouched: &Self, other: &Self| {
            let would_win = untouched.is_serving || untouched.position >= other.position;
            would_win && untouched.content == Content::Untouched && other.content == Content::Data
        };
        (is_ahead && unnamed.content != Content::Unknown)
            || would_replace(self, unnamed)
            || would_replace(unnamed, self)
    }

    /// Takes the name of a member that shows this history and a rival to be one.
    ///
    /// Example: B has been down since epoch 3. A has lost its name and its table of epochs in epoch 5, and may have a new name since.
    /// C has both epochs.
    pub(crate) fn named_by<'a>(&'a self, all: &[&Self]) -> Cow<'a, Self> {
        let joins = |named: &Self, rival: &Self| {
            let is_unproven = !self.is_detached
                && !rival.is_detached
                && self.epochs.shares_an_epoch(&rival.epochs).is_none();
            is_unproven
                && !rival.name().is_empty()
                && self.relation_to(rival) == Relation::Foreign
                && !rival.is_rival_of(named)
        };
        let mut named = all
            .iter()
            .filter(|it| !it.name().is_empty() && it.last_zxid() > Zxid::ZERO && !it.is_rival_of(self));
        match named.find(|named| all.iter().any(|rival| joins(named, rival))) {
            None => Cow::Borrowed(self),
            Some(named) => {
                let record = HistoryRecord {
                    branches: named.name().to_vec(),
                    is_pending: false,
                    ..self.record.clone()
                };
                Cow::Owned(Self { record, ..self.clone() })
            }
        }
    }

    /// The form in votes and in the file `lineage`: the epoch and the zxid; the content; the sum of 1 for intact, 2 for serving and 4
    /// for detached; the choice; the match zxid; the birthmark; the record; and the zxid and the time of each epoch.
    pub(crate) fn to_numbers(&self) -> Vec<i64> {
        let flags =
            i64::from(self.is_intact) + 2 * i64::from(self.is_serving) + 4 * i64::from(self.is_detached);
        let head = [
            self.position.0.get().into(),
            self.last_zxid().0,
            self.content as i64,
            flags,
            self.choice.into(),
            self.match_zxid.0,
            self.birthmark.cast_signed(),
        ];
        let rows = self.epochs.rows().iter().filter_map(|row| Some([row.zxid.0, row.began_ms?]));
        head.into_iter().chain(self.record.to_numbers()).chain(rows.flatten()).collect()
    }

    pub(crate) fn from_numbers(mut numbers: impl Iterator<Item = i64>) -> Option<Self> {
        let position =
            (Epoch::try_from(numbers.next()?).ok()?, Zxid(numbers.next().filter(|zxid| *zxid >= 0)?));
        let content = *CONTENTS.get(usize::try_from(numbers.next()?).ok()?)?;
        let flags = numbers.next()?;
        let choice = u32::try_from(numbers.next()?).ok()?;
        let match_zxid = Zxid(numbers.next()?);
        let birthmark = numbers.next()?.cast_unsigned();
        let record = HistoryRecord::from_numbers(&mut numbers)?;
        let row = || Some(HistoryPoint { zxid: Zxid(numbers.next()?), began_ms: Some(numbers.next()?) });

        Some(Self {
            record,
            position,
            content,
            is_intact: flags & 1 != 0,
            is_serving: flags & 2 != 0,
            is_detached: flags & 4 != 0,
            choice,
            match_zxid,
            birthmark,
            epochs: std::iter::from_fn(row).take(ROWS_MAX).collect(),
        })
    }

    /// Puts the comment `#history-name NUMBERS` before the configuration.
    pub(crate) fn add_to(&self, mut notification: Notification) -> Notification {
        let mut line = PREFIX.to_owned();
        for number in self.to_numbers() {
            let _infallible = write!(line, " {number}");
        }
        notification.config = notification.config.map(|text| [line.as_bytes(), b"\n", &text].concat().into());
        notification
    }

    /// Returns `None` if the notification has no summary, or a malformed one.
    pub(crate) fn read(notification: &Notification) -> Option<Self> {
        let config = str::from_utf8(notification.config.as_ref()?).ok()?;
        let mut comments = config.lines().take_while(|line| line.starts_with('#'));
        let words = comments.find_map(|line| line.strip_prefix(PREFIX))?.split_ascii_whitespace();
        Self::from_numbers(words.map_while(|word| word.parse().ok()))
    }
}

/// The history in the words of a status.
impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The first digits tell a few histories apart.
        match self.name() {
            [] => write!(out, "a history without a name")?,
            [root] => write!(out, "history {:08x}", root.id >> 32)?,
            [root, .., newest] => {
                write!(
                    out,
                    "history {:08x} (branch {:08x} after {})",
                    root.id >> 32,
                    newest.id >> 32,
                    newest.left_at
                )?;
            }
        }

        // The zxid of a member that serves would give a new log line in each tick.
        if self.is_serving {
            return write!(out, ", and serves it");
        }
        write!(out, " up to {}{}", self.last_zxid(), if self.has_data() { "" } else { " without znodes" })
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::ServerId;
    use zk_jute::election::PeerState;

    use super::*;

    /// A history with branches of these ids, whose epoch 1 began at `began_ms`.
    fn summary(ids: &[u64], began_ms: Option<i64>) -> Summary {
        let zxid = Zxid::new(Epoch::new(1), 9);
        let branches = ids.iter().map(|id| Branch { id: *id, left_at: Zxid(id.cast_signed()) }).collect();
        Summary {
            record: HistoryRecord { branches, ..HistoryRecord::default() },
            position: (Epoch::new(1), zxid),
            content: Content::Data,
            epochs: [HistoryPoint { zxid, began_ms }].into_iter().collect(),
            ..Summary::default()
        }
    }

    #[test]
    fn names_relate_histories_and_epochs_stand_in_for_them() {
        let own = summary(&[1, 2], Some(50));
        let ahead = (Epoch::new(2), Zxid::new(Epoch::new(2), 1));
        for (other, relation) in [
            (summary(&[1, 2], None), Relation::Same),
            (summary(&[1], None), Relation::Descendant(Zxid(2))),
            (summary(&[1, 2, 3], None), Relation::Ancestor),
            (summary(&[1, 3], Some(50)), Relation::Sibling),
            (summary(&[7], None), Relation::Foreign),
            (summary(&[7], Some(50)), Relation::Same),
            (summary(&[], Some(60)), Relation::Foreign),
            (summary(&[], None), Relation::Same),
            (Summary { position: ahead, ..summary(&[], None) }, Relation::Foreign),
            (Summary { position: ahead, ..summary(&[], Some(50)) }, Relation::Same),
            (Summary::unknown(ahead), Relation::Same),
            (Summary { is_detached: true, ..summary(&[], Some(50)) }, Relation::Foreign),
            (Summary::unknown(own.position), Relation::Same),
            (Summary::default(), Relation::Same),
        ] {
            assert_eq!(own.relation_to(&other), relation, "{other:?}");
            assert_eq!(other.is_rival_of(&own), relation != Relation::Same, "{other:?}");
        }
    }

    /// Members of other releases depend on this text.
    #[test]
    fn a_summary_keeps_its_form() {
        let vote = Notification {
            state: PeerState::Looking,
            leader: ServerId(1),
            zxid: Zxid(3),
            election_epoch: 1,
            peer_epoch: 0,
            version: 2,
            config: Some("version=0".into()),
        };
        let summary = Summary { is_intact: true, is_detached: true, choice: 3, ..summary(&[8], Some(50)) };
        let told = summary.add_to(vote.clone());

        let text = "#history-name 1 4294967305 2 5 3 0 0 1 8 8 0 0 0 0 4294967305 50\nversion=0";
        assert_eq!(told.config, Some(text.into()));
        assert_eq!((Summary::read(&told), Summary::read(&vote)), (Some(summary), None));
    }
}
