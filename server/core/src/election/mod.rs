//! Fast leader election: members choose a leader by votes over the election port. It imports no role; [`crate::peer`]
//! starts it.

mod candidacy;
pub(crate) mod census;
mod fast_leader_election;
mod remark;
mod report;
mod turns;
mod vote;

pub use candidacy::Candidacy;
pub use fast_leader_election::{Election, ElectionAction, Intervals, Outcome};
pub(crate) use remark::Remark;
pub(crate) use report::{Kind, Report};
pub use turns::CandidacyTurns;
pub use vote::{Round, Vote};
