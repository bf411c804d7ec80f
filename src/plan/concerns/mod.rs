//! The reasons to act, one in each file. [`agenda`] has their order, and [`gate`] what they must wait for.

pub(crate) mod agenda;
pub(crate) mod bootstrap;
pub(crate) mod deleted_claims;
pub(crate) mod fencing;
pub(crate) mod gate;
pub(crate) mod handover;
pub(crate) mod hibernation;
mod kept_history;
pub(crate) mod lead;
pub(crate) mod migration;
pub(crate) mod nodes;
pub(crate) mod reconfigure;
pub(crate) mod recovery;
pub(crate) mod reload;
pub(crate) mod relocation;
pub(crate) mod repair;
pub(crate) mod replace;
pub(crate) mod requests;
pub(crate) mod resync;
pub(crate) mod rollout;
pub(crate) mod rollout_state;
pub(crate) mod scaling;
pub(crate) mod scene;
mod sessions;
pub(crate) mod storage;
pub(crate) mod storage_class;
pub(crate) mod turn;
