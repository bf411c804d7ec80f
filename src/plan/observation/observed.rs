//! What an adapter saw of an ensemble. The planner has no other information about the world.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use zk_crd::{Phase, ZkEnsemble};
use zk_member_api::{LogPosition, Source};

use super::certificates::Certificate;
use super::history::History;
use super::server_status::ServerStatus;
use crate::layout::{Layout, Names};
use crate::membership::{MemberId, Membership};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::template::access::Policies;
use crate::template::release::Release;
use crate::template::secrets::own_client_tls;

/// What an adapter saw of one ensemble in one reconcile.
#[derive(Clone, Debug)]
pub struct Observed {
    /// How the platform places members.
    pub layout: Layout,
    /// The membership that was recorded last: first that of the bootstrap, then [`crate::Plan::membership`] of each
    /// reconcile. None until the ensemble has *begun*: a quorum has had data, so its first start, the *bootstrap*, is complete.
    pub membership: Option<Membership>,
    /// The members that were recorded when none of them had data, until the ensemble has begun.
    pub first_members: Option<Membership>,
    /// Before the bootstrap, the names of the members' directories that have a history. None if the platform cannot
    /// look at the data of stopped members: it starts them, and they report it.
    pub stored: Option<BTreeSet<String>>,
    /// The members that exist. A member that is not in the map was never created, or was deleted.
    pub members: BTreeMap<MemberId, ObservedMember>,
    /// What the planner knows only from earlier reconciles. A restart of the operator loses it, so the waits that it measures
    /// begin again.
    pub history: History,
    /// The members' data volumes, if the platform has volumes. A volume may exist without its member.
    pub volumes: BTreeMap<MemberId, Volume>,
    /// The members' log volumes, if logs have their own.
    pub log_volumes: BTreeMap<MemberId, Volume>,
    /// What keeps members from their volumes, or from new ones.
    pub volume_limits: VolumeLimits,
    /// The nodes of lost pods that a user or the cloud has declared to be off.
    pub nodes_off: BTreeSet<String>,
    /// Whether the backup agent, a pod that copies the members' data, still runs.
    pub agent_runs: bool,
    /// Secrets that members need ([`crate::secrets_of`]) and that do not exist.
    pub missing_secrets: Vec<String>,
    /// What is known about the content of those that exist.
    pub secrets: SecretContents,
    /// The operator's part of the template that members should get.
    pub release: Release,
    /// Why members keep the template of an earlier operator. None if they do not. A change of the resource that alters the
    /// template ends the wait, because the members then restart anyway.
    pub upgrade_delay: Option<UpgradeDelay>,
    /// The old ensemble of a migration.
    pub old: OldEnsemble,
    /// The templates from which the platform creates no member now.
    pub refusals: BTreeMap<Revision, AdmissionRefusal>,
    /// The nodes that can run a member. None if the platform has no nodes, or the operator may not read them.
    pub capacity: Option<NodeCapacity>,
    /// The objects through which clients reach the members, or do not.
    pub network: Network,
}

/// The objects through which clients reach the members, or do not.
#[derive(Clone, Debug, Default)]
pub struct Network {
    pub member_services: MemberServices,
    pub policies: Policies,
}

/// What an adapter knows about the content of the members' Secrets.
#[derive(Clone, Debug, Default)]
pub struct SecretContents {
    /// The [fault](crate::users::fault) in the Secret of `spec.auth`. None if it has none, or if the adapter does not look.
    pub users_fault: Option<String>,
    /// The [fault](crate::tls_files::fault) of each TLS Secret of the user that has one.
    pub tls_faults: BTreeMap<String, String>,
    /// The Certificates of [`crate::issuers`] and the operator's own certificate, by their Secrets.
    pub certificates: BTreeMap<String, Certificate>,
    pub own_ca: OwnCaState,
}

/// The state of [the operator's CA](crate::CaRequest).
#[derive(Clone, Debug, Default)]
pub struct OwnCaState {
    /// What clients should trust, in PEM. None while there is no CA.
    pub published: Option<String>,
    /// A user's Secret whose CA the running members may not trust yet.
    pub untrusted_secret: Option<String>,
}

