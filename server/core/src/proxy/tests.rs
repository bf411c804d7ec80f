//! The relay against scripted members: the cases that simulated members do not cause.

use bytes::{Bytes, BytesMut};
use zk_jute::keeper::Xids;
use zk_jute::proxy::{MARKER, RESUME_WATCHES, SessionHandoff};
use zk_jute::request::{ConnectRequest, ConnectResponse, ReplyHeader, RequestHeader, xid};
use zk_jute::{ErrorCode, OpCode, Writer, Zxid};

use super::handshake::put_frame;
use super::{ProxyBudget, Relay, RelayEnd};
use crate::time::Instant;

const NOW: Instant = Instant(0);
const LATER: Instant = NOW.plus_ms(300);
const LEASE_MS: u64 = 2_000;

fn frame(encode: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
    let mut out = BytesMut::new();
    put_frame(&mut out, encode);
    out.to_vec()
}

fn request(xid: i32, op: OpCode, body: usize) -> Vec<u8> {
    frame(|w| {
        RequestHeader { xid, op: op as i32 }.encode(w);
        w.raw(&vec![7; body]);
    })
}

fn reply(xid: i32, err: ErrorCode) -> Vec<u8> {
    frame(|w| ReplyHeader { xid, zxid: 5, err: err as i32 }.encode(w))
}

fn response(session_id: i64, timeout_ms: i32, read_only: Option<bool>, marker: &[u8]) -> Vec<u8> {
    frame(|w| {
        let password = Bytes::from_static(&[1; 16]);
        ConnectResponse { protocol_version: 0, timeout_ms, session_id, password, read_only }.encode(w);
        w.raw(marker);
    })
}

fn granted() -> Vec<u8> {
    response(9, 6_000, Some(false), &MARKER)
}

fn handoff(watches: &'static [u8]) -> Vec<u8> {
    frame(|w| {
        SessionHandoff { zxid: Zxid(5), lease_ms: LEASE_MS as i32, watches: watches.into() }
            .encode(Xids::Narrow, w)
    })
}

fn at_member(relay: &mut Relay) -> Vec<u8> {
    let bytes = relay.for_member().to_vec();
    relay.sent_to_member(NOW, bytes.len());
    bytes
}

fn at_client(relay: &mut Relay) -> Vec<u8> {
    let bytes = relay.for_client().to_vec();
    relay.sent_to_client(NOW, bytes.len());
    bytes
}

/// The member takes what waits for it, and answers byte by byte. Returns what it took.
fn answer(relay: &mut Relay, bytes: &[u8]) -> Vec<u8> {
    let taken = at_member(relay);
    bytes.chunks(1).for_each(|byte| relay.member_sent(NOW, byte));
    taken
}

/// A client of 3.4, which omits the read-only byte, has a session.
fn opened(budget: &ProxyBudget, response_of_member: &[u8]) -> Relay {
    let mut relay = Relay::new(budget, NOW);
    let (password, read_only) = (Bytes::new(), None);
    let hello = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: 6_000,
        session_id: 0,
        password,
        read_only,
    };
    frame(|w| hello.encode(w)).chunks(1).for_each(|byte| relay.client_sent(NOW, byte));
    assert!(answer(&mut relay, response_of_member).ends_with(&MARKER));
    assert_eq!(at_client(&mut relay), response(9, 6_000, None, &[]));
    relay
}

fn usual() -> Relay {
    opened(&ProxyBudget::default(), &granted())
}

#[test]
fn a_move_repeats_each_login_once_then_the_watches_then_the_open_requests() {
    let (mut relay, login) = (usual(), request(xid::AUTH, OpCode::Auth, 9));
    let open = [request(1, OpCode::SetData, 30), request(xid::PING, OpCode::Ping, 0)].concat();
    relay.client_sent(NOW, &[&login[..], &login, &open[..20]].concat());
    let accepted = reply(xid::AUTH, ErrorCode::Ok);
    answer(&mut relay, &[accepted.repeat(2), handoff(b"watches")].concat());
    assert_eq!(at_client(&mut relay), accepted.repeat(2));
    relay.client_sent(NOW, &open[20..]);
    answer(&mut relay, &granted());
    let restoration = answer(&mut relay, &[accepted, reply(xid::SET_WATCHES, ErrorCode::Ok)].concat());
    assert!(restoration.starts_with(&login) && restoration.ends_with(b"watches"));
    assert_eq!(restoration[login.len() + 8..][..4], RESUME_WATCHES.to_be_bytes());
    assert_eq!((at_member(&mut relay), at_client(&mut relay), relay.moves()), (open, vec![], 1));
}

