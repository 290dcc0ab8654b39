//! What changes in large clusters: the choice of backend, sampled compression and running out of memory.

use std::path::Path;

use rumormill_results::metric;
use rumormill_scenario::BackendKind;

use crate::{
    measured::{Measured, Simulated},
    support::{command, measure, normalized_stdout, result, summary},
};

fn backends(out: &Path) -> Vec<BackendKind> {
    summary(out).rows.iter().map(|row| row.conditions.as_ref().expect("conditions").backend).collect()
}

#[test]
fn the_backend_depends_only_on_the_command() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (arguments, backend) in [
        ("compare --nodes 301", "sim"),
        ("run --nodes 301 --sync full", "sim"),
        ("run --nodes 301 --sync delta,full", "sim"),
        ("run --nodes 301 --set node.sync=full", "sim"),
        ("compare", "local"),
        ("compare --nodes 300", "local"),
        ("compare --nodes 301 --sync digest,delta", "local"),
        ("run --nodes 10k", "local"),
        ("compare --nodes 301 --on local", "local"),
        ("compare --nodes 301 --set on=local", "local"),
        ("compare --nodes 301 --clock stepped", "local"),
        ("run --nodes 301 --sync full --clock real", "local"),
        ("run --nodes 301 --sync full --processes 2", "local"),
    ] {
        let text = normalized_stdout(&mut command(dir.path(), &format!("{arguments} --print")), 0);
        assert_eq!(text.contains("on = \"sim\""), backend == "sim", "{arguments}\n{text}");
    }
}

#[test]
#[ignore = "slow: simulates hundreds of nodes"]
fn a_sweep_simulates_all_rows_of_its_large_points() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let dir = directory.path();
    let options =
        "--nodes 4,301 --sync full,delta --duration 2s --repetitions 1 --set phases.crash_round=false";

    let text = normalized_stdout(&mut command(dir, &format!("compare {options} --quiet --out first")), 0);
    for part in ["4 real nodes", "301 simulated nodes", "--on local"] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(
        backends(&dir.join("first")),
        [BackendKind::Local, BackendKind::Local, BackendKind::Sim, BackendKind::Sim]
    );

    normalized_stdout(&mut command(dir, "run first/scenario.toml --quiet --out second"), 0);
    assert_eq!(backends(&dir.join("second")), backends(&dir.join("first")));
}

#[test]
#[ignore = "slow: simulates over 1,000 nodes"]
fn sampled_compression_does_not_depend_on_the_threads() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [one, two] = [1, 2].map(|threads| {
        let options =
            "--on sim --nodes 1100 --sync digest --duration 2s --runs 1 --set phases.crash_round=false";
        let line = format!("run {options} --threads {threads} --quiet --out out{threads}");
        normalized_stdout(&mut command(dir.path(), &line), 0);
        result(&dir.path().join(format!("out{threads}"))).event_hash().to_owned()
    });
    assert_eq!(one, two);
}

/// macOS doesn't enforce `ulimit -v`.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: fills the memory"]
fn a_command_stops_before_memory_runs_out_and_keeps_its_finished_runs() {
    use rumormill_results::Status;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let scenario =
        "on = 'sim'\nphases.measure = '20s'\nfault = [{ at = '1s', kind = 'restart', nodes = '50%' }]";
    std::fs::write(dir.path().join("case.toml"), scenario).expect("writable");

    let script =
        "ulimit -v 500000 && exec \"$0\" run case.toml --nodes 10,2000 --runs 1 --jobs 1 --force --out out";
    let mut shell = crate::process::clean_command("sh");
    shell.current_dir(dir.path()).args(["-c", script, crate::support::binary()]);
    let printed = normalized_stdout(&mut shell, 3);
    assert!(printed.contains("run out of memory"), "{printed}");

    let rows = &summary(&dir.path().join("out")).rows;
    assert_eq!([0, 1].map(|row| rows[row].status), [Status::Ok, Status::Invalid]);
}

/// Each of 400 nodes applies 1,600 writes within a few round trips, so every thread has to pause in that burst.
#[test]
#[ignore = "slow: simulates three join storms"]
fn a_burst_gives_the_same_result_on_any_number_of_threads() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [one, two, five] = [1, 2, 5].map(|threads| {
        let line = format!("run --on sim --runs 1 --preset join-storm -n 200 --threads {threads}");
        let run = measure(dir.path(), &line).remove(0);
        let figures = [metric::BANDWIDTH, metric::CATCH_UP, metric::CATCH_UP_BYTES, metric::CONVERGENCE];
        (figures.map(|metric| run.number(metric)), run.event_hash, run.details.faults)
    });
    assert_eq!([&two, &five], [&one, &one]);
}
