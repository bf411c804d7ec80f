//! The observed ensemble as the planner sees it: which member leads, and the health of each member.
//!
//! A server status counts only if the server that answers has the id of the member that was asked.

use std::collections::BTreeSet;

use zk_crd::ZkEnsemble;
use zk_member_api::{LogPosition, MemberData, Role, Zxid};

use super::fence::Fence;
use super::loss::Loss;
use super::memory_limit::TooSmall;
use super::observed::{Node, Observed, ObservedMember, Process};
use super::server_status::{ServerStatus, has_leader, is_promoted};
use super::too_old::TooOld;
use super::{stage_progress, upgrade};
use crate::layout::Names;
use crate::membership::{MemberId, Membership};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::template::transition::TransitionStage;

/// Which member leads, according to the voters of the configuration that answered.
#[derive(Clone, Debug)]
pub enum Leadership<'a> {
    /// No member that answered leads.
    None,
    /// Exactly one member leads.
    One(&'a ServerStatus),
    /// Several members say that they lead. At least one of them is out of date, and the answers do not show which.
    Many(Vec<MemberId>),
    /// The member that leads has other voters than the configuration. Its list of synced members cannot be used.
    Foreign(MemberId),
}

/// The health of a member, from the worst to the best. Callers compare by this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberHealth {
    /// It does not exist.
    Missing,
    /// Its node is lost, or no node can use its volume.
    Lost,
    /// Its process does not run.
    Dead,
    /// It was asked to stop.
    Terminating,
    /// It runs and does not answer.
    Silent,
    /// It answers, but has not joined.
    NotJoined,
    /// It has *joined*: it is the one leader or follows it, both say that it is synced, its epochs in memory and on disk are the
    /// leader's, it has caught up, and it is not preparing to stop.
    Joined,
}

impl MemberHealth {
    /// Why such a member has not joined. None for a member that has.
    fn why_not_joined(self) -> Option<&'static str> {
        match self {
            Self::Missing => Some("it does not exist"),
            Self::Lost => Some("its node is lost"),
            Self::Dead => Some("it does not run"),
            Self::Terminating => Some("it is stopping"),
            Self::Silent => Some("it does not answer"),
            Self::NotJoined => Some("it is not synced with the leader"),
            Self::Joined => None,
        }
    }
}

/// A member of the configuration, or a non-member: see [`EnsembleView::non_members`].
#[derive(Clone, Debug)]
pub struct MemberView<'a> {
    /// The member's id.
    pub id: MemberId,
    /// Its name, which `Display` prints.
    name: String,
    /// Whether it votes.
    pub voter: bool,
    /// What the adapter saw of it. None if it does not exist.
    pub observed: Option<&'a ObservedMember>,
    /// Its state.
    pub health: MemberHealth,
    /// What it has on its disk.
    pub data: MemberData,
    /// What it is fenced for. None if it is not, or does not answer.
    pub fence: Option<Fence>,
    /// Transactions that it is behind the leader. None if that is unknown.
    pub lag: Option<i64>,
    /// Whether it is *outdated*: it exists at another revision than the target.
    pub outdated: bool,
    /// Its node or its volume, if it has lost one.
    pub loss: Option<Loss<'a>>,
    /// The version of its server, if that is too old for this operator. Such a member counts as `Silent`.
    pub too_old: Option<&'a str>,
}

/// The observed ensemble.
#[derive(Clone, Debug)]
pub struct EnsembleView<'a> {
    /// The committed configuration.
    pub membership: Membership,
    /// The names of the members.
    pub names: Names,
    /// The *target*: the revision that all members should run.
    pub target: Revision,
    /// The last revision that every member joined with, as the last status recorded it.
    pub completed: Option<Revision>,
    /// Revisions in use that some member joined with, now or according to the last status.
    pub joined: BTreeSet<Revision>,
    /// Who leads.
    pub leadership: Leadership<'a>,
    /// Every member, voters first.
    pub members: Vec<MemberView<'a>>,
    /// The *non-members*: pods or processes that exist and are not in the configuration: new members, and members that were
    /// removed.
    pub non_members: Vec<MemberView<'a>>,
    /// Set if the data does not fit into the memory limit of the target revision.
    pub too_small: Option<TooSmall>,
    /// Set if the members run, or the spec asks for, a server that this operator cannot manage.
    pub too_old: Option<TooOld>,
}

