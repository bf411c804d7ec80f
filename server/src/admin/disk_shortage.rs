//! Tells a user which directory is short of space, and what takes that space.

use zk_core::peer_status::PeerStatus;
use zk_core::space::DiskHeadroom;
use zk_member_api::DiskShortage;

use super::context::Admin;

/// `None` while the headroom is enough. The retained data is that of the last [`super::disk_view::DiskView::look`].
pub(super) fn disk_shortage(admin: &Admin, peer_status: &PeerStatus) -> Option<DiskShortage> {
    let report = peer_status.disk.as_deref().filter(|report| report.headroom() != DiskHeadroom::Enough)?;
    let (space, config, sample) = (&report.space, &admin.config.storage, admin.disk.last());
    let (has_logs, has_snapshots) = (space.is_one_volume || report.is_about_logs(), !report.is_about_logs());
    let on_volume = |of_snapshots: u64, of_logs: u64| {
        u64::from(has_snapshots) * of_snapshots + u64::from(has_logs) * of_logs
    };

    let is_about_data = has_snapshots && report.for_data != DiskHeadroom::Enough;
    // The refusal ends only a little below the limit.
    let least_percent = if report.for_data == DiskHeadroom::Critical { 100 } else { 0 };
    let data_percent = (report.data_bytes.saturating_mul(100) / space.data_max().max(1)).max(least_percent);

    Some(DiskShortage {
        directory: if has_snapshots { &config.data_dir } else { &config.data_log_dir }.display().to_string(),
        total: report.volume().total,
        free: report.volume().free,
        snapshots: on_volume(space.snapshot_bytes + space.unfinished_bytes, 0),
        logs: on_volume(0, space.log_bytes),
        retained: on_volume(sample.retained_in_data_dir, sample.retained_in_log_dir),
        data_percent: is_about_data.then_some(data_percent),
    })
}

/// What a person must know about the disk of a member that serves, as a sentence without its period.
pub(super) fn disk_warning(admin: &Admin, peer_status: &PeerStatus) -> Option<String> {
    let cause = disk_shortage(admin, peer_status)
        .map(|shortage| format!(": {shortage}. Delete znodes, or free or add space"));
    Some(match (peer_status.disk_headroom(), peer_status.refuses_for_disk) {
        (DiskHeadroom::Critical, true) => format!("writes that add data are refused{}", cause?),
        (_, true) => {
            "writes that add data are refused, because too few followers have disk space: read their status"
                .to_owned()
        }
        (DiskHeadroom::Critical, false) => {
            format!("writes that add data are refused if they need this member{}", cause?)
        }
        (_, false) => format!("disk space is low{}", cause?),
    })
}
