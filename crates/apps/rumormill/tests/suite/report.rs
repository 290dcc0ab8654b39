//! The files of a run, and regenerating them with `report`.

use std::{collections::BTreeMap, fs, path::Path};

use rumormill_results::{Statistic, metric};
use serde_json::{Value, json};

use crate::{
    common::Json,
    measured::Measured,
    process::clean_command,
    support::{
        assert_snapshot, binary, error_message, output, read_json, result, run_directories, run_directory,
    },
};

fn rumormill(dir: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let output = clean_command(binary()).current_dir(dir).args(arguments).output().expect("the binary runs");
    let printed = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(printed).expect("text"))
}

/// The files of a result and its histograms, by their names.
fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(directory).expect("the directory is there");
    entries
        .chain(fs::read_dir(directory.join("histograms")).into_iter().flatten())
        .map(|entry| entry.expect("an entry"))
        .filter(|entry| entry.path().is_file())
        .map(|entry| {
            let content = fs::read(entry.path()).expect("a file");
            (entry.file_name().into_string().expect("text"), content)
        })
        .collect()
}

#[test]
fn a_run_without_writes_has_a_chart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = [
        "run",
        "--preset",
        "idle",
        "--on",
        "sim",
        "--nodes",
        "5",
        "--seconds",
        "2",
        "--quiet",
        "--out",
        "idle",
    ];
    assert_eq!(rumormill(dir.path(), &run).0, Some(0));

    let (code, printed) = rumormill(dir.path(), &["report", "idle", "--plot", "p.svg"]);
    assert_eq!(code, Some(0), "{printed}");
    let plot = fs::read_to_string(dir.path().join("p.svg")).expect("the file was written");
    assert!(plot.contains("Bandwidth · sent per node"), "{plot}");

    let message = error_message(&output(dir.path(), "report idle --plot p.gif"));
    assert!(message.contains(".svg"), "{message}");

    // An empty PATH hides the converter.
    let output = clean_command(binary())
        .current_dir(dir.path())
        .env("PATH", "")
        .args(["report", "idle", "--plot", "p.pdf"])
        .output()
        .expect("the binary runs");
    let message = error_message(&output);
    assert!(message.contains("rsvg-convert"), "{message}");
}

/// Appends a malicious string to every name and message in a result.
fn poison(json: &mut Value, text: &str) {
    match json {
        Value::Array(all) => all.iter_mut().for_each(|one| poison(one, text)),
        Value::Object(all) => {
            // The rows of a summary list only the codes of their warnings.
            let is_row = all.contains_key("conditions") && all.contains_key("status");
            for (key, value) in all {
                match value {
                    Value::String(printed)
                        if ["name", "variant", "scenario", "protocol", "commit", "command"]
                            .contains(&key.as_str()) =>
                    {
                        printed.push_str(text);
                    }
                    Value::Array(diagnostics) if ["reasons", "warnings"].contains(&key.as_str()) => {
                        let diagnostic = json!({
                            "code": text, "text": text, "rows": [text], "invalidates": false,
                            "text_varies": false,
                        });
                        diagnostics.push(if is_row { text.into() } else { diagnostic });
                    }
                    other => poison(other, text),
                }
            }
        }
        _ => {}
    }
}

