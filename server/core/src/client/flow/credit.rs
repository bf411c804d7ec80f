//! The memory for the requests of one connection.
//!
//! Each connection has a small allowance. For more, the owner of the socket gets credit from a budget that all
//! connections share. A connection asks for a whole request at once, and keeps only the credit of requests that it has
//! admitted. So connections never wait for each other with half a request each.

/// The least credit that is asked for, so that a pipeline of small requests seldom asks.
pub const CREDIT_LEAST: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Credit {
    allowance: usize,
    granted: usize,
    next: Next,
}

/// The request that is being received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Next {
    /// Only a part of the allowance has come.
    Small,
    Waiting(usize),
    Admitted(usize),
}

impl Credit {
    pub(super) const fn new(allowance: usize) -> Self {
        Self { allowance, granted: 0, next: Next::Small }
    }

    /// Whether a request of `len` bytes may be received to its end, beside `held` bytes of earlier requests. A length
    /// alone takes no credit: `arrived` bytes of the request are here.
    pub(super) fn admits(&mut self, len: usize, arrived: usize, held: usize) -> bool {
        if self.admitted() == 0 && arrived >= len.min(self.allowance) {
            let fits = held + len <= self.allowance.saturating_add(self.granted);
            self.next = if fits { Next::Admitted(len) } else { Next::Waiting(len) };
        }
        self.wanted() == 0
    }

    /// The admitted request is complete.
    pub(super) const fn received(&mut self) {
        self.next = Next::Small;
    }

    /// The length of the request that is admitted and not complete, or 0.
    pub(super) const fn admitted(&self) -> usize {
        if let Next::Admitted(len) = self.next { len } else { 0 }
    }

    pub(super) fn wanted(&self) -> usize {
        if let Next::Waiting(len) = self.next { len.max(CREDIT_LEAST) } else { 0 }
    }

    pub(super) const fn grant(&mut self, bytes: usize) {
        self.granted += bytes;
        if let Next::Waiting(len) = self.next {
            self.next = Next::Admitted(len);
        }
    }

    /// Gives up the credit that `held` bytes of requests do not need, and returns it.
    pub(super) fn take_spare(&mut self, held: usize) -> usize {
        let needed = (held + self.admitted()).saturating_sub(self.allowance);
        let spare = self.granted.saturating_sub(needed);
        let busy = needed > 0 && self.wanted() == 0 && spare < 2 * CREDIT_LEAST;
        let spare = if busy { 0 } else { spare };
        self.granted -= spare;
        spare
    }
}
