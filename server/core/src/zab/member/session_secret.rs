//! Spreads the [`Keyring`] of the generated secret, and decides when it is in use.
//!
//! A learner sends its keyring in FOLLOWERINFO and in each PING, and its leader or observer master sends its own in LEADERINFO
//! and in each PING. Both merge what they get, so a member with an empty disk has the keyring before it serves.
//!
//! The use begins when each member of the configuration, and each other learner, is connected and has stored the keyring. It
//! outlasts a member that is down. It ends when a server takes part that has no keyring, or whose settings choose other passwords.
//!
//! The keyring belongs to the history. A host that has served another one may bring a foreign keyring. If the ensemble's is in
//! use, the leader ignores the foreign one, and the learner drops it. But a leader that is not established yet may be the one with
//! the foreign file. So it merges the keyring of a learner that has served this history with its present files, which ends the use,
//! and no session.
//!
//! Clients often wait for a new or restored ensemble, and their sessions may last for years. So a leader without a key begins the
//! use at once, if the votes show that no member has a key or objects. The leader stores its key first, and it reaches each learner
//! before that serves.

use std::collections::BTreeSet;

use zk_jute::quorum::QuorumPacket;
use zk_jute::txn::Txn;
use zk_jute::{Epoch, ServerId, SessionId, Zxid};

use super::{Ctx, MemberState};
use crate::config::Membership;
use crate::effect::{Effect, Observation};
use crate::mutants::{mutant, mutate};
use crate::session::secret::{Keyring, SessionTag};
use crate::zab::additions::{KEYRING_OF_NEWCOMER, LEADERS_KEYRING, SecretReport};

impl MemberState {
    /// Completes LEADERINFO or a PING for a learner that has sent `report`.
    pub(crate) fn telling_secret(&self, packet: QuorumPacket, report: Option<&SecretReport>) -> QuorumPacket {
        // A server without a keyring has no use for the keys, and a Java server would send them back.
        match self.keyring().filter(|_| report.is_some()) {
            Some(keyring) => LEADERS_KEYRING.add(packet, &keyring),
            None => packet,
        }
    }

    /// Forgets that the last leader had no keyring, and the votes of the election. A role calls it when it begins.
    pub(crate) fn forget_old_leader(&mut self) {
        self.leader_lacks_keyring = false;
        self.first_secret_votes.agreed.clear();
    }

    /// Whether this member has no key, can store one, and agrees to the use of a secret.
    pub(crate) fn wants_first_secret(&self) -> bool {
        let secret = self.shared.session_secret.read();
        secret.is_wanted && !secret.is_unwritable && secret.new_key.is_some() && !secret.keyring.has_key()
    }

    /// Call it for each vote of a server that looks for a leader. `is_wanted` is its [`Self::wants_first_secret`].
    pub(crate) fn heard_of_first_secret(&mut self, from: ServerId, is_wanted: bool) {
        if !is_wanted {
            self.first_secret_votes.has_objection = true;
        } else if self.members().line(from).is_some() {
            self.first_secret_votes.agreed.insert(from);
        }
    }

    /// Whether a new leader may begin the use before any learner has the key.
    fn may_begin_first_secret(&self) -> bool {
        let votes = &self.first_secret_votes;
        if !self.wants_first_secret() || votes.has_objection {
            return false;
        }

        // An empty history has no session whose key an absent member could have.
        let is_new = self.epochs.current == Epoch::ZERO && self.journal.appended() == Zxid::ZERO;
        is_new || self.holds_for_all_members(|id| id == self.my_id() || votes.agreed.contains(&id))
    }

    /// That includes observers, and the members that a reconfiguration adds. An absent one may be a Java server, or the only one
    /// that has a key.
    fn holds_for_all_members(&self, holds: impl Fn(ServerId) -> bool) -> bool {
        let holds_for = |list: &Membership| list.members.keys().all(|id| holds(*id));
        let members = self.members();
        holds_for(&members.committed) && members.seen.as_deref().is_none_or(holds_for)
    }

    /// The tags of the sessions in the tree, and of those that the rest of the log opens. `None` if memory lacks a part of that log.
    fn tags_in_history(&self) -> Option<BTreeSet<SessionTag>> {
        if self.journal.has_evicted() {
            return None;
        }

        let tree = self.applied_tree();
        let opened = self
            .journal
            .unapplied()
            .filter(|txn| matches!(txn.txn, Txn::CreateSession { .. }))
            .map(|txn| SessionId(txn.header.client_id));
        Some(tree.sessions().map(|(id, _)| id).chain(opened).filter_map(SessionTag::of).collect())
    }

    pub(crate) const fn set_may_have_foreign_key(&mut self, may_have: bool) {
        self.may_have_foreign_key = may_have;
    }

    /// True if this member has a key, and nothing shows that it has got that key with the leader's history.
    fn is_newcomer_with_key(&self) -> bool {
        (self.may_have_foreign_key || self.epochs.current == Epoch::ZERO)
            && self.shared.session_secret.read().keyring.has_key()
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
        let info = KEYRING_OF_NEWCOMER.add_if(info, self.member.is_newcomer_with_key());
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

    /// Reads FOLLOWERINFO at a leader that is not established yet. Call [`Self::heard_of_secret`] afterwards.
    pub(crate) fn gather_secret(&mut self, info: &QuorumPacket) {
        let may_have_ensembles_key = !KEYRING_OF_NEWCOMER.is_set(info);
        if may_have_ensembles_key && let Some(report) = SecretReport::read(info) {
            self.change_keyring(|keyring| keyring.merge(&report.keyring));
        }
    }

    /// Reads FOLLOWERINFO or a PING of a learner. Returns `None` for a server without a keyring.
    pub(crate) fn heard_of_secret(&mut self, packet: &QuorumPacket) -> Option<SecretReport> {
        let report = SecretReport::read(packet)?;
        let is_displaced = self.member.shared.session_secret.read().keyring.displaces(&report.keyring);
        mutate!(mutant!("foreign_key_is_merged") => is_displaced = false);
        if !is_displaced {
            self.change_keyring(|keyring| keyring.merge(&report.keyring));
        }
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
        if !told.displaces(&self.member.shared.session_secret.read().keyring) {
            return self.change_keyring(|keyring| keyring.merge(&told));
        }

        let text =
            "the secret for session passwords is from another ensemble: this member takes its leader's";
        self.observe(Observation::LogLine(text.into()));
        self.change_keyring(|keyring| *keyring = told);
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

    /// Begins the use in an ensemble without a key. A leader calls it before it hears of any learner.
    pub(crate) fn lead_first_secret(&mut self) {
        let new_key = self.member.shared.session_secret.read().new_key;
        if let Some(key) = new_key
            && self.member.may_begin_first_secret()
            && let Some(taken) = self.member.tags_in_history()
            && let Some(keyring) = Keyring::in_use_with(key, &taken)
        {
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
        if is_in_use || ready.is_empty() || !self.member.holds_for_all_members(|id| ready.contains(&id)) {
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

        let earlier = std::mem::replace(&mut secret.keyring, keyring.clone());
        drop(secret);
        if keyring.is_foreign_to(&earlier) {
            // After a crash, a foreign key beside the leader's history would pass for that of the ensemble.
            self.out.emit(Effect::StoreFirstKeyring(keyring));
        } else {
            self.out.emit(Effect::StoreKeyring(keyring));
        }
    }
}
