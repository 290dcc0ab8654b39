//! Runs the commands of the README and the guides on small clusters.
//!
//! A code block runs if it begins with `rumormill` or `cargo`. A `text` block after it is sample output, whose
//! rows must appear in the real output. The blocks of a section share a directory. Words after a block's
//! language, which readers don't see, change how it is treated:
//!
//! - `sh skip` isn't checked.
//! - `sh needs serf` runs only if that program is installed and may run.
//! - `toml wan.toml` is a file for the following commands, and `toml >>wan.toml` appends to it.
//! - `yaml steps` is a GitHub workflow whose commands run.

use std::{collections::BTreeSet, fs, os::unix::fs::symlink, path::Path, sync::Mutex, thread};

use regex_lite::{Captures, Regex};

use crate::{
    process::clean_command,
    support::{REPOSITORY, binary, report_skipped},
};

/// These pages need hosts, several terminals or the reader's own code. Other checks run their examples.
const SKIPPED: [&str; 4] = ["hosts.md", "library.md", "node.md", "programs.md"];

/// Sections with real nodes mostly wait.
const PARALLEL_SECTIONS: usize = 4;

/// Exit code 1 depends on the size of the cluster, and 3 on the machine. Any other failure ends the block.
const PRELUDE: &str = r#"
set -eo pipefail
exec 2>&1
rumormill() {
    local code=0
    timeout 15m "$RUMORMILL" "$@" || code=$?
    ((code == 1 || code == 3)) || return "$code"
}
cargo() { :; }
git() { :; }
GITHUB_SHA=HEAD GITHUB_STEP_SUMMARY=summary.md RUNNER_TEMP=runner
"#;

#[test]
#[ignore = "slow, and requires bash and Python"]
fn the_documented_commands_work() {
    let root = Path::new(REPOSITORY);
    let guides = fs::read_dir(root.join("docs/guide")).expect("readable").flatten().map(|entry| entry.path());
    let pages: Vec<_> = guides
        .chain(["README.md", "docs/reference/results.md"].map(|page| root.join(page)))
        .filter(|page| !SKIPPED.iter().any(|name| page.ends_with(name)))
        .map(|page| fs::read_to_string(page).expect("readable"))
        .collect();

    let sections = Mutex::new(pages.iter().flat_map(|page| page.split("\n## ")));
    let next = || sections.lock().expect("not poisoned").next();
    thread::scope(|scope| {
        for _ in 0..PARALLEL_SECTIONS {
            scope.spawn(|| std::iter::from_fn(next).for_each(check_section));
        }
    });
}

fn check_section(section: &str) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    for name in ["bench-results", "crates", "examples", "scripts"] {
        symlink(Path::new(REPOSITORY).join(name), dir.join(name)).expect("writable");
    }

    let mut output = None;
    for block in regex(r"(?ms)^```([^\n]*)\n(.*?)^```$").captures_iter(section) {
        let code = &block[2];
        match block[1].split_whitespace().collect::<Vec<_>>()[..] {
            [_, "skip"] => output = None,
            ["yaml", "steps"] => output = run(dir, &workflow_commands(code)),
            ["sh", "needs", program] => output = run(dir, &format!("hash {program} || exit 69\n{code}")),
            ["toml" | "csv" | "yaml", name] => write_file(dir, name, code),
            _ if code.starts_with("rumormill ") || code.starts_with("cargo ") => output = run(dir, code),
            ["text"] => output.iter().for_each(|output| assert_has_rows(output, code)),
            _ => {}
        }
    }
}

fn write_file(dir: &Path, name: &str, content: &str) {
    let path = dir.join(name.trim_start_matches(">>"));
    let earlier =
        if name.starts_with(">>") { fs::read_to_string(&path).expect("it exists") } else { String::new() };
    fs::write(path, earlier + &scale_down(content)).expect("writable");
}

/// Returns the output of the commands, unless this machine can't run them.
fn run(dir: &Path, commands: &str) -> Option<String> {
    let script = PRELUDE.to_owned() + &scale_down(commands);
    let mut bash = clean_command("bash");
    let finished =
        bash.current_dir(dir).env("RUMORMILL", binary()).args(["-c", &script]).output().expect("bash");

    let output = String::from_utf8_lossy(&finished.stdout).into_owned();
    match finished.status.code() {
        Some(0) => return Some(output),
        Some(69) => report_skipped("a guide needs a program that is missing"),
        Some(2) if output.contains("namespaces") => report_skipped("a guide needs network namespaces"),
        _ => panic!("{commands}\n{output}"),
    }
    None
}

