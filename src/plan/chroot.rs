//! The decisions about a `ZkNode`, the resource that gives an application a chroot of its own in an ensemble.
//!
//! The adapter, which talks to Kubernetes and to the servers, asks whether the ensemble allows the resource ([`allowing`]),
//! whether its path is free ([`check_path`]), and whether it may use its Secret ([`check_secret`]). This module also says how the
//! application connects ([`connection`]), and what the status says after a reconcile ([`status`]). A *tenant* is another
//! namespace to which the ensemble grants a path.
//!
//! A resource *is set up*, or *owns its path*, once a reconcile has put it in force. It has *adopted* a path that existed before.
//! The servers keep a *record* of the resource that has each chroot, its *claimant*. A chroot in stored data may have none.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use zk_core::config::DigestAlgorithm;
use zk_crd::{ConditionExt as _, LimitsSpec, Login, Tenant, TenantQuota, ZkEnsemble, ZkNode, ZkNodeStatus};
use zk_member_api::{ApplicationLimits, ChrootState, Claimant, Holder, Share};

use super::layout::{Layout, POD_CLIENT_PORT, POD_SECURE_PORT};
use crate::connection::{ClientHosts, published_ca};
use crate::membership::Membership;
use crate::template::secrets::{AUTHORITY, client_tls, requires_tls};

/// The key of the connection string. The keys are those of Stackable's operator, and valid in `envFrom`.
const CONNECTION_KEY: &str = "ZOOKEEPER";
/// The same with each member in place of the Service.
const MEMBERS_KEY: &str = "ZOOKEEPER_MEMBERS";
const CHROOT_KEY: &str = "ZOOKEEPER_CHROOT";

/// The condition that says whether the resource took over a path that it did not create.
const ADOPTED: &str = "Adopted";

/// The condition that a resource has while a path above or below its own has a quota.
const FOREIGN_QUOTA: &str = "ForeignQuota";
/// The label that allows `ZkNode`s to use a Secret.
pub const CREDENTIALS_LABEL: &str = "zkensemble.dev/credentials";

/// What a reconcile has put in force.
#[derive(Debug)]
pub struct Applied {
    pub connection: String,
    pub secret_version: Option<String>,
    pub state: ChrootState,
    /// See [`login_refusal`].
    pub login_refusal: Option<String>,
}

/// Whether the path `inner` is `outer` or lies below it.
fn within(inner: &str, outer: &str) -> bool {
    format!("{inner}/").starts_with(&format!("{}/", outer.trim_end_matches('/')))
}

fn overlap(one: &str, other: &str) -> bool {
    within(one, other) || within(other, one)
}

/// Whether an entry in `spec.tenants` gives `path` to `namespace`.
pub(crate) fn is_granted(ensemble: &ZkEnsemble, namespace: &str, path: &str) -> bool {
    ensemble
        .spec
        .tenants
        .iter()
        .any(|tenant: &Tenant| tenant.namespace == namespace && within(path, &tenant.path))
}

/// A resource in the ensemble's own namespace may have any path. Another one needs an entry in `spec.tenants` that covers its path.
pub(crate) fn is_allowed(node: &ZkNode, ensemble: &ZkEnsemble) -> bool {
    let own = node.metadata.namespace.as_deref().unwrap_or_default();
    own == node.ensemble_namespace() || is_granted(ensemble, own, &node.spec.path)
}

/// The ensemble of `node`, if it exists and allows the resource. A tenant does not learn which of the two is missing.
///
/// # Errors
/// The field, the cause and the remedy.
pub fn allowing(node: &ZkNode, ensemble: Option<ZkEnsemble>) -> Result<ZkEnsemble, String> {
    let name = &node.spec.ensemble;
    let path = &node.spec.path;
    let own = node.metadata.namespace.as_deref().unwrap_or_default();
    let theirs = node.ensemble_namespace();

    if own == theirs {
        return ensemble
            .ok_or_else(|| format!("spec.ensemble: this namespace has no ZkEnsemble {name}: create it, or delete this ZkNode and apply it with the right name"));
    }
    ensemble.filter(|ensemble| is_allowed(node, ensemble)).ok_or_else(|| {
        format!(
            "spec.ensembleNamespace: {theirs} has no ZkEnsemble {name} that allows this path: ask its owner to add \
             {{namespace: {own}, path: {path}}} to spec.tenants. The operator must watch that namespace too"
        )
    })
}

