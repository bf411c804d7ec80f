//! A list of children that is filtered, or has their metadata and data. It is encoded from a clone of the tree.

use std::sync::Arc;

use zk_jute::keeper::{Details, Filter};
use zk_jute::records::Stat;
use zk_jute::{ErrorCode, OpCode, Writer};

use super::{DataTree, EphemeralType, Node};

/// Bytes of a length or a count.
const INT: usize = 4;

/// The vectors of the answer, in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Column {
    Names,
    Stats,
    Data,
}

#[derive(Debug)]
pub(super) struct Listing {
    tree: Arc<DataTree>,
    path: Arc<str>,
    /// Of the parent.
    stat: Stat,
    filter: Filter,
    details: Option<Details>,
    count: usize,
    /// Bytes on the wire.
    len: usize,
}

impl Listing {
    /// # Errors
    /// The parent does not exist, or `readable` has refused a child whose details are wanted.
    pub(super) fn new(
        tree: &Arc<DataTree>,
        path: &Arc<str>,
        (filter, details): (Filter, Option<Details>),
        readable: impl Fn(Node<'_>) -> bool,
    ) -> Result<Self, ErrorCode> {
        let stat = tree.client_stat(path).ok_or(ErrorCode::NoNode)?;
        let listing =
            Self { tree: tree.clone(), path: path.clone(), stat, filter, details, count: 0, len: 0 };
        let (with_stat, with_data) = (listing.has(Column::Stats), listing.has(Column::Data));
        let (mut count, mut len) = (0, listing.columns().count() * INT + Stat::ENCODED_LEN);
        let allowed = listing.all(None, |name, child| {
            count += 1;
            len += INT + Writer::text_len(name);
            len += usize::from(with_stat) * Stat::ENCODED_LEN
                + usize::from(with_data) * (INT + child.data_len());
            !with_stat && !with_data || readable(child)
        });
        if allowed { Ok(Self { count, len, ..listing }) } else { Err(ErrorCode::NoAuth) }
    }

    pub(super) const fn encoded_len(&self) -> usize {
        self.len
    }

    /// The type of its part in a `multiRead`.
    pub(super) const fn op(&self) -> OpCode {
        if self.details.is_some() { OpCode::ListWithData } else { OpCode::GetChildren2 }
    }

    pub(super) fn bytes_beside(&self, tree: &DataTree) -> usize {
        tree.held_by(&self.tree)
    }

    /// Goes on after the place `done` until `w` has `until` bytes. Returns its place then, or `None` at the end.
    pub(super) fn encode(
        &self,
        done: Option<(Column, &str)>,
        w: &mut Writer<'_>,
        until: usize,
    ) -> Option<(Column, String)> {
        for column in self.columns().filter(|column| done.is_none_or(|(done, _)| *column >= done)) {
            let after = done.filter(|(done, _)| *done == column).map(|(_, name)| name);
            if after.is_none() {
                w.vector_len(Some(if self.has(column) { self.count } else { 0 }));
            }
            let mut last = String::new();
            let put = |name: &str, child: Node<'_>| {
                match column {
                    Column::Names => w.string(name),
                    Column::Stats => child.client_stat().encode(w),
                    Column::Data => w.buffer(child.data()),
                }
                if w.len() >= until {
                    name.clone_into(&mut last);
                }
                w.len() < until
            };
            if self.has(column) && !self.all(after, put) {
                return Some((column, last));
            }
            if column == Column::Names {
                self.stat.encode(w);
            }
        }
        None
    }

    fn columns(&self) -> impl Iterator<Item = Column> + use<> {
        [Column::Names, Column::Stats, Column::Data].into_iter().take(if self.details.is_some() {
            3
        } else {
            1
        })
    }

    /// False if the vector is empty or absent.
    fn has(&self, column: Column) -> bool {
        match column {
            Column::Names => true,
            Column::Stats => self.details.is_some_and(|details| details.stat),
            Column::Data => self.details.is_some_and(|details| details.data),
        }
    }

    /// Visits the children that pass the filter with their names, until `visit` returns false.
    fn all(&self, after: Option<&str>, mut visit: impl FnMut(&str, Node<'_>) -> bool) -> bool {
        let Some(parent) = self.tree.node(&self.path) else { return true };
        self.tree.all_children(&self.path, parent, after, |path, child| {
            let is_ephemeral = matches!(child.ephemeral_type(), EphemeralType::Session(_));
            let is_left_out =
                self.filter == if is_ephemeral { Filter::Persistent } else { Filter::Ephemeral };
            is_left_out || visit(path.rsplit_once('/').map_or(path, |(_, name)| name), child)
        })
    }
}
