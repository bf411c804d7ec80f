//! The write that puts the shares of tenants in force, and finds the chroots of each. No I/O.

use zk_core::tree::AccountLimits;
use zk_core::tree::{CHROOTS_NODE, DataTree, SHARES_NODE, TenantShare};
use zk_core::znode::path::is_under;
use zk_jute::OpCode;
use zk_jute::records::Acl;
use zk_jute::request::Request;
use zk_member_api::{ApplicationLimits, Share};

use super::chroot_record::{closed, parsed};
use super::session::Write;
use super::tree_writes::{create, create_with_parents, delete};

pub(in crate::admin) const fn account_limits(limits: ApplicationLimits) -> AccountLimits {
    let ApplicationLimits { requests_per_second, bytes_per_second, watches, sessions } = limits;
    AccountLimits { requests_per_second, bytes_per_second, watches, sessions }
}

pub(in crate::admin) const fn api_limits(limits: AccountLimits) -> ApplicationLimits {
    let AccountLimits { requests_per_second, bytes_per_second, watches, sessions } = limits;
    ApplicationLimits { requests_per_second, bytes_per_second, watches, sessions }
}

/// The name of the account that the applications of a tenant share. That of an application is its path, and so begins with `/`.
pub(in crate::admin) fn account_name(share: &TenantShare) -> String {
    format!("{}:{}", share.namespace, share.path)
}

/// The records decide which chroots count, so a tenant does not get rid of its data by deleting a `ZkNode`.
fn with_chroots(tree: &DataTree, shares: Vec<Share>) -> Vec<TenantShare> {
    let records: Vec<_> = parsed(tree).collect();
    let complete = |Share { namespace, path, nodes_max, bytes_max, limits }| {
        let of_tenant = records.iter().filter(|(chroot, record)| {
            let claimant = record.claimant().and_then(|name| name.split_once('/'));
            claimant.is_some_and(|(theirs, _)| theirs == namespace)
                && (*chroot == path || is_under(chroot, &path))
        });
        let chroots = of_tenant.map(|(chroot, _)| chroot.clone()).collect();
        TenantShare { namespace, path, nodes_max, bytes_max, limits: account_limits(limits), chroots }
    };
    shares.into_iter().map(complete).collect()
}

/// Empty if the tree has these shares.
pub(super) fn writes(tree: &DataTree, shares: Vec<Share>) -> Result<Vec<Write>, serde_json::Error> {
    let wanted = with_chroots(tree, shares);
    if tree.shares().map(|(share, _)| share).eq(&wanted) {
        return Ok(Vec::new());
    }
    if wanted.is_empty() {
        return Ok(vec![delete(SHARES_NODE)]);
    }

    let data = Some(serde_json::to_vec(&wanted)?.into());
    let mut writes = create_with_parents(tree, CHROOTS_NODE, &closed(), &[Acl::open()]);
    writes.push(match tree.node(SHARES_NODE) {
        Some(node) => (
            OpCode::SetData,
            Request::SetData { path: SHARES_NODE.into(), data, version: node.stat().version },
        ),
        None => create(SHARES_NODE, data, closed()),
    });
    Ok(writes)
}
