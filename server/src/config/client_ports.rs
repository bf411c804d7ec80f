//! Finds the addresses at which this member serves clients: one without TLS, and one with it.
//!
//! Each has two sources. One is the member's server line, such as `server.1=zk-1:2888:3888;2181;2281`. The other is a pair of keys:
//! `clientPort` and `clientPortAddress`, or `secureClientPort` and `secureClientPortAddress`.
//!
//! The line wins, because all members share it and clients read it in `/zookeeper/config`. A conflict stops the start, unless
//! a `reconfig` can have caused it. Then it is only a warning, because the member must come back from its next restart. A `reconfig`
//! rewrites the file of the lines, so with `reconfigEnabled`, a port that is taken twice counts as its work, whoever wrote the line.

use std::net::ToSocketAddrs as _;

use zk_core::config::{HostPort, ServerLine};

use super::source::Settings;
use super::tls_side::Side;

/// The server line of this member.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnLine<'a> {
    pub(super) line: &'a ServerLine,
    /// A reconfiguration has replaced the members of `zoo.cfg`, so the keys there may be out of date.
    pub(super) is_reconfigured: bool,
}

/// The address for clients without TLS.
pub(super) fn read_plain_address(settings: &mut Settings, own: Option<OwnLine<'_>>) -> Option<HostPort> {
    let address = wanted_plain_address(settings, own)?;
    unless_for_members(settings, "clientPort", address, own)
}

/// The address for clients with TLS.
pub(super) fn read_secure_address(settings: &mut Settings, own: Option<OwnLine<'_>>) -> Option<HostPort> {
    let address = wanted_secure_address(settings, own)?;
    unless_for_members(settings, "secureClientPort", address, own)
}

/// `address`, unless a `reconfig` has made it the quorum port or the election port. Those go first, because the member learns of a
/// corrected line only through them.
fn unless_for_members(
    settings: &mut Settings,
    key: &str,
    address: HostPort,
    own: Option<OwnLine<'_>>,
) -> Option<HostPort> {
    let is_taken = own.is_some_and(|own| own.line.needs_for_members(&address));
    if !is_taken || !settings.flag("reconfigEnabled") {
        return Some(address);
    }

    let text = format!(
        "the port {} stays closed for clients, because this server's line has it for other members: correct the line with reconfig, \
         and then restart this server",
        address.port
    );
    settings.warn(settings.place(key), text);
    None
}

fn wanted_plain_address(settings: &mut Settings, own: Option<OwnLine<'_>>) -> Option<HostPort> {
    let by_keys = read_keys(settings, "clientPort", "clientPortAddress");
    let Some(OwnLine { line: ServerLine { client: Some(by_line), .. }, is_reconfigured }) = own else {
        let address = unless_taken(settings, "clientPort", by_keys, own)?;
        // The line `;;2281` looks like "TLS only", but as upstream, a forgotten `clientPort` still opens its port.
        if own.is_some_and(|own| own.line.secure_client.is_some()) {
            let text = format!(
                "clientPort opens {address} without TLS, although this server's line has only a secure port"
            );
            settings.warn(settings.place("clientPort"), text);
        }
        return Some(address);
    };

    check_agreement(settings, "clientPort", by_keys.as_ref(), by_line, is_reconfigured);
    Some(by_line.clone())
}

fn wanted_secure_address(settings: &mut Settings, own: Option<OwnLine<'_>>) -> Option<HostPort> {
    const KEY_STORE: &str = "ssl.keyStore.location";
    let by_keys = read_keys(settings, "secureClientPort", "secureClientPortAddress");
    let Some(OwnLine { line: ServerLine { secure_client: Some(by_line), .. }, is_reconfigured }) = own else {
        return unless_taken(settings, "secureClientPort", by_keys, own);
    };

    // A `reconfig` can give the port to a member that has no certificate. That must not keep the member from its next start.
    let has_no_tls = !settings.keys_enable_tls(Side::Client) && settings.raw(KEY_STORE).is_none();
    if has_no_tls && settings.flag("reconfigEnabled") {
        let text = format!(
            "{KEY_STORE} is not set, so the secure port {by_line} of this server's line stays closed"
        );
        settings.warn(settings.place(KEY_STORE), text);
        return None;
    }

    check_agreement(settings, "secureClientPort", by_keys.as_ref(), by_line, is_reconfigured);
    Some(by_line.clone())
}

