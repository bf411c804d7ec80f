//! `floor`: the work that no ZooKeeper server can avoid, as a reference for speed.
//!
//! One thread takes requests and sends replies of the real length. It keeps no nodes. A round reads from each ready
//! connection, logs all writes with one `write` and one `fdatasync`, and then replies.

use crate::link::{CHUNK_LEN, Link};
use crate::wire::{self, op};
use anyhow::{Context, Result};
use clap::Args;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::File;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The log starts again at its beginning when it has this length.
const LOG_LEN: u64 = 64 << 20;
/// What a real log record has beyond the request: checksum, length, session, zxid, time, digest and end mark.
const RECORD_EXTRA: usize = 8 + 4 + 3 * 8 + 12 + 1;
const UNIMPLEMENTED: i32 = -6;
const LISTENER: Token = Token(usize::MAX);

#[derive(Args)]
pub(crate) struct Options {
    /// The port on 127.0.0.1.
    #[arg(long)]
    port: u16,
    /// The file for the log. It must not exist, and takes 64 MiB.
    #[arg(long)]
    log: PathBuf,
    /// Bytes of data in the reply to a get.
    #[arg(long, default_value_t = 100)]
    size: u16,
}

pub(crate) fn serve(options: &Options) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, options.port).into())
        .with_context(|| format!("port {}", options.port))?;
    let mut floor = Floor::new(listener, &options.log, options.size)?;
    loop {
        floor.round()?;
    }
}

struct Client {
    link: Link,
    has_session: bool,
    /// The client has closed its end, so a short read is not the last one.
    leaves: bool,
}

struct Floor {
    poll: Poll,
    events: Events,
    listener: TcpListener,
    /// By token.
    clients: Vec<Option<Client>>,
    /// The tokens of the clients that the next round reads from.
    ready: Vec<usize>,
    chunk: Vec<u8>,
    answers: Answers,
    log: File,
    log_end: u64,
}

impl Floor {
    fn new(mut listener: TcpListener, path: &Path, size: u16) -> Result<Self> {
        let log = File::create_new(path).with_context(|| format!("cannot create {}", path.display()))?;
        fallocate(&log, FallocateFlags::empty(), 0, LOG_LEN).context("cannot preallocate the log")?;
        let poll = Poll::new()?;
        poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
        Ok(Self {
            poll,
            events: Events::with_capacity(1024),
            listener,
            clients: Vec::new(),
            ready: Vec::new(),
            chunk: vec![0; CHUNK_LEN],
            answers: Answers { data: vec![b'x'; size.into()], zxid: 0, records: Vec::new() },
            log,
            log_end: 0,
        })
    }

    fn round(&mut self) -> Result<()> {
        self.wait()?;
        let mut again = Vec::new();
        for &token in &self.ready {
            let Some(client) = &mut self.clients[token] else { continue };
            // A client that does not take its replies gets no further ones.
            client.link.flush();
            if client.link.out.is_empty() {
                if client.link.read(&mut self.chunk) || client.leaves {
                    again.push(token);
                }
                self.answers.answer_all(client);
            }
        }
        self.sync()?;
        for &token in &self.ready {
            if let Some(client) = &mut self.clients[token] {
                client.link.flush();
            }
            self.clients[token].take_if(|client| !client.link.open);
        }
        self.ready.clear();
        self.ready.append(&mut again);
        Ok(())
    }

