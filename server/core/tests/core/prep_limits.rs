//! The guard for memory and disk, and hard quotas. Both count writes in flight.

use zk_core::config::Rules;
use zk_jute::ErrorCode::{BadArguments, NodeExists, QuotaExceeded, SystemError};
use zk_jute::records::Acl;
use zk_jute::request::Request;
use zk_jute::txn::Txn;

use crate::dice::Dice;
use crate::prep_support::*;

const LIMITS: &str = "/zookeeper/quota/q/zookeeper_limits";

fn fill(leader: &mut Leader, below: &str, code: zk_jute::ErrorCode) -> usize {
    let codes: Vec<i32> = (0..2000).map(|index| leader.code(&create(&format!("{below}/{index}")))).collect();
    let made = codes.iter().take_while(|code| **code == 0).count();
    assert!(codes[made..].iter().all(|refused| *refused == n(code)));
    made
}

fn only_growth_is_refused(leader: &mut Leader) {
    for grows in [
        create("/new"),
        set_data("/0", b"data and more", -1),
        set_acl("/0", vec![acl(31, "ip", "10.0.0.1")], -1),
    ] {
        assert_eq!(leader.code(&grows), n(SystemError), "{grows:?}");
    }
    let multi = Request::Multi(vec![delete("/1", -1), create("/a"), create("/b"), check("/0", -1)]);
    assert_eq!(multi_codes(&leader.ask(&multi)), Some(vec![0, 0, n(SystemError), -2]));
    assert_eq!(leader.code(&create("/0")), n(NodeExists));
    assert_eq!(multi_codes(&leader.ask(&Request::Multi(vec![create("/a"), delete("/1", -1)]))), None);
    for same in [
        set_data("/0", b"same", -1),
        set_data("/0", b"", -1),
        set_acl("/0", vec![Acl::open()], -1),
        delete("/2", -1),
    ] {
        leader.ok(&same);
    }
    leader.session = STRANGER;
    leader.ok(&Request::CreateSession { timeout_ms: 10_000 });
    leader.ok(&Request::CloseSession);
    leader.session = SESSION;
}

#[test]
fn a_full_memory_refuses_only_growth_and_ends_with_deletes() {
    const MOST: usize = 200_000;
    let mut leader = Leader::new();
    leader.prep.guard.headroom.data_max = MOST;
    let made = fill(&mut leader, "", SystemError);
    leader.commit_all();
    assert!((MOST - 1000..=MOST).contains(&leader.tree.footprint()), "{}", leader.tree.footprint());
    only_growth_is_refused(&mut leader);
    assert!(leader.prep.is_memory_full(&leader.tree, MOST));
    (3..made / 10).for_each(|index| leader.ok(&delete(&format!("/{index}"), -1)));
    assert!(!leader.prep.is_memory_full(&leader.tree, MOST));
    leader.ok(&create("/new"));
}

/// Fault: a full disk refused the empty set with which ClickHouse opens a session.
#[test]
fn a_full_disk_allows_the_same_writes() {
    let mut leader = Leader::new();
    ["/0", "/1", "/2"].iter().for_each(|path| leader.ok(&create(path)));
    leader.prep.guard.headroom.disk_full = true;
    only_growth_is_refused(&mut leader);
    assert!(!leader.prep.is_memory_full(&leader.tree, 1 << 30));
}

fn with_quota(limits: &'static [u8]) -> Leader {
    let mut leader = Leader::with_rules(Rules { enforce_quota: true, ..Rules::default() });
    leader.ok(&create("/q"));
    leader.ok(&create("/zookeeper/quota/q"));
    leader.ok(&create_with(LIMITS, Some(limits)));
    leader.ok(&create_with("/zookeeper/quota/q/zookeeper_stats", Some(b"")));
    leader
}

/// Fault: one bad number was committed, and turned off all hard limits of the path.
#[test]
fn a_malformed_quota_node_is_refused() {
    let mut leader = with_quota(b"count=-1,bytes=-1=;countHardLimit=10");
    leader.ok(&create("/zookeeper/quota/new"));

    for refused in [
        set_data(LIMITS, b"count=-1,bytes=-1=;countHardLimit=10;byteHardLimit=1M", -1),
        set_data("/zookeeper/quota/q/zookeeper_stats", b"=1", -1),
        create_with("/zookeeper/quota/new/zookeeper_limits", Some(b"count")),
        create_with("/zookeeper/quota/new/zookeeper_limits", None),
        create_with("/zookeeper/quota/zookeeper_limits", Some(b"count=1")),
    ] {
        assert_eq!(leader.code(&refused), n(BadArguments), "{refused:?}");
        assert_eq!(multi_codes(&leader.ask(&Request::Multi(vec![refused]))), Some(vec![n(BadArguments)]));
    }
    leader.ok(&create_with("/q/zookeeper_limits", Some(b"an ordinary node")));
}

