//! The ACL of a node, held outside of its tree.

use std::sync::{Arc, LazyLock};

use zk_jute::records::Acl;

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

    /// Bytes that it may keep in memory.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().flat_map(|acl| acl.iter()).map(|entry| 32 + entry.id.text_len()).sum()
    }
}

impl std::ops::Deref for SharedAcl {
    type Target = [Acl];

    fn deref(&self) -> &[Acl] {
        self.0.as_ref().unwrap_or(&OPEN_ACL)
    }
}
