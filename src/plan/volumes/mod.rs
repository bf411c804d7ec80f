//! Decisions about volumes that an adapter needs before it can ask for a plan.

pub mod affinity;
mod claim_owners;
pub mod lost_pods;
pub mod old_volumes;

pub use self::claim_owners::claim_owners;
