//! A title gives the answer, but never claims more than was measured.

use rumormill_report::{Detail, Layout};
use rumormill_results::{Problem, Report, Run, metric};

use crate::support::{Synthetic, evaluate, render, report, run, saturated};

fn title(report: &Report) -> String {
    Layout::new(report, Detail::Summary).title
}

fn writing(name: &str, bandwidth: f64) -> Run {
    run(name, bandwidth).writes(&[(30, 800)])
}

#[test]
fn a_run_has_a_confident_title_only_if_nothing_went_wrong() {
    let plain = || writing("delta", 500.0);
    let answer = "At 100 nodes, delta sends an average of 500 B/s per node".to_owned();
    let lossy = plain().with(|run| run.metrics.set(metric::UNDELIVERED, 1));

    for (run, expected) in [
        (plain(), answer.clone()),
        (lossy, format!("{answer}, but ends with 1 undelivered write")),
        (run("delta", 500.0).unfinished_write(9), format!("{answer} (some figures are lower bounds)")),
        (plain().problem(saturated()), "Invalid result for delta on 100 nodes (synthetic)".to_owned()),
    ] {
        assert_eq!(title(&report(&[run])), expected);
    }
    assert!(title(&report(&[plain().problem(Problem::interrupted())])).starts_with("Stopped early"));
}

#[test]
fn a_winner_must_lead_by_more_than_the_noise_and_lose_nothing() {
    let has_winner = |bandwidths: [f64; 3], undelivered: u64| {
        let mine = bandwidths
            .map(|rate| writing("mine", rate).with(|run| run.metrics.set(metric::UNDELIVERED, undelivered)));
        let yours = [499.0, 500.0, 501.0].map(|rate| writing("yours", rate));
        title(&report(&[mine, yours].concat())).contains("the lowest of 2")
    };

    assert!(has_winner([399.0, 400.0, 401.0], 0));
    assert!(!has_winner([200.0, 400.0, 600.0], 0));
    assert!(!has_winner([399.0, 400.0, 401.0], 1));
}

#[test]
fn a_size_sweep_gives_the_ratio_at_both_ends() {
    let runs = [10, 20].map(|nodes| {
        let variants = [writing("full", 100.0 * f64::from(nodes)), writing("delta", 100.0)];
        variants.map(|run| run.at(&format!("cluster.nodes={nodes}")))
    });
    assert_eq!(
        title(&report(&runs.concat())),
        "From 10 nodes to 20 nodes, full-state gossip sends 10.0× to 20.0× as much as delta gossip"
    );
}

#[test]
fn a_missed_threshold_is_not_blamed_on_lost_data() {
    let runs = ["node.fanout=1", "node.fanout=2"].map(|point| writing("delta", 500.0).at(point));
    assert_eq!(title(&evaluate(&runs, "convergence < 1us")), "No setting passes the thresholds");
}

#[test]
fn a_huge_name_is_no_reason_to_panic() {
    let runs = [writing(&"x".repeat(70_000), 1.0), writing("delta", 1.0)];
    assert!(render(&report(&runs), Detail::AllMetrics).ends_with("OK\n"));
}
