//! The names and contents of the objects. No object is ever changed.
//!
//! ```text
//! NAME/UID/index.HISTORY.NUMBER.FOLDER   empty: this backup exists until retention deletes it
//!          restore.N                     empty: the backups were restored N times
//!          origin.N.json                 the ensemble's namespace, name and spec; the highest N counts
//!          FOLDER/snapshot.ZXID
//!                 backup.json            written when the snapshot is verified
//!                 log.ZXID               the transactions from ZXID on, up to the next segment
//!                 link.ZXID.ZXID         empty: the second zxid begins an epoch and a segment, and follows the first
//!                 end.ZXID.MILLISECONDS  empty: the folder reaches ZXID, which has every write up to that time
//!                 hold.ZXID.MILLISECONDS the same, and it stays
//!                 check.N.json           the result of a replay
//! ```

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zk_jute::txn::LoggedTxn;
use zk_member_api::Zxid;

use crate::time::Time;

/// The version of this layout.
pub const FORMAT: u64 = 2;
pub(crate) const MANIFEST: &str = "backup.json";

/// The name of a folder. The time makes names unique and readable. Only in format 1 does it tell something about the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct FolderName {
    pub(crate) time: Time,
    /// The zxid of the snapshot.
    pub(crate) zxid: Zxid,
}

impl FolderName {
    pub(crate) fn read(text: &str) -> Option<Self> {
        let (time, zxid) = text.split_once('-')?;
        Some(Self { time: time.parse().ok()?, zxid: read_zxid(zxid)? })
            .filter(|name| name.to_string() == text)
    }
}

impl std::fmt::Display for FolderName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{:x}", self.time.timestamp().strftime("%Y%m%dT%H%M%SZ"), self.zxid.0)
    }
}

impl From<FolderName> for String {
    fn from(name: FolderName) -> Self {
        name.to_string()
    }
}

impl TryFrom<String> for FolderName {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::read(&text).ok_or("no name of a backup")
    }
}

/// The place of a backup among all of its ensemble.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct BackupRank {
    /// A *history* is a run of backups that continue each other. This number grows when a backup does not
    /// continue the one before it.
    pub(crate) history: u64,
    /// It grows with each backup. Two agents may give one number to two backups.
    pub(crate) number: u64,
}

/// Identifies one transaction. After `kubectl zk recover`, a zxid alone does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TxnStamp {
    pub(crate) zxid: Zxid,
    pub(crate) time: Time,
    pub(crate) checksum: u32,
}

impl TxnStamp {
    pub(crate) fn of(txn: &LoggedTxn) -> Self {
        Self { zxid: Zxid(txn.zxid().0), time: Time(txn.header.time), checksum: crc32fast::hash(&txn.bytes) }
    }
}

/// The folder has the transactions up to `zxid`, and they include every write that was acknowledged by `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EndMarker {
    pub(crate) zxid: Zxid,
    pub(crate) until: Time,
}

/// The name of an object, apart from the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupFile {
    Index(BackupRank, FolderName),
    Restore(u16),
    Origin(u64),
    Snapshot(Zxid),
    /// A *segment*: a log file with the transactions from this zxid on.
    Segment(Zxid),
    /// A *link*: an empty object that names the zxid before a segment that begins an epoch.
    Link(Zxid, Zxid),
    End(EndMarker),
    Hold(EndMarker),
    Check(u64),
}

fn read_zxid(text: &str) -> Option<Zxid> {
    i64::from_str_radix(text, 16).ok().filter(|zxid| *zxid >= 0).map(Zxid)
}

