//! What the executor of disk operations gets from the server.

use std::thread;
use std::time::Instant;

use tracing::{info, warn};
use zk_core::config::{ClientPorts, Membership, ServerLine, static_file};
use zk_core::space::DiskSpace;
use zk_executor::{Host, LoadedHistory};
use zk_jute::tree_snapshot::UnappliedTail;
use zk_store::{FileDisk, MemberFiles, Store, StoreError};

use super::{Storage, loader};
use crate::clock::{millis, wall_ms};

impl Host for Storage {
    type Disk = FileDisk;

    fn store(&mut self) -> &mut Store<FileDisk> {
        &mut self.store
    }

    fn member_files(&self) -> Option<&MemberFiles<FileDisk>> {
        self.config.member_files.as_ref()
    }

    fn point_to(&self, members: &Membership, text: &str, pointer: &str) -> String {
        let line = self.config.my_id.and_then(|id| members.line(id));
        let decided = line.map(|line| ClientPorts::decided_by(line, self.config.ports_from_line()));
        let mut edited = static_file::with_pointer(text, pointer, decided.unwrap_or_default());

        // While no line names a client port, those of the earlier line stay open. So the next start must open them too.
        if !line.is_some_and(ServerLine::has_client_port)
            && let Some(earlier) = &self.config.line_with_ports
        {
            edited += &static_file::lacking_port_keys(text, earlier);
        }
        edited
    }

    fn recover(
        &mut self,
        unapplied: Option<UnappliedTail>,
        readers: bool,
    ) -> Result<LoadedHistory, StoreError> {
        let began = Instant::now();
        let recovered = loader::recover(&mut self.store, self.config.digest_enabled, unapplied, readers)?;
        if let Some(zxid) = recovered.snapshot_zxid {
            *self.status.last_snapshot.lock() = Some((zxid, wall_ms()));
        }
        let (tree, replayed) = &recovered.tree_snapshot;
        let transactions = replayed.count + recovered.tail.len() as u64;
        let took = began.elapsed();
        self.metrics.db_init_time.record(millis(took));
        self.metrics.startup_txns_loaded.record(transactions);
        self.metrics.startup_snap_load_time.record(millis(recovered.snapshot_took));
        self.metrics.startup_txns_load_time.record(millis(recovered.log_took));
        info!(
            nodes = tree.node_count(),
            snapshot_zxid = %replayed.from,
            transactions,
            zxid = %recovered.last_logged,
            took_ms = took.as_millis() as u64,
            "data loaded"
        );
        Ok(recovered)
    }

    fn gauge(&self) -> Box<dyn Fn() -> DiskSpace> {
        let monitor = self.monitor.clone();
        Box::new(move || monitor.measure())
    }

    fn spawn(&self, work: impl FnOnce() + Send + 'static) {
        if let Err(error) = thread::Builder::new().name("purge-quarantine".to_owned()).spawn(work) {
            warn!(%error, "no thread to remove the data of earlier resyncs");
        }
    }
}
