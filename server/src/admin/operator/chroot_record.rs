//! What the ensemble remembers of a chroot: which resource created it, and which identities owned it. No I/O.
//!
//! The record is a znode, so that a restore brings it back when the resource and its Secret are lost.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use zk_core::tree::{CHROOTS_NODE, DataTree, Node, chroot_record};
use zk_core::znode::path::is_under;
use zk_jute::consts::perms;
use zk_jute::records::Acl;
use zk_member_api::insight::{PastNode, ZkNodeLogin};
use zk_member_api::{ApplicationLimits, ChrootRecord, Claimant, Holder, PasswordState};

/// Earlier identities that a record holds.
const PREVIOUS_MAX: usize = 16;
/// Of those, so many work at a time. The operator has replaced the others before the record forgets them.
const VALID_MAX: usize = 4;
/// The creator in a stored or reconstructed record that names no resource.
const UNNAMED: &str = "";
/// The owner of a chroot whose passwords are revoked. No password has this hash. In the ACLs, it keeps the permissions of the
/// application for the next owner. So a revocation is a change of the password, which every version of the server understands.
const NOBODY: &str = "zkensemble.dev/revoked:none";

/// The data of the record, as JSON.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// The resource that created the chroot, while no other has taken it over.
    creator: Option<String>,
    /// The `digest` identity of the application.
    pub(super) owner: String,
    /// Only the ACL of a node that the resource takes over names `owner`.
    #[serde(skip)]
    owner_is_foreign: bool,
    /// Newest first.
    pub(super) previous: Vec<Previous>,
    /// When the record began, if the node is older. Passwords that no record knows count as replaced at this time.
    began_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) limits: Option<ApplicationLimits>,
    /// Scheme and id of the other logins in the ACL. The limits apply to them once they use the chroot.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) guests: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) holder: Option<Holder>,
    /// The owner is [`NOBODY`], and ACLs may still name the revoked passwords.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_revoking: bool,
}

/// An identity that the owner has replaced.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Previous {
    pub(super) id: String,
    since_ms: i64,
    /// It stays so, even if the clock goes back or the period grows.
    pub(super) expired: bool,
    /// It came from no Secret: any client may have created the path first. So it gets no further permissions.
    pub(super) foreign: bool,
}

impl Record {
    /// The record of the node at `path`. A record that is older than the node belongs to a node that was deleted.
    pub(super) fn stored(tree: &DataTree, path: &str) -> Option<Self> {
        let (node, record) = (tree.node(path)?, tree.node(&chroot_record(path))?);
        Self::of_path(tree, path).filter(|_| record.mzxid() >= node.stat().czxid)
    }

    /// The record of `path`, whatever became of the node.
    pub(super) fn of_path(tree: &DataTree, path: &str) -> Option<Self> {
        tree.chroots_directory()?;
        serde_json::from_slice(tree.node(&chroot_record(path))?.data()?).ok()
    }

    /// What the record of a deleted node still says: `undelete` can bring back an ACL with those identities.
    /// The resource `name` also keeps the passwords that it had itself.
    fn inherited(tree: &DataTree, path: &str, name: &str, owner: &str) -> Vec<Previous> {
        let Some(Self { creator, mut previous, .. }) = Self::of_path(tree, path) else { return Vec::new() };
        previous
            .retain(|previous| previous.expired || previous.id == owner || creator.as_deref() == Some(name));
        previous
    }

    /// The record as `claimant` would have it: for a node that exists, or that the request creates.
    pub(super) fn claimed(tree: &DataTree, path: &str, claimant: &Claimant, now_ms: i64) -> Self {
        let Claimant { name, set_up_since_ms, .. } = claimant;
        let Some(node) = tree.node(path) else {
            return Self {
                creator: Some(name.to_owned()),
                previous: Self::inherited(tree, path, name, ""),
                ..Self::default()
            };
        };
        let mut record =
            Self::stored(tree, path).unwrap_or_else(|| Self::reconstructed(tree, path, name, node, now_ms));
        record.owner_is_foreign &= set_up_since_ms.is_none();
        let in_its_time = set_up_since_ms.is_some_and(|since| node.stat().ctime >= since);
        let created =
            record.creator.is_some_and(|creator| creator == *name || creator == UNNAMED && in_its_time);
        record.creator = created.then(|| name.to_owned());
        record
    }