impl BackupFile {
    pub(crate) fn read(text: &str) -> Option<Self> {
        let marker =
            |zxid, until: &str| Some(EndMarker { zxid: read_zxid(zxid)?, until: Time(until.parse().ok()?) });
        Some(match text.split('.').collect::<Vec<_>>()[..] {
            ["index", history, number, name] => Self::Index(
                BackupRank { history: history.parse().ok()?, number: number.parse().ok()? },
                FolderName::read(name)?,
            ),
            ["restore", count] => Self::Restore(count.parse().ok()?),
            ["origin", number, "json"] => Self::Origin(number.parse().ok()?),
            ["snapshot", zxid] => Self::Snapshot(read_zxid(zxid)?),
            ["log", zxid] => Self::Segment(read_zxid(zxid)?),
            ["link", before, first] => Self::Link(read_zxid(before)?, read_zxid(first)?),
            ["end", zxid, until] => Self::End(marker(zxid, until)?),
            ["hold", zxid, until] => Self::Hold(marker(zxid, until)?),
            ["check", number, "json"] => Self::Check(number.parse().ok()?),
            _ => return None,
        })
    }
}

impl std::fmt::Display for BackupFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Index(rank, name) => write!(f, "index.{}.{}.{name}", rank.history, rank.number),
            Self::Restore(count) => write!(f, "restore.{count}"),
            Self::Origin(number) => write!(f, "origin.{number}.json"),
            Self::Snapshot(zxid) => write!(f, "snapshot.{:x}", zxid.0),
            Self::Segment(zxid) => write!(f, "log.{:x}", zxid.0),
            Self::Link(before, first) => write!(f, "link.{:x}.{:x}", before.0, first.0),
            Self::End(marker) => write!(f, "end.{:x}.{}", marker.zxid.0, marker.until.0),
            Self::Hold(marker) => write!(f, "hold.{:x}.{}", marker.zxid.0, marker.until.0),
            Self::Check(number) => write!(f, "check.{number}.json"),
        }
    }
}

/// `backup.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BackupManifest {
    pub(crate) format: u64,
    pub(crate) uid: String,
    #[serde(flatten)]
    pub(crate) rank: BackupRank,
    /// The newest backup when this one became complete.
    pub(crate) previous: Option<FolderName>,
    /// How far `previous` went at that moment, if this backup continues it.
    pub(crate) previous_end: Option<Zxid>,
    /// Why this backup does not continue `previous`.
    pub(crate) gap: Option<String>,
    /// Whether the leader's clock was behind the times of older backups when this history began.
    pub(crate) set_back: bool,
    /// The last request of a user.
    pub(crate) request: Option<String>,
    pub(crate) digest: i64,
    pub(crate) nodes: u64,
    /// The last transaction in the snapshot, if the members still had it.
    pub(crate) last: Option<TxnStamp>,
    /// The snapshot has no write after this time.
    pub(crate) from: Time,
    pub(crate) taken: Time,
    /// The same moment by the clock of the agent. It can only delay a deletion.
    pub(crate) agent_time: Time,
}

/// `backup.json` in format 1.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct OldManifest {
    /// The same in all backups of one history.
    pub(crate) since: Time,
    pub(crate) gap: Option<String>,
    pub(crate) request: Option<String>,
}

/// What a folder says about itself.
#[derive(Clone, Debug, Default)]
pub(crate) enum FolderDescription {
    #[default]
    Absent,
    Current(BackupManifest),
    Old(OldManifest),
    Damaged(String),
    Unreadable(String),
    /// It is not this program's or not this ensemble's. Nothing may use or delete it.
    Foreign(String),
}

impl FolderDescription {
    pub(crate) fn read(path: &str, bytes: &[u8], uid: &str) -> Self {
        let damaged = |why: &dyn std::fmt::Display| Self::Damaged(format!("{path}: {why}"));
        let fields: Value = match serde_json::from_slice(bytes) {
            Ok(fields) => fields,
            Err(error) => return damaged(&error),
        };
        let format = fields["format"].as_u64().unwrap_or_default();
        if (format == FORMAT || fields.get("crc32").is_some()) && !is_sealed(bytes) {
            return damaged(&"its checksum is wrong");
        }
        if format > FORMAT {
            let why =
                format!("it has format {format}, and this operator reads {FORMAT}: upgrade the operator");
            return Self::Foreign(format!("{path}: {why}"));
        }
        if fields["uid"].as_str().is_some_and(|found| found != uid) {
            let why = format!(
                "it belongs to another ensemble, {}: move it to the folder of that uid",
                fields["uid"]
            );
            return Self::Foreign(format!("{path}: {why}"));
        }
        let read = match format {
            FORMAT => serde_json::from_value(fields).map(Self::Current),
            _ => serde_json::from_value(fields).map(Self::Old),
        };
        read.unwrap_or_else(|error| damaged(&error))
    }
}

