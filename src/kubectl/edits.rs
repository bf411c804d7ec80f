//! Requests as annotations: the value that each command writes, and the cases that it refuses.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail, ensure};
use zk_crd::{
    ACKNOWLEDGE, APPROVE, ConditionType, FENCE, LEAD, MOVE, MemberState, MemberStatus, PAUSE, PROMOTE, Phase,
    REPLACE, RESTARTED_AT, RESYNC, RequestState, ZkEnsemble,
};
use zk_plan::Timestamp;

/// A change of one annotation.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AnnotationEdit {
    pub(super) annotation: &'static str,
    /// The new value. None removes the annotation.
    pub(super) value: Option<String>,
    /// The message for the user about the effect.
    pub(super) told: String,
}

/// A command of this plugin for the ensemble, as the user can paste it.
pub(super) fn hint(ensemble: &ZkEnsemble, verb: &str) -> String {
    format!("`{} {verb} {}`", ensemble.plugin(), ensemble.name())
}

/// The member that `word` names by its id or its pod.
pub(super) fn member<'a>(ensemble: &'a ZkEnsemble, word: &str) -> anyhow::Result<&'a MemberStatus> {
    let members = ensemble.status.as_ref().map(|status| status.members.as_slice()).unwrap_or_default();
    ensure!(
        !members.is_empty(),
        "the status of {} lists no members yet: wait until the operator has looked at it",
        ensemble.name()
    );
    let found = members.iter().find(|member| member.name == word || member.id.to_string() == word);
    found.with_context(|| {
        let known: Vec<String> =
            members.iter().map(|member| format!("{} ({})", member.id, member.name)).collect();
        format!("{} has no member {word}, but {}", ensemble.name(), known.join(", "))
    })
}

/// As [`member`], for a request that needs another member to serve meanwhile, or to have the data.
fn dispensable_member<'a>(ensemble: &'a ZkEnsemble, word: &str) -> anyhow::Result<&'a MemberStatus> {
    let member = member(ensemble, word)?;
    ensure!(
        !member.voter || ensemble.spec.replicas > 1,
        "{} is the only voter: no other member has its data",
        member.name
    );
    Ok(member)
}

/// The pod of the member `id`, which may no longer exist.
fn name_of(ensemble: &ZkEnsemble, id: &impl ToString) -> String {
    let id = id.to_string();
    member(ensemble, &id).map_or_else(|_| format!("member {id}"), |row| row.name.clone())
}

/// Restarts all members.
pub(super) fn restart(now: Timestamp) -> AnnotationEdit {
    let told = "every member is restarted in turn, the leader last".to_owned();
    AnnotationEdit { annotation: RESTARTED_AT, value: Some(seconds(now)), told }
}

/// Stops the operator's steps, or allows them again.
pub(super) fn pause(ensemble: &ZkEnsemble, on: bool) -> AnnotationEdit {
    let told = if on {
        format!(
            "the operator takes no steps, and ends no password of a ZkNode, until you run {}",
            hint(ensemble, "resume")
        )
    } else {
        "the operator continues".to_owned()
    };
    AnnotationEdit { annotation: PAUSE, value: on.then(|| "true".to_owned()), told }
}

/// Allows a supervised rollout to restart the leader.
pub(super) fn approve(ensemble: &ZkEnsemble) -> anyhow::Result<AnnotationEdit> {
    let rollout = ensemble.status.as_ref().map(|status| &status.rollout);
    let waiting = rollout.filter(|rollout| rollout.phase == Phase::AwaitingApproval);
    let revision =
        waiting.with_context(|| format!("no rollout of {} waits for it", ensemble.name()))?.revision.clone();
    let told = format!("the leader may be brought to revision {revision}");
    Ok(AnnotationEdit { annotation: APPROVE, value: Some(revision), told })
}

