//! An earlier result remains until a finished run replaces it.

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::Stdio,
};

use rustix::process::Signal;

use crate::{
    process::ChildGuard,
    support::{assert_snapshot, command, error_message, output, summary},
};

const SHORT: &str = "run --preset idle --nodes 5 --seconds 1 --on sim --out out";

/// A run that outlasts the test.
const LONG: &str = "run --preset idle --nodes 100 --seconds 86400 --on sim --out out";

fn assert_succeeds(dir: &Path, arguments: &str) {
    let output = output(dir, arguments);
    assert_eq!(output.status.code(), Some(0), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Starts a run and waits until its log contains this text.
fn begin(dir: &Path, arguments: &str, text: &str) -> ChildGuard {
    let mut command = command(dir, arguments);
    let mut run = ChildGuard::spawn(command.arg("-vv").stdout(Stdio::null()).stderr(Stdio::piped()));
    let mut lines = BufReader::new(run.stderr.take().expect("stderr is piped")).lines();
    assert!(lines.any(|line| line.expect("text").contains(text)), "the run ended before {text}");
    // The run continues even if its standard error is closed.
    run
}

/// Sends a signal and returns the exit code.
fn end(mut run: ChildGuard, signal: Signal) -> Option<i32> {
    run.signal(signal);
    run.wait().expect("the process was spawned").code()
}

/// All results below a directory, by path.
fn results(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("the path exists") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(results(&path));
        } else if path.ends_with("result.json") {
            found.insert(path.display().to_string(), fs::read(&path).expect("the path exists"));
        }
    }
    found
}

#[test]
fn only_a_finished_run_replaces_an_earlier_result() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let out = dir.join("out");
    assert_succeeds(dir, SHORT);
    let earlier = results(&out);
    let is_there = |name: &str| out.join(name).exists();

    for (signal, code, unfinished) in [(Signal::KILL, None, false), (Signal::INT, Some(3), true)] {
        let run = begin(dir, &format!("{LONG} --overwrite"), "phase=measure");
        let message = error_message(&output(dir, &format!("{SHORT} --overwrite")));
        assert_snapshot("errors-locked-directory", &message);

        assert_eq!(end(run, signal), code);
        let now = results(&out);
        assert!(earlier.iter().all(|(path, result)| now.get(path) == Some(result)), "after {signal:?}");
        assert_eq!(now.keys().any(|path| path.contains("/unfinished-")), unfinished);
        assert!(is_there("report.html"));
    }

    assert_succeeds(dir, &format!("{SHORT} --overwrite --seed 2"));
    assert!(!is_there("unfinished-1"));
    assert!(!is_there("unfinished-2"));
    let now = results(&out);
    assert_eq!(now.len(), 1);
    assert!(now != earlier);
}

#[test]
fn a_result_survives_if_its_report_cannot_be_written() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let out = dir.path().join("out");
    let run = begin(dir.path(), LONG, "phase=measure");
    // A non-empty directory cannot be replaced by a file.
    fs::create_dir_all(out.join("report.html/mine")).expect("writable");
    assert_eq!(end(run, Signal::INT), Some(5));
    assert_eq!(results(&out).len(), 1);
    assert!(out.join("summary.md").exists(), "the other files are written");
    assert!(out.join("delta-r1/series.csv").exists(), "the other files are written");
}

/// The names and contents of all files in a directory.
fn content(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries =
        fs::read_dir(directory).expect("the path exists").map(|entry| entry.expect("an entry").path());
    let files = entries.filter(|path| path.is_file());
    files.map(|path| (path.display().to_string(), fs::read(&path).expect("the path exists"))).collect()
}

/// Checks that the command changes nothing, and that its error names the user's file.
fn assert_rejected(dir: &Path, arguments: &str, file: &str) {
    let before = content(&dir.join("out"));
    let message = error_message(&output(dir, arguments));
    assert!(message.contains(&format!("`out/{file}`")), "{arguments}: {message}");
    assert!(content(&dir.join("out")) == before, "{arguments} changed a file");
}

