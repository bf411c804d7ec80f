//! The status during a migration. No member leads yet, so the usual status would report an outage.

use zk_crd::{ConditionType, MigrationStatus, Reason, ZkEnsembleStatus};

use super::finding::{Verdict, Verdicts};
use crate::observation::old_reports;
use crate::observation::server_status::has_leader;
use crate::observation::view::{MemberView, lag};
use crate::reconcilers::context::ReconcileContext;

/// Adds `status.migration`, and replaces the rows and conditions that assume a leader among the members.
pub(super) fn describe(
    context: &ReconcileContext<'_>,
    figures: &mut ZkEnsembleStatus,
    verdicts: &mut Verdicts,
) {
    let ReconcileContext { ensemble, observed, view, rollout, .. } = *context;
    let source_zxid = old_reports::last_zxid(ensemble, &observed.old);
    // The old servers may report nothing or an older zxid, so the lag is measured against the newest of them and their followers.
    // `has_leader` is true for a member that is synced with a leader, which here is the old ensemble's.
    let following =
        view.members.iter().filter_map(MemberView::server_status).filter(|server| has_leader(server));
    let newest = following.map(|server| server.zxid_logged).max().max(source_zxid);

    let mut serving = 0;
    for (member, row) in view.all().zip(&mut figures.members) {
        let Some(server) = member.server_status() else { continue };
        // `unready` is the reason why Kubernetes sends the member no clients, if there is one.
        serving += i32::from(has_leader(server) && member.unready().is_none());
        // `following` is true while the member runs as an observer of the old ensemble. It has no vote then, whatever its role
        // will be afterwards.
        if server.following {
            row.voter = false;
            row.lag = newest.map(|newest| lag(newest, server));
            if has_leader(server) {
                row.state = "follows the old ensemble".to_owned().into();
            }
        }
    }

    figures.ready_replicas = serving;
    figures.migration = Some(MigrationStatus {
        lag: figures.members.iter().filter_map(|row| row.lag).max(),
        old_clients: old_reports::clients(&observed.old),
        next_step: rollout.message.clone(),
        ..MigrationStatus::default()
    });

    // The old ensemble has the quorum, so these conditions count the pods that serve, also those outside the configuration. Each
    // of them serves by itself, so one is enough for `Available`. `Ready` means that the ensemble is as its spec asks, which
    // includes the takeover.
    let all_serve = usize::try_from(serving) == Ok(view.members.len());
    let count = format!("{serving} of {} members serve clients", view.members.len());
    for (kind, holds, message) in [
        (ConditionType::Available, serving > 0, count.as_str()),
        (ConditionType::Degraded, !all_serve, &count),
        (ConditionType::QuorumSynced, all_serve, &count),
        (ConditionType::ScaleAllowed, true, ""),
        (ConditionType::Ready, false, "the members have not taken over from the old ensemble"),
    ] {
        verdicts.set(kind, Verdict::new(holds, Reason::Migrating, message));
    }
}
