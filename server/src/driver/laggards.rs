//! Followers whose queue has taken all the memory for it.
//!
//! To close such a link costs the follower its clients, and perhaps the leader a snapshot. So the leader
//! first takes no requests for a moment. A follower that has not taken half of its queue by then is too slow
//! to wait for.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use zk_core::input::LinkId;

/// The longest pause of the writes for one follower.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// For each link: when the wait ends, and the bytes at which it has caught up. Bound: the links.
#[derive(Debug, Default)]
pub(super) struct Laggards(BTreeMap<LinkId, (Instant, usize)>);

impl Laggards {
    /// More than `most` bytes wait for `link`.
    pub(super) fn add(&mut self, link: LinkId, most: usize, now: Instant) {
        self.0.entry(link).or_insert((now + MAX_WAIT, most / 2));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets the links that have caught up, and returns those whose time is over. `queued` gives the bytes
    /// that wait.
    pub(super) fn overdue(&mut self, now: Instant, queued: impl Fn(LinkId) -> usize) -> Vec<LinkId> {
        self.0.retain(|link, (_, enough)| queued(*link) > *enough);
        self.0.extract_if(.., |_, (until, _)| *until <= now).map(|(link, _)| link).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_when_half_is_sent_or_the_time_is_over() {
        let (mut laggards, began) = (Laggards::default(), Instant::now());
        [1, 2].into_iter().for_each(|link| laggards.add(LinkId(link), 100, began));
        laggards.add(LinkId(1), 100, began + MAX_WAIT / 2);
        assert!(laggards.overdue(began + MAX_WAIT / 2, |_| 51).is_empty() && !laggards.is_empty());
        assert_eq!(laggards.overdue(began + MAX_WAIT, |link| if link.0 == 1 { 51 } else { 50 }), [LinkId(1)]);
        assert!(laggards.is_empty());
    }
}
