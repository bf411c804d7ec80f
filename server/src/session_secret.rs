//! The file `session-secret` in `dataDir`, which has the [`Keyring`] of the generated secret.
//!
//! No fault of this file stops the member. If it cannot be read, the leader brings the keyring back. While it cannot be written,
//! the ensemble does not begin to use the secret. A thread of its own writes it, so it delays no transaction.

use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

use ring::digest::{SHA256, digest};
use ring::rand::{SystemRandom, generate};
use tracing::{info, warn};
use zk_core::Shared;
use zk_core::session::secret::{GeneratedSecret, Keyring, SecretKey};
use zk_store::disk::DiskFile as _;
use zk_store::{Disk as _, FileDisk};

use crate::config::{Config, Reloadable};

const FILE: &str = "session-secret";
const NEW_FILE: &str = "session-secret.new";
/// Unlike the data, the file is closed to the group too. A job that copies the data has no need for it.
const FOR_OWNER: u32 = 0o600;
/// Bytes of the file that are read.
const FILE_MAX: u64 = 4096;
/// Pause after a failed write.
const RETRY: Duration = Duration::from_secs(1);

/// False if the settings choose the passwords of Java ZooKeeper, or those of `sessionSecretFile`.
pub(crate) const fn is_wanted(config: &Config, live: &Reloadable) -> bool {
    config.auto_session_secret && !live.has_secret_file
}

/// Reads the file at a start.
///
/// # Errors
/// The system has no random bytes.
pub(crate) fn load(config: &Config) -> io::Result<GeneratedSecret> {
    let (data_dir, is_wanted) = (&config.storage.data_dir, is_wanted(config, &config.live.get()));
    let random =
        generate(&SystemRandom::new()).map_err(|_| io::Error::other("the system has no random bytes"))?;
    let new_key = SecretKey(u128::from_be_bytes(random.expose()));

    let mut stored = read(data_dir).unwrap_or_else(|error| {
        warn!(
            %error,
            file = %data_dir.join(FILE).display(),
            "cannot read the secret for session passwords. Unless another member has it, clients cannot resume their sessions"
        );
        Keyring::default()
    });

    // A standalone server has no member to ask. With a key from the start, even its first session gets a secret password. If this
    // write fails, the core asks for it again. A member of an ensemble only finds out whether it could store a key.
    let mut is_unwritable = false;
    if is_wanted && !stored.has_key() {
        let first = if config.ensemble.is_none() { Keyring::with_key(new_key) } else { stored.clone() };
        match write(data_dir, &first) {
            Ok(()) => stored = first,
            Err(_) => is_unwritable = true,
        }
    }

    let mut secret = GeneratedSecret::new(stored, new_key, is_wanted);
    secret.is_unwritable = is_unwritable;
    Ok(secret)
}

/// Stores keyrings on a thread that ends with this value.
pub(crate) struct KeyringWriter {
    data_dir: PathBuf,
    keyrings: Sender<Keyring>,
}

impl KeyringWriter {
    pub(crate) fn start(data_dir: &Path, shared: Arc<Shared>) -> io::Result<Self> {
        let ((keyrings, received), folder) = (channel(), data_dir.to_owned());
        thread::Builder::new()
            .name("secret".to_owned())
            .spawn(move || store_all(&folder, &received, &shared))?;
        Ok(Self { data_dir: data_dir.to_owned(), keyrings })
    }

    pub(crate) fn store(&self, keyring: Keyring) {
        drop(self.keyrings.send(keyring));
    }

    /// Blocks for one write. That happens once for each history, before the member serves it. The thread repeats the write, so an
    /// earlier keyring that it still had to store does not stay.
    pub(crate) fn store_first(&self, keyring: Keyring) {
        // The thread reports a failure, and tries again.
        drop(write(&self.data_dir, &keyring));
        self.store(keyring);
    }
}

