//! The Secrets whose files members read, and the settings of `zoo.cfg` that name those files.
//!
//! Each Secret appears to a member as a directory, and members reload changed certificates and users by themselves. So the name of
//! a Secret counts for the revision, and its content does not.
//!
//! Which Secrets a member needs depends on its stage. TLS between members, its CA and session passwords each change in several
//! rollouts: see [`super::transition`].

use std::collections::BTreeSet;
use std::fmt::Display;

use zk_crd::{
    ACTS_SUFFIX, AuthSpec, ClientAuth, ClientTlsSpec, Login, OldEnsembleSpec, QuorumTlsSpec, ZkEnsemble,
};

use super::transition::{TransitionLevel, TransitionStage};
use crate::layout::{SecretPurpose, pod_secret};
use crate::planner_memory::Ensemble;

/// The files of a Secret of type `kubernetes.io/tls`, as cert-manager writes them.
pub const CERTIFICATE: &str = "tls.crt";
pub const KEY: &str = "tls.key";
pub const AUTHORITY: &str = "ca.crt";
/// The login configuration in the Secret of [`SecretPurpose::Auth`].
pub(crate) const LOGIN: &str = "jaas.conf";
/// Its section with the users.
pub(crate) const USERS_SECTION: &str = "Server";

/// A key of `zoo.cfg` with its value.
pub(crate) type Setting = (String, String);

/// The TLS settings for clients, if the resource has some.
pub(crate) fn client_tls(ensemble: &ZkEnsemble) -> Option<&ClientTlsSpec> {
    ensemble.spec.tls.as_ref()?.client.as_ref()
}

/// Whether the members refuse clients without TLS.
pub(crate) fn requires_tls(ensemble: &ZkEnsemble) -> bool {
    client_tls(ensemble).is_some_and(|tls| !tls.plaintext)
}

/// The TLS settings for members, if the resource has some.
pub(crate) fn quorum_tls(ensemble: &ZkEnsemble) -> Option<&QuorumTlsSpec> {
    ensemble.spec.tls.as_ref()?.quorum.as_ref()
}

/// The Secret with the certificate that members show to clients, if they show one.
#[must_use]
pub fn client_secret(ensemble: &ZkEnsemble) -> Option<String> {
    let named = client_tls(ensemble)?.secret_name.clone();
    Some(named.unwrap_or_else(|| own_secret_name(ensemble.name())))
}

/// The Secret with the operator's certificate and its CA. The name of an ensemble has no dot, so no other ensemble has a Secret of this
/// name.
#[must_use]
pub fn own_secret_name(ensemble: &str) -> String {
    format!("{ensemble}.tls{ACTS_SUFFIX}")
}

/// The settings for clients, if they get the operator's certificate.
pub(crate) fn own_client_tls(ensemble: &ZkEnsemble) -> Option<&ClientTlsSpec> {
    client_tls(ensemble).filter(|tls| tls.secret_name.is_none())
}

/// Whether members need the operator's Secret now, or on the way to what the resource asks for.
pub(crate) fn uses_own_ca(ensemble: &Ensemble) -> bool {
    let rollout = &ensemble.memory.rollout;
    let recent = rollout.completed.iter().chain([&rollout.revision]).map(TransitionStage::of);
    let mut stages = recent.chain([TransitionStage::wanted(ensemble)]);

    let is_recorded =
        recorded_quorum_secret(ensemble).is_some() && recorded_secret_of_user(ensemble).is_none();
    own_client_tls(ensemble).is_some()
        || is_recorded
        || stages.any(|stage| stage.own_ca > TransitionLevel::Off)
}

/// The Secret with the SASL users.
#[must_use]
pub fn users_secret(ensemble: &ZkEnsemble) -> Option<&str> {
    ensemble.spec.auth.as_ref()?.secret_name.as_deref()
}

/// The operator's Secret for session passwords. The name of an ensemble has no dot, so this name cannot be that of the
/// Secret with another ensemble's admin token.
#[must_use]
pub fn session_secret_name(ensemble: &str) -> String {
    format!("{ensemble}.sessions{ACTS_SUFFIX}")
}

/// The key in that Secret with the `sessionSecretFile` of this level.
pub(crate) const fn session_key(level: TransitionLevel) -> &'static str {
    match level {
        TransitionLevel::Off | TransitionLevel::Accepted => "accepted",
        TransitionLevel::Preferred => "preferred",
        TransitionLevel::Required => "required",
    }
}

/// The Secrets that members at `stage` need.
pub(crate) fn needed(ensemble: &Ensemble, stage: TransitionStage) -> Vec<(SecretPurpose, String)> {
    let second_ca = (stage.own_ca == TransitionLevel::Accepted).then(|| own_secret_name(ensemble.name()));
    let sessions = (stage.sessions > TransitionLevel::Off).then(|| session_secret_name(ensemble.name()));
    let secrets = [
        (SecretPurpose::Client, client_secret(ensemble)),
        (SecretPurpose::Quorum, quorum_secret(ensemble, stage)),
        (SecretPurpose::BothAuthorities, second_ca),
        (SecretPurpose::Auth, users_secret(ensemble).map(str::to_owned)),
        (SecretPurpose::Sessions, sessions),
    ];
    secrets.into_iter().filter_map(|(purpose, secret)| Some((purpose, secret?))).collect()
}

