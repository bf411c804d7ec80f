//! A fake ensemble the planner's tests drive: members boot, elect, sync, lag, crash, drain, are fenced, copy each other's
//! data, join and leave, one tick at a time, and answer the probe as zk-server does. It knows the truth the planner can
//! only infer, which is what makes its checks worth something.

mod absences;
mod admission;
mod begin;
mod causes;
mod clock;
mod disks;
mod life;
mod observe;
mod origin;
mod person;
mod requests;
mod restarts;
mod settings;
mod sleep;
mod steps;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use zk_crd::{ConditionType, QuorumTlsSpec, TlsSpec, ZkEnsemble, ZkEnsembleSpec, strict};
use zk_member_api::{LogPosition, RetainedDataStatus};
use zk_plan::status::events::{AnnouncedEvents, EventNotice};
use zk_plan::status::summary;
use zk_plan::{
    AdmissionRefusal, Certificate, Ensemble, History, MemberId, Membership, NodeCapacity, Observed, Release,
    Reloaded, ResyncPhase, Revision, ServerStatus, Timestamp, TransitionStage, UpgradeDelay, Volume,
};

use self::absences::Absences;
use self::clock::Clock;
pub(crate) use self::clock::OUTAGE_SECONDS;
pub(crate) use self::disks::Disks;
pub(crate) use self::observe::report_problem;
pub(crate) use self::origin::{Mutant, OldVoters, Origin};
pub(crate) use self::settings::REFUSED;
use crate::planned::{Plan, plan};

/// Seconds a tick of the fake lasts.
pub(crate) const TICK: i64 = 2;
/// Ticks from the deletion of a pod on a lost node until the adapter reports it as lost.
const OVERDUE_TICKS: u32 = 15;
/// Ticks for which an even number of voters may stand while nothing keeps it from changing.
const EVEN_TICKS: u32 = 40;
/// Reconciles in a row that may ask for the very same thing. More is a loop.
const REPEATS: u32 = 6;

/// How servers behave that run a template.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Quality {
    #[default]
    Good,
    /// The process ends soon after it starts.
    Crashes,
    /// The process never answers.
    Hangs,
    /// The process answers and never finds the others.
    Loner,
    /// The server takes part, and another container of its pod does not run.
    BadSidecar,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Booting(u32),
    Looking,
    Synced,
    Terminating(u32),
    Dead(u32),
}

/// What a member has on its volume.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    /// Which data it holds: members with the same number hold the same.
    pub(crate) data: u64,
    /// Whether it has no history, and therefore no vote.
    pub(crate) no_history: bool,
    /// Whether it votes with an empty history.
    pub(crate) empty: bool,
    /// Its last zxid, if its history is from before this ensemble's first leader.
    pub(crate) until: Option<i64>,
    /// Whether it has left the old ensemble of a migration.
    pub(crate) promoted: bool,
    /// Whether its files are a copy, so that it votes only when no absent voter can have more.
    pub(crate) is_unverified: bool,
    /// Whether no server can use what it holds.
    pub(crate) unusable: bool,
    /// Whether the cause is that the other members have outvoted its tree.
    pub(crate) diverged: bool,
    /// Whether it takes no part until a person trusts its data.
    pub(crate) in_doubt: bool,
    /// Whether a person has done so. That ends with the next leader.
    pub(crate) trusted: bool,
    /// The old data that it has moved away.
    pub(crate) set_aside: Vec<RetainedDataStatus>,
    /// Whether the operator has allowed it to repair its data by itself.
    pub(crate) heals_alone: bool,
    /// What it had acknowledged when its data was damaged, if it knows that.
    pub(crate) promised: Option<LogPosition>,
    /// Whether the node that it is on was deleted.
    pub(crate) stranded: bool,
    /// Whether no node can mount it any more.
    pub(crate) unmountable: bool,
    /// Why it is fenced, if it is.
    pub(crate) fenced: Option<String>,
    /// Its latest resync, and when it was decided.
    pub(crate) resync: Option<(ResyncPhase, Timestamp)>,
    /// The node that it is on, unless that is the member's own.
    pub(crate) node: Option<u64>,
    /// Whether its disk is nearly full.
    pub(crate) disk_low: bool,
    /// Whether it refuses writes for that.
    pub(crate) disk_critical: bool,
}

