//! Offline verification of a data directory; never writes (`zk-server check`).
//!
//! The code of a start decides whether the directory is usable. The check also reads the files that a start does not need, and
//! warns of their faults. Callers that replay the log check the digests; see [`crate::dump::for_each_txn`].

use std::fmt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use zk_jute::Zxid;
use zk_jute::snapshot::{SnapshotHead, SnapshotNode};
use zk_jute::tree_snapshot::SnapshotSink;

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, MarkerContent};
use crate::log::dump::{LogFileEnd, dump_log};
use crate::names::{self, ACCEPTED_EPOCH, CLEAN, CURRENT_EPOCH, INSTALLING, Layout, Named};
use crate::record::epoch_file::{describe, epoch_in, read_epoch};
use crate::recovery::start::check_not_mixed;
use crate::retained::list::list_retained;
use crate::snapshot::reader::load_within;
use crate::store::Store;

/// How bad a [`Problem`] is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// A start repairs it, or proves it harmless.
    Warning,
    /// A start would refuse the directory, or lose data.
    Error,
}

/// A problem in the directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Problem {
    pub severity: Severity,
    pub file: PathBuf,
    /// Byte offset, where one makes sense.
    pub offset: Option<u64>,
    pub what: String,
}

/// One log file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct LogStatus {
    pub file: PathBuf,
    /// First and last zxid, in hexadecimal; `None` without a record.
    pub first: Option<String>,
    pub last: Option<String>,
    pub records: u64,
}

/// One snapshot file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct SnapshotStatus {
    pub file: PathBuf,
    /// In hexadecimal.
    pub zxid: String,
    /// Every checksum fits.
    pub valid: bool,
    pub nodes: u64,
    pub sessions: u64,
    /// Zxid and tree digest (both in hexadecimal) from the footer.
    pub digest: Option<(String, String)>,
}

/// Everything [`check_dir`] found.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct CheckReport {
    pub problems: Vec<Problem>,
    /// Oldest first.
    pub logs: Vec<LogStatus>,
    /// Newest first.
    pub snapshots: Vec<SnapshotStatus>,
    pub accepted_epoch: Option<u32>,
    pub current_epoch: Option<u32>,
    /// In hexadecimal.
    pub last_zxid: Option<String>,
    /// The marker of an orderly stop, in hexadecimal.
    pub clean: Option<String>,
}

impl CheckReport {
    /// True if a start could use the directory.
    pub fn is_usable(&self) -> bool {
        self.problems.iter().all(|problem| problem.severity < Severity::Error)
    }

    /// The report as one JSON object.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::to_value(self).expect("a report is plain data")
    }

    fn warn(&mut self, file: &Path, offset: Option<u64>, what: impl Into<String>) {
        self.problems.push(Problem {
            severity: Severity::Warning,
            file: file.to_owned(),
            offset,
            what: what.into(),
        });
    }

    /// Records an error as a problem, unless the file could not be read at all. It replaces a warning about the same place.
    fn absorb(&mut self, severity: Severity, error: StoreError) -> Result<(), StoreError> {
        let (file, offset, what) = match error {
            StoreError::Corrupt { file, offset, what } | StoreError::Unreadable { file, offset, what } => {
                (file, Some(offset), what)
            }
            StoreError::Refused { file, what } | StoreError::Incomplete { file, what } => (file, None, what),
            StoreError::Gap { ref file, .. } => (file.clone(), None, error.to_string()),
            StoreError::Config { what } => (PathBuf::new(), None, what),
            other => return Err(other),
        };
        self.problems
            .retain(|problem| offset.is_none() || (&problem.file, problem.offset) != (&file, offset));
        self.problems.push(Problem { severity, file, offset, what });
        Ok(())
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Warning => "warning",
            Severity::Error => "error",
        };
        write!(f, "{severity}: {}", self.file.display())?;
        if let Some(offset) = self.offset {
            write!(f, " at byte {offset}")?;
        }
        write!(f, ": {}", self.what)
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let or_none = |text: &Option<String>| text.clone().unwrap_or_else(|| "none".to_owned());
        for snapshot in &self.snapshots {
            let state = if snapshot.valid { "valid" } else { "INVALID" };
            let (file, nodes, sessions) = (snapshot.file.display(), snapshot.nodes, snapshot.sessions);
            writeln!(f, "{file}: {state}, {nodes} nodes, {sessions} sessions")?;
        }
        for log in &self.logs {
            let (file, first, last) = (log.file.display(), or_none(&log.first), or_none(&log.last));
            writeln!(f, "{file}: {} records, {first} to {last}", log.records)?;
        }
        let epoch = |epoch: Option<u32>| epoch.map_or("none".to_owned(), |epoch| epoch.to_string());
        let (accepted, current) = (epoch(self.accepted_epoch), epoch(self.current_epoch));
        writeln!(f, "acceptedEpoch {accepted}, currentEpoch {current}")?;
        writeln!(f, "last zxid {}, clean marker {}", or_none(&self.last_zxid), or_none(&self.clean))?;
        for problem in &self.problems {
            writeln!(f, "{problem}")?;
        }
        Ok(())
    }
}

