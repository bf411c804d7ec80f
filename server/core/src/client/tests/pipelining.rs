//! Reads between writes, and reads that take the quick way.

use zk_jute::ErrorCode;

use super::*;
use crate::client::CloseReason;
use crate::input::ClientRequest;

/// The writes that went to the core.
fn at_the_core(rig: &mut Rig) -> Vec<ClientRequest> {
    let write = |command| if let ClientCommand::Request(write) = command { Some(write) } else { None };
    rig.commands().into_iter().filter_map(write).collect()
}

/// The xid of each write, with the number of reads that it carries.
fn carrying(writes: &[ClientRequest]) -> Vec<(i32, usize)> {
    writes.iter().map(|write| (write.xid, write.reads.len())).collect()
}

fn sent(requests: &[Request]) -> (Rig, Vec<ClientRequest>) {
    let mut rig = Rig::connected();
    rig.create("/large");
    rig.apply(
        OpCode::SetData,
        Txn::SetData { path: "/large".into(), data: Some(vec![0; 5000].into()), version: 1 },
    );
    (1..).zip(requests).for_each(|(xid, request)| rig.send(xid, request));
    let writes = at_the_core(&mut rig);
    (rig, writes)
}

fn list(path: &str) -> Request {
    Request::GetChildren { path: path.into(), watch: false }
}

#[test]
fn each_kind_of_read_goes_with_the_next_write_and_is_answered_in_order() {
    let login = Request::Auth { kind: 0, scheme: "digest".into(), auth: "u:p".into() };
    let count = Request::GetAllChildrenNumber { path: "/".into() };
    let reads = [get("/large", true), list("/"), Request::MultiRead(vec![list("/")]), count, Request::WhoAmI];
    let (mut rig, writes) =
        sent(&[&[set("/a")], &reads[..], &[Request::Ping, login, set("/a"), list("/")]].concat());
    assert_eq!(carrying(&writes), [(1, 0), (9, 5)]);

    rig.reply(1, ErrorCode::NoNode as i32, Response::Empty);
    assert_eq!(rig.xids(), [1]);

    rig.reply(9, ErrorCode::NoNode as i32, Response::Empty);
    assert_eq!(rig.xids(), [2, 3, 4, 5, 6, -2, 8, 9, 10]);
}

#[test]
fn a_request_without_a_transaction_carries_no_read_and_starts_none() {
    let (sync, read) = (Request::Sync { path: "/".into() }, get("/a", false));
    for requests in [
        vec![sync.clone(), read.clone(), set("/a")],
        vec![set("/a"), read.clone(), sync],
        vec![set("/a"), read, Request::CloseSession],
    ] {
        let (mut rig, writes) = sent(&requests);
        assert_eq!(carrying(&writes), [(1, 0)], "{requests:?}");
        rig.reply(1, ErrorCode::NoNode as i32, Response::Empty);
        assert_eq!(carrying(&at_the_core(&mut rig)), [(3, 0)], "{requests:?}");
    }
}

#[test]
fn a_long_read_sees_the_tree_of_its_start() {
    let count = Request::GetAllChildrenNumber { path: "/large".into() };
    let (mut rig, writes) = sent(&[set("/a"), count, set("/a")]);
    (0..3000).for_each(|number| _ = rig.create(&format!("/large/{number}")));
    rig.reply(1, ErrorCode::NoNode as i32, Response::Empty);

    rig.start_reads(writes[1].xid);
    rig.create("/large/later");
    rig.reply(3, ErrorCode::NoNode as i32, Response::Empty);

    let packets = rig.packets();
    assert!(
        matches!(&packets[..], [_, Packet::Reply { xid: 2, body, .. }, _] if body[..] == 3000_i32.to_be_bytes()),
        "{packets:?}"
    );
}

#[test]
fn a_closed_connection_gets_no_watch() {
    let (mut rig, writes) = sent(&[set("/a"), get("/large", true), set("/a")]);
    rig.conn.close(CloseReason::ByServer);

    rig.start_reads(writes[1].xid);

    assert!(rig.shared.watches.lock().is_empty());
}

