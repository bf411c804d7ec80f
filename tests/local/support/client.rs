//! A client that writes one node after another, and keeps what was acknowledged.
//!
//! It encodes requests itself, because a check of the server should not share its codec.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
const SYNC: i32 = 9;
const CLOSE_SESSION: i32 = -11;
const NODE_EXISTS: i32 = -110;
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for one answer; then the writer goes to another member.
const PATIENCE: Duration = Duration::from_secs(5);
/// Longest wait of a test for what must work in the end: a leader may be on its way out, and the machine busy.
const LONG: Duration = Duration::from_secs(120);

/// One session on one member.
pub(crate) struct Client {
    port: u16,
    stream: TcpStream,
    xid: i32,
    session: Session,
}

/// What a client needs to resume its session.
#[derive(Clone, Copy, Default)]
struct Session {
    /// 0 asks for a new session.
    id: i64,
    password: [u8; 16],
    last_zxid: i64,
}

/// A reply: the zxid and error of its header, and its body.
struct Reply {
    zxid: i64,
    error: i32,
    body: Vec<u8>,
}

fn text(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend(u32::try_from(bytes.len()).expect("short").to_be_bytes());
    out.extend(bytes);
}

fn int(bytes: &[u8], at: usize) -> i32 {
    i32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn long(bytes: &[u8], at: usize) -> i64 {
    i64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

fn closed() -> io::Error {
    io::Error::from(io::ErrorKind::ConnectionReset)
}

impl Client {
    /// Connects with a new session.
    pub(crate) fn connect(port: u16) -> io::Result<Self> {
        Self::open(port, Session::default())?.ok_or_else(closed)
    }

    /// Opens or resumes `session`; none if the member says that it has expired.
    fn open(port: u16, session: Session) -> io::Result<Option<Self>> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_nodelay(true)?;
        let mut client = Self { port, stream, xid: 0, session };
        let mut hello = [0u8; 4].to_vec();
        hello.extend(session.last_zxid.to_be_bytes());
        hello.extend(i32::try_from(SESSION_TIMEOUT.as_millis()).expect("short").to_be_bytes());
        hello.extend(session.id.to_be_bytes());
        text(&mut hello, &session.password);
        hello.push(0);
        client.send(&hello)?;
        let answer = client.receive()?;
        // A timeout of zero is a session that was refused.
        if int(&answer, 4) <= 0 {
            return Ok(None);
        }
        client.session.id = long(&answer, 8);
        client.session.password.copy_from_slice(&answer[20..36]);
        Ok(Some(client))
    }

    /// Takes the session to the member on `port`. If that member does not serve, the next request fails.
    fn move_to(&mut self, port: u16) {
        // The member may have closed the connection already.
        let _ = self.stream.shutdown(Shutdown::Both);
        if let Ok(resumed) = Self::open(port, self.session) {
            *self = resumed.unwrap_or_else(|| panic!("port {port} says that the session has expired"));
        }
    }

    /// Connects with a new session, as soon as the member serves.
    pub(crate) fn serving(port: u16) -> Self {
        let start = Instant::now();
        loop {
            match Self::connect(port) {
                Ok(client) => return client,
                Err(error) => assert!(start.elapsed() < LONG, "port {port} does not serve: {error}"),
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Asks until there is an answer, in new sessions if need be; true if it took more than one try.
    fn surely(&mut self, kind: i32, body: &[u8]) -> (Reply, bool) {
        let (start, mut again) = (Instant::now(), false);
        loop {
            match self.ask(kind, body) {
                Ok(reply) => return (reply, again),
                Err(error) => assert!(start.elapsed() < LONG, "port {} gives no answer: {error}", self.port),
            }
            *self = Self::serving(self.port);
            again = true;
        }
    }

    fn send(&mut self, packet: &[u8]) -> io::Result<()> {
        let mut framed = Vec::with_capacity(packet.len() + 4);
        text(&mut framed, packet);
        self.stream.write_all(&framed)
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0u8; 4];
        self.stream.read_exact(&mut length)?;
        let mut packet = vec![0u8; usize::try_from(u32::from_be_bytes(length)).expect("a length")];
        self.stream.read_exact(&mut packet)?;
        Ok(packet)
    }

    fn ask(&mut self, kind: i32, body: &[u8]) -> io::Result<Reply> {
        self.xid += 1;
        let mut packet = [self.xid.to_be_bytes(), kind.to_be_bytes()].concat();
        packet.extend(body);
        self.send(&packet)?;
        let answer = self.receive()?;
        if answer.len() < 16 || int(&answer, 0) != self.xid {
            return Err(closed());
        }
        let zxid = long(&answer, 4);
        self.session.last_zxid = self.session.last_zxid.max(zxid);
        Ok(Reply { zxid, error: int(&answer, 12), body: answer[16..].to_vec() })
    }

    fn create(&mut self, path: &str, data: &str) -> io::Result<Reply> {
        self.ask(CREATE, &Self::create_request(path, data))
    }

    fn create_request(path: &str, data: &str) -> Vec<u8> {
        let mut body = Vec::new();
        text(&mut body, path.as_bytes());
        text(&mut body, data.as_bytes());
        body.extend(1i32.to_be_bytes());
        body.extend(31i32.to_be_bytes());
        text(&mut body, b"world");
        text(&mut body, b"anyone");
        body.extend(0i32.to_be_bytes());
        body
    }

    /// Creates a node, and expects it to work.
    pub(crate) fn must_create(&mut self, path: &str, data: &str) {
        let (reply, again) = self.surely(CREATE, &Self::create_request(path, data));
        assert!(reply.error == 0 || again && reply.error == NODE_EXISTS, "create {path}: {}", reply.error);
    }

    /// Ends the session.
    pub(crate) fn close(mut self) {
        assert_eq!(self.ask(CLOSE_SESSION, &[]).expect("an answer").error, 0, "close");
    }

    /// Has the member catch up with the leader.
    pub(crate) fn sync(&mut self) {
        let mut body = Vec::new();
        text(&mut body, b"/");
        assert_eq!(self.surely(SYNC, &body).0.error, 0, "sync");
    }

    /// Data and czxid of a node.
    pub(crate) fn get(&mut self, path: &str) -> (String, i64) {
        let mut body = Vec::new();
        text(&mut body, path.as_bytes());
        body.push(0);
        let reply = self.surely(GET_DATA, &body).0;
        assert_eq!(reply.error, 0, "data fault: get {path}");
        let end = 4 + usize::try_from(int(&reply.body, 0)).expect("a length");
        (String::from_utf8_lossy(&reply.body[4..end]).into_owned(), long(&reply.body, end))
    }

    /// Number of children of a node.
    pub(crate) fn children(&mut self, path: &str) -> usize {
        let mut body = Vec::new();
        text(&mut body, path.as_bytes());
        body.push(0);
        let reply = self.surely(GET_CHILDREN, &body).0;
        assert_eq!(reply.error, 0, "children of {path}");
        usize::try_from(int(&reply.body, 0)).expect("a count")
    }
}

/// A write that was acknowledged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Written {
    /// zxid of the acknowledgement; none when only a second try found that the first one had worked.
    zxid: Option<i64>,
}

/// Writes `/history/N` for N = 0, 1, ... from a thread of its own, each until it is acknowledged by some member.
///
/// It has one session. It fails if that session expires, or if a write takes as long as the session timeout.
pub(crate) struct Writer {
    stop: Arc<AtomicBool>,
    count: Arc<AtomicUsize>,
    thread: JoinHandle<Vec<Written>>,
}

impl Writer {
    /// Starts to write to the members on `ports`.
    pub(crate) fn start(ports: Vec<u16>) -> Self {
        let mut client = Client::serving(ports[0]);
        client.must_create("/history", "");
        let (stop, count) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let (stopped, counted) = (Arc::clone(&stop), Arc::clone(&count));
        let thread = std::thread::spawn(move || {
            let mut written = Vec::new();
            let mut members = ports.iter().cycle();
            let mut last = false;
            while !last {
                // The last write begins after the stop, and so shows that the session has lived until then.
                last = stopped.load(Ordering::Relaxed);
                written.push(write(written.len(), &mut members, &mut client));
                counted.store(written.len(), Ordering::Relaxed);
                // Work for the test, not load on the machine.
                std::thread::sleep(Duration::from_millis(10));
            }
            written
        });
        Self { stop, count, thread }
    }

    /// Writes acknowledged so far.
    pub(crate) fn count(&self) -> usize {
        assert!(!self.thread.is_finished(), "the writer has failed");
        self.count.load(Ordering::Relaxed)
    }

    /// Stops writing; answers every acknowledged write, in order.
    pub(crate) fn stop(self) -> Vec<Written> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the writer found nothing wrong")
    }
}

/// Writes node `n`.
fn write<'a>(n: usize, members: &mut impl Iterator<Item = &'a u16>, client: &mut Client) -> Written {
    let (began, mut tried) = (Instant::now(), false);
    loop {
        let reply = client.create(&path(n), &n.to_string());
        let pause = began.elapsed();
        assert!(pause < SESSION_TIMEOUT, "node {n}: a pause of {pause:?} is longer than the session timeout");
        match reply {
            Ok(reply) if reply.error == 0 => return Written { zxid: Some(reply.zxid) },
            Ok(reply) if reply.error == NODE_EXISTS => {
                assert!(tried, "data fault: node {n} exists and was never written");
                return Written { zxid: None };
            }
            Ok(_) | Err(_) => tried = true,
        }
        std::thread::sleep(Duration::from_millis(50));
        client.move_to(*members.next().expect("a port"));
    }
}

fn path(n: usize) -> String {
    format!("/history/{n:06}")
}

/// Checks that the member on `port` has every acknowledged write, as it was written and in that order.
pub(crate) fn check_history(port: u16, written: &[Written]) {
    let mut client = Client::serving(port);
    client.sync();
    let children = client.children("/history");
    assert_eq!(children, written.len(), "data fault: the number of nodes on port {port}");
    let mut last = 0;
    for (n, one) in written.iter().enumerate() {
        let (data, czxid) = client.get(&path(n));
        assert_eq!(data, n.to_string(), "data fault: node {n} on port {port}");
        assert!(czxid > last, "data fault: node {n} on port {port}: {czxid:#x} is not after {last:#x}");
        assert!(
            one.zxid.is_none_or(|zxid| zxid == czxid),
            "data fault: node {n} on port {port}: {one:?} is at {czxid:#x}"
        );
        last = czxid;
    }
}
