//! Work of a connection that is too long for a thread that serves sockets. The connection answers pings meanwhile.

use std::sync::{Arc, Weak};
use std::task::Waker;

use parking_lot::Mutex;
use zk_jute::SessionId;
use zk_jute::request::Request;

use super::ClientConfig;
use super::chroots::Chroots;
use super::fifo::Read;
use super::frame::decode;
use crate::Shared;
use crate::input::ConnId;
use crate::tree::{ReadContext, ReadCost, ReadReply, process_keeper_read, process_read};
use crate::watch::remove_conn;

/// The reply to a read, and the path for the statistics.
pub(super) type Found = (ReadReply, Option<Arc<str>>);

/// The read at the front of the queue.
#[derive(Debug, Default)]
pub(super) enum NextRead {
    #[default]
    Unseen,
    /// It is long, and waits for memory. Its cost takes long to find, too.
    Weighed(ReadCost),
    /// Another thread has it. Events stay in the inbox meanwhile, because only its zxid tells which of them come first.
    Away(Arc<Mutex<LongRead>>),
}

/// The client that reads.
#[derive(Clone, Debug)]
pub(super) struct Caller {
    pub conn: ConnId,
    pub session: SessionId,
    pub chroots: Chroots,
    pub is_proxy: bool,
}

impl Caller {
    pub(super) fn read(&self, shared: &Shared, config: &ClientConfig, read: Read) -> Found {
        let (Read { op, body, ids, .. }, rules) = (read, &config.rules);
        // With the addresses, Curator would leave its proxy.
        let sees_client_addresses = rules.announce_client_addresses && !self.is_proxy;
        let context =
            ReadContext { conn: self.conn, session: self.session, ids: &ids, rules, sees_client_addresses };
        let found = body.and_then(|body| {
            self.chroots.check(op, &body).map_err(|(_, code)| code)?;
            if op.is_keepers() {
                return Ok((process_keeper_read(shared, context, op, body), None));
            }
            let mut request = decode(op, body)?;
            self.chroots.drop_foreign_watches(&mut request);
            let reply = process_read(shared, context, &request);
            match request {
                Request::GetData { path, .. }
                | Request::Exists { path, .. }
                | Request::GetChildren { path, .. }
                | Request::GetChildren2 { path, .. } => Ok((reply, Some(path))),
                _ => Ok((reply, None)),
            }
        });
        found.unwrap_or_else(|code| (ReadReply::without_tree(shared, Err(code)), None))
    }
}

/// A long read. Its connection owns it, so its memory ends with the connection.
#[derive(Debug)]
pub(super) struct LongRead {
    pub asked: Option<Read>,
    pub found: Option<Found>,
}

/// Carries out a long read. If the connection has ended, it removes its watches.
#[derive(Debug)]
pub struct LongWork {
    pub(super) shared: Arc<Shared>,
    pub(super) config: Arc<ClientConfig>,
    pub(super) caller: Caller,
    pub(super) read: Weak<Mutex<LongRead>>,
    pub(super) waker: Waker,
}

impl LongWork {
    /// Wakes the connection at the end.
    pub fn run(self) {
        let asked = self.read.upgrade().and_then(|read| read.lock().asked.take());
        let found = asked.map(|read| self.caller.read(&self.shared, &self.config, read));
        match self.read.upgrade() {
            Some(read) => read.lock().found = found,
            None => remove_conn(&self.shared.watches, self.caller.conn),
        }
        self.waker.wake();
    }
}
