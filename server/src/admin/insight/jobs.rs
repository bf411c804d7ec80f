//! The long jobs: walks of a clone of the tree, and readings of the files.
//!
//! A job gives up its core after each step. It keeps its priority, because it shares locks with the loop.

use std::fs::DirEntry;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_core::tree::DataTree;
use zk_core::znode::path::validate_path;
use zk_insight::{Answer, Files, JobOutput, JobProgress};
use zk_member_api::insight::{InsightJob, Reply, Scan, ScanAsked, Unanswered};
use zk_store::FileDisk;

use crate::admin::context::Admin;
use crate::disk::store_config::volume_of;

/// A clone keeps old versions of nodes in memory, so its walk ends after this time.
const WALK_MAX: Duration = Duration::from_secs(30);

type Report<'a> = &'a dyn Fn(String) -> Result<(), String>;

/// Blocks for a moment.
pub(super) fn ask(admin: Arc<Admin>, ticket: u64, job: InsightJob) -> Reply<Answer> {
    validate_path(job.path()).map_err(|error| Unanswered::Refused(error.to_string()))?;
    admin.job_slot.clone().ask(ticket, move |report| {
        let polite = |line| {
            std::thread::yield_now();
            report(line)
        };
        match &job {
            InsightJob::Sizes(asked) => walk(&admin, &polite, |tree, progress| {
                Ok(Answer::of(&zk_insight::sizes(tree, asked, progress)?))
            }),
            InsightJob::Locks { path } => walk(&admin, &polite, |tree, progress| {
                Ok(Answer::of(&zk_insight::locks(tree, path, progress)?))
            }),
            InsightJob::Changes(asked) => Ok(JobOutput::Answer(Answer::of(
                &files(&admin)?.changes(asked, &mut JobProgress::new(&mut &polite))?,
            ))),
            InsightJob::Past(asked) => {
                let past_subtree =
                    files(&admin)?.recall(asked, free_memory(&admin), &mut JobProgress::new(&mut &polite));
                Ok(JobOutput::of(past_subtree?, asked))
            }
            InsightJob::Scan(asked) => scan(&admin, asked, &polite),
            InsightJob::Restore { .. } => Err(Unanswered::NotHere("it has no backups".to_owned())),
        }
    })
}

/// The tree may grow during a job, so the job gets half of what is free.
fn free_memory(admin: &Admin) -> usize {
    let budget = *admin.shared.memory.read();
    budget.beside(admin.shared.tree.read().footprint()) / 2
}

/// The tree of a member that does not serve may lack the end of the log, or be gone. So its files count.
fn scan(admin: &Admin, asked: &ScanAsked, mut report: Report<'_>) -> Reply<JobOutput> {
    let storage = &admin.config.storage;
    let (directory, older) = match &asked.kept {
        Some(name) => kept_directory(&storage.data_dir, name)?,
        None if admin.shared.is_serving() => {
            return walk(admin, report, |tree, progress| {
                Ok(Answer::of(&zk_insight::scan(tree, asked, progress)?))
            });
        }
        None => ("version-2".to_owned(), Vec::new()),
    };
    let mut folders = [&storage.data_dir, &storage.data_log_dir].map(|dir| dir.join(&directory)).to_vec();
    // A `version-2` that is a link or a mount point has its retained histories inside.
    folders.extend([&storage.data_dir, &storage.data_log_dir].map(|dir| volume_of(dir).join(&directory)));
    folders.retain(|folder| folder.is_dir());
    let scan = zk_insight::scan_files(
        &FileDisk,
        &folders,
        asked,
        free_memory(admin),
        &mut JobProgress::new(&mut report),
    )
    .map_err(|unanswered| match unanswered {
        Unanswered::NotHere(why) if asked.kept.is_some() => {
            Unanswered::NotHere(format!("{directory}: {why}"))
        }
        other => other,
    })?;
    Ok(JobOutput::Answer(Answer::of(&Scan { directory: Some(directory), older, ..scan })))
}

/// The kept history or quarantine with this name. If the name is empty, the newest one and a list of the others.
fn kept_directory(data_dir: &Path, wanted: &str) -> Reply<(String, Vec<String>)> {
    let entries = std::fs::read_dir(data_dir).map_err(|error| Unanswered::NotHere(error.to_string()))?;
    let inside = std::fs::read_dir(data_dir.join("version-2")).into_iter().flatten();
    let entries = entries.chain(inside);
    let named = |entry: DirEntry| {
        Some((entry.metadata().ok()?.modified().ok()?, entry.file_name().into_string().ok()?))
    };
    let is_kept = |name: &str| name.starts_with("kept-") || name.starts_with("quarantine-");
    let mut found: Vec<_> = entries.flatten().filter_map(named).filter(|(_, name)| is_kept(name)).collect();
    found.sort();
    let names: Vec<String> = found.into_iter().map(|(_, name)| name).collect();
    match names.split_last() {
        None => Err(Unanswered::NotKept("it has no kept-* or quarantine-* directory".to_owned())),
        Some((newest, older)) if wanted.is_empty() => Ok((newest.clone(), older.to_vec())),
        Some(_) if names.iter().any(|name| name == wanted) => Ok((wanted.to_owned(), Vec::new())),
        Some(_) => Err(Unanswered::NotKept(format!("it has only {}", names.join(", ")))),
    }
}

fn walk(
    admin: &Admin,
    report: Report<'_>,
    work: impl FnOnce(&DataTree, &mut JobProgress<'_>) -> Reply<Answer>,
) -> Reply<JobOutput> {
    let (tree, began, mut looked) = (admin.tree(), Instant::now(), Instant::now());
    if tree.last_processed() == zk_jute::Zxid::ZERO && !admin.shared.is_serving() {
        return Err(Unanswered::NotHere("it has not loaded its data".to_owned()));
    }
    let mut go_on = |line| {
        // This thread may lose its core while it holds the lock, so it takes it seldom.
        if looked.elapsed() > Duration::from_millis(100) {
            looked = Instant::now();
            let present = admin.shared.tree.read().age();
            if !admin.shared.memory.read().has_headroom_for(tree.age(), present) {
                return Err(
                    "too many znodes changed meanwhile, and there is not enough free memory for their old versions"
                        .to_owned(),
                );
            }
        }
        if began.elapsed() > WALK_MAX {
            Err(format!("the walk took more than {} s", WALK_MAX.as_secs()))
        } else {
            report(line)
        }
    };
    work(&tree, &mut JobProgress::new(&mut go_on)).map(JobOutput::Answer)
}

fn files(admin: &Admin) -> Reply<Files<'static, FileDisk>> {
    let is_current = admin.shared.is_serving();
    let until = admin.shared.tree.read().last_processed();
    if until == zk_jute::Zxid::ZERO && !is_current {
        return Err(Unanswered::NotHere("it has not loaded its data".to_owned()));
    }
    Files::list(&FileDisk, &[admin.snap_dir(), admin.log_dir()], until, is_current)
}
