//! Follows the memory limit of the process, which Kubernetes can change without a restart.

use std::time::Duration;
use std::{io, thread};

use tracing::info;
use zk_core::Input;

use crate::config::MemorySettings;
use crate::handle::Handle;
use crate::huge_pages;

const PAUSE: Duration = Duration::from_secs(1);

/// By default, the allocator returns freed memory after 4 s, and only in blocks of 2 MiB. The limits of the server leave no
/// room for that.
pub fn return_freed_pages_soon() {
    const LEAST_KIB: std::ffi::c_long = 4;
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_min_size, LEAST_KIB);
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
            huge_pages::report_limit(limit);
            driver.input(Input::Resized(Box::new(budget)));
        }
    };
    thread::Builder::new().name("memory".to_owned()).spawn(run).map(drop)
}
