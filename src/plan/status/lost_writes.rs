//! Notices when a quorum lacks a transaction that the ensemble had committed, as after a restore of all volumes from older
//! copies. No member can know of that loss, so the status remembers the zxid.

use zk_crd::{ACKNOWLEDGE, LostWrites, ZkEnsembleStatus};
use zk_member_api::Zxid;

use crate::concerns::scene::Scene;
use crate::observation::view::Seat;

/// Sets `awaited_zxid` and `lost_writes`.
pub(super) fn remember(scene: &Scene<'_>, old: &ZkEnsembleStatus, status: &mut ZkEnsembleStatus) {
    status.lost_writes.clone_from(&old.lost_writes);
    if let Some(committed) =
        old.awaited_zxid.as_deref().or(old.zxid.as_deref()).and_then(|text| text.parse::<Zxid>().ok())
    {
        // Each commit is in the log of one member of each quorum. A deposed leader alone proves nothing.
        let voters = scene.view.seats.iter().filter(|seat| seat.voter).filter_map(Seat::facts);
        let logged: Vec<Zxid> = voters
            .filter(|facts| facts.synced)
            .map(|facts| facts.zxid_logged.max(facts.zxid_committed))
            .collect();
        match logged.iter().max() {
            Some(last) if *last >= committed => {}
            Some(last) if logged.len() >= scene.view.membership.quorum() => {
                status.lost_writes =
                    Some(LostWrites { committed: committed.to_string(), found: last.to_string() });
            }
            _ => status.awaited_zxid = Some(committed.to_string()),
        }
    }
    status.lost_writes.take_if(|lost| scene.ensemble.annotation(ACKNOWLEDGE) == Some(&lost.committed));
}

pub(super) fn describe(LostWrites { committed, found }: &LostWrites) -> String {
    format!(
        "the ensemble had committed {committed}, and went on from {found}: acknowledged writes are lost. Restart the clients \
         that cannot connect, and then set the annotation {ACKNOWLEDGE}={committed}"
    )
}
