//! The quota of a tenant, for all its chroots together.

use zk_core::tree::{CHROOTS_NODE, DataTree, SHARES_NODE, TenantShare, Usage};
use zk_jute::ErrorCode::{NoAuth, QuotaExceeded};
use zk_jute::OpCode;
use zk_jute::request::Request;

use crate::dice::Dice;
use crate::prep_support::*;

const CHROOTS: [&str; 2] = ["/a", "/b"];

fn shares(nodes_max: u64, bytes_max: u64, chroots: &[&str]) -> Request {
    let chroots = chroots.iter().map(|chroot| (*chroot).to_owned()).collect();
    let share = TenantShare {
        nodes_max: Some(nodes_max),
        bytes_max: Some(bytes_max),
        chroots,
        ..TenantShare::default()
    };
    let data = serde_json::to_vec(&[share]).expect("JSON");
    Request::SetData { path: SHARES_NODE.into(), data: Some(data.into()), version: -1 }
}

fn as_super(leader: &mut Leader, request: &Request) {
    leader.auth.push(id("super", ""));
    leader.ok(request);
    leader.auth.pop();
}

/// `/other` belongs to no tenant.
fn with_share(nodes_max: u64, bytes_max: u64) -> Leader {
    let mut leader = Leader::new();
    ["/a", "/b", "/other"].iter().for_each(|path| leader.ok(&create_with(path, None)));

    let closed = Some(vec![acl(0, "world", "anyone")]);
    as_super(&mut leader, &create_as(OpCode::Create, CHROOTS_NODE, 0, closed));
    as_super(&mut leader, &create(SHARES_NODE));
    as_super(&mut leader, &shares(nodes_max, bytes_max, &CHROOTS));
    leader
}

/// By a walk, and so without the tree's own count.
fn used(tree: &DataTree) -> Usage {
    let mut usage = Usage::default();
    for chroot in CHROOTS {
        tree.walk(chroot, |_, node| {
            usage += Usage { nodes: 1, bytes: node.data_len() as i64 };
            true
        });
    }
    usage
}

#[test]
fn a_tenant_above_a_lowered_quota_can_only_shrink_and_cannot_raise_it() {
    let mut leader = with_share(100, 100);
    ["/a/1", "/a/2", "/b/1"].iter().for_each(|path| leader.ok(&create(path)));
    as_super(&mut leader, &shares(4, 6, &CHROOTS));

    assert_eq!(leader.code(&create_with("/b/2", None)), n(QuotaExceeded));
    assert_eq!(leader.code(&set_data("/a/1", b"longer", -1)), n(QuotaExceeded));
    assert_eq!(leader.code(&shares(100, 100, &CHROOTS)), n(NoAuth));

    for allowed in [set_data("/a/1", b"s", -1), create("/other/1"), delete("/a/2", -1), delete("/b/1", -1)] {
        leader.ok(&allowed);
    }
    leader.ok(&create("/b/2"));
}

#[test]
fn a_chroot_inside_another_counts_once() {
    let mut leader = with_share(100, 100);
    ["/a/inner", "/a/inner/1"].iter().for_each(|path| leader.ok(&create(path)));

    as_super(&mut leader, &shares(100, 100, &["/a/inner", "/a", "/b"]));

    assert_eq!(leader.tree.shares().map(|(_, usage)| usage).collect::<Vec<_>>(), [used(&leader.tree)]);
}

#[test]
fn no_order_of_requests_and_commits_passes_the_quota_or_loses_a_part_of_it() {
    const MOST: Usage = Usage { nodes: 9, bytes: 700 };
    for seed in 0..50 {
        let (mut dice, mut leader) = (Dice::new(seed), with_share(9, 700));
        let path =
            |dice: &mut Dice| format!("{}/{}", ["/a", "/b", "/a/0", "/other"][dice.below(4)], dice.below(6));
        let request = |dice: &mut Dice| match dice.below(6) {
            0 => delete(&path(dice), -1),
            1 | 2 => set_data(&path(dice), &[0; 500][..dice.below(500)], -1),
            3 => create_flags(&path(dice), 1),
            _ => create(&path(dice)),
        };

        for step in 0..300 {
            match dice.below(4) {
                // The shares are written again while requests are in flight.
                _ if step % 70 == 69 => {
                    leader.auth.push(id("super", ""));
                    leader.ask(&shares(9, 700, &["/b", "/a"]));
                    leader.auth.pop();
                }
                0 => drop(leader.commit_one()),
                1 => drop(leader.ask(&Request::Multi((0..3).map(|_| request(&mut dice)).collect()))),
                _ => drop(leader.ask(&request(&mut dice))),
            }
            let real = used(&leader.tree);
            assert!(real.nodes <= MOST.nodes && real.bytes <= MOST.bytes, "seed {seed}: {real:?}");
            assert_eq!(leader.tree.shares().next().map(|(_, counted)| counted), Some(real), "seed {seed}");
        }

        leader.commit_all();
        let created =
            (0..20).filter(|index| leader.code(&create_with(&format!("/b/new{index}"), None)) == 0).count();
        assert_eq!(used(&leader.tree).nodes + created as i64, MOST.nodes, "seed {seed}");
    }
}
