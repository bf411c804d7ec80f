//! The fast path: the connection shares its thread with the core, so it stops before work whose time has no
//! small bound.

use zk_jute::OpCode;

use super::ClientConn;
use super::fifo::FifoStep;
use super::frame::{PeekedRequest, announced_len};
use super::requests::is_write;

/// A long answer to these reads comes in chunks, so the output bounds their time.
const fn is_fast_read(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 | OpCode::FilteredList
    )
}

impl ClientConn {
    /// Enters the fast path. False if the connection has long work to do.
    pub fn begin_fast_path(&mut self) -> bool {
        let is_fast_step = |step: &FifoStep| match step {
            FifoStep::Read(read) => is_fast_read(read.op),
            FifoStep::Ping | FifoStep::Ready(_) => true,
            FifoStep::ResumeWatches { .. } => false,
        };
        let begins = self.session().is_some()
            && !self.must_leave_fast_path()
            && self.fifo.local_steps().all(is_fast_step);
        if begins {
            self.time_slice.begin_fast_path();
        }
        begins
    }

    /// True if the next work of the connection may take long.
    pub fn must_leave_fast_path(&self) -> bool {
        self.time_slice.has_stopped()
            || self.closing().is_some()
            || self.mobility.is_departing()
            || self.long_reads.is_away()
            || self.output_full()
    }

    /// Leaves the fast path. Call [`Self::drive`] next.
    pub const fn end_fast_path(&mut self) {
        self.time_slice.end_fast_path();
    }

    /// True if the first packet of `input` has to wait until the connection leaves the fast path.
    pub(super) fn stops_at(&mut self, input: &[u8]) -> bool {
        if self.time_slice.is_fast_path() && !self.next_packet_is_fast(input) {
            self.time_slice.stop_before_long_request();
        }
        self.time_slice.has_stopped()
    }

    /// An incomplete packet may stay on the fast path, because it causes no work yet.
    fn next_packet_is_fast(&self, mut input: &[u8]) -> bool {
        let limit = self.config.request_allowance;
        let Some(PeekedRequest { op, .. }) = PeekedRequest::next(&mut input, self.wire.width(), limit) else {
            return input.len() < size_of::<i32>() || announced_len(input, limit).is_some();
        };
        self.wire.operation(op).is_some_and(|op| op == OpCode::Ping || is_fast_read(op) || is_write(op))
    }
}
