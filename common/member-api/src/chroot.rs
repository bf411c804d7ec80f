//! The requests to `/operator/chroot`, which manage the subtree of one application, the answer of `/operator/chroots`, and the
//! body of `/operator/shares`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How long a replaced password works, unless the request says otherwise: one day.
pub const PREVIOUS_PASSWORD_SECONDS: u32 = 86_400;

/// A request. It can be repeated. It has no `Debug`, because it holds the hash of a password.
///
/// A server refuses a request or a field that it does not know with the status 422, and so never ignores a guard.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChrootRequest {
    /// Create the node and its parents if they are missing, and set its ACL and its quota.
    Ensure(Chroot),
    /// Delete a subtree and its quota, if the claimant created it.
    Reclaim(Reclaim),
    /// End all passwords of a subtree. The data stays, and a later `Ensure` gives its password their permissions.
    Revoke(HeldPath),
    /// Forget the [installation](Holder::installation) of the holder. The passwords stay.
    Release(HeldPath),
}

/// A subtree, with the holder that its record had when the operator decided. With another holder, the request does nothing.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HeldPath {
    pub path: String,
    pub holder: Option<Holder>,
}

/// The resource that last put a subtree in force, and where it did so. A record travels with a backup, so this tells a resource
/// that was deleted from one that has yet to be applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// `NAMESPACE/NAME`.
    pub name: String,
    pub uid: String,
    /// The uid of the `ZkEnsemble`.
    pub ensemble_uid: String,
    /// A value that changes when the operator is uninstalled. None after the CRD of the resource was deleted.
    pub installation: Option<String>,
}

impl Holder {
    /// Whether `old` is another resource in the same `ZkEnsemble`, under the same installation. Only a user can have removed it then.
    pub fn follows_deletion_of(&self, old: &Self) -> bool {
        let is_same_installation = old.installation.is_some() && old.installation == self.installation;
        is_same_installation && old.ensemble_uid == self.ensemble_uid && old.uid != self.uid
    }
}

/// What a record says about a subtree, without its passwords.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChrootRecord {
    pub path: String,
    /// `NAMESPACE/NAME` of the holder, or else of the creator.
    pub claimant: Option<String>,
    /// None in a stored record that names none.
    pub holder: Option<Holder>,
    pub passwords: PasswordState,
}

/// How far the passwords of a subtree are revoked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PasswordState {
    #[default]
    Valid,
    /// They are no login any more, but ACLs may still name them.
    Revoking,
    Revoked,
}

/// The wanted state of a subtree.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Chroot {
    pub path: String,
    /// The `digest` identity that gets all permissions: `USER:HASH`, with SHA-1.
    pub identity: String,
    /// Further entries.
    pub acl: Vec<AclEntry>,
    /// Limits by their names in `zookeeper_limits`, such as `countHardLimit`. Empty for no quota.
    pub quota: BTreeMap<String, i64>,
    pub claimant: Claimant,
    /// How long the identity before this one keeps its permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_password_seconds: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<ApplicationLimits>,
}

/// What the connections of one application may use at each member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ApplicationLimits {
    pub requests_per_second: Option<u64>,
    pub bytes_per_second: Option<u64>,
    pub watches: Option<u64>,
    pub sessions: Option<u64>,
}

/// An entry of `spec.tenants` that has a quota or limits. `PUT /operator/shares` takes the list of all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Share {
    pub namespace: String,
    pub path: String,
    pub nodes_max: Option<u64>,
    pub bytes_max: Option<u64>,
    pub limits: ApplicationLimits,
}

/// The resource that a request is for.
#[derive(Serialize, Deserialize)]
pub struct Claimant {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// When the resource was created, in milliseconds since 1970, if it got its path without a record of the creator.
    pub set_up_since_ms: Option<i64>,
    /// What the record should name as its holder. It is no guard, so a server that does not know it may ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<Holder>,
    /// The ensemble of `holder` began with a restore in place. So a record without its uid is from the backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored_in_place: bool,
}

/// The deletion of a subtree.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reclaim {
    pub path: String,
    pub claimant: Claimant,
    /// The user wants the subtree deleted even if the claimant did not create it.
    pub delete_adopted: bool,
}

/// One entry of an ACL.
#[derive(Serialize, Deserialize)]
pub struct AclEntry {
    pub scheme: String,
    pub id: String,
    /// Letters of `cdrwa`.
    pub permissions: String,
}

/// The answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct ChrootAnswer {
    /// How many changes the member made. A large deletion needs several requests, and is complete when this is zero.
    pub changes: usize,
    pub state: ChrootState,
}

/// The subtree after a request.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ChrootState {
    /// This request created the node.
    pub created: bool,
    /// Nothing proves that the claimant created the node.
    pub adopted: bool,
    /// The same request has more to do.
    pub unfinished: bool,
    /// When the previous password stops working, in milliseconds since 1970.
    pub previous_until_ms: Option<i64>,
    /// Why the quota of the request is not in force. The rest of the request is.
    pub quota_refusal: Option<String>,
    /// A path above or below the chroot that has a quota.
    pub foreign_quota: Option<String>,
}
