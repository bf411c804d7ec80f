//! Numbers at the ends of their range, in every field of every message: from a member that has gone wrong, from a stranger at the
//! quorum port, from clients. No member ends because of one, and the ensemble serves as soon as they stop.

use bytes::{Bytes, BytesMut};
use zk_core::effect::Effect;
use zk_jute::election::Notification;
use zk_jute::quorum::{LearnerInfo, PacketType, QuorumPacket};
use zk_jute::records::Acl;
use zk_jute::request::{CreateRequest, Request};
use zk_jute::{OpCode, ServerId, SessionId, Writer, Zxid};

use crate::dice::Dice;
use crate::mini::World;

/// Seeds that found a fault late.
const KNOWN: [u64; 1] = [2354];

impl Dice {
    /// No honest member has such a number. Smaller ones would be lies that only a quorum can tell from the truth.
    fn long(&mut self) -> i64 {
        let largest_epoch = i64::from(i32::MAX) << 32;
        let all = [
            i64::MAX,
            i64::MAX - 1,
            i64::MIN,
            i64::MIN + 1,
            largest_epoch,
            largest_epoch - 1,
            largest_epoch | 1,
            largest_epoch | i64::from(u32::MAX - 1),
            1 << 62,
            -(1 << 32),
            -2,
        ];
        all[self.below(all.len())]
    }

    fn int(&mut self) -> i32 {
        let all = [i32::MAX, i32::MAX - 1, i32::MIN, i32::MIN + 1, -1, -2, 0];
        all[self.below(all.len())]
    }

    /// Overwrites a number somewhere in `data`.
    fn spoil(&mut self, data: &Bytes) -> Bytes {
        let mut data = BytesMut::from(&data[..]);
        let width = if self.below(2) == 0 { 4 } else { 8 };
        if data.len() >= width {
            let at = self.below(data.len() / 4) * 4;
            let at = at.min(data.len() - width);
            let long = self.long().to_be_bytes();
            let int = self.int().to_be_bytes();
            data[at..at + width].copy_from_slice(if width == 4 { &int } else { &long });
        }
        data.freeze()
    }
}

fn spoil_vote(dice: &mut Dice, notification: &mut Notification) {
    match dice.below(5) {
        0 => notification.zxid = Zxid(dice.long()),
        1 => notification.election_epoch = dice.long(),
        2 => notification.peer_epoch = dice.long(),
        3 => notification.leader = ServerId(dice.long()),
        _ => {
            notification.zxid = Zxid(dice.long());
            notification.election_epoch = dice.long();
            notification.peer_epoch = dice.long();
        }
    }
}

/// A transaction's bytes are left alone: to spoil those is to lie about the history.
fn spoil_packet(dice: &mut Dice, packet: &mut QuorumPacket) {
    let history = matches!(
        packet.kind,
        PacketType::Proposal | PacketType::Inform | PacketType::InformAndActivate | PacketType::NewLeader
    );
    match &packet.data {
        Some(data) if !history && dice.below(2) == 0 => packet.data = Some(dice.spoil(data)),
        _ => packet.zxid = Zxid(dice.long()),
    }
}

/// One message of twelve has a wrong number.
fn wrong_numbers(mut dice: Dice, liar: i64) -> impl FnMut(i64, &mut Effect) {
    move |from, effect| {
        if from != liar || dice.below(12) > 0 {
            return;
        }
        match effect {
            Effect::SendVote { notification, .. } => spoil_vote(&mut dice, notification),
            Effect::Send { packet, .. } => spoil_packet(&mut dice, packet),
            _ => {}
        }
    }
}

/// What a stranger says that knows the protocol and nothing else.
fn strange_words(dice: &mut Dice) -> Vec<QuorumPacket> {
    let kinds = [
        PacketType::FollowerInfo,
        PacketType::ObserverInfo,
        PacketType::AckEpoch,
        PacketType::Ack,
        PacketType::Ping,
        PacketType::Revalidate,
        PacketType::Request,
    ];
    let info = LearnerInfo {
        server_id: ServerId([1, 2, 3, 4, 99, dice.long()][dice.below(6)]),
        protocol_version: dice.int(),
        config_version: [0, dice.long()][dice.below(2)],
    };
    let hello = Writer::build(|writer| info.encode(writer));
    let mut said = vec![QuorumPacket {
        kind: kinds[dice.below(2)],
        zxid: Zxid(dice.long()),
        data: Some(hello),
        auth_info: None,
    }];
    for _ in 0..dice.below(4) {
        let data: Vec<u8> = (0..4).flat_map(|_| dice.long().to_be_bytes()).collect();
        let zxid = Zxid(dice.long());
        said.push(QuorumPacket {
            kind: kinds[dice.below(7)],
            zxid,
            data: Some(data.into()),
            auth_info: None,
        });
    }
    said
}

