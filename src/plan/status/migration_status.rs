//! The status during a migration. No member leads yet, so the usual status would report an outage.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ConditionType, MigrationStatus, Reason, ZkEnsembleStatus};

use crate::concerns::scene::Scene;
use crate::observation::facts::has_leader;
use crate::observation::old_reports;
use crate::observation::view::{Seat, lag};

pub(crate) fn describe(scene: &Scene<'_>, status: &mut ZkEnsembleStatus) {
    let Scene { ensemble, observed, view, rollout, now, .. } = *scene;
    let source_zxid = old_reports::last_zxid(ensemble, &observed.old);
    // If the old servers report nothing, the newest member that follows them stands for them.
    let following = view.seats.iter().filter_map(Seat::facts).filter(|facts| has_leader(facts));
    let newest = following.map(|facts| facts.zxid_logged).max().max(source_zxid);
    let mut serving = 0;
    for (seat, row) in view.all().zip(&mut status.members) {
        let Some(facts) = seat.facts() else { continue };
        serving += i32::from(has_leader(facts) && seat.unready().is_none());
        if facts.following == Some(true) {
            (row.voter, row.lag) = (false, newest.map(|newest| lag(newest, facts)));
            if has_leader(facts) {
                row.state = "follows the old ensemble".to_owned().into();
            }
        }
    }
    status.ready_replicas = serving;
    status.migration = Some(MigrationStatus {
        lag: status.members.iter().filter_map(|row| row.lag).max(),
        old_clients: old_reports::clients(&observed.old),
        source_zxid: source_zxid.map(|zxid| zxid.to_string()),
        next_step: rollout.message.clone(),
    });
    let all = usize::try_from(serving) == Ok(view.seats.len());
    let serve = format!("{serving} of {} members serve clients", view.seats.len());
    for (kind, holds, message) in [
        (ConditionType::Available, serving > 0, serve.as_str()),
        (ConditionType::Degraded, !all, &serve),
        (ConditionType::QuorumSynced, all, &serve),
        (ConditionType::ScaleAllowed, true, ""),
        (ConditionType::Ready, false, "the members have not taken over from the old ensemble"),
    ] {
        status.set(kind, (Some(holds), Reason::Migrating, message), ensemble.status.as_ref(), Time(now));
    }
}
