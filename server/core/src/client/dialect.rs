//! Answers reads of the nodes below `/keeper`, which describe the extensions of ClickHouse Keeper.
//!
//! A connection that has got the feature flags or the API version speaks Keeper's dialect from then on. Only
//! in that dialect do Keeper's operations exist. A real znode `/keeper` hides these nodes.

use bytes::Bytes;
use zk_jute::keeper;
use zk_jute::records::Stat;
use zk_jute::request::{Request, Response};

use super::fifo::QueuedRead;
use super::{ClientConn, CloseReason};
use crate::Shared;
use crate::config::Rules;
use crate::shared::Extensions;
use crate::tree::decode;

/// Each feature of ClickHouse Keeper in the order of its bit, and whether this member announces it now.
pub fn keeper_features(shared: &Shared, rules: &Rules) -> impl Iterator<Item = (&'static str, bool)> + use<> {
    let (announced, has_ttls) = (announces(shared), rules.extended_types);
    keeper::FEATURES
        .into_iter()
        .map(move |name| (name, announced && (has_ttls || name != keeper::CREATE_TTL)))
}

/// Why a member that serves announces no feature, and the remedy.
pub fn why_no_keeper_features(shared: &Shared, rules: &Rules) -> Option<&'static str> {
    match shared.extensions() {
        _ if !rules.keeper_extensions => Some("keeper.extensions is false"),
        Extensions::Absent => Some("the leader is a Java server, or has keeper.extensions=false"),
        Extensions::Served => {
            Some("a voter is or was a Java server, or has keeper.extensions=false: let each voter join")
        }
        Extensions::Announced => is_shadowed(shared)
            .then_some("the tree has a znode /keeper, which hides the flags: move its data to another path"),
    }
}

fn announces(shared: &Shared) -> bool {
    shared.extensions() == Extensions::Announced && !is_shadowed(shared)
}

fn is_shadowed(shared: &Shared) -> bool {
    shared.tree.read().node(keeper::ROOT).is_some()
}

impl ClientConn {
    /// The length of the longest packet that the client may send.
    pub(super) fn packet_max(&self) -> usize {
        let max_buffer = self.config.rules.max_buffer;
        if self.wire.speaks_keeper() { max_buffer.max(self.config.keeper_read_max) } else { max_buffer }
    }

    /// A client reads the flags once, so it has to connect again to learn that they are gone.
    pub(super) fn check_dialect(&mut self) {
        if self.wire.speaks_keeper() && self.shared.extensions() == Extensions::Absent {
            self.close(CloseReason::LeaderLacksExtensions);
        }
    }

    /// Answers a `getData` of a node that describes this server. `None` if the tree has to answer.
    pub(super) fn read_keeper_node(&mut self, read: &QueuedRead) -> Option<Response> {
        let is_below_root =
            |body: &&Bytes| body.get(4..).is_some_and(|path| path.starts_with(keeper::ROOT.as_bytes()));
        let body = read.body.as_ref().ok().filter(is_below_root)?;
        let request = &decode(read.op, body.clone()).ok()?;
        let Request::GetData { path, watch: false } = request else { return None };

        let (shared, rules) = (&self.shared, &self.config.rules);
        let data: Bytes = match &**path {
            keeper::FEATURE_FLAGS => {
                let features = keeper_features(shared, rules).enumerate();
                let flags: u16 = features.map(|(bit, (_, on))| u16::from(on) << (15 - bit)).sum();
                if flags == 0 {
                    return None;
                }
                flags.to_be_bytes().to_vec().into()
            }
            keeper::API_VERSION if announces(shared) => keeper::API.into(),
            keeper::MAX_REQUEST_SIZE if announces(shared) => {
                rules.max_buffer.max(self.config.keeper_read_max).to_string().into()
            }
            keeper::AVAILABILITY_ZONE if rules.keeper_extensions && !is_shadowed(shared) => {
                let zone = shared.zone.read().to_string();
                if zone.is_empty() {
                    return None;
                }
                zone.into()
            }
            _ => return None,
        };

        if [keeper::FEATURE_FLAGS, keeper::API_VERSION].contains(&&**path) {
            self.wire.switch_to_keeper();
        }
        let stat = Stat { data_length: data.len() as i32, ..Stat::default() };
        Some(Response::Data(Some(data), stat))
    }
}
