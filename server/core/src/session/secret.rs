//! The *generated secret*, with which members keep a client from taking over another's session without any setting.
//!
//! The secret is in no transaction and no snapshot. Members tell each other their [`Keyring`]
//! (`zab/member/session_secret.rs`), and each stores it in a file of its own.
//!
//! Two guarantees hold. While a keyring is in use, Java's password resumes no session that was opened in that phase. And a
//! password that the ensemble has given out stays right for as long as one of the members that elect a leader has the keyring.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};

use subtle::ConstantTimeEq as _;
use zk_jute::{ServerId, SessionId, session_password};

use super::passwords::{SessionPasswords, keyed_password};
use crate::mutants::{mutant, mutate};

/// An ensemble has one key, and one more for each foreign one that it could not tell from its own.
const KEYS_MAX: usize = 8;
/// No ensemble gets this far, and the limit keeps a peer's number from overflowing.
const PHASE_MAX: u64 = 1 << 48;

/// 128 random bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretKey(pub u128);

impl SecretKey {
    fn password(self, session: SessionId) -> [u8; 16] {
        keyed_password(&self.0.to_be_bytes(), session)
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey")
    }
}

/// The *tag* in the id of a session says in which phase of the [`Keyring`] the session was opened.
///
/// It replaces the highest byte of the time in the id, with one of 32 values. No server has those there by itself, except
/// a Java server on a host that has run for 9 to 13 years, or ours from 2048 to 2052.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SessionTag(u8);

impl SessionTag {
    const FIRST: u8 = 0x40;
    const COUNT: u8 = 32;
    /// The second byte of an id.
    const BYTE: usize = 1;

    /// An odd phase shares its tag with the even one before it.
    const fn of_phase(phase: u64) -> Self {
        Self(Self::FIRST + (phase / 2 % Self::COUNT as u64) as u8)
    }

    pub(crate) fn of(session: SessionId) -> Option<Self> {
        let byte = session.0.to_be_bytes()[Self::BYTE];
        (Self::FIRST..Self::FIRST + Self::COUNT).contains(&byte).then_some(Self(byte))
    }

    pub(super) const fn put_into(self, session: SessionId) -> SessionId {
        let mut bytes = session.0.to_be_bytes();
        bytes[Self::BYTE] = self.0;
        SessionId(i64::from_be_bytes(bytes))
    }
}

/// The *keyring* has the keys of the generated secret, and says whether they are in use.
///
/// Its *phase* only grows. In an even phase, members give new sessions Java's passwords. In an odd one, the keyring is *in use*.
/// Each member may end the use, and only a leader or a standalone server begins it. A later use has another [`SessionTag`], so it
/// demands no secret password of a client that may have got Java's in between.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Keyring {
    phase: u64,
    /// The first gives passwords, and all accept them.
    keys: BTreeSet<SecretKey>,
}

impl Keyring {
    /// A new keyring, which is not in use.
    pub fn with_key(key: SecretKey) -> Self {
        Self { phase: 0, keys: BTreeSet::from([key]) }
    }

    /// The first keyring of an ensemble, which is in use at once. `None` if the open sessions have `taken` all tags.
    pub(crate) fn in_use_with(key: SecretKey, taken: &BTreeSet<SessionTag>) -> Option<Self> {
        let mut keyring = Self::with_key(key);
        keyring.phase = keyring.next_free_phase(taken)? + 1;
        Some(keyring)
    }

    pub const fn phase(&self) -> u64 {
        self.phase
    }

    pub const fn is_in_use(&self) -> bool {
        self.phase % 2 == 1
    }

    pub fn has_key(&self) -> bool {
        !self.keys.is_empty()
    }

    /// True if both have keys, and none in common. Members pass on all their keys, so two such keyrings belong to different
    /// histories, such as an ensemble and a host that has once run standalone.
    pub fn is_foreign_to(&self, other: &Self) -> bool {
        self.has_key() && other.has_key() && self.keys.is_disjoint(&other.keys)
    }

    /// True if this keyring is in use, and `other` is foreign to it.
    pub(crate) fn displaces(&self, other: &Self) -> bool {
        self.is_in_use() && self.is_foreign_to(other)
    }

    /// True if `session` was opened in the present use, so that Java's password does not resume it.
    pub fn protects(&self, session: SessionId) -> bool {
        self.is_in_use() && SessionTag::of(session) == self.tag_in_use()
    }

