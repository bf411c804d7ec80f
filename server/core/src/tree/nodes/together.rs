//! Looks up several paths together. In a large tree, each step of a lookup waits for memory. The steps of different paths do
//! not depend on each other, so the processor can wait for them at the same time.

use std::hint::black_box;

use super::{Nodes, split};
use crate::tree::node::Place;

impl Nodes {
    /// The same as [`Self::place`] for each path.
    pub(in crate::tree) fn places<'p>(
        &self,
        paths: impl Iterator<Item = &'p str>,
    ) -> impl Iterator<Item = Option<Place<'_>>> {
        let start = |path| {
            split(path)
                .and_then(|(parent, name)| Some((self.full.get(parent)?.children.root()?, name.as_bytes())))
        };
        let mut ways: Vec<_> = paths.map(|path| (path, start(path))).collect();
        loop {
            let open = || ways.iter().filter_map(|(_, way)| *way);
            black_box(open().fold(0, |sum, (subtree, _)| sum ^ subtree.load_top()));
            black_box(open().fold(0, |sum, (subtree, name)| sum ^ subtree.load_index(name)));
            let mut has_moved = false;
            for (subtree, name) in ways.iter_mut().filter_map(|(_, way)| way.as_mut()) {
                if let Some(below) = subtree.below(name) {
                    (*subtree, has_moved) = (below, true);
                }
            }
            if !has_moved {
                break;
            }
        }
        ways.into_iter().map(move |(path, way)| {
            let Some((subtree, name)) = way else { return self.place(path) };
            let page = subtree.page_of(name);
            self.place_at(path, (page, page.find(name)?))
        })
    }
}
