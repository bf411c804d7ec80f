//! Why an election waits, in the words of a member's log and status.
//!
//! [`super::voting`] decides on the wait. No timer ends it, so each text names the absent voters, what may be lost, and the one
//! command with which a person goes on without them.

use zk_jute::{ServerId, Zxid};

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

    /// This member ignores the voters in `earlier`, whose data is of an earlier ensemble. `is_own`: it has no vote of its own either.
    pub(crate) fn beside_earlier_ensemble(earlier: &[ServerId], is_own: bool) -> Self {
        let members = format!("server {}", listed(earlier));
        let remedy = if is_own {
            format!(
                "This member cannot rely on its own data. Start all other voters, and then run `zk-server trust` here, which gives up \
                 only the data of {members}"
            )
        } else {
            format!(
                "Start the other voters, and do what `zk-server status` says there. If they are gone for good, stop {members}, move \
                 version-2 away in its dataDir and its dataLogDir, start it, and do what its status says"
            )
        };
        let text = format!(
            "the data of {members} is from before this ensemble began empty, and would replace all writes since, so that vote does \
             not count. {remedy}"
        );
        let awaited = if is_own { earlier.to_vec() } else { Vec::new() };
        Self { text, awaited, is_own }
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