    /// The phase and the keys, as members send and store them. The text is as secret as the keys.
    pub fn to_text(&self) -> String {
        let mut text = self.phase.to_string();
        for key in &self.keys {
            let _infallible = write!(text, " {:032x}", key.0);
        }
        text
    }

    /// Reads what [`Self::to_text`] writes.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let phase = words.next()?.parse().ok().filter(|phase| *phase <= PHASE_MAX)?;
        let keys = words.take(KEYS_MAX).map(|word| u128::from_str_radix(word, 16).ok().map(SecretKey));
        let keyring = Self { phase, keys: keys.collect::<Option<_>>()? };
        (keyring.has_key() || phase == 0).then_some(keyring)
    }

    /// The tag for the id of a new session.
    pub(crate) fn tag_in_use(&self) -> Option<SessionTag> {
        self.is_in_use().then(|| SessionTag::of_phase(self.phase))
    }

    pub(crate) const fn end_use(&mut self) {
        if self.is_in_use() {
            self.phase += 1;
        }
    }

    /// Takes in the keyring of another member. No key is lost, because a client may have a password from it.
    pub(crate) fn merge(&mut self, other: &Self) {
        let phase = self.phase.max(other.phase);
        let keys: BTreeSet<SecretKey> = self.keys.union(&other.keys).copied().take(KEYS_MAX).collect();
        // The use began when all members had stored its keys. That says nothing about a further key.
        let has_new_key = [&*self, other].iter().any(|side| side.phase == phase && side.keys != keys);

        *self = Self { phase, keys };
        if has_new_key {
            self.end_use();
        }
    }

    /// Takes the next step towards the use. All members must have stored the keyring as it is. `taken` has the tags of the open
    /// sessions.
    pub(crate) fn advance(&mut self, new_key: SecretKey, taken: &BTreeSet<SessionTag>) {
        if !self.has_key() {
            self.keys.insert(new_key);
            return;
        }

        match self.next_free_phase(taken) {
            Some(free) if free == self.phase => self.phase += 1,
            Some(free) => self.phase = free,
            None => {}
        }
    }

    /// The client of an open session may have Java's password, so a use needs a tag that no such session has. Returns the even
    /// phase before such a use.
    fn next_free_phase(&self, taken: &BTreeSet<SessionTag>) -> Option<u64> {
        let mut even_phases = (self.phase..).step_by(2).take(SessionTag::COUNT.into());
        even_phases.find(|phase| !taken.contains(&SessionTag::of_phase(*phase)))
    }

    /// The password that a client gets with its session. `configured` serves the sessions of other phases.
    pub fn give(&self, configured: &SessionPasswords, session: SessionId) -> [u8; 16] {
        // This holds in the even phase too. Another member may know earlier that the use has begun, and would refuse Java's password.
        let has_present_tag = SessionTag::of(session) == Some(SessionTag::of_phase(self.phase));
        match self.keys.first() {
            Some(key) if has_present_tag => key.password(session),
            _ => configured.give(session),
        }
    }

    /// Whether `password` lets a client resume `session`.
    pub fn judge(
        &self,
        configured: &SessionPasswords,
        session: SessionId,
        password: &[u8],
    ) -> PasswordVerdict {
        let tag = SessionTag::of(session);
        let is_generated =
            tag.is_some() && self.keys.iter().any(|key| key.password(session).ct_eq(password).into());
        mutate!(mutant!("secret_ends_with_its_use") && !self.is_in_use() => is_generated = false);
        if is_generated {
            return PasswordVerdict::Right;
        }

        // That is what a stranger sends. But its owner sends it too, after another member has ended the use.
        let needs_secret = self.protects(session);
        mutate!(mutant!("java_password_stays_right") => needs_secret = false);
        if needs_secret && password == session_password(session) {
            return PasswordVerdict::Unproven;
        }

        if configured.accept(session, password) {
            return PasswordVerdict::Right;
        }

        // This member has lost its file, and its leader has not brought the key back.
        if tag.is_some() && !self.has_key() {
            return PasswordVerdict::Unproven;
        }
        PasswordVerdict::Wrong
    }
}

/// What a member makes of the password with which a client resumes a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PasswordVerdict {
    Right,
    /// Another member may know that it is right. So the client gets no session, and does not hear that it has expired.
    Unproven,
    Wrong,
}

/// What the votes of other servers say about a secret that is in use from the start.
#[derive(Debug, Default)]
pub(crate) struct FirstSecretVotes {
    /// The members that have asked for it since this one last began a role.
    pub agreed: BTreeSet<ServerId>,
    /// A server has voted that has a key, or that may know only Java's passwords.
    pub has_objection: bool,
}

