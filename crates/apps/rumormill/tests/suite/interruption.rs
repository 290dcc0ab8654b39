//! An interrupted run saves its measurements and is marked as invalid.

use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use serde_json::Value;

use crate::support::{BINARY, result, summary};

/// A run that only ends when it is interrupted.
const LONG: [&str; 10] = [
    "compare",
    "-v",
    "--clock=real",
    "--nodes",
    "10",
    "--seconds",
    "3600",
    "--out",
    "result",
    "--set=phases.warm_up=100ms",
];

fn command(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    command.current_dir(dir).args(arguments).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

fn begin(dir: &Path, arguments: &[&str]) -> Child {
    command(dir, arguments).spawn().expect("the binary runs")
}

fn send(signal: &str, run: &Child) {
    let sent = Command::new("kill").args([signal, &run.id().to_string()]).status();
    assert!(sent.expect("`kill` is installed").success());
}

/// Sends the signals when the log shows this phase. Returns the exit code and the result of the only saved
/// run.
fn interrupt_in(phase: &str, signals: &[&str]) -> (Option<i32>, Value) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut run = begin(dir.path(), &LONG);
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    let seen = lines.any(|line| line.expect("text").contains(phase));
    assert!(seen, "the run ended before {phase}");

    let process = run.id();
    let kill: String = signals.iter().map(|signal| format!("kill {signal} {process}; ")).collect();
    let sent = Command::new("sh").args(["-c", &kill]).status();
    assert!(sent.expect("`sh` is installed").success());

    // Read the remaining output, because a full pipe would block the process.
    let rest: Vec<_> = lines.map(|line| line.expect("text")).collect();
    let code = run.wait().expect("the process was spawned").code();
    assert!(rest.iter().any(|line| line.contains("interrupted")), "{rest:?}");

    let scenario = fs::read_to_string(dir.path().join("result/scenario.toml")).expect("it is saved");
    assert!(scenario.contains("nodes = 10"), "{scenario}");
    let out = dir.path().join("result");
    assert_eq!(summary(&out)["status"], "INVALID");
    (code, result(&out))
}

fn assert_interrupted(verdict: &Value) {
    assert_eq!(verdict["status"], "invalid");
    let reasons = verdict["reasons"].as_array().expect("a list");
    assert!(reasons.iter().any(|reason| reason["code"] == "interrupted"), "{reasons:?}");
}

#[test]
fn finished_measurements_are_saved_and_other_variants_skipped() {
    let (code, result) = interrupt_in("phase=measure", &["-INT"]);
    assert_eq!(code, Some(3));
    assert_interrupted(&result["verdict"]);
    let variants = result["variants"].as_array().expect("a list");
    assert_eq!(variants.len(), 1);
    assert_eq!(variants[0]["name"], "delta-tree");
    assert_interrupted(&variants[0]["verdict"]);
    assert!(variants[0]["measured_seconds"].as_f64().is_some_and(|seconds| seconds < 3_600.0));
}

#[test]
fn a_run_can_be_interrupted_during_the_boot() {
    let (code, result) = interrupt_in("phase=boot", &["-TERM"]);
    assert_eq!(code, Some(3));
    assert_interrupted(&result["verdict"]);
}

/// `timeout` sends SIGTERM to the process and to its group.
#[test]
fn two_signals_at_the_same_time_are_one_request() {
    // Different signals, because the kernel merges equal ones.
    let (code, result) = interrupt_in("phase=measure", &["-TERM", "-INT", "-TERM"]);
    assert_eq!(code, Some(3));
    assert_interrupted(&result["verdict"]);
}

/// Waits until the process has installed a handler for SIGTERM (signal 15).
fn wait_for_handler(process: &Child) {
    let status = format!("/proc/{}/status", process.id());
    loop {
        let status = fs::read_to_string(&status).expect("it runs");
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).expect("a mask of signals");
        if u64::from_str_radix(caught.trim(), 16).expect("a number") & 1 << 14 != 0 {
            return;
        }
        thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn an_interrupted_search_leaves_no_result() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = ["hunt", "--protocol", "foca", "--nodes", "30", "--budget", "10m", "--out", "answer"];
    let hunt = begin(dir.path(), &arguments);
    wait_for_handler(&hunt);
    send("-TERM", &hunt);

    let output = hunt.wait_with_output().expect("the process was spawned");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{printed}");
    expect_test::expect!["error: interrupted before a result was available"]
        .assert_eq(printed.lines().find(|line| line.starts_with("error: ")).expect("an error"));
    assert!(!dir.path().join("answer").exists(), "the search left files");
}

/// Ctrl-C in a terminal goes to the whole process group of the command.
#[test]
fn an_unresponsive_library_is_killed_with_all_its_processes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let library = "sh -c 'sleep 1000 & echo $! >pid; wait'";
    let arguments =
        ["run", "-v", "--preset", "idle", "--nodes", "5000", "--library", library, "--out", "result"];
    let mut run = command(dir.path(), &arguments).process_group(0).spawn().expect("the binary runs");
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("phase=boot")), "the run exited early");

    let pid = dir.path().join("pid");
    let started = || fs::read_to_string(&pid).ok().filter(|pid| pid.ends_with('\n'));
    let child = (0..100).find_map(|_| {
        thread::sleep(Duration::from_millis(100));
        started()
    });
    let child = format!("/proc/{}/cmdline", child.expect("the library has started").trim());

    let sent = Command::new("kill").args(["-INT", "--", &format!("-{}", run.id())]).status();
    assert!(sent.expect("`kill` is installed").success());
    lines.for_each(drop);
    assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));
    assert_interrupted(&result(&dir.path().join("result"))["verdict"]);

    // Zombies have an empty command line.
    assert!(fs::read(child).unwrap_or_default().is_empty(), "a process of the library still runs");
}

#[test]
fn a_run_under_nohup_ignores_sighup() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let command = [BINARY].into_iter().chain(LONG);
    let mut run = Command::new("nohup")
        .current_dir(dir.path())
        .args(command)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("`nohup` is installed");
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("phase=measure")), "the run exited early");

    send("-HUP", &run);
    assert!(run.try_wait().expect("the process was spawned").is_none());

    // If the run had counted SIGHUP, a signal more than 1 s later would end it without a result.
    thread::sleep(Duration::from_millis(1_200));
    send("-INT", &run);
    lines.for_each(drop);
    assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));
    assert_interrupted(&result(&dir.path().join("result"))["verdict"]);
}

#[test]
fn a_signal_interrupts_a_stepped_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut run = begin(dir.path(), &["run", "-v", "--clock=stepped", "--nodes=30", "--duration=24h"]);
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("phase=measure")), "the run exited early");
    send("-INT", &run);
    lines.for_each(drop);
    assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));
}