fn store_all(data_dir: &Path, keyrings: &Receiver<Keyring>, shared: &Shared) {
    while let Ok(mut keyring) = keyrings.recv() {
        let mut has_warned = false;
        loop {
            // Only the newest counts.
            keyring = keyrings.try_iter().last().unwrap_or(keyring);
            let Err(error) = write(data_dir, &keyring) else { break };
            if !std::mem::replace(&mut has_warned, true) {
                warn!(%error, file = %data_dir.join(FILE).display(), "cannot store the secret for session passwords: trying again");
            }
            thread::sleep(RETRY);
        }

        let is_in_use = keyring.is_in_use();
        let before = std::mem::replace(&mut shared.session_secret.write().stored, keyring);
        if is_in_use && !before.is_in_use() {
            info!("new sessions get passwords from the generated secret");
        }
        if before.is_in_use() && !is_in_use {
            warn!(
                "the generated secret is no longer in use: a Java server takes part, a member has \
                 autoSessionSecret=false or a sessionSecretFile, or a member has brought the secret of another ensemble"
            );
        }
    }
}

/// The file has this line twice, so that a standalone server survives a flipped bit.
fn line_of(keyring: &Keyring) -> String {
    let text = keyring.to_text();
    let checksum: String =
        digest(&SHA256, text.as_bytes()).as_ref()[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{text} {checksum}\n")
}

/// An absent file is an empty keyring.
fn read(data_dir: &Path) -> io::Result<Keyring> {
    let mut bytes = Vec::new();
    match File::open(data_dir.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Keyring::default()),
        opened => opened?.take(FILE_MAX).read_to_end(&mut bytes)?,
    };

    let (first, second) = bytes.split_at(bytes.len() / 2);
    let keyring = [first, second].into_iter().find_map(parse_line);
    let keyring = keyring.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the file is corrupt"))?;
    if first != second {
        // Best effort: the intact copy serves until the next start.
        drop(write(data_dir, &keyring));
    }
    Ok(keyring)
}

fn parse_line(line: &[u8]) -> Option<Keyring> {
    let line = str::from_utf8(line).ok()?;
    let (text, _checksum) = line.rsplit_once(' ')?;
    Keyring::parse(text).filter(|keyring| line_of(keyring) == line)
}

/// A crash leaves the old file or the new one. Each attempt writes a whole new file, so a failed fsync may be repeated.
fn write(data_dir: &Path, keyring: &Keyring) -> io::Result<()> {
    let new = data_dir.join(NEW_FILE);
    let mut file = FileDisk.create(&new)?;
    // Some file systems have no modes. The file is then as private as the data beside it.
    drop(fs::set_permissions(&new, Permissions::from_mode(FOR_OWNER)));
    file.write_at(0, line_of(keyring).repeat(2).as_bytes())?;
    file.sync()?;

    fs::rename(&new, data_dir.join(FILE))?;
    File::open(data_dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use zk_core::session::SessionPasswords;
    use zk_jute::SessionId;

    use super::*;

    /// Never change this sample: each later build must read it, and derive the same password.
    const SAMPLE: &[u8] = include_bytes!("../tests/golden/session-secret");

    #[test]
    fn the_sample_is_read_and_written_alike_and_gives_its_password() {
        let dir = tempfile::tempdir().expect("directory");
        fs::write(dir.path().join(FILE), SAMPLE).expect("the sample");
        let keyring = read(dir.path()).expect("a keyring");
        let password = keyring.give(&SessionPasswords::default(), SessionId(0x0141_76da_a800_0000));
        assert_eq!(
            (keyring.phase(), u128::from_be_bytes(password)),
            (3, 0xbaba_a406_71b1_9786_36d6_75cd_3924_6b8e)
        );

        write(dir.path(), &keyring).expect("written");
        assert_eq!(fs::read(dir.path().join(FILE)).expect("the file"), SAMPLE);
        assert_eq!(
            fs::metadata(dir.path().join(FILE)).expect("its mode").permissions().mode() & 0o777,
            FOR_OWNER
        );
    }

    #[test]
    fn a_damaged_byte_is_repaired_and_a_cut_file_is_an_error() {
        let dir = tempfile::tempdir().expect("directory");
        let file = dir.path().join(FILE);
        for at in [0, 5, SAMPLE.len() / 2 - 1, SAMPLE.len() - 3] {
            let mut damaged = SAMPLE.to_vec();
            damaged[at] ^= 1;
            fs::write(&file, damaged).expect("the file");
            assert_eq!(read(dir.path()).expect("a keyring").phase(), 3, "byte {at}");
            assert_eq!(fs::read(&file).expect("the file"), SAMPLE);
        }

        fs::write(&file, &SAMPLE[..20]).expect("the file");
        assert!(read(dir.path()).is_err());
    }
}
