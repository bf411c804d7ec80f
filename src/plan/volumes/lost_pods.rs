//! Remembers the pods on nodes that do not answer, and decides which of them must never take part again.
//!
//! Such a pod may still run after its member has got a new volume. When its node returns, it has the id of that member, and it can
//! be a second quorum with other such pods. Its kubelet ends it only after it has reached the API server, if it runs at all.
//!
//! So the operator looks for such a pod at its old address once its member has a new PVC, and fences it. `claimed_at` is the
//! creation time of the PVC that the pod used.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{LastCommit, LostPod};

use crate::membership::MemberId;
use crate::observation::observed::Observed;
use crate::observation::server_status::ServerStatus;
use crate::status::lost_writes;

/// Seconds after a replacement for which the operator looks for the old pod.
const SEARCH_SECONDS: i64 = 7 * 24 * 3600;
/// The most pods in the status. The oldest go first.
const PODS_MAX: usize = 16;

/// The pods for the next status. `address` gives that of a member's present pod.
#[must_use]
pub fn remember<'a>(
    before: &[LostPod],
    observed: &Observed,
    address: impl Fn(MemberId) -> Option<&'a str>,
    now: Timestamp,
) -> Vec<LostPod> {
    let mut all = before.to_vec();
    all.retain(|pod| match replaced_at(pod, observed) {
        Some(time) => now.duration_since(time).as_secs() < SEARCH_SECONDS,
        // A member that answers with its old PVC is back.
        None => {
            observed.members.get(&MemberId(pod.member)).is_none_or(|member| member.server_status.is_none())
        }
    });

    let silent = observed.members.iter().filter(|(_, member)| member.server_status.is_none());
    let lost = silent.filter_map(|(id, member)| {
        Some(LostPod {
            member: id.0,
            node: member.node.as_ref().filter(|node| node.is_down)?.name.clone(),
            address: address(*id)?.to_owned(),
            claimed_at: Time(observed.volumes.get(id)?.created_at),
            last_commit: None,
        })
    });
    all.extend(lost.filter(|pod| !before.contains(pod)));

    all.split_off(all.len().saturating_sub(PODS_MAX))
}

/// When the member of `pod` got a new PVC. Until then, the pod or its volume may be needed again.
#[must_use]
pub fn replaced_at(pod: &LostPod, observed: &Observed) -> Option<Timestamp> {
    Some(observed.volumes.get(&MemberId(pod.member))?.created_at).filter(|time| *time != pod.claimed_at.0)
}

/// The last commit that an old pod knows. The present members lack it if the old pods went on as a quorum of their own.
#[must_use]
pub fn last_commit(status: &ServerStatus) -> LastCommit {
    let commit = lost_writes::last_commit(status);
    LastCommit { zxid: commit.zxid.to_string(), began_ms: commit.began_ms }
}

/// Whether a process is too old to be that of a pod with this time of creation, even if the clocks differ by 30 s.
#[must_use]
pub fn ran_before(uptime_ms: u64, created: Timestamp, now: Timestamp) -> bool {
    i128::from(uptime_ms) > now.duration_since(created).as_millis().max(0) + 30_000
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: an old pod was not fenced while its successor waited for a volume.
    #[test]
    fn a_process_from_before_the_new_pod_is_the_old_one() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let verdicts = [5, 129, 131].map(|seconds| ran_before(seconds * 1000, at(100), at(200)));
        assert_eq!(verdicts, [false, false, true]);
    }
}
