//! Runs that can't succeed end early, instead of waiting an hour for their writes.

use std::{fs, path::Path};

use crate::support::{page_and_run, run_directory};

const POOR_LINKS: &str = "run --on sim --runs 1 --latency 150ms --loss 2%";

/// The virtual time at the end of the cool-down, since the start of the measured phase.
fn cooled_down_seconds(series: &str) -> f64 {
    let last = series.lines().rfind(|line| line.contains(",cool-down,")).expect("a cool-down");
    last.split(',').nth(1).and_then(|time| time.parse().ok()).expect("a time")
}

fn series(dir: &Path) -> String {
    let file = run_directory(&dir.join("out")).join("series.csv");
    fs::read_to_string(file).expect("a series")
}

#[test]
fn a_failed_boot_says_so_and_waits_for_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (page, run) = page_and_run(dir.path(), &format!("{POOR_LINKS} -n 12 --set network.rate=4kbit"), 3);
    assert!(page.contains("The boot failed: 12 of 12") && run.verdict.has("failed-boot"), "{page}");

    // The measured phase takes 35 s, and the cool-down a minute.
    let series = series(dir.path());
    assert!(cooled_down_seconds(&series) < 100.0 && !series.contains(",crashes,"));
}

/// Uniform peers dial all the time.
#[test]
fn the_drain_stops_when_the_cluster_falls_apart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = "--sync rumor -n 50 --set network.rate=48kbit --set phases.warm_up=10s";
    let (page, run) = page_and_run(dir.path(), &format!("{POOR_LINKS} {options}"), 0);
    assert!(
        page.contains("can't keep up") && page.contains("falling apart") && run.verdict.has("collapsed"),
        "{page}"
    );
    assert!(cooled_down_seconds(&series(dir.path())) < 900.0);
}
