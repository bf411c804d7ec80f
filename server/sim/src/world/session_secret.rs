//! The file of the generated secret, the settings that end its use, and three checks.
//!
//! - StrangerIsRefused: Java's password resumes no session that was opened in the present use of the secret.
//! - OwnerIsAdmitted: no member refuses the password that a client has got, except one that lags behind the newest phase.
//! - ForeignKeyStaysOut: a member that serves with the secret in use takes in no key of another ensemble.
//!
//! The file is not on the simulated disk, and a start draws from a stream of its own, so neither moves other random choices.

use zk_core::Shared;
use zk_core::client::CloseReason;
use zk_core::session::SessionPasswords;
use zk_core::session::secret::{GeneratedSecret, Keyring, PasswordVerdict, SecretKey};
use zk_jute::{SessionId, session_password};

use super::World;
use crate::clock::MS;
use crate::oracle::Violation;
use crate::prng::Prng;

impl World {
    /// Gives a starting process its secret. Some starts have `autoSessionSecret=false`, a full disk, or a corrupt file.
    pub(super) fn load_secret(&mut self, id: i64, shared: &Shared) {
        if !self.options.session_secret {
            return;
        }
        let boot = self.node(id).boot;
        let mut prng =
            Prng::new(self.options.seed ^ (id.cast_unsigned() << 48) ^ (boot << 32), "session secret");

        // No design survives the loss of all copies, so only one member loses its file, and only while the others stay members.
        let others_stay =
            !self.options.standalone && self.options.is_voter(2) && !self.options.rules.reconfig_enabled;
        let foreign = self.foreign_keyring(id).filter(|_| id == 1 && others_stay);
        let file = self.secrets.files.entry(id).or_default();
        if id == 1 && others_stay && prng.chance(300) {
            file.content = Keyring::default();
        }
        if let Some(foreign) = foreign {
            file.content = foreign.clone();
            self.secrets.foreign = Some(foreign);
        }
        file.pending = None;
        let is_disk_full = prng.chance(50);
        file.delay = if is_disk_full { 3_600_000 * MS } else { prng.between(1, 100) * MS };

        let is_wanted = boot == 1 || !prng.chance(150);
        let new_key = SecretKey(prng.between(1, 1 << 60).into());
        let mut secret = GeneratedSecret::new(file.content.clone(), new_key, is_wanted);
        secret.is_unwritable = is_disk_full && !file.content.has_key();
        *shared.session_secret.write() = secret;
    }

    /// The file of a host that has once run standalone, if `id` has an empty disk and joins an ensemble that uses its secret.
    fn foreign_keyring(&self, id: i64) -> Option<Keyring> {
        let is_empty = !self.node(id).disk.paths().iter().any(|path| path.contains("/version-2/"));
        let mut others = self.options.machines().filter(|other| *other != id);
        let is_in_use =
            others.all(|other| self.secrets.files.get(&other).is_some_and(|file| file.content.is_in_use()));

        // No member draws a key as high as this one.
        let key = (1 << 64) + u128::from(self.node(id).boot);
        Keyring::parse(&format!("1 {key:x}")).filter(|_| is_empty && is_in_use)
    }

    /// `id` has changed its keyring to `keyring`.
    fn check_foreign_key(&mut self, id: i64, keyring: &Keyring) -> Result<(), Violation> {
        let Some(foreign) = &self.secrets.foreign else { return Ok(()) };
        let Some(file) = self.secrets.files.get(&id) else { return Ok(()) };
        let earlier = file.pending.as_ref().map_or(&file.content, |(_, pending)| pending);
        let has_key_of = |own: &Keyring| own.has_key() && !own.is_foreign_to(foreign);
        // The new host may end the use of its own keyring.
        if !has_key_of(keyring) || (has_key_of(earlier) && keyring.to_text().split(' ').count() == 2) {
            return Ok(());
        }

        let was_protected = earlier.is_in_use()
            && self.node(id).proc.as_ref().is_some_and(|process| process.shared.is_serving());
        self.secrets.foreign = None;
        if was_protected {
            return Err(Violation::new(
                "ForeignKeyStaysOut",
                format!("{id} takes in the key of another ensemble"),
            ));
        }
        Ok(())
    }

