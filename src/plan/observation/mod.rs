//! What the adapter, which calls the planner, saw of an ensemble, and what follows from it: who leads, who is in sync, whose data
//! differs, and since when.

pub(crate) mod certificates;
pub(crate) mod consistency;
pub(crate) mod fence;
pub(crate) mod history;
pub(crate) mod loss;
pub(crate) mod memory_limit;
pub(crate) mod observed;
pub(crate) mod old_reports;
pub(crate) mod server_status;
pub(crate) mod stage_progress;
pub(crate) mod too_old;
pub(crate) mod upgrade;
mod usable_secrets;
pub(crate) mod view;
