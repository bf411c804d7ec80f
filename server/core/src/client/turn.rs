//! How much more a connection may do before it leaves its thread to others.

/// The work of one turn, in visited nodes: about a millisecond.
const TURN_WORK: usize = 4096;

/// See [`super::ClientConn::begin_brief`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Brief {
    #[default]
    Off,
    On,
    /// The next request in the input may take long.
    Stopped,
}

#[derive(Debug, Default)]
pub(super) struct Turn {
    spent: usize,
    brief: Brief,
}

impl Turn {
    pub(super) const fn begin(&mut self) {
        self.spent = 0;
    }

    pub(super) const fn spend(&mut self, work: usize) {
        self.spent = self.spent.saturating_add(work);
    }

    pub(super) const fn is_used_up(&self) -> bool {
        self.spent >= TURN_WORK
    }

    pub(super) const fn begin_brief(&mut self) {
        self.brief = Brief::On;
    }

    pub(super) const fn stop_before_long_request(&mut self) {
        self.brief = Brief::Stopped;
    }

    pub(super) const fn end_brief(&mut self) {
        self.brief = Brief::Off;
    }

    pub(super) fn is_brief(&self) -> bool {
        self.brief != Brief::Off
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.brief == Brief::Stopped
    }
}
