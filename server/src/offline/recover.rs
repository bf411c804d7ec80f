//! `zk-server repair-log`: repairs a damaged log (upstream `TxnLogToolkit --recover`, and `--chop` with a last zxid).

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use rustix::fs::{FlockOperation, flock};
use tracing::error;
use zk_jute::Zxid;
use zk_store::FileDisk;
use zk_store::permissions::close_to_others;
use zk_store::repair_frames::{RepairedRecord, repair_log_frames};

use super::dump_log::summary;
use crate::cli::Exit;

/// Writes the repaired `file` beside it as `NAME.fixed`. With `in_place`, that file gets the name of the log, and the
/// damaged log is kept as `NAME.damaged`.
///
/// # Errors
/// A file cannot be read or written, a server uses the directory, or a write to `out` fails.
pub(super) fn recover(
    file: &Path,
    last: Option<Zxid>,
    in_place: bool,
    out: &mut dyn Write,
) -> anyhow::Result<Exit> {
    let (fixed, damaged) = (beside(file, ".fixed"), beside(file, ".damaged"));
    for taken in [&fixed, &damaged].into_iter().take(if in_place { 2 } else { 1 }) {
        if taken.exists() {
            error!("{} exists already", taken.display());
            return Ok(Exit::Usage);
        }
    }
    let _lock = if in_place { Some(lock(file)?) } else { None };
    let mut lines = Vec::new();
    let repaired =
        repair_log_frames(&FileDisk, file, &fixed, last, &mut |RepairedRecord { offset, txn, what }| {
            lines.push(format!("zxid {} at byte {offset}: {what} ({})", txn.zxid(), summary(txn)));
        });
    for line in &lines {
        writeln!(out, "mended {line}")?;
    }
    let log = repaired.context("nothing was written; --last ZXID keeps what is before the corruption")?;
    if let Some(torn) = &log.torn {
        writeln!(out, "left out an unfinished append: {torn}")?;
    }
    let written = if in_place { replace(file, &fixed, &damaged)? } else { &fixed };
    writeln!(
        out,
        "{}: {} transactions up to {}, {} of them mended",
        written.display(),
        log.transactions,
        log.last,
        lines.len()
    )?;
    if !lines.is_empty() {
        writeln!(out, "bytes of what was mended may be wrong: `zk-server check` compares the digests")?;
    }
    Ok(Exit::Clean)
}

fn beside(file: &Path, ending: &str) -> PathBuf {
    let mut name = OsString::from(file);
    name.push(ending);
    name.into()
}

/// Locks the directory of the log, `dataLogDir`, against servers.
fn lock(file: &Path) -> anyhow::Result<File> {
    let dir = fs::canonicalize(file).with_context(|| file.display().to_string())?;
    let dir = dir.parent().and_then(Path::parent).context("a log is in version-2 of a data directory")?;
    let opened = File::open(dir).with_context(|| dir.display().to_string())?;
    flock(&opened, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => anyhow::anyhow!("{} is used by a server; stop it first", dir.display()),
        _ => anyhow::anyhow!("{} cannot be locked: {error}", dir.display()),
    })?;
    Ok(opened)
}

/// Replaces the log. At every moment a file with the name of the log exists.
fn replace<'a>(file: &'a Path, fixed: &Path, damaged: &Path) -> anyhow::Result<&'a Path> {
    fs::hard_link(file, damaged)
        .with_context(|| format!("cannot keep the corrupt log as {}", damaged.display()))?;
    // The server closes this file at its next start, if this user may not.
    let _ = close_to_others(damaged);
    fs::rename(fixed, file).with_context(|| format!("cannot replace {}", file.display()))?;
    let dir = file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(dir)
        .and_then(|dir| dir.sync_all())
        .with_context(|| format!("cannot sync {}", dir.display()))?;
    Ok(file)
}
