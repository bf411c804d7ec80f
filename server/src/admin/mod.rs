//! What operators see: four-letter words on the client port, HTTP commands and metrics on the admin port.
//!
//! Names and shapes are upstream's, because tools parse them. Only `member`, `/live`, `/ready`, `/operator` and `/insight` are ours.
//! The admin port also serves [`crate::admin_actions`], which change the member.
//!
//! `context` holds what all reports are made of. Only `server` and `ports` import this folder.

mod admin_actions;
mod authority;
mod catalog;
mod commands;
pub(crate) mod context;
mod disk_shortage;
pub(crate) mod disk_view;
mod environment;
mod expiry;
mod exposition;
mod guarded;
mod health;
pub(crate) mod http;
pub(crate) mod insight;
mod java_text;
mod json;
mod keeper_words;
mod last_ready;
pub(crate) mod latency;
mod member;
mod monitor;
mod operator;
mod problems;
mod process;
mod quota;
pub(crate) mod report_memory;
mod session_names;
mod shed;
mod snapshot_headroom;
pub(crate) mod thread;
mod trace_mask;
mod transfer;
mod viewer;
pub mod words;

use self::context::Admin;
pub use self::java_text::FULL_VERSION;
use self::java_text::{NOT_SERVING, java_double};
pub(crate) use self::member::api_position;
pub(crate) use self::operator::applications;
pub(crate) use operator::chroot_record::chroots_of;
