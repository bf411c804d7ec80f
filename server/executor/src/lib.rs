//! Carries out the disk operations of the core with the store. The server and the simulator share this code, so seeds run the
//! server's decisions to keep and to delete. Threads, metrics and the grouping of appends stay with the [`Host`].
//!
//! The front pages of [`zk_core`] and [`zk_store`] list the words that the comments use.

mod errors;
mod purge_goal;
mod purger;

use tracing::{error, info, warn};
use zk_core::admin_actions::Marker;
use zk_core::config::Membership;
use zk_core::effect::{HistoryToKeep, PersistOp};
use zk_core::input::{LoadedData, Persisted};
use zk_core::replay::Replayed;
use zk_core::space::{DiskHeadroom, DiskSpace};
use zk_core::tree::DataTree;
use zk_jute::Zxid;
use zk_jute::damage::{HistoryState, TrustedHistory};
use zk_jute::tree_snapshot::UnappliedTail;
use zk_store::{Disk, MemberFiles, Recovered, Store, StoreError, discard_older_quarantines, stream_snapshot};

pub use self::errors::{disk_error, failure};
pub use self::purge_goal::{goal_for_data, measure};
use self::purge_goal::{goal_for_installation, goal_for_log};
use self::purger::purge_at_once;
pub use self::purger::{PurgeEvent, PurgeProgress, Purger};

pub const KEPT_REMEDY: &str = "The copy may be the wrong data, so first compare it with `zk-server diff --kept`. To serve it, follow \
    \"Serve a kept history\" in docs/troubleshooting/recover-on-hosts.md. If you do not need it, run `zk-server discard NAME`";

const NEEDS_COPY: &str = "the leader never had the data of this member, and the member joins only when it has a copy: \
    free some disk space, or run `zk-server resync`";

pub type LoadedHistory = Recovered<(DataTree, Replayed)>;

/// The program around the store.
pub trait Host {
    type Disk: Disk + Send + 'static;

    fn store(&mut self) -> &mut Store<Self::Disk>;

    /// `None` without `reconfigEnabled`.
    fn member_files(&self) -> Option<&MemberFiles<Self::Disk>>;

    /// The `text` of `zoo.cfg` with a `pointer` to the file of `members`.
    fn point_to(&self, members: &Membership, text: &str, pointer: &str) -> String;

    /// # Errors
    /// Those of [`Store::recover_as`], which it calls.
    fn recover(
        &mut self,
        unapplied: Option<UnappliedTail>,
        readers: bool,
    ) -> Result<LoadedHistory, StoreError>;

    /// A function that measures the volumes.
    fn gauge(&self) -> Box<dyn Fn() -> DiskSpace>;

