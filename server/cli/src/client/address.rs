//! Parses `-server`: `host:port,host:port/chroot` (upstream `ConnectStringParser`).

use zk_core::znode::path::validate_path;

/// The default port.
const DEFAULT_PORT: u16 = 2181;

/// The servers, and the node that all paths are relative to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Servers {
    /// Never empty.
    pub(crate) hosts: Vec<(String, u16)>,
    /// Empty for the whole tree, otherwise a path.
    pub(crate) chroot: String,
}

impl Servers {
    /// Parses the address.
    ///
    /// # Errors
    /// A part is wrong. The text names it.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (hosts, chroot) = text.split_at(text.find('/').unwrap_or(text.len()));
        let chroot = if chroot == "/" { "" } else { chroot };
        if !chroot.is_empty() {
            validate_path(chroot).map_err(|e| format!("{chroot}: {e}"))?;
        }
        let hosts = hosts.split(',').map(str::trim).filter(|host| !host.is_empty());
        let hosts = hosts.map(parse_host).collect::<Result<Vec<_>, _>>()?;
        if hosts.is_empty() {
            return Err(format!("{text:?} names no server: expected host:port[,host:port...][/chroot]"));
        }
        Ok(Self { hosts, chroot: chroot.to_owned() })
    }
}

fn parse_host(text: &str) -> Result<(String, u16), String> {
    let (host, port) = match text.strip_prefix('[') {
        Some(inner) => {
            let (host, rest) = inner.split_once(']').ok_or_else(|| format!("{text}: no closing ]"))?;
            (host, rest.strip_prefix(':').unwrap_or(rest))
        }
        // More than one colon without brackets means an IPv6 address without a port.
        None if text.matches(':').count() > 1 => (text, ""),
        None => text.split_once(':').unwrap_or((text, "")),
    };
    let port = if port.is_empty() { Ok(DEFAULT_PORT) } else { port.parse::<u16>() };
    match port {
        Ok(port) if port > 0 && !host.is_empty() => Ok((host.to_owned(), port)),
        _ => Err(format!("{text}: expected host or host:port, with a port of 1 to 65535")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(text: &str) -> Vec<(String, u16)> {
        Servers::parse(text).expect("an address").hosts
    }

    #[test]
    fn hosts_ports_and_the_chroot_are_read() {
        let read = Servers::parse("a:1,b, [::1]:3/app/x").expect("an address");
        assert_eq!(read.hosts, [("a".to_owned(), 1), ("b".to_owned(), 2181), ("::1".to_owned(), 3)]);
        assert_eq!(read.chroot, "/app/x");
        assert_eq!(Servers::parse("a/").expect("an address").chroot, "");
        assert_eq!(hosts("::1"), [("::1".to_owned(), 2181)]);
        assert_eq!(hosts("[::1]"), [("::1".to_owned(), 2181)]);
    }

    #[test]
    fn what_is_no_address_is_refused_with_its_part() {
        let refused = |text: &str| Servers::parse(text).expect_err("no address");
        assert!(refused("").contains("names no server"));
        assert!(refused("a:1,b:x").starts_with("b:x: expected"));
        assert!(refused("a:0").starts_with("a:0: expected"));
        assert!(refused("[::1:1").contains("no closing ]"));
        assert!(refused("a/b/").starts_with("/b/: Path must not end"));
    }
}
