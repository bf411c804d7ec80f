//! Sends damaged conversations to every port of a running ensemble. A panic would end the process, so the test only
//! checks that all members still run and that no acknowledged write is lost.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use zk_jute::keeper::Xids;

use crate::common::client::Client;
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::eventually;
use crate::flood::conversation;
use crate::mutator::{Random, mutate};
use crate::targets::{corpus, hex, keeper_requests, number, upstream_records};

/// Conversations with each port, unless `ZK_FUZZ_ROUNDS` is set: a hundredth of the rounds in memory.
const ROUNDS: usize = 20_000;
/// The server must close a connection within this time after the client has sent everything.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

/// Sends everything, closes its sending side, and reads the answer to its end.
fn talk(port: u16, bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(ANSWER_LIMIT))?;
    let mut answer = Vec::new();
    // The server may close the connection before it has everything.
    let said = stream.write_all(bytes).and_then(|()| stream.shutdown(Shutdown::Write));
    match said.and_then(|()| stream.read_to_end(&mut answer)) {
        Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            Err(error)
        }
        _ => Ok(answer),
    }
}

/// Runs conversations with one port. `check` gets each answer.
fn batter(target: &str, port: u16, mut seeds: Vec<Vec<u8>>, check: impl Fn(&[u8]) -> bool) {
    seeds.extend(corpus(target));
    let mut random = Random::new(number("ZK_FUZZ_SEED", 1) as u64);
    for round in 0..number("ZK_FUZZ_ROUNDS", ROUNDS) / 100 {
        let seed = &seeds[random.below(seeds.len())];
        let other = &seeds[random.below(seeds.len())];
        let input = if round < seeds.len() { seeds[round].clone() } else { mutate(&mut random, seed, other) };
        let answer = talk(port, &input);
        let answer =
            answer.unwrap_or_else(|error| panic!("{target}, round {round}: {error}: {}", hex(&input)));
        assert!(check(&answer), "{target}, round {round}: {} is answered with {}", hex(&input), hex(&answer));
    }
}

/// A handshake and [`keeper_requests`].
fn in_keeper_dialect(xids: Xids) -> Vec<u8> {
    let hello =
        [&45_i32.to_be_bytes()[..], &xids.version().to_be_bytes(), &vec![0; xids.uncounted() + 8]].concat();
    let rest = [&4_000_i32.to_be_bytes()[..], &[0; 8], &16_i32.to_be_bytes(), &[0; 17]].concat();
    let framed = |request: Vec<u8>| {
        [&((request.len() + xids.extra()) as u32).to_be_bytes()[..], &vec![1; xids.extra()], &request]
            .concat()
    };
    [hello, rest].into_iter().chain(keeper_requests().into_iter().map(framed)).flatten().collect()
}

/// Checks an answer of the admin port, which may be empty if the request is not HTTP.
fn is_http(answer: &[u8]) -> bool {
    let status = answer.strip_prefix(b"HTTP/1.1 ").or_else(|| answer.strip_prefix(b"HTTP/1.0 "));
    answer.is_empty() || status.is_some_and(|rest| !rest.starts_with(b"500"))
}

#[test]
fn damaged_conversations_with_every_port_end_and_harm_no_member() {
    let _turn = crate::turn();
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    let leader = ensemble.leader();
    let member = &ensemble.members[leader];
    let mut client = member.client();
    client.create("/kept", b"before").expect("create");
    let [quorum, election] = member.own_ports();
    let records = || upstream_records().into_iter().map(|(_, bytes)| bytes).collect::<Vec<_>>();
    batter("words", member.client_port, Vec::new(), |_| true);
    batter("sessions", member.client_port, vec![conversation()], |_| true);
    batter("sessions", member.client_port, [Xids::Narrow, Xids::Wide].map(in_keeper_dialect).into(), |_| {
        true
    });
    batter("http", member.admin_port, Vec::new(), is_http);
    client.set("/kept", b"after").expect("the leader has heard nothing from members yet, and still leads");
    batter("elections", election, records(), |_| true);
    // A message of a newer epoch, even from a false member, ends the role of the leader, as the protocol requires.
    batter("learners", quorum, records(), |_| true);
    eventually("all take part again", || ensemble.members.iter().all(is_synced));
    for member in &mut ensemble.members {
        assert!(member.is_running(), "a member ended:\n{}", member.log());
        let mut client = Client::connect(member.client_port).expect("it serves");
        client.sync("/kept").expect("sync");
        assert_eq!(client.get("/kept").expect("get"), b"after");
    }
}
