//! A leader without other members: the tests send the packets of its learners (upstream `Leader`, `LearnerHandler`).

use bytes::Bytes;
use zk_jute::quorum::{LEARNER_PROTOCOL_VERSION, LearnerInfo, PacketType, QuorumPacket};
use zk_jute::{Epoch, ErrorCode, ServerId, Writer, Zxid};

use super::{Leader, LeaderPhase};
use crate::Shared;
use crate::config::reconfig::ReconfigRequest;
use crate::config::{Configurations, EpochSpan, Membership, MemoryBudget, PeerConfig, Rules, Timing};
use crate::effect::{Effect, Observation};
use crate::election::{Round, Vote};
use crate::input::{ClientCommand, ConnId, LinkEvent, LinkId};
use crate::intake::IntakeLimits;
use crate::time::{Instant, Now};
use crate::zab::additions::REQUIRES_MORE;
use crate::zab::io_stream::{CompletedIo, IoKind};
use crate::zab::learner_handler::HandlerState;
use crate::zab::member::{Ctx, MemberState, RoleResult};
use crate::zab::packets::{bare, with_data};

const E1: Epoch = Epoch::new(1);

struct Harness {
    member: MemberState,
    out: Vec<Effect>,
    leader: Leader,
}

fn config(voters: i64) -> PeerConfig {
    let servers: String = (1..=voters).map(|id| format!("server.{id}=h{id}:2888:3888\n")).collect();
    PeerConfig {
        ensemble_ids: Vec::new(),
        my_id: ServerId(voters),
        membership: Some(Configurations::only(Membership::parse(&servers).expect("valid"))),
        tick_ms: 200,
        init_limit: 10,
        sync_limit: 5,
        timing: Timing::of(200, 5),
        commit_log_count: 500,
        log_sync_factor: 0.33,
        sync_limits: crate::config::SyncLimits::default(),
        snap_count: 100_000,
        snap_size_limit: 1 << 32,
        snapshots_by_cost: false,
        election_min_ms: 200,
        election_max_ms: 60_000,
        election_finalize_ms: 200,
        epoch_wait_ms: None,
        leader_serves: true,
        hold_connections: true,
        observer_master: false,
        on_unusable: crate::config::OnUnusable::Exit,
        epoch_span: EpochSpan::default(),
        memory: MemoryBudget::default(),
        intake: IntakeLimits::default(),
        seed: 1,
        rules: Rules::default(),
    }
}

const fn now() -> Now {
    Now { mono: Instant(0), wall_ms: 0 }
}

impl Harness {
    fn open(voters: i64) -> Self {
        let mut harness = Self::synchronizing(voters);
        if voters > 1 {
            harness.says(1, bare(PacketType::Ack, Zxid::new(E1, 0))).expect("leads on");
        }
        assert_eq!(harness.leader.phase, LeaderPhase::Broadcast);
        harness
    }

    /// The epoch is entered, and server 1 is being brought up to date.
    fn synchronizing(voters: i64) -> Self {
        let mut harness = Self::elected(voters);
        if voters > 1 {
            harness.introduce(1);
        }
        harness.durable(&IoKind::AcceptedEpoch(E1)).expect("leads on");
        if voters > 1 {
            harness.agree(1);
        }
        harness.durable(&IoKind::CurrentEpoch(E1)).expect("leads on");
        harness
    }

    fn elected(voters: i64) -> Self {
        let mut member = MemberState::new(config(voters), Shared::new(), Instant(0));
        let mut out = Vec::new();
        let vote = Vote {
            leader: ServerId(voters),
            zxid: Zxid::ZERO,
            peer_epoch: 0,
            round: Round::from_wire(1),
            state: zk_jute::election::PeerState::Leading,
            version: 2,
        };
        let mut ctx = Ctx { member: &mut member, now: now(), out: &mut out };
        let leader = Leader::start(&mut ctx, vote).expect("an epoch");
        Self { member, out, leader }
    }

