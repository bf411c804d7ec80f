//! Wrong behaviours of the store that the simulator must catch; `zk_core::mutants` lists them with the others.
//!
//! Without the cargo feature `mutants` none is ever active.

use std::cell::Cell;

thread_local! {
    static ACTIVE: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Switches one mutant on for this thread, or all off.
pub fn activate(name: Option<&'static str>) {
    ACTIVE.set(name);
}

#[inline]
pub(crate) fn is_active(name: &str) -> bool {
    cfg!(feature = "mutants") && ACTIVE.get() == Some(name)
}
