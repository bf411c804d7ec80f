//! The contract between `zk-server` and `zk-operator`: the server status of `/commands/member`, and the requests to `/acts`,
//! `/operator` and `/insight`.
//!
//! An operator meets older servers, from [`OLDEST_SERVER`] on, and newer ones. It ignores fields that it does not know, and an
//! answer that lacks a field is an error. So each new field must be an `Option` or have a default, and no field may go.
//! `tests/released.json` is an answer of the oldest server.

mod action;
mod chroot;
mod disk_shortage;
pub mod elections;
mod health;
pub mod insight;
pub mod latency;
mod member_data;
mod reconfig;
mod reload;
mod server_status;
mod source;
mod states;
mod termination_message;
#[cfg(test)]
mod tests;
mod version;
mod zxid;

pub use action::{AdminAction, DrainReport};
pub use chroot::{
    AclEntry, ApplicationLimits, Chroot, ChrootAnswer, ChrootRecord, ChrootRequest, ChrootState, Claimant,
    HeldPath, Holder, PREVIOUS_PASSWORD_SECONDS, PasswordState, Reclaim, Share,
};
pub use disk_shortage::DiskShortage;
pub use member_data::MemberData;
pub use reconfig::{ListItem, TextOrList, Version};
pub use reload::ReloadStatus;
pub use server_status::{
    DataProblem, Digest, EpochEnd, LastFault, LogPosition, MemoryStatus, ResyncReport, RetainedDataStatus,
    SelfCheck, ServerStatus,
};
pub use source::{Source, SourceServer, SourceSummary};
pub use states::{DataState, DiskState, FaultKind, ResyncPhase, Role};
pub use termination_message::TerminationMessage;
pub use version::{OLDEST_SERVER, is_too_old};
pub use zxid::Zxid;
