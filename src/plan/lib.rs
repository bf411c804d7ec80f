//! The planner: computes a [`Plan`] from the resource, the observed state and the time.
//!
//! The planner is pure: it has no clock, no client and no randomness. In each *reconcile*, an adapter of the operator gathers
//! [`Observed`], calls [`plan()`], creates the plan's `objects`, carries out its `steps` and publishes its status. There is one
//! adapter for Kubernetes and one for local processes, and the comments call either the *platform*. The planner derives every
//! decision anew from what was observed. So a restart of the adapter, or a change of the template during a rollout, needs no
//! special case.
//!
//! Each folder imports only those before it:
//!
//! 1. `planner_memory`: what one reconcile leaves for the next.
//! 2. [`template`]: what members start with.
//! 3. `observation`: what an adapter saw, and what follows from it.
//! 4. `reconcilers`: the reasons to act, their priority order, and the gates.
//! 5. [`status`]: what the user is told.
//!
//! What the planner guarantees: no step takes a synced quorum below its majority, the operator never restarts two members that
//! take part at the same time (`reconcilers/gate.rs`), and in a rollout the leader restarts last (`reconcilers/rollout.rs`). The
//! exceptions are the restart of a single voter, and a hibernation, in which a user asks to stop all members.
//! `tests/operator/planner/walk.rs` runs random ensembles through random failures to find a violation.
//!
//! # Words
//!
//! A *request* is an annotation by which a user asks the operator for something. Each other word of our own is defined once, on
//! the item that embodies it:
//!
//! | about | words |
//! |---|---|
//! | what members start with | [`template`], [revision](Revision), [release](Release), [stage](TransitionStage), [target](EnsembleView::target), [proven](EnsembleView::proven) |
//! | a member's part | [joined](MemberHealth::Joined), [counted](EnsembleView::counted), [settled](History::settled), [serves](MemberView::serves), [fenced](Fence), [non-member](EnsembleView::non_members) |
//! | a member's trouble | [outdated](MemberView::outdated), [orphan](EnsembleView::is_orphan), [stuck](MemberView::stuck), [lost, cut off](Loss) |
//! | a member's data | [history, blank, suspected](MemberData), [unusable](MemberData::is_unusable), [divergent, undecided](Consistency), [kept history](zk_member_api::ServerStatus::kept_histories) |
//! | what the operator does | [step](Step), [sub-reconciler](SubReconciler), [gate](GateClosed), [handover](Step::Resign), [resync](Step::Resync), [recovery](SubReconciler::Recovery), [agent](agent::AgentJob) |
//! | who may connect | [the operator's CA](CaRequest), [default policy](Access::is_requested), [rival](Policies::find_rival) |
//! | the ensemble's life | [begun](Observed::membership), [migration, old ensemble](OldEnsemble), [hibernation](Observed::hibernates), [on hold](TooOld), [hints](PlannerMemory::hints) |

// The unit tests reuse the generic code that the library has compiled.
#[cfg(test)]
extern crate zk_plan as _;

pub mod admission;
pub mod agent;
pub mod chroot;
mod connection;
mod held_template;
mod layout;
mod membership;
mod observation;
pub mod orphans;
pub mod placement;
mod planner_memory;
mod reconcilers;
pub mod redaction;
pub mod restore;
mod revision;
pub mod status;
mod step;
pub mod template;
pub mod tls_files;
pub mod users;
pub mod volumes;

use std::collections::BTreeSet;

pub use k8s_openapi::jiff::Timestamp;
pub use zk_crd::Phase;
use zk_crd::{ZkEnsemble, ZkEnsembleStatus};
pub use zk_member_api::{
    Digest, DiskShortage, DiskState, MemberData, MemoryStatus, ReloadStatus, ResyncPhase, ResyncReport, Role,
    SelfCheck, Zxid,
};