/// Applies a `setData` that no leader has checked, as a stored log may have it.
fn apply_unchecked(leader: &mut Leader, path: &str, data: &'static [u8], version: i32) {
    let mut logged = leader.ask(&set_data(path, b"", -1));
    logged.txn = Txn::SetData { path: path.into(), data: Some(data.into()), version };
    logged.digest = None;
    leader.apply_instead(&logged);
}

#[test]
fn the_valid_limits_of_a_malformed_quota_node_still_count() {
    let mut leader = with_quota(b"");
    apply_unchecked(&mut leader, LIMITS, b"count=-1,bytes=-1=;countHardLimit=3;byteHardLimit=1M", 1);
    assert_eq!(fill(&mut leader, "/q", QuotaExceeded), 2);
}

/// Fault: the version -1 means "any", so two writes that expected it both succeeded.
#[test]
fn a_version_goes_from_minus_two_to_zero() {
    let mut leader = Leader::new();
    leader.ok(&create("/v"));
    apply_unchecked(&mut leader, "/v", b"", -2);

    let logged = leader.ask(&set_data("/v", b"", -2));
    assert!(matches!(logged.txn, Txn::SetData { version: 0, .. }), "{logged:?}");
}

/// Fault: pipelined creates made up to 1,000 nodes below a hard limit of 10.
#[test]
fn a_hard_quota_counts_writes_in_flight_and_each_part_of_a_multi() {
    for limits in [&b"count=-1,bytes=-1=;countHardLimit=10"[..], b"count=-1,bytes=-1=;byteHardLimit=40"] {
        let mut leader = with_quota(limits);
        let multi = Request::Multi((0..10).map(|index| create(&format!("/q/m{index}"))).collect());
        assert_eq!(multi_codes(&leader.ask(&multi)).expect("a refusal")[9], n(QuotaExceeded));
        assert_eq!(fill(&mut leader, "/q", QuotaExceeded), 9);
        assert_eq!(multi_codes(&leader.ask(&Request::Multi(vec![delete("/q/0", -1), create("/q/a")]))), None);
    }
}

#[test]
fn no_order_of_requests_and_commits_passes_a_limit_or_leaks_headroom() {
    play_orders(0..50);
}

#[test]
#[ignore = "slow"]
fn no_order_of_further_seeds_does_so() {
    play_orders(50..200);
}

fn play_orders(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let (mut dice, mut leader) = (Dice::new(seed), with_quota(b"count=-1,bytes=-1=;countHardLimit=8"));
        let empty = leader.tree.footprint();
        let most = empty + 9000;
        leader.prep.guard.headroom.data_max = most;
        let path = |dice: &mut Dice| format!("{}/{}", ["", "/q", "/q/0"][dice.below(3)], dice.below(8));
        let request = |dice: &mut Dice| match dice.below(6) {
            0 | 1 => delete(&path(dice), -1),
            2 => set_data(&path(dice), &[0; 500][..dice.below(500)], -1),
            3 => create_flags(&path(dice), 1),
            _ => create(&path(dice)),
        };
        for _ in 0..300 {
            match dice.below(4) {
                0 => drop(leader.commit_one()),
                1 => drop(leader.ask(&Request::Multi((0..3).map(|_| request(&mut dice)).collect()))),
                _ => drop(leader.ask(&request(&mut dice))),
            }
            // The text of the quota's statistics grows with its numbers.
            assert!(leader.tree.descendants("/q") < 8 && leader.tree.footprint() <= most + 16, "seed {seed}");
        }
        for below in ["/q/0", "/q", ""] {
            (0..8).for_each(|index| drop(leader.ask(&delete(&format!("{below}/{index}"), -1))));
        }
        leader.commit_all();
        assert_eq!(leader.tree.footprint(), empty, "seed {seed}");
        assert_eq!(fill(&mut leader, "/q", QuotaExceeded), 7, "seed {seed}");
    }
}
