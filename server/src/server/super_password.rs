//! Follows the file with the administrator's password. While it is unreadable, the last password stays, and the server goes on.

use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use tracing::{info, warn};
use zk_core::config::SuperPassword;

use crate::config::Config;

const PAUSE: Duration = Duration::from_secs(1);

/// Reads the file, and starts the thread that reads it again. That ends with the process.
pub(super) fn start(config: &Config) -> io::Result<()> {
    let Some(file) = config.super_password_file.clone() else { return Ok(()) };
    let password = config.peer.rules.super_password.clone();

    let mut has_failed = !read(&file, &password, false);
    let follow = move || {
        loop {
            thread::sleep(PAUSE);
            has_failed = !read(&file, &password, has_failed);
        }
    };
    thread::Builder::new().name("super-password".to_owned()).spawn(follow).map(drop)
}

/// Returns whether the file has a password. A failure is logged unless it `is_known`.
fn read(file: &Path, password: &SuperPassword, is_known: bool) -> bool {
    match zk_text::file::read_token(file) {
        Ok(text) => {
            if password.replace(&text) {
                info!(file = %file.display(), "the administrator's password is in force");
            }
            true
        }
        Err(error) => {
            if !is_known {
                warn!(file = %file.display(), %error, "the administrator's password cannot be read, so the last one stays, if any");
            }
            false
        }
    }
}
