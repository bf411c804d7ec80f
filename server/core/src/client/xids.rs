//! 64-bit request numbers.

use std::collections::VecDeque;

use zk_jute::keeper::Xids;
use zk_jute::request::RequestHeader;
use zk_jute::{DecodeError, Reader, Writer};

/// The xids of the open requests of a client with 64-bit xids. The rest of the server knows only their lower bits.
#[derive(Debug, Default)]
pub(super) struct OpenXids {
    pub width: Xids,
    /// Replies come in this order. Bound: the requests of the connection.
    open: VecDeque<i64>,
}

impl OpenXids {
    pub(super) fn read_header(&mut self, r: &mut Reader) -> Result<RequestHeader, DecodeError> {
        if self.width == Xids::Narrow {
            return RequestHeader::decode(r);
        }
        let (xid, op) = (r.i64()?, r.i32()?);
        Ok(RequestHeader { xid: self.open(xid), op })
    }

    /// Notes a request, and returns its xid for the rest of the server.
    pub(super) fn open(&mut self, xid: i64) -> i32 {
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
