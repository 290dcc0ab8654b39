//! Tests the command `gate`: it finds planted bugs, harmless changes pass, and it never passes without a comparison.
//!
//! This test program also acts as the program of an author, if [`PROGRAM`] is set in its environment. It has the command line of
//! rumormill and the protocol `heartbeats`.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, ExitCode, Output},
};

use serde_json::Value;
use tempfile::TempDir;

const PROGRAM: &str = "RUMORMILL_TEST_PROGRAM";

/// If this is set as well, results say that the machine was busy.
const BUSY: &str = "RUMORMILL_TEST_BUSY";

/// Planted bugs, and a metric that each makes worse.
const BUGS: [(&str, &str); 10] = [
    ("skips-child", "Writes that some node lacked"),
    ("asks-for-ever", "Dead nodes that some node missed"),
    ("ignores-restarts", "Recovery after the end of a fault"),
    ("forgets-the-dead", "Recovery after the end of a fault"),
    ("answers-wrong-node", "Writes that some node lacked"),
    ("searches-first-writes", "Writes that some node lacked"),
    ("loses-refutation", "Recovery after the end of a fault"),
    ("loses-timer", "Recovery after the end of a fault"),
    ("drops-dead-writers", "Writes that some node lacked"),
    ("lists-only-live", "All nodes know a new node"),
];

/// Changes that must pass.
const HARMLESS: [&str; 5] = [
    "node.change=other-phases",
    "node.change=sends-backwards",
    "node.change=asks-backwards",
    "node.change=shorter-answers",
    "node.heartbeat_interval=1010ms",
];

/// Runs the command line with the protocol `heartbeats`, if the environment asks for it.
pub(crate) fn run_as_changed_version() -> Option<ExitCode> {
    env::var_os(PROGRAM)?;
    let mut registry = rumormill::standard_registry();
    registry.extend(rumormill_buggy::all());
    let code = rumormill::run_command_line(&registry);
    if env::var_os(BUSY).is_some() {
        say_that_the_machine_was_busy();
    }
    Some(code)
}

pub(crate) fn run_tests() {
    nine_of_ten_planted_bugs_are_found();
    harmless_changes_pass();
    the_advice_shows_the_first_mistake();
    limits_replace_the_usual_ones();
    the_same_faults_break_only_the_new_version();
    faults_that_were_not_tried_leave_the_answer_open();
    a_library_that_only_a_fault_crashes_is_worse();
    a_program_without_its_own_protocol_needs_a_choice();
    a_build_during_the_runs_changes_nothing();
    the_old_version_is_built_where_relative_paths_work();
    a_busy_machine_measures_no_times();
    the_answer_can_be_json();
}

/// Changes the result of this process: all nodes woke up 3 s late.
fn say_that_the_machine_was_busy() {
    let out = env::args().skip_while(|argument| argument != "--out").nth(1);
    let Some(file) = out.map(|out| Path::new(&out).join("result.json")) else { return };
    let mut result: Value = serde_json::from_slice(&fs::read(&file).expect("a result")).expect("it is JSON");
    result["variants"][0]["scheduler_lag_us"]["p99"] = 3_000_000.into();
    result["verdict"]["status"] = "saturated".into();
    result["verdict"]["reasons"] = vec!["Stop other programs."].into();
    fs::write(file, result.to_string()).expect("it can be changed");
}

fn a_busy_machine_measures_no_times() {
    for (bug, code, answer) in [
        ("none", 3, "NOT MEASURED: this machine is too busy. Stop other programs. Use fewer nodes"),
        ("skips-child", 1, "worse in \"Writes that some node lacked at the end\""),
    ] {
        let home = home(&format!("node.bug={bug}"));
        for version in ["old", "new"].map(|name| home.path().join(name)) {
            let script = fs::read_to_string(&version).expect("a script");
            fs::write(&version, script.replace("exec", &format!("export {BUSY}=1\nexec")))
                .expect("it can be changed");
        }
        let (found, text) = gate(home.path(), "./old ./new --on sim --out found");
        assert!(found == code && text.replace('\n', " ").contains(answer), "{found}: {text}");
    }
}

fn the_answer_can_be_json() {
    let (code, text) = compare("node.bug=skips-child", "--json --quiet");
    let answer: Value = serde_json::from_str(&text).unwrap_or_else(|_| panic!("only JSON: {text}"));
    assert!(code == 1 && answer["verdict"] == "regression", "{text}");
    let metrics = answer["metrics"].as_array().expect("a list");
    assert!(metrics.iter().any(|row| row["metric"] == "missing" && row["is_worse"] == true), "{text}");
}