#[test]
fn user_files_are_never_replaced() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let out = dir.join("out");
    fs::write(dir.join("matrix"), "on = \"sim\"\n[matrix]\n\"cluster.nodes\" = [5, 6]\n").expect("writable");
    let files = ["scenario.toml", "summary.json", "summary.md", "summary.csv", "runs.csv", "report.html"];

    for command in [
        SHORT,
        "compare --on sim --nodes 5 --seconds 9 --out out",
        "run --preset idle --nodes 5 --seconds 1 --on sim --repetitions 2 --out out",
        "run matrix --seconds 1 --out out",
    ] {
        for file in files {
            fs::create_dir(&out).expect("writable");
            fs::write(out.join(file), "mine").expect("writable");
            assert_rejected(dir, &format!("{command} --overwrite"), file);
            fs::remove_dir_all(&out).expect("writable");
        }
    }

    // The user's file is in a directory that only a second repetition would use.
    for file in ["delta-r2/result.json", "delta-r2/series.csv"] {
        assert_succeeds(dir, SHORT);
        fs::create_dir(out.join("delta-r2")).expect("writable");
        fs::write(out.join(file), "mine").expect("writable");
        fs::write(out.join("notes"), "mine").expect("writable");
        assert_rejected(dir, &format!("{SHORT} --repetitions 2 --overwrite"), file);

        // The same kind of run replaces the earlier result, and leaves both files.
        assert_succeeds(dir, &format!("{SHORT} --overwrite --seed 2"));
        for file in [file, "notes"] {
            assert_eq!(fs::read_to_string(out.join(file)).expect("the file is preserved"), "mine");
        }
        fs::remove_dir_all(&out).expect("writable");
    }

    // The user has replaced a file of an earlier result.
    assert_succeeds(dir, SHORT);
    for file in ["summary.md", "report.html"] {
        let made = fs::read(out.join(file)).expect("the file was written");
        fs::write(out.join(file), "mine").expect("writable");
        assert_rejected(dir, "report out", file);
        assert_rejected(dir, &format!("{SHORT} --overwrite"), file);
        fs::write(out.join(file), made).expect("writable");
    }
    assert_succeeds(dir, "report out");
}

#[test]
fn files_of_other_programs_survive_overwrite() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let out = dir.path().join("out");
    fs::create_dir_all(out.join("logs")).expect("writable");
    let others = ["logs/app.log", "index.json", "index.html"].map(|name| out.join(name));
    others.iter().for_each(|path| fs::write(path, "mine").expect("writable"));
    // The second run replaces the result of the first one.
    (0..2).for_each(|_| assert_succeeds(dir.path(), &format!("{SHORT} --overwrite")));
    assert!(others.iter().all(|path| path.exists()));
}

#[test]
fn a_matrix_replaces_an_earlier_one_only_when_it_is_complete() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let out = dir.join("out");
    for (name, last) in [("short", "2s"), ("endless", "1day")] {
        let matrix = format!("name = \"m\"\n[matrix]\n\"phases.measure\" = [\"1s\", \"{last}\"]\n");
        fs::write(dir.join(name), matrix).expect("writable");
    }

    let run = |file: &str, how: &str| format!("run {file} --nodes 100 --on sim --out out {how}");
    assert_succeeds(dir, &run("short", "--quiet"));
    let earlier = results(&out);
    assert_eq!(earlier.len(), 2);

    let are_preserved =
        |now: &BTreeMap<String, Vec<u8>>| earlier.iter().all(|(path, result)| now.get(path) == Some(result));
    for how in ["--overwrite --jobs 1", "--resume"] {
        assert_eq!(end(begin(dir, &run("endless", how), "run=2"), Signal::KILL), None);
        let now = results(&out);
        assert_eq!(now.len(), 3, "{how}: {:?}", now.keys());
        assert!(are_preserved(&now), "{how}: {:?}", now.keys());
    }

    assert_succeeds(dir, &run("short", "--overwrite --seed 2"));
    let now = results(&out);
    assert!(now.keys().eq(earlier.keys()), "{:?}", now.keys());
    assert!(!are_preserved(&now), "{:?}", now.keys());
    assert_eq!(summary(&out).runs.len(), 2);
}

/// A command was killed after it had removed part of the old result and linked part of the new one.
#[test]
fn a_half_replaced_result_is_readable_and_resumable() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let out = dir.join("out");
    assert_succeeds(dir, &format!("{SHORT} --repetitions 2"));
    assert_succeeds(dir, &format!("{SHORT}/.rumormill-replacing --seed 2"));
    fs::remove_file(out.join("delta-r2/series.csv")).expect("it exists");
    fs::copy(out.join(".rumormill-replacing/runs.csv"), out.join("runs.csv")).expect("writable");
    let new: Vec<_> = results(&out.join(".rumormill-replacing")).into_values().collect();

    let printed = output(dir, "report out").stdout;
    assert!(String::from_utf8_lossy(&printed).contains("1 × 1"));

    fs::write(out.join("summary.csv"), "mine").expect("writable");
    assert!(!output(dir, &format!("{SHORT} --seed 2 --resume")).status.success());
    assert_eq!(fs::read_to_string(out.join("summary.csv")).expect("it stays"), "mine");
    fs::remove_file(out.join("summary.csv")).expect("it exists");

    assert_succeeds(dir, &format!("{SHORT} --seed 2 --resume"));
    assert!(results(&out).into_values().eq(new), "only the new run remains, and it wasn't repeated");
    assert!(!out.join("delta-r2").exists());
}
