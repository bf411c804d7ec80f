//! The few requests that load needs, as frames: a length, the request header (xid, type), the record. Big-endian.

/// Request types of `ZooDefs.OpCode`.
pub(crate) mod op {
    pub(crate) const CREATE: i32 = 1;
    pub(crate) const DELETE: i32 = 2;
    pub(crate) const EXISTS: i32 = 3;
    pub(crate) const GET_DATA: i32 = 4;
    pub(crate) const SET_DATA: i32 = 5;
    pub(crate) const GET_ACL: i32 = 6;
    pub(crate) const GET_CHILDREN: i32 = 8;
    pub(crate) const SYNC: i32 = 9;
    pub(crate) const PING: i32 = 11;
    pub(crate) const MULTI: i32 = 14;
    pub(crate) const MULTI_READ: i32 = 22;
    pub(crate) const AUTH: i32 = 100;
    pub(crate) const SASL: i32 = 102;
    pub(crate) const CLOSE_SESSION: i32 = -11;
    /// In a multi: the end, or a failed operation.
    pub(crate) const NONE: i32 = -1;
}

/// Modes of a create.
pub(crate) const EPHEMERAL: i32 = 1;
pub(crate) const EPHEMERAL_SEQUENTIAL: i32 = 3;

pub(crate) const NO_NODE: i32 = -101;
pub(crate) const NODE_EXISTS: i32 = -110;
/// A frame larger than this is broken: a node has at most 1 MiB.
pub(crate) const FRAME_MAX: usize = 16 << 20;
/// `Perms.ALL`.
const PERMS_ALL: i32 = 31;
/// Length of a session's password.
pub(crate) const PASSWORD_LEN: usize = 16;

pub(crate) fn put_i32(out: &mut Vec<u8>, value: i32) {
    out.extend_from_slice(&value.to_be_bytes());
}

pub(crate) fn put_i64(out: &mut Vec<u8>, value: i64) {
    out.extend_from_slice(&value.to_be_bytes());
}

pub(crate) fn put_buffer(out: &mut Vec<u8>, value: &[u8]) {
    put_i32(out, i32::try_from(value.len()).expect("a buffer of the load tool is small"));
    out.extend_from_slice(value);
}

/// Appends one frame whose body `fill` writes.
pub(crate) fn frame(out: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let at = out.len();
    put_i32(out, 0);
    fill(out);
    let length = i32::try_from(out.len() - at - 4).expect("a frame of the load tool is small");
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
}

/// `ConnectRequest`; session 0 asks for a new one. `timeout_ms` is what the client proposes.
pub(crate) fn connect(out: &mut Vec<u8>, timeout_ms: i32, session: i64, password: &[u8], last_zxid: i64) {
    frame(out, |b| {
        put_i32(b, 0);
        put_i64(b, last_zxid);
        put_i32(b, timeout_ms);
        put_i64(b, session);
        put_buffer(b, password);
        b.push(0); // not read-only
    });
}

/// `ConnectResponse`.
pub(crate) fn connected(out: &mut Vec<u8>, timeout_ms: i32, session: i64) {
    frame(out, |b| {
        put_i32(b, 0);
        put_i32(b, timeout_ms);
        put_i64(b, session);
        put_buffer(b, &[0; PASSWORD_LEN]);
        b.push(0); // not read-only
    });
}

/// Appends a request whose record `fill` writes.
fn request(out: &mut Vec<u8>, xid: i32, op: i32, fill: impl FnOnce(&mut Vec<u8>)) {
    frame(out, |b| {
        put_i32(b, xid);
        put_i32(b, op);
        fill(b);
    });
}

/// `getData`, `getChildren` or `exists`.
pub(crate) fn read(out: &mut Vec<u8>, xid: i32, op: i32, path: &str, watch: bool) {
    request(out, xid, op, |b| {
        put_buffer(b, path.as_bytes());
        b.push(watch.into());
    });
}

pub(crate) fn get_data(out: &mut Vec<u8>, xid: i32, path: &str) {
    read(out, xid, op::GET_DATA, path, false);
}

pub(crate) fn log_in(out: &mut Vec<u8>, xid: i32, user_and_password: &str) {
    request(out, xid, op::AUTH, |b| {
        put_i32(b, 0);
        put_buffer(b, b"digest");
        put_buffer(b, user_and_password.as_bytes());
    });
}

/// `getACL` or `sync`.
pub(crate) fn of_path(out: &mut Vec<u8>, xid: i32, op: i32, path: &str) {
    request(out, xid, op, |b| put_buffer(b, path.as_bytes()));
}

pub(crate) fn create_ephemeral(out: &mut Vec<u8>, xid: i32, path: &str, mode: i32) {
    request(out, xid, op::CREATE, |b| {
        Change::Create(path, b"").record(b);
        // The flags end the record.
        b.truncate(b.len() - 4);
        put_i32(b, mode);
    });
}

/// A write of any version. A created node is persistent, and everyone may use it.
#[derive(Clone, Copy)]
pub(crate) enum Change<'a> {
    Create(&'a str, &'a [u8]),
    Set(&'a str, &'a [u8]),
    Delete(&'a str),
}

