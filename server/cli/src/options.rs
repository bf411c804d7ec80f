//! The command line of the shell itself: the options of upstream with one dash, and additional ones with two.

use std::path::PathBuf;
use std::time::Duration;

use crate::client::{ConnectString, Security, Settings};

pub(crate) const USAGE: &str = "\
zk-cli [-server host:port[,host:port...][/chroot]] [-timeout ms] [-r] [-waitforconnection] [-client-configuration file]
       [-Dproperty=value] [-o text|json] [command args]

  -server ADDRESS      servers to try in turn, and the node below which everything happens (localhost:2181).
                       dns-srv://NAME[/chroot] takes the servers from the SRV records of NAME
  -timeout MS          session timeout to ask for (30000)
  -r                   a server without a leader will do, for reads
  -waitforconnection   end if there is no connection within the timeout, before any command
  -client-configuration FILE  upstream's properties of a client: zookeeper.client.secure=true for TLS, with zookeeper.ssl.trustStore.*,
                       zookeeper.ssl.keyStore.* and the others of zookeeper.ssl.; java.security.auth.login.config, whose section Client has the credentials,
                       and java.security.krb5.conf for Kerberos; jute.maxbuffer for answers above 64 MiB;
                       DigestAuthenticationProvider.superPasswordFile to connect as the administrator
  --config FILE        the same
  -Dproperty=value     one of them. CLIENT_JVMFLAGS in the environment may have them too
  -o, --output json    one line of JSON a command, on standard output
  --prompts            print a prompt before each command also without a terminal, as zkCli.sh does
  --version            print the version

Without a command it reads commands, one a line. Exit codes: that of the last command: 0 done, 1 not done, 127 no such
command; 2 for wrong options. `help` lists the commands, and `help COMMAND` the options of one.

Examples:
  zk-cli tree -d 2 /app
  zk-cli -o json find /app -name 'lock-*' -e
  zk-cli -server zoo:2181 grep -i 'db-[0-9]+' /app";

/// The options of the shell.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    /// The address as given, for the prompt.
    pub(crate) address: String,
    pub(crate) servers: ConnectString,
    /// The settings of the session, without those from `properties`.
    pub(crate) settings: Settings,
    pub(crate) properties: Properties,
    pub(crate) wait: bool,
    pub(crate) json: bool,
    /// `--prompts`.
    pub(crate) always_prompts: bool,
    /// The command to run; empty to read commands.
    pub(crate) command: Vec<String>,
}

/// The properties for TLS and SASL, not parsed yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Properties {
    /// `-client-configuration`.
    pub(crate) file: Option<PathBuf>,
    /// `key=value` of `-D`.
    pub(crate) defines: Vec<String>,
}

/// The meaning of a command line.
#[derive(Debug)]
pub(crate) enum Invocation {
    Shell(Box<Options>),
    Help,
    Version,
}

/// Parses the command line without the name of the program.
///
/// # Errors
/// An option is wrong. The text names it.
pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> Result<Invocation, String> {
    let mut rest = arguments;
    let mut address = "localhost:2181".to_owned();
    let (mut timeout, mut read_only) = (Duration::from_secs(30), false);
    let (mut wait, mut json, mut command) = (false, false, Vec::new());
    let mut always_prompts = false;
    let mut properties = Properties::default();
    while let Some(word) = rest.next() {
        let mut value = || rest.next().ok_or_else(|| format!("no argument found for option {word}"));
        match word.as_str() {
            "-server" => address = value()?,
            "-timeout" => timeout = parse_timeout(&value()?)?,
            "-r" => read_only = true,
            "-waitforconnection" => wait = true,
            "-o" | "--output" => json = parse_output(&value()?)?,
            "-ojson" | "-o=json" | "--output=json" => json = true,
            "--output=text" => json = false,
            "--prompts" => always_prompts = true,
            "-h" | "-help" | "--help" => return Ok(Invocation::Help),
            "--version" => return Ok(Invocation::Version),
            "-client-configuration" | "--config" => properties.file = Some(value()?.into()),
            define if define.len() > 2 && define.starts_with("-D") => {
                properties.defines.push(define[2..].to_owned())
            }
            option if option.starts_with('-') => return Err(format!("no such option: {option}")),
            _ => {
                command.push(word);
                command.extend(rest.by_ref());
            }
        }
    }
    let servers = ConnectString::parse(&address).map_err(|e| format!("-server: {e}"))?;
    let settings = Settings { timeout, read_only, security: Security::default() };
    Ok(Invocation::Shell(Box::new(Options {
        address,
        servers,
        settings,
        properties,
        wait,
        json,
        always_prompts,
        command,
    })))
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    match zk_settings::duration(text, Duration::from_millis(1)).map(|found| i32::try_from(found.as_millis()))
    {
        Some(Ok(ms)) if ms > 0 => Ok(Duration::from_millis(ms.unsigned_abs().into())),
        _ => Err(format!("-timeout: {text:?} is no number of milliseconds: 1 to {}", i32::MAX)),
    }
}

fn parse_output(text: &str) -> Result<bool, String> {
    match text {
        "json" => Ok(true),
        "text" => Ok(false),
        _ => Err(format!("--output: {text:?} is neither text nor json")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(line: &str) -> Result<Options, String> {
        match parse(line.split_whitespace().map(str::to_owned))? {
            Invocation::Shell(options) => Ok(*options),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn options_end_where_the_command_begins() {
        let read = shell("-server a:1/x -timeout 500 -r get -s /a").expect("read");
        assert_eq!(read.command, ["get", "-s", "/a"]);
        assert_eq!((read.servers.chroot.as_str(), read.settings.read_only), ("/x", true));
        assert_eq!(read.settings.timeout, Duration::from_millis(500));
        assert!(shell("").expect("read").command.is_empty());
    }

    #[test]
    fn wrong_options_are_named() {
        assert_eq!(shell("-server").expect_err("wrong"), "no argument found for option -server");
        assert_eq!(shell("-sever x").expect_err("wrong"), "no such option: -sever");
        assert!(shell("-timeout 0").expect_err("wrong").contains("1 to"));
        assert!(shell("--output xml").expect_err("wrong").contains("neither"));
        assert!(shell("-server a:b").expect_err("wrong").starts_with("-server: a:b"));
    }
}