    fn at_ms(&mut self, ms: u64, action: impl FnOnce(&mut Leader, &mut Ctx<'_>) -> RoleResult) -> RoleResult {
        let now = Now { mono: Instant(0).plus_ms(ms), wall_ms: 0 };
        action(&mut self.leader, &mut Ctx { member: &mut self.member, now, out: &mut self.out })
    }

    fn with(&mut self, action: impl FnOnce(&mut Leader, &mut Ctx<'_>) -> RoleResult) -> RoleResult {
        self.member.step_left = self.member.config.rules.step_nodes;
        let mut ctx = Ctx { member: &mut self.member, now: now(), out: &mut self.out };
        action(&mut self.leader, &mut ctx)
    }

    /// An operation is durable, and the leader is told.
    fn durable(&mut self, kind: &IoKind) -> RoleResult {
        let done = CompletedIo { kind: kind.clone(), current: true };
        let mut ctx = Ctx { member: &mut self.member, now: now(), out: &mut self.out };
        ctx.advance(&done);
        self.completed(kind)
    }

    fn completed(&mut self, kind: &IoKind) -> RoleResult {
        self.with(|leader, ctx| leader.completed(ctx, kind))
    }

    fn says(&mut self, link: u64, packet: QuorumPacket) -> RoleResult {
        self.with(|leader, ctx| leader.link(ctx, LinkId(link), LinkEvent::Packet(packet)))
    }

    fn introduce(&mut self, sid: u64) {
        self.introduce_with(sid, Epoch::ZERO).expect("leads on");
    }

    fn introduce_with(&mut self, sid: u64, accepted: Epoch) -> RoleResult {
        self.introduce_on(sid, sid, Zxid::new(accepted, 0))
    }

    fn introduce_on(&mut self, link: u64, sid: u64, accepted: Zxid) -> RoleResult {
        self.with(|leader, ctx| leader.link(ctx, LinkId(link), LinkEvent::Accepted))?;
        let info = LearnerInfo {
            server_id: ServerId(sid.cast_signed()),
            protocol_version: LEARNER_PROTOCOL_VERSION,
            config_version: 0,
        };
        let data = Writer::build(|writer| info.encode(writer));
        self.says(link, with_data(PacketType::FollowerInfo, accepted, data))
    }

    fn agree(&mut self, sid: u64) {
        let data = Bytes::from_static(&[0; 4]);
        self.says(sid, with_data(PacketType::AckEpoch, Zxid::ZERO, data)).expect("leads on");
    }

    fn propose(&mut self) -> Zxid {
        let command = ClientCommand::CreateSession { timeout_ms: 10_000 };
        self.with(|leader, ctx| leader.client(ctx, ConnId(1), command)).expect("leads on");
        self.member.journal.appended()
    }

    fn logged(&mut self, zxid: Zxid) -> RoleResult {
        self.member.journal.logged(zxid);
        self.completed(&IoKind::Append(zxid))
    }

    fn with_successor(&mut self, wanted: Option<ServerId>) -> Result<ServerId, String> {
        let ctx = Ctx { member: &mut self.member, now: now(), out: &mut self.out };
        self.leader.successor(&ctx, wanted)
    }

    /// Proposals sent since the effects were cleared.
    fn proposals(&self) -> Vec<(LinkId, Zxid)> {
        let proposal = |effect: &Effect| match effect {
            Effect::Send { link, packet } if packet.kind == PacketType::Proposal => {
                Some((*link, packet.zxid))
            }
            _ => None,
        };
        self.out.iter().filter_map(proposal).collect()
    }

    fn state(&self, link: u64) -> Option<HandlerState> {
        self.leader.handlers.get(&LinkId(link)).map(|handler| handler.state)
    }
}

/// Fault: a follower that a quorum needed got a large snapshot, and the leader gave up after initLimit (2 s here), for ever.
#[test]
fn a_leader_waits_for_a_snapshot_as_long_as_it_moves_and_as_long_again() {
    let mut harness = Harness::synchronizing(3);
    for second in 1..=10 {
        let ms = second * 1_000;
        harness.at_ms(ms, |leader, ctx| leader.link(ctx, LinkId(1), LinkEvent::Progress)).expect("it moves");
        harness.at_ms(ms, Leader::tick).expect("it waits");
    }
    harness.at_ms(20_000, Leader::tick).expect("the follower writes it down");
    let left = harness.at_ms(22_000, Leader::tick).expect_err("nothing moves");
    assert_eq!(left.why, "no quorum in Synchronization within initLimit");
}

/// Fault: the voters that were in sync heard nothing while their leader sent a snapshot, and left after initLimit.
#[test]
fn only_synchronized_learners_get_pings_and_only_while_the_leader_waits_for_a_snapshot() {
    let mut harness = Harness::synchronizing(3);
    harness.introduce(4);
    harness.agree(4);
    harness.says(4, bare(PacketType::Ack, Zxid::new(E1, 0))).expect("4 is no voter, so the leader waits");
    harness.introduce(2);
    harness.out.clear();
    harness.at_ms(500, Leader::tick).expect("it waits");
    assert!(harness.out.is_empty(), "without a transfer, the limit of the learners applies");

    harness.at_ms(1_000, |leader, ctx| leader.link(ctx, LinkId(1), LinkEvent::Progress)).expect("it moves");
    let mut pings = Vec::new();
    let end_ms = loop {
        let ms = harness.leader.next_deadline().expect("a deadline").ms_since(Instant(0));
        if harness.at_ms(ms, Leader::tick).is_err() {
            break ms;
        }
        pings.extend(harness.out.drain(..).map(|effect| match effect {
            Effect::Send { link: LinkId(4), packet } if packet.kind == PacketType::Ping => ms,
            other => panic!("{other:?}"),
        }));
    };
    assert_eq!(end_ms, 4_000, "initLimit after the last progress, and the time of the transfer");
    assert_eq!(pings, (1_100..4_000).step_by(100).collect::<Vec<_>>());
}

/// Near the end of its counter a leader left at once, and what was proposed and not committed was never answered.
#[test]
fn a_leader_near_the_end_of_its_zxids_commits_what_is_proposed_before_it_leaves() {
    let mut harness = Harness::open(1);
    let near = Zxid::new(E1, u32::MAX - 0x2_0000);
    harness.member.journal.skip_to(near);
    harness.leader.primary.as_mut().expect("established").skip_to(near);
    let first = harness.propose();
    let second = harness.propose();
    assert_eq!(harness.logged(first), Ok(()), "one is not committed yet");
    assert!(harness.leader.is_resigning());
    let left = harness.logged(second).expect_err("settled");
    assert_eq!((left.why.as_str(), harness.member.journal.applied()), ("resigned", second));
}

/// Followers of 3.8 may acknowledge a proposal before NEWLEADER, and were dropped for it.
#[test]
fn an_early_acknowledgement_of_a_proposal_counts_once_the_follower_is_synced() {
    let mut harness = Harness::open(3);
    harness.introduce(2);
    harness.agree(2);
    assert_eq!(harness.state(2), Some(HandlerState::Syncing));
    let zxid = harness.propose();
    harness.logged(zxid).expect("leads on");
    harness.says(2, bare(PacketType::Ack, zxid)).expect("leads on");
    assert_eq!(harness.state(2), Some(HandlerState::Syncing), "neither dropped nor synced");
    assert!(harness.member.journal.committed() < zxid, "its history is not known to be durable");
    harness.says(2, bare(PacketType::Ack, Zxid::new(E1, 0))).expect("leads on");
    assert_eq!(harness.state(2), Some(HandlerState::Serving));
    assert_eq!(harness.member.journal.committed(), zxid);
}

/// Fault: two of three lost their data, began anew and took writes. When the third came back with its old data the leader left,
/// the third won, and the writes were gone (upstream `QuorumZxidSyncTest.testBehindLeader`).
#[test]
fn a_voter_with_a_newer_history_does_not_end_a_leader_and_one_with_only_a_newer_accepted_epoch_does() {
    let mut harness = Harness::open(3);
    harness.leader.history_epochs.insert(ServerId(2), 7);
    harness.introduce_with(2, Epoch::new(7)).expect("leads on");
    assert_eq!(harness.state(2), None, "it is sent away");
    harness.leader.history_epochs.insert(ServerId(2), 1);
    let left = harness.introduce_with(2, Epoch::new(7)).expect_err("one more election");
    assert_eq!(left.why, "voter 2 has accepted epoch 7, newer than ours");
}

/// Fault: the refusal of an impossible epoch named server 0, and the link of the real member was closed first.
#[test]
fn a_learner_that_is_refused_is_named_and_the_real_member_keeps_its_link() {
    let mut harness = Harness::open(3);
    harness.introduce(2);
    harness.introduce_on(9, 2, Zxid(i64::MAX)).expect("leads on");
    let fault = harness.out.iter().find_map(|effect| match effect {
        Effect::Observe(Observation::LinkFault { peer, .. }) => Some(*peer),
        _ => None,
    });
    assert_eq!(fault, Some(ServerId(2)));
    assert!(harness.state(2).is_some(), "the real member");
}

/// A leader that resigned could be elected again at once, and a follower with a higher id before the one that was meant.
#[test]
fn the_successor_alone_gets_one_more_transaction_before_the_leader_leaves() {
    let mut harness = Harness::open(3);
    harness.introduce(2);
    harness.agree(2);
    harness.says(2, bare(PacketType::Ack, Zxid::new(E1, 0))).expect("leads on");
    let zxid = harness.propose();
    harness.logged(zxid).expect("leads on");
    harness.says(2, bare(PacketType::Ack, zxid)).expect("leads on");
    let successor = harness.with_successor(Some(ServerId(1)));
    assert_eq!(successor, Ok(ServerId(1)));
    assert!(harness.with_successor(Some(ServerId(9))).is_err_and(|why| why.contains("no synced voter")));
    harness.out.clear();
    harness.with(|leader, ctx| leader.resign(ctx, Some(ServerId(1)))).expect("1 has not acknowledged yet");
    assert_eq!(harness.proposals(), [], "nothing before it has everything");
    harness.says(1, bare(PacketType::Ack, zxid)).expect("leads until the last transaction is acknowledged");
    let extra = Zxid(zxid.0 + 1);
    assert_eq!(harness.proposals(), [(LinkId(1), extra)]);
    assert_eq!(harness.member.journal.appended(), zxid, "not logged here");
    let left = harness.says(1, bare(PacketType::Ack, extra)).expect_err("handed over");
    assert_eq!(left.why, "resigned in favour of server 1");
}

/// Fault (seed 519632): a follower that the last change had made an observer was counted on for the next change, came back as
/// an observer, and nothing was ever committed again.
#[test]
fn who_is_an_observer_now_is_not_counted_on_to_acknowledge_the_next_change() {
    let mut harness = Harness::open(3);
    let change = ReconfigRequest {
        joining: Some("server.1=h1:2888:3888;2181"),
        leaving: None,
        new_members: None,
        version: -1,
    };
    let text = "server.1=h1:2888:3888:observer;2181\nserver.2=h2:2888:3888;2181\nserver.3=h3:2888:3888;2181\nversion=100000001";
    let members = Configurations::only(Membership::parse(text).expect("valid"));
    harness.member.set_members(members, &mut harness.out);
    let mut ctx = Ctx { member: &mut harness.member, now: now(), out: &mut harness.out };
    let refusal = harness.leader.reconfigure(&mut ctx, &change).expect("leads on").expect_err("refused");
    assert_eq!(refusal.code, ErrorCode::NewConfigNoQuorum);
}

/// Risk: two recovering voters support a candidate because of old votes, and the only voter with their write has left.
#[test]
fn recovering_voters_that_require_more_count_only_with_half_of_the_voters_that_have_a_history() {
    // A member with the current epoch 0 is empty.
    for (own_epoch, epoch, phase) in
        [(1, 1, LeaderPhase::EnteringEpoch), (1, 0, LeaderPhase::Agreeing), (0, 0, LeaderPhase::Agreeing)]
    {
        let mut harness = Harness::elected(4);
        (1..=3).for_each(|sid| harness.introduce(sid));
        harness.durable(&IoKind::AcceptedEpoch(E1)).expect("leads on");
        let current = CompletedIo { kind: IoKind::CurrentEpoch(Epoch::new(own_epoch)), current: true };
        Ctx { member: &mut harness.member, now: now(), out: &mut harness.out }.advance(&current);
        for sid in [1, 2] {
            let ack = with_data(PacketType::AckEpoch, Zxid::NONE, Bytes::from_static(&[0; 4]));
            harness.says(sid, REQUIRES_MORE.add_if(ack, true)).expect("leads on");
        }
        assert_eq!(harness.leader.phase, LeaderPhase::Agreeing);
        let ack =
            with_data(PacketType::AckEpoch, Zxid::ZERO, Bytes::copy_from_slice(&u32::to_be_bytes(epoch)));
        harness.says(3, ack).expect("leads on");
        assert_eq!(
            harness.leader.phase, phase,
            "an empty member may have lost its disk: {own_epoch}, {epoch}"
        );
    }
}