/// The Secrets that members need while they observe the old ensemble of a migration.
pub(crate) fn for_migration(ensemble: &ZkEnsemble) -> Vec<(SecretPurpose, &str)> {
    let mut secrets = Vec::new();
    let Some(old) = ensemble.spec.old_ensemble() else { return secrets };

    if let Some(tls) = &old.tls {
        secrets.push((SecretPurpose::OldTls, tls.secret_name.as_str()));
    }
    if let Some(auth) = &old.auth {
        secrets.push((SecretPurpose::OldAuth, auth.secret_name.as_str()));
    }
    secrets
}

/// The settings with which pods connect to the old ensemble.
pub(crate) fn migration_settings(old: &OldEnsembleSpec) -> Vec<Setting> {
    let mut settings = if old.tls.is_some() {
        let directory = pod_secret(SecretPurpose::OldTls);
        quorum_tls_settings(TransitionLevel::Required, &directory, &directory)
    } else {
        vec![setting("sslQuorum", false), setting("portUnification", false)]
    };

    if old.auth.is_some() {
        let directory = pod_secret(SecretPurpose::OldAuth);
        settings.extend([
            setting("quorum.auth.enableSasl", true),
            setting("quorum.auth.learnerRequireSasl", true),
            setting("quorum.auth.serverRequireSasl", true),
            setting("quorum.auth.loginConfig", format!("{directory}/{LOGIN}")),
        ]);
    }
    settings
}

/// The Secret with the certificate for other members and for the admin port, if members have it at `stage`.
pub(crate) fn quorum_secret(ensemble: &Ensemble, stage: TransitionStage) -> Option<String> {
    if stage.tls == TransitionLevel::Off {
        return None;
    }
    let named = named_quorum_secret(ensemble).filter(|_| stage.shows_named_certificate());
    Some(named.map_or_else(|| own_secret_name(ensemble.name()), str::to_owned))
}

/// The Secret with the CAs that verify all members, while members have `stage` or a neighbouring one.
pub(crate) fn quorum_authority_secret(ensemble: &Ensemble, stage: TransitionStage) -> Option<String> {
    if stage.own_ca > TransitionLevel::Off {
        return Some(own_secret_name(ensemble.name()));
    }
    quorum_secret(ensemble, stage)
}

/// `spec.tls.quorum.secretName`.
pub(crate) fn quorum_secret_of_spec(ensemble: &ZkEnsemble) -> Option<&str> {
    quorum_tls(ensemble)?.secret_name.as_deref()
}

/// The user's Secret for TLS between members, whatever the stage. While members leave it, the resource no longer names it, but they
/// still need it. Then the name comes from the last status.
pub(crate) fn named_quorum_secret(ensemble: &Ensemble) -> Option<&str> {
    quorum_secret_of_spec(ensemble).or_else(|| recorded_secret_of_user(ensemble))
}

/// The [recorded Secret](recorded_quorum_secret), unless it is the operator's.
pub(crate) fn recorded_secret_of_user(ensemble: &Ensemble) -> Option<&str> {
    recorded_quorum_secret(ensemble).filter(|secret| !secret.ends_with(ACTS_SUFFIX))
}

/// The Secret for TLS between members that the last status names.
pub(crate) fn recorded_quorum_secret(ensemble: &Ensemble) -> Option<&str> {
    ensemble.memory.quorum_secret.as_deref()
}

/// The Secrets with certificates or users that members need now, or will need on the way to what the resource asks for. A pod does
/// not start while one of its Secrets is missing.
#[must_use]
pub fn secrets_of(ensemble: &Ensemble) -> BTreeSet<String> {
    let mut names = BTreeSet::from_iter(client_secret(ensemble));
    names.extend(uses_own_ca(ensemble).then(|| own_secret_name(ensemble.name())));

    // After the user has named another Secret, members that have yet to restart still need the recorded one.
    let of_user =
        [quorum_secret_of_spec(ensemble), recorded_secret_of_user(ensemble), users_secret(ensemble)];
    names.extend(of_user.into_iter().flatten().map(str::to_owned));

    // The user may delete the Secrets of a migration once the members are an ensemble of their own.
    if !ensemble.has_begun() {
        names.extend(for_migration(ensemble).into_iter().map(|(_, name)| name.to_owned()));
    }
    names
}

/// The message about a missing Secret.
pub(crate) fn missing(secret: &str) -> String {
    format!(
        "there is no Secret {secret}: create it or correct its name, because members that need it cannot start"
    )
}

