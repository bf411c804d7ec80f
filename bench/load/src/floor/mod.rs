//! `floor`: the work that no ZooKeeper server can avoid, as a reference for speed.
//!
//! One thread takes requests and sends replies of the real length. It keeps no nodes. A round reads from each ready
//! connection, logs all writes with one `write` and one `fdatasync`, and then replies. Three floors make an ensemble.

mod client;
mod log;
mod quorum;

use self::client::{Answers, Client};
use self::log::{Log, LogFile};
use self::quorum::Quorum;
use crate::link::{CHUNK_LEN, Link};
use anyhow::{Context, Result, ensure};
use clap::Args;
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token, Waker};
use std::io::ErrorKind;
use std::net::{self, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

const LISTENER: Token = Token(usize::MAX);
const SYNCED: Token = Token(usize::MAX - 1);
/// The token of the first link to another member. Clients have lower ones.
const PEERS: usize = usize::MAX / 2;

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
    /// Lead the two floors that have these ports and `--follow`. They must listen already.
    #[arg(long, num_args = 2, value_name = "PORT")]
    lead: Vec<u16>,
    /// Take the first connection for that of the leader.
    #[arg(long, conflicts_with = "lead")]
    follow: bool,
    /// Sync on another thread, as a server must that answers reads beside a slow disk.
    #[arg(long)]
    sync_beside: bool,
}

pub(crate) fn serve(options: &Options) -> Result<()> {
    let listener = net::TcpListener::bind((Ipv4Addr::LOCALHOST, options.port))
        .with_context(|| format!("port {}", options.port))?;
    if options.follow {
        println!("waiting for the leader");
    }
    let mut floor = Floor::new(listener, options)?;
    loop {
        floor.round()?;
    }
}

struct Floor {
    poll: Poll,
    events: Events,
    listener: TcpListener,
    /// By token.
    clients: Vec<Option<Client>>,
    /// The tokens that the next round reads from.
    ready: Vec<usize>,
    /// The tokens of the clients that may have replies to send.
    unanswered: Vec<usize>,
    chunk: Vec<u8>,
    answers: Answers,
    quorum: Quorum,
    log: Log,
}

impl Floor {
    fn new(listener: net::TcpListener, options: &Options) -> Result<Self> {
        let (poll, file) = (Poll::new()?, LogFile::create(&options.log)?);
        let mut quorum = Quorum::default();
        quorum.follows = options.follow;
        let leader = options.follow.then(|| listener.accept().map(|(stream, _)| stream));
        let followers = options.lead.iter().map(|port| net::TcpStream::connect((Ipv4Addr::LOCALHOST, *port)));
        for stream in leader.into_iter().chain(followers) {
            let stream = stream.context("cannot connect the members")?;
            stream.set_nonblocking(true)?;
            quorum.peers.push(Link::plain(TcpStream::from_std(stream), &poll, PEERS + quorum.peers.len())?);
        }
        listener.set_nonblocking(true)?;
        let mut listener = TcpListener::from_std(listener);
        poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
        let log = match options.sync_beside {
            true => Log::beside(file, Waker::new(poll.registry(), SYNCED)?),
            false => Log::Here { file, durable: 0 },
        };
        Ok(Self {
            poll,
            events: Events::with_capacity(1024),
            listener,
            clients: Vec::new(),
            ready: Vec::new(),
            unanswered: Vec::new(),
            chunk: vec![0; CHUNK_LEN],
            answers: Answers { data: vec![b'x'; options.size.into()], writes: 0 },
            quorum,
            log,
        })
    }

    fn round(&mut self) -> Result<()> {
        self.wait()?;
        let mut ready = std::mem::take(&mut self.ready);
        ready.retain(|token| self.read(*token));
        self.ready = ready;
        ensure!(self.quorum.peers.iter().all(|link| link.open), "another member has ended");
        if !self.quorum.records.is_empty() {
            // The other members log while this one does.
            if !self.quorum.peers.is_empty() {
                self.send()?;
            }
            self.log.write(&mut self.quorum.records, self.quorum.last)?;
        }
        self.send()
    }

    /// Reads once. Returns whether the next round has to read again.
    fn read(&mut self, token: usize) -> bool {
        if let Some(peer) = token.checked_sub(PEERS) {
            let has_more = self.quorum.peers[peer].read(&mut self.chunk);
            self.quorum.receive(peer);
            return has_more;
        }
        let Some(client) = &mut self.clients[token] else { return false };
        if !client.waits() {
            self.unanswered.push(token);
        }
        // A client that does not take its replies gets no further ones.
        client.link.flush();
        if !client.link.out.is_empty() {
            return false;
        }
        let has_more = client.link.read(&mut self.chunk) || client.leaves;
        client.answer_all(&mut self.answers, &mut self.quorum);
        has_more
    }