impl<'a> EnsembleView<'a> {
    /// Combines `observed` with what `ensemble` asks for.
    #[must_use]
    pub fn new(ensemble: &Ensemble, observed: &'a Observed) -> Self {
        let membership = committed(ensemble, observed);
        let mut view = Self {
            names: observed.layout.names(ensemble.name()),
            // A change such as that to TLS takes several rollouts, and `stage_progress::next` says which one is due. After an
            // upgrade of the operator, `upgrade::target` keeps the earlier template until it is this ensemble's turn.
            target: upgrade::target(ensemble, observed, stage_progress::next(ensemble, observed)),
            completed: ensemble.memory.rollout.completed.clone(),
            leadership: leadership(&membership, observed),
            too_small: TooSmall::find(ensemble, observed),
            membership,
            members: Vec::new(),
            non_members: Vec::new(),
            joined: BTreeSet::new(),
            too_old: None,
        };

        // The health of each member depends on the leader, and the revisions that have joined depend on that health.
        let max_lag = ensemble.spec.rollout.max_lag_zxids;
        view.members = view.membership.ids().map(|id| view.assess(id, observed, max_lag)).collect();
        let non_members = observed.members.keys().filter(|id| !view.membership.contains(**id));
        view.non_members = non_members.map(|id| view.assess(*id, observed, max_lag)).collect();
        view.joined = view.joined_revisions(ensemble);
        let has_newer_quorum = view.synced_voters().len() >= view.membership.quorum();
        view.too_old = TooOld::find(ensemble, observed, has_newer_quorum);
        view
    }

    /// Why the ensemble is on hold, if it is: see [`TooOld`].
    pub(crate) fn hold(&self) -> Option<&str> {
        let too_old = self.too_old.as_ref()?;
        too_old.holds_ensemble.then_some(too_old.message.as_str())
    }

    /// Compares what was observed of `id` with the leader and the target revision.
    fn assess(&self, id: MemberId, observed: &'a Observed, max_lag: i64) -> MemberView<'a> {
        let voter = self.membership.voters.contains(&id);
        let pod = observed.members.get(&id);
        let status = pod.and_then(|pod| answer(id, pod));

        let leader_and_status = self.leader().zip(status);
        let lag = leader_and_status.map(|(leader, status)| lag(leader.zxid_committed, status));
        let has_joined = leader_and_status.is_some_and(|(leader, status)| {
            is_in_sync(id, voter, status, leader) && caught_up(id, observed, status, lag, max_lag)
        });

        let health = match pod.map(|pod| &pod.process) {
            None => MemberHealth::Missing,
            Some(Process::Failed { .. }) => MemberHealth::Dead,
            Some(Process::Terminating) => MemberHealth::Terminating,
            Some(Process::Lost { .. } | Process::Stranded { .. }) => MemberHealth::Lost,
            Some(Process::Running) if status.is_none() => MemberHealth::Silent,
            Some(Process::Running) if has_joined => MemberHealth::Joined,
            Some(Process::Running) => MemberHealth::NotJoined,
        };

        let outdated = pod.is_some_and(|pod| pod.revision != self.target);
        // A member that answers, or that the leader counts, works even if Kubernetes says that its node is down.
        let too_old = pod.and_then(|pod| pod.too_old.as_deref());
        let is_heard = status.is_some() || too_old.is_some() || self.counted(id);
        let loss = Loss::of(id, observed, is_heard);
        MemberView {
            id,
            name: self.names.of(id),
            voter,
            observed: pod,
            health,
            data: status.map_or(MemberData::Unknown, ServerStatus::data),
            fence: status.and_then(Fence::of),
            lag,
            outdated,
            loss,
            too_old,
        }
    }

    /// The server status of the leader, if exactly one member leads and is not `Foreign`.
    #[must_use]
    pub fn leader(&self) -> Option<&'a ServerStatus> {
        match self.leadership {
            Leadership::One(status) => Some(status),
            Leadership::None | Leadership::Many(_) | Leadership::Foreign(_) => None,
        }
    }

