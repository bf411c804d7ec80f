//! Notices when a quorum lacks a transaction that the ensemble had committed, as after a restore of all volumes from older
//! copies. No member can know of that loss, so the status remembers the last commit.
//!
//! In a recovery, a user lets the ensemble go on without a majority that seems lost, and those members get new pods and volumes.
//! Their old pods (`status.lost_pods`) may have been a quorum that went on behind a partition. When they are reachable again, the
//! operator fences them, and learns their last commit.
//!
//! After such a loss, an epoch's number can be used twice. So a commit is identified by its zxid and by `began_ms`, the time at
//! which its epoch began. A member's *epoch table* has the last transaction of each epoch in its log, and so tells whether its
//! history contains a commit.

use zk_crd::{ACKNOWLEDGE, LastCommit, LostWrites, Reason};
use zk_jute::epochs::{Contains, EpochTable, HistoryPoint};
use zk_member_api::Zxid;

use super::finding::Finding;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::MemberView;
use crate::planner_memory::PlannerMemory;
use crate::reconcilers::context::ReconcileContext;

/// Sets `last_commit` and `lost_writes`, and removes the lost pods whose commits it has checked.
pub(super) fn remember(context: &ReconcileContext<'_>, next: &mut PlannerMemory) {
    let view = context.view;
    let old = &context.ensemble.memory;
    let voters = view.members.iter().filter(|member| member.voter);
    let synced: Vec<&ServerStatus> =
        voters.filter_map(MemberView::server_status).filter(|server| server.synced).collect();
    // Each commit is in the log of one member of each quorum. A deposed leader alone proves nothing.
    let has_quorum = synced.len() >= view.membership.quorum();

    next.lost_writes.clone_from(&old.lost_writes);
    let mut known =
        old.last_commit.as_ref().and_then(|commit| Some(point(commit.zxid.parse().ok()?, commit.began_ms)));
    if has_quorum
        && let Some(committed) = known
        && let Some(found) = loss(&synced, committed)
    {
        next.lost_writes =
            Some(LostWrites { committed: committed.zxid.to_string(), found: found.to_string() });
        // The quorum's last commit replaces the lost one, so that this loss is found once and a further one can be found.
        known = synced.iter().map(|server| last_commit(server)).max_by_key(|commit| commit.zxid);
    } else if let Some(leader) = view.leader()
        && known.is_none_or(|committed| loss(&[leader], committed).is_none())
    {
        // The known commit does not rise along a history that is seen to lack it, or a quorum could not show that loss later.
        known = known
            .into_iter()
            .chain([last_commit(leader)])
            .max_by_key(|commit| (commit.zxid, commit.began_ms));
    }
    next.last_commit =
        known.map(|commit| LastCommit { zxid: commit.zxid.to_string(), began_ms: commit.began_ms });

    if has_quorum {
        check_fenced_pods(&synced, next);
    }

    // A user ends the report by naming the lost commit in an annotation.
    next.lost_writes.take_if(|lost| context.ensemble.annotation(ACKNOWLEDGE) == Some(&lost.committed));
}

/// Reports the newest commit of a fenced pod that the quorum `synced` lacks.
fn check_fenced_pods(synced: &[&ServerStatus], next: &mut PlannerMemory) {
    for commit in next.lost_pods.iter().filter_map(|pod| pod.last_commit.as_ref()) {
        let Ok(committed) = commit.zxid.parse::<Zxid>() else { continue };
        let Some(found) = loss(synced, point(committed, commit.began_ms)) else { continue };

        let reported = next.lost_writes.as_ref().and_then(|lost| lost.committed.parse::<Zxid>().ok());
        if reported < Some(committed) {
            next.lost_writes =
                Some(LostWrites { committed: committed.to_string(), found: found.to_string() });
        }
    }
    // A pod without a commit has not been fenced yet, so the operator goes on waiting for it.
    next.lost_pods.retain(|pod| pod.last_commit.is_none());
}

/// The zxid from which the members went on, if they lack `commit`. Where no epoch table can tell, the order of the zxids decides.
fn loss(members: &[&ServerStatus], commit: HistoryPoint) -> Option<Zxid> {
    let last = members.iter().map(|server| end(server)).max()?;
    let mut found = (last.0 < commit.zxid.0).then_some(last);

    // Only a member that has got as far as `commit` can tell. The others may just lag.
    for server in members.iter().filter(|server| end(server).0 >= commit.zxid.0) {
        // `No` has the zxid after which the two histories share nothing. `Unknown` means that the table does not reach back to
        // the commit, or that a `began_ms` is missing.
        match table(server).contains(commit) {
            Contains::Yes => return None,
            Contains::No(shared) => found = found.max(Some(Zxid(shared.0))),
            Contains::Unknown => {}
        }
    }
    found
}

/// A member can know of a commit before its own log has it.
fn end(server: &ServerStatus) -> Zxid {
    server.zxid_logged.max(server.zxid_committed)
}

/// The epochs of the member's history, up to its end.
fn table(server: &ServerStatus) -> EpochTable {
    let rows = server.epochs.iter().map(|row| point(row.zxid, row.began_ms));
    rows.chain([point(end(server), None)]).collect()
}

/// A zxid with the counter 0 names no transaction. Then the last commit is the end of an earlier epoch.
pub(crate) fn last_commit(server: &ServerStatus) -> HistoryPoint {
    let table = table(server);
    let zxid = zk_jute::Zxid(server.zxid_committed.0);
    if zxid.counter() != 0 {
        return table.point(zxid);
    }
    let earlier = table.rows().iter().rfind(|row| row.zxid < zxid && row.zxid.counter() != 0);
    earlier.copied().unwrap_or_else(|| table.point(zxid))
}

fn point(zxid: Zxid, began_ms: Option<i64>) -> HistoryPoint {
    HistoryPoint { zxid: zk_jute::Zxid(zxid.0), began_ms }
}

pub(super) fn finding(LostWrites { committed, found }: &LostWrites) -> Finding {
    let detail = format!(
        "The ensemble had committed {committed}, and went on from {found}. Restart the clients that cannot connect."
    );
    Finding::new(Reason::WritesLost, "Acknowledged writes are lost").with_detail(detail)
}