    pub(super) fn store_keyring(&mut self, id: i64, keyring: Keyring) {
        let result = self.check_foreign_key(id, &keyring);
        self.oracles.check(result);

        let now = self.now();
        self.secrets.newest_phase = self.secrets.newest_phase.max(keyring.phase());
        let file = self.secrets.files.entry(id).or_default();
        file.pending = Some((now + file.delay, keyring));
    }

    pub(super) fn store_first_keyring(&mut self, id: i64, keyring: Keyring) {
        self.secrets.files.entry(id).or_default().content = keyring.clone();
        self.store_keyring(id, keyring);
    }

    /// Completes the write of `id` if it is due.
    pub(super) fn finish_keyring_write(&mut self, id: i64) {
        let now = self.now();
        let Some(file) = self.secrets.files.get_mut(&id) else { return };
        let Some((_, keyring)) = file.pending.take_if(|(due, _)| *due <= now) else { return };

        file.content = keyring.clone();
        if let Some(process) = &self.node(id).proc {
            process.shared.session_secret.write().stored = keyring;
        }
    }

    /// The keyring of `id`, if that member runs and knows the newest phase.
    fn newest_keyring(&self, id: i64) -> Option<Keyring> {
        let keyring = self.node(id).proc.as_ref()?.shared.session_secret.read().keyring().clone();
        (keyring.phase() == self.secrets.newest_phase).then_some(keyring)
    }

    pub(super) fn note_dialling(&mut self, client: usize, id: i64) {
        self.secrets.dialled.remove(&client);
        if let Some(keyring) = self.newest_keyring(id).filter(Keyring::is_in_use) {
            self.secrets.dialled.insert(client, (id, self.node(id).boot, keyring.phase()));
        }
    }

    /// `client` has opened or resumed `session`. A stranger tries Java's password for it at each member.
    pub(super) fn check_stranger(
        &mut self,
        client: usize,
        session: SessionId,
        is_new: bool,
    ) -> Result<(), Violation> {
        // A proxy may have taken the client to another member, and a new process may have lost the phase.
        if let Some((id, boot, phase)) = self.secrets.dialled.remove(&client)
            && is_new
            && session.0 >> 56 == id
            && self.node(id).boot == boot
        {
            self.secrets.protected.insert(session, phase);
        }
        if self.secrets.protected.get(&session) != Some(&self.secrets.newest_phase) {
            return Ok(());
        }

        for id in self.options.machines() {
            let Some(keyring) = self.newest_keyring(id) else { continue };
            let verdict = keyring.judge(&SessionPasswords::default(), session, &session_password(session));
            if verdict == PasswordVerdict::Right {
                return Err(Violation::new(
                    "StrangerIsRefused",
                    format!("{id} takes Java's password for {session}"),
                ));
            }
        }
        Ok(())
    }

    /// `id` has closed the connection of a client. All clients send the password that they have got.
    pub(super) fn check_owner(&self, id: i64, reason: &CloseReason) -> Result<(), Violation> {
        let is_open = |session| {
            let process = self.node(id).proc.as_ref();
            process.is_some_and(|process| process.shared.tree.read().session_timeout(session).is_some())
        };
        let is_refused = match reason {
            CloseReason::WrongPassword(session) => is_open(*session),
            CloseReason::UnprovenPassword(_) => self.newest_keyring(id).is_some(),
            _ => false,
        };
        if is_refused {
            return Err(Violation::new("OwnerIsAdmitted", format!("{id} refuses a client: {reason}")));
        }
        Ok(())
    }
}
