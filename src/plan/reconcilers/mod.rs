//! The sub-reconcilers: each is one reason for the operator to act, and most have a file of their own.
//!
//! Begin with [`priority`], which has their order. [`rollout`] chooses the member that restarts next, and [`gate`] says whether
//! a member may stop now. [`context`] is the input of all of them, and [`outcome`] has their outcome.

pub(crate) mod bootstrap;
pub(crate) mod context;
pub(crate) mod deleted_pvcs;
pub(crate) mod fencing;
pub(crate) mod gate;
pub(crate) mod handover;
pub(crate) mod hibernation;
mod kept_history;
pub(crate) mod lead;
pub(crate) mod migration;
pub(crate) mod nodes;
pub(crate) mod outcome;
pub(crate) mod priority;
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
pub(crate) mod selected_node;
mod sessions;
pub(crate) mod storage;
pub(crate) mod storage_class;
pub(crate) mod vote_bound;
