//! The state of the requests that users made by annotation.

use std::collections::BTreeMap;

use zk_crd::{
    BACKUP, DRILL, FENCE, KUBECTL_RESTARTED_AT, LEAD, MOVE, PAUSE, RECOVER, REPLACE, RESTARTED_AT, RESYNC,
    RequestKind, RequestState, RequestStatus, Word,
};

use crate::concerns::agenda::Decision;
use crate::concerns::requests::{self, Timed};
use crate::concerns::scene::Scene;
use crate::concerns::turn::Concern;
use crate::concerns::{lead, recovery, relocation, replace, resync};
use crate::membership::MemberId;
use crate::observation::view::Seat;
use crate::template::template_hash::restart_request;

/// A state, and why the request is in it.
type Progress = (RequestState, String);

pub(super) fn status(scene: &Scene<'_>, decision: &Decision) -> Vec<RequestStatus> {
    let ensemble = scene.ensemble;
    let waits = |concern| (RequestState::Waiting, why_waits(scene, decision, concern));
    let refused = |why: String| (RequestState::Refused, why);
    let timed = |key, concern, progress: &dyn Fn(&Scene<'_>, &Timed) -> Option<Progress>| {
        let request = requests::timed(ensemble, key, scene.now)?;
        Some(
            request
                .map_or_else(refused, |request| progress(scene, &request).unwrap_or_else(|| waits(concern))),
        )
    };
    let fence = ensemble.annotation(FENCE).map(|_| match requests::fence(ensemble) {
        Err(why) => refused(why),
        Ok(asked) if asked.iter().all(|id| fenced(scene, *id)) => (RequestState::Done, String::new()),
        Ok(_) => waits(Concern::Fencing),
    });
    let recovered = || (RequestState::Done, "a leader was elected".to_owned());
    let recover = requests::recover(ensemble, scene.now).map(|request| match request {
        Err(why) => refused(why),
        _ if recovery::is_inherited(scene) => (RequestState::Done, requests::OLDER_THAN_RESOURCE.to_owned()),
        _ if scene.view.leader().is_some() => recovered(),
        _ => waits(Concern::Recovery),
    });
    let recover = recover.or_else(|| requests::is_recovered(ensemble).then(recovered));
    let backup = ensemble.status.as_ref().and_then(|status| status.backup.as_ref());
    let of_resync = |scene: &Scene<'_>, request: &Timed| {
        resync::progress(scene, &decision.steps, decision.waits(Concern::Divergence), request)
    };
    let all = [
        (RequestKind::Fence, fence),
        (RequestKind::Resync, timed(RESYNC, Concern::Divergence, &of_resync)),
        (RequestKind::Replace, timed(REPLACE, Concern::Replacement, &replace::progress)),
        (RequestKind::Recover, recover),
        (RequestKind::Move, timed(MOVE, Concern::Move, &relocation::progress)),
        (RequestKind::Lead, timed(LEAD, Concern::Lead, &lead::progress)),
        (RequestKind::Backup, of_agent(scene, BACKUP, backup.and_then(|backup| backup.request.as_deref()))),
        (RequestKind::Drill, of_agent(scene, DRILL, backup.and_then(|backup| backup.drill.as_deref()))),
    ];
    let row = |(name, progress): (RequestKind, Option<Progress>)| {
        let (state, message) = progress?;
        let moves =
            name == RequestKind::Move && matches!(state, RequestState::Waiting | RequestState::UnderWay);
        let node = moves
            .then(|| relocation::origin(scene, &requests::timed(ensemble, MOVE, scene.now)?.ok()?))
            .flatten();
        Some(RequestStatus {
            name: Word::Known(name),
            value: ensemble.annotation(name.annotation())?.to_owned(),
            state,
            message,
            node,
        })
    };
    all.into_iter().filter_map(row).collect()
}

/// The last value of each annotation that the operator has acted on, given the present `rows`.
pub(super) fn remember(scene: &Scene<'_>, rows: &[RequestStatus]) -> BTreeMap<String, String> {
    let ensemble = scene.ensemble;
    let mut last = ensemble.status.as_ref().map(|status| status.last_requests.clone()).unwrap_or_default();
    let once = [
        RequestKind::Resync,
        RequestKind::Replace,
        RequestKind::Recover,
        RequestKind::Move,
        RequestKind::Lead,
    ];
    let begun = once.into_iter().filter_map(|name| {
        let (key, row) = (name.annotation(), rows.iter().find(|row| row.name == name)?);
        let is_handled = match row.state {
            RequestState::Waiting => false,
            RequestState::UnderWay | RequestState::Done => true,
            // A refusal is final. A void request must not displace the last one.
            RequestState::Refused => {
                key != RECOVER && matches!(requests::timed(ensemble, key, scene.now), Some(Ok(_)))
            }
        };
        is_handled.then_some((key, row.value.as_str()))
    });
    let restarts = [RESTARTED_AT, KUBECTL_RESTARTED_AT]
        .into_iter()
        .filter_map(|key| Some((key, restart_request(ensemble, key)?)));
    last.extend(begun.chain(restarts).map(|(key, value)| (key.to_owned(), value.to_owned())));
    last
}

/// A step may fail. So a request waits until the members' answers show that it is done.
fn why_waits(scene: &Scene<'_>, decision: &Decision, concern: Concern) -> String {
    match (decision.waits(concern), decision.concern) {
        (Some(why), _) => why.to_owned(),
        (_, Some(acting)) if acting == concern => {
            crate::step::Step::describe_all(&decision.steps, &scene.view.names)
        }
        _ if scene.ensemble.reconciliation_paused() => {
            format!(
                "the annotation {PAUSE} is set: run `{} resume {}`",
                scene.ensemble.plugin(),
                scene.ensemble.name()
            )
        }
        _ if scene.observed.hibernates(scene.ensemble) => "spec.hibernate is true".to_owned(),
        _ if scene.observed.membership.is_none() => {
            "the operator first checks the members' data: see the condition Progressing".to_owned()
        }
        (_, acting) => format!("the operator first handles {}", acting.unwrap_or(concern).subject()),
    }
}

/// A request that the backup agent carries out. `done` is the last one that it has reported.
fn of_agent(scene: &Scene<'_>, key: &str, done: Option<&str>) -> Option<Progress> {
    let asked = scene.ensemble.annotation(key)?;
    Some(match &scene.ensemble.spec.backup {
        None => (RequestState::Refused, format!("add spec.backup, or remove the annotation {key}")),
        Some(_) if done == Some(asked) => (RequestState::Done, String::new()),
        Some(_) => {
            (RequestState::Waiting, "the agent has not finished: see the condition BackupHealthy".to_owned())
        }
    })
}

fn fenced(scene: &Scene<'_>, id: MemberId) -> bool {
    let seat = scene.view.all().find(|seat| seat.id == id);
    seat.and_then(Seat::facts).is_some_and(|facts| facts.fenced)
}