impl Store {
    /// Whether it has a history that is not empty.
    pub(crate) fn has_data(&self) -> bool {
        !self.no_history && !self.empty
    }

    /// Moves all data to the directory `KIND-SECOND`. Until a leader shows that it has all of that, it may be the only copy.
    fn set_data_aside(&mut self, kind: &str, now: Timestamp) {
        let mut set_aside = std::mem::take(&mut self.set_aside);
        if !self.no_history {
            let name = format!("{kind}-{}", now.as_second());
            set_aside.push(RetainedDataStatus { name, reason: String::new(), only_copy: true });
        }
        *self = Self {
            no_history: true,
            set_aside,
            node: self.node,
            heals_alone: self.heals_alone,
            ..Self::default()
        };
    }

    /// When its resync was decided, if that resync has not ended.
    pub(crate) fn copies_since(&self) -> Option<Timestamp> {
        let (phase, since) = self.resync?;
        (!matches!(phase, ResyncPhase::Done | ResyncPhase::Failed)).then_some(since)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct FakeMember {
    pub(crate) uid: u64,
    pub(crate) boot: u64,
    pub(crate) revision: Revision,
    /// The voters in its `zoo.cfg` at its start, if the ensemble had not begun then.
    pub(crate) first_voters: Option<BTreeSet<MemberId>>,
    pub(crate) state: State,
    pub(crate) restarts: u32,
    /// When it was last killed for lack of memory.
    pub(crate) oom_killed_at: Option<Timestamp>,
    /// Its memory limit in bytes. None if it may use all of its node.
    pub(crate) memory_limit: Option<u64>,
    pub(crate) created_at: Timestamp,
    /// Transactions behind; caught up by ten a tick.
    pub(crate) lag: i64,
    /// Why it may soon have to leave its node.
    pub(crate) node_problem: Option<&'static str>,
    /// Whether its node is lost: it neither runs nor goes away.
    pub(crate) node_lost: bool,
    /// Ticks for which the operator cannot reach it although it serves.
    pub(crate) unreachable: u32,
    /// Digests that did not match what the leader sent.
    pub(crate) mismatches: u64,
    pub(crate) store: Store,
    /// How far the version of its configuration is from the true one.
    pub(crate) config_version: i64,
    pub(crate) epoch_files_error: Option<String>,
    /// Whether a new epoch cannot repair its epoch files.
    pub(crate) rotten: bool,
    /// The faults that its self-check found.
    pub(crate) faults: Vec<String>,
    /// Those of the files before its last resync. A check that began before the resync may still report them.
    pub(crate) old_faults: Vec<String>,
    /// The settings in force, and whether it refuses its present file.
    pub(crate) settings: Reloaded,
    pub(crate) refuses: bool,
    /// Whether it is stopped for good.
    pub(crate) leaving: bool,
    /// The zone that it gives to clients. None for a server that gives none.
    pub(crate) zone: Option<String>,
    /// What the operator has told this process that it may have acknowledged.
    pub(crate) vote_bound: Option<LogPosition>,
    /// What the member's pod before this one has named at its stop.
    acked_before: Option<LogPosition>,
    /// Whether its node has failed, and Kubernetes has not noticed that yet.
    is_on_silent_node: bool,
    absences: Absences,
    /// Ticks for which this process has waited for a resync.
    unusable_ticks: u32,
    /// Falsifies the server status that it reports.
    pub(crate) lie: Option<fn(&mut ServerStatus)>,
}

impl FakeMember {
    /// Lets it report mismatches, and no join since its start that would have compared its data.
    pub(crate) fn see_mismatches(&mut self, count: u64) {
        self.mismatches = count;
        self.lie = Some(|server_status| server_status.absences.clear());
    }
}

pub(crate) struct Fake {
    pub(crate) ensemble: ZkEnsemble,
    /// The committed configuration.
    pub(crate) membership: Option<Membership>,
    /// What the adapter recorded of it.
    pub(crate) recorded: Option<Membership>,
    pub(crate) origin: Origin,
    /// Whether the status is only the hints of an earlier resource.
    is_recreated: bool,
    pub(crate) members: BTreeMap<MemberId, FakeMember>,
    /// Volumes without a member.
    pub(crate) shelf: BTreeMap<MemberId, Store>,
    /// Sizes of volumes, for platforms that have such.
    pub(crate) volumes: BTreeMap<MemberId, Volume>,
    /// The same of those for logs alone.
    pub(crate) log_volumes: BTreeMap<MemberId, Volume>,
    /// The size beyond which no volume grows.
    pub(crate) volume_limit: u64,
    pub(crate) disks: Disks,
    /// Bytes of memory that the data takes.
    pub(crate) data_bytes: u64,
    /// The memory limits of the templates that have one.
    pub(crate) memory_limits: BTreeMap<Revision, u64>,
    /// Ticks for which Kubernetes leaves a pod on a lost node before it tells the pod to go.
    pub(crate) toleration: u32,
    /// The settings that servers reload, in the `zoo.cfg` of each revision.
    files: BTreeMap<Revision, Reloaded>,
    /// A Secret whose CA has yet to reach the running members.
    pub(crate) untrusted_secret: Option<String>,
    /// Secrets that do not exist, even if the resource names them.
    pub(crate) missing_secrets: Vec<String>,
    pub(crate) users_fault: Option<String>,
    /// What is wrong with the user's TLS Secrets.
    pub(crate) tls_faults: BTreeMap<String, String>,
    /// What cert-manager has made of the Certificates.
    pub(crate) certificates: BTreeMap<String, Certificate>,
    /// The operator's part of the template.
    pub(crate) release: Release,
    /// Why members keep the template of an earlier operator.
    pub(crate) upgrade_delay: Option<UpgradeDelay>,
    /// The templates that a limit range or a webhook refuses.
    pub(crate) forbidden: BTreeSet<Revision>,
    /// The templates that a quota refuses only after the old pod is gone, so that a dry run passes.
    pub(crate) over_quota: BTreeSet<Revision>,
    /// What the adapter knows of refusals, each with its end.
    known_refusals: BTreeMap<Revision, (AdmissionRefusal, Timestamp)>,
    /// What the nodes offer. None if the operator may not read them.
    pub(crate) capacity: Option<NodeCapacity>,
    /// Whether the status is held to the truth. Scenarios turn that off, because they make members lie.
    pub(crate) audits: bool,
    /// The events so far.
    pub(crate) events: Vec<EventNotice>,
    announced: AnnouncedEvents,
    pub(crate) quality: BTreeMap<Revision, Quality>,
    pub(crate) leader: Option<MemberId>,
    /// When the ensemble last lost its leader.
    leader_lost_at: Timestamp,
    pub(crate) epoch: i64,
    /// Whether a person has forced a vote, so that the next epoch is far above all earlier ones.
    skips_epochs: bool,
    pub(crate) zxid: i64,
    /// The last zxid of each earlier epoch.
    pub(crate) epoch_ends: Vec<i64>,
    pub(crate) now: Timestamp,
    /// The planner's memory. No oracle reads it.
    pub(crate) history: History,
    clock: Clock,
    /// Falsifies each observation before the planner remembers it.
    pub(crate) misreading: Option<fn(&mut Observed)>,
    /// The revision that the last plan gives to members that come back.
    pub(crate) target: Revision,
    /// Members we took down that have not rejoined since.
    pub(crate) down_by_us: BTreeSet<MemberId>,
    /// Revisions some member was ever synced with.
    pub(crate) joined: BTreeSet<Revision>,
    /// Whether the platform is local mode, whose only opinion of a member is its answer.
    pub(crate) local: bool,
    /// Admin actions that have no effect from now on.
    pub(crate) refusals: u32,
    /// Every step carried out, in words.
    pub(crate) log: Vec<String>,
    /// The requests for a resync that were carried out.
    met_resyncs: BTreeSet<String>,
    /// The requests that a status has shown as done, as `KIND=VALUE`.
    pub(crate) finished: BTreeSet<String>,
    /// Ticks until the backup agent has made its last copy.
    pub(crate) last_copy: u32,
    /// The last transaction that each member has acknowledged, on any volume.
    acknowledged: BTreeMap<MemberId, i64>,
    /// What the members whose pods stop or are gone have named in their termination messages.
    acked_at_stop: BTreeMap<MemberId, LogPosition>,
    /// When each pod was deleted that may still run.
    deleted_by_force: Vec<Timestamp>,
    election: u32,
    uids: u64,
    repeated: (String, u32),
    /// Ticks for which nothing was wrong but the number of voters, which is even.
    even: u32,
    /// Whether members were parted to rescue an ensemble that no member led for long.
    parted: bool,
}

/// An ensemble named `zoo` with this many voters and observers.
pub(crate) fn ensemble(voters: i32, observers: i32) -> ZkEnsemble {
    // Reading a resource builds its schema, which takes longer than many reconciles.
    static ZOO: LazyLock<ZkEnsemble> = LazyLock::new(|| {
        let text = "apiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nmetadata: { name: zoo }\nspec: {}";
        strict::read(text).expect("a valid ensemble")
    });
    let mut zoo = ZOO.clone();
    (zoo.spec.replicas, zoo.spec.observers) = (voters, observers);
    zoo
}

/// Members that speak TLS with each other by the certificate of this Secret.
pub(crate) fn quorum_tls(secret: &str) -> TlsSpec {
    let quorum = QuorumTlsSpec { secret_name: Some(secret.to_owned()), ..QuorumTlsSpec::default() };
    TlsSpec { client: None, quorum: Some(quorum) }
}

/// Members that speak no TLS with each other.
pub(crate) fn no_tls() -> TlsSpec {
    TlsSpec { client: None, quorum: Some(QuorumTlsSpec { enabled: Some(false), ..QuorumTlsSpec::default() }) }
}

impl Fake {
    pub(crate) fn new(ensemble: ZkEnsemble) -> Self {
        Self {
            ensemble,
            membership: None,
            recorded: None,
            origin: Origin::default(),
            is_recreated: false,
            members: BTreeMap::new(),
            shelf: BTreeMap::new(),
            volumes: BTreeMap::new(),
            volume_limit: u64::MAX,
            log_volumes: BTreeMap::new(),
            disks: Disks::default(),
            data_bytes: 0,
            memory_limits: BTreeMap::new(),
            toleration: 0,
            files: BTreeMap::new(),
            untrusted_secret: None,
            missing_secrets: Vec::new(),
            users_fault: None,
            tls_faults: BTreeMap::new(),
            certificates: BTreeMap::new(),
            release: Release::own().clone(),
            upgrade_delay: None,
            forbidden: BTreeSet::new(),
            over_quota: BTreeSet::new(),
            known_refusals: BTreeMap::new(),
            capacity: None,
            audits: true,
            events: Vec::new(),
            announced: AnnouncedEvents::default(),
            quality: BTreeMap::new(),
            leader: None,
            leader_lost_at: Timestamp::UNIX_EPOCH,
            epoch: 0,
            skips_epochs: false,
            zxid: 0,
            epoch_ends: Vec::new(),
            now: Timestamp::from_second(1_800_000_000).expect("a time"),
            history: History::default(),
            clock: Clock::default(),
            misreading: None,
            target: Revision::default(),
            down_by_us: BTreeSet::new(),
            joined: BTreeSet::new(),
            local: false,
            refusals: 0,
            log: Vec::new(),
            met_resyncs: BTreeSet::new(),
            finished: BTreeSet::new(),
            last_copy: 0,
            acknowledged: BTreeMap::new(),
            acked_at_stop: BTreeMap::new(),
            deleted_by_force: Vec::new(),
            election: 0,
            uids: 0,
            repeated: (String::new(), 0),
            even: 0,
            parted: false,
        }
    }

    /// A bootstrapped ensemble in which every member is synced and the first voter leads.
    pub(crate) fn settled(ensemble: ZkEnsemble) -> Self {
        let mut fake = Self::new(ensemble);
        let ready = (0..200).any(|_| {
            let ready = fake.pass().status.is_true(ConditionType::Ready);
            fake.tick();
            ready && fake.done()
        });
        assert!(ready, "a healthy ensemble settles: {:?}", fake.log);
        fake.lead(MemberId(1));
        fake.wait(45);
        fake.tick();
        fake.log.clear();
        fake.audits = false;
        fake
    }

    /// The member called `id`.
    pub(crate) fn member(&mut self, id: u64) -> &mut FakeMember {
        self.members.get_mut(&MemberId(id)).expect("it exists")
    }

    /// The members restarted, in order.
    pub(crate) fn restarted(&self) -> Vec<u64> {
        let restarts = self.log.iter().filter_map(|line| line.strip_prefix("restart zoo-"));
        restarts.map(|rest| rest.split(':').next().expect("an id").parse().expect("an id")).collect()
    }

    /// The steps carried out, without their reasons.
    pub(crate) fn admin_actions(&self) -> Vec<&str> {
        self.log.iter().map(|line| line.split(": ").next().unwrap_or_default()).collect()
    }

    /// Deletes the record of the members. The adapter takes that of the status.
    pub(crate) fn delete_record(&mut self) {
        self.recorded = Ensemble::from(&self.ensemble).memory.configuration;
    }

    /// Sets an annotation.
    pub(crate) fn annotate(&mut self, key: &str, value: &str) {
        self.ensemble.metadata.annotations.get_or_insert_default().insert(key.to_owned(), value.to_owned());
    }

    pub(crate) fn spec(&mut self) -> &mut ZkEnsembleSpec {
        &mut self.ensemble.spec
    }

    /// Sets a configuration key, which makes a new template of this quality.
    pub(crate) fn edit(&mut self, snap_count: u32, quality: Quality) -> Revision {
        self.spec().config.insert("snapCount".to_owned(), snap_count.to_string());
        for stage in TransitionStage::all() {
            self.quality.insert(Revision::at(&Ensemble::from(&self.ensemble), stage), quality);
        }
        self.record_memory_limit();
        Revision::of(&Ensemble::from(&self.ensemble))
    }

    /// Sets the memory limit, which makes a new template.
    pub(crate) fn limit_memory(&mut self, bytes: u64) {
        let resources = serde_json::json!({ "limits": { "memory": bytes.to_string() } });
        self.spec().resources = serde_json::from_value(resources).expect("resources");
        self.record_memory_limit();
    }

    /// Records the memory limit of the present template.
    pub(crate) fn record_memory_limit(&mut self) {
        let limits = self.ensemble.spec.resources.as_ref().and_then(|resources| resources.limits.as_ref());
        if let Some(bytes) = limits
            .and_then(|limits| u64::try_from(zk_crd::thousandths(&limits.get("memory")?.0)?.1 / 1000).ok())
        {
            self.memory_limits.extend(
                TransitionStage::all()
                    .map(|stage| (Revision::at(&Ensemble::from(&self.ensemble), stage), bytes)),
            );
        }
    }

    /// The members there are, or should be at first.
    pub(crate) fn wanted(&self) -> Membership {
        self.membership.clone().unwrap_or_else(|| Membership::wanted(&self.ensemble.spec))
    }

    /// Voters that are truly synced now and `counts`.
    fn voters(&self, counts: impl Fn(&FakeMember) -> bool) -> usize {
        let synced =
            |id| self.members.get(id).is_some_and(|m: &FakeMember| m.state == State::Synced && counts(m));
        self.wanted().voters.iter().filter(|id| synced(id)).count()
    }

    /// Voters truly synced now.
    pub(crate) fn synced(&self) -> usize {
        self.voters(|_| true)
    }

    /// Voters truly synced now whose epoch files are healthy.
    fn sound(&self) -> usize {
        self.voters(|member| member.epoch_files_error.is_none())
    }

    /// Why Kubernetes sends the member no clients although it answers.
    pub(super) fn sidecar_fault(&self, member: &FakeMember) -> Option<String> {
        let bad = self.quality.get(&member.revision) == Some(&Quality::BadSidecar);
        (bad && !self.local).then(|| "container proxy: ImagePullBackOff".to_owned())
    }

    /// The revision that the resource and the operator ask for.
    pub(crate) fn revision(&self) -> Revision {
        Revision::by(&self.release, &Ensemble::from(&self.ensemble), TransitionStage::wanted(&self.ensemble))
    }

    /// Whether every member asked for exists, runs the present template and is synced, and no other member does.
    pub(crate) fn done(&self) -> bool {
        let target = self.revision();
        let wanted = Membership::wanted(&self.ensemble.spec);
        let fine = |m: &FakeMember| m.state == State::Synced && m.revision == target && m.lag == 0;
        self.wanted().agrees_with(&wanted)
            && self.members.keys().copied().eq(wanted.ids())
            && self.members.values().all(fine)
    }

    /// A reconcile, and one more after each of `ticks`; the last one's plan.
    pub(crate) fn run(&mut self, ticks: usize) -> Plan {
        let mut planned = self.pass();
        for _ in 0..ticks {
            self.tick();
            planned = self.pass();
        }
        planned
    }

    /// A reconcile and a tick, again and again until `is_reached`.
    pub(crate) fn run_until(&mut self, is_reached: impl Fn(&Self) -> bool) {
        let reached = (0..200).any(|_| {
            self.pass();
            self.tick();
            is_reached(self)
        });
        assert!(reached, "the story does not reach its next state:\n{}", self.picture());
    }

    /// The same as [`Self::run`] with a reconcile every 30 s, for scenarios that wait for a long time. Reconciles take nearly
    /// all the time of these tests.
    pub(crate) fn wait(&mut self, ticks: usize) -> Plan {
        for tick in 0..ticks {
            if tick.is_multiple_of(15) {
                self.pass();
            }
            self.tick();
        }
        self.pass()
    }

    /// One reconcile of an adapter: observe, plan, carry out, publish. Checks the planner's promises on the way.
    pub(crate) fn pass(&mut self) -> Plan {
        let mut observed = self.observe();
        let plan = self.origin.mutant.unwrap_or(plan);
        let mut planned = plan(&self.ensemble, &observed, self.now);
        while self.try_pods(&planned, &mut observed) {
            planned = plan(&self.ensemble, &observed, self.now);
        }
        if self.now.as_second() % (16 * TICK) == 0 {
            let again = plan(&self.ensemble, &observed, self.now);
            assert_eq!((&planned.steps, &planned.status), (&again.steps, &again.status), "planning is pure");
        }
        self.check_progress(&planned);
        let stored = zk_plan::PlannerMemory {
            reported: planned.memory.reported.clone(),
            ..zk_plan::PlannerMemory::read(&planned.status)
        };
        assert!(
            stored == planned.memory || self.origin.mutant.is_some(),
            "the status stores all of {:?}",
            planned.memory
        );
        self.check_requests(&planned.status);
        causes::check_memory(&observed, &planned, self.now);
        if self.audits {
            self.check_causes(&planned.status);
        }
        self.events.extend(self.announced.news(&planned.status, self.now));
        self.target = planned.objects.revision.clone();
        self.write_settings(&planned);
        if observed.membership.is_none() && !self.local {
            self.create_pods(&planned);
        }
        for step in &planned.steps {
            self.carry_out(step);
        }
        self.stop_for(planned.awake);
        if observed.membership.is_some() {
            self.recorded = Some(planned.membership.clone());
        }
        let is_new = self.ensemble.status.as_ref().is_none_or(|old| old.lost_writes.is_none());
        let has_cause = self.members.values().any(|member| member.lie.is_some());
        assert!(
            planned.status.lost_writes.is_none() || !is_new || has_cause,
            "a false alarm of lost writes\n{}",
            self.picture()
        );
        (self.ensemble.status, self.is_recreated) = (Some(planned.status.clone()), false);
        planned
    }

    /// No step is asked for again and again without effect.
    fn check_progress(&mut self, planned: &Plan) {
        let text: Vec<String> = planned.steps.iter().map(|step| step.describe(&planned.names)).collect();
        let text = text.join("; ");
        let again = !text.is_empty() && text == self.repeated.0 && self.refusals == 0;
        self.repeated = (text, if again { self.repeated.1 + 1 } else { 0 });
        assert!(self.repeated.1 < REPEATS, "asked for in vain: {}\n{}", self.repeated.0, self.picture());
    }

    /// An even number of voters is a step on the way, never where an ensemble is left.
    pub(super) fn check_odd(&mut self) {
        let members = self.wanted();
        let first = self.members.values().next().map(|member| member.store.data);
        let well = |member: &FakeMember| {
            member.state == State::Synced
                && (member.unreachable, member.lag, member.config_version, member.mismatches) == (0, 0, 0, 0)
                && Some(member.store.data) == first
                && !(member.store.disk_low || member.store.disk_critical)
                && member.epoch_files_error.is_none()
                && member.faults.is_empty()
        };
        let calm = self.refusals == 0
            && !self.ensemble.spec.hibernate
            && self.members.keys().copied().eq(members.ids().collect::<BTreeSet<_>>())
            && self.members.values().all(well);
        self.even = if calm && members.voters.len().is_multiple_of(2) { self.even + 1 } else { 0 };
        assert!(self.even < EVEN_TICKS, "an even number of voters is left standing:\n{}", self.picture());
    }

    /// After any edits, a member that dials without TLS finds none that requires it, nor the other way round, and none meets a
    /// certificate whose CA it does not trust. Only where no member has led for long there is nothing to lose.
    pub(super) fn check_understanding(&mut self) {
        let revisions = || self.members.values().map(|member| &member.revision);
        let are_apart = revisions().any(|one| revisions().any(|other| !life::understand(one, other)));
        let sessions =
            || self.members.values().map(|member| TransitionStage::of(&member.revision).sessions as u8);
        let agree = sessions().max() <= sessions().min().map(|lowest| lowest + 1);
        assert!(
            self.recorded.is_none() || agree,
            "a member refuses the session passwords of another:\n{}",
            self.picture()
        );
        self.parted = are_apart && (self.parted || self.clock.long_outage());
        assert!(
            self.recorded.is_none() || !are_apart || self.parted,
            "members cannot understand each other:\n{}",
            self.picture()
        );
    }

    /// The members in short, for a failure.
    pub(crate) fn picture(&self) -> String {
        let line = |(id, m): (&MemberId, &FakeMember)| {
            let (revision, joined) = (&m.revision, self.joined.contains(&m.revision));
            format!(
                "{id}: {:?} at {revision} (joined once: {joined}), silent for {}, {} behind, {} restarts, {:?}\n",
                m.state, m.unreachable, m.lag, m.restarts, m.store
            )
        };
        let members: String = self.members.iter().map(line).collect();
        let recent = self.log.iter().rev().take(20).rev().cloned().collect::<Vec<_>>().join("\n");
        let told = self.ensemble.status.iter().flat_map(|status| summary::lines(status, "kubectl", self.now));
        let told: String = told.map(|(_, line)| format!("status: {line}\n")).collect();
        format!(
            "leader {:?} of {:?}, local mode: {}\n{members}{told}\n{recent}",
            self.leader, self.membership, self.local
        )
    }
}
