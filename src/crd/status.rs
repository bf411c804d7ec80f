//! `ZkEnsemble.status`: what the operator found. Every reconcile computes it again from the observed state.
//!
//! Some fields also store what the planner remembers. `PlannerMemory` in `zk-plan` says which.
//! No state outlasts its cause.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zk_member_api::Role;

use super::conditions::{ConditionExt as _, ConditionType, Reason};
use super::data_status::{BackupStatus, MigrationStatus, OrphanedChroot, RestoreStatus};
use super::words::{MemberState, Phase, RequestKind, Word};

/// What the operator found.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct ZkEnsembleStatus {
    /// Generation of the spec to which this status belongs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When the operator last wrote this status. A running operator does so at least every 3 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed_at: Option<Time>,
    /// What is wrong with the ensemble, worst first. The events and the log of the operator use the same words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
    /// The command that you need to run next. It is absent while the operator can go on alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_command: Option<NextCommand>,
    /// What is not protected, such as `clients without authentication`. The operator cannot tell whether the cluster enforces its
    /// NetworkPolicy, or what further policies admit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<String>,
    /// The command that closes the client ports, if they are open and `spec.networkPolicy.mode` is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub close_command: Option<NextCommand>,
    /// Internal to the operator: what decides about the NetworkPolicy while `spec.networkPolicy.mode` is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkPolicyStatus>,
    /// The last fault in a member's data that was repaired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_repair: Option<LastRepair>,
    /// Number of voters that exist, whether or not they run.
    pub replicas: i32,
    /// Number of members, including observers, that take part in the ensemble and are ready for clients.
    pub ready_replicas: i32,
    /// Number of voters that are synced with the leader, including the leader.
    pub synced: i32,
    /// Label selector of the voters' pods, for the scale subresource.
    pub selector: String,
    /// The connection string for clients, with all members. It names each member by its own Service, or by its pod if that Service
    /// is missing or the certificate lacks its name. It has the port for TLS if `spec.tls.client.plaintext` is false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_string: Option<String>,
    /// The CA with which clients verify the members, in PEM, if the operator issues the certificate of `spec.tls.client`. For some
    /// minutes after a replacement, the previous CA follows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_certificate: Option<String>,
    /// Name of the member that leads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Version of all members, or the lowest and the highest version while they differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The leader's epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// The leader's last committed zxid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<String>,
    /// The last transaction that the operator saw committed. Internal to the operator: it only rises, until `lostWrites` reports
    /// its loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_commit: Option<LastCommit>,
    /// Internal to the operator: a stored status may have this field in place of `lastCommit`. The operator only reads it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaited_zxid: Option<String>,
    /// Committed writes that the ensemble has lost. The field stays until you run `kubectl zk acknowledge`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_writes: Option<LostWrites>,
    /// Number of members whose data differs from that of the majority at the same zxid.
    pub divergent: i32,
    /// How full the fullest volume of a member is, in percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// Size of the data, as a share of what the members have memory for. At 100%, the leader refuses writes that add data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<String>,
    /// Sizes of the largest existing volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volumes: Option<VolumesStatus>,
    /// The storage classes that the operator last saw in the spec. Internal to the operator: only a change of them gives members
    /// new volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_classes: Option<StorageClassesStatus>,
    /// What the operator is working on, in one word. Empty if there is nothing to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activity: Option<String>,
    /// The voters and observers of the committed configuration. Internal to the operator: the operator uses it while no member answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<ConfigurationStatus>,
    /// The progress of the rolling restart that brings the members to the current pod template.
    pub rollout: RolloutStatus,
    /// The leader that was asked to hand over leadership, while it still leads. Internal to the operator: it uses this to wait
    /// between attempts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handover: Option<HandoverStatus>,
    /// The Secret with the certificate for TLS between members. Internal to the operator: while members leave a Secret, the spec no
    /// longer names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum_secret: Option<String>,
    /// Members that were allowed to vote without data in order to recover a lost majority, since there last was a leader. Internal
    /// to the operator: they must stay fewer than a quorum.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<i64>")]
    pub begun_empty: Vec<u64>,
    /// Voters whose lost volumes `kubectl zk recover` has given up. Internal to the operator: they get new volumes when a quorum
    /// serves again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<i64>")]
    pub given_up: Vec<u64>,
    /// Voters that a new ensemble begins without, because their PVCs have never had a volume.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<i64>")]
    pub unprovisioned_voters: Vec<u64>,
    /// The last transaction that each starting voter can have acknowledged. Internal to the operator: a voter that starts on a new
    /// volume may vote for any member that has this transaction.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vote_bounds: Vec<VoteBound>,
    /// Pods on nodes that did not answer. Internal to the operator: if such a pod still runs after its member has got a new volume,
    /// the operator takes it out of service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost_pods: Vec<LostPod>,
    /// The state of the requests that you made with `kubectl zk` or by annotation, such as a resync. Internal to the operator:
    /// it tells a completed request from a new one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub requests: Vec<RequestStatus>,
    /// The last value of each request annotation that the operator has acted on. Internal to the operator: neither that value nor
    /// an earlier one takes effect again.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub last_requests: BTreeMap<String, String>,
    /// Why the operator could not carry out a step or apply an object in its last reconcile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// The state of the backups, with the range of times that you can restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// The data that `spec.bootstrap` restored when the ensemble was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreStatus>,
    /// True while the ensemble is not ready because `spec.bootstrap` has found old data, and has restored nothing. Internal to the
    /// operator: it is false for an ensemble that was ready with such data before the operator was upgraded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_skipped: Option<bool>,
    /// The migration from `spec.bootstrap.ensemble`, while it is under way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<MigrationStatus>,
    /// The chroots that have no ZkNode, for example after a restore or after you have deleted it. Those with a valid password come
    /// first. The list has at most 100 entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub orphaned_chroots: Vec<OrphanedChroot>,
    /// The last five elections that replaced a leader, oldest first. An entry stays when the members restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub elections: Vec<ElectionStatus>,
    /// The conditions of the whole ensemble.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
    /// One entry for each member, in the order of their ids.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["id"]))]
    pub members: Vec<MemberStatus>,
}

