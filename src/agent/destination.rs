//! Finds, lists and drills the backups of a destination. It needs neither an ensemble nor a cluster.

use std::fmt::Write as _;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::json;
use zk_backup::ports::Clock as _;
use zk_backup::{Archive, BackupListing, BackupRow, ReplayTarget, Time, drill, ensembles, list, restore};
use zk_crd::TreeStatus;
use zk_text::Plain;
use zk_text::table::aligned;

use super::bucket::Bucket;
use super::clock::SystemClock;
use super::status::describe;
use super::store::{Access, Origin};
use crate::args::{BackupsArgs, DrillArgs};

/// Ensembles that a message names.
const NAMED_MAX: usize = 6;

/// # Errors
/// The field and the remedy.
pub(super) fn target(time: Option<&str>, zxid: Option<&str>) -> Result<ReplayTarget, String> {
    match (time, zxid) {
        (Some(time), _) => {
            time.trim().parse().map(ReplayTarget::Time).map_err(|_| {
                format!("time: {time:?} is no time with a zone: write it as 2027-01-31T12:00:00Z")
            })
        }
        (None, Some(zxid)) => {
            zxid.trim().parse().map(ReplayTarget::Zxid).map_err(|why| format!("zxid: {why}"))
        }
        (None, None) => Ok(ReplayTarget::End),
    }
}

/// The backups of all ensembles that fit. Never empty.
async fn fitting(
    bucket: &Arc<Bucket>,
    name: Option<&str>,
    uid: Option<&str>,
) -> anyhow::Result<Vec<Archive<Bucket, SystemClock>>> {
    let (all, field) = (ensembles(&**bucket, name).await?, |field| bucket.access.name(field));
    if all.is_empty() {
        let mut others: Vec<String> =
            ensembles(&**bucket, None).await?.into_iter().map(|(name, _)| name).collect();
        others.dedup();
        let (Some(name), false) = (name, others.is_empty()) else {
            bail!(
                "{}: there is no backup at this path: use the destinationPath of the old ensemble",
                field("destinationPath")
            );
        };
        bail!(
            "{}: this path has no backup of {name}: correct destinationPath, or name one of {}",
            field("serverName"),
            others.join(", ")
        );
    }
    let open = |(name, uid): &(String, String)| {
        let archive = Archive::new(bucket.clone(), SystemClock::start(), name, uid);
        if matches!(bucket.access.origin, Origin::Command(_)) { archive.impatient() } else { archive }
    };
    let chosen: Vec<_> =
        all.iter().filter(|(_, found)| uid.is_none_or(|uid| uid == found)).map(open).collect();
    if chosen.is_empty() {
        bail!(
            "{}: no backups have that uid, so {}",
            field("uid"),
            choice(all.iter().map(open).collect()).await?
        );
    }
    Ok(chosen)
}

/// The backups of one ensemble. It never guesses between several.
pub(super) async fn find(
    bucket: &Arc<Bucket>,
    name: &str,
    uid: Option<&str>,
) -> anyhow::Result<Archive<Bucket, SystemClock>> {
    match <[_; 1]>::try_from(fitting(bucket, Some(name), uid).await?) {
        Ok([archive]) => Ok(archive),
        Err(all) => bail!("{}: {}", bucket.access.name("uid"), choice(all).await?),
    }
}

/// Asks for one of `archives`. The most recent ones come first.
async fn choice(archives: Vec<Archive<Bucket, SystemClock>>) -> anyhow::Result<String> {
    let mut known = Vec::new();
    for archive in &archives {
        let listing = list(archive).await?;
        let namespace =
            origin(&listing).map(|origin| format!("namespace {}, ", origin.namespace)).unwrap_or_default();
        known.extend(
            listing.backups.last().map(|newest| (newest.first_time.floor(), listing.uid.clone(), namespace)),
        );
    }
    known.sort_unstable();
    let named: Vec<String> = known
        .iter()
        .rev()
        .take(NAMED_MAX)
        .map(|(time, uid, namespace)| format!("{uid} ({namespace}last snapshot {time})"))
        .collect();
    let which = match archives.len() {
        1 => "the ensemble that has".to_owned(),
        count => format!("one of the {count} ensembles that have"),
    };
    Ok(format!("name {which} backups here: {}", named.join(", ")))
}

/// The rest of a refusal, if another ensemble of this name may have the time that the user wants. Otherwise empty.
pub(super) async fn other_ensembles(bucket: &Arc<Bucket>, name: &str) -> String {
    let all = fitting(bucket, Some(name), None).await.unwrap_or_default();
    if all.len() < 2 {
        return String::new();
    }
    choice(all).await.map(|choice| format!(". Or add --uid, and {choice}")).unwrap_or_default()
}

/// None if the backups have no record, or one that this program cannot read.
fn origin(listing: &BackupListing) -> Option<zk_plan::restore::Origin> {
    serde_json::from_value(listing.origin.clone()?).ok()
}

/// Backups from which a restore works.
#[derive(Debug, Serialize, Deserialize)]
pub struct Verified {
    pub uid: String,
    /// None if the backups have no record.
    pub origin: Option<zk_plan::restore::Origin>,
    pub tree: TreeStatus,
}

/// Restores one point of the ensemble `name` at `--from` in memory. Without `time` and `zxid`, that is the latest one.
///
/// # Errors
/// As [`backups`], or the point cannot be restored, or the record of the origin cannot be read.
pub async fn verify(
    args: &BackupsArgs,
    name: &str,
    time: Option<&str>,
    zxid: Option<&str>,
) -> anyhow::Result<Verified> {
    let target = target(time, zxid).map_err(|why| anyhow!("--{why}"))?;
    let archive = find(&open(args)?, name, args.uid.as_deref()).await?;
    let origin = archive.origin().await?.map(serde_json::from_value).transpose();
    let origin = origin.context("the record of the ensemble's spec cannot be read: upgrade this program")?;

    let tree = describe(SystemClock::start().now(), restore(&archive, target).await?.summary);
    Ok(Verified { uid: archive.uid().to_owned(), origin, tree })
}