pub use self::held_template::HeldTemplate;
pub use self::layout::{
    ADMINISTRATOR_DIR, Address, Layout, MAX_BASE_PORT, Names, PASSWORD_KEY, POD_ADMIN_PORT,
};
pub use self::reconcilers::outcome::SubReconciler;
pub use self::step::{MembershipChange, Step, StepKey};
pub use crate::membership::{MemberId, Membership};
pub use crate::observation::certificates::{Certificate, CertificateFault};
pub use crate::observation::consistency::Consistency;
pub use crate::observation::fence::Fence;
pub use crate::observation::history::{Disk, History, NO_LEADER_GRACE_SECONDS};
pub use crate::observation::loss::{Loss, out_of_service_command};
pub use crate::observation::memory_limit::{MemoryRemedy, TooSmall};
pub use crate::observation::observed::{
    AdmissionRefusal, FreeVolume, MemberServices, Network, Node, NodeCapacity, Observed, ObservedMember,
    OldEnsemble, OldPodEnding, OwnCaState, Process, SecretContents, SelectedNode, UpgradeDelay, Volume,
    VolumeLimits,
};
pub use crate::observation::server_status::ServerStatus;
pub use crate::observation::too_old::TooOld;
pub use crate::observation::upgrade::{Upgrade, upgrade, was_upgrading};
pub use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};
pub use crate::planner_memory::{Ensemble, LastCopy, MemberMemory, PlannerMemory, Reported, RolloutMemory};
use crate::reconcilers::context::ReconcileContext;
pub use crate::reconcilers::gate::GateClosed;
use crate::reconcilers::priority::Decision;
pub use crate::reconcilers::rollout_state::Rollout;
use crate::reconcilers::{
    hibernation, nodes, priority, reload, resync, rollout, scaling, selected_node, storage,
};
pub use crate::revision::Revision;
use crate::status::{AdapterFindings, StatusDraft};
pub use crate::template::access::{Access, AccessLimit, Policies};
pub use crate::template::certificates::{issuers, member_service};
pub use crate::template::objects::{AwakeMembers, PendingRestarts};
pub use crate::template::old_servers::old_pods;
pub use crate::template::own_ca::CaRequest;
pub use crate::template::release::Release;
pub use crate::template::reloaded::Reloaded;
pub use crate::template::secrets::{
    AUTHORITY, CERTIFICATE, KEY, client_secret, own_secret_name, secrets_of, session_secret_name,
    users_secret,
};
pub use crate::template::server_image::ServerImage;
pub use crate::template::transition::{TransitionLevel, TransitionStage};
pub use crate::template::zoo_cfg::{SUPER_PASSWORD_FILE, pod_directories, zoo_cfg};

/// The objects that should exist, the steps to take now, and the status to publish.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The members that should exist.
    pub objects: Objects,
    /// The revision, which identifies a template, from which a missing member is created. A platform that does so by itself, as a
    /// StatefulSet does, holds that template.
    pub template: Revision,
    /// The settings that members reload. Adapters write them into the `zoo.cfg` of `objects.revision`, also for members that run.
    pub settings: Reloaded,
    /// Who may connect to the members.
    pub access: Access,
    /// The committed configuration. Adapters record it when it changes. It is needed when no member answers.
    pub membership: Membership,
    /// The names of the members.
    pub names: Names,
    /// The members that may run. All of them, unless the ensemble hibernates.
    pub awake: AwakeMembers,
    /// Whether the adapter must leave the members and their objects as they are: see [`TooOld`].
    pub is_on_hold: bool,
    /// The sub-reconciler, or reason to act, that has the steps. None if there is only maintenance, such as growing a volume.
    pub reconciler: Option<SubReconciler>,
    /// The steps to take now, in order. Usually there is one. Empty if there is nothing to do, or if the planner waits.
    pub steps: Vec<Step>,
    /// The memory for the next reconcile. The adapter renews the fields that say so.
    pub memory: PlannerMemory,
    /// The planner's part of [`Self::status`].
    pub draft: StatusDraft,
    /// Why the plan has these steps, or why it has none. The text stays the same while the situation does.
    pub summary: String,
}

impl Plan {
    /// The status to publish, after the adapter has carried out the plan. `before` is the last status, from which conditions and
    /// problems keep their start.
    #[must_use]
    pub fn status(&self, findings: &AdapterFindings, before: Option<&ZkEnsembleStatus>) -> ZkEnsembleStatus {
        self.draft.clone().build(&self.memory, findings, before)
    }
}

/// The members that should exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Objects {
    /// The revision of the template from which these objects are made.
    pub revision: Revision,
    /// The members, in the order of their configuration.
    pub members: Vec<DesiredMember>,
    /// The configuration without non-members.
    committed: Membership,
    layout: Layout,
}

/// One member that should exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredMember {
    /// The member's id, the content of its `myid` file.
    pub id: MemberId,
    /// Whether it votes. A new member has no vote yet. Its id shows whether it is to become a voter or an observer.
    pub voter: bool,
    /// The host, ports and directories of the member.
    pub address: Address,
}

impl Objects {
    /// The objects that `ensemble` asks for at `revision`, for the members in `membership`.
    #[must_use]
    pub fn of(ensemble: &ZkEnsemble, revision: Revision, membership: &Membership, layout: &Layout) -> Self {
        let members = membership
            .ids()
            .map(|id| DesiredMember {
                id,
                voter: membership.voters.contains(&id),
                address: layout.address(ensemble.name(), id),
            })
            .collect();
        Self { revision, members, committed: membership.clone(), layout: layout.clone() }
    }

    /// The membership that these objects describe, with non-members as observers. It may never have been committed, so it has no
    /// version.
    #[must_use]
    pub fn membership(&self) -> Membership {
        let ids =
            |voter| self.members.iter().filter(move |member| member.voter == voter).map(|member| member.id);
        Membership { voters: ids(true).collect(), observers: ids(false).collect(), version: Zxid::default() }
    }