/// One thing that is wrong.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct Problem {
    /// The kind of the problem. It is one of the reasons that conditions have, such as `MemberDown`.
    pub reason: String,
    /// Name of the member, if the problem concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Whether clients or data are affected, or soon will be.
    pub urgent: bool,
    /// What is wrong, in one sentence.
    pub message: String,
    /// The cause of the problem, or what happens next.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// When the operator first saw the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}

impl Problem {
    /// Whether it has this reason.
    #[must_use]
    pub fn because(&self, reason: Reason) -> bool {
        Reason::parse(&self.reason) == Some(reason)
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(format!("{}. {}", self.message, self.detail).trim_end())
    }
}

/// A fault that has healed.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct LastRepair {
    /// Name of the member that was repaired.
    pub member: String,
    /// The fault that the member had, such as `wrong data`.
    pub cause: String,
    /// When the member found the fault.
    pub time: Time,
}

/// A position in the log beyond which the earlier processes of a voter have acknowledged nothing.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct VoteBound {
    /// The id of the voter.
    #[schemars(with = "i64")]
    pub member: u64,
    /// The UID of the voter's pod.
    pub uid: String,
    /// How often the server had ended in that pod.
    #[schemars(with = "i64")]
    pub restarts: u32,
    /// The epoch of that position.
    pub epoch: i64,
    /// The last transaction that the voter may have acknowledged.
    pub zxid: String,
}

/// A pod on a node that did not answer.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct LostPod {
    /// The id of the pod's member.
    #[schemars(with = "i64")]
    pub member: u64,
    /// The node that did not answer.
    pub node: String,
    /// The IP address of the pod.
    pub address: String,
    /// When the pod's PVC was created.
    pub claimed_at: Time,
    /// The last commit that the pod knew when the operator took it out of service. The pod stays in the list until the operator has
    /// compared that commit with the history of a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_commit: Option<LastCommit>,
}

/// A command for the user.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct NextCommand {
    /// When or why to run the command.
    pub purpose: String,
    /// The whole command line.
    pub command: String,
}

/// What decides about the NetworkPolicy while the spec names no mode.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct NetworkPolicyStatus {
    /// Whether the ensemble has run with client ports that were open by default, so that it may have clients anywhere.
    pub open_by_default: bool,
    /// Whether the operator has written the policy. It then keeps it, even if another policy selects the members.
    pub written: bool,
}

/// The storage classes that the operator last saw in the spec.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct StorageClassesStatus {
    /// The storage class of the data volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// The storage class of the volumes for transaction logs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<String>,
    /// Whether a class has changed, and members still have volumes of another one.
    pub changing: bool,
}

/// The file system of a member's data volume.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct FileSystemStatus {
    /// The size of the file system in bytes, as the member last reported it.
    #[schemars(with = "i64")]
    pub bytes: u64,
    /// The size of the volume in bytes when the member first reported that size of the file system.
    #[schemars(with = "i64")]
    pub volume_bytes: u64,
}