fn nine_of_ten_planted_bugs_are_found() {
    let mut missed = Vec::new();
    for (bug, metric) in BUGS {
        let (code, text) = compare(&format!("node.bug={bug}"), "");
        let verdict = verdict(&text);
        if code != 1 || !verdict.contains(metric) || !verdict.contains("See why: ./new ") {
            println!("{bug}: exit code {code}\n{text}");
            missed.push(bug);
        }
    }
    assert!(missed.len() <= 1, "{missed:?}");
}

fn harmless_changes_pass() {
    for change in HARMLESS {
        let (code, text) = compare(change, "");
        assert!(code == 0 && text.contains("\nNo regression.\n"), "{change}: exit code {code}\n{text}");
    }
}

fn the_advice_shows_the_first_mistake() {
    let home = home("node.bug=ignores-restarts");
    let (code, text) = gate(home.path(), "./old ./new --on sim --out found");
    assert_eq!(code, 1, "{text}");
    let (_, advice) = text.split_once("See why: ./new ").expect("an advice");
    let mut words = advice.lines().next().unwrap_or_default().split(' ');
    assert_eq!(words.next(), Some("explain"), "{text}");
    let (code, story) = answer(Command::new("./new").current_dir(home.path()).arg("explain").args(words));
    assert!(code == 0 && story.contains("and still considers it dead until the end"), "{text}{story}");
    let comment = fs::read_to_string(home.path().join("found/comment.md")).expect("a comment");
    let first = comment.lines().next().unwrap_or_default();
    assert!(first.contains("Recovery after") && first.contains("`./new explain new/r0"), "{first}");
}

fn limits_replace_the_usual_ones() {
    // Fewer heartbeats: 1/3 fewer bytes, and a detection that takes half as long again.
    let slower = "node.heartbeat_interval=1500ms";
    let (code, text) = compare(slower, "--require bandwidth<=+50%");
    assert!(
        code == 1 && verdict(&text).contains("\"Detection (all nodes know of a death), p50\" (+"),
        "{text}"
    );
    let (code, text) = compare(slower, "--only bandwidth");
    assert_eq!(code, 0, "{text}");
    let (code, text) = compare("node.bug=none", "--require detection<=1s");
    assert!(code == 1 && text.contains("detection<=1s is not kept"), "{text}");
    // 5 heartbeats in 4 s instead of 4.
    let (code, text) = compare("node.heartbeat_interval=800ms", "");
    assert!(code == 1 && verdict(&text).contains("\"Bandwidth (sent per node), mean\" (+"), "{text}");
}

fn the_same_faults_break_only_the_new_version() {
    let home = home("node.bug=buries-leavers");
    let (code, text) = gate(home.path(), "./old ./new --on sim --out found --only bandwidth --hunt");
    let verdict = verdict(&text);
    assert!(code == 1 && verdict.contains("leaves and returns after"), "{text}");
    // The run that shows it is kept.
    assert!(verdict.contains("See why: ./new explain found/fault-1"), "{text}");
    let mut explain = Command::new("./new");
    let (code, story) = answer(explain.current_dir(home.path()).args(["explain", "found/fault-1"]));
    assert!(code == 0 && story.contains(" leaves"), "{story}");
}

fn faults_that_were_not_tried_leave_the_answer_open() {
    let (code, text) = compare("node.bug=none", "--only bandwidth --hunt --budget 1ms");
    let text = text.replace('\n', " ");
    assert!(code == 3 && text.contains("were not tried") && text.contains("need about --budget "), "{text}");
}