/// The other namespaces in which a resource may have a path that overlaps with that of `node`.
#[must_use]
pub fn rival_namespaces<'a>(node: &'a ZkNode, ensemble: &'a ZkEnsemble) -> BTreeSet<&'a str> {
    let tenants = ensemble.spec.tenants.iter().filter(|tenant| overlap(&node.spec.path, &tenant.path));
    let all = tenants.map(|tenant| tenant.namespace.as_str()).chain([node.ensemble_namespace()]);
    all.filter(|namespace| Some(*namespace) != node.metadata.namespace.as_deref()).collect()
}

/// Checks that no other resource has a better right to the path of `node`, or to one above or below it.
///
/// # Errors
/// The field, the cause and the remedy.
pub fn check_path(node: &ZkNode, ensemble: &ZkEnsemble, all: &[&ZkNode]) -> Result<(), String> {
    let Some(rival) = all.iter().find(|other| blocks(other, node, ensemble)) else { return Ok(()) };

    let name = rival.metadata.name.as_deref().unwrap_or_default();
    let place = match &rival.metadata.namespace {
        Some(namespace) if rival.metadata.namespace != node.metadata.namespace => format!(" in {namespace}"),
        _ => String::new(),
    };
    Err(format!(
        "spec.path: it overlaps with {} of ZkNode {name}{place}: delete one of the two",
        rival.spec.path
    ))
}

/// Whether `other` keeps `node` from its path.
fn blocks(other: &ZkNode, node: &ZkNode, ensemble: &ZkEnsemble) -> bool {
    let is_same =
        other.metadata.name == node.metadata.name && other.metadata.namespace == node.metadata.namespace;
    let shares_ensemble =
        other.ensemble_namespace() == node.ensemble_namespace() && other.spec.ensemble == node.spec.ensemble;
    if is_same || !shares_ensemble || !overlap(&node.spec.path, &other.spec.path) {
        return false;
    }

    // A resource that the ensemble does not allow counts only if it was set up.
    if !other.owns_path() && !is_allowed(other, ensemble) {
        return false;
    }

    // Two resources of the same second may both have been set up. Neither may delete the data of the other.
    if node.metadata.deletion_timestamp.is_some() && other.owns_path() {
        return true;
    }
    precedence(other) < precedence(node)
}

/// Of resources whose paths overlap, the one that is set up keeps its path, or else the oldest gets it. The lowest value wins.
fn precedence(node: &ZkNode) -> impl Ord + '_ {
    let metadata = &node.metadata;
    (!node.owns_path(), &metadata.creation_timestamp, &metadata.name, &metadata.namespace)
}

/// Checks that `node` may use an existing Secret. Without this check, the author of a `ZkNode` could name any Secret, and read a
/// hash of its password from the ACL of the chroot.
///
/// # Errors
/// The field, the cause and the remedy.
pub fn check_secret(node: &ZkNode, name: &str, labels: &BTreeMap<String, String>) -> Result<(), String> {
    let labelled = labels.get(CREDENTIALS_LABEL).is_some_and(|value| value == "true");
    // The resource's default Secret has the name of its ConfigMap, `NAME-zookeeper`, and needs no label.
    if labelled || name == node.config_map_name() || name == unlabelled_secret(node) {
        return Ok(());
    }
    let namespace = node.metadata.namespace.as_deref().unwrap_or_default();
    Err(format!(
        "spec.secretName: Secret {name} is not marked for this use: if the application may have its password, run \
         `kubectl -n {namespace} label secret {name} {CREDENTIALS_LABEL}=true`"
    ))
}

/// The Secret that the resource may use without the label, because its stored status shows that it has used it for the present
/// spec. The first reconcile records it. Empty if there is none.
fn unlabelled_secret(node: &ZkNode) -> String {
    if let Some(recorded) = node.status.as_ref().and_then(|status| status.unlabelled_secret.clone()) {
        return recorded;
    }

    // A failed reconcile is no use.
    let was_applied = node.condition("Ready").is_some_and(|ready| {
        ready.holds() == Some(true) && ready.observed_generation == node.metadata.generation
    });
    if !was_applied || !node.owns_path() {
        return String::new();
    }
    node.spec.secret_name.clone().unwrap_or_default()
}

