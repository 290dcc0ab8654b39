//! The comparison of libraries: `rumormill reproduce league`.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

const LEAST: &str = r#"
phases = { warm_up = "1s", measure = "5s" }
[question]
title = "Which one sends least?"
sizes = [10]
metrics = ["bandwidth"]
meaning = "Bytes of a node per second."
"#;

/// A directory with a question in the file `own.toml`.
fn home_with(question: &str) -> tempfile::TempDir {
    let home = tempfile::tempdir().expect("a temporary directory");
    fs::write(home.path().join("own.toml"), question).expect("writable");
    home
}

/// The output of a command that succeeds without a warning.
fn league(home: &Path, arguments: &str) -> String {
    let output = support::output(home, &format!("reproduce league --quiet {arguments}"));
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    assert!(output.status.success());
    String::from_utf8(output.stdout).expect("text")
}

/// The sentence of a command that ends with exit code 2.
fn refusal(home: &Path, arguments: &str) -> String {
    let output = support::output(home, arguments);
    assert_eq!(output.status.code(), Some(2), "{arguments}");
    String::from_utf8(output.stderr).expect("text")
}

/// The cells of a library in the first table that has it. The first one is its place.
fn cells<'a>(page: &'a str, library: &str) -> Vec<&'a str> {
    let start = format!("| {library} | ");
    let row = page.lines().find_map(|line| line.strip_prefix(&start)).expect("the library has a row");
    row.trim_end_matches(" |").split(" | ").collect()
}

/// The number at the start of a cell.
fn number(cell: &str) -> f64 {
    cell.split(' ').next().and_then(|number| number.parse().ok()).expect("a number")
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).expect("it is there")
}

#[test]
fn the_page_and_its_chart_show_the_kept_metrics() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for directory in ["results", "images"] {
        fs::create_dir(home.path().join(directory)).expect("writable");
    }
    let chart = "images/pause-and-crash.svg";
    let arguments = format!("--markdown --kept {ROOT}/bench-results --picture ../{chart}");
    let page = league(&home.path().join("results"), &arguments);
    assert_eq!(read(format!("{ROOT}/docs/results/comparison.md")), page, "comparison.md is out of date");
    assert_eq!(read(format!("{ROOT}/docs/{chart}")), read(home.path().join(chart)), "{chart} is out of date");
    assert!(!page.contains("rumormill refuses"), "a limit of a library lacks its reason in libraries.toml");
}

#[test]
fn a_question_of_the_user_compares_the_libraries() {
    let home = home_with(LEAST);
    let measured = league(home.path(), "own.toml --out metrics");
    assert!(measured.starts_with("Which one sends least?") && measured.contains("memberlist"), "{measured}");
    assert_eq!(measured, league(home.path(), "own.toml --kept metrics"));
}

/// Connected gossipsub nodes send nothing while nobody writes.
#[test]
fn the_page_says_if_our_node_is_not_first() {
    let home = home_with(LEAST);
    let page = league(home.path(), "own.toml --markdown --protocols gossipsub,rumormill");
    assert!(page.contains("(#which-one-sends-least) | 10 | gossipsub | place 2 of 2 |"), "{page}");
    assert!(page.contains("rumormill's node is not first"), "{page}");
    let alone = league(home.path(), "own.toml --markdown --protocols rumormill");
    assert!(alone.contains("place 1 of 1") && !alone.contains("is not first"), "{alone}");
}

/// Without writes, both rows of foca run the same code. chitchat sends a digest of all members each second.
#[test]
fn libraries_share_their_places_unless_they_differ_by_more_than_chance() {
    let home = home_with(LEAST);
    let page = league(home.path(), "own.toml --markdown --protocols foca,chitchat");
    let places = ["foca", "foca with Plumtree", "chitchat"].map(|library| cells(&page, library)[0]);
    assert_eq!(places, ["1 to 2", "1 to 2", "3"], "{page}");
    assert!(page.contains("| 10 | a tie of foca and foca with Plumtree |"), "{page}");

    // The means of the kept runs are 10.9 s and 11.3 s, and single runs differ by more.
    let kept = league(home.path(), &format!("mass-crash --markdown --kept {ROOT}/bench-results"));
    assert!(
        ["memberlist", "Serf"].iter().all(|library| cells(&kept, library)[0].starts_with("1 to ")),
        "{kept}"
    );
}

