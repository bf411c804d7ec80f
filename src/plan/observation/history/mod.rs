//! What the planner knows only from earlier reconciles: since when each member has been joined, since when it has had a fault,
//! and since when there has been no leader.
//!
//! Each duration starts again at the first observation that does not confirm it. The planner may lose the history at any time:
//! its waits then begin again.
//!
//! `uid` identifies a member's pod, and `boot_id` one run of its process.

mod record;

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use zk_member_api::Zxid;

use crate::membership::MemberId;

/// How many seconds an ensemble must have had neither leader nor follower before a live member that has not joined may
/// be restarted without a leader. It is longer than any election: a restart of a voter during an election would only
/// prolong it.
pub const NO_LEADER_GRACE_SECONDS: i64 = 60;

/// How many reconciles must see a fault, or see a member joined, before that counts as lasting. A single observation may have
/// come at an unlucky moment.
const SAMPLES: u32 = 2;

/// A fault of a member. The planner acts on it only after it has seen it for some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MemberFault {
    /// Its data differs from the majority's.
    Divergent,
    /// Its epoch files are faulty.
    EpochFiles,
    /// Its own check found a fault in its files.
    SelfCheck,
    /// It cannot use its data, and waits for the leader's.
    Unusable,
}

/// What the planner knows only from earlier reconciles. Each map has at most one entry for each member, or for each member
/// and fault.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// Whether the resource has had no earlier reconcile, by any process.
    is_new_resource: bool,
    joined: BTreeMap<MemberId, Joined>,
    /// Like `joined`, for the time in which a member has also been ready for clients.
    serving: BTreeMap<MemberId, Joined>,
    member_faults: BTreeMap<(MemberId, MemberFault), FaultSighting>,
    /// A *mismatch* is a digest of the tree from the leader that differs from the member's own.
    mismatches: BTreeMap<MemberId, Mismatches>,
    /// What the leader had committed at the last reconcile, if there was a leader.
    committed: Option<Zxid>,
    leaderless_since: Option<Timestamp>,
    growing: BTreeMap<(MemberId, Disk), Growing>,
    /// Since when a pod has been `Stranded`: no node matches the node affinity of its volume.
    volume_lost_since: BTreeMap<MemberId, Timestamp>,
    /// Whether there had been no leader for so long at the last reconcile that members may be restarted without one.
    stranded: bool,
    /// Since when a voter with a new volume has had yet to join a leader, and whether that was less than `FILL_SECONDS` (five
    /// minutes) ago. None without a leader to copy from.
    filling: Option<(Timestamp, bool)>,
}

/// One of a member's volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disk {
    /// The volume with its data.
    Data,
    /// The separate volume with its transaction logs.
    Log,
}

/// A volume with less space than was requested.
#[derive(Clone, Debug, PartialEq)]
struct Growing {
    requested: u64,
    since: Timestamp,
}

/// Since when one run of a member's process has been joined, and how many reconciles have seen that.
#[derive(Clone, Debug, PartialEq)]
struct Joined {
    boot_id: String,
    uid: String,
    since: Timestamp,
    samples: u32,
}

impl Joined {
    fn has_lasted(&self, seconds: i64, now: Timestamp) -> bool {
        self.samples >= SAMPLES && now.duration_since(self.since).as_secs() >= seconds
    }
}

/// A fault that every reconcile has seen since `since`.
#[derive(Clone, Debug, PartialEq)]
struct FaultSighting {
    boot_id: String,
    since: Timestamp,
    samples: u32,
    /// The leader's epoch when the fault was first seen.
    epoch: Option<i64>,
}

/// How many wrong digests a member has seen since its process started.
#[derive(Clone, Debug, PartialEq)]
struct Mismatches {
    boot_id: String,
    count: u64,
    /// The last transaction that the member had applied when this count was first seen.
    at: Zxid,
}

impl History {
    /// For how many seconds a volume has had less space than was requested.
    pub fn growing_seconds(&self, id: MemberId, disk: Disk, now: Timestamp) -> i64 {
        self.growing.get(&(id, disk)).map_or(0, |growing| now.duration_since(growing.since).as_secs())
    }