    /// Voters that have joined, the leader included.
    #[must_use]
    pub fn synced_voters(&self) -> BTreeSet<MemberId> {
        self.voters().filter(|member| member.health == MemberHealth::Joined).map(|member| member.id).collect()
    }

    fn joined_revisions(&self, ensemble: &Ensemble) -> BTreeSet<Revision> {
        let mut joined = ensemble.memory.rollout.joined.clone();

        for member in &self.members {
            // A member that follows a leader has joined, even if the operator cannot reach that leader.
            let follows = member.server_status().is_some_and(has_leader);
            if member.health == MemberHealth::Joined || self.counted(member.id) || follows {
                joined.extend(member.revision().cloned());
            }
        }

        joined.retain(|revision| self.members_with(revision) > 0);
        joined
    }

    fn members_with(&self, revision: &Revision) -> usize {
        self.members.iter().filter(|member| member.revision() == Some(revision)).count()
    }

    /// Whether the target is *proven*, so that more than one member may get it: a member serves with it now, or all members once
    /// joined with it.
    #[must_use]
    pub fn proven(&self) -> bool {
        let serves = |member: &MemberView<'_>| member.serves() && !member.outdated;
        self.completed.as_ref() == Some(&self.target) || self.members.iter().any(serves)
    }

    /// Whether the member has an old revision that no member is known to join with, and has not joined. A failed attempt left it
    /// behind, and the operator corrects such an *orphan* before it tries the next template on another member.
    #[must_use]
    pub fn is_orphan(&self, member: &MemberView<'_>) -> bool {
        let takes_part = member.health == MemberHealth::Joined || self.counted(member.id);
        let has_working_revision = member.revision().is_some_and(|revision| self.knows(revision));
        member.outdated && !takes_part && !has_working_revision
    }

    /// Whether there is an orphan that a restart can correct: see [`Self::is_orphan`].
    pub(crate) fn has_orphans(&self) -> bool {
        self.members.iter().any(|member| member.health != MemberHealth::Lost && self.is_orphan(member))
    }

    /// Whether a member is known to have joined with `revision`.
    #[must_use]
    pub fn knows(&self, revision: &Revision) -> bool {
        self.completed.as_ref() == Some(revision) || self.joined.contains(revision)
    }

    /// The revision to use for missing members while the target is not proven, or its rollout is held back: the last completed
    /// one. If there is none, the revision that most members have among those that some member joined with. A revision counts
    /// only if its stage of TLS lets it connect to the others.
    #[must_use]
    pub fn fallback(&self) -> Option<&Revision> {
        if let Some(completed) = &self.completed
            && self.can_connect(completed)
        {
            return Some(completed);
        }

        let usable = self.joined.iter().filter(|revision| self.can_connect(revision));
        usable.max_by_key(|revision| self.members_with(revision))
    }

    /// Whether a member with `revision` could connect to each server that the leader counts, or to each one if there is no
    /// leader. One is not enough, because any voter may lead next. After a long outage, the members may have skipped
    /// [levels](crate::template::transition), and so be far from an earlier revision.
    fn can_connect(&self, revision: &Revision) -> bool {
        let own = TransitionStage::of(revision);
        let peers = self.all().filter(|member| self.leader().is_none() || self.counted(member.id));
        peers.filter_map(MemberView::revision).all(|other| own.connects_with(TransitionStage::of(other)))
    }

