//! Says which client ports of a member its server line decides, and which are left to the keys of `zoo.cfg`.
//!
//! The running server and the `zoo.cfg` that a `reconfig` leaves behind both follow this rule. Otherwise a port that a
//! `reconfig` has closed would open again at the next start.

use super::ServerLine;

/// A set of the two client ports.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct ClientPorts {
    /// The port without TLS.
    pub plain: bool,
    /// The port with TLS.
    pub secure: bool,
}

impl ClientPorts {
    /// The ports for which `line` has an address.
    pub const fn in_line(line: &ServerLine) -> Self {
        Self { plain: line.client.is_some(), secure: line.secure_client.is_some() }
    }

    /// The ports that are in this set or in `line`.
    pub const fn with_those_in(self, line: &ServerLine) -> Self {
        Self {
            plain: self.plain || line.client.is_some(),
            secure: self.secure || line.secure_client.is_some(),
        }
    }

    /// The ports that `line` opens, moves or closes. `earlier` has the ports of the member's earlier lines.
    ///
    /// For example, a change from `;2181;2281` to `;;2281` decides both ports, and closes the plain one. A line without any
    /// client port decides none.
    pub fn decided_by(line: &ServerLine, earlier: Self) -> Self {
        if !line.has_client_port() {
            return Self::default();
        }
        earlier.with_those_in(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decided(earlier: &str, next: &str) -> (bool, bool) {
        let line = |ports: &str| ServerLine::parse(&format!("a:1:2{ports}"), false).expect("a line");
        let ClientPorts { plain, secure } =
            ClientPorts::decided_by(&line(next), ClientPorts::in_line(&line(earlier)));
        (plain, secure)
    }

    #[test]
    fn a_line_decides_its_own_ports_and_those_that_it_drops() {
        assert_eq!(decided("", ";;2281"), (false, true));
        assert_eq!(decided(";2181;2281", ";;2281"), (true, true));
        assert_eq!(decided(";2181;2281", ""), (false, false));
    }
}