/// What keeps members from their volumes, or from new ones.
#[derive(Clone, Debug, Default)]
pub struct VolumeLimits {
    /// Members that do not answer, and whose volumes only a node that does not answer can use, each with that node.
    pub cut_off: BTreeMap<MemberId, String>,
    /// Members whose pods have never started, because their nodes cannot mount their volumes.
    pub unmounted: BTreeSet<MemberId>,
    /// Members whose volumes only their own node can use, while that node is silent or a taint keeps new pods away from it. Such
    /// a member could not return from a restart.
    pub tied: BTreeSet<MemberId>,
    /// The storage classes of the spec that the platform is known to lack.
    pub missing_classes: BTreeSet<String>,
    /// The members of an ensemble that has not begun whose PVCs are unbound, and may bind to a volume that exists already.
    pub free_volumes: BTreeMap<MemberId, FreeVolume>,
    /// The members with a PVC that has no volume yet, each with the node on which the scheduler has asked for one.
    pub selected_nodes: BTreeMap<MemberId, SelectedNode>,
}

/// The node that the scheduler has chosen for an unbound PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedNode {
    pub name: String,
    /// Whether Kubernetes finds it not ready. False if the operator cannot read nodes.
    pub is_down: bool,
}

/// A PersistentVolume that Kubernetes may give to an unbound PVC. It may have the data of an earlier ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FreeVolume {
    Named(String),
    /// The operator may not list PersistentVolumes.
    Forbidden,
    /// Its last attempt to list them has failed.
    Unknown,
}

/// What decides whether clients can use the members' own Services.
#[derive(Clone, Debug, Default)]
pub struct MemberServices {
    /// The members whose Services exist.
    pub existing: BTreeSet<MemberId>,
    /// The host names of the certificate that the members show to clients. They may be wildcards.
    pub certificate_names: BTreeSet<String>,
}

/// The platform refuses to create a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdmissionRefusal {
    pub member: MemberId,
    /// The words of the platform.
    pub message: String,
}

impl AdmissionRefusal {
    pub(crate) fn describe(&self, names: &Names) -> String {
        let (pod, message) = (names.of(self.member), &self.message);
        format!("the cluster refuses {pod} ({message}): change the resource, or that rule of the cluster")
    }
}

/// What the nodes that can run a member offer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeCapacity {
    /// Those without a voter of this ensemble.
    pub spare_nodes: usize,
    /// The number of their zones.
    pub zones: usize,
}

/// What is known of the *old ensemble*: a running ZooKeeper from which the members take over. In this *migration*, they first
/// follow it as observers, and are then promoted to voters of their own.
#[derive(Clone, Debug, Default)]
pub struct OldEnsemble {
    /// What members see of it. While a member has a leader, one report is enough.
    pub reports: BTreeMap<MemberId, Source>,
    /// What the user must do so that the platform no longer runs its voters. Known only when a user has asked for the takeover.
    pub to_stop: Vec<String>,
    /// The voters whose pods still exist, and that the platform ends for good.
    pub ending: BTreeMap<i64, OldPodEnding>,
}

/// How far the end of an old voter's pod is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldPodEnding {
    /// It waits for the pods before it, so it counts as running even if no member reaches it.
    Queued,
    /// It was told to stop.
    Terminating,
}

impl Observed {
    /// The members that serve clients although the platform sends them none: in read-only mode, or beside a failing sidecar.
    #[must_use]
    pub fn serving_unready(&self) -> Vec<MemberId> {
        // Only an answer proves that a member is there, because a lost node leaves `server_ready` as it was.
        let serves = |member: &ObservedMember| {
            let status = member.server_status.as_ref();
            status.is_some_and(|status| status.read_only || (status.synced && member.server_ready))
        };
        let unready = self.members.iter().filter(|(_, member)| member.unready.is_some());
        unready.filter(|(_, member)| serves(member)).map(|(id, _)| *id).collect()
    }

    /// The CA to publish, if clients get the operator's certificate.
    #[must_use]
    pub fn client_ca(&self, ensemble: &ZkEnsemble) -> Option<String> {
        own_client_tls(ensemble)?;
        self.secrets.own_ca.published.clone()
    }

    /// An ensemble of which nothing exists.
    #[must_use]
    pub fn new(layout: Layout) -> Self {
        Self {
            layout,
            membership: None,
            first_members: None,
            stored: None,
            members: BTreeMap::new(),
            history: History::default(),
            volumes: BTreeMap::new(),
            log_volumes: BTreeMap::new(),
            volume_limits: VolumeLimits::default(),
            nodes_off: BTreeSet::new(),
            agent_runs: false,
            missing_secrets: Vec::new(),
            secrets: SecretContents::default(),
            release: Release::own().clone(),
            upgrade_delay: None,
            old: OldEnsemble::default(),
            refusals: BTreeMap::new(),
            capacity: None,
            network: Network::default(),
        }
    }

