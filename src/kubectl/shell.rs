//! `kubectl zk cli`: runs `zk-cli` in the pod of a ready member.

use std::io::{BufRead as _, BufReader, IsTerminal as _, Write as _, stdin, stdout};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context as _, bail};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use zk_crd::{ClientAuth, MemberState, ZkEnsemble};
use zk_plan::template::objects::CONTAINER;
use zk_plan::{ADMINISTRATOR_DIR, PASSWORD_KEY, Role, SUPER_PASSWORD_FILE};
use zk_text::Lines;

use super::cli::Scope;
use super::cluster::Cluster;
use super::edits::hint;

/// Where a pod has the Secret of `spec.tls.client`.
const TLS_DIR: &str = "/etc/zookeeper-tls-client";

/// Returns the exit code of `zk-cli`.
pub(super) async fn run(
    cluster: &Cluster,
    scope: &Scope,
    name: &str,
    words: &[String],
) -> anyhow::Result<ExitCode> {
    let ensemble = cluster.get(name).await?;
    let pod = ready_member(cluster, &ensemble).await?;
    let has_tty = stdin().is_terminal() && stdout().is_terminal();
    // A single command leaves the input to the script around it.
    let reads = has_tty || words.first().is_none_or(|word| word.starts_with('-'));
    // Without a terminal in the pod, zk-cli prints the data of nodes unescaped.
    let escapes = stdout().is_terminal() && !has_tty;
    let mut kubectl = Command::new("kubectl")
        .args(scope.flags(cluster.namespace()))
        .args(["exec", &pod.name_any(), "--container", CONTAINER])
        .args([format!("--stdin={reads}"), format!("--tty={has_tty}")])
        .args(["--", "zk-cli", "-server", "localhost:2181"])
        .args(tls_flags(&ensemble))
        // `zk-cli` takes the administrator's password from the member's own file, so it stays in the pod.
        .arg(format!("-Dzookeeper.{SUPER_PASSWORD_FILE}={ADMINISTRATOR_DIR}/{PASSWORD_KEY}"))
        .args(scope.output.map(|_| "--output=json"))
        .args(words)
        .stdout(if escapes { Stdio::piped() } else { Stdio::inherit() })
        .spawn()
        .context("kubectl cannot be run")?;
    for line in kubectl.stdout.take().into_iter().flat_map(|output| BufReader::new(output).split(b'\n')) {
        writeln!(stdout(), "{}", Lines(&String::from_utf8_lossy(&line?)))?;
    }
    let code = kubectl.wait()?.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// The leader comes last, because `zk-cli` uses the processor and the memory of the member's container.
async fn ready_member(cluster: &Cluster, ensemble: &ZkEnsemble) -> anyhow::Result<Pod> {
    let members = ensemble.status.iter().flat_map(|status| &status.members);
    let mut members: Vec<_> = members.filter(|member| member.state != MemberState::Divergent).collect();
    members.sort_by_key(|member| (!member.joined, member.role == Role::Leader));
    for member in members {
        // The status is old while the operator is down.
        let pod = cluster.api::<Pod>().get_opt(&member.name).await.context("this command reads the pods")?;
        let Some(pod) = pod else { continue };
        let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        if conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True") {
            return Ok(pod);
        }
    }
    bail!("no member of {} is ready: see {}", ensemble.name(), hint(ensemble, "status"))
}

/// The properties for a port that takes only TLS. If it needs a certificate, `zk-cli` shows that of the member.
fn tls_flags(ensemble: &ZkEnsemble) -> Vec<String> {
    let client = ensemble.spec.tls.as_ref().and_then(|tls| tls.client.as_ref());
    let Some(client) = client.filter(|client| !client.plaintext) else { return Vec::new() };
    // The certificate is not for `localhost`, and the connection does not leave the pod.
    let mut properties = vec!["client.secure=true".to_owned(), "ssl.hostnameVerification=false".to_owned()];
    properties
        .extend([format!("ssl.trustStore.location={TLS_DIR}/ca.crt"), "ssl.trustStore.type=PEM".to_owned()]);
    if client.client_auth() == ClientAuth::Need {
        properties.extend([
            format!("ssl.keyStore.location={TLS_DIR}/tls.crt"),
            format!("ssl.keyStore.keyLocation={TLS_DIR}/tls.key"),
            "ssl.keyStore.type=PEM".to_owned(),
        ]);
    }
    properties.iter().map(|property| format!("-Dzookeeper.{property}")).collect()
}