/// What a restore gives, for people.
#[must_use]
pub fn result(tree: &TreeStatus) -> String {
    let written =
        tree.last_write_time.as_ref().map(|time| format!(", last write at {time}")).unwrap_or_default();
    format!("a restore gives {} znodes at {}, digest {}{written}", tree.nodes, tree.zxid, tree.digest)
}

fn open(args: &BackupsArgs) -> anyhow::Result<Arc<Bucket>> {
    Ok(Arc::new(Bucket::new(Access::of_command(args)?)))
}

/// Prints the backups at `--from`.
///
/// # Errors
/// The destination cannot be read, or has no such backups.
pub async fn backups(args: &BackupsArgs, as_json: bool) -> anyhow::Result<()> {
    let mut all = Vec::new();
    for archive in fitting(&open(args)?, args.name.as_deref(), args.uid.as_deref()).await? {
        all.push(list(&archive).await?);
    }
    print(all, as_json);
    Ok(())
}

/// Restores in memory: the point that `args` name, or else each backup.
///
/// # Errors
/// As [`backups`], or the point cannot be restored.
pub async fn drills(args: &DrillArgs, as_json: bool) -> anyhow::Result<()> {
    let (bucket, name, uid) =
        (open(&args.backups)?, args.backups.name.as_deref(), args.backups.uid.as_deref());
    let target = target(args.time.as_deref(), args.zxid.as_deref()).map_err(|why| anyhow!("--{why}"))?;
    if target == ReplayTarget::End {
        let mut all = Vec::new();
        for archive in fitting(&bucket, name, uid).await? {
            all.push(drill(&archive).await?);
        }
        return verdict(all, as_json);
    }
    let name = name.ok_or_else(|| anyhow!("name the ensemble whose backups to restore"))?;
    let restored = restore(&find(&bucket, name, uid).await?, target).await?;
    let tree = describe(SystemClock::start().now(), restored.summary);
    if as_json {
        println!("{:#}", json!(tree));
    } else {
        println!("{}", result(&tree));
    }
    Ok(())
}

/// Prints the results of a drill.
///
/// # Errors
/// A backup is damaged, or there is none.
pub fn verdict(all: Vec<BackupListing>, as_json: bool) -> anyhow::Result<()> {
    let rows = || all.iter().flat_map(|listing| &listing.backups);
    let (count, damaged) = (rows().count(), rows().filter(|row| row.damage.is_some()).count());
    print(all, as_json);
    ensure!(count > 0, "no backup is complete");
    ensure!(damaged == 0, "{damaged} of {count} backups are corrupt");
    Ok(())
}

/// One table for each ensemble, the most recent one last.
pub fn print(mut all: Vec<BackupListing>, as_json: bool) {
    all.sort_by_key(|listing| {
        (listing.ensemble.clone(), listing.backups.last().map(|newest| newest.first_time))
    });
    let text = if as_json {
        format!("{:#}\n", json!({ "items": all }))
    } else {
        all.iter().map(table).collect::<Vec<_>>().join("\n")
    };
    // The reader may be `head`.
    let _ = std::io::Write::write_all(&mut std::io::stdout(), text.as_bytes());
}

/// Rounded up, in the units of Kubernetes.
fn size(bytes: u64) -> String {
    let (shift, unit) =
        [(30, "Gi"), (20, "Mi")].into_iter().find(|(shift, _)| bytes >> shift >= 10).unwrap_or((10, "Ki"));
    format!("{}{unit}", bytes.div_ceil(1 << shift))
}

fn table(listing: &BackupListing) -> String {
    let or = |value: Option<String>, none: &str| value.unwrap_or_else(|| none.to_owned());
    // The times are rounded inwards, so that a user can give them to a restore.
    let cells = |row: &BackupRow| {
        let (first, last) = (row.first_time.ceil(), row.last_time.map(Time::floor));
        [
            row.name.clone(),
            first.to_string(),
            or(last.filter(|last| *last >= first).map(|last| last.to_string()), "-"),
            row.first_zxid.to_string(),
            row.last_zxid.to_string(),
            or(row.nodes.map(|nodes| nodes.to_string()), "-"),
            size(row.bytes),
            or(
                row.verified.map(|time| time.floor().to_string()),
                if row.damage.is_some() { "corrupt" } else { "never" },
            ),
        ]
    };
    let titles =
        ["BACKUP", "FROM", "TO", "FIRST ZXID", "LAST ZXID", "ZNODES", "SIZE", "VERIFIED"].map(str::to_owned);
    let BackupListing { ensemble, uid, .. } = listing;
    let heading = match origin(listing) {
        Some(origin) => format!("ensemble {}/{ensemble}, uid {uid}: {}", origin.namespace, origin.summary()),
        None => format!("ensemble {ensemble}, uid {uid}: namespace and spec not recorded"),
    };
    let mut text = format!("{}\n", Plain(&heading));
    text += &aligned(std::iter::once(titles).chain(listing.backups.iter().map(cells)));
    for row in &listing.backups {
        for (what, why) in [("gap before", &row.gap), ("corruption in", &row.damage)] {
            let _ = why.as_ref().map(|why| writeln!(text, "{what} {}: {}", row.name, Plain(why)));
        }
    }
    text + &listing.foreign.iter().map(|why| format!("left out: {}\n", Plain(why))).collect::<String>()
}
