//! The values from which conditions and problems are made. A [`Fault`] explains a condition, a [`Verdict`] is the whole value of
//! one, and a [`Finding`] becomes an entry of `status.problems`. Unlike those in a published status, their reasons are typed.

use zk_crd::{ConditionType, Problem, Reason};

use super::wording::sentence;

/// An entry for `status.problems`.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) reason: Reason,
    /// The name of the member, if the problem is about one.
    pub(super) member: Option<String>,
    /// What is wrong, without a full stop.
    pub(super) message: String,
    /// Whole sentences about the cause, or about what happens next. It may be empty.
    pub(super) detail: String,
}

impl Finding {
    pub(super) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, member: None, message: message.into(), detail: String::new() }
    }

    pub(super) fn with_detail(self, detail: impl Into<String>) -> Self {
        Self { detail: detail.into(), ..self }
    }

    /// The problem as users see it. `kinds::problems` adds its urgency and its start.
    pub(super) fn to_problem(&self) -> Problem {
        Problem {
            reason: self.reason.to_string(),
            member: self.member.clone(),
            message: sentence(&self.message),
            detail: self.detail.clone(),
            ..Problem::default()
        }
    }
}

/// Why a condition does not have its healthy value. There is one fault for the ensemble, however many members have the problem.
#[derive(Clone)]
pub(super) struct Fault {
    pub(super) reason: Reason,
    pub(super) message: String,
    /// Why the operator's remedy has not begun, as in "zoo-1 must wait to take over the leader's data: ...".
    wait: Option<String>,
}

impl Fault {
    pub(super) fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), wait: None }
    }

    pub(super) fn with_wait(self, wait: Option<&str>) -> Self {
        Self { wait: wait.map(str::to_owned), ..self }
    }

    /// The message, followed by what the remedy waits for.
    pub(super) fn full_message(&self) -> String {
        match &self.wait {
            Some(wait) => format!("{}; {wait}", self.message),
            None => self.message.clone(),
        }
    }
}

impl From<(Reason, String)> for Fault {
    fn from((reason, message): (Reason, String)) -> Self {
        Self::new(reason, message)
    }
}

/// The value of a condition.
#[derive(Clone, Debug)]
pub(super) struct Verdict {
    /// None is `Unknown`.
    pub(super) holds: Option<bool>,
    pub(super) reason: Reason,
    pub(super) message: String,
}

impl Verdict {
    pub(super) fn new(holds: bool, reason: Reason, message: impl Into<String>) -> Self {
        Self { holds: Some(holds), reason, message: message.into() }
    }

    pub(super) fn unknown(reason: Reason, message: impl Into<String>) -> Self {
        Self { holds: None, reason, message: message.into() }
    }

    /// The condition is true, as expected.
    pub(super) fn healthy(message: &str) -> Self {
        Self::new(true, Reason::AsExpected, message)
    }

    /// The condition is false because of `fault`.
    pub(super) fn faulty(fault: &Fault) -> Self {
        Self::new(false, fault.reason, fault.full_message())
    }
}

/// The values of the conditions that are present, in their order in the status.
#[derive(Clone, Debug, Default)]
pub(super) struct Verdicts(pub(super) Vec<(ConditionType, Verdict)>);

impl Verdicts {
    /// Replaces the value of `condition`, or adds the condition at the end.
    pub(super) fn set(&mut self, condition: ConditionType, verdict: Verdict) {
        match self.get_mut(condition) {
            Some(present) => *present = verdict,
            None => self.0.push((condition, verdict)),
        }
    }

    pub(super) fn get_mut(&mut self, condition: ConditionType) -> Option<&mut Verdict> {
        self.0.iter_mut().find(|(other, _)| *other == condition).map(|(_, verdict)| verdict)
    }

    /// The value of `condition`, if it has this reason.
    pub(super) fn because(&self, condition: ConditionType, reason: Reason) -> Option<&Verdict> {
        let (_, verdict) = self.0.iter().find(|(other, _)| *other == condition)?;
        (verdict.reason == reason).then_some(verdict)
    }
}
