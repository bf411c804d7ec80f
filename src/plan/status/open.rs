//! Names what is not protected. None of it is a problem, because a user may want it so.

use zk_crd::{ClientAuth, NextCommand, ZkEnsemble};

use crate::layout::Layout;
use crate::reconcilers::context::ReconcileContext;
use crate::template::access::{Access, AccessLimit, strict};
use crate::template::objects::is_called_by_old_servers;
use crate::template::secrets::{client_tls, requires_tls};
use crate::template::transition::{TransitionLevel, TransitionStage};

const CLOSING_PATCH: &str = r#"{"spec":{"networkPolicy":{"mode":"Strict"}}}"#;

/// What is open, each in a few words, from the network inwards.
pub(super) fn list(context: &ReconcileContext<'_>, access: &Access) -> Vec<String> {
    let ReconcileContext { ensemble, observed, .. } = *context;
    let mut open = if has_network(context) { open_ports(context, access) } else { Vec::new() };

    if !requires_authentication(ensemble) {
        open.push("clients without authentication".to_owned());
    }
    if !requires_tls(ensemble) {
        open.push("clients without TLS".to_owned());
    }

    // These two take several rollouts, and protect only when the last member requires them.
    let running = observed.members.values().map(|member| TransitionStage::of(&member.revision));
    let stages: Vec<TransitionStage> = running.chain([TransitionStage::wanted(ensemble)]).collect();
    if stages.iter().any(|stage| stage.tls != TransitionLevel::Required) {
        open.push("members without TLS".to_owned());
    }
    if gives_guessable_passwords(context) {
        open.push("guessable session passwords".to_owned());
    }
    open
}

/// Whether a member gives new sessions the passwords of Java ZooKeeper, or accepts those for them.
fn gives_guessable_passwords(context: &ReconcileContext<'_>) -> bool {
    let mut answers = context.observed.members.values().filter_map(|member| member.server_status.as_ref());
    // A member with a new disk gets the secret before it serves.
    answers.any(|server_status| server_status.synced && !server_status.secret_session_passwords)
}

/// Members on one machine listen only on its loopback address.
fn has_network(context: &ReconcileContext<'_>) -> bool {
    matches!(context.observed.layout, Layout::Cluster { .. })
}

fn open_ports(context: &ReconcileContext<'_>, access: &Access) -> Vec<String> {
    if let AccessLimit::LeftTo(rival) = &access.limit {
        return vec![format!("what the NetworkPolicy {rival} admits")];
    }
    // The policy is also missing if the cluster refuses it, or if the ensemble was paused before it got one.
    if access.limit == AccessLimit::Disabled || !context.observed.network.policies.has_own {
        return vec!["all ports to any address".to_owned()];
    }

    let mut open = Vec::new();
    if admits_all_clients(&access.limit) {
        open.push("client ports to any address".to_owned());
    }
    if is_called_by_old_servers(context.ensemble) {
        open.push("election port to any address".to_owned());
    }
    open
}

/// Whether each client has to show a password or a certificate.
fn requires_authentication(ensemble: &ZkEnsemble) -> bool {
    let spec = &ensemble.spec;
    let by_field = spec.auth.as_ref().is_some_and(|auth| auth.required);
    let by_setting = spec.config.get("enforce.auth.enabled").is_some_and(|value| value == "true");
    let needs_certificate = client_tls(ensemble).is_some_and(|tls| tls.client_auth() == ClientAuth::Need);
    let by_certificate = requires_tls(ensemble) && needs_certificate;
    by_field || by_setting || by_certificate
}

fn admits_all_clients(limit: &AccessLimit) -> bool {
    matches!(limit, AccessLimit::QuorumOnly | AccessLimit::Strict(None))
}

/// The patch that closes the client ports. None if the user has chosen a mode, or if the patch would not close them.
pub(super) fn close_command(context: &ReconcileContext<'_>, access: &Access) -> Option<NextCommand> {
    let ensemble = context.ensemble;
    let has_chosen = ensemble.spec.network_policy.mode.is_some();
    let would_close = admits_all_clients(&access.limit) && !admits_all_clients(&strict(ensemble));
    if has_chosen || !would_close || !has_network(context) {
        return None;
    }

    let has_list = !ensemble.spec.network_policy.clients.is_empty();
    let admitted = if has_list { "spec.networkPolicy.clients" } else { "this namespace" };
    let (kubectl, name) = (ensemble.in_namespace("kubectl"), ensemble.name());
    Some(NextCommand {
        purpose: format!("To admit clients only from {admitted} and from spec.tenants"),
        command: format!("{kubectl} patch zke {name} --type=merge -p '{CLOSING_PATCH}'"),
    })
}
