//! Chooses the one command that the ensemble needs most from a user: a repair, a decision, or the end of an alert. It advises
//! nothing that the operator does by itself, and no request that is open already. The random walk of `tests/operator/planner`
//! gives only these commands, and must end healthy.
//!
//! With the resync policy `Automatic`, the operator resyncs a faulty member by itself. With `Manual`, it waits for a request.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use zk_crd::{FENCE, NextCommand, Phase, RequestKind, RequestState, ResyncPolicy, Sizes, in_words};

use super::kinds::MOMENT;
use super::member_problems::migrated_volumes;
use crate::membership::MemberId;
use crate::observation::history::Disk;
use crate::observation::loss::{Loss, out_of_service_command};
use crate::observation::memory_limit::MemoryRemedy;
use crate::observation::observed::Process;
use crate::observation::server_status::{discard_command, has_faulty_files};
use crate::observation::view::{Leadership, MemberHealth, MemberView};
use crate::planner_memory::PlannerMemory;
use crate::reconcilers::bootstrap::Bootstrap;
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::recovery::VoteWait;
use crate::reconcilers::{deleted_pvcs, recovery, relocation, requests, resync, storage, storage_class};

/// The command that helps most. `next` is the memory after this reconcile, with its requests and its loss of writes.
pub(super) fn choose(context: &ReconcileContext<'_>, next: &PlannerMemory) -> Option<NextCommand> {
    let advisor = Advisor { context, next };
    if context.ensemble.reconciliation_paused() {
        return advisor.plugin("To let the operator act again", "resume", None);
    }
    // An ensemble that has no record of its members yet, whose members are to stop, or that is on hold, gets no repair.
    let observed = context.observed;
    if observed.membership.is_none() || observed.hibernates(context.ensemble) || context.view.hold().is_some()
    {
        return advisor.assume_new_volumes().or_else(|| advisor.acknowledge());
    }

    // `restore_vote` comes first, because it loses nothing. `taint_nodes` is next: a member that gets back its volume on another
    // node may make the later commands needless.
    advisor
        .restore_vote()
        .or_else(|| advisor.taint_nodes())
        .or_else(|| advisor.repair_members())
        .or_else(|| advisor.raise_memory())
        .or_else(|| advisor.add_voters())
        .or_else(|| advisor.grow_volumes())
        .or_else(|| advisor.enlarge_new_volumes())
        .or_else(|| advisor.end_requested_wait())
        .or_else(|| advisor.discard_before_move())
        .or_else(|| advisor.discard_kept_history())
        .or_else(|| advisor.accept_old_data())
}

/// Knows the commands. A method returns None if its command would not help, is not safe yet, or was given already. `choose` then
/// tries the next one.
struct Advisor<'a> {
    context: &'a ReconcileContext<'a>,
    next: &'a PlannerMemory,
}

