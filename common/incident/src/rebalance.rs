//! `rebalance`.

use std::time::Duration;

use anyhow::{anyhow, bail, ensure};
use serde_json::json;
use tokio::time::sleep;
use zk_member_api::Role;
use zk_member_api::insight::{PublicState, Question};

use crate::args::RebalanceArgs;
use crate::ensemble::why;
use crate::query::{MemberQuery, TimedAnswer};
use crate::show::{self, CommandReport};

/// A client chooses its next member at random, so one round does not reach the target.
const ROUNDS: usize = 3;
/// Connections that are closed in a second, at all members together.
const PER_SECOND: u64 = 10;
/// A client may wait a second or two before it connects again.
const SETTLE: Duration = Duration::from_secs(3);

/// The target, and how many connections each member has to close. None does while all are within a tenth of the mean.
fn surplus(counts: &[u64]) -> (u64, Vec<u64>) {
    let target = counts.iter().sum::<u64>().div_ceil(counts.len().max(1) as u64);
    let is_even = counts.iter().all(|count| count.abs_diff(target) <= (target / 10).max(1));
    (target, counts.iter().map(|count| if is_even { 0 } else { count.saturating_sub(target) }).collect())
}

/// The members that share the connections.
///
/// # Errors
/// A member is missing or not synced. Then the others need their connections.
fn sharing<'s, 'a>(
    query: &'s MemberQuery<'a>,
    args: &RebalanceArgs,
) -> anyhow::Result<Vec<&'s TimedAnswer<'a, PublicState>>> {
    ensure!(!query.states.is_empty(), "no member answers");
    let is_synced = |id: &i64| query.states.iter().any(|state| state.id == *id && state.value.synced);
    if let Some(id) = query.states.iter().flat_map(|state| &state.value.members).find(|id| !is_synced(id)) {
        bail!("{} does not answer or is not synced, and rebalance needs all members", query.name(*id));
    }
    Ok(query
        .states
        .iter()
        .filter(|state| state.value.takes_clients && !(args.voters && state.value.role == Role::Observer))
        .collect())
}

fn counts(members: &[&TimedAnswer<'_, PublicState>]) -> Vec<u64> {
    members.iter().map(|state| state.value.connections).collect()
}

/// Closes connections, and adds them to `closed`. Returns the counts at the end.
async fn close(
    query: &MemberQuery<'_>,
    args: &RebalanceArgs,
    closed: &mut [u64],
) -> anyhow::Result<Vec<u64>> {
    let members = sharing(query, args)?;
    let poll = async || {
        let now = MemberQuery::of(query.ensemble).await;
        let sharing = sharing(&now, args)?;
        ensure!(
            sharing.iter().map(|state| state.id).eq(members.iter().map(|state| state.id)),
            "the members have changed"
        );
        Ok(counts(&sharing))
    };
    let mut present = counts(&members);
    for round in 1..=ROUNDS {
        let (_, mut left) = surplus(&present);
        if left.iter().all(|count| *count == 0) {
            break;
        }
        while let Some((at, count)) = left
            .iter()
            .map(|left| *left.min(&PER_SECOND))
            .enumerate()
            .max_by_key(|(at, _)| left[*at])
            .filter(|(_, count)| *count > 0)
        {
            show::progress(&format!(
                "round {round} of at most {ROUNDS}: {} left",
                show::counted(left.iter().sum(), "connection")
            ));
            let shed = members[at].member.ask::<u64>(&Question::Shed { count }).await;
            closed[at] += shed.map_err(|error| anyhow!("{}: {}", query.name(members[at].id), why(error)))?;
            left[at] -= count;
            sleep(Duration::from_millis(1000 * count / PER_SECOND)).await;
            poll().await?;
        }
        sleep(SETTLE).await;
        present = poll().await?;
    }
    Ok(present)
}

pub(crate) async fn run(query: &MemberQuery<'_>, args: &RebalanceArgs) -> anyhow::Result<CommandReport> {
    let members = sharing(query, args)?;
    let before = counts(&members);
    let (target, mut closed) = surplus(&before);
    let mut after = None;
    if !args.dry_run {
        closed.fill(0);
        let done = close(query, args, &mut closed).await;
        after = Some(done.map_err(|error| {
            anyhow!("stopped after {}: {error}", show::counted(closed.iter().sum(), "closed connection"))
        })?);
    }
    let (name, now) =
        (|at: usize| query.name(members[at].id), |at: usize| after.as_ref().map(|after| after[at]));
    let item = |at: usize| json!({ "member": name(at), "connections": before[at], "close": closed[at], "after": now(at) });
    let mut report = CommandReport::new(
        json!({ "target": target, "applied": !args.dry_run, "members": (0..members.len()).map(item).collect::<Vec<_>>() }),
    );
    let row = |at: usize| {
        let now = now(at).map(show::count).unwrap_or_default();
        [name(at), show::count(before[at]), show::count(target), show::count(closed[at]), now]
    };
    let (close, then) = if args.dry_run { ("TO CLOSE", "") } else { ("CLOSED", "NOW") };
    report.table(["MEMBER", "CONNECTIONS", "TARGET", close, then], (0..members.len()).map(row));
    if after.as_ref().is_some_and(|after| surplus(after).1.iter().any(|count| *count > 0)) {
        report.line("the members still differ, because each client chooses its next member itself. You can repeat the command");
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_difference_closes_connections() {
        assert_eq!(surplus(&[107, 86, 1]), (65, vec![42, 21, 0]));
        for even in [&[105, 100, 95][..], &[2, 1, 1], &[1, 0, 0], &[7], &[]] {
            assert!(surplus(even).1.iter().all(|count| *count == 0), "{even:?}");
        }
    }
}
