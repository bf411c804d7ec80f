//! Which directory of a member is short of space, and what takes that space.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The text has shares in steps of so many percent, so that a status does not change with each write.
const PERCENT_STEP: u64 = 5;

/// The volume with the least headroom, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskShortage {
    /// The value of `dataDir` or of `dataLogDir`.
    pub directory: String,
    pub total: u64,
    pub free: u64,
    pub snapshots: u64,
    pub logs: u64,
    /// See [`crate::RetainedDataStatus`].
    pub retained: u64,
    /// The size of the znodes in percent of what the volume allows, if they are near that limit or beyond it.
    pub data_percent: Option<u64>,
}

impl fmt::Display for DiskShortage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { directory, total, free, snapshots, logs, retained, data_percent } = self;
        let rounded = |percent: u64| percent.saturating_add(PERCENT_STEP / 2) / PERCENT_STEP * PERCENT_STEP;
        let other = [free, snapshots, logs, retained]
            .into_iter()
            .fold(*total, |rest, bytes| rest.saturating_sub(*bytes));

        let kinds = [
            (*snapshots, "snapshots"),
            (*logs, "logs"),
            (*retained, "retained data"),
            (other, "other files"),
        ];
        let mut shares = kinds.map(|(bytes, kind)| (rounded(bytes / (total / 100).max(1)), kind));
        shares.sort_by_key(|(percent, _)| Reverse(*percent));
        let shares: Vec<String> = shares
            .iter()
            .filter(|(percent, _)| *percent > 0)
            .map(|(percent, kind)| format!("{percent} % {kind}"))
            .collect();

        write!(
            out,
            "the volume of {directory} has {}",
            if shares.is_empty() { "few files".to_owned() } else { shares.join(", ") }
        )?;
        match data_percent.map(rounded) {
            None => Ok(()),
            Some(100..) => write!(out, ", and the znodes are as large as its snapshots allow"),
            Some(percent) => {
                write!(out, ", and the znodes have {percent} % of the size that its snapshots allow")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_share_comes_first() {
        let shortage = DiskShortage {
            directory: "/data".to_owned(),
            total: 1000,
            free: 20,
            snapshots: 190,
            logs: 10,
            retained: 300,
            data_percent: None,
        };
        assert_eq!(
            shortage.to_string(),
            "the volume of /data has 50 % other files, 30 % retained data, 20 % snapshots"
        );

        let with_data =
            |percent| DiskShortage { data_percent: Some(percent), ..shortage.clone() }.to_string();
        assert!(
            with_data(84)
                .ends_with("snapshots, and the znodes have 85 % of the size that its snapshots allow")
        );
        assert!(with_data(u64::MAX).ends_with("as large as its snapshots allow"));
    }
}
