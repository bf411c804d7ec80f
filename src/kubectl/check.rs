//! `kubectl zk check`: runs `zk-server check` in the pod of a member.

use std::ffi::OsString;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, bail, ensure};
use futures::future::join_all;
use zk_crd::{MemberState, MemberStatus, ZkEnsemble};
use zk_plan::template::objects::CONTAINER;
use zk_plan::{MemoryStatus, POD_ADMIN_PORT, ServerStatus, pod_directories};
use zk_text::Plain;

use super::cli::{OutputFormat, Scope};
use super::cluster::Cluster;
use super::{edits, forward};

/// Keys of `spec.config` that change how files are read.
const PROPERTIES: [&str; 2] = ["emulate353TTLNodes", "extendedTypesEnabled"];
/// Bytes that the server and the checker need without any data.
const PROGRAM_BYTES: u64 = 32 << 20;
/// The part of the limit that must stay free for the member's buffers: one of this many.
const BUFFERS_SHARE: u64 = 3;

/// Checks the data of a member. Returns the exit code of the checker.
///
/// # Errors
/// There is no such member, the check does not fit into its memory, or kubectl cannot be run.
pub(super) async fn run(
    cluster: &Cluster,
    scope: &Scope,
    name: &str,
    member: &str,
) -> anyhow::Result<ExitCode> {
    let ensemble = cluster.get(name).await?;
    let member = edits::member(&ensemble, member)?;
    let pod = &member.name;
    let members = ensemble.status.iter().flat_map(|status| &status.members);
    let answers =
        join_all(members.map(async |row| (row.name.as_str(), memory(cluster, scope, &row.name).await)));
    ensure_room(member, &answers.await)?;
    let status = Command::new("kubectl")
        .args(scope.flags(cluster.namespace()))
        .args(words(&ensemble, pod, scope.output))
        .status()
        .context("kubectl cannot be run")?;
    if let Some(verdict) = verdict(&ensemble, member) {
        eprintln!("error: {}", Plain(&verdict));
        return Ok(ExitCode::FAILURE);
    }
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Intact files can have wrong data, which only a comparison with other members shows.
fn verdict(ensemble: &ZkEnsemble, member: &MemberStatus) -> Option<String> {
    let is_suspect =
        [MemberState::Divergent, MemberState::InDoubt].iter().any(|state| member.state == *state);
    let diff = format!("{} diff {}", ensemble.plugin(), ensemble.name());
    is_suspect.then(|| {
        format!("the status calls {} {}: `{diff}` lists the znodes that differ", member.name, member.state)
    })
}

/// The kubectl command line. kubectl exists, because it runs this program, and it can reach the pods of each cluster.
fn words(ensemble: &ZkEnsemble, pod: &str, output: Option<OutputFormat>) -> Vec<OsString> {
    let (data, log) = pod_directories(ensemble);
    let mut words = ["exec", pod, "--container", CONTAINER, "--", "zk-server", "check", data]
        .map(OsString::from)
        .to_vec();
    words.extend(log.map(|log| format!("--log-dir={log}").into()));
    let set = PROPERTIES.iter().filter_map(|key| ensemble.spec.config.get_key_value(*key));
    words.extend(set.map(|(key, value)| format!("-Dzookeeper.{key}={value}").into()));
    words.extend(output.map(|OutputFormat::Json| "--json".into()));
    words
}

/// Refuses a check that could get the member killed: the checker's tree counts against the limit of the member's container.
fn ensure_room(member: &MemberStatus, answers: &[(&str, MemoryAnswer)]) -> anyhow::Result<()> {
    let pod = &member.name;
    let known: Vec<(&str, MemoryStatus)> =
        answers.iter().filter_map(|(name, answer)| Some((*name, *answer.as_ref().ok()?))).collect();
    // A member that cannot load its files has no tree, and the checker may still build one from them.
    let Some(largest) = known.iter().map(|(_, memory)| *memory).max_by_key(|memory| memory.data_bytes) else {
        // Only a member that has joined has something to lose.
        if let Some((_, Err(error))) = answers.iter().find(|(name, _)| name == pod && member.joined) {
            bail!(
                "the check could get {pod} killed, and no member tells how much memory is free: {error:#}. Ask for the RBAC permission for pods/portforward, or first run `kubectl zk fence` for it"
            );
        }
        eprintln!(
            "warning: no member reports its memory, and the check needs as much again as {} uses",
            Plain(pod)
        );
        return Ok(());
    };
    // A member that does not answer may be loading the same tree.
    let own = known.iter().find(|(name, _)| *name == pod).map_or(largest, |(_, memory)| *memory);
    // The count of a tree is an estimate, so each gets an eighth more.
    let trees = own.data_bytes.saturating_add(largest.data_bytes);
    let needed = trees.saturating_add(trees / 8).saturating_add(PROGRAM_BYTES);
    let limit = needed.saturating_add(needed / (BUFFERS_SHARE - 1));
    ensure!(
        limit <= own.limit_bytes,
        "the check could get {} killed, because it builds a second copy of the data in the member's container. That needs a memory \
         limit of {} MiB, and the member has {} MiB: raise limits.memory in spec.resources, or run `zk-server check` on a copy of the files",
        Plain(pod),
        limit.div_ceil(1 << 20),
        own.limit_bytes >> 20
    );
    Ok(())
}

type MemoryAnswer = anyhow::Result<MemoryStatus>;

async fn memory(cluster: &Cluster, scope: &Scope, pod: &str) -> MemoryAnswer {
    let answer = forward::read(cluster, scope, pod, POD_ADMIN_PORT, zk_probe::PATH).await?;
    Ok(serde_json::from_str::<ServerStatus>(&answer)?.memory)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(spec: &str) -> ZkEnsemble {
        let text = format!(
            "{{ metadata: {{}}, spec: {spec}, status: {{ members: [{{ name: zoo-0 }}, {{ name: zoo-1 }}] }} }}"
        );
        zk_crd::strict::sample(&text).expect("an ensemble")
    }

    /// Fault: with a separate volume for logs, the check read no log and found no problem.
    #[test]
    fn the_checker_reads_the_files_as_the_member_does() {
        let line = |spec, output| words(&ensemble(spec), "zoo-1", output).join(" ".as_ref());
        let start = "exec zoo-1 --container zookeeper -- zk-server check /var/lib/zookeeper/data";
        assert_eq!(line("{}", Some(OutputFormat::Json)), *format!("{start} --json"));
        assert_eq!(
            line("{ storage: { log: { size: 1Gi } }, config: { emulate353TTLNodes: 'true' } }", None),
            *format!("{start} --log-dir=/var/lib/zookeeper-log/log -Dzookeeper.emulate353TTLNodes=true")
        );
    }

    /// Fault: the check of an idle member with wrong data ended with "no problem" and exit code 0.
    #[test]
    fn the_verdict_of_the_operator_counts_too() {
        let said = |state: MemberState| {
            verdict(
                &ensemble("{}"),
                &MemberStatus {
                    name: "zoo-1".into(),
                    state: state.to_string().into(),
                    ..MemberStatus::default()
                },
            )
        };
        assert_eq!(said(MemberState::InSync), None);
        assert!(
            said(MemberState::Divergent)
                .is_some_and(|text| text.starts_with("the status calls zoo-1 divergent: `"))
        );
    }

    /// The refusal to check `zoo-0`, if the members have a limit of 256 MiB and report this many MiB of data.
    fn refusal(data: [Option<u64>; 2]) -> Option<String> {
        let [own, other] = data.map(|data| {
            let data = data.ok_or_else(|| anyhow::anyhow!("no answer"))?;
            Ok(MemoryStatus { limit_bytes: 256 << 20, data_bytes: data << 20, ..MemoryStatus::default() })
        });
        ensure_room(&first(true), &[("zoo-0", own), ("zoo-1", other)]).err().map(|error| error.to_string())
    }

    fn first(joined: bool) -> MemberStatus {
        MemberStatus { name: "zoo-0".into(), joined, ..MemberStatus::default() }
    }

    /// Fault: if the plugin could not reach the members, the check ran without its guard beside one that served.
    #[test]
    fn a_member_that_serves_is_not_checked_without_its_memory() {
        let answers = [("zoo-0", Err(anyhow::anyhow!("forbidden")))];
        let why = ensure_room(&first(true), &answers).expect_err("a refusal").to_string();
        assert!(why.contains("no member tells how much memory is free: forbidden"), "{why}");
        assert!(ensure_room(&first(false), &answers).is_ok());
    }

    #[test]
    fn a_check_that_does_not_fit_beside_the_member_is_refused() {
        for fits in [[Some(60), Some(60)], [Some(0), Some(120)]] {
            assert_eq!(refusal(fits), None, "{fits:?}");
        }
        for too_large in [[Some(80), Some(80)], [None, Some(80)], [Some(0), Some(160)]] {
            let why = refusal(too_large).expect("a refusal");
            assert!(
                why.contains(
                    "limit of 318 MiB, and the member has 256 MiB: raise limits.memory in spec.resources"
                ),
                "{why}"
            );
        }
    }
}