/// The commands, in the order in which [`choose`] tries them.
impl Advisor<'_> {
    /// Lets a new ensemble begin without the members whose PVCs do not bind.
    fn assume_new_volumes(&self) -> Option<NextCommand> {
        let ReconcileContext { ensemble, view, observed, now, .. } = *self.context;
        if observed.membership.is_some() || view.hold().is_some() {
            return None;
        }

        let bootstrap = Bootstrap { ensemble, view, observed, now };
        let command = view.members.iter().find_map(|member| bootstrap.command_to_begin_without(member))?;
        let purpose = "If no existing PersistentVolume has data that you need, begin without the members whose PVCs do not bind";
        Some(NextCommand { purpose: purpose.to_owned(), command })
    }

    /// The resync with which the policy `Automatic` would end the outage.
    fn restore_vote(&self) -> Option<NextCommand> {
        if !self.is_resync_manual() {
            return None;
        }
        // During its resync, a damaged voter may vote for a voter that has all that it acknowledged, so no write is lost.
        let covered = self
            .ids(|member| !member.is_fenced_or_resyncing() && resync::keeps_its_vote(self.context, member));
        self.request("To let it vote again, without a loss", RequestKind::Resync, &covered)
    }

    /// Declares nodes that do not answer to be off, so that their pods can start elsewhere with the same volumes.
    fn taint_nodes(&self) -> Option<NextCommand> {
        let mut nodes = BTreeSet::new();
        for member in self.context.view.all() {
            // `Loss::Node`: the node does not answer, and another one could use the volume. `nodes_off` are declared off already.
            if let Some(Loss::Node(node)) = member.loss
                && !self.context.observed.nodes_off.contains(node)
            {
                nodes.insert(node);
            }
        }

        let purpose = match nodes.len() {
            0 => return None,
            1 => "If you cannot bring the node back, turn it off, and let its pods start elsewhere",
            _ => "If you cannot bring the nodes back, turn them off, and let their pods start elsewhere",
        };
        let command = out_of_service_command(&Vec::from_iter(nodes).join(" "));
        Some(NextCommand { purpose: purpose.to_owned(), command })
    }

    /// With a leader, members can get its data. Without one, an election comes first.
    fn repair_members(&self) -> Option<NextCommand> {
        let view = self.context.view;
        // `may_serve`: a member follows, or a voter that is ready does not answer. So a leader may exist that the operator does
        // not see. Then, as with several leaders or one with another configuration, no advice has a safe basis.
        match view.leadership {
            Leadership::One(_) => self.replace().or_else(|| self.resync()).or_else(|| self.resync_fenced()),
            Leadership::None if !view.may_serve() => self.elect(),
            _ => None,
        }
    }

    fn replace(&self) -> Option<NextCommand> {
        // Two kinds of members get a new volume without a request. One is `Stranded`: no node matches the affinity of its volume,
        // and the spec lets the operator replace it after a time. The other is `given_up`: a `recover` has gone on without its
        // volume.
        let is_automatic = self.context.ensemble.spec.replace_after_seconds().is_some();
        let lost = self.ids(|member| {
            let needs_no_request = is_automatic && matches!(member.loss, Some(Loss::Stranded(_)));
            member.lacks_volume() && !needs_no_request && !self.next.given_up.contains(&member.id)
        });
        self.request("If the volume is gone for good", RequestKind::Replace, &lost)
    }

    fn resync(&self) -> Option<NextCommand> {
        let ReconcileContext { ensemble, view, consistency, .. } = *self.context;
        // `undecided`: they differ, and no majority shows which are right. So a person must look at the data before any is
        // replaced.
        if consistency.undecided.is_some() {
            return self.plugin("To see what differs", "diff", None);
        }
        if !self.is_resync_manual() {
            return None;
        }

        // `resync_fenced` advises on the members that a user has fenced.
        let fenced_by_user = requests::fence(ensemble).unwrap_or_default();
        let candidates: Vec<&MemberView<'_>> = view
            .all()
            .filter(|member| !fenced_by_user.contains(&member.id))
            .filter(|member| member.server_status().is_some() && !member.is_fenced_or_resyncing())
            .collect();

        // Members that cannot use their data come first, because the other resyncs wait until they take part.
        let any_is_unusable = candidates.iter().any(|member| member.unusable());
        let mut ids = Vec::new();
        for member in candidates {
            // A `divergent` member has other data than the majority. One with faulty files has failed its own check of them.
            let is_due = if any_is_unusable {
                member.unusable()
            } else {
                consistency.divergent.contains(&member.id)
                    || member.server_status().is_some_and(has_faulty_files)
            };
            let is_member = view.member(member.id).is_some();
            // A member that needs another template first must not take the place of the others.
            let needs_template = member.unusable() && view.is_orphan(member);
            if is_due && is_member && !needs_template {
                ids.push(member.id);
            }
        }
        self.request("To give it the leader's data", RequestKind::Resync, &ids)
    }

    /// No policy resyncs a member that a user has fenced.
    fn resync_fenced(&self) -> Option<NextCommand> {
        let context = self.context;
        if context.view.all().any(|member| self.is_requested(RequestKind::Resync, member.id)) {
            return None;
        }

        let fenced_by_user = requests::fence(context.ensemble).unwrap_or_default();
        // `wrong` are the members that are known to have wrong data. `fenced_gate` says whether the operator would carry out the
        // request: the member is no orphan, no other one resyncs, and a majority has the leader's data.
        let wrong = &context.consistency.wrong() & &fenced_by_user;
        let ids =
            self.ids(|member| wrong.contains(&member.id) && resync::fenced_gate(context, member).is_ok());
        self.request("To give it the leader's data", RequestKind::Resync, &ids)
    }

    /// The way to a leader.
    fn elect(&self) -> Option<NextCommand> {
        let context = self.context;
        if let Some(command) = self.unfence().or_else(|| self.drop_spread_constraints()) {
            return Some(command);
        }
        // `newest` is the voter with the newest usable data, of those that answer.
        let Some(newest) = recovery::newest(context) else { return self.restore_backup() };

        let pod = context.pod(newest);

        // A voter with a new volume or copied files does not vote while an absent voter may have a write that the others lack.
        // `zk-server trust` ends that wait. It comes before `recover`, because the absent voter keeps its volume.
        if let Some(command) = recovery::trust_command(context) {
            let absent = context.pods(VoteWait::find(context)?.absent);
            let purpose = format!(
                "If you cannot wait for {absent}, give up any writes that {pod} lacks. This deletes no volume"
            );
            return Some(NextCommand { purpose, command });
        }

        // A voter that is about to answer may have newer data. Until then, no further command that loses data is safe. Its pod is
        // yet to be created (`Missing`), or runs or stops without an answer on a node that works (`is_awaited`).
        let mut voters = context.view.members.iter().filter(|member| member.voter);
        if voters.any(|member| member.health == MemberHealth::Missing || member.is_awaited()) {
            return None;
        }

        // So many voters have lost their data that the others are no quorum.
        if recovery::lost_majority(context).is_some() {
            let purpose = format!("If you cannot bring their data back, give up any writes that {pod} lacks");
            return self.request(&purpose, RequestKind::Recover, &[newest]);
        }

        // The members usually settle a suspected divergence within seconds, so the advice waits for `MOMENT` seconds. With the
        // request `lead`, a user settles it by choosing the member whose data counts.
        let suspected = &context.consistency.in_doubt;
        let has_lasted = context.observed.history.leaderless_seconds(context.now) >= Some(MOMENT);
        let is_requested = suspected.iter().any(|id| self.is_requested(RequestKind::Lead, *id));
        if !suspected.contains(&newest) || !has_lasted || is_requested {
            return None;
        }
        self.plugin(
            "To see what differs, and to choose the data of this or another member",
            "lead",
            Some(newest),
        )
    }

    /// After the loss of zones, the constraints of the spec can keep a voter from all nodes that are left.
    fn drop_spread_constraints(&self) -> Option<NextCommand> {
        let has_constraints = !self.context.ensemble.spec.pod_template.topology_spread_constraints.is_empty();
        let keeps_out_voter = self.context.view.all().any(|member| {
            let Some(Process::Failed { detail }) = member.observed.map(|pod| &pod.process) else {
                return false;
            };
            // The scheduler gives its reason only as text.
            member.voter && !member.lacks_volume() && detail.contains("topology spread constraints")
        });
        if !has_constraints || !keeps_out_voter {
            return None;
        }

        let spec = json!({ "podTemplate": { "topologySpreadConstraints": null } });
        self.patch("If no other zone can get a node, let the members share one", &spec)
    }

    /// Only a backup helps if all voters have lost their data.
    fn restore_backup(&self) -> Option<NextCommand> {
        let view = self.context.view;
        let all_are_lost = recovery::lost_majority(self.context)?.len() == view.membership.voters.len();
        // `migrated_volumes`: the data may be intact, and unusable only because it has the member ids of a migration from another
        // ensemble, and the resource was created again without them. The remedy is then to correct the resource.
        if !all_are_lost
            || migrated_volumes(view).is_some()
            || recovery::observer_with_only_copy(view).is_some()
        {
            return None;
        }
        self.plugin("To choose a backup for a new ensemble", "backups", None)
    }

    fn raise_memory(&self) -> Option<NextCommand> {
        const PURPOSE: &str = "To make space for the data";

        // `too_small`: the data does not fit into the limit that the spec asks for, by the container's memory or a key of
        // `spec.config`. Otherwise `doubled_limit` has a value if the leader refuses writes at its present limit.
        let bytes = match self.context.view.too_small.as_ref().map(|limit| limit.remedy) {
            Some(MemoryRemedy::RemoveSetting(key)) => {
                return self.patch(PURPOSE, &json!({ "config": { key: null } }));
            }
            Some(MemoryRemedy::Limit(bytes)) => bytes,
            None => super::memory::doubled_limit(self.context)?,
        };
        self.resize(PURPOSE, &Sizes { memory: Some(in_words(bytes)), ..Sizes::default() })
    }

    /// The PVC of the only voter is deleted. Its data survives only if further voters copy it.
    fn add_voters(&self) -> Option<NextCommand> {
        if !deleted_pvcs::needs_voters(self.context) {
            return None;
        }
        self.resize("To save the data", &Sizes { replicas: Some(3), ..Sizes::default() })
    }

    /// `needed_size` is twice the size of the largest volume of a kind, if one is nearly full and only a larger size helps.
    fn grow_volumes(&self) -> Option<NextCommand> {
        let sizes = Sizes {
            storage: storage::needed_size(self.context, Disk::Data),
            log_storage: storage::needed_size(self.context, Disk::Log),
            ..Sizes::default()
        };
        self.resize("To double the volumes, if their class lets them grow", &sizes)
    }

    /// A member that is to get a new volume needs one that its data fits into.
    fn enlarge_new_volumes(&self) -> Option<NextCommand> {
        if !self.moving().any(|member| storage::outgrows_new_volume(self.context, member)) {
            return None;
        }
        let storage = storage::sizes(self.context.observed)?.data;
        self.resize("To make new volumes as large as the old ones", &Sizes { storage, ..Sizes::default() })
    }

    /// Ends a wait that a user has asked for.
    fn end_requested_wait(&self) -> Option<NextCommand> {
        // The advice to end a fence waits while the member resyncs: whether its data is right shows only afterwards.
        if !self.fenced_member_resyncs()
            && let Some(command) = self.unfence()
        {
            return Some(command);
        }
        match self.context.rollout.phase {
            // The spec lets a rollout restart the leader only with a user's approval.
            Phase::AwaitingApproval => self.plugin("To restart the leader", "approve", None),
            Phase::Paused => {
                self.patch("To continue the rollout", &json!({ "rollout": { "paused": false } }))
            }
            _ => self.acknowledge(),
        }
    }

    fn unfence(&self) -> Option<NextCommand> {
        match requests::fence(self.context.ensemble) {
            Ok(ids) if ids.is_empty() => None,
            Ok(_) => {
                self.plugin("If their data is right, let the fenced members take part again", "unfence", None)
            }
            Err(_) => {
                self.kubectl("To remove the annotation that cannot be read", "annotate", &format!("{FENCE}-"))
            }
        }
    }

    /// A loss of committed writes stays in the status, and keeps its alert firing, until a user acknowledges it.
    fn acknowledge(&self) -> Option<NextCommand> {
        self.next.lost_writes.as_ref()?;
        self.plugin("To end the alert", "acknowledge", None)
    }

    /// A move deletes the member's volume. It waits while old data on that volume, such as a kept history, has the only copy of a
    /// write: only a person may delete that.
    fn discard_before_move(&self) -> Option<NextCommand> {
        let command = self.moving().find_map(|member| relocation::discard_first(self.context, member))?;
        let purpose = "If you need no write of this retained data, delete it so that the member can move";
        Some(NextCommand { purpose: purpose.to_owned(), command })
    }

    fn discard_kept_history(&self) -> Option<NextCommand> {
        let ReconcileContext { ensemble, view, .. } = *self.context;
        let mut joined = view.members.iter().filter(|member| member.health == MemberHealth::Joined);
        let command = joined.find_map(|member| {
            let history = member.server_status()?.kept_histories().next()?;
            Some(discard_command(ensemble, &member.to_string(), history))
        })?;

        let diff = format!("{} diff {} --kept", ensemble.plugin(), ensemble.name());
        Some(NextCommand { purpose: format!("If you need nothing of what `{diff}` lists"), command })
    }

    /// A restore that has found old data keeps the ensemble from being ready, until the spec no longer asks for it.
    fn accept_old_data(&self) -> Option<NextCommand> {
        if self.next.restore_skipped != Some(true) {
            return None;
        }
        self.patch(
            "If the old data is the data that you want, withdraw the restore",
            &json!({ "bootstrap": null }),
        )
    }
}

