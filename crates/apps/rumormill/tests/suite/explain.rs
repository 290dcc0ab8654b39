//! `explain` finds obvious causes, doesn't blame harmless faults, and makes no false claims.

use expect_test::expect;
use serde_json::Value;

use crate::support::{command, normalized_stdout, simulate};

/// Simulates a scenario and returns the output of `explain --json`.
fn explanation(scenario: &str, options: &str) -> Value {
    let dir = tempfile::tempdir().expect("a temporary directory");
    simulate(dir.path(), scenario, options);
    let json = normalized_stdout(&mut command(dir.path(), "explain out --jobs 1 --json"), 0);
    serde_json::from_str(&json).expect("valid JSON")
}

fn steps(explanation: &Value) -> &[Value] {
    explanation["steps"].as_array().expect("a list")
}

/// The step that confirms the fault with this index as a cause.
fn confirmed_fault(explanation: &Value, index: usize) -> &Value {
    let step = steps(explanation).iter().find(|step| step["proof"]["fault"] == index);
    step.unwrap_or_else(|| panic!("fault {index} is not a cause: {explanation:#}"))
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// foca loses a few writes in almost every run, with or without the clock skew.
#[test]
fn a_fault_that_only_shifts_random_numbers_is_not_a_cause() {
    let scenario = r#"
        protocol = "foca"
        cluster.nodes = 7
        workload.writes_per_second = 1
        fault = [{ at = "1s", kind = "skew", nodes = [6], for = "1s", drift = 0.5 }]
    "#;

    let explanation = explanation(scenario, "--seed 2");
    assert!(steps(&explanation).iter().all(|step| step["proof"]["fault"].is_null()), "{explanation:#}");
    expect!["write 9 from n6 never reached 2 live nodes such as n4"]
        .assert_eq(text(&explanation["headline"]));

    // The number of seeds tried depends on a time budget, but some of them must lose a write too.
    let notes = explanation["notes"].to_string();
    assert!(!notes.contains(" 0 of "), "{notes}");
}

#[test]
fn a_pause_is_the_cause_despite_an_earlier_false_positive_from_a_partition() {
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
    let pause = confirmed_fault(&explanation, 1);
    assert_eq!(pause["node"], 0);
    assert_eq!(pause["proof"]["scope"]["excludes_partitioned"], true);
}

/// A paused node applies no writes. Other seeds generate different writes.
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
    assert_eq!(confirmed_fault(&explanation, 0)["node"], 3);
    expect!["write 21 from n1 was the slowest, reaching n3 last"].assert_eq(text(&explanation["headline"]));
}

/// With one key per node, the isolated node only ever receives a successor of the slowest write.
#[test]
fn the_path_of_a_superseded_write_ends_at_its_last_receiver() {
    let scenario = r#"
        cluster = { nodes = 4, keys_per_node = 1 }
        workload = { writes_per_second = 10, writers = 1 }
        node = { sync = "digest", sync_interval = "200ms", suspicion_mult = 50 }
        phases = { measure = "20s", cool_down = "10s" }
        fault = [{ at = "5s", kind = "partition", nodes = [3], for = "4s" }, OTHER]
    "#;
    let late_joiner = r#"{ at = "15s", kind = "join_storm", nodes = 1 }"#;
    let writer_leaves = r#"{ at = "19s", kind = "leave", nodes = [1] }"#;

    for other in ["", late_joiner, writer_leaves] {
        let explanation = explanation(&scenario.replace("OTHER", other), "");
        let headline = text(&explanation["headline"]);
        assert!(headline.ends_with("from n1 was the slowest, reaching n3 last"), "{explanation:#}");
        assert!(explanation["steps"].to_string().contains("n3 receives write"), "{explanation:#}");
    }
}

#[test]
fn the_first_of_two_pauses_causes_the_first_false_positive() {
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
    let pause = confirmed_fault(&explanation, 0);
    assert_eq!(pause["node"], 1);
    assert_eq!(pause["at_us"], 5_000_000);
    assert_eq!(pause["proof"]["scope"]["until_us"], 50_000_000);
}

/// memberlist gossips to a dead member for only 30 s.
#[test]
fn the_explanation_of_a_split_shows_why_it_does_not_heal() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        phases = { measure = "100s", cool_down = "2m" }
        fault = [{ at = "5s", kind = "partition", nodes = [2], for = "90s" }]
    "#;

    let explanation = explanation(scenario, "");
    expect!["n1 was up, but n2 considered it dead until the end"].assert_eq(text(&explanation["headline"]));
    let lines: Vec<_> = steps(&explanation).iter().map(|step| text(&step["text"])).collect();
    expect![[r#"
        n2 is partitioned from the others
        messages between n1 and n2 are lost
        messages between n0 and n2 are lost
        n2 suspects n1
        n2 declares n1 dead
        n1 declares n2 dead. Both sides of the partition consider each other dead
        n2 never hears from n1 again and considers it dead for the rest of the run
        n1 and n2 stop exchanging messages. Neither side retries, so the split never heals
        n2 is reachable again"#]]
    .assert_eq(&lines.join("\n"));
}

#[test]
fn a_one_way_partition_is_not_described_as_a_full_one() {
    let scenario = r#"
        protocol = "all-to-all"
        cluster.nodes = 3
        phases.measure = "40s"
        fault = [{ at = "5s", kind = "partition", nodes = [2], for = "20s", direction = "out" }]
        fidelity = "message"
    "#;

    let explanation = explanation(scenario, "");
    let lines: Vec<_> = steps(&explanation).iter().map(|step| text(&step["text"])).collect();
    expect![[r#"
        n2 cannot send to the others, but still receives
        n2 suspects n0
        n2 declares n0 dead
        n0 declares n2 dead. Both sides of the partition consider each other dead
        n2 is reachable again
        n2 receives a message from n0 and considers n0 alive again"#]]
    .assert_eq(&lines.join("\n"));
}

/// With 15% loss, changing any earlier message sends a write along a different path.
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

    let explanation = explanation(scenario, "--seed 615329");
    let steps = steps(&explanation);
    let write = steps.iter().find(|step| step["message"].is_null()).expect("a step that issues the write");
    expect!["n3 issues write 18"].assert_eq(text(&write["text"]));
    let issued_us = write["at_us"].as_i64();

    let mut messages = Vec::new();
    for step in steps {
        messages.extend(step.get("message"));
        messages.extend(step["proof"]["messages"].as_array().into_iter().flatten());
    }
    assert!(!messages.is_empty(), "{steps:#?}");
    assert!(messages.iter().all(|message| message["sent_us"].as_i64() >= issued_us), "{steps:#?}");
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

    let mut steps = steps(&explanation(scenario, "--seed 506")).to_vec();
    steps.retain(|step| step["at_us"].as_i64() > Some(365_000_000));
    assert!(steps.iter().all(|step| step["node"] != 0), "{steps:#?}");

    steps.retain(|step| step["message"]["to"] == 0);
    assert!(!steps.is_empty(), "{steps:#?}");
    assert!(steps.iter().all(|step| step["message"]["is_lost"] == true), "{steps:#?}");
}
