//! Wrong behaviours of the store that the simulator must catch; `zk_core::mutants` lists them with the others.
//!
//! Without the cargo feature `mutants` none is ever active.

#[inline]
pub(crate) fn is_active(name: &str) -> bool {
    cfg!(feature = "mutants") && zk_mutants::is_active(name)
}
