//! The packets with which the proxy opens or resumes a session at a member.

use bytes::{BufMut as _, Bytes, BytesMut};
use zk_jute::proxy::{MARKER, MOVE_MARKER, RESUME_WATCHES, SessionHandoff};
use zk_jute::request::{ConnectRequest, ConnectResponse, RequestHeader, xid};
use zk_jute::{Reader, Writer};

/// Appends a packet with its length.
pub(super) fn put_frame(out: &mut BytesMut, encode: impl FnOnce(&mut Writer<'_>)) {
    let body = Writer::build(encode);
    out.put_u32(u32::try_from(body.len()).unwrap_or(u32::MAX));
    out.put(body);
}

/// The session of a connection, as the client has asked for it or as a member has granted it.
#[derive(Debug)]
pub(super) struct ProxiedSession {
    pub request: ConnectRequest,
    /// Present while the session moves.
    pub handoff: Option<SessionHandoff>,
}

/// What the response of a member means.
#[derive(Debug)]
pub(super) enum HandshakeVerdict {
    /// The client gets this. `movable` is false if the member will send no session handoff.
    Opened {
        response: ConnectResponse,
        movable: bool,
    },
    Resumed,
    TryAnother(&'static str),
    GiveUp(&'static str),
}

impl ProxiedSession {
    pub(super) fn put_request(&self, out: &mut BytesMut) {
        // The marker follows the byte that old clients omit.
        let read_only = Some(self.handoff.is_none() && self.request.read_only == Some(true));
        let last_zxid_seen = self.handoff.as_ref().map_or(self.request.last_zxid_seen, |last| last.zxid.0);
        let body = Writer::build(|w| {
            ConnectRequest { read_only, last_zxid_seen, ..self.request.clone() }.encode(w);
            w.raw(if self.handoff.is_some() { &MOVE_MARKER } else { &MARKER });
        });
        out.put_u32((body.len() - self.request.xids().uncounted()) as u32);
        out.put(body);
    }

    pub(super) fn judge(&mut self, frame: Bytes) -> HandshakeVerdict {
        let mut reader = Reader::new(frame);
        let Ok(mut response) = ConnectResponse::decode(&mut reader) else {
            return HandshakeVerdict::TryAnother("its answer is no connect response");
        };
        let movable = reader.rest() == MARKER[..];
        if self.handoff.is_none() {
            let request = &mut self.request;
            if response.session_id != 0 {
                (request.session_id, request.timeout_ms) = (response.session_id, response.timeout_ms);
            }
            request.password = Bytes::copy_from_slice(&response.password);
            response.read_only = request.read_only.map(|_| response.read_only == Some(true));
            HandshakeVerdict::Opened { response, movable }
        } else if response.timeout_ms > 0 && response.timeout_ms != self.request.timeout_ms {
            // A Java server has changed the timeout by now, so the lease of the handoff holds no longer.
            HandshakeVerdict::GiveUp("the members no longer allow its timeout")
        } else if response.session_id != self.request.session_id {
            HandshakeVerdict::GiveUp("it has expired, or it was a local session")
        } else if !movable {
            HandshakeVerdict::TryAnother("it is a Java server")
        } else if response.password != self.request.password {
            // The members may soon stop accepting the old one.
            HandshakeVerdict::GiveUp("it has a new password, which the client gets only when it connects")
        } else {
            HandshakeVerdict::Resumed
        }
    }

    /// Appends what gives a resumed session its identities and watches. Returns the number of requests.
    pub(super) fn put_restoration(&self, logins: &[Bytes], out: &mut BytesMut) -> usize {
        logins.iter().for_each(|login| out.extend_from_slice(login));
        let Some(handoff) = self.handoff.as_ref().filter(|last| !last.watches.is_empty()) else {
            return logins.len();
        };
        put_frame(out, |w| {
            let xid = self.request.xids().begin_header(xid::SET_WATCHES.into(), w);
            RequestHeader { xid, op: RESUME_WATCHES }.encode(w);
            w.i64(handoff.zxid.0);
            w.raw(&handoff.watches);
        });
        logins.len() + 1
    }
}