/// Checks everything in the directories of `cfg`.
///
/// # Errors
/// [`StoreError::Io`] if something cannot be read at all. What is wrong with the content is in the report.
pub fn check_dir<D: Disk>(disk: &D, cfg: &StoreConfig) -> Result<CheckReport, StoreError> {
    let layout = Layout::new(cfg);
    let mut report = CheckReport::default();
    let (snapshot, mut last) = (check_snapshots(disk, &layout, cfg.max_record, &mut report)?, None);
    for log in &files::list_logs(disk, &layout)? {
        check_log(disk, log, &mut last, &mut report)?;
    }
    report.last_zxid = last.max(snapshot).map(|zxid| zxid.to_string());
    [report.accepted_epoch, report.current_epoch] = [ACCEPTED_EPOCH, CURRENT_EPOCH]
        .map(|name| Some(epoch_in(disk, layout.in_snap_dir(name)).ok()??.get()));
    match files::read_marker(disk, layout.in_snap_dir(CLEAN))? {
        MarkerContent::Absent => {}
        MarkerContent::At(zxid) => report.clean = Some(zxid.to_string()),
        MarkerContent::Unreadable { path, content } => {
            report.warn(&path, Some(0), format!("{content:?} is not a zxid"))
        }
    }
    for name in files::list(disk, &layout.snap_dir)?.iter().filter(|name| names::is_leftover(name)) {
        report.warn(&layout.in_snap_dir(name), None, "left by an interrupted write; a start removes it");
    }
    if let Some(file) = misplaced_copy(disk, cfg) {
        report.warn(&file, None, MISPLACED);
    }
    check_start(disk, cfg, &mut report).or_else(|refusal| report.absorb(Severity::Error, refusal))?;
    Ok(report)
}

/// The warning about the file of [`misplaced_copy`].
pub const MISPLACED: &str = "the member has no data, and does not read this file. To restore it, stop all members, and \
    replace version-2 with a directory that has the file and its neighbours directly in it";

/// If the member has no data, a log or snapshot that is one level above or below its place. It may be there on purpose.
pub fn misplaced_copy<D: Disk>(disk: &D, cfg: &StoreConfig) -> Option<PathBuf> {
    let entries = |dir: &PathBuf| {
        disk.list(dir).unwrap_or_default().iter().map(|name| dir.join(name)).collect::<Vec<_>>()
    };
    let has_data = |file: &PathBuf| {
        names::log_name(file).or(names::snapshot_zxid(file)).is_some_and(|zxid| zxid > Zxid::ZERO)
    };
    let own: Vec<_> = Layout::new(cfg).data_dirs().iter().flat_map(entries).collect();
    if own.iter().any(has_data) {
        return None;
    }
    // A `version-2` that is a link or a mount point has its quarantines inside.
    let retained: Vec<_> = list_retained(disk, cfg).into_iter().flatten().flat_map(|one| one.paths).collect();
    let below = own.iter().filter(|path| !retained.contains(path));
    below.chain([&cfg.data_dir, &cfg.log_dir]).flat_map(entries).find(has_data)
}

