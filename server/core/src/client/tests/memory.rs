//! What connections hold for slow clients and for large requests.

use zk_jute::ErrorCode;

use super::*;
use crate::client::CloseReason;
use crate::pool::{Pool, PoolReservation};

impl Rig {
    /// Sends and drives until the connection has nothing more.
    fn all_packets(&mut self) -> Vec<Packet> {
        let mut all = Vec::new();
        while !self.conn.output().is_empty() {
            assert!(self.conn.output().len() < 2000, "{} bytes of output", self.conn.output().len());
            all.extend_from_slice(&self.output());
            self.drive();
        }
        parse_packets(&all)
    }

    fn fill(&mut self, path: &str, len: usize) {
        self.apply(
            OpCode::SetData,
            Txn::SetData { path: path.into(), data: Some(vec![7; len].into()), version: 1 },
        );
    }

    fn pass(&mut self, ms: u64) {
        self.now.mono = self.now.mono.plus_ms(ms);
        assert!(self.conn.next_deadline().is_some_and(|deadline| deadline <= self.now.mono));
        self.conn.on_tick(self.now);
        self.drive();
    }

    /// Makes each reservation beyond 128 KiB wait.
    pub(super) fn use_up(&self, pool: &Arc<Pool>) -> PoolReservation {
        let mut reservation = PoolReservation::on(pool);
        pool.set_limit(512 << 10);
        assert!(reservation.take(1 << 20, self.now.mono, std::task::Waker::noop()));
        reservation
    }

    /// Another connection to the same tree.
    pub(super) fn beside(&self) -> Self {
        let mut other = Self::new();
        other.shared = self.shared.clone();
        other.conn = ClientConn::new(
            ConnId(8),
            self.conn.peer_ip,
            self.conn.config.clone(),
            self.shared.clone(),
            self.now,
        );
        other.connect(&connect_request());
        other.push(ClientMessage::Established { session: SESSION, timeout_ms: 10_000 });
        other.output();
        other
    }
}

fn small_output() -> Rig {
    Rig::connected_with(|config| config.output_max = 1000)
}

fn xid_of(packet: &Packet) -> i32 {
    if let Packet::Reply { xid, .. } = packet { *xid } else { -1 }
}

/// Fault: each connection held a whole copy of the names.
#[test]
fn a_listing_leaves_in_chunks_and_shows_the_moment_of_the_read() {
    let mut rig = small_output();
    rig.create("/d");
    let names: Vec<Arc<str>> = (0..3000).map(|n| format!("{n:04}").into()).collect();
    names.iter().for_each(|name| _ = rig.create(&format!("/d/{name}")));
    rig.send(1, &Request::GetChildren { path: "/d".into(), watch: true });
    rig.apply(OpCode::Delete, Txn::Delete { path: "/d/2999".into() });
    let packets = rig.all_packets();
    let [Packet::Reply { body, .. }, Packet::Event { .. }] = &packets[..] else { panic!("{packets:?}") };
    let listed = Response::decode(OpCode::GetChildren, &mut Reader::new(body.clone()));
    assert_eq!(listed, Ok(Response::Children(names)));
}

/// Fault: more than 65,536 events of one transaction ended the connection of a client that read at full speed.
#[test]
fn a_burst_of_any_size_comes_whole_and_before_the_replies_that_saw_it() {
    const COUNT: usize = 70_000;
    let mut rig = small_output();
    rig.shared.backlog.set_limit(100_000);
    rig.send(1, &Request::AddWatch { path: "/".into(), mode: 1 });
    rig.output();
    let creates = (0..COUNT).map(|n| (OpCode::Create as i32, create_txn(&format!("/{n}"))));
    rig.apply(OpCode::Multi, Txn::Multi(creates.collect()));
    rig.send(2, &get("/", false));
    assert!(rig.shared.backlog.is_full());
    let mut all = rig.all_packets();
    assert_eq!((all.pop().as_ref().map(xid_of), all.len()), (Some(2), COUNT));
    let is_event = |(n, packet): (usize, &Packet)| matches!(packet, Packet::Event { event, .. } if *event.path == format!("/{n}"));
    assert!(all.iter().enumerate().all(is_event));
}