/// The nodes of this library do nothing, and its new version crashes when a node stands still.
fn a_library_that_only_a_fault_crashes_is_worse() {
    let home = tempfile::tempdir().expect("a temporary directory");
    let repository = home.path().join("repository");
    let write_library = |on_pause: &str| {
        let cases = format!(r#"pause) {on_pause} ;; run) echo "at $time" ;;"#);
        let script =
            format!("echo lacks dead; while read -r what time rest; do case $what in {cases} esac; done");
        fs::write(repository.join("nodes.sh"), script).expect("a file");
    };
    fs::create_dir(&repository).expect("a directory");
    write_library(":");
    git(&repository, "init --quiet --initial-branch main");
    git(&repository, "add .");
    git(&repository, "-c user.name=Test -c user.email=test@example.org commit --quiet --message First");
    write_library("kill -FPE $$");
    let options = "gate --base main --preset idle --nodes 3 --only bandwidth --hunt --budget 30m --out found";
    let (code, text) = answer(rumormill(&repository, options).args(["--library", "sh nodes.sh"]));
    let verdict = verdict(&text);
    assert!(code == 1 && verdict.contains("stands still for 2 s, the new library crashes"), "{text}");
    let scenario = fs::read_to_string(repository.join("found/failure.toml")).expect("a scenario");
    assert!(scenario.contains(r#"kind = "pause""#), "{scenario}");
}

fn a_program_without_its_own_protocol_needs_a_choice() {
    let home = home("node.bug=none");
    let rumormill = env!("CARGO_BIN_EXE_rumormill");
    let line = format!("{rumormill} {rumormill} --on sim --nodes 10");
    let (code, text) = gate(home.path(), &line);
    assert!(code == 2 && text.contains("choose one, such as --protocol memberlist"), "{text}");
    let (code, text) = gate(home.path(), &format!("{line} --protocol memberlist"));
    assert!(code == 0 && text.starts_with("Compares the protocol memberlist of "), "{text}");
    let (code, text) = gate(home.path(), "./old ./new --on sim --set node.unknown=1 --out other");
    assert!(
        code == 2 && text.starts_with("Compares the protocol heartbeats of ./old and ./new.\n"),
        "{text}"
    );
    assert!(text.contains("the new version does not run"), "{text}");
}

fn a_build_during_the_runs_changes_nothing() {
    let home = home("node.bug=none");
    let new = home.path().join("new");
    let script = fs::read_to_string(&new).expect("a script");
    let build = "[ \"$1\" != run ] || sed -i s/bug=none/bug=skips-child/ new\nexec";
    fs::write(&new, script.replace("exec", build)).expect("it can be changed");
    let (code, text) = gate(home.path(), "./old ./new --on sim --nodes 12");
    assert!(code == 0 && text.contains("\nNo regression.\n"), "{text}");
    assert!(fs::read_to_string(&new).expect("a script").contains("skips-child"), "it was built");
}

/// The author's repository is next to a library, which the build needs.
fn the_old_version_is_built_where_relative_paths_work() {
    let home = home("node.bug=none");
    let library = home.path().join("library");
    let repository = home.path().join("repository");
    fs::create_dir(&library).expect("a directory");
    fs::create_dir(&repository).expect("a directory");
    fs::rename(home.path().join("new"), library.join("node")).expect("it moves");
    fs::write(repository.join("bug"), "none").expect("a file");
    git(&repository, "init --quiet --initial-branch main");
    git(&repository, "add .");
    git(&repository, "-c user.name=Test -c user.email=test@example.org commit --quiet --message First");
    fs::write(repository.join("bug"), "asks-for-ever").expect("a file");
    let build = r#"sed "s/bug=none/bug=$(cat bug)/" ../library/node >node && chmod +x node"#;
    let gate = |build: &str| {
        let mut command = rumormill(&repository, "gate ./node --base main --on sim --nodes 12");
        answer(command.args(["--build", build]))
    };
    let (code, text) = gate(build);
    assert!(code == 1 && text.contains("Compares the protocol heartbeats of ./node in main and"), "{text}");
    assert!(text.contains("Dead nodes that some node missed"), "{text}");
    // The old version has no such file.
    fs::write(repository.join("new-file"), "").expect("a file");
    let (code, text) = gate("cat new-file && touch node");
    assert!(code == 2 && text.contains("cat: new-file: No such file"), "{text}");
    assert!(text.contains("the old version cannot be built"), "{text}");
}

/// The explanation of a regression, in one line.
fn verdict(text: &str) -> String {
    text.split_once("REGRESSION").unwrap_or_default().1.replace('\n', " ")
}

/// Compares the correct protocol with one that has this setting.
fn compare(setting: &str, options: &str) -> (i32, String) {
    gate(home(setting).path(), &format!("./old ./new --on sim --out found {options}"))
}

/// A directory with two versions of a program. The new one always has this setting.
fn home(setting: &str) -> TempDir {
    let home = tempfile::tempdir().expect("a temporary directory");
    let program = env::current_exe().expect("the path of this program");
    for (name, setting) in [("old", "node.bug=none"), ("new", setting)] {
        let file = home.path().join(name);
        let set = format!("[ \"$1\" != run ] || set -- \"$@\" --set {setting}");
        let script = format!("#!/bin/sh\nexport {PROGRAM}=1\n{set}\nexec {} \"$@\"\n", program.display());
        fs::write(&file, script).expect("a file");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).expect("an executable");
    }
    home
}

fn gate(home: &Path, line: &str) -> (i32, String) {
    answer(&mut rumormill(home, &format!("gate {line}")))
}

fn rumormill(home: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rumormill"));
    command.current_dir(home).args(line.split_whitespace());
    command
}

/// The exit code and the output.
fn answer(command: &mut Command) -> (i32, String) {
    let Output { status, stdout, stderr } = command.output().expect("it runs");
    let text = String::from_utf8_lossy(&stdout).into_owned() + &String::from_utf8_lossy(&stderr);
    (status.code().expect("it ends by itself"), text)
}

fn git(repository: &Path, line: &str) {
    let status = Command::new("git").current_dir(repository).args(line.split_whitespace()).status();
    assert!(status.expect("git runs").success(), "git {line}");
}