/// Warns if the member has no client port, and refuses one port number for both.
pub(super) fn check_client_ports(
    settings: &mut Settings,
    plain: Option<&HostPort>,
    secure: Option<&HostPort>,
) {
    match (plain, secure) {
        // After an error, a port may be missing only because its line was refused.
        (None, None) if settings.errors.is_empty() => {
            let text = "clientPort is not set: no clients can connect".to_owned();
            settings.warn(settings.place("clientPort"), text);
        }
        (Some(plain), Some(secure)) if plain.port == secure.port => {
            let text = format!("secureClientPort {} is the clientPort too: they must differ", secure.port);
            settings.error(settings.place("secureClientPort"), text);
        }
        _ => {}
    }
}

/// The address that a pair of keys gives, such as `clientPort` and `clientPortAddress`.
fn read_keys(settings: &mut Settings, port_key: &str, host_key: &str) -> Option<HostPort> {
    // As upstream, port 0 means that the port is not set.
    let port = settings.number_if_set(port_key);
    let lacks_port = port == Some(0) || settings.raw(port_key).is_none();
    if lacks_port && settings.raw(host_key).is_some() {
        settings
            .error(settings.place(host_key), format!("{host_key} is set but {port_key} is not: 1 to 65535"));
    }

    let port = u16::try_from(port?).ok().filter(|port| *port > 0)?;
    Some(HostPort { host: settings.text_or_default(host_key), port })
}

/// The address of `key`, unless a `reconfig` has given its number to the other client port.
///
/// For example, `zoo.cfg` has `clientPort=2181`, and the line now ends with `;;2181`. The member then serves TLS on 2181.
fn unless_taken(
    settings: &mut Settings,
    key: &str,
    by_keys: Option<HostPort>,
    own: Option<OwnLine<'_>>,
) -> Option<HostPort> {
    let address = by_keys?;
    let is_taken = own.is_some_and(|own| own.line.client_addresses().any(|other| other.port == address.port));
    if !is_taken || !settings.flag("reconfigEnabled") {
        return Some(address);
    }

    let text =
        format!("{key} has no effect: this server's line has the port {} for other clients", address.port);
    settings.warn(settings.place(key), text);
    None
}

/// Reports it if `key` and the server line name different addresses for one port.
fn check_agreement(
    settings: &mut Settings,
    key: &str,
    by_keys: Option<&HostPort>,
    by_line: &HostPort,
    is_reconfigured: bool,
) {
    let Some(by_keys) = by_keys else { return };
    // A key without a host means all addresses, so it fits any host of the line.
    if by_keys.port == by_line.port && (by_keys.is_wildcard() || is_same_address(by_keys, by_line)) {
        return;
    }

    let place = settings.place(key);
    if is_reconfigured {
        settings.warn(place, format!("{key} says {by_keys}, a reconfiguration {by_line}, which wins"));
    } else {
        settings.error(place, format!("{key} says {by_keys}, this server's line {by_line}: they must agree"));
    }
}

/// True if both are equal, or resolve to the same address.
fn is_same_address(one: &HostPort, other: &HostPort) -> bool {
    if one == other {
        return true;
    }

    let resolved = |at: &HostPort| {
        (at.host.as_str(), at.port).to_socket_addrs().into_iter().flatten().collect::<Vec<_>>()
    };
    let others = resolved(other);
    resolved(one).iter().any(|address| others.contains(address))
}
