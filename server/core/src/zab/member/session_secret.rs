//! Spreads the [`Keyring`] of the generated secret, and decides when it is in use.
//!
//! A learner sends its keyring in FOLLOWERINFO and in each PING, and its leader or observer master sends its own in LEADERINFO
//! and in each PING. Both merge what they get, so a member with an empty disk has the keyring before it serves.
//!
//! The use begins when each member of the configuration, and each other learner, is connected and has stored the keyring. It
//! outlasts a member that is down. It ends when a server takes part that has no keyring, or whose settings choose other passwords.
//!
//! Clients often wait for a new ensemble, and their sessions may last for years. So its first leader begins the use at once, if each
//! member that has voted wants that. No member can have an earlier key. The leader stores its own first, and it reaches each learner
//! before that serves.

use zk_jute::quorum::QuorumPacket;
use zk_jute::{Epoch, ServerId, Zxid};

use super::{Ctx, MemberState};
use crate::config::Membership;
use crate::effect::Effect;
use crate::session::secret::{Keyring, SessionTag};
use crate::zab::additions::{LEADERS_KEYRING, SecretReport};

impl MemberState {
    /// Completes LEADERINFO or a PING for a learner that has sent `report`.
    pub(crate) fn telling_secret(&self, packet: QuorumPacket, report: Option<&SecretReport>) -> QuorumPacket {
        // A server without a keyring has no use for the keys, and a Java server would send them back.
        match self.keyring().filter(|_| report.is_some()) {
            Some(keyring) => LEADERS_KEYRING.add(packet, &keyring),
            None => packet,
        }
    }

    /// Forgets that the last leader had no keyring. A role calls it when it begins.
    pub(crate) const fn forget_old_leader(&mut self) {
        self.leader_lacks_keyring = false;
    }

    /// Whether this member has never had a leader or a key, can store one, and agrees to the use of a secret.
    pub(crate) fn wants_first_secret(&self) -> bool {
        let secret = self.shared.session_secret.read();
        let is_new = self.epochs.current == Epoch::ZERO && self.journal.appended() == Zxid::ZERO;
        is_new
            && secret.is_wanted
            && !secret.is_unwritable
            && secret.new_key.is_some()
            && !secret.keyring.has_key()
    }

    /// Call it for each vote of a member that does not say [`Self::wants_first_secret`].
    pub(crate) const fn forgo_first_secret(&mut self) {
        self.forgoes_first_secret = true;
    }

    /// `None` if the adapter has given this member no generated secret.
    fn keyring(&self) -> Option<Keyring> {
        let secret = self.shared.session_secret.read();
        secret.new_key.map(|_| secret.keyring.clone())
    }
}

impl Ctx<'_> {
    /// Completes FOLLOWERINFO, which goes to a leader of any kind.
    pub(crate) fn offering_secret(&mut self, info: QuorumPacket) -> QuorumPacket {
        self.member.forget_old_leader();
        self.reporting_secret(info, [])
    }

    /// Completes a PING of a learner. An observer master speaks for its `observers` too.
    pub(crate) fn reporting_secret<'a>(
        &mut self,
        packet: QuorumPacket,
        observers: impl IntoIterator<Item = Option<&'a SecretReport>>,
    ) -> QuorumPacket {
        let ready = self.review_secret(observers);
        match self.member.keyring().filter(|_| !self.member.leader_lacks_keyring) {
            Some(keyring) => SecretReport { keyring, ready }.add_to(packet),
            None => packet,
        }
    }

    /// Reads FOLLOWERINFO or a PING of a learner. Returns `None` for a server without a keyring.
    pub(crate) fn heard_of_secret(&mut self, packet: &QuorumPacket) -> Option<SecretReport> {
        let report = SecretReport::read(packet)?;
        self.change_keyring(|keyring| keyring.merge(&report.keyring));
        Some(report)
    }

    /// Reads LEADERINFO.
    pub(crate) fn begin_following_secret(&mut self, info: &QuorumPacket) {
        self.member.leader_lacks_keyring = LEADERS_KEYRING.read(info).is_none();
        self.follow_secret(info);
    }

    /// Reads a PING of the leader.
    pub(crate) fn follow_secret(&mut self, packet: &QuorumPacket) {
        let told = LEADERS_KEYRING.read(packet).unwrap_or_default();
        self.change_keyring(|keyring| keyring.merge(&told));
    }

    /// Ends the use if one of the `learners` has no keyring. Returns the servers that are ready for the use, which are this member
    /// and all that learn from it. Returns none if any of them is not ready.
    pub(crate) fn review_secret<'a>(
        &mut self,
        learners: impl IntoIterator<Item = Option<&'a SecretReport>>,
    ) -> Vec<ServerId> {
        let reports: Option<Vec<&SecretReport>> = learners.into_iter().collect();
        let Some(reports) = reports else {
            self.change_keyring(Keyring::end_use);
            return Vec::new();
        };
        // The settings of this member may have changed.
        self.change_keyring(|_| {});

        let secret = self.member.shared.session_secret.read();
        let is_ready = |report: &&SecretReport| report.keyring == secret.keyring && !report.ready.is_empty();
        if !secret.is_ready() || !reports.iter().all(is_ready) {
            return Vec::new();
        }
        reports.iter().flat_map(|report| report.ready.iter().copied()).chain([self.member.my_id()]).collect()
    }

    /// Begins the use in a new ensemble. A leader calls it before it hears of any learner.
    pub(crate) fn lead_first_secret(&mut self) {
        let new_key = self.member.shared.session_secret.read().new_key;
        if let Some(key) = new_key
            && self.member.wants_first_secret()
            && !self.member.forgoes_first_secret
        {
            let keyring = Keyring::in_use_with(key);
            self.member.shared.session_secret.write().keyring = keyring.clone();
            self.out.emit(Effect::StoreFirstKeyring(keyring));
        }
    }

    /// The periodic step of an established leader or a standalone server.
    pub(crate) fn lead_secret<'a>(&mut self, learners: impl IntoIterator<Item = Option<&'a SecretReport>>) {
        let ready = self.review_secret(learners);
        let (is_in_use, new_key) = {
            let secret = self.member.shared.session_secret.read();
            (secret.keyring.is_in_use(), secret.new_key)
        };
        let Some(new_key) = new_key else { return };
        if is_in_use || ready.is_empty() {
            return;
        }

        // An absent member may be a Java server, or the only one that has a key.
        let members = self.member.members();
        let is_ready = |list: &Membership| list.members.keys().all(|id| ready.contains(id));
        if !is_ready(&members.committed) || !members.seen.as_deref().is_none_or(is_ready) {
            return;
        }

        let taken =
            self.member.shared.tree.read().sessions().filter_map(|(id, _)| SessionTag::of(id)).collect();
        self.change_keyring(|keyring| keyring.advance(new_key, &taken));
    }

    /// Has the adapter store each change.
    fn change_keyring(&mut self, change: impl FnOnce(&mut Keyring)) {
        let Some(mut keyring) = self.member.keyring() else { return };
        change(&mut keyring);

        let mut secret = self.member.shared.session_secret.write();
        if !secret.is_wanted || self.member.leader_lacks_keyring {
            keyring.end_use();
        }
        if keyring == secret.keyring {
            return;
        }

        secret.keyring = keyring.clone();
        drop(secret);
        self.out.emit(Effect::StoreKeyring(keyring));
    }
}
