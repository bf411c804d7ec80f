//! The tools that read files without a server: `zk-server check`, `dump`, `compare`, `summary` and `recover`
//! (upstream `TxnLogToolkit`, `SnapshotFormatter`, `SnapshotComparer`, `SnapshotRecursiveSummary`; upstream has no
//! check of a whole directory).
//!
//! `cleanup` removes old files. `recover` writes beside the damaged log, unless it is told to replace it. For a check, the exit
//! code says whether a server could start.
//!
//! Only `main` imports this folder. It imports only `cli`.

mod check;
mod compare;
mod dump_log;
mod dump_snapshot;
mod format;
mod logs;
mod recover;
mod replay;
mod sizes;
mod summary;
mod verify;

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use tracing::error;
use zk_jute::Zxid;
use zk_store::{FileDisk, LONGEST_RECORD, StoreConfig, purge_directories};

use self::verify::VERSION_DIR;
use crate::cli::Exit;

/// Verifies a data directory and prints the problems. It checks every file alone, then the tree that they give, and
/// compares its digest after each transaction with the one in the log.
///
/// [`Exit::Clean`] if a server could start from the directory without losing data. Warnings are faults that a start
/// repairs or proves harmless (a torn tail, a repeated record). [`Exit::Other`] if there is an error, [`Exit::Usage`]
/// if `dir` or `log_dir` is not a data directory. Prints one problem a line, or one JSON object.
///
/// # Errors
/// A file cannot be read, or a write to `out` fails.
pub fn check(
    dir: &Path,
    log_dir: Option<PathBuf>,
    as_json: bool,
    out: &mut dyn Write,
) -> anyhow::Result<Exit> {
    let Some(config) = directories(dir, log_dir) else { return Ok(Exit::Usage) };
    let checked = check::Checked::of(&config)?;
    forgive_closed_pipe(checked.print(as_json, out))?;
    Ok(if checked.report.is_usable() { Exit::Clean } else { Exit::Other })
}

/// Removes the snapshots and logs that the newest `keep` intact snapshots do not need, and prints their names.
///
/// # Errors
/// A file cannot be read or removed, or a write to `out` fails.
pub fn cleanup(
    dir: &Path,
    log_dir: Option<PathBuf>,
    keep: usize,
    out: &mut dyn Write,
) -> anyhow::Result<Exit> {
    let Some(config) = directories(dir, log_dir) else { return Ok(Exit::Usage) };
    let purged = purge_directories(&FileDisk, &config, keep)?;
    for fault in &purged.faults {
        writeln!(out, "Not counting this snapshot: {fault}")?;
    }
    for file in purged.removed {
        writeln!(out, "Removing file: {}", file.display())?;
    }
    Ok(Exit::Clean)
}

/// The settings for reading a data directory. `None`, with a message, if it is not one.
fn directories(dir: &Path, log_dir: Option<PathBuf>) -> Option<StoreConfig> {
    let mut config = StoreConfig { max_record: LONGEST_RECORD, ..StoreConfig::new(dir) };
    config.log_dir = log_dir.unwrap_or_else(|| dir.to_owned());
    for dir in [&config.data_dir, &config.log_dir] {
        if !dir.join(VERSION_DIR).is_dir() {
            error!(
                "{} is not a data directory: there is no {VERSION_DIR} in it. If it has the files themselves, give it that name, and pass its parent",
                dir.display()
            );
            return None;
        }
    }
    Some(config)
}

/// Prints a transaction log or a snapshot. The magic number distinguishes them, or the name if that number is
/// unknown. The text is that of the tools of upstream; JSON has one object a line.
///
/// [`Exit::Clean`] if the file is intact to its end, [`Exit::Other`] if not, [`Exit::Usage`] if there is no such
/// file. The last line names a fault with file and offset.
///
/// # Errors
/// A file that cannot be read at all, and a failed write to `out`.
pub fn dump(file: &Path, as_json: bool, out: &mut dyn Write) -> anyhow::Result<Exit> {
    let Some(magic) = read_magic(file)? else { return Ok(Exit::Usage) };
    let name = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_snapshot = match &magic {
        b"ZKSN" => true,
        b"ZKLG" => false,
        _ => name.starts_with("snapshot."),
    };
    buffered(out, |out| match is_snapshot {
        true => dump_snapshot::print(file, as_json, out),
        false => dump_log::print(file, as_json, out),
    })
}