/// Whether a resource that is not `ready` needs a person. A refusal does at once. Otherwise the resource may have been applied
/// before its ensemble serves, so it gets the time that a Deployment has.
fn is_stalled(ready: &Condition, now: Timestamp) -> bool {
    const DEADLINE_SECONDS: i64 = 600;
    let is_late = now.duration_since(ready.last_transition_time.0).as_secs() >= DEADLINE_SECONDS;
    let is_refused = ["QuotaRefused", "LoginRefused"].contains(&ready.reason.as_str());
    ready.holds() == Some(false) && (is_late || is_refused)
}

/// Why the ensemble would refuse the application, which has the Secret and the logins of `spec.acl`.
#[must_use]
pub fn login_refusal(node: &ZkNode, ensemble: &ZkEnsemble) -> Option<String> {
    let RequiredLogin { schemes, remedy } = required_login(ensemble)?;

    // The Secret's password meets `chroot` and `digest`, each client has an `ip`, and `x509` needs only a client certificate. Of
    // the other schemes, the application can have a login only if `spec.acl` names one.
    let can_log_in = schemes.iter().any(|scheme| {
        ["chroot", "digest", "ip", "x509"].contains(scheme)
            || node.spec.acl.iter().any(|entry| entry.scheme == *scheme)
    });
    if can_log_in {
        return None;
    }
    Some(format!(
        "ensemble {} requires SASL authentication, so it refuses the password of the Secret: {remedy}, or list a SASL user in spec.acl",
        node.spec.ensemble
    ))
}

/// An ensemble's demand that each client logs in.
struct RequiredLogin<'a> {
    /// A client needs a login with one of these.
    schemes: Vec<&'a str>,
    /// How the ensemble's owner can admit the passwords of `ZkNode`s.
    remedy: &'static str,
}

/// `None` if the ensemble demands no login that could keep the application of a `ZkNode` out.
fn required_login(ensemble: &ZkEnsemble) -> Option<RequiredLogin<'_>> {
    if let Some(auth) = &ensemble.spec.auth
        && auth.required
    {
        // A client with a certificate can then show the password too.
        if auth.accepts(Login::ZkNode) || auth.accepts(Login::Certificate) {
            return None;
        }
        return Some(RequiredLogin {
            schemes: vec!["sasl"],
            remedy: "add ZkNode to its spec.auth.alsoAccept",
        });
    }

    let config = &ensemble.spec.config;
    if config.get("enforce.auth.enabled")? != "true" {
        return None;
    }
    let schemes = config.get("enforce.auth.schemes")?.split(',').map(str::trim).collect();
    Some(RequiredLogin { schemes, remedy: "add chroot to its enforce.auth.schemes" })
}

/// The `digest` identity of `USER:PASSWORD`. `spec.config` allows no other algorithm.
#[must_use]
pub fn identity(owner: &str) -> String {
    DigestAlgorithm::Sha1.id(owner)
}

/// The content of the ConfigMap. The keys with the Service stay right when the members change. With the others, a client gets
/// past a lost node to which the Service still leads.
#[must_use]
pub fn connection(node: &ZkNode, ensemble: &ZkEnsemble) -> BTreeMap<String, String> {
    let path = &node.spec.path;
    let namespace = ensemble.metadata.namespace.clone().unwrap_or_default();
    let domain = ensemble.spec.cluster_domain.clone();
    let service = format!("{}.{namespace}.svc.{domain}", ensemble.name());

    let layout = Layout::Cluster { namespace, domain };
    // The hosts are read back from the ensemble's status, so that the application gets the same ones as its other clients.
    let members = ClientHosts::published(ensemble, Membership::wanted(&ensemble.spec).ids().collect());
    let (without_tls, with_tls) = (false, true);
    let plain_members = members.connection_string(ensemble, &layout, without_tls);
    let secure_members = members.connection_string(ensemble, &layout, with_tls);

    let mut data = BTreeMap::from([(CHROOT_KEY.to_owned(), path.clone())]);
    for (key, plain, secure) in [
        (CONNECTION_KEY, format!("{service}:{POD_CLIENT_PORT}"), format!("{service}:{POD_SECURE_PORT}")),
        (MEMBERS_KEY, plain_members, secure_members),
    ] {
        data.insert(key.to_owned(), format!("{plain}{path}"));
        data.insert(format!("{key}_HOSTS"), plain);
        if client_tls(ensemble).is_some() {
            data.insert(format!("{key}_TLS"), format!("{secure}{path}"));
        }
    }

    if let Some(authority) = published_ca(ensemble) {
        data.insert(AUTHORITY.to_owned(), authority);
    }
    data
}

