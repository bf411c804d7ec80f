//! Remembers faults that have healed. A repair can be over between two passes, so the members report their last one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::LastRepair;
use zk_member_api::FaultKind;

use crate::concerns::scene::Scene;
use crate::observation::facts::has_faulty_files;
use crate::observation::view::{Seat, Standing};

/// Each new time is a write of the status, and an age gives a slightly different time in each pass.
const RENEWED_SECONDS: i64 = 60;

fn last_fault(seat: &Seat<'_>, now: Timestamp) -> Option<(FaultKind, Time)> {
    let fault = seat.facts()?.last_fault.as_ref()?;
    let seconds = now.as_second().checked_sub_unsigned(fault.ms_ago / 1000).filter(|seconds| *seconds > 0)?;
    Some((fault.kind, Time(Timestamp::from_second(seconds).ok()?)))
}

fn is_later(new: &Time, old: &Time) -> bool {
    new.0.duration_since(old.0).as_secs() >= RENEWED_SECONDS
}

/// When the member last had wrong data.
pub(super) fn diverged_at(scene: &Scene<'_>, seat: &Seat<'_>, before: Option<Time>) -> Option<Time> {
    let told =
        last_fault(seat, scene.now).filter(|(kind, _)| *kind == FaultKind::Diverged).map(|(_, time)| time);
    let seen = scene.found.wrong().contains(&seat.id).then_some(Time(scene.now));
    seen.or(told).filter(|new| before.as_ref().is_none_or(|old| is_later(new, old))).or(before)
}

/// The newest fault of a member that is well again.
pub(super) fn last(scene: &Scene<'_>, before: Option<LastRepair>) -> Option<LastRepair> {
    let is_well =
        |seat: &&Seat<'_>| seat.standing == Standing::Joined && !seat.facts().is_some_and(has_faulty_files);
    let repairs = scene.view.seats.iter().filter(is_well).filter_map(|seat| {
        let (kind, time) = last_fault(seat, scene.now)?;
        let cause = match kind {
            FaultKind::Diverged => "wrong data",
            FaultKind::DamagedFiles => "damaged files",
            FaultKind::DamagedMemory => "damaged memory",
            FaultKind::Unknown => "a fault",
        };
        Some(LastRepair { member: seat.to_string(), cause: cause.to_owned(), time })
    });
    let is_news = |new: &LastRepair, old: &LastRepair| {
        is_later(&new.time, &old.time)
            || new.time > old.time && (&new.member, &new.cause) != (&old.member, &old.cause)
    };
    repairs
        .max_by_key(|new| new.time.0)
        .filter(|new| before.as_ref().is_none_or(|old| is_news(new, old)))
        .or(before)
}
