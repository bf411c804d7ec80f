//! Renders `zoo.cfg`.
//!
//! There are two forms. A member that runs as a local process gets a file of its own, with its ports and the list of members
//! ([`zoo_cfg`]). Pods share one file (`pod_settings`), because their id comes from their host name, and the list of members is
//! a separate file.
//!
//! Both forms begin with the *shared settings*: the operator's defaults, overridden by `spec.config`, overridden by what the
//! operator depends on. They count for the revision. The settings for Secrets follow. They depend on the [`TransitionStage`].
//!
//! Every file has `db.autocreate=false`: a member that lost its data must not vote as if it never had any (invariant 9 in
//! `server/ARCHITECTURE.md`). Only when it bootstraps an ensemble does the operator let members begin without data.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use zk_crd::ZkEnsemble;
use zk_member_api::Zxid;

use super::old_servers;
use super::reloaded::Reloaded;
use super::secrets::{self, client_tls};
use super::transition::TransitionStage;
use crate::layout::{
    ACTS_DIR, ADMINISTRATOR_DIR, Address, LOG_VOLUME_DIR, Layout, PASSWORD_KEY, POD_ADMIN_PORT, POD_DATA_DIR,
    POD_SECURE_PORT, TOKEN_KEY, pod_secret,
};
use crate::membership::{MemberId, Membership};
use crate::planner_memory::Ensemble;

/// The key of the file with the administrator's password. `zk-cli` takes it too.
pub const SUPER_PASSWORD_FILE: &str = "DigestAuthenticationProvider.superPasswordFile";

/// The defaults that every revision hashes, so they must not change. A user may override them in `spec.config`.
///
/// This table and [`FIXED`] must not change. The revisions of all releases contain them, so a change would look like an
/// edit of every resource, and all ensembles would restart at once. Use [`LATER_DEFAULTS`].
const DEFAULTS: &[(&str, &str)] = &[
    ("4lw.commands.whitelist", "conf,cons,crst,dirs,dump,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,wchs"),
    ("autopurge.purgeInterval", "1"),
    ("autopurge.snapRetainCount", "3"),
    ("initLimit", "10"),
    ("maxClientCnxns", "60"),
    ("syncLimit", "5"),
    ("tickTime", "2000"),
];

/// Defaults that later releases added or changed. They reach a revision through [`crate::Release`]. A default that members
/// reload reaches all ensembles at once.
const LATER_DEFAULTS: &[(&str, &str)] = &[
    // Without `cons` and `dump`, which tell every client about the sessions of the others.
    ("4lw.commands.whitelist", "conf,crst,dirs,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,wchs"),
];

/// Further defaults if clients may be outside of the cluster. Curator would replace its connect string with the names of pods.
const EXTERNAL_DEFAULTS: &[(&str, &str)] = &[("announceClientAddresses", "false")];

/// Settings that the operator depends on. Users cannot change them.
const FIXED: &[(&str, &str)] = &[
    ("admin.enableServer", "true"),
    // A member whose data cannot be used has to keep running, so that the operator can ask it for a resync.
    ("data.unusable", "wait"),
    ("db.autocreate", "false"),
    ("reconfigEnabled", "true"),
    ("standaloneEnabled", "false"),
];