/// Sizes of the largest volumes.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct VolumesStatus {
    /// The size of the largest data volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub data: Option<String>,
    /// The size of the largest volume for transaction logs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub log: Option<String>,
}

/// A committed transaction.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct LastCommit {
    /// The zxid of the committed transaction.
    pub zxid: String,
    /// The time in the first transaction of its epoch, in Unix milliseconds. It tells two epochs with the same number apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began_ms: Option<i64>,
}

/// A quorum served without a transaction that the ensemble had committed.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct LostWrites {
    /// The last committed zxid that the operator had seen.
    pub committed: String,
    /// The zxid from which the ensemble continued. The writes between it and `committed` are lost.
    pub found: String,
}

/// A committed configuration.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct ConfigurationStatus {
    /// The version of the configuration, which is a zxid.
    pub version: String,
    /// Ids of the voters.
    #[schemars(with = "Vec<i64>")]
    pub voters: Vec<u64>,
    /// Ids of the observers.
    #[schemars(with = "Vec<i64>")]
    pub observers: Vec<u64>,
}

/// A leader that was asked to hand over.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct HandoverStatus {
    /// The leader's id.
    #[schemars(with = "i64")]
    pub member: u64,
    /// How often the operator has asked the leader to hand over.
    pub times: i32,
    /// When the operator last asked the leader to hand over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<Time>,
}

/// One election.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ElectionStatus {
    /// The epoch that began with this election.
    pub epoch: i64,
    /// When the ensemble lost the previous leader.
    pub time: Time,
    /// Name of the member that won.
    pub leader: String,
    /// Name of the member that led before.
    pub previous_leader: String,
    /// The likely cause of the election.
    pub cause: String,
    /// Whether the previous leader has reported the cause. Otherwise it follows from what the other members saw.
    pub first_hand: bool,
}

/// The state of a request that was made by annotation.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestStatus {
    /// The annotation that made the request, without its prefix, such as `resync`.
    #[schemars(with = "String")]
    pub name: Word<RequestKind>,
    /// The value of the annotation.
    pub value: String,
    /// Whether the request waits until it is safe, is under way, is done or was refused.
    pub state: RequestState,
    /// Why the request waits or was refused.
    pub message: String,
    /// The node that a member has to leave. Internal to the operator: the member's next pod avoids that node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// The state of a request.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RequestState {
    /// The operator carries it out as soon as that is safe.
    #[default]
    Waiting,
    /// The operator is carrying it out.
    UnderWay,
    /// It was carried out.
    Done,
    /// It cannot be carried out as it is.
    Refused,
}

/// The progress of the rollout of the current template.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStatus {
    /// The phase of the rollout: Bootstrapping, Progressing, Waiting, Paused, AwaitingApproval, Stalled, Hibernating or Complete.
    #[schemars(with = "String")]
    pub phase: Word<Phase>,
    /// The revision that all members should run. A revision is a hash of the pod template and of the settings that need a restart.
    pub revision: String,
    /// When every member first took part with `revision`. Internal to the operator: it tells a stalled rollout from a member that
    /// fails long after a completed one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,
    /// The last revision with which every member took part. Internal to the operator: until a member has joined the ensemble with
    /// `revision`, it creates lost pods from this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_completed: Option<String>,
    /// Internal to the operator: the server image and a hash of what the operator's version added to the revision `lastCompleted`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_completed_release: Option<String>,
    /// Internal to the operator: `lastCompleted`, and a hash of its template without the settings that members reload. While the
    /// resource has this hash, it keeps that revision. It is absent if the members cannot reload settings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_completed_base: Option<String>,
    /// Revisions in use with which some member took part. Internal to the operator: the operator tries any other revision on one member
    /// only.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub joined_revisions: Vec<String>,
    /// How many members run `revision`, and how many members there are.
    pub updated: String,
    /// The id of the member that is being restarted, or that the rollout waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i64>")]
    pub current: Option<u64>,
    /// When the operator first saw that the members need `revision`. Internal to the operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the rollout last made progress: a step, or one more member at `revision`. Internal to the operator:
    /// `spec.rollout.progressDeadlineSeconds` counts from this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progressed_at: Option<Time>,
    /// The last step that the operator took, with its reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_step: Option<String>,
    /// Why the operator, after its own upgrade, has not yet restarted the members with its new pod template.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<String>,
    /// Internal to the operator: the reason of the problem that holds up the rollout, if the condition `Progressing` only repeats
    /// its message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
    /// Internal to the operator: whether the condition `Progressing` quotes `status.refusal`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub refused: bool,
    /// When `kubectl rollout restart` last ran on a StatefulSet of the members. Internal to the operator: it is a part of `revision`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restarted_at: Option<Time>,
}

