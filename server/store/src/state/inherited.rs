//! How much of what earlier processes have left is known to be durable.

/// A process takes each step once, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Inherited {
    Unsynced,
    /// The names of the directories themselves were made durable.
    DirectoriesSynced,
    /// The ends of the logs were written anew, too.
    Durable,
}
