//! No name that a script can use disappears.

use std::{collections::BTreeSet, fs, path::Path};

use itertools::Itertools;
use regex_lite::Regex;
use rumormill_report::{Detail, Layout, export::KeyColumns, histogram_files, run_files, summary_files};
use rumormill_results::{Metric, Report};

use super::releases;
use crate::{
    common::Json,
    support::{REPOSITORY, output},
};

const HAS_PROGRAMS: bool = cfg!(all(target_os = "linux", feature = "programs"));

#[test]
fn every_released_name_still_exists() {
    let current = BTreeSet::from_iter([commands(), keys(), metrics(), columns(), action_inputs()].concat());
    // The next release starts from this file.
    let list: String = current.iter().map(|name| format!("{name}\n")).collect();
    fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join("names.txt"), list).expect("writable");

    for release in releases() {
        let file = release.join("names.txt");
        let released = fs::read_to_string(&file).expect("each release lists its names");
        let expected = released.lines().filter(|name| HAS_PROGRAMS || !name.contains(" --program "));
        let missing = expected.filter(|name| !current.contains(*name)).join("\n");
        assert!(missing.is_empty(), "these names of {} are gone:\n{missing}", file.display());
    }
}

fn stdout(arguments: &str) -> String {
    let printed = output(Path::new("."), arguments);
    assert!(printed.status.success(), "{arguments}: {printed:?}");
    String::from_utf8(printed.stdout).expect("UTF-8")
}

/// The first group of each match.
fn captures(pattern: &str, text: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).expect("a valid pattern");
    pattern.captures_iter(text).map(|found| found[1].to_owned()).collect()
}

/// The commands with their options, aliases and listed values.
fn commands() -> Vec<String> {
    let help = stdout("--help");
    let (groups, _) = help.split_once("\nOptions:").expect("the commands come first");

    let mut names = options("rumormill", &help);
    for command in captures(r"(?m)^  ([a-z]+) ", groups) {
        names.extend(options(&command, &stdout(&format!("{command} --help"))));
        names.push(format!("command {command}"));
    }
    names
}

fn options(command: &str, help: &str) -> Vec<String> {
    // An option or an argument, followed by its indented description.
    let entry = Regex::new(r"(?m)^ {2,6}(?:(-\w), )?(--[\w-]+|[<\[][\w.]+[>\]]).*\n((?: {10}.*\n)+)")
        .expect("a valid pattern");

    let mut names = Vec::new();
    for found in entry.captures_iter(help) {
        // No script spells out an argument's placeholder.
        let option = if found[2].starts_with("--") { &found[2] } else { "ARGUMENT" };
        let description = found[3].split_whitespace().join(" ");
        let listed = |label: &str| {
            let lists = captures(&format!(r"\[{label}: ([^\]]+)\]"), &description);
            lists.iter().flat_map(|list| list.split(", ")).map(str::to_owned).collect_vec()
        };

        let mut spellings = listed("alias(?:es)?");
        spellings.push(option.to_owned());
        spellings.extend(found.get(1).map(|short| short.as_str().to_owned()));
        names.extend(spellings.iter().map(|spelling| format!("option {command} {spelling}")));

        let mut values = listed("possible values");
        values.extend(captures(r"(?m)^ +- ([\w-]+):", &found[3]));
        names.extend(values.iter().map(|value| format!("option {command} {option} {value}")));
    }
    names
}

/// The scenario keys and their choices. Each protocol has its own `node` table.
fn keys() -> Vec<String> {
    let mut names = Vec::new();
    for option in options("keys", &stdout("keys --help")) {
        let Some(protocol) = option.strip_prefix("option keys --protocol ") else { continue };
        for key in Json::parse(stdout(&format!("keys --json --protocol {protocol}"))).items() {
            let path = key["path"].text();
            let name = if path.starts_with("node.") {
                format!("key {protocol} {path}")
            } else {
                format!("key {path}")
            };
            names.extend(key["values"].items().iter().map(|choice| format!("{name} {}", choice[0].text())));
            names.push(name);
        }
    }
    names
}

fn metrics() -> Vec<String> {
    let metrics = Json::parse(stdout("keys metrics --all --json"));
    let name = |metric: &Json| format!("metric {} {}", metric["name"].text(), metric["unit"].text());
    metrics.items().iter().map(name).collect()
}

/// The columns of each CSV file. Empty ones are omitted, so this needs a run that has a value for all of them.
fn columns() -> Vec<String> {
    let settings = ["cluster.nodes=6", "topology=three-zones", "workload.writes_per_second=5"];
    let mut run = rumormill::simulate(&rumormill::standard_registry(), "crash", &settings).expect("it runs");
    for metric in Metric::all() {
        run.metrics.set(metric, 1.0);
    }
    for sample in &mut run.recording.series {
        sample.cpu_fraction = Some(0.5);
        sample.peak_rss_bytes = Some(1);
    }

    let mut files = run_files(&run, &KeyColumns::default());
    let report = Report::from(run);
    files.extend(summary_files(&report, &Layout::new(&report, Detail::Summary)));
    files.extend(histogram_files(&report.summary, report.histograms.iter().cloned()));

    let mut names = Vec::new();
    for file in files.iter().filter(|file| file.name.ends_with(".csv")) {
        let mut table = csv::Reader::from_reader(&file.content[..]);
        for column in table.headers().expect("a header") {
            // Which types of message a node sends is its own business.
            let column =
                if column.starts_with("bandwidth-cluster:") { "bandwidth-cluster:TYPE" } else { column };
            names.push(format!("column {} {column}", file.name));
        }
    }
    names
}

fn action_inputs() -> Vec<String> {
    let action = fs::read_to_string(Path::new(REPOSITORY).join("action.yml")).expect("readable");
    let inputs = captures(r"(?m)^  (\w+):\n    description:", &action);
    inputs.iter().map(|input| format!("input {input}")).collect()
}
