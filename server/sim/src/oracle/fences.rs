//! StandsAside: a fenced member sends no vote and no packet, and serves no client, until an operator removes the
//! fence.

use std::collections::BTreeSet;

use super::violation::Violation;

/// Members that have said, or found on their disk at a start, that they are fenced.
#[derive(Debug, Default)]
pub struct Fences {
    fenced: BTreeSet<i64>,
}

impl Fences {
    /// Records that `node` is fenced.
    pub fn raised(&mut self, node: i64) {
        self.fenced.insert(node);
    }

    /// An operator is about to remove the fence of `node`.
    pub fn lifted(&mut self, node: i64) {
        self.fenced.remove(&node);
    }

    /// Checks that `node`, which does `what`, is not fenced.
    pub fn takes_part(&self, node: i64, what: &str) -> Result<(), Violation> {
        if !self.fenced.contains(&node) {
            return Ok(());
        }
        Err(Violation::new("StandsAside", format!("{node} is fenced and {what}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fenced_member_that_votes_is_caught() {
        let mut fences = Fences::default();
        fences.raised(1);
        fences.takes_part(2, "votes").expect("another member");
        assert_eq!(fences.takes_part(1, "votes").expect_err("fenced").oracle, "StandsAside");
        fences.lifted(1);
        fences.takes_part(1, "votes").expect("it was asked to");
    }
}
