//! Decisions about volumes that the adapter for Kubernetes, which calls the planner, needs apart from a plan.

pub mod affinity;
mod claim_owners;
pub mod lost_pods;
pub mod old_volumes;

pub use self::claim_owners::{claim_owners, deletes_claims};
