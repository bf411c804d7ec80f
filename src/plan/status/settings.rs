//! Checks for settings that have no effect. They are reported in a condition and not refused, because the API server has accepted
//! such resources before.

use zk_crd::{ClientAuth, Login, Reason, ZkEnsembleSpec};

use super::finding::Fault;
use crate::observation::view::EnsembleView;

/// The keys of `spec.config` that the rest of the spec defeats.
pub(super) fn conflicts(spec: &ZkEnsembleSpec) -> Option<Fault> {
    let conflicts: Vec<String> = spec
        .config
        .iter()
        .filter_map(|(key, value)| {
            Some(format!("{key} has no effect {}", why_ineffective(spec, key, value)?))
        })
        .collect();
    if conflicts.is_empty() {
        return None;
    }
    Some(Fault::new(Reason::SettingsConflict, conflicts.join("; ")))
}

/// The end of the sentence "KEY has no effect", or None if no rule here finds a conflict.
fn why_ineffective(spec: &ZkEnsembleSpec, key: &str, value: &str) -> Option<&'static str> {
    let is_on = value == "true";
    let requires_login = spec.auth.as_ref().is_some_and(|auth| auth.required);
    let client_tls = spec.tls.as_ref().and_then(|tls| tls.client.as_ref());
    let has_quorum_tls = spec.tls.as_ref().and_then(|tls| tls.quorum.as_ref()?.enabled) != Some(false);
    let has_sasl = spec.auth.as_ref().is_some_and(|auth| auth.secret_name.is_some());
    let checks_certificates = client_tls.is_some_and(|tls| tls.client_auth() != ClientAuth::None);

    // A client needs a login with one of these schemes. `chroot` stands for the valid password of a `ZkNode`, and
    // `alsoAccept: [ZkNode]` adds it. Any password is a login of the scheme `digest`, and each client has one of the scheme `ip`.
    // With `spec.auth.required`, the operator chooses the schemes, so `digest` or `ip` in the user's list admits nobody.
    // `accepts_chroots` makes no such exception: `chroot` in that list always counts.
    let schemes = spec.config.get("enforce.auth.schemes").map_or("", String::as_str);
    let accepts_chroots =
        schemes.contains("chroot") || spec.auth.as_ref().is_some_and(|auth| auth.accepts(Login::ZkNode));
    let accepts_any_password = !requires_login && (schemes.contains("digest") || schemes.contains("ip"));

    if key.starts_with("ssl.quorum.") {
        return (!has_quorum_tls).then_some("while spec.tls.quorum.enabled is false");
    }
    if key.starts_with("ssl.") {
        return client_tls.is_none().then_some("without spec.tls.client");
    }
    match key {
        // `required` sets `sessionRequireClientSASLAuth`, which overrides this key. Beside `alsoAccept`, the key is refused.
        "enforce.auth.enabled" if requires_login && is_on => {
            Some("beside spec.auth.required: use spec.auth.alsoAccept")
        }
        // This super user logs in with `digest`, which does not meet the requirement. `superUser` names a SASL user.
        "DigestAuthenticationProvider.superDigest" if requires_login => Some(
            "unless the client also authenticates in another way, because of spec.auth.required: use the administrator",
        ),
        // While `sasl` is among the required schemes, the server ends the connection after a failed SASL login anyway.
        "allowSaslFailedClients" if requires_login && is_on => Some("beside spec.auth.required"),
        // This key confines only a client that has logged in with the password of a chroot. So the server must demand that
        // password, and must not admit a client with a wrong one.
        "enforceChroots" if is_on && !accepts_chroots => Some("without ZkNode in spec.auth.alsoAccept"),
        "enforceChroots" if is_on && accepts_any_password => {
            Some("for a wrong password, while enforce.auth.schemes has digest or ip")
        }
        // Both keys are about SASL users, and only their Secret turns SASL on.
        "superUser" | "letAnySaslUserDoX" if !has_sasl => Some("without spec.auth.secretName"),
        // This key names the subject of a client certificate, so members must ask clients for one.
        "X509AuthenticationProvider.superUser" if !checks_certificates => {
            Some("without spec.tls.client with the clientAuth Want or Need")
        }
        _ => None,
    }
}

/// Why a member does not announce the feature flags by which ClickHouse finds the extensions of ClickHouse Keeper.
pub(super) fn keeper_flags(view: &EnsembleView<'_>) -> Option<Fault> {
    let why = view.all().find_map(|member| member.server_status()?.keeper_flags_off.as_ref())?;
    Some(Fault::new(Reason::FlagsOff, format!("ClickHouse gets no extensions, because {why}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_that_the_spec_defeats_is_named() {
        let found =
            |spec| conflicts(&serde_json::from_value(spec).expect("a spec")).map(|fault| fault.message);
        let config = json!({ "superUser": "admin", "enforce.auth.enabled": "true", "ssl.crl": "true" });
        assert_eq!(
            found(json!({ "config": config })).as_deref(),
            Some(
                "ssl.crl has no effect without spec.tls.client; superUser has no effect without spec.auth.secretName"
            )
        );
        let spec = |required| json!({ "config": config, "auth": { "secretName": "a", "required": required }, "tls": { "client": { "secretName": "b" } } });
        assert_eq!(found(spec(false)), None);
        assert!(
            found(spec(true))
                .is_some_and(|text| text.starts_with("enforce.auth.enabled has no effect beside"))
        );
    }
}
