use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use zk_core::Input;
use zk_core::config::Configurations;
use zk_core::input::{LinkEvent, LinkId};
use zk_core::intake::InputPriority;
use zk_core::sasl::{Credentials, SaslAnswer, Service};
use zk_core::tree::DataTree;
use zk_jute::election::{InitialMessage, Notification, PROTOCOL_VERSION_V1, PeerState, frame, try_unframe};
use zk_jute::quorum::{AuthPacket, AuthStatus, PacketType, QuorumPacket, SNAP_SIGNATURE};
use zk_jute::snapshot::{SnapshotChunk, SnapshotDecoder};
use zk_jute::{ServerId, Writer, Zxid};

use super::election_port::ElectionPort;
use super::link_writer::{self, ProgressReporter};
use super::quorum_port::QuorumPort;
use crate::clock::Clock;
use crate::config::{self, Config, HostPort, Membership, NetConfig, Sources};
use crate::handle::{Handle, Message};
use crate::login::{ClientLogin, MemberLogin, SaslLogin};
use crate::members::Members;
use crate::net::MemberTransport;
use crate::net::dial::{MemberDialer, other_machine};
use crate::net::link::Link;
use crate::net::stream::{Acceptor, Stream};
use crate::record::Record;

fn packet(kind: PacketType, zxid: i64, data: &Bytes) -> QuorumPacket {
    QuorumPacket { kind, zxid: Zxid(zxid), data: Some(data.clone()), auth_info: None }
}

async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("listener");
    let address = listener.local_addr().expect("address");
    let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
    (near.expect("near"), far.expect("far").0)
}

const MOST: usize = 16 << 20;

#[test]
fn only_the_first_packet_since_a_flush_asks_for_one() {
    let link = Link::new(MOST, MOST);
    let ping = || packet(PacketType::Ping, 1, &Bytes::new());
    assert_eq!((link.push(ping()).needs_flush, link.push(ping()).needs_flush), (true, false));
    link.flush();
    assert!(link.push(ping()).needs_flush);
}

#[tokio::test]
async fn a_snapshot_leaves_between_the_packets_around_it_and_last_words_leave_before_the_close() {
    let (near, mut far) = pair().await;
    let link = Link::new(MOST, MOST);
    let data = Bytes::from_static(b"data");
    link.push(packet(PacketType::Snap, 7, &data));
    link.push_snapshot(Box::new(DataTree::new()));
    link.push(packet(PacketType::NewLeader, 8, &data));
    link.close();
    link.attach(Stream::from(near));
    let (driver, _receiver) = Handle::new();
    link_writer::run(&link, ProgressReporter::new(LinkId(1), driver)).await.expect("written");
    link.detach();
    let mut received = Vec::new();
    far.read_to_end(&mut received).await.expect("read");

    let (first, len) = QuorumPacket::try_decode(&received).expect("packet").expect("whole");
    assert_eq!(first.kind, PacketType::Snap);
    let mut decoder = SnapshotDecoder::new();
    decoder.push(&received[len..]);
    let mut nodes = 0;
    while let Some(chunk) = decoder.next().expect("snapshot") {
        nodes += usize::from(matches!(chunk, SnapshotChunk::Node(_)));
    }
    assert_eq!(nodes, DataTree::new().node_count() - 1, "the count has the root twice");
    let rest = decoder.take_rest();
    assert_eq!(&rest[4..4 + SNAP_SIGNATURE.len()], SNAP_SIGNATURE.as_bytes());
    let (last, _) =
        QuorumPacket::try_decode(&rest[4 + SNAP_SIGNATURE.len()..]).expect("packet").expect("whole");
    assert_eq!((last.kind, last.zxid), (PacketType::NewLeader, Zxid(8)));
}

fn net_config() -> NetConfig {
    NetConfig {
        listen_on_all_ips: false,
        bind_retries: Some(0),
        election_connect_timeout: Duration::from_secs(2),
        learner_connect_limit: Duration::from_secs(2),
        observer_master_port: None,
        multi_address: false,
        keep_alive: false,
    }
}

fn member_dialer(keep_alive: bool) -> MemberDialer {
    MemberDialer { keep_alive, tls: None }
}

fn plain_transport() -> MemberTransport {
    MemberTransport { acceptor: Acceptor::Plain, dialer: member_dialer(false), login: None }
}