#[test]
fn strings_in_an_untrusted_result_cannot_control_the_terminal() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let run = |out: &str, seed: &str| {
        let options = "run --preset writes --on sim --nodes 5 --seconds 2 --repetitions 2 --quiet --out";
        let arguments: Vec<_> = options.split(' ').chain([out, "--seed", seed]).collect();
        assert_eq!(rumormill(dir, &arguments).0, Some(0));
    };

    for (out, seed) in [("old", "1"), ("new", "2")] {
        run(out, seed);
        let out = dir.join(out);
        let results = run_directories(&out).into_iter().map(|run| run.join("result.json"));
        for file in results.chain([out.join("summary.json")]) {
            let mut json: Value = read_json(&file);
            poison(&mut json, "\u{1b}]0;title\u{7}\u{9b}2J\r\nFAKE line\u{202e}");
            fs::write(&file, json.to_string()).expect("writable");
        }
    }

    for command in [
        "report new",
        "report new/delta-r1",
        "diff old new",
        "diff old new --json",
        "diff old new --markdown",
        "diff old/delta-r1 new/delta-r1",
    ] {
        let (code, printed) = rumormill(dir, &command.split(' ').collect::<Vec<_>>());
        assert_ne!(code, Some(2), "{command} must show the result instead of rejecting it: {printed:?}");
        assert!(printed.contains("title"), "{command}: {printed:?}");
        let controls = |c: char| (c.is_control() && c != '\n') || c == '\u{202e}';
        assert!(!printed.contains(controls), "{command}: {printed:?}");
        assert!(!printed.lines().any(|line| line.trim_start().starts_with("FAKE")), "{command}: {printed}");
    }

    let summary = fs::read_to_string(dir.join("new/summary.md")).expect("the file was written");
    assert!(!summary.contains('\u{1b}'), "{summary:?}");
    assert!(!summary.contains("\nFAKE"), "{summary:?}");
}

#[test]
fn report_regenerates_the_files_of_a_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let run = [
        "run",
        "--preset",
        "writes",
        "--on",
        "sim",
        "--nodes",
        "60",
        "--seconds",
        "5",
        "--quiet",
        "--out",
        "r",
    ];
    let more = ["--set", "phases.warm_up=1s", "--set", "workload.writes_per_second=4", "--sync", "rumor"];
    let (code, printed) = rumormill(dir.path(), &[&run[..], &more[..]].concat());
    assert_eq!(code, Some(0), "{printed}");

    let first = files(&dir.path().join("r"));
    let rendered = [
        "metrics.prom",
        "report.html",
        "histograms.csv",
        "runs.csv",
        "summary.csv",
        "summary.md",
        "rumor.bandwidth.hgrm",
        "rumor.convergence.hgrm",
        "rumor.delivery.hgrm",
        "rumor.hlog",
    ];
    let exports = ["events.csv", "histograms.hlog", "nodes.csv", "samples.csv", "series.csv", "writes.csv"];
    for (directory, json, others) in
        [("r", "summary.json", &rendered[..]), ("r/rumor-r1", "result.json", &exports)]
    {
        let mut expected = [&[json, "scenario.toml"], others].concat();
        expected.sort_unstable();
        assert_eq!(Vec::from_iter(files(&dir.path().join(directory)).into_keys()), expected);
    }

    for name in rendered.iter().filter(|name| !name.starts_with("rumor.")) {
        fs::remove_file(dir.path().join("r").join(name)).expect("the path exists");
    }
    let (code, printed) = rumormill(dir.path(), &["report", "r"]);
    assert_eq!(code, Some(0), "{printed}");
    assert!(files(&dir.path().join("r")) == first, "the regenerated files differ");
}

#[test]
fn report_needs_only_the_json_file_of_a_summary_or_a_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    assert_eq!(rumormill(dir.path(), &["compare", "--on=sim", "-n5", "-d2s", "--out=r"]).0, Some(0));
    for (directory, json, expected) in [
        (
            "r",
            "summary.json",
            &["metrics.prom", "report.html", "runs.csv", "summary.csv", "summary.json", "summary.md"][..],
        ),
        ("r/full-r1", "result.json", &["result.json"]),
    ] {
        let bare = dir.path().join(json.replace(".json", "-only"));
        fs::create_dir(&bare).expect("writable");
        fs::copy(dir.path().join(directory).join(json), bare.join(json)).expect("it is saved");
        let (code, printed) = rumormill(&bare, &["report", "."]);
        assert_eq!(code, Some(0), "{printed}");
        assert_eq!(Vec::from_iter(files(&bare).into_keys()), expected);
    }
}

#[test]
fn unreadable_results_are_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("r/result.json");
    let report = || error_message(&output(dir.path(), "report r"));
    let mut messages = vec![report()];

    fs::create_dir(dir.path().join("r")).expect("writable");
    messages.push(report());

    fs::write(&file, "{}").expect("writable");
    messages.push(report());

    fs::remove_file(&file).expect("removable");
    fs::create_dir(&file).expect("writable");
    messages.push(report());

    assert_snapshot("errors-results", &messages.join("\n"));
}