/// Questions about the ensemble.
impl Advisor<'_> {
    /// The members and non-members that `is_wanted` accepts.
    fn ids(&self, is_wanted: impl Fn(&MemberView<'_>) -> bool) -> Vec<MemberId> {
        self.context.view.all().filter(|member| is_wanted(member)).map(|member| member.id).collect()
    }

    fn is_resync_manual(&self) -> bool {
        self.context.ensemble.spec.resync.policy == ResyncPolicy::Manual
    }

    /// Whether an open request of this kind names the member.
    fn is_requested(&self, kind: RequestKind, id: MemberId) -> bool {
        self.next.requests.iter().any(|row| {
            let is_open = matches!(row.state, RequestState::Waiting | RequestState::UnderWay);
            row.name == kind && is_open && row.value.starts_with(&format!("{id}@"))
        })
    }

    /// The members that are to get a new volume: theirs has another storage class than the spec, its PVC is deleted, or a user
    /// has asked for a `move`.
    fn moving(&self) -> impl Iterator<Item = &MemberView<'_>> {
        let members = self.context.view.members.iter();
        let requested = members.filter(|member| self.is_requested(RequestKind::Move, member.id));
        storage_class::outdated(self.context)
            .into_iter()
            .chain(deleted_pvcs::members(self.context))
            .chain(requested)
    }

    /// Whether the only fenced member copies the leader's data. A request that waits does not count: it may wait for the end of
    /// a fence.
    fn fenced_member_resyncs(&self) -> bool {
        let mut rows = self.next.requests.iter();
        let has_begun =
            rows.any(|row| row.name == RequestKind::Resync && row.state == RequestState::UnderWay);
        let fenced = requests::fence(self.context.ensemble);
        has_begun && fenced.is_ok_and(|ids| ids.iter().all(|id| self.is_requested(RequestKind::Resync, *id)))
    }
}

