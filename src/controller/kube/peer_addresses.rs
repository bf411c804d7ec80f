//! Gives members without a leader the addresses of the others.
//!
//! If several pods are new, a DNS cache keeps their old addresses, or the answer that their names do not exist. On many clusters
//! that lasts for 30 s, in which no member could call another.

use std::collections::BTreeMap;
use std::net::IpAddr;

use tracing::debug;
use zk_plan::MemberId;
use zk_probe::AdminAction;

use super::context::StepContext;
use super::observation::ClusterObservation;

/// What each member without a leader was last told, with the id of its process.
#[derive(Debug, Default)]
pub(super) struct SentPeerAddresses(BTreeMap<MemberId, (String, AdminAction)>);

impl StepContext<'_> {
    /// It makes one attempt for each change. DNS follows in any case.
    pub(super) async fn send_peer_addresses(
        &self,
        observation: &ClusterObservation,
        told: &mut SentPeerAddresses,
    ) {
        let answering = || {
            let members = observation.observed.members.iter();
            members.filter_map(|(id, member)| {
                Some((*id, member.server_status.as_ref().filter(|server_status| server_status.my_id == *id)?))
            })
        };
        let before = std::mem::take(&mut told.0);
        for (id, server_status) in answering().filter(|(_, server_status)| server_status.leader_id.is_none())
        {
            let others = answering().filter(|(other, _)| *other != id);
            let addresses: Vec<(i64, IpAddr)> = others
                .filter_map(|(other, _)| Some((other.into(), observation.host(other)?.parse().ok()?)))
                .collect();
            if addresses.is_empty() {
                continue;
            }
            let news = (server_status.boot_id.clone(), AdminAction::Connect { addresses });
            if before.get(&id) != Some(&news)
                && let Err(error) = self.send_action(observation, id, &news.1).await
            {
                debug!(namespace = self.namespace(), ensemble = self.ensemble.name(), %error, "the member waits for DNS");
            }
            told.0.insert(id, news);
        }
    }
}
