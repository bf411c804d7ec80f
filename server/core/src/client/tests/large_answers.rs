//! The memory of answers that do not share their bytes with the tree.

use allocation_counter::measure;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use zk_jute::keeper::KeeperRequest;
use zk_jute::records::Id;

use super::*;
use crate::client::CloseReason;
use crate::tree::ReadCost;

const NODES: usize = 4_000;
const LIMIT: usize = 2 << 20;
const OUTPUT: usize = 32 << 10;

fn path(number: usize) -> Arc<str> {
    format!("/d/{number:0100}").into()
}

fn member() -> Rig {
    let mut rig = Rig::connected_with(|config| config.output_max = OUTPUT);
    rig.shared.set_extensions(crate::shared::Extensions::Announced);
    rig.create("/d");
    for path in (0..NODES).map(path) {
        let acl = vec![Acl::open()];
        rig.apply(
            OpCode::Create,
            Txn::Create { path, data: None, acl, ephemeral: true, parent_cversion: -1 },
        );
    }
    let entry = |number: usize| Acl { perms: 1, id: Id { scheme: "digest".into(), id: path(number) } };
    let acl = [Acl::open()].into_iter().chain((0..NODES).map(entry)).collect();
    rig.apply(OpCode::SetAcl, Txn::SetAcl { path: "/".into(), acl, version: 1 });
    rig
}

/// Each kind, with the operation under which the connection knows it.
fn large_reads() -> Vec<(Request, OpCode)> {
    let list = || Request::Keeper(KeeperRequest::ListRecursive { path: "/d".into(), limit: u32::MAX >> 1 });
    let gone = (0..NODES).map(|number| format!("/{number}").into()).collect();
    vec![
        (Request::MultiRead(vec![get("/d", false); NODES]), OpCode::MultiRead),
        (Request::MultiRead(vec![get("/d", true); NODES]), OpCode::KeeperMultiRead),
        (Request::MultiRead(vec![list(); 3]), OpCode::KeeperMultiRead),
        (list(), OpCode::ListRecursive),
        (Request::GetEphemerals { prefix: "/".into() }, OpCode::GetEphemerals),
        (Request::GetAcl { path: "/".into() }, OpCode::GetAcl),
        (
            Request::SetWatches { relative_zxid: 0, data: gone, exist: Vec::new(), child: Vec::new() },
            OpCode::SetWatches,
        ),
    ]
}

/// A connection whose request is in its input.
fn asking(member: &Rig, (request, op): &(Request, OpCode)) -> Rig {
    let mut rig = member.beside();
    if op.is_keepers() {
        rig.conn.wire.switch_to_keeper();
    }
    let packet = Writer::build(|w| {
        RequestHeader { xid: 1, op: request.op() as i32 }.encode(w);
        request.encode(w);
    });
    rig.input.extend_from_slice(&Writer::build(|w| w.buffer(Some(&packet))));
    rig
}

#[test]
fn no_read_takes_more_than_it_has_reserved() {
    let (member, rules) = (member(), Rules::default());
    for read in large_reads() {
        let body = Writer::build(|w| read.0.encode(w));
        let reserved = ReadCost::of(
            &member.shared.tree.read(),
            &member.shared,
            &rules,
            (SESSION, read.1, &body),
            rules.atomic_nodes(),
        )
        .own;
        let mut rig = asking(&member, &read);
        let peak = measure(|| rig.drive()).bytes_max as usize;
        assert!(
            !rig.conn.output().is_empty() && peak <= reserved + 2 * OUTPUT,
            "{:?}: {peak} of {reserved}",
            read.1
        );
    }
}

/// Fault: each connection built its answer before anything was counted, and then clients that did read were disconnected.
#[test]
fn any_mix_of_large_reads_stays_within_the_limit_and_each_client_that_reads_is_answered() {
    let (member, reads) = (member(), large_reads());
    member.shared.backlog.set_limit(LIMIT);
    for seed in 0..12 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // The first seeds have one kind each.
        let kinds = reads.get(seed as usize).map_or(&reads[..], std::slice::from_ref);
        let mut clients: Vec<_> = (0..40)
            .map(|_| (asking(&member, kinds.choose(&mut rng).unwrap()), rng.random_bool(0.7)))
            .collect();
        let peak = measure(|| {
            for _ in 0..1_500 {
                clients.iter_mut().for_each(|(rig, reads)| time_slice(rig, *reads));
                clients.retain(|(rig, reads)| {
                    let closing = rig.conn.closing();
                    assert!(closing.is_none() || !reads, "seed {seed}: {closing:?}");
                    assert!(
                        matches!(closing, None | Some(CloseReason::HoldsMemory | CloseReason::Idle(_))),
                        "{closing:?}"
                    );
                    closing.is_none()
                        && (rig.conn.outstanding().requests > 0
                            || rig.conn.output_full()
                            || !rig.conn.output().is_empty())
                });
            }
        });
        assert!(peak.bytes_max as usize <= 3 * LIMIT, "seed {seed}: {}", peak.bytes_max);
        assert!(clients.iter().all(|(_, reads)| !reads), "seed {seed}: a client that reads still waits");
    }
}

#[test]
fn a_slow_client_keeps_its_reservation_while_no_other_waits() {
    let member = member();
    member.shared.backlog.set_limit(LIMIT);
    let mut rig = asking(&member, &large_reads()[0]);
    (0..40).for_each(|_| time_slice(&mut rig, false));
    assert!(rig.conn.output_full() && rig.conn.closing().is_none(), "{:?}", rig.conn.closing());
}

/// 50 ms of one connection.
fn time_slice(rig: &mut Rig, reads: bool) {
    rig.now.mono = rig.now.mono.plus_ms(50);
    rig.conn.on_tick(rig.now);
    // The socket takes the first bytes of an answer at once, which is no sign of life.
    if reads && rig.conn.output_full() {
        rig.conn.on_progress(rig.now);
    }
    rig.drive();
    // 5 Mbit/s, however small the output is.
    let mut taken = 0;
    while reads && taken < OUTPUT && !rig.conn.output().is_empty() {
        taken += rig.output().len();
        rig.drive();
    }
}