#[test]
fn a_read_has_the_same_answer_with_and_without_a_write_before_it() {
    let (mut rig, _) = sent(&[]);
    rig.create("/a");
    rig.create("/null");
    rig.set("/null");
    rig.create("/closed");
    let acl = vec![Acl { perms: 0, ..Acl::open() }];
    rig.apply(OpCode::SetAcl, Txn::SetAcl { path: "/closed".into(), acl, version: 1 });
    for path in ["/a", "/null", "/large", "/closed", "/none", "", "/", "a", "/a/", "/\0", "/zookeeper/config"]
    {
        for read in [get(path, false), Request::Exists { path: path.into(), watch: false }] {
            rig.send(1, &read);
            let quick = rig.packets();
            rig.send(2, &set("/a"));
            rig.send(1, &read);
            rig.reply(2, ErrorCode::NoNode as i32, Response::Empty);
            assert_eq!(quick, rig.packets()[1..], "{read:?}");
        }
    }
}

#[test]
fn the_carried_reads_are_bounded_and_none_is_carried_while_memory_is_short() {
    let carried = |backlog_limit| {
        let mut rig = Rig::connected();
        rig.shared.backlog.set_limit(backlog_limit);
        (1..=900).for_each(|xid| rig.send(xid, &if xid % 2 == 1 { set("/a") } else { list("/") }));
        at_the_core(&mut rig).iter().map(|write| write.reads.len()).sum::<usize>()
    };

    assert_eq!((carried(1 << 30), carried(1 << 20)), (256, 34));
}

/// Fault: the core copied the data for each read, and the inbox closed the connection for those bytes.
#[test]
fn large_answers_to_carried_reads_are_sent_in_chunks() {
    let mut rig = Rig::connected_with(|config| config.output_max = 1000);
    rig.shared.backlog.set_limit(4 << 20);
    rig.create("/a");
    (1..=129).for_each(|xid| rig.send(xid, &if xid % 2 == 1 { set("/a") } else { get("/a", false) }));
    rig.apply(
        OpCode::SetData,
        Txn::SetData { path: "/a".into(), data: Some(vec![7; 100_000].into()), version: 1 },
    );
    for write in at_the_core(&mut rig) {
        rig.reply(write.xid, 0, Response::Empty);
    }

    let mut output = Vec::new();
    while !rig.conn.output().is_empty() {
        assert!(rig.conn.output().len() < 2000);
        output.extend_from_slice(rig.conn.output());
        rig.conn.consume_output(rig.conn.output().len());
        rig.drive();
    }
    let packets = parse_packets(&output);
    assert_eq!((packets.len(), rig.conn.closing()), (129, None));
    assert!(matches!(&packets[127], Packet::Reply { xid: 128, body, .. } if body.len() > 100_000));
}

#[test]
fn reads_that_come_together_get_the_answers_of_single_ones() {
    let mut rig = Rig::connected();
    let mut paths = vec!["/large".to_owned(), "/small".to_owned(), "/small/a".to_owned()];
    paths.extend((0..3_000).map(|number| format!("/large/{number}")));
    paths.iter().for_each(|path| _ = rig.create(path));
    paths.extend(["", "/", "/none", "/none/a", "/large/none", "/large/1/a"].map(str::to_owned));
    paths.sort_by_key(|path| crc32fast::hash(path.as_bytes()));
    let mut answers = [Vec::new(), Vec::new()];
    for (answers, together) in answers.iter_mut().zip([1, 50]) {
        for paths in paths.chunks(together) {
            for path in paths {
                let payload = Writer::build(|w| {
                    RequestHeader { xid: 1, op: OpCode::GetData as i32 }.encode(w);
                    get(path, false).encode(w);
                });
                rig.input.extend_from_slice(&Writer::build(|w| w.buffer(Some(&payload))));
            }
            rig.drive();
            answers.extend(rig.packets());
        }
    }
    assert!(answers[0].len() == paths.len() && answers[0] == answers[1]);
}