#[test]
fn members_that_cannot_go_on_with_the_session_are_passed_over_until_the_lease_ends() {
    let lacks_changes = [granted(), reply(xid::SET_WATCHES, ErrorCode::DataInconsistency)].concat();
    let stops_too = [granted(), handoff(b"")].concat();
    for refusal in [response(9, 6_000, Some(false), &[]), lacks_changes, stops_too] {
        let mut relay = usual();
        relay.client_sent(NOW, &request(xid::PING, OpCode::Ping, 0));
        answer(&mut relay, &handoff(b"watches"));
        // In one write: what follows the refusal is lost with the connection.
        relay.member_sent(NOW, &refusal);
        relay.on_tick(LATER);
        assert!(relay.take_failure().is_some() && relay.attempt() == Some(3));
        answer(&mut relay, &granted());
        assert!(at_member(&mut relay).ends_with(b"watches"));
        relay.on_tick(NOW.plus_ms(LEASE_MS));
        assert_eq!((relay.end(), relay.for_client()), (Some(&RelayEnd::NoMember), &[][..]));
    }
}

#[test]
fn what_cannot_be_proven_closes_the_connection() {
    let mut new_password = granted();
    new_password[24] ^= 1;
    let cases: [(&str, Vec<u8>, Vec<u8>); 7] = [
        ("password", vec![], [handoff(b""), new_password].concat()),
        ("timeout", vec![], [handoff(b""), response(0, 4_000, Some(false), &MARKER)].concat()),
        ("timeout", vec![], [handoff(b""), response(9, 4_000, Some(false), &[])].concat()),
        ("SASL", request(1, OpCode::Sasl, 5), [reply(1, ErrorCode::Ok), handoff(b"")].concat()),
        ("out of turn", request(1, OpCode::Create, 5), [reply(2, ErrorCode::Ok), handoff(b"")].concat()),
        ("expired", vec![], [handoff(b""), response(0, 0, Some(false), &MARKER)].concat()),
        // Another member would send the event again.
        (
            "has ended",
            vec![],
            [handoff(b"watches"), granted(), reply(xid::NOTIFICATION, ErrorCode::Ok)].concat(),
        ),
    ];
    for (why, asked, answers) in cases {
        let mut relay = usual();
        relay.client_sent(NOW, &asked);
        answer(&mut relay, &answers);
        relay.member_lost(NOW, "closed");
        assert!(relay.end().is_some_and(|end| end.to_string().contains(why)), "{why}: {:?}", relay.end());
    }
}

#[test]
fn a_java_server_may_answer_in_any_order() {
    let mut relay = opened(&ProxyBudget::default(), &response(9, 6_000, Some(false), &[]));
    let asked = [request(1, OpCode::Create, 5), request(xid::AUTH, OpCode::Auth, 5)].concat();
    let answers = [reply(xid::AUTH, ErrorCode::Ok), reply(1, ErrorCode::Ok)].concat();
    relay.client_sent(NOW, &asked);
    assert_eq!((answer(&mut relay, &answers), at_client(&mut relay), relay.end()), (asked, answers, None));
}

#[test]
fn requests_of_any_size_pass_on_many_connections_within_the_budget() {
    let (budget, large) = (ProxyBudget::default(), request(1, OpCode::SetData, 3 << 20));
    let mut relays: Vec<Relay> = (0..20).map(|_| opened(&budget, &granted())).collect();
    for chunk in large.chunks(16 << 10) {
        for relay in &mut relays {
            assert!(relay.reads_client());
            relay.client_sent(NOW, chunk);
            assert_eq!(at_member(relay), chunk);
        }
        assert!(budget.bytes() < 4 << 20);
    }
    answer(&mut relays[0], &handoff(b""));
    assert_eq!(relays[0].end(), Some(&RelayEnd::CannotMove("an open request was too large to keep")));
    answer(&mut relays[1], &[reply(1, ErrorCode::Ok), handoff(b""), granted()].concat());
    assert_eq!(relays[1].moves(), 1);
}

#[test]
fn only_the_rest_of_a_packet_passes_without_a_copy_and_never_before_kept_bytes() {
    let mut relay = usual();
    relay.client_sent(NOW, &request(1, OpCode::GetData, 9));
    at_member(&mut relay);
    let large = frame(|w| {
        ReplyHeader { xid: 1, zxid: 5, err: 0 }.encode(w);
        w.raw(&vec![7; 500_000]);
    });
    let small_read = relay.member_read_max();

    relay.member_sent(NOW, &large[..100]);
    assert_eq!(relay.passable(), 0);
    assert_eq!(at_client(&mut relay), large[..100]);
    assert_eq!(relay.passable(), large.len() - 100);
    assert!(relay.member_read_max() > small_read);

    relay.passed(NOW, large.len() - 110);
    relay.member_sent(NOW, &[&large[large.len() - 10..], &handoff(b"")].concat());
    assert_eq!((at_client(&mut relay), relay.passable()), (vec![7; 10], 0));
    answer(&mut relay, &granted());
    assert_eq!(relay.moves(), 1);
}

#[test]
fn a_client_that_gets_no_answers_is_read_no_further_and_closed_after_its_timeout() {
    let (mut relay, mut taken) = (usual(), 0);
    while relay.reads_client() && taken < 8 << 20 {
        relay.client_sent(NOW, &request(1, OpCode::Exists, 1_000));
        taken += at_member(&mut relay).len();
    }
    assert!(taken <= 2 << 20);
    relay.on_tick(relay.next_deadline());
    assert_eq!(relay.end(), Some(&RelayEnd::Idle(6_000)));
}