/// The string of the [`connection`] that the status shows. As the ensemble's own, it has the TLS port if clients must use TLS.
#[must_use]
pub fn connection_for_status(node: &ZkNode, ensemble: &ZkEnsemble) -> String {
    let suffix = if requires_tls(ensemble) { "_TLS" } else { "" };
    connection(node, ensemble).remove(&format!("{CONNECTION_KEY}{suffix}")).unwrap_or_default()
}

/// Whether `data` is a [`connection`] of an earlier resource like `node`: it names the same path and ensemble, and has no foreign key.
///
/// The namespace may differ. After a restore into another namespace, the ConfigMap still leads the applications to the original.
#[must_use]
pub fn is_earlier_connection(node: &ZkNode, data: &BTreeMap<String, String>) -> bool {
    let is_our_key = |key: &String| {
        let stem = key.trim_end_matches("_HOSTS").trim_end_matches("_TLS");
        [CONNECTION_KEY, MEMBERS_KEY, CHROOT_KEY, AUTHORITY].contains(&stem)
    };
    let service = data.get(CONNECTION_KEY).and_then(|connection| connection.split('.').next());

    service == Some(&node.spec.ensemble)
        && data.get(CHROOT_KEY) == Some(&node.spec.path)
        && data.keys().all(is_our_key)
}

/// The resource as the ensemble knows it. A resource that is deleted and applied again stays the same claimant.
#[must_use]
pub fn claimant(node: &ZkNode) -> Claimant {
    let metadata = &node.metadata;
    let namespace = metadata.namespace.as_deref().unwrap_or_default();
    let name = metadata.name.as_deref().unwrap_or_default();

    // A resource has the condition `Adopted` once a server with records has answered. One that was set up before that has no
    // record, so it sends its age instead.
    let is_unrecorded = node.owns_path() && node.condition(ADOPTED).is_none();
    let mut set_up_since_ms = None;
    if is_unrecorded && let Some(Time(created)) = &metadata.creation_timestamp {
        set_up_since_ms = Some(created.as_millisecond());
    }
    Claimant {
        name: format!("{namespace}/{name}"),
        set_up_since_ms,
        holder: None,
        is_restored_in_place: false,
    }
}

/// The [`claimant`] for a request that puts the resource in force. The record then names it as the holder.
#[must_use]
pub fn holding_claimant(node: &ZkNode, ensemble: &ZkEnsemble, installation: &str) -> Claimant {
    let claimant = claimant(node);
    let holder = Holder {
        name: claimant.name.clone(),
        uid: node.metadata.uid.clone().unwrap_or_default(),
        ensemble_uid: ensemble.metadata.uid.clone().unwrap_or_default(),
        installation: Some(installation.to_owned()),
    };
    Claimant { holder: Some(holder), is_restored_in_place: ensemble.replaced_uid().is_some(), ..claimant }
}

/// The limits to send to the servers. None if the resource sets no limit.
#[must_use]
pub fn limits(node: &ZkNode) -> Option<ApplicationLimits> {
    Some(server_limits(node.spec.limits?)).filter(|limits| *limits != ApplicationLimits::default())
}

fn server_limits(spec: LimitsSpec) -> ApplicationLimits {
    ApplicationLimits {
        requests_per_second: at_least_one(spec.requests_per_second),
        bytes_per_second: at_least_one(spec.bytes_per_second),
        watches: at_least_one(spec.watches),
        sessions: at_least_one(spec.sessions),
    }
}

