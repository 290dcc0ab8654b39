//! `--resume` gives the same figures as a fresh command.

use std::{fs, path::Path};

use rumormill_results::{Run, VerdictStatus};

use crate::support::{REPOSITORY, command, result, results, run_directory};

/// Runs a sweep of the heartbeat example, with a period that it imports. Returns the hashes and the messages.
fn sweep(dir: &Path, period: &str, options: &str) -> (Vec<Option<String>>, String) {
    let examples = Path::new(REPOSITORY).join("examples/library");
    fs::copy(examples.join("rumormill.py"), dir.join("rumormill.py")).expect("writable");
    let adapter = fs::read_to_string(examples.join("heartbeat.py")).expect("the example exists");
    let adapter =
        adapter.replace("self.beats = 0", "self.beats = 0; import tuning; self.period = tuning.PERIOD");
    fs::write(dir.join("adapter.py"), adapter).expect("writable");
    fs::write(dir.join("tuning.py"), format!("PERIOD = {period}")).expect("writable");

    let mut command = command(dir, &format!("run --duration 5s --rate 0 {options}"));
    let output = command.args(["--library", "python3 -B adapter.py"]).output().expect("the binary runs");
    let out = dir.join(options.rsplit(' ').next().expect("the options end with the directory"));
    let hashes = results(&out).into_iter().map(|run| run.event_hash).collect();
    (hashes, String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn the_runs_of_a_library_are_reused_only_while_its_imports_stay_the_same() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let resume = |period, nodes, reused: usize| {
        let (hashes, messages) = sweep(dir, period, &format!("--nodes {nodes} --resume --out out"));
        assert!(messages.contains(&format!("resuming: {reused} of")), "{period} {nodes}: {messages}");
        hashes
    };
    let (slow, _) = sweep(dir, "2.5", "--nodes 4,5,6 --out fresh");
    let (fast, _) = sweep(dir, "1", "--nodes 4,5,6 --out out");
    assert!(slow.iter().zip(&fast).all(|(slow, fast)| slow != fast));

    assert_eq!(resume("1", "4,5,6", 3), fast);
    // The old run of 6 nodes is set aside, and must not come back when the new ones pass their replay.
    assert_eq!(resume("2.5", "4,5", 0), slow[..2]);
    assert_eq!(resume("2.5", "4,5,6", 2), slow);
    assert_eq!(resume("1", "4,5,6", 3), fast);

    // A library that no longer starts costs none of the saved runs.
    assert_eq!(sweep(dir, "1 / 0", "--nodes 4,5,6 --resume --out out").0, fast);
}

#[test]
fn a_run_that_the_machine_made_invalid_is_repeated() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let out = dir.path().join("out");
    let run = || {
        let arguments = "run --nodes 3 --duration 2s --set phases.crash_round=false --resume --out out";
        assert!(command(dir.path(), arguments).output().expect("the binary runs").status.success());
    };
    run();

    let mut saturated: Run = result(&out);
    saturated.verdict.status = VerdictStatus::Saturated;
    let text = serde_json::to_string(&saturated).expect("a run is JSON");
    fs::write(run_directory(&out).join("result.json"), text).expect("writable");

    run();
    assert_eq!(result(&out).verdict.status, VerdictStatus::Valid);
}

#[test]
fn the_replayed_run_has_a_crash_if_any_does() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = "--nodes 4 --set phases.crash_round=false,true --resume --out out";
    sweep(dir.path(), "1", options);
    let (_, messages) = sweep(dir.path(), "1", options);
    assert!(
        messages.contains("crash_round=true r1") && !messages.contains("crash_round=false r1"),
        "{messages}"
    );
}