#[test]
fn the_schema_is_printed() {
    let (code, schema) = rumormill(Path::new("."), &["keys", "metrics", "--schema"]);
    let schema = Json::parse(schema);
    assert_eq!(code, Some(0));
    assert_eq!(schema["title"], "Run");
    assert!(matches!(schema["properties"]["metrics"], Json::Object(_)), "flattened keys are there");
}

#[test]
fn duplicate_run_directories_are_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let summary = r#"{"schema_version": 3, "runs": [{"directory": "a"}, {"directory": "a"}]}"#;
    fs::write(dir.path().join("summary.json"), summary).expect("writable");
    fs::create_dir(dir.path().join("a")).expect("writable");
    expect_test::expect![[r#"
        error: in .: summary.json was saved by an older version of rumormill (schema version 3)
        hint: read it with the version that saved it, or repeat the benchmark with a new `--out`
    "#]]
    .assert_eq(&error_message(&output(dir.path(), "report .")));
}

#[test]
fn results_from_an_older_version_are_rejected_with_a_hint() {
    let mut messages = String::new();
    for (name, content, line) in [
        ("summary.json", r#"{"schema_version": 1, "runs": 0}"#, "report old"),
        ("summary.json", r#"{"schema_version": 1}"#, "run --on sim --nodes 4 --resume --out old"),
        ("result.json", r#"{"schema_version": 3}"#, "report old"),
    ] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir(dir.path().join("old")).expect("writable");
        fs::write(dir.path().join("old").join(name), content).expect("writable");
        messages += &error_message(&output(dir.path(), line));
    }
    expect_test::expect![[r#"
        error: in old: summary.json was saved by an older version of rumormill (schema version 1)
        hint: read it with the version that saved it, or repeat the benchmark with a new `--out`
        error: refusing to overwrite `old/summary.json`: summary.json was saved by an older version of rumormill (schema version 1)
        hint: choose another directory with `--out`, or move this one away
        error: old/result.json: the file was saved by an older version of rumormill (schema version 3)
        hint: read it with the version that saved it, or repeat the benchmark with a new `--out`
    "#]].assert_eq(&messages);
}

/// The series is computed as events arrive, independently of the summary.
#[test]
#[ignore = "slow: simulates many runs"]
fn the_time_series_agrees_with_the_summary() {
    const PAUSE: &str = r#"--set fault=[{at="5s",kind="pause",nodes=1,for="4s"}]"#;
    for options in [
        "--preset join-storm --rate 20",
        "--preset churn --rate 20 -d 15s",
        "--preset partition",
        "--sync digest --rate 200 --set cluster.keys_per_node=1 -d 15s",
        "--protocol memberlist --rate 5 -d 15s",
        &format!("{PAUSE} --rate 20 -d 15s"),
        &format!("{PAUSE} --rate 20 -d 15s --set workload.measured_nodes=healthy"),
    ] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        // Without a warm-up, both cover the same writes.
        let arguments =
            format!("run --on sim -n 30 --repetitions 1 --set phases.warm_up=0s {options} --out out");
        let output = output(dir.path(), &arguments);
        assert!(output.status.success(), "{options}: {output:?}");

        let out = dir.path().join("out");
        let series = fs::read_to_string(run_directory(&out).join("series.csv")).expect("a series");
        let rows: Vec<Vec<_>> = series.lines().map(|line| line.split(',').collect()).collect();
        let column = |name: &str| -> Vec<f64> {
            let index = rows[0].iter().position(|heading| *heading == name).expect("a column");
            rows[1..].iter().filter_map(|row| row[index].parse().ok()).collect()
        };

        let run = result(&out);
        let [p99, max] = [metric::CONVERGENCE_P99, metric::CONVERGENCE.at(Statistic::Max)]
            .map(|metric| run.number(metric));
        let peak = column("convergence-p99").into_iter().fold(0.0, f64::max);
        assert!((0.99 * p99..=1.01 * max).contains(&peak), "{options}: {peak} vs. {p99}");
    }
}