/// Prints the differences between two snapshots. With a threshold, prints nodes whose subtrees differ by more than
/// `bytes` or `nodes`, as upstream; a missing threshold is 0. Without thresholds, prints every node that is missing
/// in one snapshot or differs.
///
/// [`Exit::Clean`] if both were compared, whatever the result; [`Exit::Usage`] if there is no such file.
///
/// # Errors
/// A file that cannot be read or is damaged, and a failed write to `out`.
pub fn compare(
    files: [&Path; 2],
    bytes: Option<u64>,
    nodes: Option<u64>,
    as_json: bool,
    out: &mut dyn Write,
) -> anyhow::Result<Exit> {
    for file in files {
        if read_magic(file)?.is_none() {
            return Ok(Exit::Usage);
        }
    }
    let criterion = match (bytes, nodes) {
        (None, None) => compare::Criterion::Content,
        _ => compare::Criterion::Thresholds {
            bytes: bytes.unwrap_or_default(),
            nodes: nodes.unwrap_or_default(),
        },
    };
    buffered(out, |out| compare::print(files, criterion, as_json, out).map(|()| Exit::Clean))
}

/// Prints the number of nodes and bytes below `start`, and below each node under it that has children. Goes `depth`
/// levels down, or to the end if that is 0.
///
/// [`Exit::Usage`] if there is no such file, [`Exit::Other`] if there is no such node.
///
/// # Errors
/// A file that cannot be read or is damaged, and a failed write to `out`.
pub fn summary(
    file: &Path,
    start: &str,
    depth: usize,
    as_json: bool,
    out: &mut dyn Write,
) -> anyhow::Result<Exit> {
    if read_magic(file)?.is_none() {
        return Ok(Exit::Usage);
    }
    buffered(out, |out| summary::print(file, start, depth, as_json, out))
}

/// Repairs a damaged log, up to `last` if that is given: records get correct checksums if they still decode to the
/// next transaction. The result is `FILE.fixed`. With `in_place` it gets the name of the log, and the damaged log
/// becomes `FILE.damaged`.
///
/// [`Exit::Usage`] if there is no such file, or if one of these names exists already.
///
/// # Errors
/// The damage cannot be repaired (then nothing is written), a server uses the directory, or a write fails.
pub fn recover(file: &Path, last: Option<Zxid>, in_place: bool, out: &mut dyn Write) -> anyhow::Result<Exit> {
    if read_magic(file)?.is_none() {
        return Ok(Exit::Usage);
    }
    buffered(out, |out| recover::recover(file, last, in_place, out))
}

/// Runs `print` with a buffered writer.
fn buffered(
    out: &mut dyn Write,
    print: impl FnOnce(&mut dyn Write) -> anyhow::Result<Exit>,
) -> anyhow::Result<Exit> {
    let mut out = std::io::BufWriter::new(out);
    match print(&mut out).and_then(|exit| out.flush().map(|()| exit).map_err(Into::into)) {
        Err(failure) => forgive_closed_pipe(Err(failure)).map(|()| Exit::Clean),
        exit => exit,
    }
}

/// The first four bytes of a file, filled with zeros if it is shorter. `None` if there is no such file, which is
/// logged.
fn read_magic(file: &Path) -> anyhow::Result<Option<[u8; 4]>> {
    let mut magic = [0; 4];
    match File::open(file).and_then(|mut opened| opened.read_exact(&mut magic)) {
        Ok(()) => Ok(Some(magic)),
        Err(failure) if failure.kind() == ErrorKind::UnexpectedEof => Ok(Some(magic)),
        Err(failure) if matches!(failure.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) => {
            let advice = if file.is_dir() { ". Name a log or a snapshot in it" } else { "" };
            error!("cannot read {}: {failure}{advice}", file.display());
            Ok(None)
        }
        Err(failure) => Err(anyhow::anyhow!("cannot read {}: {failure}", file.display())),
    }
}

/// A reader that closes the pipe early (`| head`) is not an error.
fn forgive_closed_pipe(printed: anyhow::Result<()>) -> anyhow::Result<()> {
    match printed {
        Err(failure)
            if failure
                .downcast_ref::<std::io::Error>()
                .is_some_and(|failure| failure.kind() == ErrorKind::BrokenPipe) =>
        {
            Ok(())
        }
        other => other,
    }
}