/// Ends the report of the present loss of writes, and of no later one.
pub(super) fn acknowledge(ensemble: &ZkEnsemble) -> anyhow::Result<AnnotationEdit> {
    let lost = ensemble.status.as_ref().and_then(|status| status.lost_writes.clone());
    let lost = lost.with_context(|| format!("the status of {} reports no lost writes", ensemble.name()))?;
    let told =
        format!("you have acknowledged the loss of the writes from {} to {}", lost.found, lost.committed);
    Ok(AnnotationEdit { annotation: ACKNOWLEDGE, value: Some(lost.committed), told })
}

/// Asks for the end of a migration, or withdraws that request.
pub(super) fn promote(ensemble: &ZkEnsemble, cancel: bool) -> anyhow::Result<AnnotationEdit> {
    ensure!(ensemble.spec.old_ensemble().is_some(), "it has no spec.bootstrap.ensemble");
    ensure!(!ensemble.has_begun(), "it has taken over already");
    let told = if cancel {
        ensure!(
            ensemble.spec.bootstrap.as_ref().is_none_or(|spec| !spec.promote),
            "set spec.bootstrap.promote to false"
        );
        "the members go on following the old ensemble, unless the promotion has begun".to_owned()
    } else {
        format!(
            "the members take over when no old voter runs; for the next step, see: {} status {} --watch",
            ensemble.plugin(),
            ensemble.name()
        )
    };
    Ok(AnnotationEdit { annotation: PROMOTE, value: (!cancel).then(|| "true".to_owned()), told })
}

/// The members that the annotation lists now.
fn fenced(ensemble: &ZkEnsemble) -> anyhow::Result<BTreeSet<u64>> {
    let Some(value) = ensemble.annotation(FENCE).filter(|value| !value.trim().is_empty()) else {
        return Ok(BTreeSet::new());
    };
    serde_json::from_str(value)
        .with_context(|| format!("the annotation {FENCE} is {value:?} and no list of ids"))
}

fn fence_edit(ids: &BTreeSet<u64>, told: String) -> anyhow::Result<AnnotationEdit> {
    let value = if ids.is_empty() { None } else { Some(serde_json::to_string(ids)?) };
    Ok(AnnotationEdit { annotation: FENCE, value, told })
}

/// Adds members to the annotation.
pub(super) fn fence(ensemble: &ZkEnsemble, words: &[String]) -> anyhow::Result<AnnotationEdit> {
    let mut ids = fenced(ensemble)?;
    let mut names = Vec::new();
    for word in words {
        let member = dispensable_member(ensemble, word)?;
        ids.insert(member.id);
        names.push(member.name.as_str());
    }
    fence_edit(&ids, format!("{} will be fenced as soon as the others can spare it", names.join(", ")))
}

/// Removes members from the annotation, or all of them.
pub(super) fn unfence(ensemble: &ZkEnsemble, words: &[String]) -> anyhow::Result<AnnotationEdit> {
    let before = match fenced(ensemble) {
        Err(_) if words.is_empty() => {
            return fence_edit(&BTreeSet::new(), "all members may take part again".to_owned());
        }
        other => other?,
    };
    ensure!(!before.is_empty(), "no member of {} was asked to be fenced", ensemble.name());
    let mut ids = before.clone();
    for word in words {
        // A member that no longer exists may still be on the list.
        let id = member(ensemble, word)
            .map(|member| member.id)
            .or_else(|error| word.parse().map_err(|_| error))?;
        if !ids.remove(&id) {
            let fenced: Vec<String> = before.iter().map(|id| name_of(ensemble, id)).collect();
            bail!("{} is not fenced, only {}", name_of(ensemble, &id), fenced.join(", "));
        }
    }
    if words.is_empty() {
        ids.clear();
    }
    let freed: Vec<String> = before.difference(&ids).map(|id| name_of(ensemble, id)).collect();
    fence_edit(&ids, format!("{} may take part again", freed.join(", ")))
}

