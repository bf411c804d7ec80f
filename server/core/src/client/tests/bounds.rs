use zk_jute::ErrorCode;

use super::*;
use crate::client::{
    ClientLimits, CloseReason, ConnectionRules, ConnectionThrottle, Inbox, LargeRequests,
    OutstandingRequests, RequestRules, RequestThrottle, SessionWeights,
};

#[test]
fn a_length_out_of_range_closes() {
    for (length, limit) in [(-1, 1000), (1001, 1000), (i32::MAX, 1000)] {
        let mut rig = Rig::with(|config| config.rules.max_buffer = 1000);
        rig.input.extend_from_slice(&i32::to_be_bytes(length));
        rig.drive();
        assert_eq!(rig.conn.closing(), Some(&CloseReason::BadLength { len: length, limit }));
        assert!(rig.input.capacity() < 2000, "no memory is reserved for a length alone");
    }
}

#[test]
fn input_stops_while_too_many_requests_wait() {
    let mut rig = Rig::connected_with(|config| config.outstanding_max = 3);
    for xid in 1..=5 {
        rig.send(xid, &set("/a"));
    }
    assert_eq!(rig.sent(), [1, 2, 3]);
    assert!(!rig.conn.wants_input());
    rig.reply(1, 0, Response::Empty);
    assert_eq!(rig.sent(), [4], "as one is answered, one more is taken");
}

fn set_bytes(len: usize) -> Request {
    Request::SetData { path: "/a".into(), data: Some(vec![0; len].into()), version: -1 }
}

/// Fault: requests that wait were counted, not weighed: a thousand of a megabyte each were taken in from every connection.
#[test]
fn input_stops_while_too_many_bytes_of_requests_wait() {
    let mut rig = Rig::connected_with(|config| config.outstanding_bytes_max = 10_000);
    for xid in 1..=5 {
        rig.send(xid, &set_bytes(4000));
    }
    assert_eq!(rig.sent(), [1, 2, 3], "the last one goes over the bound, as one alone may");
    assert!(!rig.conn.wants_input());
    assert!((12_000..13_000).contains(&rig.conn.outstanding().bytes), "{:?}", rig.conn.outstanding());
    rig.reply(1, 0, Response::Empty);
    assert_eq!(rig.sent(), [4], "as one is answered, one more is taken");

    // The same for those that are carried out here, once the writes before them are answered.
    let mut rig = Rig::connected_with(|config| config.outstanding_bytes_max = 10_000);
    rig.send(1, &set("/a"));
    let paths: Vec<Arc<str>> = (0..1000).map(|n| format!("/{n:04}").into()).collect();
    for xid in 2..=5 {
        let watches = (paths.clone(), Vec::new(), Vec::new());
        let (data, exist, child) = watches;
        rig.send(xid, &Request::SetWatches { relative_zxid: 0, data, exist, child });
    }
    assert_eq!(rig.conn.outstanding().requests, 3);
    rig.reply(1, 0, Response::Empty);
    rig.output();
    assert_eq!(rig.conn.outstanding(), OutstandingRequests::default());
}

/// Fault: a small write carried up to 64 KiB of identities that no limit counted; a few connections could make a
/// follower's link to the leader overflow.
#[test]
fn the_identities_that_a_write_carries_count_as_its_own() {
    let mut rig = Rig::connected_with(|config| config.outstanding_bytes_max = 10_000);
    for n in 0..4 {
        let auth = Bytes::from(format!("{n:0>1000}:x"));
        rig.send(-4, &Request::Auth { kind: 0, scheme: "digest".into(), auth });
    }
    for xid in 1..=5 {
        rig.send(xid, &set("/a"));
    }
    assert_eq!(rig.sent(), [1, 2, 3]);
}

/// Fault: a request of a few bytes held the 64 KiB that it was received into, and so did its transaction in the window for
/// learners.
#[test]
fn what_waits_does_not_hold_the_buffer_it_came_in() {
    let mut rig = Rig::connected();
    rig.send(1, &set("/a"));
    let ClientCommand::Request(request) = rig.commands().pop().expect("a command") else { panic!("a write") };
    assert!(request.body.is_unique());
}

