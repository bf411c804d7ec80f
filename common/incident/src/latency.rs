//! The first table of `top`: the latency at each member, and the cause if writes are slow.

use serde_json::json;
use zk_member_api::Role;
use zk_member_api::latency::{Latency, Measured, Slowness, shown_ms};

use crate::query::MemberQuery;
use crate::show::{self, CommandReport};

pub(crate) fn report(query: &MemberQuery<'_>) -> CommandReport {
    let serving = query.states.iter().filter(|state| state.value.synced);
    let measured = serving.map(|state| {
        let (role, latency) = (state.value.role, &state.value.latency);
        Measured { id: state.id, votes: role != Role::Observer, leads: role == Role::Leader, latency }
    });
    let measured: Vec<_> = measured.collect();

    // A member that does not answer may be a voter.
    let members = query.states.iter().map(|state| state.value.members.len()).max().unwrap_or(0);
    let observers = query.states.iter().filter(|state| state.value.role == Role::Observer).count();
    let slowness = Slowness::of(&measured, members.saturating_sub(observers) / 2 + 1);

    let round_trip =
        |id: i64| measured.iter().find_map(|other| other.latency.round_trip_ms.get(&id).copied());
    let item = |member: &Measured<'_>| {
        let Latency { write_ms, fsync_ms, throttled_percent, clients, .. } = member.latency;
        json!({
            "member": query.name(member.id), "write_ms": write_ms, "fsync_ms": fsync_ms, "round_trip_ms": round_trip(member.id),
            "throttled_percent": throttled_percent, "connections": clients,
        })
    };
    let items: Vec<_> = measured.iter().map(item).collect();
    let mut report = CommandReport::new(json!({ "members": items, "slow": slowness }));

    let cells = |member: &Measured<'_>| {
        let Latency { write_ms, fsync_ms, throttled_percent, clients, .. } = *member.latency;
        let [write, fsync, link] =
            [write_ms, fsync_ms, round_trip(member.id)].map(|ms| show::or_dash(ms.map(shown_ms)));
        [query.name(member.id), write, fsync, link, format!("{throttled_percent} %"), show::count(clients)]
    };
    if !measured.is_empty() {
        report.table(
            ["MEMBER", "WRITE", "FSYNC", "ROUND TRIP", "THROTTLED", "CONNECTIONS"],
            measured.iter().map(cells),
        );
    }
    if let Some(slowness) = &slowness {
        report.line(&slowness.describe(&|id| query.name(id)));
    }
    report
}
