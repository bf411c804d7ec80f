//! Measures the memory of this process.

use std::time::{Duration, Instant};

/// Time between two measurements while the tree keeps its size.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Resident {
    last: Instant,
}

impl Resident {
    pub(super) fn new() -> Self {
        Self { last: Instant::now() }
    }

    /// The resident bytes without the pages of files, or 0 if the system does not tell. `None` unless a
    /// measurement `is_wanted` or due.
    pub(super) fn measure(&mut self, is_wanted: bool) -> Option<usize> {
        if !is_wanted && self.last.elapsed() < PAUSE {
            return None;
        }
        self.last = Instant::now();
        let pages = std::fs::read_to_string("/proc/self/statm").ok().and_then(|text| anonymous_pages(&text));
        Some(pages.unwrap_or(0) * rustix::param::page_size())
    }
}

/// `statm` begins with all pages, the resident ones, and the resident ones of files.
fn anonymous_pages(statm: &str) -> Option<usize> {
    let mut fields = statm.split(' ').skip(1).map(|field| field.parse::<usize>().ok());
    let resident = fields.next()??;
    let of_files = fields.next()??;
    resident.checked_sub(of_files)
}