/// Limits clusters to about 20 nodes, while keeping different sizes distinct, and shortens their runs.
fn scale_down(text: &str) -> String {
    let fewer = |nodes: &Captures| match nodes[0].parse::<usize>() {
        Ok(..=20) => nodes[0].to_owned(),
        _ => (10 + 2 * nodes[0].len()).to_string(),
    };
    let text = regex(r"nodes[ =]+[\d\[](\d|\Bk|[, ])*").replace_all(text, |sizes: &Captures| {
        regex(r"\d+").replace_all(&sizes[0].replace('k', "000"), fewer).into_owned()
    });

    let text = text.replace("cargo run --release -- ", "rumormill ");
    let text: String = text.split_inclusive('\n').map(shorten_real_run).collect();
    text.replace("rumormill load", "rumormill load --max-rate 20")
}

fn shorten_real_run(line: &str) -> String {
    if regex("--on sim|epidemic|--print").is_match(line) {
        return line.to_owned();
    }
    let shorter = if line.contains("--nodes") { "$0 --duration 6s" } else { "$0 --duration 6s --nodes 20" };
    let line = regex(r" (-d|--duration) \S+").replace_all(line, "");
    regex("rumormill (run|compare|load)").replace_all(&line, shorter).into_owned()
}

fn workflow_commands(workflow: &str) -> String {
    let mut script = String::new();
    for variable in regex(r"(?m)^ +([A-Z]+): (.+)$").captures_iter(workflow) {
        variable.expand("$1='$2'\n", &mut script);
    }

    let mut lines = workflow.split_inclusive('\n').peekable();
    while let Some(line) = lines.next() {
        let Some((before, command)) = line.split_once(" run: ") else { continue };
        script += command.trim_start_matches('|');
        while let Some(more) = lines.next_if(|line| line.starts_with(&" ".repeat(before.len() + 2))) {
            script += more;
        }
    }
    regex(r"\$\{\{.*?\}\}").replace_all(&script, "HEAD").into_owned()
}

/// Ignores what depends on the size: percentiles, warning markers and load steps.
fn assert_has_rows(output: &str, sample: &str) {
    let sample = regex(r" \[[\d,]+\]").replace_all(sample, "");
    for row in regex(r"(?m)^ *([A-Za-z]\S*(?: [^\s,]+)*)(?:, p\d+)?.*? {2,}[\d<>]").captures_iter(&sample) {
        assert!(output.contains(&row[1]), "no row {:?} in\n{output}", &row[1]);
    }
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

/// Finds the codes in the source, where they follow a severity or are constants in `problem.rs`.
#[test]
fn the_reference_lists_every_warning_code() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let codes = |pattern: &str, text: &str| -> BTreeSet<String> {
        Regex::new(pattern)
            .expect("a valid pattern")
            .captures_iter(text)
            .map(|found| found[1].to_owned())
            .collect()
    };
    let read = |path: &Path| fs::read_to_string(root.join(path)).expect("a readable file");

    let mut source = String::new();
    let mut paths = vec![root.join("crates")];
    while let Some(path) = paths.pop() {
        if path.extension().is_some_and(|extension| extension == "rs") {
            source += &read(&path);
        } else if !path.ends_with("tests") && !path.ends_with("target") {
            paths.extend(fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path()));
        }
    }

    let mut declared =
        codes(r#"\b(?:Warning|Stopped|Delayed|Saturated|Invalid|severity),\s+"([a-z0-9-]+)"[,)]"#, &source);
    declared
        .extend(codes(r#"&str = "(.+)""#, &read(Path::new("crates/core/results/src/warning/problem.rs"))));
    let listed = codes(r"(?m)^\| `(.+?)`", &read(Path::new("docs/reference/verdicts.md")));
    let differing = &declared ^ &listed;
    assert!(differing.is_empty(), "update docs/reference/verdicts.md for {differing:?}");
}
