//! The rules for one znode that the tree and the watches share: its path, and who may use it.

mod acl;
mod ip;
pub mod path;
mod shared_acl;

pub use acl::{check_acl, masked_acl};
pub use ip::{ip_matches, is_valid_ip};
pub(crate) use shared_acl::{AclVerdicts, OPEN_ACL, Permissions, SHORT_ACL, SharedAcl};
