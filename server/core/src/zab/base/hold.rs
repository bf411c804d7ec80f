//! Keeps the connections of a member open while its leader changes.
//!
//! That is safe only if the lost leader logged each resumed session. Otherwise a connection could belong to a session that
//! has moved, and its writes would land behind newer ones.

use bytes::Bytes;
use zk_jute::Epoch;

use super::{Base, Ctx};
use crate::effect::Effect;
use crate::mutants::mutant;
use crate::shared::Service;
use crate::tree::CONFIG_NODE;
use crate::zab::clients::Hold;

impl Base {
    fn published_configuration(&self) -> Option<Bytes> {
        self.shared.tree.read().node(CONFIG_NODE)?.data().map(Bytes::copy_from_slice)
    }
}

impl Ctx<'_> {
    /// Closes all connections, and refuses new ones.
    pub(crate) fn close_clients(&mut self) {
        // A connection that sees the end of the service must find this in its inbox.
        let zxid = self.base.shared.tree.read().last_processed();
        self.base.clients.say_farewell(zxid, self.out);
        self.base.shared.set_serving(false);
        self.forget_clients();
    }

    pub(super) fn forget_clients(&mut self) {
        self.base.clients.clear();
        self.base.local = None;
        self.out.emit(Effect::CloseAllClients);
    }

    /// The role that served has ended. New handshakes wait for the next one. With `keeps`, so do the connections.
    pub(crate) fn begin_hold(&mut self, keeps: bool) {
        self.base.shared.set_service(Service::Holding);
        if !keeps {
            self.forget_clients();
        }
        self.base.clients.hold = Some(Hold {
            until: self.now.mono.plus_ms(self.base.config.timing.hold_ms()),
            epoch: self.base.epochs.current,
            configuration: self.base.published_configuration(),
        });
    }

    /// Closes the connections of a hold, if there is one.
    pub(crate) fn abandon_hold(&mut self) {
        if self.base.clients.hold.is_some() {
            self.close_clients();
        }
    }

    /// A role serves in `epoch`, and has applied its leader's history. It takes `clients` or not.
    pub(super) fn end_hold(&mut self, epoch: Epoch, clients: bool) {
        let Some(hold) = self.base.clients.hold.take() else { return };
        let next = hold.epoch.next() == Some(epoch);
        // The leader of an epoch in between may have moved sessions without logging that.
        let continues = next || hold.epoch == epoch;
        if !clients || !continues || hold.configuration != self.base.published_configuration() {
            return self.forget_clients();
        }
        let Base { clients, local, shared, trail, .. } = &mut *self.base;
        let tree = shared.tree.read();
        // In the same epoch, the leader may still commit the first copy. An upgrade of a local session may be lost.
        let may_repeat = |session| {
            let is_local = local.as_ref().is_some_and(|local| local.tracker.contains(session));
            (next || mutant!("repeats_in_same_epoch"))
                && (is_local || tree.session_timeout(session).is_some())
        };
        for (session, xid) in clients.repeat_unanswered(may_repeat, self.out) {
            trail.iter_mut().for_each(|trail| trail.forget(session, xid));
        }
    }
}
