//! Recovery of a lost majority. Only this request may lose acknowledged writes, so the user has to confirm it by typing
//! a name.

use std::fmt::Write as _;
use std::io::{BufRead as _, Write as _};

use anyhow::{Context as _, ensure};
use zk_crd::{ConditionType, RECOVER, ZkEnsemble};
use zk_plain::Plain;
use zk_plan::Timestamp;

use super::cli::RecoverArgs;
use super::edits::{Edit, member, seconds};

/// The explanation that the user has to confirm.
fn warning(ensemble: &ZkEnsemble, survivor: &str) -> anyhow::Result<String> {
    let survivor = member(ensemble, survivor)?;
    let serves = ensemble.status.as_ref().is_some_and(|status| status.is_true(ConditionType::Available));
    ensure!(!serves, "{} has a quorum and serves: there is nothing to recover", ensemble.name());
    let name = Plain(&survivor.name);
    let mut text = format!("{} goes on from the data of {name}.\n\n", ensemble.name());
    for other in ensemble.status.iter().flat_map(|status| &status.members) {
        let has =
            other.zxid.as_deref().map_or_else(|| "does not answer".to_owned(), |zxid| format!("has {zxid}"));
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  {}", Plain(&format!("{}  {has}", other.name)));
    }
    let _ = write!(
        text,
        "\nWhat was written and {name} does not have is LOST, also if a lost volume comes back later.\n"
    );
    Ok(text)
}

/// Asks the user to type the ensemble's name.
///
/// # Errors
/// The user typed another word, or there is nothing to recover.
pub(super) fn confirm(ensemble: &ZkEnsemble, args: &RecoverArgs) -> anyhow::Result<()> {
    let warning = warning(ensemble, &args.survivor)?;
    let typed = match &args.confirm {
        Some(typed) => typed.clone(),
        None => {
            eprint!("{warning}\nType the name of the ensemble to go on: ");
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
        "{:?} is not {:?}: nothing was asked",
        typed.trim(),
        ensemble.name()
    );
    Ok(())
}

/// The request. It expires, so that it cannot take effect in a later outage.
pub(super) fn edit(ensemble: &ZkEnsemble, args: &RecoverArgs, now: Timestamp) -> anyhow::Result<Edit> {
    let survivor = member(ensemble, &args.survivor)?;
    let expiry = now.checked_add(std::time::Duration::from_secs(60 * u64::from(args.minutes)))?;
    let told = format!(
        "the operator recovers {} from {} until {}; see: kubectl zk status {} --watch",
        ensemble.name(),
        survivor.name,
        seconds(expiry),
        ensemble.name()
    );
    Ok(Edit { annotation: RECOVER, value: Some(format!("{}@{}", survivor.id, seconds(expiry))), told })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(available: &str) -> ZkEnsemble {
        let text = format!(
            "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: zoo }}, spec: {{}}, status: {{
                conditions: [{{ type: Available, status: '{available}', reason: R, message: '', lastTransitionTime: 2026-01-01T00:00:00Z }}],
                members: [{{ id: 1, name: zoo-0 }}, {{ id: 2, name: zoo-1, zxid: '0x300000007' }}] }} }}"
        );
        zk_crd::strict::sample(&text).expect("an ensemble")
    }

    fn args(typed: &str) -> RecoverArgs {
        RecoverArgs { name: "zoo".into(), survivor: "2".into(), minutes: 60, confirm: Some(typed.into()) }
    }

    #[test]
    fn only_the_ensembles_own_name_confirms_it() {
        confirm(&ensemble("False"), &args("zoo\n")).expect("confirmed");
        let error = confirm(&ensemble("False"), &args("yes")).expect_err("refused").to_string();
        assert_eq!(error, "\"yes\" is not \"zoo\": nothing was asked");
    }

    #[test]
    fn an_ensemble_that_serves_is_never_recovered() {
        let error = confirm(&ensemble("True"), &args("zoo")).expect_err("refused").to_string();
        assert!(error.contains("nothing to recover"), "{error}");
    }

    #[test]
    fn the_request_names_the_survivor_and_expires() {
        let now = "2026-12-17T06:00:00Z".parse().expect("a time");
        let edit = edit(&ensemble("False"), &args("zoo"), now).expect("an edit");
        assert_eq!((edit.annotation, edit.value.as_deref()), (RECOVER, Some("2@2026-12-17T07:00:00Z")));
        let text = warning(&ensemble("False"), "zoo-1").expect("a warning");
        assert!(text.contains("zoo-0  does not answer") && text.contains("zoo-1  has 0x300000007"), "{text}");
    }
}