/// The entries of `spec.tenants` that have a quota or limits.
#[must_use]
pub fn shares(ensemble: &ZkEnsemble) -> Vec<Share> {
    let share = |tenant: &Tenant| {
        let quota = tenant.quota.unwrap_or_default();
        let limits = server_limits(tenant.limits.unwrap_or_default());
        let is_limited = quota != TenantQuota::default() || limits != ApplicationLimits::default();
        is_limited.then(|| Share {
            namespace: tenant.namespace.clone(),
            path: tenant.path.clone(),
            nodes_max: at_least_one(quota.count_hard_limit),
            bytes_max: quota.byte_hard_limit.map(|bytes| bytes.max(0).unsigned_abs()),
            limits,
        })
    };
    ensemble.spec.tenants.iter().filter_map(share).collect()
}

/// Whether the chroot of `node` counts for `share`.
#[must_use]
pub fn counts_for(node: &ZkNode, share: &Share) -> bool {
    node.metadata.namespace.as_ref() == Some(&share.namespace) && within(&node.spec.path, &share.path)
}

/// The schema of the resource has a minimum of 1 for a limit. A lower value that still arrives counts as 1.
fn at_least_one(limit: Option<i64>) -> Option<u64> {
    Some(limit?.max(1).unsigned_abs())
}

/// The reason and the text of the warning that the user needs after a reconcile, if any.
#[must_use]
pub fn warning(node: &ZkNode, state: &ChrootState) -> Option<(&'static str, String)> {
    let path = &node.spec.path;
    // `created` says that this reconcile had to create the path. If an earlier one had set it up, it was deleted in between.
    if state.created && node.owns_path() {
        return Some((
            "PathVanished",
            format!("{path} was gone with its data, and the operator created it again"),
        ));
    }

    // The user gets each of these once, before its condition appears.
    let is_adoption_known = node.condition(ADOPTED).is_some_and(|condition| condition.holds() == Some(true));
    if state.adopted && !is_adoption_known {
        return Some(("PathAdopted", adoption(path)));
    }
    if let Some(other) = &state.foreign_quota
        && node.condition(FOREIGN_QUOTA).is_none()
    {
        return Some((FOREIGN_QUOTA, foreign_quota(other)));
    }
    None
}

fn foreign_quota(other: &str) -> String {
    format!(
        "{other} has a quota that can limit this application: run `delquota {other}` in zk-cli. If a deleted ZkNode left it, \
         that needs the super user, or for a moment a ZkNode with that path and no quota in place of this one"
    )
}

fn adoption(path: &str) -> String {
    format!(
        "this ZkNode took over {path}, which may hold data of another application: \
         reclaimPolicy Delete leaves the data unless spec.deleteAdopted is true"
    )
}

/// The status after a reconcile. What a failed reconcile could not see stays as it was.
#[must_use]
pub fn status(node: &ZkNode, result: &Result<Applied, String>, now: Timestamp) -> ZkNodeStatus {
    let conditions = conditions(node, result, now);
    let observed_generation = node.metadata.generation;
    let unlabelled_secret = Some(unlabelled_secret(node));
    let Ok(applied) = result else {
        return ZkNodeStatus {
            observed_generation,
            unlabelled_secret,
            conditions,
            ..node.status.clone().unwrap_or_default()
        };
    };

    // The API server keeps whole seconds.
    let until = applied.state.previous_until_ms.and_then(|ms| Timestamp::from_second(ms / 1000).ok());
    ZkNodeStatus {
        observed_generation,
        connection_string: Some(applied.connection.clone()),
        unlabelled_secret,
        secret_version: applied.secret_version.clone(),
        credentials_fingerprint: None,
        previous_password_valid_until: until.map(Time),
        conditions,
    }
}