    /// The member called `id`.
    #[must_use]
    pub fn member(&self, id: MemberId) -> Option<&MemberView<'a>> {
        self.members.iter().find(|member| member.id == id)
    }

    /// A message about lost nodes or volumes: that of `lost_majority`, or else that of the first member with a loss.
    #[must_use]
    pub fn lost(&self, ensemble: &ZkEnsemble) -> Option<String> {
        self.lost_majority().or_else(|| self.members.iter().find_map(|member| member.lost(ensemble)))
    }

    /// A message if too many voters lack a node for their volumes. `kubectl zk replace`, which gives a member a new volume, does
    /// not help then, because it needs a leader.
    fn lost_majority(&self) -> Option<String> {
        let lost = self.ids(|member| member.voter && member.lacks_volume());
        let remaining = self.voters().count() - lost.len();
        if self.leader().is_some() || lost.is_empty() || remaining >= self.membership.quorum() {
            return None;
        }

        let pods = self.names.list(&lost);
        let remedy = if remaining == 0 { "restore a backup" } else { "run `kubectl zk recover`" };
        Some(format!(
            "no node can use the volumes of {pods}, so no member can lead: bring their nodes back. If the volumes are \
             gone for good, {remedy}"
        ))
    }

    /// The members for which `is` holds.
    pub(crate) fn ids(&self, is: impl Fn(&MemberView<'a>) -> bool) -> Vec<MemberId> {
        self.members.iter().filter(|member| is(member)).map(|member| member.id).collect()
    }

    /// The members that vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &MemberView<'a>> + '_ {
        self.members.iter().filter(|member| member.voter)
    }

    /// The server called `id`, whether or not it is in the configuration.
    pub(crate) fn member_or_non_member(&self, id: MemberId) -> Option<&MemberView<'a>> {
        self.all().find(|member| member.id == id)
    }

    /// All members, then the non-members.
    pub fn all(&self) -> impl Iterator<Item = &MemberView<'a>> + '_ {
        self.members.iter().chain(&self.non_members)
    }

    /// Whether the leader *counts* `id`: it lists it as synced. The answer of `id` itself does not matter.
    #[must_use]
    pub fn counted(&self, id: MemberId) -> bool {
        self.leader().is_some_and(|leader| counts(leader, id))
    }

    /// Whether a voter does not answer the operator, and the platform reports its server as ready. It may follow a leader
    /// that the operator cannot reach.
    pub(crate) fn may_hide_leader(&self) -> bool {
        self.unreachable().any(|member| member.voter)
    }

    /// Whether the ensemble may serve, also if no member that answers leads.
    pub(crate) fn may_serve(&self) -> bool {
        self.someone_follows() || self.may_hide_leader()
    }

    /// Members that do not answer the operator, although the platform reports their servers as ready.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = &MemberView<'a>> + '_ {
        self.members.iter().filter(|member| member.health == MemberHealth::Silent && member.server_ready())
    }

    /// Whether some member follows a leader. There may be a quorum then, even if the operator cannot reach the leader.
    #[must_use]
    pub fn someone_follows(&self) -> bool {
        self.members
            .iter()
            .filter_map(MemberView::server_status)
            .any(|status| matches!(status.role, Role::Follower | Role::Observer))
    }
}