    /// Runs work that takes longer than a write may wait.
    fn spawn(&self, work: impl FnOnce() + Send + 'static);
}

/// # Errors
/// Those of the store. The caller drops all operations up to the next load.
pub fn carry_out(host: &mut impl Host, op: &PersistOp) -> Result<Persisted, StoreError> {
    let store = host.store();
    match op {
        PersistOp::Load { unapplied, readers } => return load(host, *unapplied, *readers),
        PersistOp::RepairLog(offer) => return store.log_repair(offer.as_deref()).map(Persisted::RepairLog),
        PersistOp::Marker(what) => return marker(host, what),
        PersistOp::Append { .. } => unreachable!("the host groups appends"),
        PersistOp::WriteAcceptedEpoch(epoch) => store.write_accepted_epoch(*epoch)?,
        PersistOp::WriteCurrentEpoch(epoch) => {
            store.write_current_epoch(*epoch)?;
            store.forget_consent()?;
        }
        PersistOp::Keep(what) => keep(store, what)?,
        PersistOp::Truncate { zxid } => store.truncate(*zxid)?,
        PersistOp::InstallSnapshot { link, tree_snapshot, current, tail, lineage } => {
            let log = tail.iter().map(|(_, body)| body.len() as u64).sum();
            let (transfer, zxid) = (link.map(|link| link.0), tree_snapshot.last_processed());
            let received = host.store().received_bytes(transfer, zxid);
            let bytes = if received.is_some() {
                0
            } else {
                stream_snapshot(&**tree_snapshot, zxid, &mut |_| Ok(()))?
            };

            let (space, store) = (host.gauge(), host.store());
            purge_at_once(store, || goal_for_installation(&space(), bytes, log))?;
            store.stage_lineage(lineage)?;
            store.install_received(received.and(transfer), &**tree_snapshot, zxid, tail, *current)?;
            store.forget_consent()?;
        }
        PersistOp::RollLog => store.roll()?,
        PersistOp::WriteMembers(members) => host.member_files().map_or(Ok(()), |files| {
            let supersedes = |seen: &str| Membership::version_of(seen.as_bytes()) <= members.version;
            files.write_committed(
                members.version,
                &members.to_file(false),
                |text, to| host.point_to(members, text, to),
                supersedes,
            )
        })?,
        PersistOp::WriteSeenMembers(seen) => {
            let text = seen.as_ref().map(|seen| seen.to_file(true));
            host.member_files().map_or(Ok(()), |files| files.write_seen(text.as_deref()))?;
        }
        PersistOp::WriteCleanMarker { zxid, committed } => {
            store.write_clean_marker(*zxid)?;
            store.remember_committed(*committed)?;
        }
    }
    Ok(Persisted::Done)
}

fn load(
    host: &mut impl Host,
    unapplied: Option<UnappliedTail>,
    readers: bool,
) -> Result<Persisted, StoreError> {
    let found = host.recover(unapplied, readers)?;
    for repair in &found.repairs {
        warn!(%repair, "recovery repaired the data directory");
    }
    let (tree, replayed) = found.tree_snapshot;
    if found.snapshot_zxid.is_none() && found.tail.is_empty() && found.history == HistoryState::Intact {
        // Upstream writes this file for a new database. Without it, a Java server could not start on this directory.
        host.store().write_snapshot(&tree, Zxid::ZERO)?;
    }

    // The first write of the next role would fail, and take the store out of use before a purge beside it has ended.
    let space = host.gauge();
    if space().judge(0, None).by_free_space() == DiskHeadroom::Critical {
        let (_, config) = host.store().directory();
        let data_bytes =
            tree.snapshot_bytes() + found.tail.iter().map(|txn| txn.bytes.len() as u64).sum::<u64>();
        purge_at_once(host.store(), || goal_for_log(&space(), data_bytes, config.asks_voters))?;
    }

    Ok(Persisted::Loaded(Box::new(LoadedData {
        tree,
        replayed,
        tail: found.tail,
        last_logged: found.last_logged,
        committed: found.committed,
        accepted: found.accepted,
        current: found.current,
        history: found.history,
        consent: found.consent,
        quarantined: found.quarantined,
        lineage: found.lineage,
        is_repaired: found.is_repaired,
        is_copy: found.is_copy,
        fence: found.fence.map(Into::into),
        resync: found.resync.map(|resync| (resync.quarantine.into(), resync.since_ms)),
    })))
}

fn marker(host: &mut impl Host, marker: &Marker) -> Result<Persisted, StoreError> {
    let store = host.store();
    match marker {
        Marker::Trust { since_ms } => return store.trust(*since_ms).map(Box::new).map(Persisted::Trusted),
        Marker::Fence { reason } => store.fence(reason)?,
        Marker::Unfence => store.unfence()?,
        Marker::Initialize => store.initialize()?,
        Marker::Resync { since_ms, reason, required } => {
            if store.damage().is_some() {
                warn!("the data is corrupt: the member quarantines it and copies the data of a leader");
            }
            store.begin_resync(*since_ms, reason, *required)?;
        }
        Marker::GiveUp { since_ms } => {
            error!(
                remedy = KEPT_REMEDY,
                "the ensemble goes on without the data of this member, which moves its files to kept-TIME and begins empty"
            );
            store.give_up(*since_ms)?;
        }
        Marker::TakeBack => store.take_back()?,
        Marker::Confirmed(current) => store.confirm_history(*current)?,
        Marker::Lineage(lineage) => store.record_lineage(lineage),
        Marker::DurableLineage(lineage) => store.record_lineage_durably(lineage)?,
        Marker::Diverged => store.mark_diverged()?,
        Marker::Copy(is_copy) => store.record_copy(*is_copy)?,
        Marker::Committed(zxid) => store.record_committed(*zxid)?,
        Marker::Resynced => {
            store.end_resync()?;
            let (disk, config) = store.directory();
            host.spawn(move || match discard_older_quarantines(&disk, &config) {
                Ok(removed) if removed.is_empty() => {}
                Ok(removed) => info!(?removed, "removed the data of earlier resyncs"),
                Err(error) => warn!(%error, "data of an earlier resync stays"),
            });
        }
    }
    Ok(Persisted::Done)
}

fn keep<D: Disk>(store: &mut Store<D>, keep: &HistoryToKeep) -> Result<(), StoreError> {
    match keep {
        HistoryToKeep::Tail { after, txns } => {
            let directory = store.keep_tail(*after, txns)?.unwrap_or_default();
            let (directory, transactions) = (directory.display(), txns.len());
            warn!(
                %directory,
                transactions,
                "the leader lacks the end of the log, which stays in a directory until you discard it. \
                 If a majority lost data or went back to older files, it may be the only copy of acknowledged writes"
            );
        }
        HistoryToKeep::Quarantine(commit) => {
            let directories = store.keep_quarantine()?;
            error!(
                ?directories,
                %commit,
                remedy = KEPT_REMEDY,
                "acknowledged writes are lost: the leader lacks a commit that this member had before its resync"
            );
        }
        HistoryToKeep::Review { leaders, last } => {
            let directories = store.review_quarantine(leaders, *last)?;
            if !directories.is_empty() {
                error!(
                    ?directories,
                    remedy = KEPT_REMEDY,
                    "acknowledged writes may be lost: the logs from before the resync have transactions that the leader lacks"
                );
            }
        }
        HistoryToKeep::History { name, outvoted_ms: Some(now_ms), .. } => {
            let directories = store.keep_outvoted(name, *now_ms).inspect_err(|_| error!("{NEEDS_COPY}"))?;
            warn!(
                ?directories,
                "a quorum has outvoted this member: it copies its files to a quarantine, and takes the leader's data"
            );
        }
        HistoryToKeep::History { name, differs_at, outvoted_ms: None } => {
            let directories = store.keep_history(name).inspect_err(|_| error!("{NEEDS_COPY}"))?;
            warn!(
                ?directories,
                differs_at = differs_at.as_deref(),
                remedy = KEPT_REMEDY,
                "the leader may never have had the data of this member: the member keeps a copy before it takes the leader's data"
            );
        }
    }
    Ok(())
}

/// `zk-server trust` on a member that is stopped. The inner error says why nothing was trusted.
///
/// # Errors
/// Those of the store.
pub fn trust_stopped<D: Disk>(
    store: &mut Store<D>,
    loaded: Result<LoadedHistory, StoreError>,
    now_ms: i64,
) -> Result<Result<TrustedHistory, String>, StoreError> {
    let Some(intact) = loaded.ok().filter(|found| found.history == HistoryState::Intact) else {
        return store.trust(now_ms);
    };

    // Only intact files are detached. A person who overrules damage may not have noticed yet that the list of members is missing.
    if store.detach_from_voters()? {
        let last = intact.last_logged;
        return Ok(Ok(TrustedHistory { last, logged: last, kept: None }));
    }
    Ok(
        Err("a start accepts these files. If the member then waits, run this command while it runs"
            .to_owned()),
    )
}