/// Returns the refusal of a start, or reports what that would repair.
fn check_start<D: Disk>(disk: &D, cfg: &StoreConfig, report: &mut CheckReport) -> Result<(), StoreError> {
    let (layout, store) = (Layout::new(cfg), Store::open(disk.clone(), cfg.clone()));
    if layout.split() {
        check_not_mixed(disk, &layout)?;
    }
    let installing = layout.in_snap_dir(INSTALLING);
    if store.interrupted_install()?.is_some() {
        report.warn(&installing, None, "the installation of a snapshot was interrupted; a start finishes it");
        return Ok(());
    }
    if let Some((from, to)) = store.find_download()? {
        report.snapshots.retain(|snapshot| snapshot.file != from);
        report.warn(&from, None, format!("a start renames it to {}", to.display()));
        return Ok(());
    }
    let accepted = store.dry_run()?;
    for (name, epoch) in accepted.epochs.corrections() {
        let path = layout.in_snap_dir(name);
        report.warn(
            &path,
            None,
            format!("{}; a start writes {epoch}", describe(&read_epoch(disk, path.clone())?)),
        );
    }
    if let Some(lost) = accepted.record.and_then(|found| found.lost) {
        report.warn(
            &lost,
            None,
            "this copy of the hard state is corrupt or missing; a start writes it from the other one",
        );
    }
    if accepted.unverified.is_some() {
        let logged = accepted.evidence.logged();
        let what = format!(
            "the files are a copy or look restored, and the member had logged at least {logged}. It first asks the other voters"
        );
        report.warn(&layout.log_dir, None, what);
    }
    Ok(())
}

#[derive(Default)]
struct Counter {
    nodes: u64,
    sessions: u64,
}

impl SnapshotSink for Counter {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.sessions += head.sessions.len() as u64;
        Ok(())
    }

    fn node(&mut self, _node: SnapshotNode<'_>) -> Result<(), String> {
        self.nodes += 1;
        Ok(())
    }
}

/// Returns the newest valid snapshot.
fn check_snapshots<D: Disk>(
    disk: &D,
    layout: &Layout,
    limit: usize,
    report: &mut CheckReport,
) -> Result<Option<Zxid>, StoreError> {
    let mut newest = None;
    for snapshot in files::list_snapshots(disk, layout)? {
        let mut counter = Counter::default();
        let loaded = load_within(disk, &snapshot.path, limit, &mut counter);
        let valid = loaded.is_ok();
        let digest = loaded.as_ref().ok().and_then(|tail| tail.digest);
        if let Err(error) = loaded {
            report.absorb(Severity::Warning, error)?;
        } else if newest.is_none() {
            newest = Some(snapshot.zxid);
        }
        report.snapshots.push(SnapshotStatus {
            file: snapshot.path,
            zxid: snapshot.zxid.to_string(),
            valid,
            nodes: counter.nodes,
            sessions: counter.sessions,
            digest: digest.map(|(zxid, _, digest)| (zxid.to_string(), format!("{digest:#x}"))),
        });
    }
    Ok(newest)
}

/// `last` is the highest zxid of the logs so far.
fn check_log<D: Disk>(
    disk: &D,
    log: &Named,
    last: &mut Option<Zxid>,
    report: &mut CheckReport,
) -> Result<(), StoreError> {
    let (mut seen, mut records, mut repeated) = (None::<(Zxid, Zxid)>, 0, 0);
    let end = dump_log(disk, &log.path, &mut |offset, txn| {
        if txn.borrows_zxid(*last) {
            return;
        }
        let zxid = txn.zxid();
        records += 1;
        seen = Some((seen.map_or(zxid, |(first, _)| first), zxid));
        match *last {
            Some(previous) if zxid <= previous => repeated += 1,
            Some(previous) if !zxid.follows(previous) => {
                report.warn(&log.path, Some(offset), format!("{zxid} does not follow {previous}"))
            }
            _ => {}
        }
        *last = (*last).max(Some(zxid));
    });
    if repeated > 0 {
        report.warn(&log.path, None, format!("{repeated} records repeat earlier ones"));
    }
    if let Some((first, _)) = seen.filter(|(first, _)| *first != log.zxid) {
        report.warn(&log.path, None, format!("the file begins with {first}"));
    }
    match end {
        Ok(LogFileEnd::Clean { .. }) => {}
        Ok(LogFileEnd::Headless) => report.warn(&log.path, Some(0), "there is no header"),
        Ok(LogFileEnd::Damaged { offset, what, .. }) => report.warn(&log.path, Some(offset), what),
        Err(error) => report.absorb(Severity::Warning, error)?,
    }
    let (first, last) = seen.map(|(first, last)| (first.to_string(), last.to_string())).unzip();
    report.logs.push(LogStatus { file: log.path.clone(), first, last, records });
    Ok(())
}