fn conditions(node: &ZkNode, result: &Result<Applied, String>, now: Timestamp) -> Vec<Condition> {
    let condition = |type_: &str, holds: bool, reason: &str, message: String| {
        let status = if holds { "True" } else { "False" };
        let same = node.condition(type_).filter(|before| before.status == status);
        Condition {
            last_transition_time: same.map_or(Time(now), |same| same.last_transition_time.clone()),
            message,
            observed_generation: node.metadata.generation,
            reason: reason.to_owned(),
            status: status.to_owned(),
            type_: type_.to_owned(),
        }
    };

    let problem = match result {
        Ok(applied) => why_not_ready(node, applied),
        Err(why) => Some(("NotApplied", why.clone())),
    };
    let ready = match problem {
        Some((reason, message)) => condition("Ready", false, reason, message),
        None => {
            let message = format!("ConfigMap {} has the connection string", node.config_map_name());
            condition("Ready", true, "AsExpected", message)
        }
    };
    let mut conditions = vec![ready.clone()];

    let path = &node.spec.path;
    if let Ok(Applied { state, .. }) = result {
        conditions.push(if state.adopted {
            condition(ADOPTED, true, "PathAdopted", adoption(path))
        } else {
            condition(ADOPTED, false, "PathCreated", format!("this ZkNode created {path}"))
        });
        if let Some(other) = &state.foreign_quota {
            conditions.push(condition(FOREIGN_QUOTA, true, FOREIGN_QUOTA, foreign_quota(other)));
        }
    } else {
        conditions.extend(node.condition(ADOPTED).cloned());
        conditions.extend(node.condition(FOREIGN_QUOTA).cloned());
    }

    if is_stalled(&ready, now) {
        conditions.push(condition("Stalled", true, &ready.reason, ready.message.clone()));
    }
    conditions
}

