//! Saved results open without losing anything, and stay usable as baselines.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rumormill_results::{Summary, SummaryKind};
use rumormill_sweep::files::{result, schema, summary};
use serde_json::Value;
use tempfile::TempDir;

use super::{children, releases};
use crate::{
    common::Json,
    support::{normalized_stdout, raw_command, read_csv, read_json},
};

/// A result directory or a baseline.
struct Frozen {
    path: PathBuf,
    summary_file: PathBuf,
    summary: Summary,
}

impl Frozen {
    fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for path in releases().iter().flat_map(|release| children(release)) {
            if path.ends_with("node") {
                continue;
            }
            let summary_file = if path.is_dir() { path.join(Summary::FILE) } else { path.clone() };
            if summary_file.extension().is_some_and(|extension| extension == "json") {
                let summary = summary::read_file(&summary_file).expect("it opens").expect("a summary");
                all.push(Self { path, summary_file, summary });
            }
        }
        assert!(all.len() >= 11);
        all
    }

    /// A directory with a copy named `old`, because `report` writes into a result.
    fn copy(&self) -> TempDir {
        let dir = tempfile::tempdir().expect("a temporary directory");
        copy_tree(&self.path, &dir.path().join("old"));
        dir
    }
}

fn copy_tree(from: &Path, to: &Path) {
    if from.is_file() {
        fs::copy(from, to).expect("writable");
        return;
    }
    fs::create_dir(to).expect("writable");
    for child in children(from) {
        copy_tree(&child, &to.join(child.file_name().expect("a name")));
    }
}

/// Checks that `read` has every value of `saved` in the same place. It may have more fields.
#[track_caller]
fn assert_keeps(saved: &Value, read: &Value, path: &str) {
    match saved {
        Value::Object(fields) => {
            for (name, field) in fields {
                assert_keeps(field, &read[name], &format!("{path}.{name}"));
            }
        }
        Value::Array(items) => {
            assert_eq!(Some(items.len()), read.as_array().map(Vec::len), "{path}");
            for (index, item) in items.iter().enumerate() {
                assert_keeps(item, &read[index], &format!("{path}.{index}"));
            }
        }
        _ => assert_eq!(saved, read, "{path}"),
    }
}

/// Most fields have a default, so one that was renamed without an upgrade would otherwise just read as empty.
#[test]
fn reading_drops_no_field() {
    let upgraded = |file: &Path, schema: &schema::Schema| {
        let mut json = read_json(file);
        schema.upgrade(&mut json).expect("it opens");
        json
    };

    for frozen in Frozen::all() {
        let file = &frozen.summary_file;
        let read = serde_json::to_value(&frozen.summary).expect("plain data");
        assert_keeps(&upgraded(file, &schema::SUMMARY), &read, &file.to_string_lossy());

        let files =
            frozen.summary.runs.iter().map(|run| frozen.path.join(&run.directory).join(result::RESULT));
        for file in files.filter(|file| file.exists()) {
            let read = serde_json::to_value(result::read(&file).expect("it opens")).expect("plain data");
            assert_keeps(&upgraded(&file, &schema::RUN), &read, &file.to_string_lossy());
        }
    }
}

/// The cells of a CSV file, by line and column.
fn cells(file: &Path) -> Value {
    serde_json::to_value(read_csv(file)).expect("plain data")
}

#[test]
fn report_prints_each_result_and_exports_the_same_figures() {
    for frozen in Frozen::all() {
        let dir = frozen.copy();
        let copy = dir.path().join("old");
        let Frozen { path, summary, .. } = frozen;
        let printed = normalized_stdout(&mut raw_command(dir.path(), "report old"), 0);
        assert!(printed.contains(&format!("{} old", summary.status)), "{printed}");
        if path.is_file() || summary.kind == SummaryKind::Diff {
            continue;
        }

        for name in ["summary.csv", "runs.csv"] {
            assert_keeps(&cells(&path.join(name)), &cells(&copy.join(name)), name);
        }
        let [saved, exported] = [&path, &copy]
            .map(|result| fs::read_to_string(result.join("metrics.prom")).expect("it is saved"));
        for sample in saved.lines().filter(|line| !line.starts_with('#')) {
            assert!(exported.lines().any(|line| line == sample), "{sample}");
        }
        assert!(fs::read_to_string(copy.join("report.html")).expect("it is restored").contains("<svg"));
        normalized_stdout(
            &mut raw_command(dir.path(), &format!("report old/{}", summary.runs[0].directory)),
            0,
        );
    }
}