fn strange_request(dice: &mut Dice, path: &str) -> Request {
    let (path, version) = (path.into(), dice.int());
    match dice.below(6) {
        0 => Request::Delete { path, version },
        1 => Request::SetData { path, data: None, version },
        2 => Request::SetAcl { path, acl: Some(vec![Acl::open()]), version },
        3 => Request::Check { path, version },
        op => Request::Create(CreateRequest {
            op: [OpCode::Create, OpCode::CreateTtl][op - 4],
            path,
            data: None,
            acl: Some(vec![Acl::open()]),
            flags: [0, 5, 6, dice.int()][dice.below(4)],
            ttl: dice.long(),
        }),
    }
}

fn play(seed: u64) {
    let mut dice = Dice::new(seed);
    let mut world = World::new(3, 1);
    let liar = 1 + dice.below(4) as i64;
    if seed.is_multiple_of(2) {
        world.tamper = Some(Box::new(wrong_numbers(dice.clone(), liar)));
    }
    let mut held = None;
    for step in 0..40 {
        if !seed.is_multiple_of(3) && dice.below(2) == 0 {
            let to = 1 + dice.below(3) as i64;
            let words = strange_words(&mut dice);
            world.stranger(to, words);
        }
        // A leader whose disk stops gives up, and there is an election.
        if let Some(id) = held.take() {
            world.release_disk(id);
        } else if dice.below(4) == 0 {
            let id = 1 + dice.below(3) as i64;
            world.hold_disk(id);
            held = Some(id);
        }
        let id = 1 + dice.below(4) as i64;
        if world.peer_status(id).serving && held.is_none() {
            let timeout_ms = [10_000, dice.int()][dice.below(2)];
            if let Some(session) = world.try_session(id, timeout_ms) {
                let path = format!("/{}", dice.below(4));
                let request = strange_request(&mut dice, &path);
                world.ask(id, session, dice.int(), &request);
                world.touch(id, session, dice.int());
            }
        }
        world.run_ms(100 + 37 * (step % 9));
    }
    if let Some(id) = held {
        world.release_disk(id);
    }
    world.tamper = None;
    // A member that looks for a leader repeats its question after a minute at the latest.
    world.run_ms(65_000);
    for id in 1..=4 {
        assert_eq!(world.halted(id), None, "member {id}");
        let peer_status = world.peer_status(id);
        assert!(peer_status.serving, "member {id} does not serve: {peer_status:?}");
        let session = world.create_session(id);
        assert_eq!(world.create(id, session, 1, &format!("/after-{id}")), 0, "member {id}");
    }
    world.run_ms(1_000);
    for id in 2..=4 {
        assert_eq!(world.digest(id), world.digest(1), "member {id} differs from 1");
    }
}

#[test]
fn no_number_ends_a_member_or_keeps_an_ensemble_from_serving() {
    play_all((0..3).chain(KNOWN));
}

#[test]
#[ignore = "slow"]
fn no_number_of_further_seeds_does_so() {
    play_all(3..200);
}

fn play_all(seeds: impl Iterator<Item = u64>) {
    let failed: Vec<u64> = seeds
        .filter(|seed| {
            let result = std::panic::catch_unwind(|| play(*seed));
            if result.is_err() {
                eprintln!("that was seed {seed}");
            }
            result.is_err()
        })
        .collect();
    assert_eq!(failed, [0_u64; 0], "seeds that failed");
}

/// The fault as it was found: a stranger answers a leader that collects epochs, and all go on in an epoch whose zxids are negative.
#[test]
fn the_largest_epoch_at_the_quorum_port_is_not_believed() {
    let mut world = World::new(3, 0);
    let info = LearnerInfo { server_id: ServerId(1), protocol_version: 0x10000, config_version: 0 };
    let data = Writer::build(|writer| info.encode(writer));
    let largest = Zxid(i64::from(i32::MAX) << 32);
    let hello =
        QuorumPacket { kind: PacketType::FollowerInfo, zxid: largest, data: Some(data), auth_info: None };
    for _ in 0..2_000 {
        for id in 1..=3 {
            world.stranger(id, vec![hello.clone()]);
        }
        world.run_ms(1);
    }
    world.run_ms(5_000);
    let session: SessionId = world.create_session(2);
    assert_eq!(world.create(2, session, 1, "/a"), 0);
    assert!(
        world.peer_status(1).accepted_epoch
            < world.peer_status(1).zxid_applied.epoch().next().expect("a next one")
    );
}