/// The forms of command lines.
impl Advisor<'_> {
    /// `kubectl zk VERB ENSEMBLE [MEMBER]`.
    fn plugin(&self, purpose: &str, verb: &str, member: Option<MemberId>) -> Option<NextCommand> {
        let ensemble = self.context.ensemble;
        let pod = member.map(|id| format!(" {}", self.context.pod(id))).unwrap_or_default();
        let command = format!("{} {verb} {}{pod}", ensemble.plugin(), ensemble.name());
        Some(NextCommand { purpose: purpose.to_owned(), command })
    }

    /// The request for the first of `members`. None while one of them has an open request of this kind, which a second one would
    /// replace.
    fn request(&self, purpose: &str, kind: RequestKind, members: &[MemberId]) -> Option<NextCommand> {
        if members.iter().any(|id| self.is_requested(kind, *id)) {
            return None;
        }
        self.plugin(purpose, &kind.to_string(), Some(*members.first()?))
    }

    /// `kubectl zk resize`. None if `sizes` names no size.
    fn resize(&self, purpose: &str, sizes: &Sizes) -> Option<NextCommand> {
        if *sizes == Sizes::default() {
            return None;
        }
        let next = self.plugin(purpose, "resize", None)?;
        Some(NextCommand { command: format!("{}{sizes}", next.command), ..next })
    }

    /// `kubectl VERB zke ENSEMBLE REST`.
    fn kubectl(&self, purpose: &str, verb: &str, rest: &str) -> Option<NextCommand> {
        let ensemble = self.context.ensemble;
        let command = format!("{} {verb} zke {} {rest}", ensemble.in_namespace("kubectl"), ensemble.name());
        Some(NextCommand { purpose: purpose.to_owned(), command })
    }

    fn patch(&self, purpose: &str, spec: &Value) -> Option<NextCommand> {
        self.kubectl(purpose, "patch", &format!("--type merge -p '{}'", json!({ "spec": spec })))
    }
}
