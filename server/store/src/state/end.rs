//! Where the history ends, and how much of it is durable.

use zk_jute::Zxid;

use crate::log::tail::LogTail;

#[derive(Clone, Debug, Default)]
struct Point {
    zxid: Zxid,
    /// `None` if the place in the log is not known.
    tail: Option<LogTail>,
}

#[derive(Debug, Default)]
pub(crate) struct HistoryEnd {
    appended: Point,
    durable: Point,
}

impl HistoryEnd {
    /// A history of which all is durable.
    pub(crate) fn at(zxid: Zxid, tail: Option<LogTail>) -> Self {
        let durable = Point { zxid, tail };
        Self { appended: durable.clone(), durable }
    }

    /// The last transaction, durable or not.
    pub(crate) const fn appended(&self) -> Zxid {
        self.appended.zxid
    }

    /// The last transaction or snapshot that is durable.
    pub(crate) const fn durable(&self) -> Zxid {
        self.durable.zxid
    }

    pub(crate) fn durable_tail(&self) -> Option<LogTail> {
        self.durable.tail.clone()
    }

    pub(crate) fn append(&mut self, zxid: Zxid, tail: Option<LogTail>) {
        self.appended = Point { zxid, tail };
    }

    pub(crate) fn synced(&mut self) {
        self.durable.clone_from(&self.appended);
    }

    /// The next recovery must find the history up to `zxid`, and no more. So this goes back before files are removed.
    pub(crate) const fn require(&mut self, zxid: Zxid) {
        self.durable.zxid = zxid;
    }
}
