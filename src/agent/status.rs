//! Times and trees as the status of a resource has them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_backup::TreeSummary;
use zk_crd::TreeStatus;

/// k8s-openapi has an earlier version of jiff, with the same range of times.
pub(super) fn in_status(time: zk_backup::Time) -> Time {
    Time(zk_plan::Timestamp::from_millisecond(time.timestamp().as_millisecond()).unwrap_or_default())
}

pub(super) fn describe(time: zk_backup::Time, tree: TreeSummary) -> TreeStatus {
    TreeStatus {
        time: in_status(time),
        zxid: tree.zxid.to_string(),
        digest: format!("{:#x}", tree.digest),
        nodes: i64::try_from(tree.nodes).unwrap_or(i64::MAX),
        last_write_time: tree.written.map(|written| written.to_string()),
        warning: None,
    }
}