impl std::fmt::Display for MemberView<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl<'a> MemberView<'a> {
    /// The member's answer, if it counts: see `answer`.
    #[must_use]
    pub fn server_status(&self) -> Option<&'a ServerStatus> {
        self.observed.and_then(|member| answer(self.id, member))
    }

    /// Why the platform sends it no clients. None if it does.
    #[must_use]
    pub fn unready(&self) -> Option<&'a str> {
        self.observed?.unready.as_deref()
    }

    /// Whether the platform reports its server as ready, whatever the state of its sidecars is.
    pub(crate) fn server_ready(&self) -> bool {
        self.observed.is_some_and(|member| member.server_ready)
    }

    /// Whether it *serves*: it has joined, and the platform sends it clients.
    #[must_use]
    pub fn serves(&self) -> bool {
        self.health == MemberHealth::Joined && self.unready().is_none()
    }

    /// Why it has not joined. None for a member that has.
    pub(crate) fn why_not_joined(&self) -> Option<&'static str> {
        let slow = self.server_status().is_some_and(|status| status.disk_slow);
        self.health
            .why_not_joined()
            .map(|what| if slow { "its disk is far behind those of the others" } else { what })
    }

    /// A message that its node or its volume is lost, with what the user can do.
    #[must_use]
    pub fn lost(&self, ensemble: &ZkEnsemble) -> Option<String> {
        Some(self.loss?.describe(ensemble, &self.name))
    }

    /// Whether it *lacks its volume*, because no node that answers can use that: its only node is down (`CutOff`), no node
    /// matches its affinity (`Stranded`), or its node cannot mount it (`Unmounted`). With `Loss::Node`, another node could use
    /// the volume.
    pub(crate) fn lacks_volume(&self) -> bool {
        matches!(self.loss, Some(Loss::CutOff(_) | Loss::Stranded(_) | Loss::Unmounted(_)))
    }

    /// Whether it runs or stops without an answer, on a node that works. Its data is unknown, and it may soon answer.
    pub(crate) fn is_awaited(&self) -> bool {
        matches!(self.health, MemberHealth::Silent | MemberHealth::Terminating) && self.loss.is_none()
    }

    /// Whether it says that its disk is full or nearly so.
    pub(crate) fn is_short_of_disk(&self) -> bool {
        self.server_status().is_some_and(ServerStatus::disk_pressure)
    }

    /// The follower with the highest rank takes over. A leader with a full disk refuses new data, and the follower with the
    /// longest log has the least to catch up on.
    /// The id only breaks a tie.
    pub(crate) fn rank_as_successor(&self) -> impl Ord + use<> {
        let has_free_space = !self.is_short_of_disk();
        let log_end = self.server_status().map(|status| status.zxid_logged);
        (has_free_space, log_end, self.id)
    }

    /// Whether it was asked to stop.
    #[must_use]
    pub fn stops(&self) -> bool {
        self.observed.is_some_and(|member| member.process.stops())
    }

    /// Whether it says that it leads.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.server_status().is_some_and(ServerStatus::leads)
    }

    /// Whether it takes no part on purpose: it is fenced, or replaces its data with the leader's.
    #[must_use]
    pub fn is_fenced_or_resyncing(&self) -> bool {
        self.fence.is_some() || self.is_resyncing()
    }

    /// Whether it is replacing its data with the leader's now.
    pub(crate) fn is_resyncing(&self) -> bool {
        self.server_status().is_some_and(ServerStatus::resyncing)
    }

    /// Whether the operator has fenced it so that it gives up its data.
    pub(crate) fn is_fenced_for_resync(&self) -> bool {
        matches!(self.fence, Some(Fence::Resync { .. }))
    }

    /// Whether its resync is under way, from the fence to the end of the copy.
    pub(crate) fn in_resync(&self) -> bool {
        self.is_fenced_for_resync() || self.is_resyncing()
    }

    /// Whether it can vote with a history of its own.
    pub(crate) fn can_vote(&self) -> bool {
        self.data.allows_vote() && self.fence.is_none()
    }

    /// Its epoch and its last transaction. None if it does not answer, or has no transaction.
    pub(crate) fn log_end(&self) -> Option<LogPosition> {
        let status = self.server_status()?;
        let has_transaction = self.data != MemberData::Blank && status.zxid_logged > Zxid(0);
        has_transaction.then_some(LogPosition { epoch: status.current_epoch, zxid: status.zxid_logged })
    }

    /// See [`MemberData::is_unusable`].
    #[must_use]
    pub fn unusable(&self) -> bool {
        self.data.is_unusable()
    }

    /// The members for which it says that it waits.
    pub(crate) fn awaited_members(&self) -> impl Iterator<Item = MemberId> + use<'a> {
        let ids = self.server_status().into_iter().flat_map(|status| &status.awaited_members);
        ids.map(|id| MemberId(id.cast_unsigned()))
    }

    /// Why its data cannot be used. The member's advice is left out, because it is for servers that run without the operator.
    pub(crate) fn why_unusable(&self) -> Option<&str> {
        // A server of 0.5.0 does not send the cause apart from that advice.
        self.unusable().then(|| self.cause_of_data_problem().unwrap_or("see the member's log"))
    }

    /// What it has found in its files, or why it waits with them.
    pub(crate) fn cause_of_data_problem(&self) -> Option<&str> {
        Some(&self.server_status()?.data_problem.as_ref()?.cause)
    }

    /// Whether it waits with intact files, and names no member whose return would end that.
    pub(crate) fn waits_for_no_member(&self) -> bool {
        self.data == MemberData::Unverified && self.awaited_members().next().is_none()
    }

    /// Whether it is *stuck*: its resync has lasted for at least `seconds`, and it is not fenced. Its template may keep it from
    /// reaching the leader.
    #[must_use]
    pub fn stuck(&self, seconds: i64) -> bool {
        let Some(status) = self.server_status() else { return false };
        let Some(resync) = &status.resync else { return false };
        let has_lasted = i64::try_from(resync.decided_ms_ago / 1000).is_ok_and(|lasted| lasted >= seconds);
        self.fence.is_none() && status.resyncing() && has_lasted
    }

    /// The id of another server that answers at the member's address.
    #[must_use]
    pub fn impostor(&self) -> Option<MemberId> {
        let status = self.observed?.server_status.as_ref().filter(|status| status.error.is_none())?;
        (status.my_id != self.id).then_some(status.my_id)
    }

    /// The node that it runs on.
    #[must_use]
    pub fn node(&self) -> Option<&'a Node> {
        self.observed?.node.as_ref()
    }

    /// The revision it was created from, if it exists.
    #[must_use]
    pub fn revision(&self) -> Option<&'a Revision> {
        self.observed.map(|member| &member.revision)
    }

    /// Whether the platform will restart the dead member soon: its process ended exactly once at this revision. A
    /// process that ended more often, or never started, is unlikely to recover without a change.
    #[must_use]
    pub fn awaits_restart(&self) -> bool {
        self.health == MemberHealth::Dead && self.restarts() == 1
    }

    /// How often its process has ended without a request at its present revision.
    #[must_use]
    pub fn restarts(&self) -> u32 {
        self.observed.map_or(0, |member| member.restarts)
    }
}

