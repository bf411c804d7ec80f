//! What the recursive removals of one request may still do. Other writes wait meanwhile.

pub(super) struct Allowance {
    /// Descendants to look at in the tree, and to delete.
    pub nodes: usize,
    /// Outstanding changes to look at.
    pub changes: usize,
}

impl Allowance {
    /// ClickHouse asks for up to 10,000 nodes.
    pub(super) const OF_REQUEST: Self = Self { nodes: 20_000, changes: 1_000_000 };

    /// For a request that is prepared in a step of the core.
    pub(super) fn of_step(nodes: usize) -> Self {
        Self { nodes: nodes.min(Self::OF_REQUEST.nodes), changes: 50 * nodes }
    }

    /// True if a removal may have failed only because of this allowance.
    pub(super) const fn is_used_up(&self) -> bool {
        self.nodes == 0 || self.changes == 0
    }
}
