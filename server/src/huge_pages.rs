//! Decides whether this process gets transparent huge pages. They make a large tree faster to load and to search, and make the
//! allocator hold about 30 MiB more. So a process gets them only once it is large, and only if its limit leaves room for that.

use parking_lot::Mutex;
use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

/// From this limit on, the 30 MiB are less than 2 % of it, and no share of the memory budget has to count them.
const LIMIT_MIN: usize = 2 << 30;
/// A smaller process would double its memory, and it loads in milliseconds anyway.
const SIZE_MIN: usize = 32 << 20;

static PROCESS: Mutex<Process> =
    Mutex::new(Process { is_allowed_by_parent: false, limit: 0, has_been_large: false });

#[derive(Clone, Copy, Debug)]
struct Process {
    is_allowed_by_parent: bool,
    limit: usize,
    has_been_large: bool,
}

impl Process {
    const fn wants_huge_pages(self, page_size: usize) -> bool {
        // With pages of 64 KiB, a huge page has 512 MiB.
        let has_small_pages = page_size == 4096;
        self.is_allowed_by_parent && has_small_pages && self.limit >= LIMIT_MIN && self.has_been_large
    }
}

/// Call it once, before the process takes much memory.
pub fn begin_without() {
    PROCESS.lock().is_allowed_by_parent = transparent_huge_pages_are_disabled() == Ok(false);
    // Without the call, the server only has less memory to spare.
    let _ = disable_transparent_huge_pages(true);
}

pub(crate) fn report_limit(bytes: usize) {
    change(|process| process.limit = bytes);
}

/// The process holds at least this many bytes.
pub(crate) fn report_size(bytes: usize) {
    change(|process| process.has_been_large |= bytes >= SIZE_MIN);
}

fn change(edit: impl FnOnce(&mut Process)) {
    let (mut process, page_size) = (PROCESS.lock(), rustix::param::page_size());
    let wanted_before = process.wants_huge_pages(page_size);
    edit(&mut process);

    if process.wants_huge_pages(page_size) != wanted_before {
        let _ = disable_transparent_huge_pages(wanted_before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_process_with_a_high_limit_and_small_pages_gets_huge_pages() {
        let large = Process { is_allowed_by_parent: true, limit: 2 << 30, has_been_large: true };
        assert!(large.wants_huge_pages(4096));

        assert!(!large.wants_huge_pages(65_536));
        assert!(!Process { limit: 1 << 30, ..large }.wants_huge_pages(4096));
        assert!(!Process { has_been_large: false, ..large }.wants_huge_pages(4096));
        assert!(!Process { is_allowed_by_parent: false, ..large }.wants_huge_pages(4096));
    }
}
