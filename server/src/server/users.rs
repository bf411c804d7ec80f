//! Follows the JAAS file, and puts its users in force. While the file is invalid, the last good users stay.
//!
//! Only the passwords of clients change in this way. Kerberos and the logins between members keep the settings of the start.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use tracing::{error, info, warn};
use zk_core::sasl::Users;

use crate::admin::context::Admin;
use crate::config::sasl::LoginConfig;
use crate::config::{Config, Diagnostic, Sources, present_login};
use crate::login::SaslLogin;
use crate::ports::client_port::ClientPort;

/// Pause between two readings. They open the file by its name, so they also see a replaced link.
const PAUSE: Duration = Duration::from_secs(1);

/// Starts the thread, which ends with the process.
pub(super) fn start(sources: Sources, port: &ClientPort) -> io::Result<()> {
    let Some(SaslLogin::Digest(_, users)) = port.login.clone() else { return Ok(()) };
    // A pipe can be read only once.
    let Some(file) = port.admin.config.sasl.file.clone().filter(|file| file.is_file()) else { return Ok(()) };

    let admin: Arc<Admin> = port.admin.clone();
    let run = move || follow(&sources, &admin.config, &file, &users);
    thread::Builder::new().name("users".to_owned()).spawn(run).map(drop)
}

fn follow(sources: &Sources, config: &Config, file: &Path, users: &Users) {
    let mut last = None;
    let mut accepted = None;
    let mut logged: Vec<Diagnostic> = Vec::new();
    loop {
        thread::sleep(PAUSE);

        // An editor may be in the middle of its write, so only two equal readings count.
        let reading = Some(zk_text::file::read_bytes(file).ok());
        let is_steady = reading == last;
        last = reading;
        if !is_steady || accepted == last {
            continue;
        }

        let faults = match present_login(sources, config, file) {
            Ok(login) => {
                apply(login, users);
                accepted.clone_from(&last);
                Vec::new()
            }
            // The next round tries again, because the cause may be in another file.
            Err(faults) => {
                accepted = None;
                faults
            }
        };

        if faults != logged {
            for fault in &faults {
                error!("users not reloaded, so the last good ones stay: {fault}");
            }
            *config.sasl.refused_at.write() = faults.first().map(|fault| fault.origin.to_string());
            logged = faults;
        }
    }
}

fn apply(login: LoginConfig, users: &Users) {
    let LoginConfig::Digest(new) = login else {
        warn!(
            "the JAAS file now asks for Kerberos, which needs a restart. Until then, the present users stay"
        );
        return;
    };

    if new != users.get() {
        let count = new.0.len();
        users.replace(new);
        info!(users = count, "users reloaded");
    }
}
