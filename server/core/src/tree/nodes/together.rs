//! Looks up several paths together. In a large tree, each step of a lookup waits for memory. The steps of different paths do
//! not depend on each other, so the processor can wait for them at the same time.
//!
//! Only plain reads use this. For writes, it costs more processor time than it saves.

use std::hint::black_box;

use super::branch::Subtree;
use super::{Nodes, split};
use crate::tree::node::Place;

/// The subtree that a lookup has reached, and the name that it looks for.
struct LookupPosition<'n, 'p>(&'n Subtree, &'p [u8]);

impl Nodes {
    /// [`Self::place`] for the `path` of each item: `together`, or one by one as the caller takes them.
    pub(in crate::tree) fn places<'p, T>(
        &self,
        items: impl Iterator<Item = T>,
        path: impl Fn(&T) -> &'p str,
        together: bool,
    ) -> impl Iterator<Item = (T, Option<Place<'_>>)> {
        let (mut begun, mut single) = if together {
            (self.descend(items, &path).into_iter(), None)
        } else {
            (Default::default(), Some(items))
        };
        std::iter::from_fn(move || {
            let (item, way) = match &mut single {
                Some(items) => (items.next()?, None),
                None => begun.next()?,
            };
            let place = match way {
                Some(LookupPosition(subtree, name)) => {
                    let page = subtree.page_of(name);
                    page.find(name).and_then(|at| self.place_at(path(&item), (page, at)))
                }
                None => self.place(path(&item)),
            };
            Some((item, place))
        })
    }

    /// Takes each lookup down to its page, and loads the entry there. Fewer than three lookups gain nothing from that.
    fn descend<'p, T>(
        &self,
        items: impl Iterator<Item = T>,
        path: impl Fn(&T) -> &'p str,
    ) -> Vec<(T, Option<LookupPosition<'_, 'p>>)> {
        let mut ways: Vec<_> = items.map(|item| (item, None)).collect();
        if ways.len() < 3 {
            return ways;
        }
        for (item, way) in &mut ways {
            *way = split(path(item)).and_then(|(parent, name)| {
                Some(LookupPosition(self.full.get(parent)?.children.root()?, name.as_bytes()))
            });
        }
        loop {
            let open = || ways.iter().filter_map(|(_, way)| way.as_ref());
            black_box(open().fold(0, |sum, LookupPosition(subtree, _)| sum ^ subtree.load_top()));
            black_box(open().fold(0, |sum, LookupPosition(subtree, name)| sum ^ subtree.load_index(name)));
            let mut has_moved = false;
            for LookupPosition(subtree, name) in ways.iter_mut().filter_map(|(_, way)| way.as_mut()) {
                if let Some(below) = subtree.below(name) {
                    (*subtree, has_moved) = (below, true);
                }
            }
            if !has_moved {
                return ways;
            }
        }
    }
}