/// The newest committed configuration. Members report only committed configurations, and versions only grow, so the
/// highest version counts, whichever member reports it. While no member answers, the recorded configuration is used.
fn committed(ensemble: &Ensemble, observed: &Observed) -> Membership {
    // The adapter records the configuration outside the status, from the time when the ensemble has begun. `published` is the
    // copy in the last status, which takes the place of that record if a user has deleted it.
    let Some(recorded) = &observed.membership else { return first_members(ensemble, observed) };
    let published =
        ensemble.memory.configuration.clone().filter(|published| published.version > recorded.version);
    let recorded = published.unwrap_or_else(|| recorded.clone());
    let answers = observed.members.iter().filter_map(|(id, member)| Membership::told(answer(*id, member)?));
    // A configuration is `plausible` if this operator could have assigned all of its ids. Those of another ensemble rarely pass.
    let newer = answers.filter(|told| told.version > recorded.version && told.plausible(&ensemble.spec));
    newer.max_by_key(|told| told.version).unwrap_or(recorded)
}

/// The members before the ensemble has begun. A migration starts without observers, which could have a write that no voter has.
/// Once a member has been promoted from an observer of the old ensemble to a voter of the new one, its configuration counts.
fn first_members(ensemble: &ZkEnsemble, observed: &Observed) -> Membership {
    let wanted = Membership::wanted(&ensemble.spec);
    if !observed.migrates(ensemble) {
        // The operator records the first members before they start empty, so that a later edit of the spec does not change them.
        return observed.first_members.clone().unwrap_or(wanted);
    }
    let answers = observed.members.iter().filter_map(|(id, member)| answer(*id, member));
    let told = answers.filter(|status| is_promoted(status)).filter_map(Membership::told);
    let newest = told.filter(|told| told.plausible(&ensemble.spec)).max_by_key(|told| told.version);
    newest.unwrap_or(Membership { observers: BTreeSet::new(), ..wanted })
}

/// The member's answer, if it counts. A member that is stopping or lost counts as down, even if it still answers, and so does one
/// whose answer is an error. A server with another id is not the member: it took over the member's port or the address of its
/// pod.
fn answer(id: MemberId, member: &ObservedMember) -> Option<&ServerStatus> {
    match member.process {
        Process::Running => {
            member.server_status.as_ref().filter(|status| status.error.is_none() && status.my_id == id)
        }
        Process::Terminating | Process::Lost { .. } | Process::Stranded { .. } | Process::Failed { .. } => {
            None
        }
    }
}

