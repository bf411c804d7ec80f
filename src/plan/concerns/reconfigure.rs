//! The steps that change the committed configuration.

use super::scene::Scene;
use crate::membership::MemberId;
use crate::observation::facts::MemberFacts;
use crate::step::{Change, Step};
use crate::template::zoo_cfg::server_line;

/// The step that adds a member, or changes whether it votes.
pub(crate) fn change_part(
    scene: &Scene<'_>,
    leader: &MemberFacts,
    id: MemberId,
    voter: bool,
    reason: &str,
) -> Step {
    let server = server_line(scene.ensemble.name(), &scene.observed.layout, id, voter);
    let change = Change::Join { member: id, voter, server };
    reconfigure(scene, leader, change, reason)
}

pub(crate) fn reconfigure(scene: &Scene<'_>, leader: &MemberFacts, change: Change, reason: &str) -> Step {
    let version = scene.view.membership.version;
    Step::Reconfigure { leader: leader.my_id, change, version, reason: reason.to_owned() }
}
