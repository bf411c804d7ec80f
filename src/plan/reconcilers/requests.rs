//! Requests that users make by annotation, most of them as `ID@TIME`. A request that cannot be read is refused with a message,
//! and never guessed.
//!
//! `fence` holds for as long as the annotation lists a member. Any other request takes effect once, also if a tool applies old
//! annotations again. For that, the status has a row for each present request, and the last value of each annotation that the
//! operator has acted on.
//!
//! A request is *void* if the operator must not act on it.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use zk_crd::{FENCE, RECOVER, RESYNC, RequestKind, RequestState, ZkEnsemble};

use crate::membership::MemberId;
use crate::observation::observed::Observed;
use crate::planner_memory::Ensemble;
use crate::template::template_hash::CLOCK_SECONDS;

/// The maximum number of hours until a recovery request expires. A forgotten request must not take effect in the next
/// outage.
const MAX_EXPIRY_HOURS: i64 = 24;
/// Seconds after its time at which a [`TimedRequest`] expires, if its sub-reconciler asks [`TimedRequest::untimely`]. Those for
/// `replace`, `move` and `lead` do. A request for a resync does not expire.
const VALID_SECONDS: i64 = 3600;

pub(crate) const OLDER_THAN_RESOURCE: &str =
    "it is older than this resource: if it is still wanted, ask again";

/// A request about one member that the operator carries out once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimedRequest {
    pub(crate) member: MemberId,
    /// When the request was made. A volume that was created later is a new one.
    pub(crate) time: Timestamp,
    pub(crate) value: String,
}

impl TimedRequest {
    /// Why a request that is valid for an hour is not valid at `now`. None if it is.
    pub(crate) fn untimely(&self, now: Timestamp) -> Option<String> {
        let (time, age) = (self.time, now.duration_since(self.time).as_secs());
        if age >= VALID_SECONDS {
            return Some(format!("it expired an hour after {time}"));
        }
        // The user's clock may be ahead of the operator's by `CLOCK_SECONDS`.
        (age < -CLOCK_SECONDS).then(|| format!("{time} is in the future: check your clock, and ask again"))
    }
}

/// A request to continue with the data of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecoverRequest {
    pub(crate) survivor: MemberId,
    pub(crate) value: String,
}

/// The members to fence. Empty without the annotation.
pub(crate) fn fence(ensemble: &ZkEnsemble) -> Result<BTreeSet<MemberId>, String> {
    let Some(value) = ensemble.annotation(FENCE).filter(|value| !value.trim().is_empty()) else {
        return Ok(BTreeSet::new());
    };
    let ids = serde_json::from_str(value);
    ids.map_err(|_| format!("{value:?} is not a list of member ids such as [2]"))
}

/// The member to resync, if the annotation names one.
pub(crate) fn resync(ensemble: &Ensemble, now: Timestamp) -> Option<Result<TimedRequest, String>> {
    timed(ensemble, RESYNC, now)
}

/// The request in the annotation `key`, or why it is void. None without the annotation.
pub(crate) fn timed(ensemble: &Ensemble, key: &str, now: Timestamp) -> Option<Result<TimedRequest, String>> {
    let value = ensemble.annotation(key)?;
    Some(read_timed(ensemble, key, value, now))
}

fn read_timed(ensemble: &Ensemble, key: &str, value: &str, now: Timestamp) -> Result<TimedRequest, String> {
    let Some((member, time)) = parse_id_at_time(value) else {
        return Err(format!("{value:?} is not ID@TIME such as 2@2027-01-31T12:00:00Z"));
    };
    let request = TimedRequest { member, time, value: value.to_owned() };

    // The checks below do not apply to a request that the operator has accepted. Nor do they to the last one even if it was
    // refused, because its row has the reason for that.
    let last = last_value(ensemble, key);
    let is_last = last == Some(value);
    let mut rows = ensemble.memory.requests.iter();
    if rows.any(|row| {
        row.name.is_in(key) && row.value == value && (row.state != RequestState::Refused || is_last)
    }) {
        return Ok(request);
    }

    // Such an annotation may be from an earlier resource, and this one's status cannot show whether it was handled there.
    if ensemble.metadata.creation_timestamp.as_ref().is_some_and(|created| time < created.0) {
        return Err(OLDER_THAN_RESOURCE.to_owned());
    }

    // A request from before the last one is an old annotation that a tool has applied again. But a last time in the future must
    // not block the requests that follow.
    let is_superseded =
        last.and_then(parse_id_at_time).is_some_and(|(_, last_time)| time < last_time && last_time <= now);
    if is_last || is_superseded {
        return Err(
            "the operator has handled this request or a later one: to repeat it, ask again".to_owned()
        );
    }
    Ok(request)
}

/// The last value of the annotation `key` that the operator has acted on.
fn last_value<'a>(ensemble: &'a Ensemble, key: &str) -> Option<&'a str> {
    ensemble.memory.last_requests.get(key).map(String::as_str)
}

/// The request for a recovery, or why it is void. None without the annotation, after that recovery, and for an inherited request.
pub(crate) fn recover(
    ensemble: &Ensemble,
    observed: &Observed,
    now: Timestamp,
) -> Option<Result<RecoverRequest, String>> {
    let value = ensemble.annotation(RECOVER)?;
    if is_recovered(ensemble) {
        return None;
    }

    // A request has an expiry, but no time at which it was made. One that comes with a new resource was meant for an earlier one.
    // The status records it as done, so later reconciles ignore it too.
    if observed.history.is_new_resource() {
        return None;
    }

    let Some((survivor, expiry)) = parse_id_at_time(value) else {
        return Some(Err(format!("{value:?} is not SURVIVING-ID@EXPIRY such as 2@2027-01-31T12:00:00Z")));
    };

    let seconds_left = expiry.duration_since(now).as_secs();
    if seconds_left <= 0 {
        return Some(Err(format!("it expired at {expiry}")));
    }
    if seconds_left > MAX_EXPIRY_HOURS * 3600 {
        return Some(Err(format!(
            "it expires only at {expiry}: name a time within {MAX_EXPIRY_HOURS} hours"
        )));
    }
    Some(Ok(RecoverRequest { survivor, value: value.to_owned() }))
}

/// Whether the request for a recovery is done. It must not give up writes again in the next outage.
pub(crate) fn is_recovered(ensemble: &Ensemble) -> bool {
    let Some(value) = ensemble.annotation(RECOVER) else { return false };
    if last_value(ensemble, RECOVER) == Some(value) {
        return true;
    }

    let mut rows = ensemble.memory.requests.iter();
    rows.any(|row| row.name == RequestKind::Recover && row.state == RequestState::Done && row.value == value)
}

/// The member whose data to keep, if there is a valid recovery request.
pub(crate) fn survivor(ensemble: &Ensemble, observed: &Observed, now: Timestamp) -> Option<MemberId> {
    Some(recover(ensemble, observed, now)?.ok()?.survivor)
}

/// Reads `ID@TIME`.
fn parse_id_at_time(value: &str) -> Option<(MemberId, Timestamp)> {
    let (id, time) = value.split_once('@')?;
    Some((MemberId(id.trim().parse().ok()?), time.trim().parse().ok()?))
}
