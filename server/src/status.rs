//! `zk-server status`: asks a server for its mode with the word `srvr`. Probes match the output of `zkServer.sh status`,
//! so the text is upstream's.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use serde_json::json;
use tokio_rustls::rustls::StreamOwned;
use zk_member_api::insight::{PublicState, Question, Reply};

use crate::config::{self, Config};
use crate::incident::over_socket;
use crate::tls::TlsClient;

/// For the connection, and for each read.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of the answer that are read.
const ANSWER_MAX: u64 = 4096;
const MODE: &str = "Mode: ";
const NO_ANSWER: &str =
    "a process accepts connections on the port, but gave no answer: see the log of the server";

/// Prints the address and the mode of the server.
///
/// # Errors
/// Why the server does not serve or cannot be reached.
pub fn print(config: &Config, as_json: bool, out: &mut dyn Write) -> anyhow::Result<()> {
    let plain = config.client.address.as_ref();
    let secure = plain.is_none() || config.protection.client_forced;
    let address = plain
        .or(config.protection.secure_client_port.as_ref())
        .context("the configuration has no client port: set clientPort in zoo.cfg, and restart the server")?;
    let host = if address.is_wildcard() { "localhost" } else { &address.host };
    let answer = ask(config, host, address.port, secure);
    // Probes look for words such as `leader` on standard output, so the reason goes only into the error.
    let verdict = if answer.is_ok() { "It does not serve clients" } else { "It is probably not running" };
    let mode = answer.and_then(|mode| mode.with_context(|| with_members(config, why_not_serving(config))));
    if mode.is_ok()
        && let Some(overruled) = config.overruled.as_ref().filter(|overruled| overruled.lacks_voters)
    {
        // Best effort: the answer counts, also without standard error.
        let _ = writeln!(io::stderr(), "warning: {}", overruled.text);
    }
    // Only the server's user can ask for this.
    let state = mode.as_ref().ok().and_then(|_| public_state(config).ok()?.ok());
    let disk_warning = state.as_ref().and_then(|state| state.disk_warning.as_ref());
    if let Some(warning) = disk_warning {
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }
    if as_json {
        let (name, error) = (
            mode.as_ref().ok().map(|line| &line[MODE.len()..]),
            mode.as_ref().err().map(|error| format!("{error:#}")),
        );
        let answer = json!({
            "host": host,
            "port": address.port,
            "tls": secure,
            "mode": name,
            "secret_session_passwords": state.as_ref().map(|state| state.secret_session_passwords),
            "disk_warning": disk_warning,
            "error": error,
        });
        writeln!(out, "{answer}")?;
        return mode.map(drop);
    }
    writeln!(out, "Client port found: {}. Client address: {host}. Client SSL: {secure}.", address.port)?;
    writeln!(out, "{}", mode.as_deref().unwrap_or(&format!("Error contacting service. {verdict}.")))?;
    mode.map(drop)
}

/// Adds to `why` that the member waits for other servers than its configuration file names, if so.
fn with_members(config: &Config, why: String) -> String {
    match &config.overruled {
        Some(overruled) => format!("{why}. Note that {}", overruled.text),
        None => why,
    }
}

/// Asks the member on its control socket.
fn public_state(config: &Config) -> anyhow::Result<Reply<PublicState>> {
    let answer = over_socket(&config.storage.data_dir, &serde_json::to_vec(&Question::State)?, TIMEOUT)?;
    Ok(serde_json::from_slice(&answer)?)
}

fn why_not_serving(config: &Config) -> String {
    let file = config.file.as_deref().unwrap_or(Path::new("zoo.cfg")).display();
    match public_state(config) {
        // The member does not know its configuration file, and a person should be able to paste the command.
        Ok(Ok(PublicState { obstacle: Some(obstacle), .. })) => {
            ["trust", "initialize", "resync"].into_iter().fold(format!("the server {obstacle}"), |text, command| {
                let (bare, whole) = (format!("`zk-server {command}`"), format!("`zk-server {command} --config {file}`"));
                // Another member has a file of its own.
                text.replace(&bare, &whole).replace(&format!("{whole} on server"), &format!("{bare} on server"))
            })
        }
        Ok(Ok(PublicState { synced: true, .. })) => "the server has just begun to serve: ask again".to_owned(),
        Ok(Ok(_)) => {
            format!("the server has no quorum: start the other voters and read their status, or run `zk-server why election --config {file}`")
        }
        _ => "the server does not serve clients: to see why, read its log. If it is zk-server, run this command as its user"
            .to_owned(),
    }
}

/// The line with the mode. None if the server answers and does not serve.
fn ask(config: &Config, host: &str, port: u16, secure: bool) -> anyhow::Result<Option<String>> {
    let mut connected = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in (host, port).to_socket_addrs()? {
        connected = connected.or_else(|_: io::Error| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let mut socket = connected.with_context(|| format!("cannot connect to port {port} of {host}"))?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    if !secure {
        return mode(socket);
    }

    let client = match config::client::load(None, vec!["client.secure=true".to_owned()]) {
        Ok(client) => client,
        Err(faults) => {
            // The server's own user, as in a probe of its container, needs no certificate to learn the mode.
            if let Ok(Ok(state)) = public_state(config) {
                return Ok(state.synced.then(|| format!("{MODE}{}", state.role)));
            }
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            bail!("put the TLS settings of a client into CLIENT_JVMFLAGS: {}", faults.join("; "));
        }
    };
    let connection = TlsClient::load(&client.tls.context("no TLS settings")?)?.connect(&mut socket, host)?;
    mode(StreamOwned::new(connection, socket))
}

fn mode(mut stream: impl Read + Write) -> anyhow::Result<Option<String>> {
    stream.write_all(b"srvr")?;
    let mut answer = BufReader::new(stream.take(ANSWER_MAX));
    if answer.fill_buf().context(NO_ANSWER)?.is_empty() {
        bail!(NO_ANSWER);
    }
    for line in answer.lines() {
        let line = line?;
        if line.starts_with(MODE) {
            return Ok(Some(line));
        }
    }
    Ok(None)
}