    /// Whether the members have yet to take over from the old ensemble.
    #[must_use]
    pub fn migrates(&self, ensemble: &ZkEnsemble) -> bool {
        self.membership.is_none() && ensemble.spec.old_ensemble().is_some()
    }

    /// Whether the ensemble *hibernates*: all members are to stop, and their volumes stay. It first begins, so that it has a
    /// record of its members. It also first replaces deleted PVCs, whose data would end with the pods, and fills new volumes.
    #[must_use]
    pub fn hibernates(&self, ensemble: &Ensemble) -> bool {
        let keeps_data = |members: &Membership| !members.ids().any(|id| self.has_deleted_claim(id));
        // `fills_volume` is true for up to five minutes while a voter with a new volume has yet to copy the leader's data. That
        // delays only the start of a hibernation, and does not interrupt one.
        let is_hibernating = ensemble.memory.rollout.phase == Some(Phase::Hibernating);
        ensemble.spec.hibernate
            && self.membership.as_ref().is_some_and(keeps_data)
            && (is_hibernating || !self.history.fills_volume())
    }

    /// Whether only the member's pod still keeps one of its volumes. A pod without a node keeps none.
    pub(crate) fn has_deleted_claim(&self, id: MemberId) -> bool {
        let keeps = |member: &ObservedMember| member.node.is_some() && !member.process.stops();
        self.members.get(&id).is_some_and(keeps) && self.volumes_of(id).any(|volume| volume.is_deleted)
    }

    /// The member's volume for data, and that for logs.
    pub(crate) fn volumes_of(&self, id: MemberId) -> impl Iterator<Item = &Volume> {
        [&self.volumes, &self.log_volumes].into_iter().filter_map(move |all| all.get(&id))
    }

    /// Whether a file system of the member grows when its pod is created again.
    pub(crate) fn grows_in_new_pod(&self, id: MemberId) -> bool {
        self.volumes_of(id).any(|volume| volume.grows() && volume.awaits_pod.is_some())
    }
}

/// The volume of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// Bytes that were requested.
    pub requested: u64,
    /// Bytes that it has. Less than requested while it grows, and zero before it exists.
    pub capacity: u64,
    /// Whether its storage class allows it to grow. None if that is unknown.
    pub expandable: Option<bool>,
    /// Its storage class, if it has one.
    pub class: Option<String>,
    /// When the volume was requested.
    pub created_at: Timestamp,
    /// Why it does not grow, as the platform reports it.
    pub fault: Option<String>,
    /// Since when its file system has waited for a new pod in order to grow.
    pub awaits_pod: Option<Timestamp>,
    /// Whether its PVC is deleted. The platform removes the volume when no pod uses it.
    pub is_deleted: bool,
    /// Whether its PVC asks for an existing volume or for a copy of one. A bound PVC always names its volume.
    pub names_source: bool,
}

/// Seconds until the operator withdraws a request for more space than the resource asks for, if the volume did not
/// grow. Before that, a user may be growing the volume without the operator.
const BY_HAND: i64 = 60;
/// Kubernetes accepts a lower request only if it stays above the present capacity.
const LEAST_GROWTH: u64 = 1 << 20;

impl Volume {
    /// Whether it has fewer bytes than were requested.
    #[must_use]
    pub fn grows(&self) -> bool {
        self.capacity < self.requested
    }

    /// The bytes to request when the resource asks for `size` and allows the volume to grow to `most`. `seconds` is how
    /// long the volume has been growing.
    ///
    /// A request normally never falls, because a volume cannot shrink. The exception is a request above `most` that an existing
    /// volume has not met for `BY_HAND` seconds: the operator withdraws it as far as Kubernetes allows.
    #[must_use]
    pub fn request(&self, size: u64, most: u64, seconds: i64) -> u64 {
        if self.capacity > 0 && self.grows() && self.requested > most && seconds >= BY_HAND {
            size.max(self.capacity.saturating_add(LEAST_GROWTH)).min(self.requested)
        } else {
            size.max(self.requested)
        }
    }
}

