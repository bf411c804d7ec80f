//! Builds the status from what the planner has found, what it remembers, and what the adapter has found while it carried out the
//! plan. That happens once in each reconcile, and nothing changes the status afterwards.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{ConditionType, MemberStatus, OrphanedChroot, Reason, ZkEnsembleStatus};
use zk_member_api::insight::{ClientLoad, LargestSubtree};

use super::finding::{Fault, Finding, Verdict, Verdicts};
use super::wording::shortened;
use super::{backup_health, conditions, kinds};
use crate::agent::AgentReport;
use crate::membership::MemberId;
use crate::orphans;
use crate::planner_memory::PlannerMemory;

/// What only the adapter knows. The default is that it has nothing to add.
#[derive(Clone, Debug, Default)]
pub struct AdapterFindings {
    /// Why the plan was not carried out.
    pub refusal: Option<Refusal>,
    /// What the agent does, if one runs.
    pub agent: Option<AgentFinding>,
    /// The result of the last review of the chroots: see [`crate::orphans`].
    pub orphaned_chroots: Vec<OrphanedChroot>,
    pub culprits: Culprits,
}

/// Who causes a problem. A member names paths and clients only to a caller with the token, so its server status lacks them.
#[derive(Clone, Debug, Default)]
pub struct Culprits {
    /// While the memory is full.
    pub largest_subtree: Option<LargestSubtree>,
    /// While writes are slow.
    pub flooding_clients: Vec<ClientLoad>,
}

impl Culprits {
    /// The detail of the problem with this reason. It has no figures, so that the operator need not publish it again and again.
    fn explain(&self, reason: Reason) -> Option<String> {
        /// A client chooses its paths and its user name.
        const NAME_MAX: usize = 256;

        let named = |what: &str, zk_node: Option<&String>| {
            let owner = zk_node.and_then(|name| name.split_once('/'));
            let owner =
                owner.map(|(namespace, name)| format!(", of the ZkNode {name} in the namespace {namespace}"));
            format!("{}{}.", shortened(what, NAME_MAX, "..."), owner.unwrap_or_default())
        };
        match reason {
            Reason::MemoryFull => {
                let LargestSubtree { path, zk_node } = self.largest_subtree.as_ref()?;
                Some(format!("The largest subtree is {}", named(path, zk_node.as_ref())))
            }
            Reason::WritesSlow => {
                let sentences =
                    self.flooding_clients.iter().map(|ClientLoad { client, protection, .. }| {
                        let login = protection.as_ref().and_then(|protection| protection.zk_nodes.first());
                        format!(
                            "The flood comes from {}",
                            named(&client.address, login.map(|login| &login.name))
                        )
                    });
                Some(Vec::from_iter(sentences.collect::<BTreeSet<_>>()).join(" "))
            }
            _ => None,
        }
    }
}

/// Why the adapter could not carry out a step or apply an object.
#[derive(Clone, Debug)]
pub enum Refusal {
    /// Another object has a name that the ensemble needs. With `has_begun`, that holds up only the scaling.
    NameTaken { message: String, has_begun: bool },
    /// The operator's role lacks a permission. Only a person can grant it, so `Progressing` does not quote it.
    MissingPermission(String),
    /// Any other cause.
    Other(String),
}

/// What an agent does.
#[derive(Clone, Debug)]
pub enum AgentFinding {
    /// It restores the data, and needs no user.
    Restoring,
    /// The restore waits, or is refused, for this reason.
    RestoreWaits(String),
    /// It writes backups. `report` is an error, with the reason, if it has given none.
    BackingUp { report: Result<Box<AgentReport>, String>, age_seconds: i64 },
    /// The store has the writes from before the hibernation.
    LastCopyConfirmed,
}

/// The planner's part of the next status.
#[derive(Clone, Debug)]
pub struct StatusDraft {
    /// The fields that are neither memory, nor conditions, nor problems.
    pub(super) figures: ZkEnsembleStatus,
    pub(super) verdicts: Verdicts,
    pub(super) findings: Vec<Finding>,
    pub(super) now: Timestamp,
}

impl StatusDraft {
    /// The rows of the members, without the fields that are memory.
    #[must_use]
    pub fn members(&self) -> &[MemberStatus] {
        &self.figures.members
    }

    /// The voters that a new ensemble begins without, because they have never had a volume.
    #[must_use]
    pub fn unprovisioned_voters(&self) -> Vec<MemberId> {
        self.figures.unprovisioned_voters.iter().copied().map(MemberId).collect()
    }