/// An ensemble of the servers 1 to 3, with `listeners` as their election addresses.
fn ensemble(listeners: &[&TcpListener]) -> Membership {
    let lines = listeners.iter().enumerate().map(|(index, listener)| {
        let port = listener.local_addr().expect("address").port();
        format!("server.{}=127.0.0.1:{}:{port}\n", index + 1, index + 1)
    });
    Membership::parse(&lines.collect::<String>()).expect("valid")
}

fn vote(leader: i64) -> Notification {
    Notification {
        state: PeerState::Looking,
        leader: ServerId(leader),
        zxid: Zxid(5),
        election_epoch: 1,
        peer_epoch: 0,
        version: 2,
        config: Some(Bytes::from_static(b"version=0")),
    }
}

fn hello(sid: i64) -> Bytes {
    let message = InitialMessage {
        protocol_version: PROTOCOL_VERSION_V1,
        sid: ServerId(sid),
        addresses: vec!["127.0.0.1:1".into()],
    };
    Writer::build(|w| message.encode(w))
}

/// Reads until one message is complete.
async fn read_one<T>(
    stream: &mut TcpStream,
    received: &mut BytesMut,
    decode: impl Fn(&[u8]) -> Option<(T, usize)>,
) -> T {
    loop {
        if let Some((message, len)) = decode(received) {
            drop(received.split_to(len));
            return message;
        }
        assert!(stream.read_buf(received).await.expect("read") > 0, "the connection ended early");
    }
}

fn unframe(received: &[u8]) -> Option<(Notification, usize)> {
    let (body, len) = try_unframe(received).expect("frame")?;
    Some((Notification::decode(body).expect("notification"), len))
}

fn initial(received: &[u8]) -> Option<(InitialMessage, usize)> {
    InitialMessage::try_decode(received).expect("initial message")
}

/// The election port of server 2 of three. The test itself listens for the other two.
struct Second {
    port: Arc<ElectionPort>,
    address: SocketAddr,
    other: TcpListener,
    third: TcpListener,
    inputs: Inputs,
}

async fn second_of_three() -> Second {
    second_with(plain_transport()).await
}

async fn second_with(transport: MemberTransport) -> Second {
    let (mine, other, third) = (
        TcpListener::bind("127.0.0.1:0").await.expect("listener"),
        TcpListener::bind("127.0.0.1:0").await.expect("listener"),
        TcpListener::bind("127.0.0.1:0").await.expect("listener"),
    );
    let (driver, inputs) = Handle::new();
    let known = Configurations::only(ensemble(&[&other, &mine, &third]));
    let members = Arc::new(Members::bare(ServerId(2)));
    members.set(known);
    let record = Arc::new(Record::new(Clock::start()));
    let port = ElectionPort::new(
        members,
        &net_config(),
        transport,
        driver,
        record,
        tokio::runtime::Handle::current(),
    );
    let address = mine.local_addr().expect("address");
    tokio::spawn(port.clone().serve(mine));
    Second { port, address, other, third, inputs }
}

#[tokio::test]
async fn a_smaller_id_that_connects_is_hung_up_on_and_dialled_back() {
    let Second { port, address, other, inputs, .. } = second_of_three().await;

    // Server 1 connects to server 2, which closes the connection and dials back with its own initial message.
    let mut dialled = TcpStream::connect(address).await.expect("connect");
    dialled.write_all(&hello(1)).await.expect("write");
    let (mut back, _) = other.accept().await.expect("dialled back");
    assert!(matches!(dialled.read(&mut [0; 1]).await, Ok(0) | Err(_)), "hung up on");
    let mut received = BytesMut::new();
    assert_eq!(read_one(&mut back, &mut received, initial).await.sid, ServerId(2));

    // Only the newest vote matters. A new connection gets the last one again.
    port.send(ServerId(1), &vote(2));
    assert_eq!(read_one(&mut back, &mut received, unframe).await.leader, ServerId(2));
    let mut frame_bytes = Vec::new();
    frame(&Writer::build(|w| vote(1).encode(w)), &mut frame_bytes);
    back.write_all(&frame_bytes).await.expect("write");
    let (heard, _inputs) = next(inputs).await;
    assert!(
        matches!(heard, Message::Input(Input::Vote { from: ServerId(1), notification }) if notification == vote(1))
    );
    drop(back);
    let mut dialled = TcpStream::connect(address).await.expect("connect");
    dialled.write_all(&hello(1)).await.expect("write");
    let (mut back, _) = other.accept().await.expect("dialled back");
    let mut received = BytesMut::new();
    read_one(&mut back, &mut received, initial).await;
    assert_eq!(read_one(&mut back, &mut received, unframe).await.leader, ServerId(2));
}