#[test]
fn only_a_finished_search_with_the_usual_promise_can_win() {
    let home = home_with(LEAST);
    league(home.path(), "own.toml --protocols gossipsub --out kept");
    for (library, is_finished) in [("dskit", true), ("chitchat", true), ("memberlist", false)] {
        let directory = home.path().join("kept/found").join(library);
        let answer = format!(r#"{{"own": {{"fault": null, "runs": 177, "is_finished": {is_finished}}}}}"#);
        fs::create_dir_all(&directory).expect("writable");
        fs::write(directory.join("found.json"), answer).expect("writable");
    }
    let page = league(home.path(), "own.toml --markdown --kept kept");
    assert!(page.contains("(#which-one-survives-short-faults) | 10 | chitchat |"), "{page}");
    assert!(page.contains("| Undecided: the search has not finished its plan in 177 runs. |"), "{page}");
}

#[test]
fn measuring_one_protocol_keeps_the_metrics_of_the_others() {
    let home = home_with(LEAST);
    let together = league(home.path(), "own.toml --protocols memberlist,foca");
    league(home.path(), "own.toml --protocols foca --out metrics");
    for _ in 0..2 {
        assert_eq!(
            league(home.path(), "own.toml --protocols memberlist --out metrics --overwrite"),
            together
        );
    }
    let index = home.path().join("metrics/league/own/index.json");
    let kept = read(&index);
    let runs = &serde_json::from_str::<Value>(&kept).expect("JSON")["runs"];
    assert_eq!(runs.as_array().map(Vec::len), Some(9), "three rows have three seeds each");

    fs::write(home.path().join("own.toml"), LEAST.replace("5s", "6s")).expect("writable");
    let sentence =
        refusal(home.path(), "reproduce league own.toml --protocols foca --out metrics --overwrite");
    assert!(sentence.contains("ran with other settings"), "{sentence}");
    assert_eq!(read(&index), kept);
}

/// With 10 nodes, memberlist suspects a member after a probe of 1 s, and a suspicion lasts at least 4 s.
#[test]
fn memberlist_survives_a_pause_of_its_suspicion_but_none_beyond_its_detection() {
    let home = home_with(
        r#"
phases = { warm_up = "5s", cool_down = "30s" }
[question]
title = "Which one survives a pause?"
sizes = [10]
meaning = "Seconds."
pauses = { count = 4, interval_ms = 15137, step_ms = 500 }
"#,
    );
    let page =
        league(home.path(), "own.toml --markdown --protocols memberlist,gossipsub --picture chart.svg");
    let values: Vec<_> = cells(&page, "memberlist").into_iter().skip(1).map(number).collect();
    let [all, half, detection, gap] = values[..] else { panic!("{page}") };
    assert!(4.0 <= all && all <= half && half <= detection + 2.0 && detection < 10.0, "{page}");
    assert!((detection - half - gap).abs() < 0.1, "{page}");
    assert!(page.contains("](chart.svg)"), "{page}");
    let chart = read(home.path().join("chart.svg"));
    assert!(chart.contains(&format!("memberlist: {all:.2} s")) && !chart.contains("gossipsub"), "{chart}");
}

#[test]
fn a_baseline_has_its_own_runs() {
    let home = home_with(
        r#"
network = { latency = "50ms" }
workload = { writes_per_second = 2.0 }
phases = { warm_up = "10s", measure = "5s" }
[question]
title = "Which one copes with distance?"
sizes = [10]
metrics = ["convergence"]
meaning = "Time until all nodes have a write."
baseline = { metric = "convergence", label = "nearby", set = ["network.latency=10ms"] }
"#,
    );
    let page = league(home.path(), "own.toml --markdown --protocols gossipsub");
    assert!(page.contains("| convergence, 10 nodes | convergence nearby, 10 nodes |"), "{page}");
    let [_, far, near] = cells(&page, "gossipsub")[..] else { panic!("{page}") };
    assert!(number(far) >= 50.0 && (10.0..50.0).contains(&number(near)), "{page}");
}

/// gossipsub can use QUIC too, but its row has TCP.
#[test]
fn only_libraries_with_quic_get_its_packets() {
    let question = format!("workload = {{ writes_per_second = 2.0 }}{LEAST}");
    let [messages, packets] = ["", "quic_packets = true"].map(|key| {
        let home = home_with(&format!("{question}{key}"));
        league(home.path(), "own.toml --protocols gossipsub,rumormill --out metrics");
        let index: Value =
            serde_json::from_str(&read(home.path().join("metrics/league/own/index.json"))).expect("JSON");
        // Each library has three runs.
        [0, 3].map(|run| {
            index["runs"][run]["variants"][0]["metrics"]["bandwidth.wire_bytes_per_node_per_second.mean"]
                .as_f64()
        })
    });
    assert_eq!(messages[0].expect("gossipsub has bytes"), packets[0].expect("gossipsub has bytes"));
    assert_ne!(messages[1], packets[1]);
}

#[test]
fn the_limits_on_the_page_are_those_of_the_program() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let file: toml::Table = read(format!("{ROOT}/scenarios/league/libraries.toml")).parse().expect("TOML");
    let libraries = file["library"].as_array().expect("a list");
    let mut checked = 0;
    for library in libraries.iter().filter(|library| library.get("feature").is_none()) {
        let protocol = library["protocol"].as_str().expect("a name");
        for (name, key) in [("nodes_max", "cluster.nodes"), ("write_bytes_max", "workload.write_bytes")] {
            let Some(limit) = library.get(name).and_then(|limit| limit["value"].as_integer()) else {
                continue;
            };
            let command = format!("run --on sim --protocol {protocol} --set {key}={}", limit + 1);
            let sentence = refusal(home.path(), &command);
            assert!(sentence.contains(&format!("at most {limit}")), "{sentence}");
            checked += 1;
        }
    }
    assert!(checked > 0);
}

#[test]
fn mistakes_are_found_before_the_runs() {
    let pauses = "pauses = { count = 6, interval_ms = 1000, step_ms = 500 }";
    let metrics = "metrics = [\"bandwidth\"]";
    for (question, arguments, problem) in [
        (LEAST.to_owned(), "--protocols valkey", "compares no library with the protocol valkey"),
        (LEAST.to_owned(), "--picture chart.txt", "must end in .svg"),
        (LEAST.replace("bandwidth", "speed"), "", "there is no metric speed"),
        (LEAST.replace("[10]", "[]"), "", "question.sizes is empty"),
        (LEAST.replace(metrics, ""), "", "give either question.metrics or question.pauses"),
        (LEAST.replace(metrics, pauses), "", "more than half of the smallest cluster"),
    ] {
        let home = home_with(&question);
        let sentence = refusal(home.path(), &format!("reproduce league own.toml {arguments}"));
        assert!(sentence.contains(problem), "{sentence}");
    }
}