    fn send(&mut self) -> Result<()> {
        let done = self.quorum.advance(self.log.durable()?);
        self.unanswered.retain(|token| {
            let place = &mut self.clients[*token];
            place.iter_mut().for_each(|client| client.send(done));
            place.take_if(|client| !client.link.open);
            place.as_ref().is_some_and(Client::waits)
        });
        Ok(())
    }

    /// Takes new connections, and adds those with an event to `ready`.
    fn wait(&mut self) -> Result<()> {
        let carried = self.ready.len();
        match self.poll.poll(&mut self.events, (carried > 0).then_some(Duration::ZERO)) {
            Err(e) if e.kind() == ErrorKind::Interrupted => return Ok(()),
            other => other?,
        }
        for event in self.events.iter().filter(|event| event.token() != SYNCED) {
            let Token(token) = event.token();
            if event.token() == LISTENER {
                while let Ok((stream, _)) = self.listener.accept() {
                    let free = self.clients.iter().position(Option::is_none).unwrap_or(self.clients.len());
                    self.clients.resize_with(self.clients.len().max(free + 1), || None);
                    self.clients[free] = Some(Client::new(Link::plain(stream, &self.poll, free)?));
                }
                continue;
            }
            if let Some(Some(client)) = self.clients.get_mut(token) {
                client.leaves |= event.is_read_closed();
            }
            if !self.ready[..carried].contains(&token) {
                self.ready.push(token);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::client::UNIMPLEMENTED;
    use super::quorum::RECORD_EXTRA;
    use super::{Floor, Options};
    use crate::session::Session;
    use crate::wire;
    use std::io::Read;
    use std::net::{SocketAddr, TcpListener};
    use std::path::PathBuf;
    use std::{fs, thread};

    fn start(log: PathBuf, lead: Vec<u16>, follow: bool, sync_beside: bool) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, options) =
            (listener.local_addr().unwrap(), Options { port: 0, log, size: 3, lead, follow, sync_beside });
        let run = move || {
            let mut floor = Floor::new(listener, &options).unwrap();
            thread::spawn(move || while floor.round().is_ok() {});
        };
        let started = thread::spawn(run);
        if !follow {
            started.join().unwrap();
        }
        address
    }

    #[test]
    fn an_acknowledged_write_is_in_the_logs_of_a_quorum_and_a_read_is_not() {
        for (followers, sync_beside) in [(0, false), (0, true), (2, false), (2, true)] {
            let directory = tempfile::tempdir().unwrap();
            let log = |member: usize| directory.path().join(member.to_string());
            let others: Vec<_> =
                (1..=followers).map(|member| start(log(member), Vec::new(), true, sync_beside)).collect();
            let leader = start(log(0), others.iter().map(SocketAddr::port).collect(), false, sync_beside);

            let mut session = Session::open(*others.first().unwrap_or(&leader)).unwrap();
            assert!(session.has("/a", b"xxx").unwrap());
            // Larger than one read from the socket.
            let data = vec![b'd'; 200_000];
            let write = |out: &mut Vec<u8>, xid, i: usize| {
                [wire::create, wire::set_data][i % 2](out, xid, "/a", &data)
            };
            assert_eq!(session.call_many(2, write).unwrap(), [0, 0]);
            assert_eq!(session.identity.last_zxid, 3);

            let mut requests = vec![Vec::new(); 3];
            wire::connect(&mut requests[0], 30_000, 0, &[0; wire::PASSWORD_LEN], 0);
            (0..2).for_each(|i| write(&mut requests[i + 1], i as i32 + 1, i));
            let records = requests.iter().flat_map(|request| request[4..].iter().chain(&[0; RECORD_EXTRA]));
            let expected: Vec<u8> = records.copied().collect();
            for member in 0..=followers.min(1) {
                let mut logged = vec![0; expected.len()];
                fs::File::open(log(member)).unwrap().read_exact(&mut logged).unwrap();
                assert!(logged == expected);
            }
            assert_eq!(session.call(|out, xid| wire::of_path(out, xid, wire::op::SYNC, "/")).unwrap(), 0);
            assert_eq!(session.call(|out, xid| wire::multi_read(out, xid, |_| ())).unwrap(), UNIMPLEMENTED);
        }
    }
}
