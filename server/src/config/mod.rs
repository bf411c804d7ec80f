//! Reads `zoo.cfg`, the dynamic configuration file, `myid`, `-D` arguments and the environment into one checked
//! [`Config`] with all defaults (upstream `QuorumPeerConfig` and the many calls of `System.getProperty`).
//!
//! An unknown key gives a warning with its line. A bad value gives a message with file, line and the allowed values.
//! A key that asks for a protection and is misspelled or not implemented refuses the start, so that no server runs
//! unprotected by accident.
//!
//! All folders may import this one. It imports none of them.

mod build;
pub mod client;
mod client_ports;
mod ensemble;
mod environment;
mod follow;
mod home;
mod java_paths;
mod jvm_flags;
pub mod keys;
mod members;
mod memory;
pub mod metrics;
mod pauses;
pub mod principal;
mod reload;
mod reloadable;
mod rules;
pub mod sasl;
mod secrets;
mod settings;
pub mod source;
mod spelling;
mod strictness;
#[cfg(test)]
mod tests;
mod throttle;
pub mod tls;
mod tls_side;
mod typed;
pub mod written_list;

pub use build::{LoadedConfig, knows_old_ttls, load, load_for_client_port, written_value};
pub use environment::Sources;
pub use home::Home;
pub use jvm_flags::JvmFlags;
pub use memory::MemorySettings;
pub use pauses::PauseConfig;
pub use reload::{FileContents, present_login};
pub use reloadable::{Live, Reloadable, WordList};
pub use secrets::{text_without_secrets, without_secrets};
pub use settings::{AdminConfig, ClientPortConfig, Config, Following, NetConfig, StorageConfig};
pub use source::Diagnostic;
pub use throttle::ThrottleConfig;
pub use tls_side::Side;
pub use zk_core::config::{HostPort, Membership, ServerLine, properties, server_line};

/// The key of the file with the administrator's password, for the server and for `zk-cli`.
const SUPER_PASSWORD_FILE: &str = "DigestAuthenticationProvider.superPasswordFile";