/// What one member has of the generated secret. With the default, it acts as a server that has no such secret.
#[derive(Debug, Default)]
pub struct GeneratedSecret {
    /// Only the core changes it.
    pub(crate) keyring: Keyring,
    /// What the member's file has. The adapter sets it after each [`crate::Effect::StoreKeyring`].
    pub stored: Keyring,
    /// False if the settings of this member choose other passwords. It then keeps the whole ensemble from using the keyring.
    pub is_wanted: bool,
    /// True if this member has no key, and could not write its file at its start.
    pub is_unwritable: bool,
    /// The key that this member makes the secret if no member has one.
    pub(crate) new_key: Option<SecretKey>,
}

impl GeneratedSecret {
    /// The state at a start. `new_key` must be random.
    pub fn new(stored: Keyring, new_key: SecretKey, is_wanted: bool) -> Self {
        Self { keyring: stored.clone(), stored, is_wanted, is_unwritable: false, new_key: Some(new_key) }
    }

    pub const fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// True if this member has stored its keyring, and agrees to its use.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_wanted && self.stored == self.keyring
    }
}

#[cfg(test)]
mod tests {
    use super::PasswordVerdict::{Right, Unproven, Wrong};
    use super::*;

    const PLAIN: SessionId = SessionId(0x019b_76da_a800_0000);

    fn keyring(text: &str) -> Keyring {
        Keyring::parse(text).expect("a keyring")
    }

    fn judge(text: &str, session: SessionId, password: [u8; 16]) -> PasswordVerdict {
        keyring(text).judge(&SessionPasswords::default(), session, &password)
    }

    fn give(text: &str, session: SessionId) -> [u8; 16] {
        keyring(text).give(&SessionPasswords::default(), session)
    }

    #[test]
    fn only_a_session_of_the_present_use_needs_the_secret() {
        let session = SessionTag::of_phase(3).put_into(PLAIN);
        let (secret, java) = (give("3 a", session), session_password(session));

        let given = ["2 a", "4 a", "5 a"].map(|text| give(text, session));
        assert_eq!(given, [secret, java, java]);
        assert_eq!(["2 a", "3 a", "4 a", "5 1 a"].map(|text| judge(text, session, secret)), [Right; 4]);
        assert_eq!(["3 a", "4 a", "5 a"].map(|text| judge(text, session, java)), [Unproven, Right, Right]);
        assert_eq!(["0", "3 b"].map(|text| judge(text, session, secret)), [Unproven, Wrong]);
        assert_eq!(judge("3 a", PLAIN, give("3 a", PLAIN)), Right);
        assert_eq!(give("3 a", PLAIN), session_password(PLAIN));
    }

    #[test]
    fn a_merge_keeps_each_key_and_a_new_one_ends_the_use() {
        for (one, other, merged) in [
            ("0", "3 a", "3 a"),
            ("2 a", "3 a", "3 a"),
            ("4 a", "3 a", "4 a"),
            ("1 b", "3 a", "4 a b"),
            ("3 b", "3 a", "4 a b"),
            ("3 a", "5 a b", "5 a b"),
        ] {
            for (own, told) in [(one, other), (other, one)] {
                let mut own = keyring(own);
                own.merge(&keyring(told));
                assert_eq!(own.to_text(), keyring(merged).to_text(), "{one} and {other}");
            }
        }
    }

    #[test]
    fn the_use_begins_with_a_tag_that_no_open_session_has() {
        let (mut own, taken) = (Keyring::default(), [0, 2].map(SessionTag::of_phase).into());
        for expected in ["0 a", "4 a", "5 a"] {
            own.advance(SecretKey(10), &taken);
            assert_eq!(own, keyring(expected));
        }
        assert_eq!(Keyring::in_use_with(SecretKey(10), &taken), Some(own));
    }

    #[test]
    fn only_a_keyring_in_use_displaces_another_and_only_a_foreign_one() {
        let displaced =
            ["0", "0 b", "9 b", "4 a", "4 a b"].map(|other| keyring("3 a").displaces(&keyring(other)));
        assert_eq!(displaced, [false, true, true, false, false]);
        assert!(!keyring("2 a").displaces(&keyring("1 b")));
    }

    #[test]
    fn a_text_without_a_key_or_with_an_absurd_phase_is_no_keyring() {
        for text in ["", "1", "1 ", "1 x", "-1 a", "18446744073709551615 a"] {
            assert_eq!(Keyring::parse(text), None, "{text}");
        }
    }
}
