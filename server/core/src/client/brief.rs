//! Brief mode: the connection shares its thread with the core, so it stops before work whose time has no small bound.

use zk_jute::OpCode;

use super::ClientConn;
use super::fifo::Step;
use super::frame::{Peeked, announced};
use super::requests::is_write;

/// A long answer to these reads comes in pieces, so the output bounds their time.
const fn is_brief_read(op: OpCode) -> bool {
    matches!(
        op,
        OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 | OpCode::FilteredList
    )
}

impl ClientConn {
    /// Begins brief mode. False if the connection has long work to do.
    pub fn begin_brief(&mut self) -> bool {
        let is_brief = |step: &Step| match step {
            Step::Read(read) => is_brief_read(read.op),
            Step::Ping | Step::Ready(_) => true,
            Step::ResumeWatches { .. } => false,
        };
        let begins = self.session().is_some() && !self.needs_time() && self.fifo.local_steps().all(is_brief);
        if begins {
            self.turn.begin_brief();
        }
        begins
    }

    /// True if the connection has to leave brief mode before it can go on.
    pub fn needs_time(&self) -> bool {
        self.turn.has_stopped()
            || self.closing().is_some()
            || self.mobility.is_departing()
            || self.long_reads.is_away()
            || self.output_full()
    }

    /// Ends brief mode. Call [`Self::drive`] next.
    pub const fn end_brief(&mut self) {
        self.turn.end_brief();
    }

    /// True if the first packet of `input` has to wait for the end of brief mode.
    pub(super) fn stops_at(&mut self, input: &[u8]) -> bool {
        if self.turn.is_brief() && !self.is_brief(input) {
            self.turn.stop_before_long_request();
        }
        self.turn.has_stopped()
    }

    /// An incomplete packet is brief, because it causes no work yet.
    fn is_brief(&self, mut input: &[u8]) -> bool {
        let limit = self.config.request_allowance;
        let Some(Peeked { op, .. }) = Peeked::next(&mut input, self.wire.width(), limit) else {
            return input.len() < size_of::<i32>() || announced(input, limit).is_some();
        };
        self.wire.operation(op).is_some_and(|op| op == OpCode::Ping || is_brief_read(op) || is_write(op))
    }
}