    /// Takes new connections, and adds those with an event to `ready`.
    fn wait(&mut self) -> Result<()> {
        let carried = self.ready.len();
        match self.poll.poll(&mut self.events, (carried > 0).then_some(Duration::ZERO)) {
            Err(e) if e.kind() == ErrorKind::Interrupted => return Ok(()),
            other => other?,
        }
        for event in &self.events {
            let Token(token) = event.token();
            if event.token() == LISTENER {
                while let Ok((stream, _)) = self.listener.accept() {
                    let free = self.clients.iter().position(Option::is_none).unwrap_or(self.clients.len());
                    self.clients.resize_with(self.clients.len().max(free + 1), || None);
                    let link = Link::new(stream, &self.poll, free)?;
                    self.clients[free] = Some(Client { link, has_session: false, leaves: false });
                }
            } else if let Some(client) = &mut self.clients[token] {
                client.leaves |= event.is_read_closed();
                if !self.ready[..carried].contains(&token) {
                    self.ready.push(token);
                }
            }
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<()> {
        let records = &mut self.answers.records;
        if records.is_empty() {
            return Ok(());
        }
        if self.log_end + records.len() as u64 > LOG_LEN {
            self.log_end = 0;
        }
        self.log.write_all_at(records, self.log_end).context("cannot write the log")?;
        self.log.sync_data().context("cannot sync the log")?;
        self.log_end += records.len() as u64;
        records.clear();
        Ok(())
    }
}

struct Answers {
    data: Vec<u8>,
    zxid: i64,
    /// The log records of this round.
    records: Vec<u8>,
}

impl Answers {
    /// Queues a reply for each whole request. A broken request closes the connection.
    fn answer_all(&mut self, client: &mut Client) {
        let link = &mut client.link;
        let mut at = 0;
        while let Some(length) = wire::whole_frame(&link.input[at..]) {
            if std::mem::replace(&mut client.has_session, true) {
                link.open &= self.answer(&link.input[at + 4..][..length], &mut link.out).is_some();
            } else {
                wire::connected(&mut link.out, 30_000, 1);
            }
            at += 4 + length;
        }
        link.input.drain(..at);
        link.open &= link.input.len() <= wire::FRAME_MAX;
    }

    fn answer(&mut self, request: &[u8], out: &mut Vec<u8>) -> Option<()> {
        let (xid, op) = (wire::int_at(request, 0)?, wire::int_at(request, 4)?);
        let (error, buffer, has_stat) = match op {
            op::GET_DATA => (0, Some(&self.data[..]), true),
            op::SET_DATA => (0, None, true),
            op::CREATE => (0, Some(wire::buffer_at(request, 8)?), false),
            op::PING | op::CLOSE_SESSION => (0, None, false),
            _ => (UNIMPLEMENTED, None, false),
        };
        if matches!(op, op::SET_DATA | op::CREATE) {
            self.zxid += 1;
            self.records.extend_from_slice(request);
            self.records.extend_from_slice(&[0; RECORD_EXTRA]);
        }
        wire::frame(out, |b| {
            wire::put_i32(b, xid);
            wire::put_i64(b, self.zxid);
            wire::put_i32(b, error);
            if let Some(buffer) = buffer {
                wire::put_buffer(b, buffer);
            }
            if has_stat {
                b.extend_from_slice(&[0; wire::STAT_LEN]);
            }
        });
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Floor, RECORD_EXTRA};
    use crate::session::Session;
    use crate::wire;
    use mio::net::TcpListener;
    use std::io::Read;
    use std::{fs, thread};

    #[test]
    fn an_acknowledged_write_is_in_the_log_and_a_read_is_not() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = listener.local_addr().unwrap();
        let mut floor = Floor::new(listener, &path, 3).unwrap();
        thread::spawn(move || while floor.round().is_ok() {});

        let mut session = Session::open(address).unwrap();
        assert!(session.has("/a", b"xxx").unwrap());
        // Larger than one read from the socket.
        let data = vec![b'd'; 200_000];
        let write =
            |out: &mut Vec<u8>, xid, i: usize| [wire::create, wire::set_data][i % 2](out, xid, "/a", &data);
        assert_eq!(session.call_many(2, write).unwrap(), [0, 0]);
        assert_eq!(session.identity.last_zxid, 2);

        let mut expected: Vec<u8> = Vec::new();
        for i in 0..2 {
            let mut request = Vec::new();
            write(&mut request, i as i32 + 1, i);
            expected.extend(request[4..].iter().chain(&[0; RECORD_EXTRA]));
        }
        let mut logged = vec![0; expected.len()];
        fs::File::open(path).unwrap().read_exact(&mut logged).unwrap();
        assert!(logged == expected);
        assert_eq!(session.call(|out, xid| wire::multi(out, xid, |_| ())).unwrap(), super::UNIMPLEMENTED);
    }
}
