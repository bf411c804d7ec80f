//! The two requests that may lose acknowledged writes: a recovery, and the choice of one member's data when all differ.
//! Each says what is lost, and the user confirms it by typing a name.

use std::fmt::Write as _;
use std::io::{BufRead as _, Write as _};

use anyhow::{Context as _, bail, ensure};
use clap::Parser as _;
use zk_crd::{MemberStatus, RECOVER, Reason, ZkEnsemble, ZkEnsembleStatus};
use zk_plan::status::text::out_of_date;
use zk_plan::{Timestamp, Zxid, out_of_service_command};
use zk_text::Plain;

use super::cli::{Cli, Command, MemberRequest, RecoverArgs, Scope};
use super::cluster::Cluster;
use super::edits::{AnnotationEdit, chooses_data, hint, member, seconds, serves};
use super::incident;
use super::retain::Volumes;
use super::status::read_pods;

/// The explanation that the user has to confirm.
fn warning(ensemble: &ZkEnsemble, survivor: &str) -> anyhow::Result<String> {
    let survivor = member(ensemble, survivor)?;
    ensure!(!serves(ensemble), "{} has a quorum and serves: there is nothing to recover", ensemble.name());
    let name = Plain(&survivor.name);
    let status = ensemble.status.clone().unwrap_or_default();

    // A request for a survivor without data would have no effect, and would replace one that can succeed.
    let with_data = status.members.iter().filter(|other| other.voter && other.zxid.is_some());
    if survivor.zxid.is_none()
        && let Some(newest) = with_data.max_by_key(|other| last_zxid(other))
    {
        let other = Plain(&newest.name);
        let command = format!("{} recover {}", ensemble.plugin(), ensemble.name());
        bail!(
            "{name} shows no data, and {other} has some: wait until {name} answers, or run `{command} {other}`"
        );
    }

    // Only a voter can lead, so the operator would never carry out such a request.
    let observer = status.members.iter().find(|other| !other.voter && other.zxid.is_some());
    if let Some(observer) = observer
        && (!survivor.voter || survivor.zxid.is_none())
    {
        let observer = Plain(&observer.name);
        bail!(
            "{name} is no voter with data. If only the observer {observer} has data, first copy its files to a voter: see \"Only an \
             observer has the data\" in the runbook"
        );
    }

    let mut text = format!("{} goes on from the data of {name}.\n\n", ensemble.name());
    for other in &status.members {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  {}", Plain(&format!("{}  {}", other.name, fate(&status, other))));
    }

    let acknowledged = status.members.iter().filter_map(|other| other.acknowledged.as_ref());
    let committed = status.last_commit.as_ref().map(|commit| &commit.zxid);
    let known = acknowledged.chain(committed).filter_map(|zxid| zxid.parse::<Zxid>().ok()).max();
    let _ = match (last_zxid(survivor), known) {
        (Some(has), Some(known)) if known > has => {
            writeln!(text, "\nThe transactions after {has} are LOST, at least up to {known}.")
        }
        (Some(has), _) => {
            writeln!(text, "\nNo transaction after {has} is known. If the others had any, they are LOST.")
        }
        (None, _) => writeln!(text, "\nWhat {name} does not have is LOST."),
    };
    text += "That also holds if a lost volume comes back later.\n";

    if status.members.iter().any(is_silent_voter) {
        text += "Turn lost nodes off first. If they are only cut off, their members can still take writes, which are LOST too.\n";
        text += "For each node that is off, this saves a wait of 30 s:\n";
        let _ = writeln!(text, "  {}", out_of_service_command("NODE"));
    }

    let stored = status.backup.as_ref().and_then(|backup| backup.last_zxid.as_ref()?.parse::<Zxid>().ok());
    if let Some(stored) = stored.filter(|stored| Some(*stored) > last_zxid(survivor)) {
        let backups = hint(ensemble, "backups");
        let _ = writeln!(
            text,
            "\nThe backups have more: all up to {stored}. To keep that, stop here and restore one: see {backups}."
        );
    }
    Ok(text)
}

fn last_zxid(member: &MemberStatus) -> Option<Zxid> {
    member.zxid.as_ref()?.parse().ok()
}

