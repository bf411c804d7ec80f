//! Decides who owns a member's PVC. Kubernetes deletes a PVC when its last owner is gone.
//!
//! With `reclaimPolicy: Delete` the owner is the resource, and with `Retain` there is none. A StatefulSet should not be the
//! owner, because users delete it and expect the operator to create it again. A stored one that is the owner stays
//! so until its retention policy has changed.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource as _;
use zk_crd::{ReclaimPolicy, ZkEnsemble};

use crate::membership::{MemberId, Membership};
use crate::template::objects::{Component, stateful_set_name};

/// The owners that the PVC of `member` should have. `set` is the member's StatefulSet, and `members` is None until the ensemble's
/// first start is complete.
#[must_use]
pub fn claim_owners(
    ensemble: &ZkEnsemble,
    (member, claim): (MemberId, &ObjectMeta),
    set: Option<&StatefulSet>,
    members: Option<&Membership>,
) -> Vec<OwnerReference> {
    let mut owners = claim.owner_references.clone().unwrap_or_default();
    let is_resource = |owner: &OwnerReference| Some(&owner.uid) == ensemble.metadata.uid.as_ref();
    let is_set =
        |owner: &OwnerReference| set.is_some_and(|set| Some(&owner.uid) == set.metadata.uid.as_ref());

    // The PVC of an earlier ensemble may be the last copy of its data. It belongs to this one only after use.
    let used = members.is_some_and(|members| members.contains(member) || owners.iter().any(is_set));
    let belongs = used
        || claim.creation_timestamp >= ensemble.metadata.creation_timestamp
        || owners.iter().any(is_resource);

    let set_name = stateful_set_name(ensemble.name(), Component::of(member));
    owners.retain(|owner| match (owner.kind.as_str(), &owner.name) {
        // Until the set has its new policy, its controller would add the owner again.
        _ if is_set(owner) => set.is_some_and(deletes_claims),
        ("StatefulSet", name) if *name == set_name => !belongs,
        ("ZkEnsemble", name) if name == ensemble.name() => is_resource(owner) || !used,
        _ => true,
    });

    match ensemble.spec.storage.reclaim_policy {
        ReclaimPolicy::Retain => owners.retain(|owner| !is_resource(owner)),
        ReclaimPolicy::Delete if belongs && !owners.iter().any(is_resource) => {
            owners.extend(ensemble.owner_ref(&()))
        }
        ReclaimPolicy::Delete => {}
    }
    owners
}

/// Whether the set owns its PVCs, as a stored one may.
#[must_use]
pub fn deletes_claims(set: &StatefulSet) -> bool {
    let policy = set.spec.as_ref().and_then(|spec| spec.persistent_volume_claim_retention_policy.as_ref());
    policy.is_some_and(|policy| policy.when_deleted.as_deref() == Some("Delete"))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    const OLD: &str = "2026-01-01T00:00:00Z";
    const NEW: &str = "2026-01-02T00:00:00Z";

    /// The owners of a PVC of `member` after a reconcile. `policies` are those of the resource and of its StatefulSet.
    fn after(
        policies: [&str; 2],
        begun: bool,
        (member, created): (u64, &str),
        before: &[&str],
    ) -> Vec<String> {
        let metadata = json!({ "name": "zoo", "uid": "zoo", "creationTimestamp": NEW });
        let spec = json!({ "observers": 1, "storage": { "reclaimPolicy": policies[0] } });
        let ensemble: ZkEnsemble =
            from_value(json!({ "metadata": metadata, "spec": spec })).expect("an ensemble");
        let spec = json!({ "persistentVolumeClaimRetentionPolicy": { "whenDeleted": policies[1] } });
        let set = from_value(json!({ "metadata": { "uid": "set" }, "spec": spec })).expect("a set");
        let owner = |uid: &&str| {
            let kinds = [("set", "StatefulSet"), ("zoo", "ZkEnsemble")];
            let kind = kinds.iter().find(|(end, _)| uid.ends_with(end)).map_or("Other", |(_, kind)| kind);
            json!({ "kind": kind, "name": "zoo", "uid": uid })
        };
        let owners: Vec<_> = before.iter().map(owner).collect();
        let claim =
            from_value(json!({ "creationTimestamp": created, "ownerReferences": owners })).expect("a claim");
        let members = begun.then(|| Membership::wanted(&ensemble.spec));
        let owners = claim_owners(&ensemble, (MemberId(member), &claim), Some(&set), members.as_ref());
        owners.into_iter().map(|owner| owner.uid).collect()
    }

    #[test]
    fn the_resource_takes_a_pvc_over_before_the_set_gives_it_up() {
        assert_eq!(after(["Delete", "Delete"], true, (1, NEW), &["set"]), ["set", "zoo"]);
        assert_eq!(after(["Delete", "Retain"], true, (1, NEW), &["set", "zoo"]), ["zoo"]);
        assert_eq!(
            after(["Delete", "Retain"], true, (5, OLD), &["set"]),
            ["zoo"],
            "a member that was removed"
        );
        assert_eq!(after(["Retain", "Retain"], true, (5, NEW), &["earlier-set", "zoo", "other"]), ["other"]);
    }

    #[test]
    fn a_pvc_of_an_earlier_ensemble_is_taken_only_after_use() {
        let delete = |begun, claim, before: &[&str]| after(["Delete", "Retain"], begun, claim, before);
        assert_eq!(delete(false, (1, OLD), &["set"]), [""; 0], "the ensemble has not begun");
        assert_eq!(delete(true, (5, OLD), &[]), [""; 0], "there is no such member");
        assert_eq!(delete(false, (1, OLD), &["earlier-zoo"]), ["earlier-zoo"], "its deletion goes on");
        assert_eq!(delete(true, (101, OLD), &["earlier-zoo"]), ["zoo"]);
        assert_eq!(delete(true, (5, OLD), &["zoo"]), ["zoo"], "the member was removed later");
        assert_eq!(delete(false, (5, NEW), &[]), ["zoo"], "it was created for this ensemble");
    }
}