#[tokio::test]
async fn a_larger_id_keeps_the_connection_it_opened_and_our_own_id_is_ignored() {
    let Second { port, address, third, .. } = second_of_three().await;

    let mut own = TcpStream::connect(address).await.expect("connect");
    own.write_all(&hello(2)).await.expect("write");
    assert!(matches!(own.read(&mut [0; 1]).await, Ok(0) | Err(_)), "our own id");

    // A vote for 3 makes server 2 connect once and close the connection, so that 3 dials back.
    port.send(ServerId(3), &vote(2));
    let (mut dialled, _) = third.accept().await.expect("dialled");
    let mut received = BytesMut::new();
    assert_eq!(read_one(&mut dialled, &mut received, initial).await.sid, ServerId(2));
    assert!(matches!(dialled.read(&mut [0; 1]).await, Ok(0) | Err(_)), "the smaller id does not keep it");
    let mut kept = TcpStream::connect(address).await.expect("connect");
    kept.write_all(&hello(3)).await.expect("write");
    let mut received = BytesMut::new();
    assert_eq!(read_one(&mut kept, &mut received, unframe).await, vote(2), "what waited for 3 leaves now");
}

/// Fault: a vote that arrived together with the end of the login was taken for an error. On a busy machine, a member with
/// `quorum.auth.enableSasl` stayed out of its ensemble for more than half a minute.
#[tokio::test]
async fn a_vote_that_follows_a_login_at_once_is_read() {
    let users = Arc::new(Credentials([("zk".to_owned(), "secret".to_owned())].into()));
    let server = SaslLogin::Digest(Service::Quorum, zk_core::sasl::Users::new(users.clone()));
    let learner = Some(ClientLogin::Digest(Service::Quorum, users));
    let login = MemberLogin { server: server.clone(), required: true, learner };
    let Second { port, other, inputs, .. } =
        second_with(MemberTransport { login: Some(login), ..plain_transport() }).await;
    port.send(ServerId(1), &vote(2));
    let (mut dialled, _) = other.accept().await.expect("dialled");
    let mut received = BytesMut::new();
    read_one(&mut dialled, &mut received, initial).await;
    let mut exchange = server.server();
    loop {
        let packet =
            read_one(&mut dialled, &mut received, |bytes| AuthPacket::try_decode(bytes).expect("packet"));
        let (status, token) = match exchange.evaluate(&packet.await.token).expect("the right password") {
            SaslAnswer::Challenge(token) => (AuthStatus::InProgress, token),
            SaslAnswer::Done { token, .. } => (AuthStatus::Success, token),
        };
        let packet = AuthPacket { status, token: Bytes::copy_from_slice(&token) };
        let mut answer = Writer::build(|w| packet.encode(w)).to_vec();
        if status == AuthStatus::Success {
            frame(&Writer::build(|w| vote(1).encode(w)), &mut answer);
        }
        dialled.write_all(&answer).await.expect("write");
        if status == AuthStatus::Success {
            break;
        }
    }
    let (heard, _) = next(inputs).await;
    assert!(
        matches!(heard, Message::Input(Input::Vote { from: ServerId(1), notification }) if notification == vote(1))
    );
    assert_eq!(read_one(&mut dialled, &mut received, unframe).await, vote(2));
}

/// Fault: a connection that was replaced while its writer was blocked stayed open, and was still read from.
#[tokio::test]
async fn a_connection_that_is_replaced_ends_though_its_peer_does_not_read() {
    let Second { port, address, .. } = second_of_three().await;
    let mut first = TcpStream::connect(address).await.expect("connect");
    first.write_all(&hello(3)).await.expect("write");
    port.send(ServerId(3), &vote(2));
    assert!(first.read(&mut [0; 1]).await.expect("read") > 0, "it is the connection in use");
    // More than both sockets hold, and the other side does not read.
    let large = Notification { config: Some(vec![b'#'; 500_000].into()), ..vote(2) };
    for _ in 0..64 {
        port.send(ServerId(3), &large);
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
    }
    let mut second = TcpStream::connect(address).await.expect("connect");
    second.write_all(&hello(3)).await.expect("write");
    assert!(second.read(&mut [0; 1]).await.expect("read") > 0, "it has taken over");
    let mut votes = Vec::new();
    frame(&Writer::build(|w| vote(3).encode(w)), &mut votes);
    let refused = async {
        while first.write_all(&votes).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), refused).await.expect("the first connection is closed");
}

