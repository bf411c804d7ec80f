//! Sets of hosts.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

/// Hosts have the numbers from 1 to this, which are also the ids of their servers.
pub(super) const HOSTS_MAX: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(super) struct HostSet(u8);

impl HostSet {
    pub(super) const NONE: Self = Self(0);

    pub(super) const fn of(host: i64) -> Self {
        Self(1 << (host - 1))
    }

    /// The hosts from 1 to `last`.
    pub(super) const fn up_to(last: i64) -> Self {
        Self((1 << last) - 1)
    }

    pub(super) fn iter(self) -> impl DoubleEndedIterator<Item = i64> {
        (1..=HOSTS_MAX as i64).filter(move |host| self.has(*host))
    }

    pub(super) fn subsets(self) -> impl Iterator<Item = Self> {
        (0..=self.0).map(Self).filter(move |subset| self.has_all(*subset))
    }

    pub(super) const fn has(self, host: i64) -> bool {
        self.has_all(Self::of(host))
    }

    pub(super) const fn has_all(self, other: Self) -> bool {
        other.0 & !self.0 == 0
    }

    pub(super) const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) fn filter(self, is_wanted: impl Fn(i64) -> bool) -> Self {
        self.iter().filter(|host| is_wanted(*host)).collect()
    }
}

impl FromIterator<i64> for HostSet {
    fn from_iter<I: IntoIterator<Item = i64>>(hosts: I) -> Self {
        hosts.into_iter().map(Self::of).fold(Self::NONE, BitOr::bitor)
    }
}

impl BitOr for HostSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for HostSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for HostSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl fmt::Display for HostSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.iter().map(|host| host.to_string()).collect::<Vec<_>>().join(" ");
        out.write_str(if text.is_empty() { "none" } else { &text })
    }
}
