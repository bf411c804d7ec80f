//! No short story of an administrator loses a write, and the search would find each wrong rule.

use std::time::Duration;

use zk_sim::run::quiet_panics;
use zk_sim::search::{Limits, Stories};

/// A mutant, a story that the search has for it, and the oracle that fails.
#[cfg(feature = "mutants")]
pub(crate) const CAUGHT_BY: &[(&str, &str, &str)] = &[
    ("histories_have_no_names", "standalone-grows; give 2 a copy of OtherEnsemble; run 1 2 3", "NoLostWrite"),
    (
        "histories_have_no_names",
        "three-trusted; give 2 nothing; run 2 3; obey 2; run 1 2",
        "WaitNamesCommand",
    ),
    ("empty_quorum_beats_data", "three-tested; run 1 2 3; give 1 the disk of Standalone", "DataBeatsNoData"),
    (
        "new_host_counts_as_intact",
        "standalone-grows; give 2 the disk of UnusedSingleVoter; give 3 the disk of UnusedSingleVoter; run 2 3",
        "NoLostWrite",
    ),
    (
        "quorum_undoes_a_decision",
        "three; run 2 3; run none; list at 1: 1; run 1; list at 1: 1 2 3; run 1 2 3",
        "NoLostWrite",
    ),
    (
        "observer_with_more_ignored",
        "observer-and-spare; run none; give 1 a copy of 1.0; give 2 a copy of 1.0; give 3 a copy of 1.0; run 1 2 3 4",
        "NoLostWrite",
    ),
    (
        "files_of_java_win_by_their_epoch",
        "three-stopped; give 3 the disk of OtherJavaEnsemble; run 1 2 3",
        "NoLostWrite",
    ),
    ("restart_forgets_rivals", "three-stopped; list at 1: 1; run 1 2; run none; run 2 3", "NoLostWrite"),
    (
        "both_halves_keep_the_name",
        "host-replaced; list at 2: 1 2 3 4; run 1 2 3 4; list at 2: 1 2 3",
        "OneHistory",
    ),
    ("leader_seeks_no_rival", "three-stopped; list at 1: 1; run 1 2 3", "OneHistory"),
    ("follower_seeks_no_rival", "five-shrunk; list at 4: 4; run 1 2 3 4 5", "NoLostWrite"),
    ("list_gives_up_running_voters", "three; run 2 3; run 2; list at 1: 1; run 1 2", "NoLostWrite"),
    ("written_list_forgets_former_voters", "five; list at 1: 1 2 3; list at 2: 1 2 3", "OneHistory"),
    (
        "written_list_forgets_former_voters",
        "two-observers; run 1 2; list at 3: 1 2 3 4 5; list at 4: 1 2 3 4 5; list at 5: 1 2 3 4 5; run 3 4 5",
        "NoLostWrite",
    ),
    ("trusted_voter_hides_the_wait", "five-shrunk; run 1 2; obey 1", "WaitNamesCommand"),
    (
        "new_voters_wait_for_a_new_quorum",
        "observer-and-spare; run none; give 4 nothing; list at 1: 1 2 3 4 5; list at 2: 1 2 3 4 5; list at 4: 1 2 3 4 5; \
         list at 5: 1 2 3 4 5; run 1 2 4 5",
        "ServesIfSafe",
    ),
];

/// Each start with its depth in `make test` and in `make test-full`. More hosts, and hosts that run, allow more steps.
const DEPTHS: [(&str, usize, usize); 11] = [
    ("three", 2, 4),
    ("three-stopped", 3, 5),
    ("three-quiet", 2, 4),
    ("three-tested", 3, 4),
    ("three-trusted", 3, 4),
    ("standalone-grows", 3, 4),
    ("observer-and-spare", 2, 3),
    ("two-observers", 2, 3),
    ("five", 2, 3),
    ("five-shrunk", 2, 3),
    ("host-replaced", 2, 4),
];

#[test]
fn no_short_story_fails() {
    quiet_panics();
    let stories = Stories::default();
    assert!(stories.start_names().eq(DEPTHS.map(|(start, ..)| start)));

    let is_full = std::env::var("ZK_TEST_LEVEL").is_ok_and(|level| level == "full");
    for (start, quick, full) in DEPTHS {
        let depth = if is_full { full } else { quick };
        let limits = Limits { depth, time: Duration::from_secs(7_200), threads: 2, mutant: None };
        let searched = stories.search(start, limits).expect(start);
        println!("{searched} from {start}");
        assert!(searched.counterexamples.is_empty() && searched.depth == depth, "{searched}");
    }
}

/// They are beyond the depths of `make test`.
#[test]
fn deep_stories_that_have_failed_pass() {
    let stories = Stories::default();
    for story in [
        "three-quiet; run 1 2; run 2 3; give 3 the disk of OtherJavaEnsemble",
        "three-stopped; give 1 the disk of OtherJavaEnsemble; give 2 the disk of OtherJavaEnsemble; run 1 2 3",
        "three-stopped; run 1 2; give 1 the disk of 1.0; give 2 the disk of 1.0",
        "three-stopped; give 1 the disk of SingleVoter; give 2 the disk of 1.2; run 1 2",
        "three-stopped; give 1 the disk of OtherEnsemble; run 1 2; obey 1; run 2 3",
        "three-stopped; list at 3: 2 3; run 1 2 3; list at 3: 3",
    ] {
        assert_eq!(stories.play(story).0, Ok(()), "{story}");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn each_mutant_breaks_its_story() {
    let stories = Stories::default();
    for (mutant, story, oracle) in CAUGHT_BY {
        assert_eq!(stories.play(story).0, Ok(()), "{story}");

        zk_core::mutants::activate(Some(mutant));
        let (result, _) = stories.play(story);
        zk_core::mutants::activate(None);
        assert_eq!(result.map_err(|violation| violation.oracle), Err(*oracle), "{mutant}: {story}");
    }
}
