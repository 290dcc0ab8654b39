//! An interrupted run saves its measurements and is marked as stopped.

use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::Duration,
};

use rumormill_results::{Run, Statistic, Status, Summary, VerdictStatus, metric};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::{
    common::Warnings,
    measured::Measured,
    process::{ChildGuard, clean_command, is_running, parse_pid},
    support::{binary, normalized_stdout, raw_command, result, summary},
};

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
    let mut command = clean_command(binary());
    command.current_dir(dir).args(arguments).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

fn begin(dir: &Path, arguments: &[&str]) -> ChildGuard {
    ChildGuard::spawn(&mut command(dir, arguments))
}

/// Sends the signals when the log shows this phase. Returns the exit code and the result of the only saved
/// run.
fn interrupt_in(phase: &str, signals: &[Signal]) -> (Option<i32>, Run) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut run = begin(dir.path(), &LONG);
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    let seen = lines.any(|line| line.expect("text").contains(phase));
    assert!(seen, "the run ended before {phase}");

    for &signal in signals {
        run.signal(signal);
    }

    // Read the remaining output, because a full pipe would block the process.
    let rest: Vec<_> = lines.map(|line| line.expect("text")).collect();
    let code = run.wait().expect("the process was spawned").code();
    assert!(rest.iter().any(|line| line.contains("interrupted")), "{rest:?}");

    let scenario = fs::read_to_string(dir.path().join("result/scenario.toml")).expect("it is saved");
    assert!(scenario.contains("nodes = 10"), "{scenario}");
    let out = dir.path().join("result");
    assert_ne!(summary(&out).status, Status::Ok);
    (code, result(&out))
}

fn assert_interrupted(result: &Run) {
    // A busy test machine can saturate a run in real time.
    assert!(
        [VerdictStatus::Stopped, VerdictStatus::Saturated].contains(&result.verdict.status),
        "{result:?}"
    );
    assert!(result.warns("interrupted"), "{result:?}");
}

#[test]
fn finished_measurements_are_saved_and_other_variants_skipped() {
    let (code, result) = interrupt_in("phase=measure", &[Signal::INT]);
    assert_eq!(code, Some(3));
    assert_interrupted(&result);

    assert_eq!(result.labels.variant, "delta-tree");

    assert!(result.conditions.measured_seconds < 3_600.0);
}

#[test]
fn a_run_can_be_interrupted_during_the_boot() {
    let (code, result) = interrupt_in("phase=boot", &[Signal::TERM]);
    assert!(!result.metrics.has(metric::BANDWIDTH), "{result:?}");
    assert!(result.conditions.workload.writes_per_second > 0.0, "the scenario has writes: {result:?}");
    assert_eq!(code, Some(3));
    assert_interrupted(&result);
}

/// `timeout` sends SIGTERM to the process and to its group.
#[test]
fn two_signals_at_the_same_time_are_one_request() {
    // Different signals, because the kernel merges equal ones.
    let (code, result) = interrupt_in("phase=measure", &[Signal::TERM, Signal::INT, Signal::TERM]);
    assert_eq!(code, Some(3));
    assert_interrupted(&result);
}

#[test]
fn an_interrupted_search_leaves_no_result() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments =
        ["hunt", "-v", "--protocol", "foca", "--nodes", "30", "--budget", "10m", "--out", "answer"];
    let mut hunt = begin(dir.path(), &arguments);
    let mut lines = BufReader::new(hunt.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("starting search")), "the search exited early");
    hunt.signal(Signal::TERM);

    let printed: String = lines.map(|line| line.expect("text") + "\n").collect();
    assert_eq!(hunt.wait().expect("the process was spawned").code(), Some(3), "{printed}");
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
    let mut run = ChildGuard::spawn(command(dir.path(), &arguments).process_group(0));
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("phase=boot")), "the run exited early");

    let pid = dir.path().join("pid");
    let started = || fs::read_to_string(&pid).ok().filter(|pid| pid.ends_with('\n'));
    let child = (0..100).find_map(|_| {
        thread::sleep(Duration::from_millis(100));
        started()
    });
    let child = parse_pid(&child.expect("the library has started"));

    kill_process_group(Pid::from_child(&run), Signal::INT).expect("the group exists");
    lines.for_each(drop);
    assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));
    assert_interrupted(&result(&dir.path().join("result")));

    assert!(!is_running(child), "a process of the library still runs");
}

