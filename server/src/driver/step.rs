//! What a long step of the core was doing, for the log and for `why`.

use zk_core::Input;
use zk_core::input::{ClientCommand, LinkEvent};
use zk_jute::quorum::PacketType;
use zk_jute::{OpCode, SessionId};

#[derive(Clone, Copy, Debug)]
pub(super) enum LongStep {
    Request {
        session: SessionId,
        op: i32,
        bytes: usize,
    },
    Forwarded {
        bytes: usize,
    },
    Synchronization,
    /// Mostly transactions that are applied, and sessions that end.
    Other,
}

impl LongStep {
    pub(super) fn of(input: &Input) -> Self {
        match input {
            Input::Client { command: ClientCommand::Request(request), .. } => {
                Self::Request { session: request.session, op: request.op, bytes: request.body.len() }
            }
            Input::Link { event: LinkEvent::Packet(packet), .. } => match packet.kind {
                PacketType::Request => {
                    Self::Forwarded { bytes: packet.data.as_ref().map_or(0, |data| data.len()) }
                }
                PacketType::AckEpoch => Self::Synchronization,
                _ => Self::Other,
            },
            Input::Link { event: LinkEvent::History(_), .. } => Self::Synchronization,
            _ => Self::Other,
        }
    }

    /// `work_reports` counts the calls of [`zk_core::effect::Sink::working`] in this step.
    pub(super) fn text(self, work_reports: u64) -> String {
        match self {
            Self::Request { session, op, bytes } => {
                let op = OpCode::from_i32(op).map_or(op.to_string(), |op| format!("{op:?}"));
                format!("a {op} request of {bytes} bytes from session {session}")
            }
            Self::Forwarded { bytes } => {
                format!("a request of {bytes} bytes from a client of another member")
            }
            Self::Synchronization => format!("{work_reports} transactions for a member that joins"),
            Self::Other => format!("transactions that change {work_reports} znodes"),
        }
    }
}