/// A tree that a replay has built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeSummary {
    pub zxid: Zxid,
    pub digest: i64,
    pub nodes: u64,
    /// The time of its last transaction. None if no file tells it.
    pub written: Option<Time>,
}

/// The manifest, the snapshot and the segments of a folder up to one segment. A change of the figures shows that an object was
/// lost or cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupExtent {
    pub(crate) last_piece: Zxid,
    pub(crate) objects: usize,
    pub(crate) bytes: u64,
}

/// The result of a replay of one backup, from its own objects.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Verification {
    pub(crate) time: Time,
    /// The last request for a drill.
    pub(crate) request: Option<String>,
    pub(crate) extent: BackupExtent,
    /// The tree of the snapshot, and the first time that a restore takes from it. None if the snapshot is of no use.
    pub(crate) start: Option<(TreeSummary, Time)>,
    /// The tree after the last segment. None if the replay did not get there.
    pub(crate) end: Option<TreeSummary>,
    /// Snapshots of later backups, and whether the replay gave their trees.
    pub(crate) joins: Vec<(Zxid, bool)>,
    pub(crate) damage: Option<String>,
    /// Checks in a row that could not read an object. Such damage may end by itself.
    pub(crate) unreadable: u32,
}

const SEAL: &str = ",\"crc32\":\"";

fn ending(body: &[u8]) -> String {
    format!("{SEAL}{:08x}\"}}", crc32fast::hash(body))
}

/// A JSON object whose last field is the checksum of the bytes before that field.
pub(crate) fn seal(value: &impl Serialize) -> Bytes {
    // These types have only fields that JSON can hold.
    let mut bytes = serde_json::to_vec(value).unwrap_or_default();
    bytes.pop();
    bytes.extend(ending(&bytes).bytes());
    bytes.into()
}

fn is_sealed(bytes: &[u8]) -> bool {
    let bytes = bytes.trim_ascii_end();
    let (body, end) = bytes.split_at(bytes.len().saturating_sub(ending(&[]).len()));
    end == ending(body).as_bytes()
}

pub(crate) fn unseal<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes).ok().filter(|_| is_sealed(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A manifest decides which snapshot a time gets, so it must never be read as another one.
    #[test]
    fn each_wrong_bit_of_a_manifest_is_damage() {
        let time = Time(1_800_000_000_000);
        let bytes = seal(&BackupManifest {
            format: FORMAT,
            uid: "u".to_owned(),
            rank: BackupRank { history: 1, number: 2 },
            previous: Some(FolderName { time, zxid: Zxid(3) }),
            previous_end: None,
            gap: None,
            set_back: false,
            request: None,
            digest: 4,
            nodes: 5,
            last: None,
            from: time,
            taken: time,
            agent_time: time,
        });
        assert!(matches!(FolderDescription::read("m", &bytes, "u"), FolderDescription::Current(_)));
        assert!(matches!(FolderDescription::read("m", &bytes, "other"), FolderDescription::Foreign(_)));
        for bit in 0..bytes.len() * 8 {
            let mut wrong = bytes.to_vec();
            wrong[bit / 8] ^= 1 << (bit % 8);
            assert!(
                matches!(FolderDescription::read("m", &wrong, "u"), FolderDescription::Damaged(_)),
                "bit {bit}"
            );
        }
    }
}