/// Fault: a client that reads nothing kept its requests counted as this server's outstanding work, so that all others were
/// limited to one request at a time.
#[test]
fn requests_that_wait_for_their_own_client_are_no_burden_to_others() {
    let mut rig = Rig::connected_with(|config| config.output_max = 200);
    rig.create("/a");
    rig.send(1, &set("/a"));
    for xid in 2..=50 {
        rig.send(xid, &get("/a", false));
    }
    assert_eq!(rig.conn.outstanding().requests, 50);
    rig.reply(1, 0, Response::Empty);
    assert!(rig.conn.output_full() && rig.conn.info().queued > 40);
    assert_eq!(rig.conn.outstanding(), OutstandingRequests::default());
}

#[test]
fn reads_stop_while_the_client_does_not_take_the_answers() {
    let mut rig = Rig::connected_with(|config| config.output_max = 200);
    rig.create("/a");
    for xid in 1..=50 {
        rig.send(xid, &get("/a", false));
    }
    let waiting = rig.conn.output().len();
    assert!((200..400).contains(&waiting), "{waiting} bytes");
    assert!(!rig.conn.wants_input());
    let mut xids = Vec::new();
    while !rig.conn.output().is_empty() {
        xids.extend(rig.xids());
        rig.drive();
    }
    assert_eq!(xids, (1..=50).collect::<Vec<_>>());
    assert!(rig.conn.wants_input() && rig.input.is_empty());
}

#[test]
fn output_can_be_sent_in_chunks() {
    let mut rig = Rig::connected();
    rig.create("/a");
    for xid in 1..=2000 {
        rig.send(xid, &get("/a", false));
    }
    let mut sent = Vec::new();
    while !rig.conn.output().is_empty() {
        let chunk = rig.conn.output().len().min(777);
        sent.extend_from_slice(&rig.conn.output()[..chunk]);
        rig.conn.consume_output(chunk);
    }
    assert_eq!(parse_packets(&sent).len(), 2000);
    assert!(rig.conn.output().is_empty());
}

#[test]
fn the_inbox_asks_for_a_wake_up_once() {
    let inbox = Inbox::default();
    assert!(inbox.push(ClientMessage::SessionInvalid));
    assert!(!inbox.push(ClientMessage::SessionInvalid));
    assert!(inbox.take().is_some() && inbox.take().is_some());
    assert!(inbox.push(ClientMessage::SessionInvalid));
}

/// Pings every `every_ms` for one timeout, and counts the touches.
fn touches_in_one_timeout(timeout_ms: i32, every_ms: u64) -> usize {
    let mut rig = Rig::new();
    rig.connect(&connect_request());
    rig.push(ClientMessage::Established { session: SESSION, timeout_ms });
    rig.commands();
    let mut touches = 0;
    for _ in 0..u64::try_from(timeout_ms).unwrap() / every_ms {
        rig.now.mono = rig.now.mono.plus_ms(every_ms);
        rig.send(-2, &Request::Ping);
        rig.output();
        let is_touch = |command: &ClientCommand| matches!(command, ClientCommand::Touch { session: SESSION, timeout_ms: told } if *told == timeout_ms);
        touches += rig.commands().iter().filter(|command| is_touch(command)).count();
    }
    touches
}

#[test]
fn a_busy_session_is_reported_eight_times_a_timeout_however_short_that_is() {
    assert_eq!(touches_in_one_timeout(10_000, 10), 8);
    // Seed 38275: with a fixed interval of 100 ms at least, a session of 300 ms that was never silent expired.
    assert_eq!(touches_in_one_timeout(320, 10), 8);
}

#[test]
fn silence_ends_a_connection() {
    let mut rig = Rig::new();
    rig.now.mono = rig.now.mono.plus_ms(9_999);
    rig.conn.on_tick(rig.now);
    assert_eq!(rig.conn.closing(), None);
    rig.now.mono = rig.conn.next_deadline().expect("a deadline");
    rig.conn.on_tick(rig.now);
    assert_eq!(rig.conn.closing(), Some(&CloseReason::HandshakeTimeout(10_000)));
    assert_eq!(rig.conn.next_deadline(), None);

    let mut rig = Rig::connected_with(|config| config.min_session_timeout_ms = 15_000);
    rig.now.mono = rig.now.mono.plus_ms(8_000);
    rig.send(-2, &Request::Ping);
    rig.now.mono = rig.now.mono.plus_ms(8_000);
    rig.conn.on_tick(rig.now);
    assert_eq!(rig.conn.closing(), None);
    rig.now.mono = rig.now.mono.plus_ms(8_000);
    rig.conn.on_tick(rig.now);
    assert_eq!(rig.conn.closing(), Some(&CloseReason::Idle(10_000)));
}

