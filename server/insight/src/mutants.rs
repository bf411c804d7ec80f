//! Named wrong behaviours, which show that the model finds them. Outside of tests, each is the constant `false`.

zk_mutants::for_tests! {
    /// The operations of a multi that failed count as changes.
    FailedMultiCounts,
    /// A time is taken for one point although the clock has shown it twice.
    ClockIsTrusted,
    /// A time right before missing transactions is answered.
    GapIsIgnored,
    /// A directory comes back without its counter.
    CounterIsLost,
    /// A counter is raised after the batch that creates its directory.
    CounterComesLate,
    /// A page also deletes the nodes of the pages after it.
    PruneIgnoresPageEnd,
    /// A node of a session is deleted.
    PruneDeletesEphemerals,
    /// A node gets its earlier data, and keeps its later ACL.
    AclIsNotPutBack,
}
