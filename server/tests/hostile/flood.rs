//! Thousands of connections send invalid input. The server must continue to serve other clients, within its limits.

use std::fs;
use std::io::{self, Write};
use std::net::TcpStream;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use zk_jute::request::{ConnectRequest, Request, RequestHeader};
use zk_jute::{OpCode, Writer};

use crate::common::client::{Client, admin, set_request};
use crate::common::process::{Member, eventually};
use crate::mutator::{Random, mutate};

/// Connections at a time, if the system allows this process and the server so many files.
const CONNECTIONS: u64 = 10_000;
/// File descriptors that both processes need for other purposes.
const OTHER_FILES: u64 = 300;
/// Limit for the resident memory of the server for each connection, apart from its normal memory. An eighth of the
/// connections announces a megabyte. A server that reserved the announced size would need more.
const CONNECTION_KIB: usize = 16;
const SERVER_KIB: usize = 100 << 10;

/// Raises the limit of open files. Returns the number of connections that it allows. The server inherits the limit.
fn raise_limit() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let wanted = CONNECTIONS + OTHER_FILES;
    let most = limit.maximum.unwrap_or(u64::MAX);
    let raised = Rlimit { current: Some(wanted.min(most)), maximum: limit.maximum };
    if limit.current.is_some_and(|current| current < wanted) {
        setrlimit(Resource::Nofile, raised).expect("the soft limit may be raised to the hard one");
    }
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX).min(wanted);
    usize::try_from(files - OTHER_FILES).expect("small")
}

pub(crate) fn resident_kib(pid: i32) -> usize {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS");
    line.split_whitespace().next().and_then(|kib| kib.parse().ok()).expect("a number")
}

pub(crate) fn framed(payload: &[u8]) -> Vec<u8> {
    let mut frame = u32::try_from(payload.len()).expect("small").to_be_bytes().to_vec();
    frame.extend_from_slice(payload);
    frame
}

/// The first frame of a client that asks for a new session.
pub(crate) fn hello(timeout_ms: i32) -> Vec<u8> {
    let connect = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms,
        session_id: 0,
        password: vec![0; 16].into(),
        read_only: Some(false),
    };
    framed(&Writer::build(|w| connect.encode(w)))
}

/// A valid first frame, followed by invalid input.
pub(crate) fn conversation() -> Vec<u8> {
    let mut all = hello(10_000);
    for (xid, request) in [
        Request::GetData { path: "/".into(), watch: true },
        set_request("/victim", b"x"),
        Request::Multi(vec![set_request("/victim", b"y")]),
        Request::GetChildren2 { path: "/".into(), watch: true },
    ]
    .iter()
    .enumerate()
    {
        all.extend(framed(&Writer::build(|w| {
            RequestHeader { xid: xid as i32 + 1, op: request.op() as i32 }.encode(w);
            request.encode(w);
        })));
    }
    all
}

/// One of several kinds of invalid input.
fn hostile(random: &mut Random, talk: &[u8]) -> Vec<u8> {
    match random.below(8) {
        // Sends nothing, or an incomplete length.
        kind @ 0..2 => {
            let length = random.below([4, 200][kind]);
            random.bytes(length)
        }
        // Announces a frame of a megabyte and does not send it.
        2 => 0xf_fff0_u32.to_be_bytes().to_vec(),
        3 => i32::MIN.to_be_bytes().to_vec(),
        4 => b"GET /commands/stats HTTP/1.1\r\n\r\n".to_vec(),
        5 => b"mntr and more".to_vec(),
        _ => mutate(random, talk, talk),
    }
}

/// Opens a connection and sends its bytes. `None` if the server closed it before it had them all.
fn nuisance(port: u16, bytes: &[u8]) -> io::Result<Option<TcpStream>> {
    let mut stream = TcpStream::connect_timeout(&([127, 0, 0, 1], port).into(), Duration::from_secs(30))?;
    Ok(stream.write_all(bytes).is_ok().then_some(stream))
}

#[test]
#[ignore = "slow"]
fn thousands_of_hostile_connections_do_not_stop_the_service_for_others() {
    let _turn = crate::turn();
    let connections = raise_limit();
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), "maxClientCnxns=0");
    let mut client = member.start();
    client.create("/victim", b"").expect("create");
    client.create("/good", b"").expect("create");
    let (talk, mut random) = (conversation(), Random::new(7));
    assert_eq!(OpCode::GetData as i32, 4, "the talk is of known requests");
    let mut open = Vec::new();
    for number in 0..connections {
        let bytes = hostile(&mut random, &talk);
        // Every tenth connection uses the admin port, which has 64 slots.
        let port = if number % 10 == 9 && number < 600 { member.admin_port } else { member.client_port };
        open.extend(nuisance(port, &bytes).expect("the server accepts connections"));
        if number % 500 == 0 {
            client.set("/good", number.to_string().as_bytes()).expect("the good client is served");
        }
    }
    assert!(open.len() > connections / 2, "{} of {connections} stayed", open.len());
    let mut newcomer = Client::connect(member.client_port).expect("a new client is served");
    newcomer.set("/good", b"new").expect("set");
    let memory = resident_kib(member.pid());
    let bound = SERVER_KIB + CONNECTION_KIB * open.len();
    assert!(memory < bound, "{memory} KiB with {} connections, more than {bound}", open.len());
    drop(open);
    let alive =
        || admin(member.admin_port, "/commands/connections").ok()?["connections"].as_array().map(Vec::len);
    eventually("only the two are left", || {
        // These sessions must not expire meanwhile.
        client.ping().and_then(|()| newcomer.ping()).expect("both are served");
        alive().is_some_and(|count| count <= 2)
    });
    client.set("/good", b"end").expect("set");
    assert_eq!(member.terminate(), Some(0), "{}", member.log());
}