/// Fault: only whole requests counted as signs of life, so that a client that took long to read an answer lost the
/// connection, and then the session.
#[test]
fn a_client_that_takes_its_answers_slowly_is_not_silent() {
    let mut rig = Rig::connected();
    rig.commands();
    for _ in 0..10 {
        rig.now.mono = rig.now.mono.plus_ms(8_000);
        rig.conn.on_progress(rig.now);
        rig.conn.on_tick(rig.now);
        assert_eq!(rig.conn.closing(), None);
        assert!(matches!(
            rig.commands()[..],
            [ClientCommand::Touch { session: SESSION, timeout_ms: 10_000 }]
        ));
    }
    rig.now.mono = rig.now.mono.plus_ms(10_000);
    rig.conn.on_tick(rig.now);
    assert_eq!(rig.conn.closing(), Some(&CloseReason::Idle(10_000)));
}

#[test]
fn a_byte_now_and_then_does_not_hold_a_place_without_a_session() {
    let mut rig = Rig::new();
    for _ in 0..10 {
        rig.now.mono = rig.now.mono.plus_ms(1_000);
        rig.conn.on_progress(rig.now);
    }
    rig.conn.on_tick(rig.now);
    assert_eq!(rig.conn.closing(), Some(&CloseReason::HandshakeTimeout(10_000)));
}

#[test]
fn a_role_that_ended_serves_no_more_reads() {
    let mut rig = Rig::connected();
    rig.shared.set_serving(false);
    rig.send(1, &get("/", false));
    assert_eq!(rig.conn.closing(), Some(&CloseReason::NotServing));
    assert!(rig.output().is_empty());
}

fn limited(limits: ClientLimits) -> impl FnOnce(&mut ClientConfig) {
    move |config| config.limits = limits.into()
}

fn two_requests(op_wait_ms: Option<u64>, drop_late: bool) -> ClientLimits {
    let rules = RequestRules { max: 2, op_wait_ms, drop_late };
    ClientLimits { requests: Some(RequestThrottle::new(rules)), ..ClientLimits::default() }
}

#[test]
fn a_request_beyond_the_places_at_the_core_waits_with_everything_behind_it() {
    let mut rig = Rig::connected_with(limited(two_requests(None, false)));
    for xid in 1..=3 {
        rig.send(xid, &set("/a"));
    }
    rig.send(4, &get("/", true));
    rig.send(5, &set("/a"));
    assert_eq!(rig.sent(), [1, 2]);
    assert!(rig.conn.waits_for_place());
    rig.reply(1, 0, Response::Empty);
    assert_eq!(rig.sent(), [3], "an answer makes a place");
    rig.reply(2, 0, Response::Empty);
    assert_eq!(rig.sent(), [0; 0], "a write that had to wait carries no read");
    rig.reply(3, 0, Response::Empty);
    assert_eq!((rig.sent(), rig.xids()), (vec![5], vec![1, 2, 3, 4]));
    assert_eq!(rig.conn.take_tally().waits, 2);
}

#[test]
fn places_are_shared_by_all_connections_and_given_back_at_the_end() {
    let limits = Arc::new(two_requests(None, false));
    let shared = |config: &mut ClientConfig| config.limits = limits.clone();
    let (mut one, mut other) = (Rig::connected_with(shared), Rig::connected_with(shared));
    one.send(1, &set("/a"));
    one.send(2, &set("/a"));
    other.send(1, &set("/a"));
    assert_eq!((one.sent(), other.sent()), (vec![1, 2], vec![]));
    let throttle = limits.requests.as_ref().expect("a throttle");
    assert!(!throttle.has_place_for_another());
    one.conn.close(CloseReason::ByServer);
    assert!(throttle.has_place_for_another(), "the other connection has to be woken");
    other.drive();
    assert_eq!(other.sent(), [1]);
    assert!(!throttle.has_place_for_another(), "no connection waits");
}

#[test]
fn what_waited_too_long_is_refused_in_order_and_a_close_never() {
    let mut rig = Rig::connected_with(limited(two_requests(Some(50), false)));
    for xid in 1..=4 {
        rig.send(xid, &set("/a"));
    }
    rig.send(5, &Request::CloseSession);
    assert_eq!(rig.sent(), [1, 2]);
    rig.now.mono = rig.now.mono.plus_ms(51);
    rig.reply(1, 0, Response::Empty);
    assert_eq!(rig.sent(), [0; 0]);
    rig.reply(2, 0, Response::Empty);
    assert_eq!(rig.sent(), [5]);
    let codes: Vec<(i32, i32)> = rig.packets().iter().map(error_of).collect();
    let throttled = ErrorCode::ThrottledOp as i32;
    assert_eq!(codes, [(1, 0), (2, 0), (3, throttled), (4, throttled)]);
    assert_eq!(rig.conn.take_tally().throttled, 2);
}

