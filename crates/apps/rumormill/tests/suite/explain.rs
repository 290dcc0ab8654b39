//! `explain` names obvious causes, blames no harmless fault, and has only true lines.

use crate::support::{command, simulate, words};

/// The story of a scenario, as one line.
fn story(scenario: &str, options: &str) -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    simulate(home.path(), scenario, options);
    words(&mut command(home.path(), "explain out --jobs 1"), 0)
}

/// foca loses some of many writes in nearly each run, with and without the skew.
#[test]
fn a_fault_that_only_shifts_random_numbers_is_no_cause() {
    let scenario = r#"
        protocol = "foca"
        cluster.nodes = 7
        workload.writes_per_second = 1
        fault = [{ at = "1s", kind = "skew", nodes = [6], for = "1s", drift = 0.5 }]
    "#;
    let story = story(scenario, "--seed 2");
    assert!(story.contains("never reached") && !story.contains("without this"), "{story}");
    assert!(!story.contains("another seed, it happens in 0 of"), "{story}");
}

#[test]
fn a_pause_is_the_cause_although_a_cut_has_killed_the_same_node_before() {
    let scenario = r#"
        protocol = "central"
        cluster.nodes = 5
        phases = { measure = "80s", cool_down = "30s" }
        fault = [
            { at = "5s", kind = "partition", nodes = [4], for = "10s" },
            { at = "40s", kind = "pause", nodes = [0], for = "30s" },
        ]
    "#;
    let story = story(scenario, "");
    assert!(story.contains("n0 stands still → without this, no node in reach declares n0 dead"), "{story}");
}

/// A node that stands still applies no write. Other seeds have other random writes.
#[test]
fn a_pause_is_the_cause_of_the_slowest_of_many_writes() {
    let scenario = r#"
        protocol = "chitchat"
        cluster.nodes = 4
        workload.writes_per_second = 2
        node.gossip_interval = "200ms"
        node.phi_threshold = 50
        phases = { measure = "20s", cool_down = "10s" }
        fault = [{ at = "5s", kind = "pause", nodes = [3], for = "4s" }]
    "#;
    let story = story(scenario, "");
    assert!(story.contains("took longest") && story.contains("n3 stands still → without this"), "{story}");
}

#[test]
fn the_first_of_two_pauses_causes_the_first_death() {
    let scenario = r#"
        protocol = "all-to-all"
        cluster.nodes = 3
        phases = { measure = "80s", cool_down = "10s" }
        fault = [
            { at = "5s", kind = "pause", nodes = [1], for = "15s" },
            { at = "50s", kind = "pause", nodes = [1], for = "15s" },
        ]
    "#;
    let story = story(scenario, "");
    assert!(story.contains("5.000 s n1 stands still → without this, nobody declares n"), "{story}");
    assert!(story.contains(" dead before 50 s"), "{story}");
}

/// Without two of three primaries, no majority can elect a new one.
#[test]
fn a_shard_without_a_primary_is_worse_than_a_quick_write() {
    let scenario = r#"
        protocol = "valkey"
        cluster.nodes = 6
        phases = { measure = "70s", cool_down = "60s" }
        write = [{ at = "2s", node = 5 }]
        fault = [
            { at = "10s", kind = "partition", nodes = [2], for = "55s" },
            { at = "15s", kind = "crash", nodes = [1] },
        ]
    "#;
    let story = story(scenario, "");
    assert!(story.starts_with("The shard of n1 had no primary for "), "{story}");
    assert!(story.contains("n2 is cut off from the others → without this"), "{story}");
    assert!(story.contains("all queries were refused for "), "{story}");
}

/// memberlist gossips to a dead member for only 30 s.
#[test]
fn the_story_of_a_split_tells_why_it_does_not_heal() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        phases = { measure = "100s", cool_down = "2m" }
        fault = [{ at = "5s", kind = "partition", nodes = [2], for = "90s" }]
    "#;
    let story = story(scenario, "");
    assert!(story.contains("considered it dead until the end. This happened"), "{story}");
    assert!(story.contains("send each other nothing from now on"), "{story}");
}

#[test]
fn a_cut_of_one_direction_is_not_told_as_a_full_cut() {
    let scenario = r#"
        protocol = "all-to-all"
        cluster.nodes = 3
        phases.measure = "40s"
        fault = [{ at = "5s", kind = "partition", nodes = [2], for = "20s", direction = "out" }]
    "#;
    let story = story(scenario, "");
    assert!(story.contains("n2 cannot send to the others, but still receives"), "{story}");
    assert!(!story.contains("cut off"), "{story}");
}
