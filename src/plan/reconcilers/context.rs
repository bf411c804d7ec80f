//! The input of every decision: what is wanted, what was observed, and what follows from that.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{RequestKind, RequestState, RequestStatus};

use super::rollout_state::Rollout;
use crate::membership::MemberId;
use crate::observation::consistency::Consistency;
use crate::observation::history::MemberFault;
use crate::observation::observed::Observed;
use crate::observation::view::{EnsembleView, MemberView};
use crate::planner_memory::Ensemble;

/// The input of every decision in one reconcile.
#[derive(Clone, Copy)]
pub(crate) struct ReconcileContext<'a> {
    /// The resource: what the user wants, and what the planner remembers.
    pub(crate) ensemble: &'a Ensemble,
    /// What the adapter saw.
    pub(crate) observed: &'a Observed,
    /// Who leads, and the health of each member.
    pub(crate) view: &'a EnsembleView<'a>,
    /// Whose data differs.
    pub(crate) consistency: &'a Consistency,
    /// What the rolling restart would do if no other sub-reconciler came first.
    pub(crate) rollout: &'a Rollout,
    pub(crate) now: Timestamp,
}

impl<'a> ReconcileContext<'a> {
    /// The name of a member.
    pub(crate) fn pod(&self, id: MemberId) -> String {
        self.view.names.of(id)
    }

    /// The names of members, as in `zoo-0, zoo-1 and zoo-2`.
    pub(crate) fn pods(&self, ids: impl IntoIterator<Item = MemberId>) -> String {
        self.view.names.list(ids)
    }

    /// The command of `kubectl zk` that applies `verb` to a member.
    pub(crate) fn command(&self, verb: &str, id: MemberId) -> String {
        format!("{} {verb} {} {}", self.ensemble.plugin(), self.ensemble.name(), self.pod(id))
    }

    /// Seconds for which a state must last before it counts.
    pub(crate) fn settle_seconds(&self) -> i64 {
        self.ensemble.spec.rollout.settle_seconds.into()
    }

    /// Whether the member has been joined for [`Self::settle_seconds`].
    pub(crate) fn settled(&self, id: MemberId) -> bool {
        self.observed.history.settled(id, self.settle_seconds(), self.now)
    }

    /// Whether the member has had the fault, such as data that differs, for the settle time and in at least two reconciles.
    pub(crate) fn confirmed(&self, id: MemberId, fault: MemberFault) -> bool {
        self.observed.history.confirmed(id, fault, self.settle_seconds(), self.now)
    }

    /// Synced and settled voters that are not `divergent`: their data is not known to differ from the majority's. Only they count
    /// when a step needs a quorum with the right data.
    pub(crate) fn healthy_voters(&self) -> BTreeSet<MemberId> {
        let synced = self.view.synced_voters().into_iter();
        synced.filter(|id| self.settled(*id) && !self.consistency.divergent.contains(id)).collect()
    }

    /// The voter that should take over from the leader: among the healthy voters that `fits` accepts and whose disks have
    /// free space, the one with the longest log. A leader with a full disk refuses new data, and the longest log has the least
    /// to catch up on.
    pub(crate) fn successor(&self, fits: impl Fn(&MemberView<'_>) -> bool) -> Option<MemberId> {
        self.any_successor(|member| !member.is_short_of_disk() && fits(member))
    }

    /// Like [`Self::successor`], but a voter with a full disk takes over if none has free space: `rank_as_successor` compares
    /// the free space first, and then the length of the log.
    pub(crate) fn any_successor(&self, fits: impl Fn(&MemberView<'_>) -> bool) -> Option<MemberId> {
        let healthy = self.healthy_voters();
        self.view
            .voters()
            .filter(|member| healthy.contains(&member.id) && !member.leads() && fits(member))
            .max_by_key(|member| member.rank_as_successor())
            .map(|member| member.id)
    }

    /// The state and the message of a request that is done or was refused. Both states are final.
    pub(crate) fn ended(&self, name: RequestKind, value: &str) -> Option<(RequestState, String)> {
        let recorded = self.request(name, value)?;
        match recorded.state {
            RequestState::Done | RequestState::Refused => Some((recorded.state, recorded.message.clone())),
            _ => None,
        }
    }

    /// The state and the message with which the operator refuses a request that the plugin's command `verb` has made.
    pub(crate) fn refuse(&self, verb: &str, why: &str) -> (RequestState, String) {
        let plugin = self.ensemble.plugin();
        let name = self.ensemble.name();
        (
            RequestState::Refused,
            format!("{why}; to remove the request, run `{plugin} {verb} {name} --cancel`"),
        )
    }

    /// The row of the request `name`, which a user made by annotation, in the last status, if its value is still `value`.
    pub(crate) fn request(&self, name: RequestKind, value: &str) -> Option<&'a RequestStatus> {
        let requests = &self.ensemble.memory.requests;
        requests.iter().find(|request| request.name == name && request.value == value)
    }
}
