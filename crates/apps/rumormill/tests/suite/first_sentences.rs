//! The first sentences of a result tell what happened, and blame no wrong fault.

use crate::support::simulate;

fn printed(scenario: &str, options: &str) -> String {
    simulate(tempfile::tempdir().expect("a temporary directory").path(), scenario, options)
}

#[test]
fn the_death_of_a_paused_node_does_not_belong_to_an_earlier_cut() {
    let scenario = r#"
        protocol = "central"
        cluster.nodes = 5
        phases = { measure = "80s", cool_down = "30s" }
        fault = [
            { at = "5s", kind = "partition", nodes = [4], for = "7s" },
            { at = "40s", kind = "pause", nodes = [0], for = "30s" },
        ]
    "#;
    let text = printed(scenario, "");
    assert!(text.starts_with("1 live node that a fault had hit was declared dead, 4"), "{text}");
    assert!(!text.contains("of the cut"), "{text}");
}

#[test]
fn a_restart_that_all_nodes_knew_is_not_unknown_after_a_later_cut() {
    let scenario = r#"
        protocol = "memberlist"
        node.preset = "serf"
        cluster.nodes = 4
        phases = { measure = "90s", cool_down = "0s" }
        fault = [
            { at = "10s", kind = "restart", nodes = [2], for = "1s" },
            { at = "45s", kind = "partition", nodes = [0], for = "45s", direction = "in" },
        ]
    "#;
    let text = printed(scenario, "");
    assert!(text.contains("consider a live member dead") && !text.contains("did not know it"), "{text}");
    assert!(!text.contains("had healed"), "{text}");
}

#[test]
fn a_run_that_ends_right_after_a_return_says_so() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 13
        phases = { measure = "15s", cool_down = "2s" }
        fault = [{ at = "5s", kind = "leave", nodes = [3], for = "11990ms" }]
    "#;
    let text = printed(scenario, "");
    assert!(text.starts_with("The run ended 10.0 ms after the fault, too early"), "{text}");
    assert!(!text.contains("considered dead") && !text.contains("False positives of live nodes 1"), "{text}");
}

/// The first write has to wait for the end of the cut, 19 s later.
#[test]
fn the_slowest_of_few_writes_is_in_the_sentence() {
    let scenario = r#"
        protocol = "cassandra"
        cluster.nodes = 4
        phases.measure = "60s"
        write = [{ at = "6s", node = 0 }, { at = "50s", node = 0 }]
        fault = [{ at = "5s", kind = "partition", nodes = [3], for = "20s" }]
    "#;
    let text = printed(scenario, "");
    let (_, rest) = text.split_once("A write reaches all nodes after ").expect(&text);
    let (seconds, _) = rest.split_once(" s, in the slowest of 2 cases.").expect(&text);
    assert!(seconds.parse::<f64>().is_ok_and(|seconds| seconds >= 19.0), "{text}");
}

#[test]
fn several_runs_answer_the_same_questions_as_one() {
    let scenario = r#"
        protocol = "memberlist"
        cluster.nodes = 3
        phases = { measure = "40s", cool_down = "2m" }
        fault = [{ at = "5s", kind = "restart", nodes = [2], for = "20s" }]
    "#;
    for options in ["", "--repetitions 3"] {
        let text = printed(scenario, options);
        assert!(text.contains("The cluster had healed "), "{text}");
        assert!(text.contains("Restarted nodes were missing for "), "{text}");
    }
}