/// One member that exists.
#[derive(Clone, Debug)]
pub struct ObservedMember {
    /// Identifies this instance of the member. An adapter refuses a step that names an instance that was replaced
    /// meanwhile.
    pub uid: String,
    /// Revision of the template it was created from.
    pub revision: Revision,
    /// The state of its process, as the platform reports it.
    pub process: Process,
    /// When this instance was created.
    pub created_at: Timestamp,
    /// How often its process has ended without a request since then.
    pub restarts: u32,
    /// What the member had acknowledged when the instance before this one stopped. None unless that instance has said so, and the
    /// platform is sure that no other has run in between.
    pub acked_before: Option<LogPosition>,
    /// When its process last ended, if the kernel killed it for lack of memory. It may run again.
    pub oom_killed_at: Option<Timestamp>,
    /// When and how its process last ended without a request, in words. It may run again.
    pub last_end: Option<String>,
    /// Why the platform sends it no clients, whatever its server status says. None if it gets clients. Kubernetes sends none to a
    /// pod with a container that is not ready, even if that container is a sidecar.
    pub unready: Option<String>,
    /// Whether the platform finds the server itself ready. Such a server may have a quorum and clients, even if it does
    /// not answer the operator and a sidecar keeps its pod from being ready.
    pub server_ready: bool,
    /// The member's answer. None if it did not answer.
    pub server_status: Option<ServerStatus>,
    /// The version of its server, if that has answered and is too old for this operator. It then has no server status.
    pub too_old: Option<String>,
    /// The node that it runs on, if the platform reports one.
    pub node: Option<Node>,
}

/// A node that members run on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its zone, if that is known.
    pub zone: Option<String>,
    /// Why members may soon have to leave the node. None if they need not.
    pub fault: Option<&'static str>,
    /// Whether Kubernetes finds it not ready, also because it does not answer.
    pub is_down: bool,
}

/// The state of a member's process, as the platform reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Process {
    /// It runs.
    Running,
    /// It was asked to stop, and counts as down. The state lasts until the next instance exists.
    Terminating,
    /// It was asked to stop long ago, and its node is gone or not ready, so the platform cannot tell whether it did.
    /// The operator can do nothing about the member until the node is back or deleted.
    Lost {
        /// The node.
        node: String,
    },
    /// It cannot run, because no node matches the node affinity of its volume.
    Stranded {
        /// That affinity, in words.
        needs: String,
    },
    /// It should run and does not.
    Failed {
        /// The reason, as the platform reports it.
        detail: String,
    },
}

impl Process {
    /// Whether it was asked to stop.
    #[must_use]
    pub fn stops(&self) -> bool {
        matches!(self, Self::Terminating | Self::Lost { .. })
    }
}

/// Why an ensemble keeps the template of an earlier operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeDelay {
    /// The resource names the image or the version of zk-server, so the new operator alone restarts no member. Unlike the other
    /// delays, this one does not end by waiting: it takes a change of the template in the resource, or `kubectl rollout restart`.
    Pinned,
    /// A user has paused the ensemble or its rollouts.
    Paused,
    /// The ensemble is not healthy.
    Unhealthy,
    /// The operator has just started and has not looked at all ensembles yet.
    Starting,
    /// Another ensemble gets the template first.
    After {
        /// Namespace and name of that ensemble.
        other: (String, String),
    },
}

impl UpgradeDelay {
    /// What the status of `ensemble` says about this delay.
    pub(crate) fn describe(&self, ensemble: &ZkEnsemble) -> String {
        let delay = match self {
            Self::Pinned => {
                "comes with the next rollout, because spec.version or spec.image is set".to_owned()
            }
            Self::Paused => "waits while the ensemble is paused".to_owned(),
            // This wait may never end by itself, for example if the nodes can no longer pull the old image.
            Self::Unhealthy => format!(
                "waits until the ensemble is ready and not degraded: to apply it now, run `{} restart {}`",
                ensemble.plugin(),
                ensemble.name()
            ),
            Self::Starting => "waits: the operator has just started".to_owned(),
            Self::After { other: (namespace, name) } => {
                format!(
                    "waits until {namespace}/{name} is ready with it: see `kubectl zk status -n {namespace} {name}`"
                )
            }
        };
        format!("the template of the new operator {delay}")
    }
}
