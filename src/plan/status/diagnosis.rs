//! Answers "what is wrong with this ensemble?" once in each reconcile. The conditions and `status.problems` both read the answer.
//!
//! It has two levels. A [`Fault`] says why one condition does not have its healthy value. That value is true for the conditions
//! that a check reports, and false for the summaries `Degraded` and `Stalled`. One fault stands for all members that have the
//! problem. A [`Finding`] is an entry of `status.problems`. Most faults are listed as they are. Where the user needs more, such
//! as an entry for each member with wrong data, detailed findings take the fault's place in the list. The table in `kinds.rs`
//! says which applies to a reason.
//!
//! Each reason is documented at [`Reason`].

use zk_crd::{ConditionType, LostWrites, Reason};

use super::finding::{Fault, Finding, Verdict};
use super::kinds::{ProblemSource, kind};
use super::{availability, checks, last_copy, lost_writes, problems};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::priority::Decision;

/// All that the planner, which is this crate, finds wrong with an ensemble. The code that calls the planner may add problems
/// through `draft.rs`, for example about backups.
pub(super) struct Diagnosis {
    /// Whether clients are served. `holds` is None, which is `Unknown`, if the leader may be among the members that the operator
    /// cannot reach.
    pub(super) available: Verdict,
    /// At most one for each condition, because each check returns one fault at most and no two checks share a condition. Nothing
    /// enforces that: [`Self::fault`] takes the first.
    faults: Vec<Fault>,
    pub(super) findings: Vec<Finding>,
}

impl Diagnosis {
    /// Runs the checks. `decision` is what the planner does next, and says what the repairs of faulty members wait for. `lost` is
    /// set if the ensemble has lost acknowledged writes, and no user has confirmed that yet. It is reported even during a
    /// hibernation.
    pub(super) fn new(
        context: &ReconcileContext<'_>,
        decision: &Decision,
        lost: Option<&LostWrites>,
    ) -> Self {
        let ReconcileContext { ensemble, observed, view, .. } = *context;
        let available = availability::available(context);
        let mut findings = Vec::from_iter(lost.map(lost_writes::finding));
        findings.extend(view.too_old.as_ref().map(|old| Finding::new(Reason::ServerTooOld, &old.message)));

        // The members of a hibernating ensemble are meant to be down. Only a backup without the last writes is a fault.
        let mut faults = if observed.hibernates(ensemble) {
            Vec::from_iter(last_copy::fault(context))
        } else {
            findings.extend(problems::find(context));
            // The check of the volumes builds its fault from these findings, so the condition and the list say the same.
            let full_disks = summarize(&findings, &[Reason::DiskFull, Reason::DiskPressure]);
            checks::run(context, decision, full_disks)
        };

        // In a migration, the members observe another ensemble that they are to replace. None of them leads, which is no outage,
        // so `migration_status.rs` decides whether clients are served.
        // An unknown availability is no fault here. The check for unreachable members reports its cause.
        let should_serve = !observed.hibernates(ensemble) && !observed.migrates(ensemble);
        if should_serve && available.holds == Some(false) {
            faults.push(Fault::new(available.reason, &available.message));
        }

        for fault in faults.iter().filter(|fault| is_listed(context, fault)) {
            findings.push(Finding::new(fault.reason, fault.full_message()));
        }
        Self { available, faults, findings }
    }

    /// The fault that a check has found for `condition`.
    pub(super) fn fault(&self, condition: ConditionType) -> Option<&Fault> {
        self.faults.iter().find(|fault| kind(fault.reason).is_some_and(|kind| kind.condition == condition))
    }

    /// The findings with the first of `reasons` that has any, as one fault.
    pub(super) fn summary(&self, reasons: &[Reason]) -> Option<Fault> {
        summarize(&self.findings, reasons)
    }
}

/// Whether `fault` goes into `status.problems` as it is.
fn is_listed(context: &ReconcileContext<'_>, fault: &Fault) -> bool {
    // A rollout that stalls on another problem, such as a refused pod, has nothing to add to that one.
    if fault.reason == Reason::RolloutStalled && context.rollout.blocked_by.is_some() {
        return false;
    }
    // `Check`: only a check finds this reason. For any other, the code that knows the details adds the entries.
    kind(fault.reason).is_some_and(|kind| kind.source == ProblemSource::Check)
}

/// Joins the findings with the first of `reasons` that has any. A condition has only one reason, so their order decides.
fn summarize(findings: &[Finding], reasons: &[Reason]) -> Option<Fault> {
    let reason = *reasons.iter().find(|reason| findings.iter().any(|finding| finding.reason == **reason))?;
    let sentences: Vec<String> = findings
        .iter()
        .filter(|finding| finding.reason == reason)
        .map(|finding| finding.to_problem().to_string())
        .collect();
    Some(Fault::new(reason, sentences.join(" ").trim_end_matches('.')))
}
