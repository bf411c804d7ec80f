//! A simulated client: real frames out, real frames in, one session that it carries from member to member.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes, BytesMut};
use zk_core::proxy::Relay;
use zk_jute::keeper::Xids;
use zk_jute::request::{ConnectRequest, ReplyHeader, Request, RequestHeader};
use zk_jute::{Reader, SessionId, Writer, Zxid};

use crate::clock::Nanos;

/// What a client with 64-bit xids adds to each. The lower half alone is negative then.
const WIDE_START: i64 = 3 << 31;

/// Where the connection stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Link {
    Down,
    /// The connect request is on its way.
    Connecting,
    Up,
}

/// A request that waits for its answer.
#[derive(Debug)]
pub struct Pending {
    pub xid: i32,
    pub request: Request,
    /// Its record in the history. None for requests that the client library sends by itself.
    pub number: Option<usize>,
    /// End of the committed history when it was made.
    pub committed_when_sent: Zxid,
    pub since: Nanos,
}

/// The proxy beside a client, for one connection of that client.
#[derive(Debug)]
pub struct Proxy {
    pub relay: Relay,
    /// The attempt of the relay that [`SimClient::connection`] stands for.
    pub attempt: Option<u64>,
    /// No byte of that attempt has reached a member.
    pub dials: bool,
    pub moves: u64,
    pub tick_at: Option<Nanos>,
}

/// One client.
#[derive(Debug)]
pub struct SimClient {
    pub id: usize,
    /// 0 without a session.
    pub session: SessionId,
    /// The ensemble had the session when this connection began. Other members do not know a local session.
    pub known: bool,
    pub password: Bytes,
    pub timeout_ms: i32,
    pub link: Link,
    /// The member it is, or was last, connected to.
    pub node: i64,
    /// Number of the current connection. The client ignores messages of older ones.
    pub connection: u64,
    pub next_xid: i32,
    /// Bound: [`Options::pipeline`](crate::options::Options::pipeline) requests and one SetWatches.
    pub pending: VecDeque<Pending>,
    /// Highest zxid seen in this session.
    pub last_zxid: i64,
    pub input: BytesMut,
    /// Latest arrival given out in each direction: a connection keeps its order.
    pub to_server: Nanos,
    pub to_client: Nanos,
    pub last_sent: Nanos,
    /// The last connection on which it was silent for more than half of its timeout.
    pub neglected: u64,
    /// It does nothing until then, not even ping.
    pub stalled_until: Nanos,
    /// A scenario decides what it does.
    pub scripted: bool,
    /// Each of its connections gets a `proxy`. `node` and `connection` are those of the proxy then.
    pub proxied: bool,
    pub proxy: Option<Proxy>,
    /// This connection has been told of the extensions of ClickHouse Keeper.
    pub speaks_keeper: bool,
    pub xids: Xids,
}

impl SimClient {
    /// A client without a session.
    pub fn new(id: usize, timeout_ms: i32) -> Self {
        Self {
            id,
            session: SessionId(0),
            known: false,
            password: Bytes::from_static(&[0; 16]),
            timeout_ms,
            link: Link::Down,
            node: 1,
            connection: 0,
            next_xid: 1,
            pending: VecDeque::new(),
            last_zxid: 0,
            input: BytesMut::new(),
            to_server: 0,
            to_client: 0,
            last_sent: 0,
            neglected: 0,
            stalled_until: 0,
            scripted: false,
            proxied: false,
            proxy: None,
            speaks_keeper: false,
            xids: Xids::Narrow,
        }
    }

    /// Begins a connection to `node`; the bytes to send first.
    pub fn connect(&mut self, node: i64) -> Bytes {
        self.node = node;
        self.connection += 1;
        self.link = Link::Connecting;
        self.input.clear();
        self.speaks_keeper = false;
        frame(self.xids.uncounted(), |w| {
            ConnectRequest {
                protocol_version: self.xids.version(),
                last_zxid_seen: self.last_zxid,
                timeout_ms: self.timeout_ms,
                session_id: self.session.0,
                password: self.password.clone(),
                read_only: Some(false),
            }
            .encode(w);
        })
    }

    /// The bytes of a request, with the next xid.
    pub fn request(&mut self, request: &Request) -> (i32, Bytes) {
        let xid = self.next_xid;
        self.next_xid += 1;
        (xid, self.request_frame(xid, request))
    }

    /// The bytes of a request with a reserved or given xid.
    pub fn request_frame(&self, xid: i32, request: &Request) -> Bytes {
        let wide = i64::from(xid) + if xid > 0 && self.xids == Xids::Wide { WIDE_START } else { 0 };
        frame(0, |w| {
            RequestHeader { xid: self.xids.begin_header(wide, w), op: request.op() as i32 }.encode(w);
            request.encode(w);
        })
    }

    /// Splits a reply into its header and the body's reader.
    pub fn reply_header(&self, frame: Bytes) -> Result<(ReplyHeader, Reader), String> {
        let mut reader = Reader::new(frame);
        let high = if self.xids == Xids::Wide { reader.i32().ok() } else { None };
        let mut header =
            ReplyHeader::decode(&mut reader).map_err(|error| format!("a reply's header: {error}"))?;
        if let Some(high) = high.filter(|high| *high != -1) {
            let wide = i64::from(high) << 32 | i64::from(header.xid.cast_unsigned());
            header.xid =
                i32::try_from(wide - WIDE_START).map_err(|_| format!("a reply with the xid {wide}"))?;
        }
        Ok((header, reader))
    }

    /// The next whole frame received.
    pub fn next_frame(&mut self) -> Option<Bytes> {
        let len = i32::from_be_bytes(*self.input.first_chunk::<4>()?);
        let len = usize::try_from(len).ok()?;
        if self.input.len() < 4 + len {
            return None;
        }
        self.input.advance(4);
        Some(self.input.split_to(len).freeze())
    }

    /// The session is gone: the next connection asks for a new one.
    pub fn forget_session(&mut self) {
        self.session = SessionId(0);
        self.password = Bytes::from_static(&[0; 16]);
        self.last_zxid = 0;
        self.next_xid = 1;
    }
}

fn frame(uncounted: usize, encode: impl FnOnce(&mut Writer<'_>)) -> Bytes {
    let body = Writer::build(encode);
    let len = i32::try_from(body.len() - uncounted).expect("a client's frames are small");
    let mut framed = Vec::with_capacity(4 + body.len());
    framed.extend_from_slice(&len.to_be_bytes());
    framed.extend_from_slice(&body);
    Bytes::from(framed)
}