    /// Adds the servers that exist without being members: new ones, and removed ones that have yet to stop.
    fn with_non_members(mut self, non_members: BTreeSet<MemberId>, ensemble: &ZkEnsemble) -> Self {
        for id in non_members {
            let address = self.layout.address(ensemble.name(), id);
            self.members.push(DesiredMember { id, voter: false, address });
        }
        self
    }

    /// The whole `zoo.cfg` of a member. That of a non-member lists the members, and the server itself as an observer.
    #[must_use]
    pub fn zoo_cfg(&self, ensemble: &Ensemble, id: MemberId) -> String {
        let mut members = self.committed.clone();
        if !members.contains(id) {
            members.observers.insert(id);
            // No leader committed this configuration. Its version is below the committed one, so that the leader's
            // replaces it.
            members.version = Zxid((members.version.0 - 1).max(0));
        }
        zoo_cfg(ensemble, TransitionStage::of(&self.revision), &members, &self.layout, id)
    }

    /// The member with this id.
    #[must_use]
    pub fn member(&self, id: MemberId) -> Option<&DesiredMember> {
        self.members.iter().find(|member| member.id == id)
    }
}

/// Decides what to do about `ensemble`, given the observed state and the time.
#[must_use]
pub fn plan(ensemble: &Ensemble, observed: &Observed, now: Timestamp) -> Plan {
    let plan = plan_present_stage(ensemble, observed, now);
    let rollout = &plan.memory.rollout;
    // The stage of a revision says how far it is in a change that takes several rollouts.
    let is_last_stage = TransitionStage::of(&plan.objects.revision) == TransitionStage::wanted(ensemble);
    if rollout.phase != Some(Phase::Complete) || is_last_stage {
        return plan;
    }

    // Some changes, such as that to TLS, take several rollouts, and the members are ready for the next one. So the planner
    // does not report this rollout as complete, and begins the next one at once.
    let mut ensemble = ensemble.clone();
    ensemble.memory.rollout = rollout.clone();
    plan_present_stage(&ensemble, observed, now)
}

fn plan_present_stage(ensemble: &Ensemble, observed: &Observed, now: Timestamp) -> Plan {
    // Interpret what was observed.
    let view = EnsembleView::new(ensemble, observed);
    // This compares the digests that the members report, to find those whose data differs.
    let consistency = Consistency::of(&view, &observed.history);

    // The rollout proposes its steps first, because other sub-reconcilers depend on its phase.
    let mut rollout = rollout::decide(ensemble, &view, observed, now);
    let context = ReconcileContext {
        ensemble,
        observed,
        view: &view,
        consistency: &consistency,
        rollout: &rollout,
        now,
    };
    let decision = priority::decide(&context);

    let steps = all_steps(&context, &decision);

    // Scaling waits until the first start is complete. That start is still under way while the members have yet to take over from
    // an old ensemble (`migrates`), and while the record `first_members` names those that may start without data.
    let has_fixed_members = observed.migrates(ensemble) || observed.first_members.is_some();
    let non_members =
        if has_fixed_members { BTreeSet::new() } else { scaling::non_members(&context, &steps) };
    let objects = Objects::of(ensemble, view.target.clone(), &view.membership, &observed.layout)
        .with_non_members(non_members, ensemble);

    // The status must not announce a step of the rollout that another sub-reconciler has displaced.
    if let Some(reconciler) = decision.reconciler {
        rollout.yield_to(reconciler, &view.names);
    }
    let context = ReconcileContext {
        ensemble,
        observed,
        view: &view,
        consistency: &consistency,
        rollout: &rollout,
        now,
    };
    let memory = status::remember(&context, &decision, &steps);
    let access =
        Access::decide(ensemble, memory.network_policy.unwrap_or_default(), &observed.network.policies);
    let draft = status::draft(&context, &decision, &memory, &access);

    Plan {
        objects,
        template: rollout::revision_for_missing(ensemble, &view, observed, now).clone(),
        settings: reload::settings(ensemble, &view),
        access,
        awake: hibernation::awake(&context),
        is_on_hold: view.hold().is_some(),
        reconciler: decision.reconciler,
        summary: decision.summary(&context),
        steps,
        memory,
        draft,
        membership: view.membership,
        names: view.names,
    }
}

/// The steps of `decision`, and those of maintenance.
fn all_steps(context: &ReconcileContext<'_>, decision: &Decision) -> Vec<Step> {
    if context.view.hold().is_some() {
        return Vec::new();
    }

    let mut steps = storage::maintenance(context);
    steps.extend(selected_node::reschedule(context));
    steps.extend(decision.steps.iter().cloned());
    // These come last, so that a member that is slow to answer delays no other step.
    steps.extend(resync::permissions(context));
    steps.extend(nodes::zones(context));
    steps
}
