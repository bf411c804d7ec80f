//! Work of a connection that is too long for a thread that serves sockets. The connection answers pings
//! meanwhile.

use std::sync::{Arc, Weak};
use std::task::Waker;

use bytes::Bytes;
use parking_lot::Mutex;
use zk_jute::{ErrorCode, SessionId};

use super::ClientConfig;
use super::chroots::Chroots;
use super::fifo::QueuedRead;
use crate::Shared;
use crate::config::Rules;
use crate::input::ConnId;
use crate::tree::{
    CarriedRead, FinishedRead, ReadContext, ReadCost, ReadReply, counted_path, decode, process_keeper_read,
    process_read,
};
use crate::watch::remove_conn;

/// The read at the front of the queue.
#[derive(Debug, Default)]
enum NextRead {
    #[default]
    Unseen,
    /// It is long, and waits for memory. Its cost takes long to find, too.
    Weighed(ReadCost),
    /// Another thread has it. Events stay in the inbox meanwhile, because only its zxid tells which of them
    /// come first.
    Away(Arc<Mutex<LongRead>>),
}

/// What a connection has given to another thread, or is about to give.
#[derive(Debug, Default)]
pub(super) struct LongReads {
    next: NextRead,
    work: Option<Box<LongWork>>,
}

impl LongReads {
    pub(super) const fn is_away(&self) -> bool {
        matches!(self.next, NextRead::Away(_))
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(&self.next, NextRead::Away(read) if read.lock().result.is_none())
    }

    pub(super) fn keep_cost(&mut self, cost: ReadCost) {
        self.next = NextRead::Weighed(cost);
    }

    pub(super) fn take_cost(&mut self) -> Option<ReadCost> {
        if let NextRead::Weighed(cost) = std::mem::take(&mut self.next) { Some(cost) } else { None }
    }

    /// The result belongs into a [`LongWork`].
    pub(super) fn send(&mut self, read: QueuedRead) -> Weak<Mutex<LongRead>> {
        let read = Arc::new(Mutex::new(LongRead { request: Some(read), result: None }));
        let sent = Arc::downgrade(&read);
        self.next = NextRead::Away(read);
        sent
    }

    pub(super) fn take_result(&mut self) -> Option<FinishedRead> {
        if let NextRead::Away(read) = std::mem::take(&mut self.next) {
            read.lock().result.take()
        } else {
            None
        }
    }

    pub(super) fn forget(&mut self) {
        self.next = NextRead::Unseen;
    }

    pub(super) fn queue(&mut self, work: LongWork) {
        self.work = Some(Box::new(work));
    }

    pub(super) const fn take_work(&mut self) -> Option<Box<LongWork>> {
        self.work.take()
    }
}

/// The client that reads.
#[derive(Clone, Debug)]
pub(super) struct ReadCaller {
    pub conn: ConnId,
    pub session: SessionId,
    pub chroots: Chroots,
    pub is_proxy: bool,
}

impl ReadCaller {
    /// With the addresses, Curator would leave its proxy.
    const fn sees_client_addresses(&self, rules: &Rules) -> bool {
        rules.announce_client_addresses && !self.is_proxy
    }

    fn checked_body(&self, read: &QueuedRead) -> Result<Bytes, ErrorCode> {
        let body = read.body.clone()?;
        self.chroots.check(read.op, &body).map_err(|(_, code)| code)?;
        Ok(body)
    }

    pub(super) fn carried(&self, read: &QueuedRead, rules: &Rules) -> CarriedRead {
        CarriedRead {
            conn: self.conn,
            session: self.session,
            ids: read.ids.clone(),
            sees_client_addresses: self.sees_client_addresses(rules),
            op: read.op,
            body: self.checked_body(read),
            started: Mutex::default(),
        }
    }

    pub(super) fn read(&self, shared: &Shared, config: &ClientConfig, read: &QueuedRead) -> FinishedRead {
        let (op, rules) = (read.op, &config.rules);
        if let Some(finished) = read.carried.as_ref().and_then(|carried| carried.finish(shared, rules)) {
            return finished;
        }

        let sees_client_addresses = self.sees_client_addresses(rules);
        let context = ReadContext {
            conn: self.conn,
            session: self.session,
            ids: &read.ids,
            rules,
            sees_client_addresses,
        };
        let result = self.checked_body(read).and_then(|body| {
            if op.is_keepers() {
                return Ok((process_keeper_read(shared, context, op, body), None));
            }

            let mut request = decode(op, body)?;
            self.chroots.drop_foreign_watches(&mut request);
            Ok((process_read(shared, context, &request), counted_path(request)))
        });
        result.unwrap_or_else(|code| (ReadReply::without_tree(shared, Err(code)), None))
    }
}

/// A long read. Its connection owns it, so its memory ends with the connection.
#[derive(Debug)]
pub(super) struct LongRead {
    request: Option<QueuedRead>,
    result: Option<FinishedRead>,
}

/// Carries out a long read. If the connection has ended, it removes its watches.
#[derive(Debug)]
pub struct LongWork {
    pub(super) shared: Arc<Shared>,
    pub(super) config: Arc<ClientConfig>,
    pub(super) caller: ReadCaller,
    pub(super) read: Weak<Mutex<LongRead>>,
    pub(super) waker: Waker,
}

impl LongWork {
    /// Wakes the connection at the end.
    pub fn run(self) {
        let request = self.read.upgrade().and_then(|read| read.lock().request.take());
        let result = request.map(|read| self.caller.read(&self.shared, &self.config, &read));

        // The connection may have ended during the read, which may have set watches since.
        match self.read.upgrade() {
            Some(read) => read.lock().result = result,
            None => remove_conn(&self.shared.watches, self.caller.conn),
        }
        self.waker.wake();
    }
}
