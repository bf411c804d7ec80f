//! What the numbers in the headers of one client mean: xids, operations and zxids.

use std::collections::VecDeque;

use zk_jute::keeper::Xids;
use zk_jute::request::RequestHeader;
use zk_jute::{DecodeError, OpCode, Reader, Writer};

#[derive(Debug, Default)]
pub(super) struct Wire {
    width: Xids,
    /// The xids of the open requests of a client with 64-bit xids. The rest of the server knows only their
    /// lower bits. Replies come in this order. Bound: the requests of the connection.
    open: VecDeque<i64>,
    speaks_keeper: bool,
    /// Highest zxid in a reply so far. A reply never shows less: a client that reconnects asks for what came
    /// after the last one it saw.
    last_zxid: i64,
}

impl Wire {
    pub(super) fn of(width: Xids) -> Self {
        Self { width, ..Self::default() }
    }

    pub(super) const fn width(&self) -> Xids {
        self.width
    }

    /// The client has been told of the extensions of ClickHouse Keeper.
    pub(super) const fn switch_to_keeper(&mut self) {
        self.speaks_keeper = true;
    }

    pub(super) const fn speaks_keeper(&self) -> bool {
        self.speaks_keeper
    }

    /// The operation that the client means. `None` if its dialect has none with this code.
    pub(super) fn operation(&self, raw: i32) -> Option<OpCode> {
        match OpCode::from_i32(raw)? {
            OpCode::KeeperMulti | OpCode::KeeperMultiRead => None,
            OpCode::Multi if self.speaks_keeper => Some(OpCode::KeeperMulti),
            OpCode::MultiRead if self.speaks_keeper => Some(OpCode::KeeperMultiRead),
            op => (self.speaks_keeper || !op.is_keepers()).then_some(op),
        }
    }

    pub(super) const fn last_zxid(&self) -> i64 {
        self.last_zxid
    }

    /// The zxid for a reply at `zxid`. 0 and -1 say nothing, and stay.
    pub(super) fn zxid_for_reply(&mut self, zxid: i64, is_refused: bool) -> i64 {
        // A refused client has missed events, and must be able to ask for them.
        if !is_refused {
            self.last_zxid = self.last_zxid.max(zxid);
        }
        if zxid > 0 { self.last_zxid } else { zxid }
    }

    pub(super) fn read_header(&mut self, r: &mut Reader) -> Result<RequestHeader, DecodeError> {
        if self.width == Xids::Narrow {
            return RequestHeader::decode(r);
        }
        let (xid, op) = (r.i64()?, r.i32()?);
        Ok(RequestHeader { xid: self.open_request(xid), op })
    }

    /// Records a request, and returns its xid for the rest of the server.
    pub(super) fn open_request(&mut self, xid: i64) -> i32 {
        if self.width == Xids::Wide {
            self.open.push_back(xid);
        }
        // Negative xids are reserved.
        i32::try_from(xid).unwrap_or(xid as i32 & i32::MAX)
    }

    /// The next reply is that of the last request.
    pub(super) fn answer_last_first(&mut self) {
        self.open.rotate_right(self.open.len().min(1));
    }

    /// Begins the header of the next reply, and returns the xid for the rest of it.
    pub(super) fn begin_reply(&mut self, xid: i32, w: &mut Writer<'_>) -> i32 {
        self.width.begin_header(self.open.pop_front().unwrap_or(xid.into()), w)
    }
}
