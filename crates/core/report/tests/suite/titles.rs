//! A title gives the answer, but never claims more than was measured.

use rumormill_report::{Detail, Layout, html};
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
        (lossy, "The cluster failed to deliver 1 write".to_owned()),
        (plain().with(|run| run.metrics.set(metric::LOST_WRITES, 1)), answer.clone()),
        (
            plain().with(|run| run.metrics.set(metric::LOST_WRITES, 2)),
            format!("{answer}. The cluster lost 2 writes when nodes went down"),
        ),
        (
            plain().with(|run| run.metrics.set(metric::FALSE_POSITIVES, 1)),
            format!("{answer}. The cluster had 1 false positive"),
        ),
        (
            plain().problem(saturated()),
            "Invalid result (cpu-overload) for delta on 100 nodes (synthetic)".to_owned(),
        ),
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
        title(&report(&[mine, yours].concat())).contains("mine sends 20.0% less than yours")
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

#[test]
fn only_a_pass_is_green() {
    let healthy = [writing("delta", 500.0)];
    let troubled = healthy.clone().map(|run| run.with(|run| run.metrics.set(metric::FALSE_POSITIVES, 1)));
    for (report, class) in [
        (report(&healthy), ""),
        (report(&troubled), "warn"),
        (evaluate(&healthy, "convergence < 1s"), "good"),
    ] {
        let page = html::report(&report, &Layout::new(&report, Detail::Summary));
        assert!(page.contains(&format!(r#"class="{class}" id="status""#)), "{page}");
    }
}

#[test]
fn a_trend_that_turns_around_names_its_extremes() {
    let runs = [(1, 500.0), (2, 100.0), (3, 490.0)]
        .map(|(fanout, rate)| writing("delta", rate).at(&format!("node.fanout={fanout}")));
    assert_eq!(
        title(&report(&runs)),
        "Bandwidth falls from 500 B/s to 100 B/s as fanout grows from 1 to 2. With fanout 3, bandwidth is 490 B/s"
    );
}

#[test]
fn a_lesser_problem_is_not_counted_as_if_the_worst_rows_were_free_of_it() {
    let runs =
        [(1, "1s", 1), (1, "2s", 1), (2, "1s", 0), (2, "2s", 0)].map(|(fanout, interval, undelivered)| {
            let point = format!("node.fanout={fanout}, node.sync_interval={interval}");
            writing("delta", 500.0).at(&point).with(|run| {
                run.metrics.set(metric::UNDELIVERED, undelivered);
                run.metrics.set(metric::FALSE_POSITIVES, 5);
            })
        });

    let title = title(&report(&runs));
    let troubles =
        "2 of the 4 rows failed to deliver 2 writes in all. Another 2 rows had 10 false positives in all";
    assert!(title.ends_with(troubles), "{title}");
}
