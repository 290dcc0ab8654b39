//! `explain` names obvious causes, blames no harmless fault, and has only true lines.

use serde_json::Value;

use crate::support::{command, simulate, words};

/// The story of a scenario, as one line.
fn explanation(scenario: &str, options: &str) -> String {
    let home = tempfile::tempdir().expect("a temporary directory");
    simulate(home.path(), scenario, options);
    words(&mut command(home.path(), "explain out --jobs 1"), 0)
}

/// The steps of the story of a scenario, as JSON.
fn steps(scenario: &str, options: &str) -> Vec<Value> {
    let home = tempfile::tempdir().expect("a temporary directory");
    simulate(home.path(), scenario, options);
    let explanation = words(&mut command(home.path(), "explain out --jobs 1 --json"), 0);
    let explanation: Value = serde_json::from_str(&explanation).expect("it is JSON");
    explanation["steps"].as_array().expect("a list").clone()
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
    let explanation = explanation(scenario, "--seed 2");
    assert!(explanation.contains("never reached") && !explanation.contains("without this"), "{explanation}");
    assert!(!explanation.contains("another seed, it happens in 0 of"), "{explanation}");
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
    let explanation = explanation(scenario, "");
    assert!(
        explanation.contains("n0 stands still → without this, no node in reach declares n0 dead"),
        "{explanation}"
    );
}

/// A node that stands still applies no write. Other seeds have other random writes.
#[test]
fn a_pause_is_the_cause_of_the_slowest_of_many_writes() {
    let scenario = r#"
        node.sync = "digest"
        cluster.nodes = 4
        workload.writes_per_second = 2
        node.sync_interval = "200ms"
        node.suspicion_mult = 50
        phases = { measure = "20s", cool_down = "10s" }
        fault = [{ at = "5s", kind = "pause", nodes = [3], for = "4s" }]
    "#;
    let explanation = explanation(scenario, "");
    assert!(
        explanation.contains("took longest") && explanation.contains("n3 stands still → without this"),
        "{explanation}"
    );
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
    let explanation = explanation(scenario, "");
    assert!(
        explanation.contains("5.000 s n1 stands still → without this, nobody declares n"),
        "{explanation}"
    );
    assert!(explanation.contains(" dead before 50 s"), "{explanation}");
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
    let explanation = explanation(scenario, "");
    assert!(explanation.contains("considered it dead until the end. This happened"), "{explanation}");
    assert!(explanation.contains("send each other nothing from now on"), "{explanation}");
}

#[test]
fn a_cut_of_one_direction_is_not_told_as_a_full_cut() {
    let scenario = r#"
        protocol = "all-to-all"
        cluster.nodes = 3
        phases.measure = "40s"
        fault = [{ at = "5s", kind = "partition", nodes = [2], for = "20s", direction = "out" }]
    "#;
    let explanation = explanation(scenario, "");
    assert!(explanation.contains("n2 cannot send to the others, but still receives"), "{explanation}");
    assert!(!explanation.contains("cut off"), "{explanation}");
}

/// With 15 % loss, each change of an earlier message gives a write another way.
#[test]
fn a_message_that_is_older_than_a_write_is_not_its_cause() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 5
        topology = "three-zones"
        network.loss = 0.15
        workload.writes_per_second = 1
        phases = { measure = "40s", cool_down = "10s" }
        fault = [{ at = "6s", kind = "restart", nodes = [2], for = "1s" }]
    "#;
    let steps = steps(scenario, "--seed 615329");
    let is_write = |step: &&Value| step["text"].as_str().is_some_and(|text| text.contains("makes write"));
    let made_us = steps.iter().find(is_write).expect("the story is about a write")["at_us"].as_i64();
    let mut messages = Vec::new();
    for step in &steps {
        messages.extend(step.get("message"));
        messages.extend(step["proof"]["messages"].as_array().into_iter().flatten());
    }
    assert!(!messages.is_empty(), "{steps:#?}");
    assert!(messages.iter().all(|message| message["sent_us"].as_i64() >= made_us), "{steps:#?}");
}

/// The last message before the silence goes to the node that has crashed.
#[test]
fn a_node_that_is_down_receives_nothing() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        node = { probe_interval = "5s", probe_timeout = "2s" }
        phases = { measure = "9m 25s", cool_down = "25m" }
        fault = [
            { at = "5s", kind = "partition", nodes = [1], for = "1m" },
            { at = "365s", kind = "crash", nodes = [0] },
        ]
    "#;
    let mut steps = steps(scenario, "--seed 506");
    steps.retain(|step| step["at_us"].as_i64() > Some(365_000_000));
    assert!(steps.iter().all(|step| step["node"] != 0), "{steps:#?}");
    steps.retain(|step| step["message"]["to"] == 0);
    assert!(!steps.is_empty() && steps.iter().all(|step| step["message"]["is_lost"] == true), "{steps:#?}");
}
