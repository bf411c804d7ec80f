//! Puts the limits in the records of chroots, and those of their tenants, into force at this member.

use std::sync::Arc;
use std::time::Duration;

use zk_core::client::ApplicationSpec;
use zk_core::pipeline::auth::id;
use zk_core::tree::AccountLimits;
use zk_core::tree::{DataTree, SHARES_NODE};

use super::chroot_record::{Record, parsed, records};
use super::shares::{account_limits, account_name};
use crate::admin::context::Admin;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Does not return. On a member without a token, only a client can have written records, so they do not count.
pub(crate) async fn follow(admin: Arc<Admin>) {
    let mut seen = Vec::new();
    while admin.config.admin.acts_token_file.is_some() {
        tokio::time::sleep(POLL_INTERVAL).await;
        if !admin.shared.is_serving() {
            continue;
        }
        let tree = admin.tree();
        let nodes = records(&tree).map(|(_, node)| node).chain(tree.node(SHARES_NODE));
        let versions: Vec<i64> = nodes.map(|node| node.mzxid()).collect();
        if std::mem::replace(&mut seen, versions) == seen {
            continue;
        }
        // Each connection checks its login and its limits again.
        admin
            .limits
            .applications
            .set(parsed(&tree).filter_map(|(path, record)| application(&tree, path, &record)));
    }
}

/// None if no limit applies to the chroot.
fn application(tree: &DataTree, path: String, record: &Record) -> Option<ApplicationSpec> {
    let shares = tree.shares().map(|(share, _)| share);
    let limiting =
        shares.filter(|share| share.limits != AccountLimits::default() && share.chroots.contains(&path));
    let mut accounts: Vec<_> = limiting.map(|share| (account_name(share), share.limits)).collect();
    if accounts.is_empty() && record.limits.is_none() {
        return None;
    }

    accounts.push((path.clone(), account_limits(record.limits.unwrap_or_default())));
    Some(ApplicationSpec {
        path,
        logins: record.logins().map(str::to_owned).collect(),
        guests: record.guests.iter().map(|(scheme, name)| id(scheme, name)).collect(),
        accounts,
    })
}
