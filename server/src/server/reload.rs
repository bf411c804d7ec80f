//! Follows the configuration file, and puts the settings that need no restart in force.

use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use tracing::{error, info, warn};
use zk_core::client::{ClientConfig, ConnectionThrottle};
use zk_core::time::Instant;

use super::descriptors;
use crate::config::{Config, FileContents, Reloadable, Sources};
use crate::ports::client_port::ClientPort;
use crate::session_secret;

/// Pause between two readings. They open the file by its name, so they also see a replaced link.
const PAUSE: Duration = Duration::from_secs(1);

/// Starts the thread, which ends with the process.
pub(super) fn start(sources: Sources, port: Arc<ClientPort>) -> io::Result<()> {
    // A pipe can be read only once.
    if sources.file.as_ref().is_some_and(|file| !file.is_file()) {
        return Ok(());
    }
    thread::Builder::new().name("reload".to_owned()).spawn(move || follow(&sources, &port)).map(drop)
}

fn follow(sources: &Sources, port: &ClientPort) {
    let config = &port.admin.config;
    let (mut last, mut accepted, mut logged) = (None, None, Vec::new());
    loop {
        thread::sleep(PAUSE);
        let reading = FileContents::of(sources, config);
        // An editor may be in the middle of its write, so only two equal readings count.
        let steady = last.replace(reading.clone()) == last;
        if !steady || accepted == last {
            continue;
        }
        match reading.settings(sources, config) {
            Ok((new, warnings)) => {
                warnings.iter().for_each(|warning| warn!("configuration: {warning}"));
                apply(port, new);
                (accepted, logged) = (Some(reading), Vec::new());
            }
            // The next round tries again, because the cause may be in another file.
            Err(faults) if faults != logged => {
                faults.iter().for_each(|fault| error!("configuration not reloaded: {fault}"));
                let mut kept = Reloadable::clone(&config.live.get());
                kept.reload_status.refused_at = faults.first().map(|fault| fault.origin.to_string());
                config.live.set(kept);
                (accepted, logged) = (None, faults);
            }
            Err(_) => {}
        }
    }
}

/// Nothing here can fail. The reports change last, so what they show is in force.
fn apply(port: &ClientPort, new: Reloadable) {
    let config = &port.admin.config;
    let old = config.live.get();
    if (new.max_per_ip, new.max_total) != (old.max_per_ip, old.max_total) {
        port.connections.set_limits(
            new.max_per_ip,
            descriptors::client_limit(new.max_total, port.admin.shared.memory.read().limit),
        );
    }
    if new.connection_throttle != old.connection_throttle {
        *port.admin.limits.connections.write() = throttle(config, &new, port.clock.now().mono);
    }
    port.shared.session_secret.write().is_wanted = session_secret::is_wanted(config, &new);
    let before = ClientConfig::clone(&port.config.read());
    *port.config.write() = Arc::new(ClientConfig {
        min_session_timeout_ms: new.min_session_timeout,
        max_session_timeout_ms: new.max_session_timeout,
        passwords: new.session_passwords.clone(),
        ..before
    });
    let changed = new
        .reload_status
        .settings
        .iter()
        .filter(|(key, value)| old.reload_status.settings.get(*key) != Some(value));
    let changed: Vec<String> = changed.map(|(key, value)| format!("{key}={value}")).collect();
    let new_secrets = new.session_passwords != old.session_passwords;
    if !changed.is_empty() || new_secrets || old.reload_status.refused_at.is_some() {
        info!(changed = changed.join(" "), new_secrets, "configuration reloaded");
    }
    if !new.reload_status.needs_restart.is_empty() {
        warn!(
            keys = new.reload_status.needs_restart.join(" "),
            "configuration: these changes need a restart"
        );
    }
    config.live.set(new);
}

/// A throttle with all of its tokens.
pub(super) fn throttle(
    config: &Config,
    settings: &Reloadable,
    now: Instant,
) -> Option<Arc<ConnectionThrottle>> {
    settings.connection_throttle.map(|rules| Arc::new(ConnectionThrottle::new(rules, config.peer.seed, now)))
}