#[test]
fn a_run_under_nohup_ignores_sighup() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let command = [binary()].into_iter().chain(LONG);
    let mut run = ChildGuard::spawn(
        clean_command("nohup")
            .current_dir(dir.path())
            .args(command)
            .stdout(Stdio::null())
            .stderr(Stdio::piped()),
    );
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("phase=measure")), "the run exited early");

    run.signal(Signal::HUP);
    assert!(run.try_wait().expect("the process was spawned").is_none());

    // If the run had counted SIGHUP, a signal more than 1 s later would end it without a result.
    thread::sleep(Duration::from_millis(1_200));
    run.signal(Signal::INT);
    lines.for_each(drop);
    assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));
    assert_interrupted(&result(&dir.path().join("result")));
}

#[test]
fn a_signal_interrupts_a_stepped_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut run = begin(dir.path(), &["run", "-v", "--clock=stepped", "--nodes=30", "--duration=24h"]);
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains("phase=measure")), "the run exited early");
    run.signal(Signal::INT);
    lines.for_each(drop);
    assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));
}

/// Interrupts a simulation as early as possible after it has measured a minute, and returns its summary.
fn stop_after_a_minute(dir: &Path, line: &str) -> Summary {
    for attempt in 0.. {
        let _ = fs::remove_dir_all(dir.join("stopped"));
        let mut run = begin(dir, &Vec::from_iter(line.split(' ').chain(["-v", "-d=24h", "--out=stopped"])));
        let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
        assert!(lines.any(|line| line.expect("text").contains("phase=measure")), "the run exited early");
        thread::sleep(Duration::from_millis(300 << attempt));
        run.signal(Signal::INT);
        lines.for_each(drop);
        assert_eq!(run.wait().expect("the process was spawned").code(), Some(3));

        if result(&dir.join("stopped")).conditions.measured_seconds > 60.0 {
            break;
        }
    }
    summary(&dir.join("stopped"))
}

#[test]
fn a_stopped_run_has_the_figures_of_a_shorter_one_but_passes_no_gate() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let line = "run --on=sim --nodes=20 --runs=1 --threshold=bandwidth<1MB/s";
    let stopped = stop_after_a_minute(dir, line);
    assert_eq!(stopped.status, Status::Stopped);
    assert!(!stopped.thresholds[0].passed);

    let row = &stopped.rows[0];
    assert!(row.metrics.iter().all(|(_, value)| !value.is_invalid && !value.is_lower_bound), "{row:?}");
    assert_eq!([row.number(metric::UNDELIVERED), row.number(metric::DIVERGED)], [0.0, 0.0]);

    let seconds = row.conditions.as_ref().expect("conditions").measured_seconds.round();
    normalized_stdout(&mut raw_command(dir, &format!("{line} -d {seconds} --out whole")), 0);
    let whole = result(&dir.join("whole"));
    for metric in [
        metric::BANDWIDTH,
        metric::CONVERGENCE.at(Statistic::Mean),
        metric::DELIVERED,
        metric::STATE,
        metric::STATE_CHANGES,
    ] {
        let ratio = row.number(metric) / whole.number(metric);
        assert!((ratio - 1.0).abs() < 0.05, "{metric}: {ratio}");
    }

    normalized_stdout(&mut raw_command(dir, "diff stopped stopped"), 3);
}

#[test]
fn a_stopped_run_reports_the_writes_that_it_lost() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --on=sim --nodes=10 --runs=1 --protocol=foca --loss=30% --fidelity=message";
    let row = &stop_after_a_minute(dir.path(), line).rows[0];
    assert!(row.number(metric::UNDELIVERED) > 0.0, "{row:?}");
    let lower_bounds = row.metrics.iter().filter(|(_, value)| value.is_lower_bound);
    for (metric, _) in lower_bounds {
        assert!(![metric::UNDELIVERED, metric::UNDELIVERED_NEW].contains(&metric), "{row:?}");
    }
}