fn error_of(packet: &Packet) -> (i32, i32) {
    match packet {
        Packet::Reply { xid, err, .. } => (*xid, *err),
        Packet::Event { .. } => panic!("no event was due"),
    }
}

#[test]
fn a_request_that_waits_longer_than_its_session_may_costs_the_connection_if_asked_to() {
    for drop_late in [false, true] {
        let mut rig = Rig::connected_with(limited(two_requests(None, drop_late)));
        (1..=3).for_each(|xid| rig.send(xid, &set("/a")));
        rig.now.mono = rig.now.mono.plus_ms(10_001);
        rig.drive();
        assert_eq!(rig.conn.closing(), drop_late.then_some(&CloseReason::Late));
    }
}

#[test]
fn large_requests_have_headroom_in_all_and_small_ones_do_not_count() {
    let limits = ClientLimits { large: Some(LargeRequests::new(1_000, 5_000)), ..ClientLimits::default() };
    let mut rig = Rig::connected_with(limited(limits));
    (1..=9).for_each(|xid| rig.send(xid, &set_bytes(900)));
    rig.send(10, &set_bytes(3_000));
    (1..=10).for_each(|xid| rig.reply(xid, 0, Response::Empty));
    rig.send(11, &set_bytes(3_000));
    assert_eq!(rig.conn.closing(), None, "what is answered counts no more");
    rig.send(12, &set_bytes(3_000));
    assert!(matches!(rig.conn.closing(), Some(CloseReason::LargeRequest(3_000..3_100))));
}

#[test]
fn only_so_many_sessions_are_opened_at_once() {
    let weights = SessionWeights { global: 3, local: 1, renew: 2 };
    let rules = ConnectionRules {
        tokens: 4,
        fill_ms: 10,
        fill_count: 1,
        freeze_ms: None,
        drop_increase: 0.0,
        drop_decrease: 0.0,
        decrease_ratio: 0.0,
        weights,
    };
    let throttle = ConnectionThrottle::new(rules, 1, Instant(5_000_000_000));
    let limits =
        Arc::new(ClientLimits { connections: Some(Arc::new(throttle)).into(), ..ClientLimits::default() });
    let connect = |local: bool| {
        let mut rig = Rig::with(|config| {
            config.limits = limits.clone();
            config.rules.local_sessions = local;
        });
        rig.connect(&connect_request());
        rig.conn.closing().cloned()
    };
    assert_eq!(connect(false), None);
    assert_eq!(connect(false), Some(CloseReason::Throttled));
    assert_eq!(connect(true), None, "a session that costs less still fits");
}

#[test]
fn a_client_waits_after_each_write_that_a_full_disk_refuses() {
    let refused = ErrorCode::SystemError as i32;
    let multi = Response::Multi(vec![zk_jute::request::MultiResult::Error(refused)]);
    let write = Request::Delete { path: "/a".into(), version: -1 };
    let cases = [
        (true, refused, Response::Empty, 1, 10),
        (true, 0, multi, 3, 30),
        (true, refused, Response::Empty, 900, 2500),
        (true, ErrorCode::NoNode as i32, Response::Empty, 1, 0),
        (false, refused, Response::Empty, 1, 0),
    ];
    for (disk_full, err, response, count, wait_ms) in cases {
        let mut rig = Rig::connected();
        rig.shared.disk_full.store(disk_full, std::sync::atomic::Ordering::Relaxed);
        (1..=count).for_each(|xid| rig.send(xid, &write));
        assert_eq!(rig.sent(), Vec::from_iter(1..=count));
        (1..=count).for_each(|xid| rig.reply(xid, err, response.clone()));
        rig.send(1000, &write);
        if wait_ms > 0 {
            let until = rig.now.mono.plus_ms(wait_ms);
            assert_eq!((rig.sent(), rig.conn.next_deadline()), (vec![], Some(until)));
            rig.now.mono = until;
            rig.drive();
        }
        assert_eq!(rig.sent(), [1000], "after {wait_ms} ms");
    }
}