    /// Whether a hibernation still waits for the agent's last copy.
    #[must_use]
    pub fn awaits_last_copy(&self) -> bool {
        self.verdicts.because(ConditionType::BackupHealthy, Reason::BackupPending).is_some()
    }

    /// See [`Plan::status`](crate::Plan::status).
    pub(crate) fn build(
        mut self,
        memory: &PlannerMemory,
        adapter: &AdapterFindings,
        before: Option<&ZkEnsembleStatus>,
    ) -> ZkEnsembleStatus {
        if let Some(refusal) = &adapter.refusal {
            self.add_refusal(refusal);
        }
        self.verdicts.set(ConditionType::Stalled, conditions::stalled(&self.verdicts));
        if let Some(agent) = &adapter.agent {
            self.add_agent(agent, memory);
        }

        if let Some(message) = orphans::describe(&adapter.orphaned_chroots) {
            self.add_fault(&Fault::new(Reason::ChrootOrphaned, message));
        }

        for finding in &mut self.findings {
            if let Some(detail) = adapter.culprits.explain(finding.reason) {
                finding.detail = detail;
            }
        }

        let mut status = memory.stored_in(self.figures);
        status.orphaned_chroots.clone_from(&adapter.orphaned_chroots);
        status.problems = kinds::problems(self.findings, before, self.now);
        for (condition, Verdict { holds, reason, message }) in self.verdicts.0 {
            status.set(condition, (holds, reason, &message), before, Time(self.now));
        }
        status
    }

    fn add_refusal(&mut self, refusal: &Refusal) {
        match refusal {
            Refusal::NameTaken { message, has_begun } => {
                let fault = Fault::new(Reason::NameTaken, message);
                let held_up =
                    if *has_begun { ConditionType::ScaleAllowed } else { ConditionType::Progressing };
                if let Some(verdict) = self.verdicts.get_mut(held_up) {
                    *verdict = Verdict::faulty(&fault);
                }
                self.add_fault(&fault);
            }
            Refusal::MissingPermission(why) => self.figures.refusal = Some(why.clone()),
            Refusal::Other(why) => {
                self.explain_progress(why);
                self.figures.rollout.refused = true;
                self.figures.refusal = Some(why.clone());
            }
        }
    }

    fn add_agent(&mut self, agent: &AgentFinding, memory: &PlannerMemory) {
        match agent {
            AgentFinding::Restoring => {
                // The agent reports `tree` when it has read the source.
                let has_read = memory.restore.as_ref().is_some_and(|restore| restore.tree.is_some());
                self.explain_progress(if has_read {
                    "an agent installs the data"
                } else {
                    "an agent reads the data"
                });
                self.figures.activity = Some(zk_crd::RESTORING.to_owned());
            }
            AgentFinding::RestoreWaits(why) => self.explain_progress(why),
            AgentFinding::BackingUp { report, age_seconds } => {
                let backup = memory.backup.clone().unwrap_or_default();
                match backup_health::verdict(report.as_deref().map_err(String::as_str), *age_seconds, &backup)
                {
                    Ok(verdict) => self.verdicts.set(ConditionType::BackupHealthy, verdict),
                    Err(fault) => self.add_fault(&fault),
                }
            }
            AgentFinding::LastCopyConfirmed => {
                self.verdicts.0.retain(|(condition, _)| *condition != ConditionType::BackupHealthy);
            }
        }
    }

    /// Lists a problem, and makes the condition in its row false.
    fn add_fault(&mut self, fault: &Fault) {
        self.findings.push(Finding::new(fault.reason, &fault.message));
        if let Some(kind) = kinds::kind(fault.reason) {
            self.verdicts.set(kind.condition, Verdict::faulty(fault));
        }
    }

    /// Adds `why` to what the status says about the rollout: to the condition `Progressing`, and to the problem if it has
    /// stalled.
    fn explain_progress(&mut self, why: &str) {
        if let Some(progressing) = self.verdicts.get_mut(ConditionType::Progressing) {
            progressing.message = format!("{}; {why}", progressing.message);
        }
        // The condition says more than the problem that it has repeated.
        self.figures.rollout.blocked_by = None;

        if let Some(stall) = self.findings.iter_mut().find(|finding| finding.reason == Reason::RolloutStalled)
        {
            stall.message = format!("{}; {why}", stall.message);
        }
    }
}
