//! Ports that no other test process uses. `tests/harness/zkharness/ports.py` follows the same rules.

use std::net::TcpListener;

use super::blocks::{Blocks, Owned};

static PORTS: Blocks =
    Blocks { first: 20_000, size: 200, count: 60, step: 1, used: 200, owned: Owned::nothing() };

/// A port that nothing listens on and that this process has not handed out before.
pub fn free_port() -> u16 {
    loop {
        let port = PORTS.next();
        // The probe covers all addresses, because a member can still listen at 127.0.0.2.
        if TcpListener::bind(("0.0.0.0", port)).is_ok() {
            return port;
        }
    }
}
