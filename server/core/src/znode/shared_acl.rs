//! The ACL of a node, held outside of its tree.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use zk_jute::records::{Acl, Id};

use super::acl::check_acl;
use crate::config::Rules;

/// A list with so many entries is quicker to check than to look up.
pub(crate) const SHORT_ACL: usize = 16;

pub(crate) static OPEN_ACL: LazyLock<Arc<[Acl]>> = LazyLock::new(|| [Acl::open()].into());

/// A list that may outlive its nodes. It does not count the uses of the open ACL, which all threads read.
#[derive(Clone, Debug)]
pub(crate) struct SharedAcl(Option<Arc<[Acl]>>);

impl SharedAcl {
    /// `acl` comes from a tree.
    pub(crate) fn of(acl: &Arc<[Acl]>) -> Self {
        Self((!Arc::ptr_eq(acl, &OPEN_ACL)).then(|| acl.clone()))
    }

    pub(crate) fn copy(acl: &[Acl]) -> Self {
        Self((*acl != **OPEN_ACL).then(|| acl.into()))
    }
}

impl std::ops::Deref for SharedAcl {
    type Target = [Acl];

    fn deref(&self) -> &[Acl] {
        self.0.as_ref().unwrap_or(&OPEN_ACL)
    }
}

/// The results of checks against long ACLs, so that a transaction checks each only once for each `K`.
#[derive(Debug)]
pub(crate) struct AclVerdicts<K>(BTreeMap<(usize, K), (SharedAcl, bool)>);

impl<K> Default for AclVerdicts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> AclVerdicts<K> {
    pub(crate) fn of(&mut self, acl: &SharedAcl, key: K, check: impl FnOnce() -> bool) -> bool {
        if acl.len() <= SHORT_ACL {
            return check();
        }
        // The entry keeps the list, so no other list gets its address.
        self.0.entry((acl.as_ptr().addr(), key)).or_insert_with(|| (acl.clone(), check())).1
    }
}

/// The same for the parts of one read.
#[derive(Debug, Default)]
pub(crate) struct Permissions(RefCell<AclVerdicts<i32>>);

impl Permissions {
    /// `ids` must be the same in each call.
    pub(crate) fn grant(&self, acl: &Arc<[Acl]>, perm: i32, ids: &[Id], rules: &Rules) -> bool {
        let check = || check_acl(acl, perm, ids, rules).is_ok();
        if acl.len() <= SHORT_ACL {
            check()
        } else {
            self.0.borrow_mut().of(&SharedAcl::of(acl), perm, check)
        }
    }
}