/// What a member has, and what the recovery does with it.
fn fate(status: &ZkEnsembleStatus, member: &MemberStatus) -> String {
    let has_unusable_data = status.problems.iter().any(|problem| {
        problem.member.as_ref() == Some(&member.name) && problem.because(Reason::DataUnusable)
    });
    match &member.zxid {
        // The request stays valid, and Kubernetes may need a minute to find a node lost.
        None if is_silent_voter(member) => {
            "does not answer: if its volume cannot be mounted or is on a lost node, its PVCs are deleted"
                .to_owned()
        }
        _ if has_unusable_data => {
            let most = member.acknowledged.as_ref().map(|zxid| format!(" up to {zxid}")).unwrap_or_default();
            format!("has corrupt data{most}: its files stay on its volume")
        }
        Some(zxid) => format!("has {zxid}"),
        None if member.role.is_empty() => "does not answer".to_owned(),
        None => "has no data".to_owned(),
    }
}

fn is_silent_voter(member: &MemberStatus) -> bool {
    member.zxid.is_none() && member.role.is_empty() && member.voter
}

/// Asks the user to type the ensemble's name. Then it keeps the volumes that the recovery may replace.
///
/// # Errors
/// The user typed another word, the status is out of date, there is nothing to recover, or the API server refused.
pub(super) async fn prepare(
    cluster: &Cluster,
    ensemble: &ZkEnsemble,
    args: &RecoverArgs,
) -> anyhow::Result<()> {
    // An old status may name the wrong survivor, and no operator would carry out the request.
    let pods = read_pods(cluster, Some(ensemble.name()), false).await;
    if let Some(why) = out_of_date(ensemble, &pods, Timestamp::now()) {
        bail!(
            "the status of {} is out of date, and a recovery needs the operator.\n  {why}",
            ensemble.name()
        );
    }

    let members = ensemble.status.iter().flat_map(|status| &status.members);
    let silent = members.filter(|member| is_silent_voter(member)).map(|member| member.name.as_str());
    let volumes = Volumes::of(cluster, silent).await;
    confirm(ensemble, args, &volumes)?;
    volumes.retain(cluster).await
}

fn confirm(ensemble: &ZkEnsemble, args: &RecoverArgs, volumes: &Volumes) -> anyhow::Result<()> {
    ask(
        ensemble,
        &(warning(ensemble, args.survivor.as_deref().unwrap_or_default())? + &volumes.fate()),
        args.confirm.as_deref(),
    )
}

/// If `lead` chooses the data of a member, lists what differs and asks the user to type the ensemble's name.
///
/// # Errors
/// The user typed another word, or the member cannot lead.
pub(super) async fn confirm_lead(
    cluster: &Cluster,
    scope: &Scope,
    args: &MemberRequest,
    typed: Option<&str>,
) -> anyhow::Result<()> {
    let ensemble = cluster.get(&args.name).await?;
    let Some(chosen) = args.member.as_ref().and_then(|word| member(&ensemble, word).ok()) else {
        return Ok(());
    };
    if !chooses_data(&ensemble, chosen)? {
        return Ok(());
    }
    if scope.output.is_none()
        && let Command::Incident(diff) = Cli::try_parse_from(["kubectl-zk", "diff", &args.name])?.command
        && let Err(error) = incident::run(cluster, scope, &diff).await
    {
        eprintln!("the members cannot be compared: {}", Plain(&format!("{error:#}")));
    }
    let name = Plain(&chosen.name);
    let warning = format!(
        "\nWhat differs from the data of {name} is LOST. The other members keep a copy of theirs in kept-*.\n"
    );
    ask(&ensemble, &warning, typed)
}

/// Prints `warning`, and succeeds if the user types the name of the ensemble, or has `typed` it as an option.
pub(super) fn ask(ensemble: &ZkEnsemble, warning: &str, typed: Option<&str>) -> anyhow::Result<()> {
    eprint!("{warning}");
    let typed = match typed {
        Some(typed) => typed.to_owned(),
        None => {
            eprint!("\nType the name of the ensemble to go on: ");
            std::io::stderr().flush()?;
            let mut line = String::new();
            std::io::stdin()
                .lock()
                .read_line(&mut line)
                .context("the confirmation cannot be read from the terminal: use --confirm")?;
            line
        }
    };
    ensure!(
        typed.trim() == ensemble.name(),
        "{:?} is not {:?}: nothing was changed",
        typed.trim(),
        ensemble.name()
    );
    Ok(())
}