#[test]
fn a_read_waits_for_the_events_that_it_saw_and_a_write_behind_it_waits_too() {
    let mut rig = small_output();
    rig.send(1, &Request::AddWatch { path: "/".into(), mode: 1 });
    rig.send(2, &set("/"));
    rig.send(3, &get("/", false));
    rig.send(4, &Request::Sync { path: "/".into() });
    assert_eq!(rig.sent(), [2]);
    rig.conn.inbox().push(ClientMessage::Reply { xid: 2, zxid: Zxid(0), err: 0, response: Response::Empty });
    let creates = (0..500).map(|n| (OpCode::Create as i32, create_txn(&format!("/{n}"))));
    rig.apply(OpCode::Multi, Txn::Multi(creates.collect()));
    rig.drive();
    assert_eq!(rig.sent(), [0; 0], "the answer to the sync could overtake the read");
    let xids: Vec<i32> = rig.all_packets().iter().map(xid_of).collect();
    assert_eq!(xids, [vec![1, 2], vec![-1; 500], vec![3]].concat());
    assert_eq!((rig.sent(), rig.shared.backlog.bytes()), (vec![4], 0));
}

/// The events are lost, so no reply may show a zxid beyond them: the client asks for them when it is back.
#[test]
fn at_the_limit_of_the_backlog_only_the_client_that_is_far_behind_is_disconnected() {
    let mut slow = Rig::connected();
    let mut quick = slow.beside();
    slow.shared.backlog.set_limit(1 << 20);
    let event = || ClientMessage::Event {
        zxid: Zxid(0),
        event: WatcherEvent { kind: 3, state: 3, path: "/a".into() },
    };
    for _ in 0..100 {
        for _ in 0..200 {
            slow.conn.inbox().push(event());
            quick.conn.inbox().push(event());
            assert!(slow.shared.backlog.bytes() < 2 << 20);
        }
        quick.drive();
        let mut got = 0;
        while !quick.conn.output().is_empty() {
            got += quick.packets().len();
            quick.drive();
        }
        assert_eq!(got, 200);
    }
    slow.send(1, &get("/", false));
    assert_eq!((slow.conn.closing(), quick.conn.closing()), (Some(&CloseReason::SlowReader), None));
    assert!(slow.output().is_empty());
}

#[test]
fn large_reads_wait_while_slow_clients_hold_too_much_old_data() {
    let mut slow = small_output();
    let mut other = slow.beside();
    slow.shared.backlog.set_limit(50_000);
    slow.create("/a");
    slow.fill("/a", 100_000);
    slow.send(1, &get("/a", false));
    slow.pass(250);
    assert_eq!(slow.shared.backlog.bytes(), 0, "the tree has that data anyway");
    slow.fill("/a", 90_000);
    slow.pass(250);
    other.send(1, &get("/", false));
    other.send(2, &get("/a", false));
    assert_eq!(other.xids(), [1]);
    assert!(matches!(&slow.all_packets()[..], [Packet::Reply { body, .. }] if body.len() > 100_000));
    other.pass(20);
    assert!(matches!(&other.all_packets()[..], [Packet::Reply { xid: 2, body, .. }] if body.len() < 100_000));
}

/// Fault: nine clients that did not read held a second tree, and stalled listings were not counted.
#[test]
fn a_stalled_client_goes_when_its_answer_holds_too_much_of_the_old_tree() {
    let names = || (0..300).map(|n| format!("/a/{n:01000}"));
    for lists in [false, true] {
        let mut rig = small_output();
        rig.shared.backlog.set_limit(400_000);
        rig.create("/a");
        if lists {
            names().for_each(|path| _ = rig.create(&path));
            rig.send(1, &Request::GetChildren { path: "/a".into(), watch: false });
        } else {
            rig.fill("/a", 300_000);
            rig.send(1, &get("/a", false));
        }
        rig.pass(50);
        if lists {
            names().for_each(|path| _ = rig.apply(OpCode::Delete, Txn::Delete { path: path.into() }));
        } else {
            rig.fill("/a", 0);
        }
        (0..18).for_each(|_| rig.pass(50));
        assert!(rig.shared.backlog.is_tight() && rig.conn.closing().is_none(), "lists: {lists}");
        rig.pass(50);
        assert_eq!((rig.conn.closing(), rig.shared.backlog.bytes()), (Some(&CloseReason::HoldsMemory), 0));
    }
}

