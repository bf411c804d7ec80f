//! Follows the memory limit of the process, which Kubernetes can change without a restart.

use std::sync::OnceLock;
use std::time::Duration;
use std::{io, thread};

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
use tracing::info;
use zk_core::Input;

use crate::config::MemorySettings;
use crate::handle::Handle;

const PAUSE: Duration = Duration::from_secs(1);
/// Huge pages of 2 MiB make the allocator hold about 30 MiB more. A process with a lower limit than this does without them.
const HUGE_PAGES_FROM: usize = 2 << 30;

/// Whether the parent of this process allows huge pages.
static MAY_HAVE_HUGE_PAGES: OnceLock<bool> = OnceLock::new();

/// Call it before the process takes much memory. Only `size_pages` allows huge pages again.
pub fn avoid_huge_pages() {
    MAY_HAVE_HUGE_PAGES.get_or_init(|| transparent_huge_pages_are_disabled() == Ok(false));
    // Without the call, the server only has less memory to spare.
    let _ = disable_transparent_huge_pages(true);
}

/// By default, the allocator returns freed memory after 4 s, and only in blocks of 2 MiB. The limits of the server leave no
/// room for that.
pub fn return_freed_pages_soon() {
    const LEAST_KIB: std::ffi::c_long = 4;
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_min_size, LEAST_KIB);
}

pub(super) fn size_pages(limit: usize) {
    let allowed =
        MAY_HAVE_HUGE_PAGES.get() == Some(&true) && wants_huge_pages(limit, rustix::param::page_size());
    let _ = disable_transparent_huge_pages(!allowed);
}

/// With pages of 64 KiB, a huge page has 512 MiB.
const fn wants_huge_pages(limit: usize, page_size: usize) -> bool {
    limit >= HUGE_PAGES_FROM && page_size == 4096
}

/// Starts a thread that tells the core each new limit. It ends with the process.
pub(super) fn follow(settings: MemorySettings, mut limit: usize, driver: Handle) -> io::Result<()> {
    let mut last = limit;
    let run = move || loop {
        thread::sleep(PAUSE);
        let budget = settings.budget();
        // A file that cannot be read for a moment looks like no limit, so a higher one has to repeat.
        let is_steady = std::mem::replace(&mut last, budget.limit) == budget.limit;
        if budget.limit < limit || budget.limit > limit && is_steady {
            info!(limit_bytes = budget.limit, before_bytes = limit, "the memory limit has changed");
            limit = budget.limit;
            size_pages(limit);
            driver.input(Input::Resized(Box::new(budget)));
        }
    };
    thread::Builder::new().name("memory".to_owned()).spawn(run).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_process_with_small_pages_gets_huge_pages() {
        let wanted = [(2 << 30, 4096), (1 << 30, 4096), (8 << 30, 65_536)]
            .map(|(limit, page)| wants_huge_pages(limit, page));
        assert_eq!(wanted, [true, false, false]);
    }
}