/// The reason and the message of the gravest problem that a reconcile has left, although it succeeded.
fn why_not_ready(node: &ZkNode, applied: &Applied) -> Option<(&'static str, String)> {
    // A path that has vanished comes first, because the application's data is gone.
    if applied.state.created
        && let Some(warning) = warning(node, &applied.state)
    {
        return Some(warning);
    }
    if let Some(why) = &applied.login_refusal {
        return Some(("LoginRefused", why.clone()));
    }
    let why = applied.state.quota_refusal.as_ref()?;
    Some(("QuotaRefused", format!("spec.{why}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A stored resource whose chroot has no record.
    fn node() -> ZkNode {
        let metadata =
            json!({ "name": "app", "namespace": "team", "creationTimestamp": "1970-01-01T00:00:07Z" });
        let status = json!({ "connectionString": "zoo:2181/app", "secretVersion": "5" });
        let node =
            json!({ "metadata": metadata, "spec": { "ensemble": "zoo", "path": "/app" }, "status": status });
        serde_json::from_value(node).expect("a resource")
    }

    fn after(node: &ZkNode, state: ChrootState) -> ZkNode {
        let applied = Applied {
            connection: "zoo:2181/app".to_owned(),
            secret_version: None,
            state,
            login_refusal: None,
        };
        ZkNode { status: Some(status(node, &Ok(applied), Timestamp::UNIX_EPOCH)), ..node.clone() }
    }

    #[test]
    fn the_config_map_has_the_service_and_each_member() {
        let with = |spec| {
            let ensemble = json!({ "metadata": { "name": "zoo", "namespace": "n" }, "spec": spec });
            connection(&node(), &serde_json::from_value(ensemble).expect("a resource"))
        };
        let members = |port| {
            ["0", "observer-0"]
                .map(|pod| format!("zoo-{pod}.zoo-headless.n.svc.cluster.local:{port}"))
                .join(",")
        };
        let data = with(json!({ "replicas": 1, "observers": 1, "tls": { "client": { "secretName": "c" } } }));
        let expected = json!({
            "ZOOKEEPER": "zoo.n.svc.cluster.local:2181/app",
            "ZOOKEEPER_HOSTS": "zoo.n.svc.cluster.local:2181",
            "ZOOKEEPER_TLS": "zoo.n.svc.cluster.local:2281/app",
            "ZOOKEEPER_CHROOT": "/app",
            "ZOOKEEPER_MEMBERS": members(2181) + "/app",
            "ZOOKEEPER_MEMBERS_HOSTS": members(2181),
            "ZOOKEEPER_MEMBERS_TLS": members(2281) + "/app",
        });
        assert_eq!(json!(data), expected);
    }

    /// Fault: in a namespace that Velero had restored under another name, the applications kept using the original ensemble.
    #[test]
    fn a_config_map_from_another_namespace_is_an_earlier_connection_and_a_users_own_is_not() {
        let ensemble = json!({ "metadata": { "name": "zoo", "namespace": "original" }, "spec": {} });
        let restored = connection(&node(), &serde_json::from_value(ensemble).expect("a resource"));
        assert!(is_earlier_connection(&node(), &restored));

        for (key, value) in [
            ("ZOOKEEPER", "other.n.svc:2181/app"),
            ("ZOOKEEPER_CHROOT", "/other"),
            ("ZOOKEEPER_TIMEOUT", "5"),
        ] {
            let mut users_own = restored.clone();
            users_own.insert(key.to_owned(), value.to_owned());
            assert!(!is_earlier_connection(&node(), &users_own), "{key}");
        }
    }

    #[test]
    fn the_config_map_has_the_services_that_the_ensemble_publishes() {
        let hosts =
            "zoo-member-1.n.svc.cluster.local:2181,zoo-observer-0.zoo-headless.n.svc.cluster.local:2181";
        let ensemble = json!({
            "metadata": { "name": "zoo", "namespace": "n" },
            "spec": { "replicas": 1, "observers": 1 },
            "status": { "connectionString": hosts },
        });

        let data = connection(&node(), &serde_json::from_value(ensemble).expect("a resource"));

        assert_eq!(data["ZOOKEEPER_MEMBERS_HOSTS"], hosts);
    }

    /// Fault: the status named the plain port of an ensemble that refuses clients without TLS.
    #[test]
    fn the_status_has_the_tls_port_if_clients_must_use_tls() {
        for (plaintext, port) in [(true, 2181), (false, 2281)] {
            let spec = json!({ "tls": { "client": { "plaintext": plaintext } } });
            let ensemble = json!({ "metadata": { "name": "zoo", "namespace": "n" }, "spec": spec });
            let ensemble = serde_json::from_value(ensemble).expect("a resource");

            let shown = connection_for_status(&node(), &ensemble);

            assert_eq!(shown, format!("zoo.n.svc.cluster.local:{port}/app"));
        }
    }

    #[test]
    fn the_age_of_a_resource_counts_only_until_the_ensemble_has_a_record() {
        assert_eq!(claimant(&node()).set_up_since_ms, Some(7000));
        assert_eq!(claimant(&after(&node(), ChrootState::default())).set_up_since_ms, None);
        assert_eq!(claimant(&ZkNode { status: None, ..node() }).set_up_since_ms, None);
    }

    #[test]
    fn a_request_has_limits_only_if_the_resource_sets_one() {
        let with = |spec| {
            let mut node = node();
            node.spec.limits = serde_json::from_value(spec).expect("limits");
            limits(&node)
        };
        assert_eq!((with(json!(null)), with(json!({}))), (None, None));
        let some = ApplicationLimits {
            bytes_per_second: Some(9),
            sessions: Some(2),
            ..ApplicationLimits::default()
        };
        assert_eq!(with(json!({ "bytesPerSecond": 9, "sessions": 2 })), Some(some));
    }

    /// Fault: the resource was ready, and each login with its Secret failed.
    #[test]
    fn an_ensemble_that_requires_sasl_refuses_the_secret() {
        let refuses = |node: &ZkNode, auth| {
            let ensemble =
                serde_json::from_value(json!({ "metadata": { "name": "zoo" }, "spec": { "auth": auth } }));
            login_refusal(node, &ensemble.expect("a resource")).is_some()
        };
        let (required, mut with_user) = (json!({ "secretName": "a", "required": true }), node());
        with_user.spec.acl =
            serde_json::from_value(json!([{ "scheme": "sasl", "id": "app", "permissions": "r" }]))
                .expect("an ACL");
        assert!(refuses(&node(), required.clone()) && !refuses(&with_user, required));
        assert!(!refuses(&node(), json!({ "secretName": "a", "required": true, "alsoAccept": ["ZkNode"] })));
        assert!(!refuses(&node(), json!({ "secretName": "a" })));
    }

    #[test]
    fn a_resource_whose_path_vanished_is_not_ready() {
        let vanished = after(&node(), ChrootState { created: true, ..ChrootState::default() });
        let ready = vanished.condition("Ready").expect("the condition");
        assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("False", "PathVanished"));
    }
}