/// Checks that `diff` reaches a verdict on every row, unless a model has changed. Which one depends on today's figures.
#[track_caller]
fn assert_comparable(dir: &Path, frozen: &Frozen) {
    // A single run needs a threshold.
    let has_one_run =
        !frozen.summary.is_load_test() && frozen.summary.runs.len() == frozen.summary.rows.len();
    let threshold = if has_one_run { "--threshold bandwidth<=+10%" } else { "" };
    let printed = raw_command(dir, &format!("diff old new --json {threshold}")).output().expect("it runs");
    if frozen.path.ends_with("0.1.0/baseline.json") {
        let reasons = &Json::parse(&printed.stdout)["reasons"];
        assert!(
            reasons.items().len() == 1 && reasons[0] == "the memberlist model changed in method 2",
            "{reasons}"
        );
        return;
    }
    assert!(matches!(printed.status.code(), Some(0 | 1)), "{}: {printed:?}", frozen.path.display());

    let diff = &Json::parse(&printed.stdout)["diff"];
    if frozen.summary.is_load_test() {
        assert_eq!(diff["variants"].items().len(), frozen.summary.load_tests().len(), "{diff}");
    } else {
        let bandwidths = diff["rows"].items().iter().filter(|row| row["metric"] == "bandwidth-mean");
        assert_eq!(bandwidths.count(), frozen.summary.rows.len(), "{diff}");
        assert_eq!(diff["vanished"].items().len(), 0, "{diff}");
    }
}

#[test]
fn diff_compares_each_result_with_a_fresh_one() {
    // The runs behind a diff are saved elsewhere, so it was never a baseline.
    for frozen in Frozen::all().iter().filter(|frozen| frozen.summary.kind != SummaryKind::Diff) {
        let dir = frozen.copy();
        let line = shlex::split(&frozen.summary.invocation.command).expect("a command line");
        normalized_stdout(raw_command(dir.path(), "").args(&line[1..]).args(["--quiet", "--out=new"]), 0);
        assert_comparable(dir.path(), frozen);
    }
}

/// Its limit on convergence comes from six writes.
#[test]
fn a_noisy_load_baseline_still_tells_a_slowdown_from_none() {
    let frozen = Frozen::all().into_iter().find(|frozen| frozen.path.ends_with("0.1.0/load-baseline.json"));
    let frozen = frozen.expect("it is frozen");
    let dir = frozen.copy();
    let line = shlex::split(&frozen.summary.invocation.command).expect("a command line");
    for (interval, code) in [("1s", 0), ("1500ms", 1)] {
        let mut load = raw_command(dir.path(), "");
        load.args(&line[1..]).args(["--quiet", "--overwrite", "--out=new", "--interval", interval]);
        normalized_stdout(&mut load, 0);
        let text = normalized_stdout(&mut raw_command(dir.path(), "diff old new"), code);
        assert!(text.contains("rests on only 6 writes"), "{text}");
    }
}

#[test]
fn a_saved_scenario_repeats_its_experiment() {
    for frozen in Frozen::all().iter().filter(|frozen| frozen.path.join(result::SCENARIO).exists()) {
        let dir = frozen.copy();
        let command = match frozen.summary.load_tests() {
            [] => "run".to_owned(),
            [test, ..] => format!("load --max-rate {}", test.sustained),
        };
        let line = format!("{command} old/scenario.toml --quiet --out new");
        normalized_stdout(&mut raw_command(dir.path(), &line), 0);
        assert_comparable(dir.path(), frozen);
    }
}
