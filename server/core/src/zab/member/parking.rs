//! Parks the connections of a member while its leader changes: they stay open, and their requests wait.
//!
//! Upstream closes all connections when a role ends. Parking is safe only if the lost leader logged each resumed session.
//! Otherwise a connection could belong to a session that has moved, and its writes would land behind newer ones (invariant 23).
//! `zab/clients/parking.rs` decides about the requests.
//!
//! Where a connection must close and comes from a proxy, and its watches have missed no event, the member
//! tries a [session handoff](zk_jute::proxy::SessionHandoff): it gives the proxy the watches, so that the
//! session goes on at another member without a missed event.

use bytes::Bytes;
use zk_jute::Epoch;

use super::{Ctx, MemberState};
use crate::effect::Effect;
use crate::shared::Service;
use crate::tree::CONFIG_NODE;
use crate::zab::clients::ParkedConnections;

impl MemberState {
    fn published_configuration(&self) -> Option<Bytes> {
        self.shared.tree.read().node(CONFIG_NODE)?.data().map(Bytes::copy_from_slice)
    }
}

impl Ctx<'_> {
    /// Closes all connections, and refuses new ones.
    pub(crate) fn close_clients(&mut self) {
        // A connection that sees the end of the service must find its session handoff in its inbox.
        self.member.clients.send_handoff(self.out);
        self.member.shared.set_serving(false);
        self.forget_clients();
    }

    /// Closes the present connections, and leaves the service as it is.
    fn dismiss_clients(&mut self) {
        self.member.clients.send_handoff(self.out);
        self.forget_clients();
    }

    /// Closes the present connections without a session handoff, because their watches may have missed events.
    pub(super) fn forget_clients(&mut self) {
        self.member.clients.clear();
        self.member.local = None;
        self.out.emit(Effect::CloseAllClients);
    }

    /// The role that served has ended. New handshakes wait for the next one, and with `keeps_connections` the established
    /// connections do too. The caller sets that only if the lost leader logged each resumed session.
    pub(crate) fn begin_parking(&mut self, keeps_connections: bool) {
        self.member.shared.set_parking_long(false);
        self.member.shared.set_service(Service::Parking);
        if !keeps_connections {
            self.dismiss_clients();
        }

        let now = self.now.mono;
        let config = &self.member.config;
        // The parking counts as long after `parking_ms`, 2 s by default: see `watch_parking`. It ends after
        // syncLimit, but not before it is long.
        let long_at = now.plus_ms(config.timing.parking_ms());
        self.member.clients.parked = Some(ParkedConnections {
            until: now.plus_ms(self.member.ticks_ms(config.sync_limit)).max(long_at),
            long_at: Some(long_at),
            is_settled: false,
            epoch: self.member.epochs.current,
            configuration: self.member.published_configuration(),
        });
    }

    /// Runs after each input. Once the parking is long, clients that lose nothing by it go to other members: those in a
    /// handshake, and those behind a proxy. Each other connection stays until its session may have expired, or the parking ends.
    pub(crate) fn watch_parking(&mut self) {
        let now = self.now.mono;
        let Some(parked) = &mut self.member.clients.parked else { return };

        if parked.until <= now {
            self.close_clients();
        } else if parked.long_at.is_some_and(|long_at| long_at <= now) {
            parked.long_at = None;
            self.member.shared.set_parking_long(true);
            self.member.clients.end_handshakes(self.out);
            self.member.clients.send_handoff(self.out);
        }
    }

    /// Closes the parked connections, if there are any.
    pub(crate) fn abandon_parking(&mut self) {
        if self.member.clients.parked.is_some() {
            self.close_clients();
        }
    }

    /// A role serves in `epoch`, and has applied its leader's history. The parked connections go on if that is safe.
    pub(super) fn end_parking(&mut self, epoch: Epoch, takes_clients: bool) {
        let Some(parked) = self.member.clients.parked.take() else { return };

        // The node of the configuration can change without a watch event. A client that watches it would miss the change, so the
        // connections close, and get no session handoff.
        if parked.configuration != self.member.published_configuration() {
            return self.forget_clients();
        }

        // The leader of an epoch in between may have moved sessions without logging that.
        let is_next_epoch = parked.epoch.next() == Some(epoch);
        if !is_next_epoch && parked.epoch != epoch {
            return self.dismiss_clients();
        }

        // A write may be sent again only if its first copy can never commit. In the same epoch, that holds once this member has
        // applied all that the leader had proposed (`is_settled`). A Java leader does not say how much that
        // is. The session must exist too: the upgrade of a local session may be lost.
        let first_copy_is_lost = is_next_epoch || parked.is_settled;
        let MemberState { clients, local, shared, pending_audit, .. } = &mut *self.member;
        let tree = shared.tree.read();
        let may_repeat = |session| {
            let is_local = local.as_ref().is_some_and(|local| local.tracker.contains(session));
            first_copy_is_lost && (is_local || tree.session_timeout(session).is_some())
        };
        let repeated = clients.repeat_unanswered(may_repeat, self.out);
        drop(tree);

        // The member takes the repeated requests anew, so the audit log must not wait for the results of their first copies.
        if let Some(pending_audit) = pending_audit {
            for (session, xid) in repeated {
                pending_audit.forget(session, xid);
            }
        }
        // The role takes no clients if it is a follower with a slow disk, or a leader with `leaderServes=no`.
        if !takes_clients {
            self.dismiss_clients();
        }
    }
}
