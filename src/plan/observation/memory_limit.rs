//! Finds out whether the resource lowers the memory of the members so far that their data does not fit.
//!
//! A member derives from its memory limit a *capacity*: how many bytes of data it may hold. The leader refuses writes that add
//! data when the voter with the least capacity is full. So the first member that restarts with too low a limit would stop all
//! such writes. A `TooSmall` therefore stalls the rollout, and closes the gate that lets a live member stop.

use zk_core::config::MemoryBudget;
use zk_crd::{ZkEnsemble, thousandths};
use zk_member_api::MemoryStatus;

use super::observed::Observed;
use crate::membership::MemberId;

/// Keys of `spec.config` that override the limit of the container, the stronger one first.
pub(crate) const OVERRIDES: [&str; 2] = ["memory.dataMaxBytes", LIMIT_KEY];
/// This key sets the limit of the whole process. The other one sets the capacity itself.
const LIMIT_KEY: &str = "memory.limitBytes";
const MIB: u64 = 1 << 20;

/// Why members must not be restarted with the memory limit of the resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TooSmall {
    /// A member whose data does not fit.
    pub member: MemberId,
    /// The text for the user. It has no size of the data, so that the operator need not publish it after each write.
    pub message: String,
    pub remedy: MemoryRemedy,
}

/// The change of the resource that lets the data fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryRemedy {
    /// This limit for the container, in bytes.
    Limit(u64),
    /// The removal of this key from `spec.config`.
    RemoveSetting(&'static str),
}

impl TooSmall {
    pub(super) fn find(ensemble: &ZkEnsemble, observed: &Observed) -> Option<Self> {
        Self::container_limit(ensemble, observed).or_else(|| Self::setting(ensemble, observed))
    }

    /// Checks the key of `spec.config` that overrides the limit of the container, if there is one.
    fn setting(ensemble: &ZkEnsemble, observed: &Observed) -> Option<Self> {
        let (key, text) =
            OVERRIDES.into_iter().find_map(|key| Some((key, ensemble.spec.config.get(key)?)))?;
        let value: u64 = text.trim().parse().ok()?;
        let capacity = if key == LIMIT_KEY { capacity_within(value)? } else { value };

        // A member that already has so little capacity loses nothing.
        let (member, _) = memory_reports(observed)
            .find(|(_, memory)| memory.data_max_bytes > capacity && memory.data_bytes >= capacity)?;

        let message = format!(
            "no member is restarted, because {key} in spec.config ({text}) is enough for only {} MiB of data, and the members have \
             more: raise it, or delete znodes",
            capacity / MIB
        );
        Some(Self { member, message, remedy: MemoryRemedy::RemoveSetting(key) })
    }

    /// Checks `limits.memory` of `spec.resources`.
    fn container_limit(ensemble: &ZkEnsemble, observed: &Observed) -> Option<Self> {
        let resources = ensemble.spec.resources.as_ref()?;
        let (text, limit) = limit_of(ensemble)?;
        // With an override, the capacity does not follow from this limit. The data must still fit into the container.
        let is_overridden = OVERRIDES.iter().any(|key| ensemble.spec.config.contains_key(*key));
        let capacity = if is_overridden { limit } else { capacity_within(limit)? };

        // Only a pod has such a limit, and only a pod has a node. A member that already has so low a limit loses nothing.
        let (member, memory) = memory_reports(observed)
            .filter(|(id, _)| observed.members[id].node.is_some())
            .find(|(_, memory)| memory.limit_bytes > limit && memory.data_bytes >= capacity)?;

        // A user who writes 512m means 512Mi.
        let meant = text.strip_suffix('m').and_then(|number| bytes(&format!("{number}Mi")));
        let remedy = match meant {
            Some(_) => "the suffix m means thousandths of a byte, so write Mi",
            None => "raise it, or delete znodes",
        };
        let message = format!(
            "no member is restarted, because limits.memory in spec.resources ({text}) is enough for only {} MiB of data, and the \
             members have more: {remedy}",
            capacity / MIB
        );

        let request = resources.requests.as_ref().and_then(|all| bytes(&all.get("memory")?.0));
        // Kubernetes refuses a limit below the request. The advice is also no less than the size that the user meant.
        let enough = sufficient_limit(&memory, meant.is_some()).max(request).max(meant)?;
        Some(Self { member, message, remedy: MemoryRemedy::Limit(enough) })
    }
}

/// A limit within which the data of a member fits. `is_misspelt` says that the user has chosen a new limit, with the wrong
/// suffix. The advice then is not to go back to the old one.
fn sufficient_limit(memory: &MemoryStatus, is_misspelt: bool) -> Option<u64> {
    // The best advice is the limit that the members have now, because going back to it restarts none. A member without a
    // limit reports the memory of its node, which is rarely a multiple of 16 MiB.
    let has_limit = memory.limit_bytes.is_multiple_of(16 * MIB);
    if has_limit && !is_misspelt {
        return Some(memory.limit_bytes);
    }
    // The capacity is about 70 % of the limit less 48 MiB, so this round size leaves the data room to grow.
    memory.data_bytes.saturating_mul(2).saturating_add(128 * MIB).checked_next_power_of_two()
}

/// What the members say about their memory. One that does not answer is not checked.
fn memory_reports(observed: &Observed) -> impl Iterator<Item = (MemberId, MemoryStatus)> {
    observed.members.iter().filter_map(|(id, member)| Some((*id, member.server_status.as_ref()?.memory)))
}

/// The capacity for data of a process with this limit.
fn capacity_within(limit_bytes: u64) -> Option<u64> {
    let budget = MemoryBudget::of(usize::try_from(limit_bytes).ok()?);
    Some(budget.data as u64)
}

/// The bytes of a Kubernetes quantity, rounded up.
fn bytes(amount: &str) -> Option<u64> {
    let (_, thousandths) = thousandths(amount)?;
    u64::try_from(thousandths.div_ceil(1000)).ok()
}

/// A sentence if no container starts within the limit. The kubelet then reports a full disk, or a sandbox that has failed.
pub(crate) fn below_any_process(ensemble: &ZkEnsemble) -> Option<String> {
    let (text, limit) = limit_of(ensemble)?;
    if limit >= 8 * MIB {
        return None;
    }
    Some(format!(
        "Cause: limits.memory in spec.resources ({text}) is too small for any process. Write a size such as 512Mi."
    ))
}

/// The limit as the user wrote it, and in bytes. Kubernetes takes 0 for no limit.
fn limit_of(ensemble: &ZkEnsemble) -> Option<(&str, u64)> {
    let text = &ensemble.spec.resources.as_ref()?.limits.as_ref()?.get("memory")?.0;
    Some((text, bytes(text).filter(|limit| *limit > 0)?))
}