#[test]
fn clients_that_hold_the_same_old_node_share_its_bytes() {
    let mut first = small_output();
    first.shared.backlog.set_limit(1_000_000);
    first.create("/a");
    first.fill("/a", 300_000);
    let mut readers: Vec<Rig> = (0..8).map(|_| first.beside()).collect();
    readers.iter_mut().for_each(|reader| reader.send(1, &get("/a", false)));
    first.fill("/a", 0);
    readers.iter_mut().for_each(|reader| reader.pass(2000));
    assert!(readers.iter().all(|reader| reader.conn.closing().is_none()));
    assert!((200_000..=300_000).contains(&first.shared.backlog.bytes()));
}

#[test]
fn at_the_limit_of_watches_the_client_with_most_gets_no_more() {
    let mut greedy = Rig::connected();
    let mut modest = greedy.beside();
    greedy.shared.watches.lock().set_limit(20_000);
    let watch = |rig: &mut Rig, path: String| {
        rig.send(1, &Request::Exists { path: path.into(), watch: true });
        rig.only_reply().2 == ErrorCode::NoNode as i32
    };
    assert!(watch(&mut modest, "/first".into()));
    let taken = (0..1000).filter(|n| watch(&mut greedy, format!("/{n}"))).count();
    assert!((40..60).contains(&taken), "{taken}");
    assert!(watch(&mut modest, "/second".into()));
    greedy.send(2, &get("/", false));
    assert_eq!(greedy.only_reply().2, 0, "a read without a watch");
    greedy.send(
        -8,
        &Request::SetWatches { relative_zxid: 0, data: vec![], exist: vec!["/x".into()], child: vec![] },
    );
    assert_eq!(greedy.conn.closing(), Some(&CloseReason::NoHeadroomForWatches));
    assert!(greedy.shared.watches.lock().footprint() < 1000);
}

#[test]
fn a_request_beyond_the_allowance_waits_for_credit_and_its_session_lives() {
    let mut rig = Rig::connected_with(|config| config.request_allowance = 1000);
    let large = Request::SetData { path: "/a".into(), data: Some(vec![0; 200_000].into()), version: -1 };
    let other = rig.use_up(&rig.shared.requests);
    rig.send(1, &set("/a"));
    rig.send(2, &large);
    rig.send(3, &large);
    assert!(rig.sent() == [1] && !rig.conn.wants_input());
    rig.reply(1, 0, Response::Empty);
    (0..10).for_each(|_| rig.pass(2500));
    assert_eq!(rig.conn.closing(), None);
    drop(other);
    rig.drive();
    assert_eq!(rig.sent(), [2]);
    rig.reply(2, 0, Response::Empty);
    assert_eq!(rig.sent(), [3], "the credit of an answered request serves the next one");
    rig.reply(3, 0, Response::Empty);
    rig.use_up(&rig.shared.requests);
}

#[test]
fn neither_a_length_alone_nor_a_client_without_a_session_gets_credit() {
    let allowance = |config: &mut ClientConfig| config.request_allowance = 1000;
    let mut rig = Rig::connected_with(allowance);
    rig.input.extend_from_slice(&900_000_i32.to_be_bytes());
    rig.drive();
    assert!(rig.conn.admitted_len() == 0 && rig.conn.wants_input());
    let mut rig = Rig::with(allowance);
    rig.feed(&[0; 2000]);
    assert_eq!(
        (rig.conn.closing(), rig.conn.admitted_len()),
        (Some(&CloseReason::LongConnectRequest(2000)), 0)
    );
}
