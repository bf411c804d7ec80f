//! The labels that Kubernetes recommends, the selectors that use those of them that never change, and the names of
//! StatefulSets and pods.

use serde_json::{Map, Value};
use zk_crd::ZkEnsemble;

use crate::membership::{ID_BLOCK, MemberId, Membership, OBSERVER_BASE};

/// Label with the ensemble's name.
pub const INSTANCE: &str = "app.kubernetes.io/instance";
/// Label with the name of the program that manages an object.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// The value of [`MANAGED_BY`], and the field manager for server-side apply.
pub const MANAGER: &str = "zk-operator";
/// Label of a PVC with the UID of its resource. A new resource may have the name of a deleted one, but never
/// its UID.
pub const OWNER_UID: &str = "zkensemble.dev/uid";
/// The label of a member's own Service, with the id of that member.
pub(super) const MEMBER: &str = "zkensemble.dev/member";
/// The label of the operator's NetworkPolicies, with the pods that each is for.
pub(super) const POLICY_FOR: &str = "zkensemble.dev/policy-for";
pub(super) const NAME: &str = "app.kubernetes.io/name";
const COMPONENT: &str = "app.kubernetes.io/component";
/// The value of [`NAME`]. It is not `zookeeper`, because other charts use that, and the selectors must not match their pods.
const PRODUCT: &str = "zkensemble";

/// The two kinds of members. Each has its own StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    Voter,
    Observer,
}

impl Component {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Voter, Self::Observer];

    /// The value of the label.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Observer => "observer",
        }
    }

    /// The id of the member in pod 0. `offset` is 0, unless the ensemble has migrated from another one, whose ids it avoids.
    #[must_use]
    pub fn first_id(self, offset: u64) -> MemberId {
        match self {
            Self::Voter => MemberId(offset + 1),
            Self::Observer => MemberId(offset + OBSERVER_BASE + 1),
        }
    }

    /// The kind of a member, by its id. A member of the kind `Voter` may lack its vote for a while, as when it is new.
    #[must_use]
    pub fn of(id: MemberId) -> Self {
        let (_, is_observer) = id.ordinal();
        if is_observer { Self::Observer } else { Self::Voter }
    }

    /// How many pods the StatefulSet needs for these members. Ordinals have no gaps, so the highest one decides.
    #[must_use]
    pub fn replicas(self, members: &Membership) -> u64 {
        let mut replicas = 0;
        for id in members.ids().filter(|id| Self::of(*id) == self) {
            let (ordinal, _) = id.ordinal();
            replicas = replicas.max(ordinal + 1);
        }
        replicas
    }
}

/// The labels of all objects of ensemble `name`.
pub(super) fn common(name: &str) -> Map<String, Value> {
    let mut labels = selector(name, None);
    labels.insert(MANAGED_BY.to_owned(), MANAGER.into());
    labels
}

/// The labels that select the members of ensemble `name`: all of them, or those of one kind.
pub(super) fn selector(name: &str, component: Option<Component>) -> Map<String, Value> {
    let mut labels = Map::new();
    labels.insert(NAME.to_owned(), PRODUCT.into());
    labels.insert(INSTANCE.to_owned(), name.into());
    if let Some(component) = component {
        labels.insert(COMPONENT.to_owned(), component.label().into());
    }
    labels
}

/// The labels of a member's pod: those of the user, overridden by those of the operator.
pub(crate) fn pod_labels(ensemble: &ZkEnsemble, component: Component) -> Map<String, Value> {
    let of_user = ensemble.spec.pod_template.labels.iter();
    let mut labels: Map<String, Value> =
        of_user.map(|(key, value)| (key.clone(), value.as_str().into())).collect();
    labels.extend(common(ensemble.name()));
    labels.extend(selector(ensemble.name(), Some(component)));
    labels
}

/// Name of the StatefulSet of ensemble `name` for this kind of member.
#[must_use]
pub fn stateful_set_name(name: &str, component: Component) -> String {
    match component {
        Component::Voter => name.to_owned(),
        Component::Observer => format!("{name}-observer"),
    }
}

/// The member in the pod called `pod`. None if the pod is not one of the ensemble with this name and offset of ids.
#[must_use]
pub fn member_of_pod((name, offset): (&str, u64), pod: &str) -> Option<MemberId> {
    for component in Component::ALL {
        if let Some(ordinal) = ordinal_in(&stateful_set_name(name, component), pod) {
            return Some(MemberId(component.first_id(offset).0 + ordinal));
        }
    }
    None
}

/// The ordinal of `pod`, if its name is `SET-ORDINAL` and a member can have that ordinal.
fn ordinal_in(set: &str, pod: &str) -> Option<u64> {
    let digits = pod.strip_prefix(set)?.strip_prefix('-')?;
    // `parse` would also take a plus sign.
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok().filter(|ordinal| *ordinal < ID_BLOCK)
}

/// The selector in the form that `kubectl -l` accepts.
#[must_use]
pub fn selector_text(name: &str, component: Option<Component>) -> String {
    let labels = selector(name, component);
    let pairs = labels.iter().map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    pairs.collect::<Vec<_>>().join(",")
}