/// Asks for a resync of a member.
pub(super) fn resync(ensemble: &ZkEnsemble, word: &str, now: Timestamp) -> anyhow::Result<AnnotationEdit> {
    let member = dispensable_member(ensemble, word)?;
    let is_fenced = fenced(ensemble).is_ok_and(|ids| ids.contains(&member.id));
    let fence = if is_fenced {
        ". With that data it serves for some seconds, until the operator fences it again"
    } else {
        ""
    };
    let told = format!(
        "{} takes over the leader's data as soon as the others can spare it; if {} does not list the request, check that the operator runs{fence}",
        member.name,
        hint(ensemble, "status")
    );
    Ok(AnnotationEdit { annotation: RESYNC, value: Some(format!("{}@{}", member.id, seconds(now))), told })
}

/// Asks for a new volume for a member.
pub(super) fn replace(ensemble: &ZkEnsemble, word: &str, now: Timestamp) -> anyhow::Result<AnnotationEdit> {
    let member = member(ensemble, word)?;
    ensure!(
        !member.joined,
        "{0} takes part and can use its volume: to replace only its data, run `{1} resync {2} {0}`",
        member.name,
        ensemble.plugin(),
        ensemble.name()
    );
    let told = format!(
        "{} gets a new volume if a quorum of the others has all data within an hour; see: {} status {} --watch",
        member.name,
        ensemble.plugin(),
        ensemble.name()
    );
    Ok(AnnotationEdit { annotation: REPLACE, value: Some(format!("{}@{}", member.id, seconds(now))), told })
}

/// Asks for a new volume on another node for a healthy member.
pub(super) fn relocate(ensemble: &ZkEnsemble, word: &str, now: Timestamp) -> anyhow::Result<AnnotationEdit> {
    let (member, name) = (dispensable_member(ensemble, word)?, ensemble.name());
    let told = format!(
        "{} gets a new volume on another node as soon as all members are in sync; see: {} status {name} --watch",
        member.name,
        ensemble.plugin()
    );
    Ok(AnnotationEdit { annotation: MOVE, value: Some(format!("{}@{}", member.id, seconds(now))), told })
}

pub(super) fn serves(ensemble: &ZkEnsemble) -> bool {
    ensemble.status.as_ref().is_some_and(|status| status.is_true(ConditionType::Available))
}

/// True if a request that `member` leads chooses its data.
///
/// # Errors
/// It is suspected of divergence while the others serve. The request would have no effect.
pub(super) fn chooses_data(ensemble: &ZkEnsemble, member: &MemberStatus) -> anyhow::Result<bool> {
    let is_suspected = member.state == MemberState::InDoubt;
    let (pod, zk, name) = (&member.name, ensemble.plugin(), ensemble.name());
    ensure!(
        !(is_suspected && serves(ensemble)),
        "{pod} is in doubt and the others serve, so it cannot lead. If its data is wrong, run `{zk} resync {name} {pod}`. \
         If it is right, set its ACL or quota again through the others"
    );
    Ok(is_suspected)
}

/// Asks for another leader.
pub(super) fn lead(ensemble: &ZkEnsemble, word: &str, now: Timestamp) -> anyhow::Result<AnnotationEdit> {
    let member = member(ensemble, word)?;
    ensure!(member.voter, "{} has no vote, so it cannot lead", member.name);
    let told = match chooses_data(ensemble, member)? {
        true => format!(
            "unless a majority agrees first, the data of {} replaces that of the members that differ",
            member.name
        ),
        false => format!("the leader hands over to {} as soon as that member is in sync", member.name),
    };
    Ok(AnnotationEdit { annotation: LEAD, value: Some(format!("{}@{}", member.id, seconds(now))), told })
}

/// The id in a request such as `2@2026-12-17T06:00:00Z`.
fn member_in(request: &str) -> &str {
    request.split_once('@').map_or(request, |(id, _)| id)
}

/// An annotation holds one request. Adds to the message if `edit` takes the place of an open one for another member.
pub(super) fn naming_replaced(ensemble: &ZkEnsemble, mut edit: AnnotationEdit) -> AnnotationEdit {
    let Some(earlier) = ensemble.annotation(edit.annotation) else { return edit };
    let has_ended = ensemble.status.iter().flat_map(|status| &status.requests).any(|request| {
        request.value == earlier && matches!(request.state, RequestState::Done | RequestState::Refused)
    });

    if !has_ended && edit.value.as_deref().map(member_in) != Some(member_in(earlier)) {
        let pod = name_of(ensemble, &member_in(earlier));
        edit.told = format!(
            "{}. This replaces the open request for {pod}: repeat that afterwards, if you still need it",
            edit.told
        );
    }
    edit
}

