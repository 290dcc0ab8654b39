//! Files and settings as people write them give the same result as clean ones, or an error that names the cause.

use std::{fs, path::Path};

use rumormill_results::metric;

use crate::{
    common::Warnings,
    support::{REPOSITORY, command, error_message, measure, output, result, run},
};

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn every_kind_of_file_may_be_utf_16_and_none_latin_1() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    for (name, option, text) in [
        ("a.toml", "", "# Zürich\nnetwork.loss = 0.1\n"),
        ("a.csv", "--set network.matrix=", "ms,Zürich,Paris\nZürich,,20\n"),
        ("a.csv", "--trace ", "time,node,key,value\n0,zürich,k,1\n1,b,k,2\n"),
        ("a.jsonl", "--trace ", "{\"time\": 0, \"node\": \"zürich\", \"key\": \"k\", \"value\": 1}\n"),
        ("a.txt", "--values ", "Zürich\nParis\n"),
    ] {
        let arguments = format!("run --on sim --nodes 4 --duration 2s {option}{name}");
        let [plain, windows] = [text.into(), utf16(text)].map(|content: Vec<u8>| {
            fs::write(dir.join(name), content).expect("writable");
            measure(dir, &arguments).remove(0).event_hash
        });
        assert_eq!(plain, windows, "{arguments}");

        fs::write(dir.join(name), Vec::from_iter(text.chars().map(|letter| letter as u8))).expect("writable");
        assert!(error_message(&output(dir, &arguments)).contains("save it as UTF-8"), "{arguments}");
    }
}

#[test]
fn a_baseline_and_a_host_list_may_come_from_powershell() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let printed = output(dir, "run --on sim --nodes 4 --duration 2s --runs 3 --json --out new").stdout;
    fs::write(dir.join("baseline.json"), utf16(&String::from_utf8_lossy(&printed))).expect("writable");
    assert_eq!(output(dir, "diff baseline.json new").status.code(), Some(0));

    fs::write(dir.join("hosts"), utf16("a.invalid # rack 1\nb.invalid\n")).expect("writable");
    let printed = output(dir, "run --nodes 4 --hosts @hosts --dry-run -v");
    let printed = String::from_utf8_lossy(&[printed.stdout, printed.stderr].concat()).into_owned();
    assert!(printed.contains("-- a.invalid ") && printed.contains("-- b.invalid "), "{printed}");
}

#[test]
fn a_node_may_restart_again_once_it_is_back() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let scenario = |second: &str| {
        format!(
            "cluster.nodes = 10\nfault = [{{at='{second}', kind='restart', nodes=[3], for='1s'}}, \
             {{at='5s', kind='restart', nodes=[3], for='1s'}}, {{at='50s', kind='crash', nodes=[3]}}]"
        )
    };
    let measured = run(dir.path(), &scenario("30s"), &["--duration", "80s"]);
    assert_eq!(measured.conditions.faults["restart"], 2);
    assert_eq!(measured.metrics.count(metric::UNDETECTED), 0);

    for overlapping in ["5500ms", "6s", "60s"] {
        fs::write(dir.path().join("a.toml"), scenario(overlapping)).expect("writable");
        assert!(error_message(&output(dir.path(), "run a.toml")).contains("stops node 3"));
    }
}

#[test]
fn the_python_helper_reports_the_settings_that_it_never_read() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let adapter =
        format!("python3 -B {}", Path::new(REPOSITORY).join("examples/library/heartbeat.py").display());
    let run = |arguments: &str| {
        let arguments = format!("{arguments} --nodes 4 --duration 3s --quiet --overwrite --out out");
        command(dir.path(), &arguments).args(["--library", &adapter]).output().expect("the binary runs")
    };
    let is_warned = || result(&dir.path().join("out")).warns("settings-without-effect");

    assert!(error_message(&run("run --set node.intervall=1,2")).contains("did you mean `node.interval`?"));
    assert!(run("run --set node.color=red").status.success() && is_warned());
    assert!(run("run --set node.interval=2 --set node.period=2s").status.success() && !is_warned());

    let compared = run("compare --protocol rumormill --set node.fanout=2");
    assert!(compared.status.success() && !String::from_utf8_lossy(&compared.stdout).contains("never read"));
}

#[test]
fn the_conditions_list_the_ignored_columns_of_a_trace() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("a.csv"), "time,node,key,bytes,region\n0,a,k,10,eu\n2,b,k,10,us\n")
        .expect("writable");
    let printed = output(dir.path(), "run --on sim --trace a.csv --out out").stdout;
    assert!(String::from_utf8_lossy(&printed).contains("\"region\""));
    assert_eq!(
        result(&dir.path().join("out")).conditions.trace.expect("a trace").ignored_columns,
        ["region"]
    );
}
