//! The member that a learner connects to.

use zk_jute::ServerId;

use crate::effect::Port;
use crate::zab::base::Ctx;

/// Observers can connect to followers, which saves the leader's bandwidth. Each attempt takes the next member, and the
/// leader comes last.
pub(super) fn choose(ctx: &Ctx<'_>, leader: ServerId, observer: bool, attempt: u64) -> (ServerId, Port) {
    if !observer || !ctx.base.config.observer_master {
        return (leader, Port::Quorum);
    }
    let followers: Vec<ServerId> =
        ctx.base.members().committed.voters().filter(|sid| *sid != leader).collect();
    let turns = followers.len() as u64 + 1;
    let turn = attempt.wrapping_add(ctx.base.my_id().0.unsigned_abs()) % turns;
    followers
        .get(usize::try_from(turn).unwrap_or(usize::MAX))
        .map_or((leader, Port::Quorum), |sid| (*sid, Port::ObserverMaster))
}