/// Withdraws the request in `annotation`, which must be for the member `word` if the user names one.
pub(super) fn cancel_for(
    ensemble: &ZkEnsemble,
    annotation: &'static str,
    word: Option<&str>,
) -> anyhow::Result<AnnotationEdit> {
    if let Some((word, asked)) = word.zip(ensemble.annotation(annotation).map(member_in)) {
        let is_meant = word == asked || member(ensemble, word)?.id.to_string() == asked;
        ensure!(is_meant, "the request is for {}, not for {word}", name_of(ensemble, &asked));
    }
    cancel(ensemble, annotation)
}

/// Withdraws the request in `annotation`.
pub(super) fn cancel(ensemble: &ZkEnsemble, annotation: &'static str) -> anyhow::Result<AnnotationEdit> {
    ensure!(ensemble.annotation(annotation).is_some(), "it has no annotation {annotation}");
    let told = "the request is withdrawn; what the operator has already done stays as it is";
    Ok(AnnotationEdit { annotation, value: None, told: told.to_owned() })
}

/// RFC 3339 without fractions of a second, as kubectl writes times.
pub(super) fn seconds(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(annotations: &str, status: &str) -> ZkEnsemble {
        let text = format!(
            "{{ apiVersion: zkensemble.dev/v1alpha1, kind: ZkEnsemble, metadata: {{ name: zoo, annotations: {{ {annotations} }} }}, spec: {{}},
                status: {{ members: [{{ id: 1, name: zoo-0 }}, {{ id: 2, name: zoo-1 }}, {{ id: 101, name: zoo-observer-0 }}], {status} }} }}"
        );
        zk_crd::strict::sample(&text).expect("an ensemble")
    }

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_member_goes_by_its_id_or_its_pod() {
        let zoo = ensemble("", "");
        assert_eq!(member(&zoo, "2").expect("by id").name, "zoo-1");
        assert_eq!(member(&zoo, "zoo-observer-0").expect("by pod").id, 101);
        let error = member(&zoo, "3").expect_err("unknown").to_string();
        assert_eq!(error, "zoo has no member 3, but 1 (zoo-0), 2 (zoo-1), 101 (zoo-observer-0)");
    }

    #[test]
    fn fences_add_up_and_the_last_one_takes_the_annotation_with_it() {
        let value = |edit: anyhow::Result<AnnotationEdit>| edit.expect("an edit").value;
        let (free, one) = (ensemble("", ""), ensemble("zkensemble.dev/fence: '[2]'", ""));
        assert_eq!(value(fence(&free, &words("zoo-1 101"))).as_deref(), Some("[2,101]"));
        assert_eq!(value(fence(&one, &words("1"))).as_deref(), Some("[1,2]"));
        assert_eq!(value(unfence(&one, &words("zoo-1"))), None);
        let two = ensemble("zkensemble.dev/fence: '[2, 9]'", "");
        assert_eq!(value(unfence(&two, &words("9"))).as_deref(), Some("[2]"), "9 is no member any more");
        assert_eq!(value(unfence(&two, &[])), None);
        assert!(unfence(&one, &words("1")).is_err(), "it is not fenced");
        assert!(unfence(&free, &[]).is_err(), "no member is fenced");
    }

    /// A value that another program wrote may have a meaning, so it is not overwritten.
    #[test]
    fn a_list_that_cannot_be_read_is_not_overwritten() {
        let odd = ensemble("zkensemble.dev/fence: all", "");
        assert!(fence(&odd, &words("1")).expect_err("refused").to_string().contains("\"all\""));
    }

    /// Fault: the command warned that the data of the others is lost, and its request then waited until it expired.
    #[test]
    fn a_member_in_doubt_cannot_lead_while_the_others_serve() {
        let ask = |available: &str| {
            let condition = format!("type: Available, status: '{available}', reason: R, message: ''");
            let mut zoo = ensemble(
                "",
                &format!("conditions: [{{ {condition}, lastTransitionTime: 2026-01-01T00:00:00Z }}]"),
            );
            let member = &mut zoo.status.as_mut().expect("a status").members[1];
            (member.voter, member.state) = (true, MemberState::InDoubt.to_string().into());
            lead(&zoo, "zoo-1", Timestamp::UNIX_EPOCH)
        };
        assert!(ask("False").expect("an edit").told.contains("replaces that of the members that differ"));
        assert!(ask("True").expect_err("refused").to_string().contains("`kubectl zk resync zoo zoo-1`"));
    }

    #[test]
    fn each_request_for_a_resync_is_a_new_one() {
        let at = |text: &str| text.parse().expect("a time");
        let edit = resync(&ensemble("", ""), "zoo-1", at("2026-12-17T06:00:00.25Z")).expect("an edit");
        assert_eq!((edit.annotation, edit.value.as_deref()), (RESYNC, Some("2@2026-12-17T06:00:00Z")));
    }

    #[test]
    fn a_member_that_takes_part_keeps_its_volume_and_a_request_can_be_withdrawn() {
        let mut zoo = ensemble("", "");
        assert!(replace(&zoo, "1", Timestamp::UNIX_EPOCH).is_ok() && cancel(&zoo, REPLACE).is_err());
        zoo.status.as_mut().expect("a status").members[0].joined = true;
        assert!(replace(&zoo, "1", Timestamp::UNIX_EPOCH).is_err());
        let edit = cancel(&ensemble("zkensemble.dev/replace: x", ""), REPLACE).expect("an edit");
        assert_eq!((edit.annotation, edit.value), (REPLACE, None));
    }

    /// Fault: the first request vanished without a word.
    #[test]
    fn a_request_names_the_open_one_that_it_replaces() {
        let told = |word: &str, state: &str| {
            let status = format!("requests: [{{ name: resync, value: 1@x, state: {state} }}]");
            let zoo = ensemble("zkensemble.dev/resync: 1@x", &status);
            naming_replaced(&zoo, resync(&zoo, word, Timestamp::UNIX_EPOCH).expect("an edit")).told
        };
        assert!(told("zoo-1", "Waiting").contains("replaces the open request for zoo-0"));
        assert!(
            !told("zoo-1", "Done").contains("replaces") && !told("zoo-0", "Waiting").contains("replaces")
        );
    }

    #[test]
    fn a_request_is_withdrawn_only_for_the_member_that_it_names() {
        let zoo = ensemble("zkensemble.dev/resync: 1@x", "");
        assert_eq!(cancel_for(&zoo, RESYNC, Some("zoo-0")).expect("an edit").value, None);
        let error = cancel_for(&zoo, RESYNC, Some("zoo-1")).expect_err("another member");
        assert_eq!(error.to_string(), "the request is for zoo-0, not for zoo-1");
    }

    #[test]
    fn the_only_voter_cannot_be_fenced_resynced_or_moved() {
        let mut zoo = ensemble("", "");
        zoo.spec.replicas = 1;
        zoo.status.as_mut().expect("a status").members[0].voter = true;

        let now = Timestamp::UNIX_EPOCH;
        for edit in [fence(&zoo, &words("zoo-0")), resync(&zoo, "zoo-0", now), relocate(&zoo, "zoo-0", now)] {
            assert!(edit.expect_err("refused").to_string().contains("the only voter"));
        }
    }

    #[test]
    fn only_a_rollout_that_waits_is_approved() {
        let waiting = ensemble("", "rollout: { phase: AwaitingApproval, revision: abc }");
        assert_eq!(approve(&waiting).expect("an edit").value.as_deref(), Some("abc"));
        assert!(approve(&ensemble("", "rollout: { phase: Progressing, revision: abc }")).is_err());
    }
}