fn leadership<'a>(membership: &Membership, observed: &'a Observed) -> Leadership<'a> {
    let answers = membership.voters.iter().filter_map(|id| answer(*id, observed.members.get(id)?));
    let mut leaders: Vec<&ServerStatus> = answers.filter(|status| status.leads()).collect();

    // A restarted member can end its election as the leader while another leader serves. It finds no quorum, and gives up.
    if leaders.iter().any(|status| status.synced) {
        leaders.retain(|status| status.synced);
    }

    let leader = match leaders.as_slice() {
        [] => return Leadership::None,
        [leader] => *leader,
        many => return Leadership::Many(many.iter().map(|status| status.my_id).collect()),
    };

    let voters: BTreeSet<MemberId> = leader.voters.iter().copied().collect();
    if voters != membership.voters {
        return Leadership::Foreign(leader.my_id);
    }
    Leadership::One(leader)
}

fn counts(leader: &ServerStatus, id: MemberId) -> bool {
    leader.my_id == id || leader.synced_voters.contains(&id) || leader.synced_observers.contains(&id)
}

/// Whether a member that the leader counts as synced is close enough to the leader to have joined.
///
/// The leader and the member answer at different moments. At tens of thousands of writes a second, most of the
/// difference between their zxids comes from that. So a member joins when it is within `max_lag` of what the leader has committed
/// now, or had committed one reconcile ago. A member that has joined stays joined while the leader counts it, until its lag is
/// far larger than the difference in time can explain.
fn caught_up(
    id: MemberId,
    observed: &Observed,
    status: &ServerStatus,
    lag_now: Option<i64>,
    max_lag: i64,
) -> bool {
    let history = &observed.history;
    let uid = observed.members.get(&id).map_or("", |member| &member.uid);
    let limit = if history.joined(id, &status.boot_id, uid) { leave_lag(max_lag) } else { max_lag };

    let lag_to_last_reconcile = history.committed().map(|committed| lag(committed, status));
    lag_now.into_iter().chain(lag_to_last_reconcile).any(|lag| lag <= limit)
}

/// How many transactions a joined member may be behind and stay joined: a hundred times the limit for joining, and at
/// least what a busy leader commits in several seconds.
fn leave_lag(max_lag: i64) -> i64 {
    const SEVERAL_SECONDS: i64 = 1_000_000;
    max_lag.saturating_mul(100).max(SEVERAL_SECONDS)
}

/// How many transactions a member is behind `committed`, which a leader reported. A synced member that has logged
/// nothing in the leader's epoch has all earlier transactions, so it lacks only those of the epoch. For any other
/// member the result is a lower bound.
pub(crate) fn lag(committed: Zxid, status: &ServerStatus) -> i64 {
    let logged = status.zxid_logged;
    if logged.epoch() < committed.epoch() { committed.counter() } else { (committed.0 - logged.0).max(0) }
}

/// Whether the member and the leader agree that it is synced, in its role and in the leader's epoch.
fn is_in_sync(id: MemberId, voter: bool, status: &ServerStatus, leader: &ServerStatus) -> bool {
    let has_its_role = if status.leads() {
        status.my_id == leader.my_id
    } else {
        let role = if voter { Role::Follower } else { Role::Observer };
        let synced = if voter { &leader.synced_voters } else { &leader.synced_observers };
        status.role == role && status.leader_id == Some(leader.my_id) && synced.contains(&id)
    };
    // A member that is `draining` is preparing to stop.
    if !has_its_role || !status.synced || status.draining {
        return false;
    }

    // A member writes an epoch to disk before it uses it. So a member that is back in the quorum has the epoch on disk.
    let epoch = leader.current_epoch;
    let has_epoch_on_disk =
        status.current_epoch_disk == Some(epoch) && status.accepted_epoch_disk == Some(epoch);
    status.current_epoch == epoch
        && (has_epoch_on_disk || status.role == Role::Standalone)
        && status.epoch_files_error.is_none()
}