/// The settings that all members share, by key. The tables of `further_defaults` override [`DEFAULTS`], in their order.
fn shared_settings<'a>(
    ensemble: &'a ZkEnsemble,
    further_defaults: &[&[(&'a str, &'a str)]],
) -> BTreeMap<&'a str, &'a str> {
    // Each line overrides those before it.
    let mut settings: BTreeMap<&str, &str> = DEFAULTS.iter().copied().collect();
    settings.extend(further_defaults.concat());
    settings.extend(ensemble.spec.config.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    settings.extend(FIXED.iter().copied());
    settings
}

/// The shared settings without the later defaults. A revision hashes this form, so a new default does not look like an edit
/// of the resource.
pub(crate) fn first_settings(ensemble: &ZkEnsemble) -> BTreeMap<&str, &str> {
    shared_settings(ensemble, &[])
}

/// The shared settings that members reload.
pub(crate) fn reloaded(ensemble: &ZkEnsemble) -> Reloaded {
    Reloaded::among(shared_settings(ensemble, &[LATER_DEFAULTS]).into_iter())
}

/// The keys whose default a later release has changed, and which `spec.config` sets back to the first default.
///
/// Such an entry changes what a member runs with, but [`first_settings`] is the same with and without it. So a revision hashes
/// these keys too.
pub(crate) fn restored_defaults(ensemble: &ZkEnsemble) -> Vec<&str> {
    let mut restored = Vec::new();
    for &(key, _) in LATER_DEFAULTS {
        if let Some(value) = ensemble.spec.config.get(key)
            && DEFAULTS.contains(&(key, value))
        {
            restored.push(key);
        }
    }
    restored
}

/// Appends the line `key=value` to `text`.
fn set(text: &mut String, key: &str, value: impl Display) {
    // Writing to a String cannot fail.
    let _ = writeln!(text, "{key}={value}");
}

/// The whole `zoo.cfg` of member `id` at this stage, with the list of members.
#[must_use]
pub fn zoo_cfg(
    ensemble: &Ensemble,
    stage: TransitionStage,
    membership: &Membership,
    layout: &Layout,
    id: MemberId,
) -> String {
    let mut text = format!("# Member {id} of {}, written by zk-operator; edits are lost.\n", ensemble.name());
    for (key, value) in shared_settings(ensemble, &[LATER_DEFAULTS]) {
        set(&mut text, key, value);
    }
    for (key, value) in secrets::settings(ensemble, stage, |purpose, secret| layout.secret(purpose, secret)) {
        set(&mut text, &key, value);
    }

    let address = layout.address(ensemble.name(), id);
    if client_tls(ensemble).is_some() {
        set(&mut text, "secureClientPort", address.secure_port);
        set(&mut text, "secureClientPortAddress", &address.client_bind);
    }
    set(&mut text, "dataDir", &address.data_dir);
    set(&mut text, "admin.serverAddress", layout.admin_bind());
    set(&mut text, "admin.serverPort", address.admin_port);
    if let Some(file) = layout.token_file() {
        set(&mut text, "admin.actsTokenFile", &file);
        // Neither leaves this machine, so one secret serves both.
        set(&mut text, SUPER_PASSWORD_FILE, file);
    }

    if membership.observers.contains(&id) {
        set(&mut text, "peerType", "observer");
    }
    if membership.version > Zxid(0) {
        set(&mut text, "version", format!("{:x}", membership.version.0));
    }
    text + &server_lines(ensemble.name(), membership, layout)
}

/// The members of ensemble `name`, with one `server.N` line for each.
pub(crate) fn server_lines(name: &str, membership: &Membership, layout: &Layout) -> String {
    let mut text = String::new();
    for id in membership.ids() {
        text.push_str(&server_line(name, layout, id, membership.voters.contains(&id)));
        text.push('\n');
    }
    text
}

/// `dataDir` of a pod, and `dataLogDir` if the logs have their own volume.
pub fn pod_directories(ensemble: &ZkEnsemble) -> (&'static str, Option<String>) {
    (POD_DATA_DIR, ensemble.spec.storage.log.as_ref().map(|_| format!("{LOG_VOLUME_DIR}/log")))
}

/// The `zoo.cfg` that all pods of one revision share. `directory` contains it and the file with the members.
pub(crate) fn pod_settings(ensemble: &Ensemble, stage: TransitionStage, directory: &str) -> String {
    let mut text = format!("# Members of {}, written by zk-operator.\n", ensemble.name());
    let external_defaults = if ensemble.spec.service.is_external() { EXTERNAL_DEFAULTS } else { &[] };
    for (key, value) in shared_settings(ensemble, &[LATER_DEFAULTS, external_defaults]) {
        set(&mut text, key, value);
    }
    for (key, value) in secrets::settings(ensemble, stage, |purpose, _| pod_secret(purpose)) {
        set(&mut text, &key, value);
    }
    if client_tls(ensemble).is_some() {
        set(&mut text, "secureClientPort", POD_SECURE_PORT);
    }

    let (data_dir, log_dir) = pod_directories(ensemble);
    set(&mut text, "dataDir", data_dir);
    if let Some(log_dir) = log_dir {
        set(&mut text, "dataLogDir", log_dir);
    }
    if let Some(id) = ensemble.replaced_uid() {
        set(&mut text, "data.restoreId", id);
    }
    set(&mut text, "dynamicConfigFile", format!("{directory}/zoo.cfg.dynamic"));

    if secrets::quorum_secret(ensemble, stage).is_some() {
        // The admin port then takes both: the operator sends its token with TLS, and kubelets and Prometheus use plain text.
        set(&mut text, "admin.portUnification", true);
    }
    set(&mut text, "admin.serverPort", POD_ADMIN_PORT);
    set(&mut text, "admin.actsTokenFile", format!("{ACTS_DIR}/{TOKEN_KEY}"));
    set(&mut text, SUPER_PASSWORD_FILE, format!("{ADMINISTRATOR_DIR}/{PASSWORD_KEY}"));

    // In a migration, the members first observe the servers of another ensemble.
    for (key, value) in old_servers::settings(ensemble) {
        set(&mut text, &format!("follow.{key}"), value);
    }

    // A member must be able to listen before its own host name resolves.
    set(&mut text, "quorumListenOnAllIPs", true);
    text
}

/// The line for member `id` in the configuration of the ensemble `name`.
pub(crate) fn server_line(name: &str, layout: &Layout, id: MemberId, is_voter: bool) -> String {
    let Address { host, quorum_port, election_port, client_bind, client_port, .. } = layout.address(name, id);
    let role = if is_voter { "participant" } else { "observer" };
    format!("server.{id}={host}:{quorum_port}:{election_port}:{role};{client_bind}:{client_port}")
}

#[cfg(test)]
mod tests {
    use zk_crd::ConfigKey;
    use zk_settings::Preset;

    use super::*;

    const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/operator-defaults.md");

    /// The `zoo.cfg` in the pods of an ensemble with this spec.
    fn in_pods(spec: &str) -> String {
        let text = format!(
            "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: zoo }}, spec: {spec} }}"
        );
        let ensemble: ZkEnsemble = zk_crd::strict::sample(&text).expect("an ensemble");
        pod_settings(
            &Ensemble::from(&ensemble),
            TransitionStage::wanted(&ensemble),
            crate::template::objects::CONFIG_DIR,
        )
    }

    fn table<'a>(lines: impl Iterator<Item = &'a str>) -> String {
        let mut text = "| key | value in pods | the server's own default | `spec.config` may override it |\n|---|---|---|---|\n".to_owned();
        for (key, value) in lines.filter_map(|line| line.split_once('=')) {
            let own = match zk_settings::find(key).map(|(_, key)| key.default) {
                Some(Preset::Value(value)) => format!("`{value}`"),
                Some(Preset::Computed(how)) => how.to_owned(),
                Some(Preset::Nothing) | None => "none".to_owned(),
            };
            let may = if ConfigKey::find(key).is_some() { "yes" } else { "no" };
            let _ = writeln!(text, "| `{key}` | `{value}` | {own} | {may} |");
        }
        text
    }

    /// Fault: the manual had only the defaults of the server, such as a `tickTime` of 3000.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test compares a page of the manual")]
    fn the_manual_has_the_settings_of_pods() {
        let (plain, external) = (in_pods("{}"), in_pods("{ service: { type: LoadBalancer } }"));
        let wanted = format!(
            "\
<!-- Generated by `make generate` from src/plan/template/zoo_cfg.rs. Do not edit. -->
# The operator's defaults for zoo.cfg
On Kubernetes, the operator writes the `zoo.cfg` of the members. Some of its values differ from the defaults of a server that you run yourself, for example `tickTime` and the
automatic purge of old snapshots. This page lists these values. [Server settings](settings.md) has all keys, with the server's own defaults.

To change a value, set its key in `spec.config` of the ZkEnsemble, as a string. The last column of each table says whether the operator allows that.

## Settings of every ensemble
The members of a ZkEnsemble with an empty `spec` get this `zoo.cfg`. Fields such as `spec.tls`, `spec.auth` and `spec.storage.log` add further keys.

{}
## Settings for clients outside of the cluster
If `spec.service` exposes the ensemble outside of the cluster, the operator also sets the following default. Without it, Curator would replace its connection string with the names of
the pods, which a client outside of the cluster cannot resolve.

{}",
            table(plain.lines()),
            table(external.lines().filter(|line| !plain.contains(line)))
        );
        if std::env::var_os("UPDATE_MANUAL").is_some() {
            std::fs::write(PAGE, &wanted).expect("written");
        }
        let page = std::fs::read_to_string(PAGE).unwrap_or_default();
        assert!(page == wanted, "docs/reference/operator-defaults.md is outdated: run `make generate`");
    }
}
