//! The guard for memory: under one leader, the znodes never grow beyond the capacity of a voter that it has synchronized.

use zk_core::peer_status::{PeerStatus, Role};
use zk_core::tree::{CONFIG_NODE, DataTree};

use super::violation::Violation;
use crate::options::Options;

/// What is known of the present leadership of one process.
#[derive(Debug, Default)]
pub struct Guarded {
    /// The capacity that counts for every transaction in flight, and the counted bytes of the znodes.
    seen: Option<(usize, usize)>,
    /// The bytes of the configuration in the tree.
    configuration: usize,
}

impl Guarded {
    /// Call this after each input of member `id`.
    pub fn check(
        &mut self,
        id: i64,
        peer_status: &PeerStatus,
        tree: &DataTree,
        options: &Options,
    ) -> Result<(), Violation> {
        if !peer_status.serving || !matches!(peer_status.role, Role::Leading | Role::Standalone) {
            self.seen = None;
            return Ok(());
        }
        let size = tree.footprint() - tree.footprint_of_sessions();
        let (mut headroom, before) = self.seen.unwrap_or((options.memory(id).data, size));
        // The guard never refuses a change of the members, which may be what brings more memory.
        let configuration = tree.node(CONFIG_NODE).map_or(0, |node| node.data_len());
        let reconfigured = std::mem::replace(&mut self.configuration, configuration) != configuration;
        if size > before && size > headroom && !reconfigured {
            return Err(Violation::new(
                "DataFitsMemory",
                format!("{id} let the data grow to {size} bytes, beyond {headroom}"),
            ));
        }
        let idle = peer_status.sync_queue_depth == 0 && peer_status.zxid_applied == peer_status.zxid_logged;
        if idle && !options.rules.reconfig_enabled {
            let voters = peer_status.learners.iter().filter(|learner| learner.voter && learner.synced);
            headroom = voters.map(|voter| options.memory(voter.sid.0).data).fold(headroom, usize::min);
        }
        // A write may take an ACL list that an earlier one in flight gives up. The tree then returns to a size that it had.
        self.seen = Some((headroom, if idle { size } else { size.max(before) }));
        Ok(())
    }
}