    /// A server without records gave a new chroot its ACL at once, and changed the ACL of a node that it took over. The
    /// first entry was the owner.
    fn reconstructed(tree: &DataTree, path: &str, name: &str, node: Node<'_>, now_ms: i64) -> Self {
        let first = tree.acl(node).first();
        let owner = first.filter(|entry| &*entry.id.scheme == "digest" && entry.perms == perms::ALL);
        let created =
            owner.is_some() && node.stat().aversion == 0 && tree.node(&chroot_record(path)).is_none();
        let owner = owner.map(|entry| entry.id.id.to_string()).unwrap_or_default();
        Self {
            creator: created.then(|| UNNAMED.to_owned()),
            previous: Self::inherited(tree, path, name, &owner),
            owner,
            owner_is_foreign: true,
            began_ms: Some(now_ms),
            ..Self::default()
        }
    }

    /// True if a restore in place has brought back the record of `path`, and no resource has held the path since.
    pub(super) fn is_from_backup(tree: &DataTree, path: &str, claimant: &Claimant) -> bool {
        let Some(new) = claimant.holder.as_ref().filter(|_| claimant.is_restored_in_place) else {
            return false;
        };
        let Some(record) = Self::stored(tree, path) else { return false };
        record.holder.is_none_or(|old| old.ensemble_uid != new.ensemble_uid)
    }

    /// True if the path may hold data of another than the claimant.
    pub(super) fn is_adopted(&self, tree: &DataTree, path: &str) -> bool {
        self.creator.is_none() || records_below(tree, path).next().is_some()
    }

    /// Makes `owner` the identity. The one before it works for `period_ms` more.
    pub(super) fn hand_to(&mut self, owner: String, now_ms: i64, period_ms: i64) {
        let before = std::mem::replace(&mut self.owner, owner);
        let foreign = std::mem::take(&mut self.owner_is_foreign);
        if !before.is_empty() && self.previous.iter().all(|previous| previous.id != before) {
            self.previous.insert(0, Previous { id: before, since_ms: now_ms, expired: false, foreign });
        }
        self.previous.retain(|previous| previous.id != self.owner);
        self.previous.truncate(PREVIOUS_MAX);
        for (index, previous) in self.previous.iter_mut().enumerate() {
            previous.expired |= index >= VALID_MAX || previous.since_ms.saturating_add(period_ms) <= now_ms;
            previous.expired |= previous.id == NOBODY;
        }
    }

    /// Makes `holder` the holder, after [`Self::hand_to`]. If it follows a resource that a user has deleted, the passwords of that
    /// one end, as they would have if the operator had seen the gap between the two.
    pub(super) fn pass_to(&mut self, holder: Option<Holder>) {
        if let (Some(old), Some(new)) = (&self.holder, &holder)
            && new.follows_deletion_of(old)
        {
            self.expire_previous();
        }
        self.holder = holder;
        self.is_revoking = false;
    }

    /// Ends all passwords.
    pub(super) fn revoke(&mut self, now_ms: i64) {
        self.hand_to(NOBODY.to_owned(), now_ms, 0);
        self.expire_previous();
    }

    pub(super) fn expire_previous(&mut self) {
        for previous in &mut self.previous {
            previous.expired = true;
        }
    }

    /// The record of `path` for a change that no resource asks for. Its passwords are logins even if the node is gone.
    pub(super) fn unclaimed(tree: &DataTree, path: &str) -> Option<Self> {
        let mut record = Self::of_path(tree, path)?;
        // A write makes the record younger than the node. That must not prove a creator for a node which a client has created.
        if tree.node(path).is_some() && Self::stored(tree, path).is_none() {
            record.creator = None;
        }
        Some(record)
    }

    /// What the operator may know of the record of `path`.
    pub(super) fn summary(self, path: String) -> ChrootRecord {
        let passwords = if self.owner != NOBODY {
            PasswordState::Valid
        } else if self.is_revoking {
            PasswordState::Revoking
        } else {
            PasswordState::Revoked
        };

        ChrootRecord { path, claimant: self.claimant().map(str::to_owned), holder: self.holder, passwords }
    }

    /// `NAMESPACE/NAME` of the holder, or else of the creator.
    pub(super) fn claimant(&self) -> Option<&str> {
        let creator = self.creator.as_deref().filter(|creator| *creator != UNNAMED);
        self.holder.as_ref().map(|holder| holder.name.as_str()).or(creator)
    }

    /// True if the time is over for the passwords from before the record.
    pub(super) fn unrecorded_expired(&self, now_ms: i64, period_ms: i64) -> bool {
        self.began_ms.is_some_and(|began| began.saturating_add(period_ms) <= now_ms)
    }