/// The request. It expires, so that it cannot take effect in a later outage.
pub(super) fn edit(
    ensemble: &ZkEnsemble,
    args: &RecoverArgs,
    now: Timestamp,
) -> anyhow::Result<AnnotationEdit> {
    let survivor = member(ensemble, args.survivor.as_deref().unwrap_or_default())?;
    let expiry = now.checked_add(std::time::Duration::from_secs(60 * u64::from(args.minutes)))?;
    let told = format!(
        "the operator recovers {} from {} until {}; see: {} status {} --watch",
        ensemble.name(),
        survivor.name,
        seconds(expiry),
        ensemble.plugin(),
        ensemble.name()
    );
    Ok(AnnotationEdit {
        annotation: RECOVER,
        value: Some(format!("{}@{}", survivor.id, seconds(expiry))),
        told,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(available: &str) -> ZkEnsemble {
        let text = format!(
            "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: zoo }}, spec: {{}}, status: {{
                conditions: [{{ type: Available, status: '{available}', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z }}],
                members: [{{ id: 1, name: zoo-0 }}, {{ id: 2, name: zoo-1, voter: true, zxid: '0x300000007' }}] }} }}"
        );
        zk_crd::strict::sample(&text).expect("an ensemble")
    }

    fn args(typed: &str) -> RecoverArgs {
        RecoverArgs {
            name: "zoo".into(),
            survivor: Some("2".into()),
            cancel: false,
            minutes: 60,
            confirm: Some(typed.into()),
        }
    }

    #[test]
    fn only_the_ensembles_own_name_confirms_it() {
        confirm(&ensemble("False"), &args("zoo\n"), &Volumes::default()).expect("confirmed");
        let error =
            confirm(&ensemble("False"), &args("yes"), &Volumes::default()).expect_err("refused").to_string();
        assert_eq!(error, "\"yes\" is not \"zoo\": nothing was changed");
    }

    #[test]
    fn an_ensemble_that_serves_is_never_recovered() {
        let error =
            confirm(&ensemble("True"), &args("zoo"), &Volumes::default()).expect_err("refused").to_string();
        assert!(error.contains("nothing to recover"), "{error}");
    }

    /// Fault: `recover zoo 1` for zoo-1 replaced the right request, and the outage went on.
    #[test]
    fn a_member_without_data_is_refused_with_the_right_command() {
        let error = warning(&ensemble("False"), "1").expect_err("refused").to_string();
        assert!(error.ends_with("recover zoo zoo-1`"), "{error}");
    }

    /// Fault: both requests were accepted, and then waited for an hour.
    #[test]
    fn an_observer_and_an_empty_voter_beside_it_are_refused() {
        let mut zoo = ensemble("False");
        zoo.status.as_mut().expect("a status").members[1].voter = false;
        for survivor in ["zoo-0", "zoo-1"] {
            let error = warning(&zoo, survivor).expect_err("refused").to_string();
            assert!(error.contains("only the observer zoo-1 has data"), "{error}");
        }
    }

    #[test]
    fn the_request_names_the_survivor_and_expires() {
        let now = "2026-12-17T06:00:00Z".parse().expect("a time");
        let edit = edit(&ensemble("False"), &args("zoo"), now).expect("an edit");
        assert_eq!((edit.annotation, edit.value.as_deref()), (RECOVER, Some("2@2026-12-17T07:00:00Z")));
        let text = warning(&ensemble("False"), "zoo-1").expect("a warning");
        assert!(text.contains("zoo-0  does not answer") && text.contains("zoo-1  has 0x300000007"), "{text}");
    }

    /// Fault: a recovery lost 418 transactions, and did not say that the backup had 415 of them.
    #[test]
    fn the_warning_says_if_the_backups_have_more() {
        for (stored, has_more) in [("0x300000007", false), ("0x300000008", true)] {
            let mut zoo = ensemble("False");
            zoo.status.as_mut().expect("a status").backup.get_or_insert_default().last_zxid =
                Some(stored.into());
            assert_eq!(
                warning(&zoo, "2").expect("a warning").contains(&format!("all up to {stored}")),
                has_more
            );
        }
    }

    #[test]
    fn the_warning_names_the_transactions_that_are_lost() {
        let mut zoo = ensemble("False");
        assert!(warning(&zoo, "2").expect("a warning").contains("No transaction after 0x300000007 is known"));
        let status = zoo.status.as_mut().expect("a status");
        status.last_commit = Some(zk_crd::LastCommit { zxid: "0x300000008".into(), began_ms: None });
        status.members[0].acknowledged = Some("0x30000000a".into());
        let text = warning(&zoo, "2").expect("a warning");
        assert!(text.contains("after 0x300000007 are LOST, at least up to 0x30000000a"), "{text}");
    }
}