/// A configuration of server 1, standalone but for its sockets.
fn config() -> Arc<Config> {
    config_in(tempfile::tempdir().expect("directory").path(), "")
}

fn config_in(dir: &Path, settings: &str) -> Arc<Config> {
    let file = dir.join("zoo.cfg");
    std::fs::write(&file, format!("dataDir={}\n{settings}\n", dir.display())).expect("write");
    let sources = Sources { file: Some(file), ..Sources::default() };
    Arc::new(config::load(&sources).expect("valid").config)
}

type Inputs = tokio::sync::mpsc::UnboundedReceiver<Message>;

/// The next message to the driver. Panics if there is none for long.
async fn next(mut inputs: Inputs) -> (Message, Inputs) {
    let message = tokio::time::timeout(Duration::from_secs(30), inputs.recv()).await.expect("in time");
    (message.expect("a message"), inputs)
}

/// A connection to a quorum port, and the messages of that port to the driver.
async fn learner_at_a_port() -> (TcpStream, Inputs) {
    learner_at(config()).await
}

async fn learner_at(config: Arc<Config>) -> (TcpStream, Inputs) {
    let (driver, inputs) = Handle::new();
    let members = Arc::new(Members::bare(ServerId(1)));
    let here = tokio::runtime::Handle::current();
    let port = QuorumPort::new(config, plain_transport(), members, driver, (here.clone(), here));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("listener");
    let address = listener.local_addr().expect("address");
    tokio::spawn(port.serve(listener, false));
    (TcpStream::connect(address).await.expect("connect"), inputs)
}

/// Fault: a writer that waited for a peer that does not read continued to wait after its link was closed. The socket
/// stayed open, and the link kept its place among the accepted ones.
#[tokio::test]
async fn a_closed_link_ends_though_its_peer_does_not_read() {
    let (_silent, inputs) = learner_at_a_port().await;
    let (Message::LinkOpened { link, .. }, inputs) = next(inputs).await else { panic!("no link") };
    let megabyte = Bytes::from(vec![0; 1 << 20]);
    for zxid in 0..64 {
        link.push(packet(PacketType::Proposal, zxid, &megabyte));
    }
    link.flush();
    // All tasks run on this thread, so the writer takes the whole queue and blocks before the link is closed.
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    link.close();
    let mut received = next(inputs).await;
    // On a slow machine, the writer reports its progress before it blocks.
    while let (Message::Link { event: LinkEvent::Progress, .. }, inputs) = received {
        received = next(inputs).await;
    }
    let (Message::LinkEnded { reason, .. }, _) = received else { panic!("no end") };
    assert_eq!(reason, "closed");
}

/// While a step of the core holds the loop, no task runs, and the runtime does not learn that a full socket has room again.
#[tokio::test]
async fn a_repeated_ping_moves_a_blocked_queue_and_the_writer_sends_the_rest() {
    let (near, mut far) = pair().await;
    let (link, (driver, _inputs)) = (Link::new(MOST, MOST), Handle::new());
    link.attach(Stream::from(near));
    let clock = Some(vec![zk_jute::records::Id { scheme: "clock".into(), id: "1".into() }]);
    link.push(QuorumPacket { auth_info: clock, ..packet(PacketType::Ping, 1, &Bytes::new()) });
    link.push(packet(PacketType::Proposal, 2, &Bytes::from(vec![0; 4 * MOST])));
    let written = link.clone();
    tokio::spawn(async move { link_writer::run(&written, ProgressReporter::new(LinkId(1), driver)).await });
    tokio::task::yield_now().await;
    let (mut received, mut buffer, began) = (0, vec![0; 1 << 20], std::time::Instant::now());
    while received < 2 * MOST {
        assert!(began.elapsed() < Duration::from_secs(30), "only {received} bytes came");
        received += std::io::Read::read(&mut &*SockRef::from(&far), &mut buffer).unwrap_or(0);
        link.repeat_ping();
    }
    let mut rest = vec![0; 4 * MOST - received];
    tokio::time::timeout(Duration::from_secs(30), far.read_exact(&mut rest))
        .await
        .expect("in time")
        .expect("the rest");
}