/// The settings for all Secrets that members at `stage` need. `directory_of` gets the purpose and the name of a Secret, and returns
/// the directory with its files.
///
/// The revisions of all releases hash the result. So for a resource that exists, neither the settings nor their order may change.
pub(crate) fn settings(
    ensemble: &Ensemble,
    stage: TransitionStage,
    directory_of: impl Fn(SecretPurpose, &str) -> String,
) -> Vec<Setting> {
    let mut settings = Vec::new();
    for (purpose, secret) in needed(ensemble, stage) {
        let directory = directory_of(purpose, &secret);
        match purpose {
            SecretPurpose::Client => {
                if let Some(tls) = client_tls(ensemble) {
                    settings.extend(client_tls_settings(tls, &directory));
                }
            }
            SecretPurpose::Quorum => {
                let authorities = if stage.own_ca == TransitionLevel::Accepted {
                    directory_of(SecretPurpose::BothAuthorities, &own_secret_name(ensemble.name()))
                } else {
                    directory.clone()
                };
                settings.extend(quorum_tls_settings(stage.tls, &directory, &authorities));
            }
            SecretPurpose::Sessions => {
                let file = session_key(stage.sessions);
                settings.push(setting("sessionSecretFile", format!("{directory}/{file}")));
            }
            SecretPurpose::Auth => {
                if let Some(auth) = &ensemble.spec.auth {
                    settings.extend(sasl_settings(auth, &directory));
                }
            }
            // The first has its setting with `Quorum`. For the others, see `migration_settings`.
            SecretPurpose::BothAuthorities | SecretPurpose::OldTls | SecretPurpose::OldAuth => {}
        }
    }

    if let Some(auth) = &ensemble.spec.auth
        && auth.secret_name.is_none()
    {
        settings.extend(required_schemes(auth));
    }
    settings
}

fn client_tls_settings(tls: &ClientTlsSpec, directory: &str) -> Vec<Setting> {
    // Clients that read the ensemble's configuration find only the plain port in it, so that port has to accept TLS too.
    let plain_port_mode = if tls.plaintext { "client.portUnification" } else { "client.forceTls" };
    let client_auth = match tls.client_auth() {
        ClientAuth::Need => "need",
        ClientAuth::Want => "want",
        ClientAuth::None => "none",
    };
    let mut settings = vec![
        setting(plain_port_mode, true),
        setting("client.certReload", true),
        setting("ssl.clientAuth", client_auth),
    ];

    let verifies_clients = tls.client_auth() != ClientAuth::None;
    settings.extend(key_store_settings("ssl.", directory, verifies_clients.then_some(directory)));
    settings
}

fn quorum_tls_settings(level: TransitionLevel, directory: &str, authorities: &str) -> Vec<Setting> {
    let dials_with_tls = level >= TransitionLevel::Preferred;
    let accepts_plain_text = level < TransitionLevel::Required;
    let mut settings = vec![
        setting("sslQuorum", dials_with_tls),
        setting("portUnification", accepts_plain_text),
        setting("sslQuorumReloadCertFiles", true),
        // A certificate of the same authority does not by itself make a server a member.
        setting("ssl.quorum.hostnameVerification", true),
    ];
    settings.extend(key_store_settings("ssl.quorum.", directory, Some(authorities)));
    settings
}

/// The settings that name the PEM files in `directory`. Only a port that verifies the other side needs `authorities`, the directory with
/// its trust store.
fn key_store_settings(prefix: &str, directory: &str, authorities: Option<&str>) -> Vec<Setting> {
    let mut settings = vec![
        setting(format!("{prefix}keyStore.location"), format!("{directory}/{CERTIFICATE}")),
        setting(format!("{prefix}keyStore.keyLocation"), format!("{directory}/{KEY}")),
    ];
    if let Some(authorities) = authorities {
        settings.push(setting(format!("{prefix}trustStore.location"), format!("{authorities}/{AUTHORITY}")));
    }

    settings.push(setting(format!("{prefix}keyStore.type"), "PEM"));
    if authorities.is_some() {
        settings.push(setting(format!("{prefix}trustStore.type"), "PEM"));
    }
    settings
}

fn sasl_settings(auth: &AuthSpec, directory: &str) -> Vec<Setting> {
    let accepts_other_logins = !auth.also_accept.is_empty();
    let mut settings = vec![
        setting("authProvider.sasl", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"),
        setting("java.security.auth.login.config", format!("{directory}/{LOGIN}")),
        // `Server` is the default. But a section that is named explicitly must exist, so a file without users stops the
        // rollout at the first member.
        setting("sasl.serverconfig", USERS_SECTION),
        setting("sessionRequireClientSASLAuth", auth.required && !accepts_other_logins),
    ];

    // `sessionRequireClientSASLAuth` admits only SASL. `enforce.auth` takes a list of schemes, of which a client needs one.
    if accepts_other_logins {
        settings.extend(required_schemes(auth));
    }
    settings
}

fn required_schemes(auth: &AuthSpec) -> [Setting; 2] {
    let schemes = [
        auth.secret_name.is_some().then_some("sasl"),
        auth.accepts(Login::ZkNode).then_some("chroot"),
        auth.accepts(Login::Certificate).then_some("x509"),
    ];
    let schemes: Vec<&str> = schemes.into_iter().flatten().collect();
    [setting("enforce.auth.enabled", true), setting("enforce.auth.schemes", schemes.join(","))]
}

fn setting(key: impl Into<String>, value: impl Display) -> Setting {
    (key.into(), value.to_string())
}