    /// The identities of the passwords that work. One that came from no Secret may be that of another application.
    pub(super) fn logins(&self) -> impl Iterator<Item = &str> {
        let previous = self.previous.iter().filter(|previous| !previous.expired && !previous.foreign);
        [self.owner.as_str()].into_iter().chain(previous.map(|previous| previous.id.as_str()))
    }

    /// The owner and all previous identities.
    pub(super) fn identities(&self) -> impl Iterator<Item = &str> {
        [self.owner.as_str()].into_iter().chain(self.previous.iter().map(|previous| previous.id.as_str()))
    }

    /// When the last of the previous identities stops working.
    pub(super) fn previous_until_ms(&self, period_ms: i64) -> Option<i64> {
        let valid = self.previous.iter().filter(|previous| !previous.expired);
        valid.map(|previous| previous.since_ms.saturating_add(period_ms)).max()
    }
}

/// The records of the chroots below `path`.
pub(super) fn records_below(tree: &DataTree, path: &str) -> impl Iterator<Item = String> {
    let prefix = chroot_record(&format!("{path}/"));
    let names = tree.node(CHROOTS_NODE).into_iter().flat_map(|records| records.child_names());
    names.map(|name| format!("{CHROOTS_NODE}/{name}")).filter(move |record| record.starts_with(&prefix))
}

/// The ACL of the records and of their directory. A record has the hashes of passwords.
pub(super) fn closed() -> Vec<Acl> {
    vec![Acl { perms: 0, ..Acl::open() }]
}

/// True if a client may have written what stands in the place of the records.
pub(super) fn are_planted(tree: &DataTree) -> bool {
    tree.node(CHROOTS_NODE).is_some() && tree.chroots_directory().is_none()
}

/// The path of each chroot, and the node of its record.
pub(in crate::admin) fn records(tree: &DataTree) -> impl Iterator<Item = (String, Node<'_>)> {
    let names = tree.chroots_directory().into_iter().flat_map(|records| records.child_names());
    // The shares of the tenants are in the same directory.
    let names = names.filter(|name| name.starts_with("%2F"));
    let path = |name: &str| name.replace("%2F", "/").replace("%25", "%");
    names.filter_map(move |name| Some((path(name), tree.node(&format!("{CHROOTS_NODE}/{name}"))?)))
}

/// The paths of the chroots that have a password with this `digest` identity now.
pub(crate) fn chroots_of(tree: &DataTree, identity: &str) -> Vec<String> {
    // JSON escapes no character of a hash, and most records need no parser then.
    let hash = identity.rsplit(':').next().unwrap_or_default();
    let with_login = |(path, node): (String, Node<'_>)| {
        let text = str::from_utf8(node.data()?).ok().filter(|text| text.contains(hash))?;
        serde_json::from_str::<Record>(text).ok()?.logins().any(|login| login == identity).then_some(path)
    };
    records(tree).filter_map(with_login).collect()
}

/// The path of each chroot, and its record.
pub(super) fn parsed(tree: &DataTree) -> impl Iterator<Item = (String, Record)> {
    records(tree).filter_map(|(path, node)| Some((path, serde_json::from_slice(node.data()?).ok()?)))
}

/// The path of each chroot, and the [claimant](Record::claimant) in its record.
pub(in crate::admin) fn claimants(tree: &DataTree) -> HashMap<String, Option<String>> {
    parsed(tree).map(|(path, record)| (path, record.claimant().map(str::to_owned))).collect()
}

/// The `digest` identities for which [`chroots_of`] finds a chroot.
pub(in crate::admin) fn chroot_logins(tree: &DataTree) -> HashMap<String, ZkNodeLogin> {
    let mut logins = HashMap::new();
    for (path, record) in parsed(tree) {
        let name = record.claimant().unwrap_or(&path);
        for id in record.logins() {
            logins.insert(
                id.to_owned(),
                ZkNodeLogin { name: name.to_owned(), is_previous: id != record.owner },
            );
        }
    }
    logins
}

/// Gives the permissions of each expired password to the present one, before `undelete` brings these nodes back.
pub(in crate::admin) fn replace_expired(tree: &DataTree, nodes: &mut [PastNode]) {
    for (root, record) in
        parsed(tree).filter(|(_, record)| record.previous.iter().any(|previous| previous.expired))
    {
        let inside = nodes.iter_mut().filter(|node| node.path == root || is_under(&node.path, &root));
        let is_expired =
            |id: &str| record.previous.iter().any(|previous| previous.expired && previous.id == id);
        for entry in inside
            .flat_map(|node| &mut node.acl)
            .filter(|entry| entry.scheme == "digest" && is_expired(&entry.id))
        {
            entry.id.clone_from(&record.owner);
        }
    }
}