/// Fault: only a whole packet was a sign of life, so one large write over a narrow link caused an election.
#[tokio::test]
async fn a_packet_that_arrives_slowly_is_reported_before_it_is_whole() {
    let (mut learner, inputs) = learner_at_a_port().await;
    let wire = Writer::build(|w| packet(PacketType::Request, 0, &Bytes::from(vec![0; 10_000])).encode(w));
    learner.write_all(&wire).await.expect("a whole packet");
    tokio::spawn(async move {
        for chunk in wire.chunks(10) {
            learner.write_all(chunk).await.expect("a chunk");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    let (_opened, inputs) = next(inputs).await;
    let (_whole, inputs) = next(inputs).await;
    assert!(matches!(next(inputs).await.0, Message::Link { event: LinkEvent::Progress, .. }));
}

/// Fault: `tcpKeepAlive` was set on accepted sockets only.
#[tokio::test]
async fn dialled_sockets_have_keep_alive_as_configured() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("listener");
    let port = listener.local_addr().expect("address").port();
    let address = HostPort { host: "127.0.0.1".to_owned(), port };
    for keep_alive in [true, false] {
        let limit = Duration::from_secs(30);
        let stream =
            member_dialer(keep_alive).connect(std::slice::from_ref(&address), limit).await.expect("connect");
        let socket = SockRef::from(stream.socket());
        assert_eq!(socket.keepalive().expect("option"), keep_alive);
    }
}

/// Fault: an address that drops packets used up all the time, and the other address of the member was never tried.
#[tokio::test]
async fn an_address_that_does_not_answer_leaves_time_for_the_next() {
    let full = TcpSocket::new_v4().expect("socket");
    full.bind("127.0.0.1:0".parse().expect("address")).expect("bind");
    let full = full.listen(1).expect("listen");
    let good = TcpListener::bind("127.0.0.1:0").await.expect("listener");
    let at = |listener: &TcpListener| HostPort {
        host: "127.0.0.1".to_owned(),
        port: listener.local_addr().expect("address").port(),
    };
    // No task accepts there, and a listener with a full queue does not answer.
    let mut queued = Vec::new();
    let fast_path = Duration::from_millis(200);
    while let Ok(stream) = member_dialer(false).connect(&[at(&full)], fast_path).await {
        queued.push(stream);
        assert!(queued.len() < 100, "the queue is never full");
    }
    let opened = member_dialer(false).connect(&[at(&full), at(&good)], Duration::from_secs(2)).await;
    assert_eq!(opened.expect("the second answers").socket().peer_addr().ok(), good.local_addr().ok());
}

/// Fault: a restarted pod won the election, and its followers could not reach it until DNS had its name.
#[tokio::test]
async fn a_member_whose_name_has_no_address_is_dialled_where_it_was_seen() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("listener");
    let local = listener.local_addr().expect("address");
    // The resolver refuses an empty label, and asks no name server.
    let (name, limit) = ([HostPort { host: "a..b".to_owned(), port: local.port() }], Duration::from_secs(5));
    member_dialer(false).connect(&name, limit).await.expect_err("no address");
    let opened = member_dialer(false)
        .connect_with_fallback(&name, Some(local.ip()), limit)
        .await
        .expect("a connection");
    assert_eq!(other_machine(opened.socket()), None, "a sidecar connects from such an address");
}

/// Fault: a cache of DNS kept the address of a drained pod, and its followers dialled that until `initLimit`.
#[tokio::test]
async fn a_member_whose_name_has_an_old_address_is_dialled_where_it_was_seen() {
    let socket = TcpSocket::new_v4().expect("socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("bind");
    let full = socket.listen(0).expect("listen");
    let old = full.local_addr().expect("address");
    let _in_backlog = TcpStream::connect(old).await.expect("the only place");
    let listener = TcpListener::bind(("127.0.0.2", old.port())).await.expect("listener");
    let new = listener.local_addr().expect("address");
    let name = [HostPort { host: "127.0.0.1".to_owned(), port: old.port() }];
    let dial = async || {
        let opened =
            member_dialer(false).connect_with_fallback(&name, Some(new.ip()), Duration::from_secs(600)).await;
        opened.expect("a connection").socket().peer_addr().expect("address")
    };
    let silent = tokio::time::timeout(Duration::from_secs(30), dial()).await;
    assert_eq!(silent.expect("no wait for the old address"), new);
    drop(full);
    assert_eq!(dial().await, new, "the old address refuses");
}

/// Fault: the first report came after 250 ms, so with a shorter `initLimit` the leader gave up every transfer before it.
#[test]
fn a_transfer_reports_progress_within_half_of_a_short_init_limit() {
    let (driver, mut inputs) = Handle::new();
    let mut progress = ProgressReporter::new(LinkId(1), driver);
    std::thread::sleep(Duration::from_millis(25));
    progress.moved();
    assert!(matches!(inputs.try_recv(), Ok(Message::Link { event: LinkEvent::Progress, .. })));
}

/// Fault: if reading the logs took longer than `initLimit`, each attempt to lead ended there, and the ensemble stayed down.
#[test]
fn logs_that_are_not_read_in_time_give_way_to_a_snapshot() {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.max_blocking_threads(1).enable_all().build().expect("a runtime");
    // The read waits for the only thread until the test ends.
    let (_release, held) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || held.recv());
    let mut config = Arc::into_inner(config()).expect("the only owner");
    config.peer.tick_ms = 10;
    let (driver, inputs) = Handle::new();
    let members = Arc::new(Members::bare(ServerId(1)));
    let runtimes = (runtime.handle().clone(), runtime.handle().clone());
    let port = QuorumPort::new(config.into(), plain_transport(), members, driver, runtimes);
    port.read_history((LinkId(1), Link::new(1, 1)), Zxid(1), Zxid(9), 1 << 20, None);
    let answer = runtime.block_on(next(inputs)).0;
    assert!(matches!(answer, Message::Link { event: LinkEvent::History(None), .. }));
}

/// Sends an ACK behind so many requests of 1 MB, numbered from 0.
fn flood(mut learner: TcpStream, requests: i64) {
    tokio::spawn(async move {
        let megabyte = |number: i64| Bytes::from(vec![number as u8; 1_000_000]);
        let requests = (0..requests).map(|number| packet(PacketType::Request, number, &megabyte(number)));
        for packet in requests.chain([packet(PacketType::Ack, 0, &Bytes::new())]) {
            learner.write_all(&Writer::build(|w| packet.encode(w))).await.expect("sent");
        }
        std::future::pending::<()>().await;
    });
}

/// The next packet for the driver, and its cost.
async fn next_packet(mut inputs: Inputs) -> ((QuorumPacket, u32), Inputs) {
    loop {
        let (message, rest) = next(inputs).await;
        inputs = rest;
        match message {
            Message::Link { event: LinkEvent::Packet(packet), cost, .. } => return ((packet, cost), inputs),
            Message::Link { event: LinkEvent::Progress, .. } => {}
            other => panic!("{other:?}"),
        }
    }
}

/// Fault: the leader stopped reading a link that was full of requests, and waited for the ACK behind them.
#[tokio::test]
async fn an_ack_overtakes_requests_beyond_the_budget_and_they_keep_their_order() {
    let dir = tempfile::tempdir().expect("directory");
    let (learner, inputs) =
        learner_at(config_in(dir.path(), "memory.limitBytes=134217728\ndisk.lowBytes=0")).await;
    let (Message::LinkOpened { link, .. }, mut inputs) = next(inputs).await else { panic!("no link") };
    flood(learner, 30);
    let mut held = Vec::new();
    loop {
        let (received, rest) = next_packet(inputs).await;
        inputs = rest;
        if received.0.kind == PacketType::Ack {
            break;
        }
        held.push(received);
    }
    assert_eq!(held.len(), 8, "twice a 32nd of the limit");
    for number in 0..30 {
        link.budget(InputPriority::Requests).release(held[number].1);
        assert_eq!(
            held[number].0,
            packet(PacketType::Request, number as i64, &vec![number as u8; 1_000_000].into())
        );
        if held.len() < 30 {
            let (received, rest) = next_packet(inputs).await;
            inputs = rest;
            held.push(received);
        }
    }
    assert_eq!(std::fs::read_dir(dir.path()).expect("listing").count(), 1, "only zoo.cfg has a name");
}