impl Change<'_> {
    /// Appends this change as a request of its own.
    pub(crate) fn alone(self, out: &mut Vec<u8>, xid: i32) {
        request(out, xid, self.op(), |b| self.record(b));
    }

    /// Appends this change within [`multi`].
    pub(crate) fn in_multi(self, out: &mut Vec<u8>) {
        multi_header(out, self.op());
        self.record(out);
    }

    fn op(self) -> i32 {
        match self {
            Self::Create(..) => op::CREATE,
            Self::Set(..) => op::SET_DATA,
            Self::Delete(_) => op::DELETE,
        }
    }

    fn record(self, b: &mut Vec<u8>) {
        let (Self::Create(path, _) | Self::Set(path, _) | Self::Delete(path)) = self;
        put_buffer(b, path.as_bytes());
        if let Self::Create(_, data) | Self::Set(_, data) = self {
            put_buffer(b, data);
        }
        if let Self::Create(..) = self {
            put_i32(b, 1); // one ACL entry
            put_i32(b, PERMS_ALL);
            put_buffer(b, b"world");
            put_buffer(b, b"anyone");
            put_i32(b, 0); // flags: persistent
        } else {
            put_i32(b, -1); // any version
        }
    }
}

fn multi_header(out: &mut Vec<u8>, op: i32) {
    put_i32(out, op);
    out.push((op == op::NONE).into());
    put_i32(out, -1);
}

/// A multi whose operations `fill` appends with [`Change::in_multi`].
pub(crate) fn multi(out: &mut Vec<u8>, xid: i32, fill: impl FnOnce(&mut Vec<u8>)) {
    request(out, xid, op::MULTI, |b| {
        fill(b);
        multi_header(b, op::NONE);
    });
}

/// A `multiRead` whose parts `fill` appends with [`get_in_multi`].
pub(crate) fn multi_read(out: &mut Vec<u8>, xid: i32, fill: impl FnOnce(&mut Vec<u8>)) {
    request(out, xid, op::MULTI_READ, |b| {
        fill(b);
        multi_header(b, op::NONE);
    });
}

pub(crate) fn get_in_multi(out: &mut Vec<u8>, path: &str) {
    multi_header(out, op::GET_DATA);
    put_buffer(out, path.as_bytes());
    out.push(false.into());
}

pub(crate) fn set_data(out: &mut Vec<u8>, xid: i32, path: &str, data: &[u8]) {
    Change::Set(path, data).alone(out, xid);
}

pub(crate) fn create(out: &mut Vec<u8>, xid: i32, path: &str, data: &[u8]) {
    Change::Create(path, data).alone(out, xid);
}

pub(crate) fn sasl(out: &mut Vec<u8>, xid: i32, token: &[u8]) {
    request(out, xid, op::SASL, |b| put_buffer(b, token));
}

pub(crate) fn ping(out: &mut Vec<u8>) {
    request(out, -2, op::PING, |_| ());
}

pub(crate) fn close_session(out: &mut Vec<u8>, xid: i32) {
    request(out, xid, op::CLOSE_SESSION, |_| ());
}

pub(crate) fn int_at(bytes: &[u8], at: usize) -> Option<i32> {
    Some(i32::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

pub(crate) fn buffer_at(bytes: &[u8], at: usize) -> Option<&[u8]> {
    bytes.get(at + 4..)?.get(..usize::try_from(int_at(bytes, at)?).ok()?)
}

/// Length of the first whole frame's body in `bytes`, or none while it is still incomplete.
pub(crate) fn whole_frame(bytes: &[u8]) -> Option<usize> {
    let header: [u8; 4] = bytes.get(..4)?.try_into().ok()?;
    let length = u32::from_be_bytes(header) as usize;
    (bytes.len() >= 4 + length).then_some(length)
}

/// Header of a reply.
pub(crate) struct Reply {
    pub(crate) xid: i32,
    pub(crate) zxid: i64,
    pub(crate) error: i32,
}

/// The `ReplyHeader` at the start of a frame's body.
pub(crate) fn reply(body: &[u8]) -> Option<Reply> {
    Some(Reply {
        xid: i32::from_be_bytes(body.get(0..4)?.try_into().ok()?),
        zxid: i64::from_be_bytes(body.get(4..12)?.try_into().ok()?),
        error: i32::from_be_bytes(body.get(12..16)?.try_into().ok()?),
    })
}

/// Length of a `ReplyHeader`.
pub(crate) const REPLY_LEN: usize = 16;
/// Length of a `Stat`: six longs and five ints.
pub(crate) const STAT_LEN: usize = 6 * 8 + 5 * 4;

/// What a reply must have beside a header without an error. A server that leaves out work would look fast.
#[derive(Clone, Copy)]
pub(crate) enum Expect {
    Header,
    /// So many bytes of data, and a stat.
    Data(usize),
    /// At least so many names.
    Children(i32),
    /// A multi reports its failure in its results, and not in the header.
    Multi,
}

impl Expect {
    pub(crate) fn is_met_by(self, body: &[u8]) -> bool {
        match self {
            Self::Header => true,
            Self::Data(size) => body.len() == REPLY_LEN + 4 + size + STAT_LEN,
            Self::Children(least) => int_at(body, REPLY_LEN).is_some_and(|count| count >= least),
            Self::Multi => int_at(body, REPLY_LEN).is_some_and(|first| first != op::NONE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{get_data, reply, set_data, whole_frame};

    #[test]
    fn a_frame_is_whole_only_with_its_last_byte() {
        let mut out = Vec::new();
        set_data(&mut out, 7, "/a", b"xyz");
        assert_eq!(whole_frame(&out), Some(out.len() - 4));
        assert_eq!(whole_frame(&out[..out.len() - 1]), None);
        assert_eq!(whole_frame(&out[..3]), None);
    }

    #[test]
    fn a_read_is_these_bytes() {
        let mut out = Vec::new();
        get_data(&mut out, 1, "/a");
        assert_eq!(out, [0, 0, 0, 15, 0, 0, 0, 1, 0, 0, 0, 4, 0, 0, 0, 2, b'/', b'a', 0]);
    }

    #[test]
    fn a_short_reply_is_none() {
        assert!(reply(&[0; 15]).is_none());
        assert_eq!(reply(&[0; 16]).expect("a header").error, 0);
    }
}