/// The state of one member.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberStatus {
    /// The member's id, as in `myid`.
    #[schemars(with = "i64")]
    pub id: u64,
    /// The member's name, which is the name of its pod.
    pub name: String,
    /// The member's role, such as leader, follower, observer or looking. It is empty while the member does not answer.
    #[schemars(with = "String")]
    pub role: Word<Role>,
    /// What the member is doing, in words. A healthy member is `in sync`. A member that is `in doubt` suspects that its data has
    /// diverged, and serves no clients.
    #[schemars(with = "String")]
    pub state: Word<MemberState>,
    /// Whether the member takes part in the ensemble, has caught up with the leader and has healthy epoch files.
    pub joined: bool,
    /// The revision that the member runs. If it differs from `status.rollout.revision`, the member still needs a restart.
    pub revision: String,
    /// The version of the member's zk-server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The member's current epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// The last zxid in the member's transaction log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<String>,
    /// How many transactions the member is behind the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<i64>,
    /// How full the member's volume is, in percent. While the member does not answer, this is the last known value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// The median time in which the member answered a write, in milliseconds, over the last 30 seconds. Absent without writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i64>")]
    pub write_latency_ms: Option<u64>,
    /// The same for an fsync of its transaction log.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i64>")]
    pub fsync_ms: Option<u64>,
    /// The member's client connections that have a session. Neither this figure nor the two times cause a write of the status, so
    /// in an idle ensemble they can be three minutes old.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<i64>")]
    pub connections: Option<u64>,
    /// The sizes to which `disk` refers. Internal to the operator: they keep a reading from before an expansion from growing the
    /// volume again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_system: Option<FileSystemStatus>,
    /// The last zxid that the member acknowledged before its files became corrupt, if it knows that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<String>,
    /// Whether the member is a voter. Otherwise it does not vote.
    pub voter: bool,
    /// Why the member is fenced, which means that it neither votes nor serves clients. It is absent if the member is not fenced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fenced: Option<String>,
    /// The progress of the member's latest resync, in which it replaces its data with the leader's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resync: Option<String>,
    /// How often the member's process has ended unexpectedly since the operator last started it.
    pub restarts: i32,
    /// When the member's process last ended, if it was killed for lack of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oom_killed_at: Option<Time>,
    /// When the member was last seen with divergent data, to the minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverged_at: Option<Time>,
    /// When and how the member's process last ended unexpectedly in its present pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_end: Option<String>,
    /// The Kubernetes node that the member runs on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// The `activity` while an agent restores data without a fault.
pub const RESTORING: &str = "Restore";

/// The `observedGeneration` that the API server gives to a resource without a status. Flux takes a resource without one for healthy.
pub(crate) const UNSEEN: i64 = -1;

impl ZkEnsembleStatus {
    /// Whether no operator has written this status.
    #[must_use]
    pub fn is_unseen(&self) -> bool {
        self.observed_generation == Some(UNSEEN)
    }

    /// The condition of this type, if it was computed.
    #[must_use]
    pub fn condition(&self, wanted: ConditionType) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.is(wanted))
    }

    /// Whether the condition of this type has this reason.
    #[must_use]
    pub fn has_reason(&self, wanted: ConditionType, reason: Reason) -> bool {
        self.condition(wanted).is_some_and(|condition| condition.because(reason))
    }

    /// Sets or adds a condition. `None` is Unknown.
    pub fn set(
        &mut self,
        kind: ConditionType,
        (holds, reason, message): (Option<bool>, Reason, &str),
        before: Option<&Self>,
        now: Time,
    ) {
        let status = match holds {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };

        // The transition time stays as long as the value does, whatever the reason.
        let same = before.and_then(|before| before.condition(kind)).filter(|before| before.status == status);
        let new = Condition {
            last_transition_time: same.map_or(now, |same| same.last_transition_time.clone()),
            message: message.to_owned(),
            observed_generation: self.observed_generation,
            reason: reason.to_string(),
            status: status.to_owned(),
            type_: kind.to_string(),
        };

        match self.conditions.iter_mut().find(|condition| condition.type_ == new.type_) {
            Some(condition) => *condition = new,
            None => self.conditions.push(new),
        }
    }

    /// Whether the condition of this type is `False`.
    #[must_use]
    pub fn is_false(&self, wanted: ConditionType) -> bool {
        self.condition(wanted).is_some_and(|condition| condition.holds() == Some(false))
    }

    /// Whether the condition of this type is `True`.
    #[must_use]
    pub fn is_true(&self, wanted: ConditionType) -> bool {
        self.condition(wanted).is_some_and(|condition| condition.holds() == Some(true))
    }
}
