//! Why an election waits, in the words of a member's log and status.
//!
//! [`super::voting`] decides on the wait. No timer ends it, so each text names the absent voters, what may be lost, and the one
//! command with which a person goes on without them.

use zk_jute::{ServerId, Zxid};

use super::history_summary::Summary;
use super::voter_replies::{AwaitedObserver, listed};
use super::voting::{UnverifiedCause, VoteDecision, VoteStep};

/// What a member knows of the other voters in an election that has not ended.
#[derive(Debug)]
pub(crate) struct Attendance {
    /// The members that have not answered, or have gone since.
    pub absent: Vec<ServerId>,
    /// The highest zxid of this member and of the running voters. `None` if no voter is known to have had data, so that the
    /// ensemble may be new.
    pub highest: Option<Zxid>,
}

impl Attendance {
    /// The absent voters and what they may have, as the object of "waits for".
    fn awaited(&self) -> String {
        let writes = match self.highest {
            Some(Zxid::ZERO) => "the only copy of all writes".to_owned(),
            Some(highest) => format!("writes after {highest}"),
            None => "data".to_owned(),
        };
        if self.absent.is_empty() {
            return format!("the other voters, which may have {writes}");
        }
        format!("server {}, which may have {writes}", listed(&self.absent))
    }

    /// The two ways to end the wait. `members` says where to run the command.
    fn remedy(&self, members: &str) -> String {
        let start = match self.absent.as_slice() {
            [] => "Start all voters".to_owned(),
            absent => format!("Start server {}", listed(absent)),
        };
        if self.highest.is_some() {
            format!("{start}. To give those writes up, run `zk-server trust` on {members}")
        } else {
            format!(
                "{start}. If the ensemble is new, you can instead run `zk-server initialize` on {members}"
            )
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct VoteWait {
    pub text: String,
    /// The members for which this member withholds its vote.
    pub awaited: Vec<ServerId>,
    /// False if this member votes, and only others withhold their votes.
    pub is_own: bool,
}

impl VoteWait {
    const EACH: &str = "each member that waits";

    /// The member has no files, and no permission to begin with an empty history. `observer` may have more than all voters.
    pub(crate) fn without_data(mut attendance: Attendance, observer: Option<AwaitedObserver>) -> Self {
        match observer {
            Some(AwaitedObserver::Newer(observer)) => {
                return Self::for_newer_observer("this member has no data", observer, attendance);
            }
            Some(AwaitedObserver::Silent(observer)) => attendance.absent.push(observer),
            None => {}
        }

        let cause = "this member has no data and db.autocreate is false, so it cannot vote until it has copied the data of a leader";
        let remedy = match (attendance.absent.is_empty(), attendance.highest) {
            (true, None) => "If the ensemble is new, run `zk-server initialize` on each member".to_owned(),
            (true, Some(highest)) => format!(
                "If too few members with data are left, run `zk-server trust` on {}, which gives up the writes after {highest}",
                Self::EACH
            ),
            (false, _) => format!("It waits for {}. {}", attendance.awaited(), attendance.remedy(Self::EACH)),
        };
        Self::own(format!("{cause}. {remedy}. On Kubernetes, follow `kubectl zk status`"), attendance)
    }

    /// The member has no files, but a leader or the operator has told it how much it can have acknowledged.
    pub(crate) fn with_bound(attendance: Attendance) -> Self {
        let text = format!(
            "this member has no data, so it votes only for a voter that has all that it may have acknowledged. It waits for {}. {}",
            attendance.awaited(),
            attendance.remedy(Self::EACH)
        );
        Self::own(text, attendance)
    }

    pub(crate) fn in_resync(attendance: Attendance) -> Self {
        let absent = match attendance.absent.as_slice() {
            [] => "the other voters".to_owned(),
            absent => format!("server {}", listed(absent)),
        };
        let text = format!(
            "this member has set its data aside, and waits for a voter that has all its writes. Start {absent}. To give up the \
             writes that it has lost, run `zk-server trust` here: the member then takes back the intact part of its data"
        );
        Self::own(text, attendance)
    }

    /// Explains the wait of a member whose log ends at `last`, and that cannot rely on it because of `cause`. Returns `None` if
    /// it waits for no other voter. `highest` is that of [`Attendance`].
    pub(crate) fn for_decision(
        decision: VoteDecision,
        cause: UnverifiedCause,
        last: Zxid,
        highest: Option<Zxid>,
    ) -> Option<Self> {
        let mut attendance = Attendance { absent: decision.absent, highest };
        let cause = match cause {
            UnverifiedCause::Empty => "this member is empty".to_owned(),
            UnverifiedCause::Restored => {
                format!("this member has copied or older files, which end at {last}")
            }
            UnverifiedCause::HardStateDamaged => {
                format!("the hard state is corrupt, and the history ends at {last}")
            }
            UnverifiedCause::NewHere => {
                format!("this member has files that have never served with these voters, which end at {last}")
            }
            UnverifiedCause::Superseded => {
                "this member has another history than the one that counts".to_owned()
            }
        };

        if let Some(voter) = decision.blocked_by {
            let text = format!(
                "{cause}, so it waits for server {voter}, which may have more and cannot lead. Do what the log of that \
                 server says. To go on without its data, stop it and run `zk-server trust` on {}",
                Self::EACH
            );
            return Some(Self::own_for(voter, text, attendance));
        }
        if let Some(AwaitedObserver::Newer(observer)) = decision.awaited_observer {
            return Some(Self::for_newer_observer(&cause, observer, attendance));
        }
        if decision.step != VoteStep::WaitForVoters {
            return None;
        }

        if let Some(AwaitedObserver::Silent(observer)) = decision.awaited_observer {
            attendance.absent.push(observer);
        }
        let text =
            format!("{cause}, so it waits for {}. {}", attendance.awaited(), attendance.remedy(Self::EACH));
        Some(Self::own(text, attendance))
    }

    /// Adds whose data counts, because `trust` on a superseded member does not choose its own.
    pub(crate) fn naming_winners(self, winners: &[ServerId]) -> Self {
        let text = format!(
            "{}. The ensemble then serves the data of server {}, so check that it has the right volume",
            self.text,
            listed(winners)
        );
        Self { text, ..self }
    }

    fn for_newer_observer(cause: &str, observer: ServerId, attendance: Attendance) -> Self {
        let text = format!(
            "{cause}, and observer {observer} has writes that no voter has. To keep them, restore the voters from a copy of \
             its files. To give them up, run `zk-server trust` on {}",
            Self::EACH
        );
        Self::own_for(observer, text, attendance)
    }

    /// This member votes, but the voters in `withholding` cannot rely on their data. A person may look at any member first, so
    /// this one names the cause too.
    pub(crate) fn of_others(withholding: &[ServerId], attendance: &Attendance) -> Self {
        let members = format!("server {}", listed(withholding));
        // With all voters running, only those members know whether they repair themselves or need a command.
        let effect = if attendance.absent.is_empty() {
            "too few voters can vote. If that lasts, do what `zk-server status` says there".to_owned()
        } else {
            format!("the election waits for {}. {}", attendance.awaited(), attendance.remedy(&members))
        };
        let text = format!("the data of {members} is empty, copied or incomplete, so {effect}");
        Self { text, awaited: Vec::new(), is_own: false }
    }

    /// Only a person can choose between the histories of `rivals`. Those in `gone` have stopped answering.
    pub(crate) fn for_choice(rivals: &[(ServerId, &Summary)], gone: &[ServerId], me: ServerId) -> Self {
        let histories: Vec<String> =
            rivals.iter().map(|(member, summary)| format!("server {member} has {summary}")).collect();
        let serving = rivals.iter().find(|(member, summary)| summary.is_serving && !gone.contains(member));
        let is_rival = rivals.iter().any(|(member, _)| *member == me);

        let remedy = if let Some((member, _)) = serving {
            format!(
                "To keep the writes of server {member}, give both the same server.N lines, and restart the one that gets new lines. If \
                 this member is to leave, stop it. To keep the writes of this member instead, stop server {member} first, and run \
                 `zk-server trust` here"
            )
        } else if !gone.is_empty() {
            format!("Start server {}. To give that data up, run `zk-server trust` here", listed(gone))
        } else if is_rival {
            "Start all voters, and check that each has the right volume. If the wait goes on, run `zk-server trust` on a member whose \
             data is to count. The others then keep theirs in a directory kept-*"
                .to_owned()
        } else {
            "Do what `zk-server status` says on these servers".to_owned()
        };
        let text = format!(
            "the members have different histories, and a vote could lose writes: {}. {remedy}",
            histories.join("; ")
        );
        Self::beside_running_members(text)
    }

    /// This member votes only for the history of `winners`.
    pub(crate) fn for_winners(winners: &[ServerId]) -> Self {
        let text = format!(
            "this member has another history than server {}, whose data counts. Do what `zk-server status` says there. To go on \
             without that data, stop it and run `zk-server trust` here",
            listed(winners)
        );
        Self::beside_running_members(text)
    }

    /// The list of members has changed, and a quorum of it is not enough without the `absent` voters.
    pub(crate) fn for_former_voters(absent: Vec<ServerId>) -> Self {
        let members = listed(&absent);
        let text = format!(
            "the list of members has changed, so this member waits for server {members}, which may have writes that it has got under \
             the former list. Start or restart server {members} with the new list, and check that all lists are equal. To give those writes up, run `zk-server trust` on {}",
            Self::EACH
        );
        Self { text, awaited: absent, is_own: true }
    }

    /// The list of members leaves out `member`, which runs, and has a leader or more than the listed voters.
    pub(crate) fn for_left_out_voter(member: ServerId) -> Self {
        let text = format!(
            "the list of members leaves out server {member}, which has run meanwhile and may have later writes. To keep them, restart \
             this member with its former list. Once it serves, stop all members, and then change the list. To give them up, run \
             `zk-server trust` on {}",
            Self::EACH
        );
        Self::beside_running_members(text)
    }

    /// A wait that the start of no member ends.
    const fn beside_running_members(text: String) -> Self {
        Self { text, awaited: Vec::new(), is_own: true }
    }

    /// A wait for a `running` member, besides the absent voters.
    fn own_for(running: ServerId, text: String, attendance: Attendance) -> Self {
        let mut wait = Self::own(text, attendance);
        if !wait.awaited.contains(&running) {
            wait.awaited.push(running);
        }
        wait
    }

    fn own(text: String, attendance: Attendance) -> Self {
        Self { text, awaited: attendance.absent, is_own: true }
    }
}