    /// For how many seconds no node has matched the affinity of the member's volume. None otherwise, also if its node is only
    /// down.
    pub(crate) fn volume_lost_seconds(&self, id: MemberId, now: Timestamp) -> Option<i64> {
        self.volume_lost_since.get(&id).map(|since| now.duration_since(*since).as_secs())
    }

    /// Whether `id` has had the fault for `seconds`, in at least two reconciles.
    pub(crate) fn confirmed(&self, id: MemberId, fault: MemberFault, seconds: i64, now: Timestamp) -> bool {
        self.member_faults.get(&(id, fault)).is_some_and(|sighting| {
            sighting.samples >= SAMPLES && now.duration_since(sighting.since).as_secs() >= seconds
        })
    }

    /// The leader's epoch when the fault of `id` was first seen. A new epoch rewrites the epoch files, so if their fault has
    /// outlasted this one, the planner gives the member the leader's data instead.
    pub(crate) fn fault_epoch(&self, id: MemberId, fault: MemberFault) -> Option<i64> {
        self.member_faults.get(&(id, fault))?.epoch
    }

    /// What `id` had applied when it last saw a digest that differs from its own. None if it is not known to have seen one. The
    /// member's count never falls, so the planner takes a mismatch as over when the member agrees with a majority after this
    /// zxid.
    pub(crate) fn mismatch_at(&self, id: MemberId) -> Option<Zxid> {
        self.mismatches.get(&id).map(|mismatches| mismatches.at)
    }

    /// Whether this instance of `id`, in this run of its process, had joined at the last reconcile. Such a member may lag more,
    /// and still counts as joined.
    pub(crate) fn joined(&self, id: MemberId, boot_id: &str, uid: &str) -> bool {
        self.joined.get(&id).is_some_and(|joined| joined.boot_id == boot_id && joined.uid == uid)
    }

    /// What the leader had committed at the last reconcile, if there was a leader. A member also counts as caught up if it is
    /// close to this zxid.
    pub(crate) fn committed(&self) -> Option<Zxid> {
        self.committed
    }

    /// Whether `id` has *settled*: it has been joined for `settle_seconds`, in at least two reconciles.
    #[must_use]
    pub fn settled(&self, id: MemberId, settle_seconds: i64, now: Timestamp) -> bool {
        self.joined.get(&id).is_some_and(|joined| joined.has_lasted(settle_seconds, now))
    }

    /// Whether `id` has been joined and ready for clients for `settle_seconds`, in at least two reconciles.
    pub(crate) fn served(&self, id: MemberId, settle_seconds: i64, now: Timestamp) -> bool {
        self.serving.get(&id).is_some_and(|serving| serving.has_lasted(settle_seconds, now))
    }

    /// Whether a voter is about to copy the leader's data to a new volume. A hibernation, which stops all members, waits for
    /// that. The time limit keeps a voter that never joins from delaying it forever.
    pub(crate) fn fills_volume(&self) -> bool {
        self.filling.is_some_and(|(_, is_recent)| is_recent)
    }

    /// Says whether this is the first reconcile of the resource. Only the adapter knows that: the status that the planner gets may
    /// be what an earlier resource has left.
    pub fn set_new_resource(&mut self, is_new: bool) {
        self.is_new_resource = is_new;
    }

    pub(crate) fn is_new_resource(&self) -> bool {
        self.is_new_resource
    }

    /// Whether there has been no leader for `NO_LEADER_GRACE_SECONDS`, so that members may be restarted without one.
    pub(crate) fn stranded(&self) -> bool {
        self.stranded
    }

    /// For how many seconds no member has led, none has followed, no silent voter had a ready server, and no voter was
    /// about to be restarted by the platform. None if one of these is false.
    ///
    /// A *silent* voter runs and does not answer the operator. If its server is ready, it may lead unseen, as may the leader of a
    /// member that follows. A voter that returns may complete a quorum.
    #[must_use]
    pub fn leaderless_seconds(&self, now: Timestamp) -> Option<i64> {
        self.leaderless_since.map(|since| now.duration_since(since).as_secs())
    }
}
