//! A title gives the answer, but never claims more than was measured.

use rumormill_report::{Detail, Layout, html};
use rumormill_results::{Problem, Report, Run, Severity, Statistic, Value, code, metric};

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
    let full_link = |growing_backlogs: u64| {
        plain().with(|run| {
            run.metrics.set(metric::UPLINK, 1.0);
            run.metrics.set(metric::OFFERED, 100.0);
            run.metrics.set(metric::DELIVERED, 85.0);
            run.metrics.set(metric::BACKLOG_GROWS, growing_backlogs);
        })
    };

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
            plain().with(|run| {
                let slowest = Value { is_lower_bound: true, ..Value::exact(90.0) };
                run.metrics.set(metric::JOIN_PROPAGATION.at(Statistic::Max), slowest);
            }),
            format!("{answer}. The cluster left some joins unfinished"),
        ),
        (full_link(0), "The cluster saturated a link or a CPU".to_owned()),
        (full_link(1), "100 nodes can't keep up: they deliver 85 of 100 writes/s".to_owned()),
        (
            plain().problem(saturated()),
            "Invalid result (cpu-overload) for delta on 100 nodes (synthetic)".to_owned(),
        ),
    ] {
        assert_eq!(title(&report(&[run])), expected);
    }
    assert!(title(&report(&[plain().problem(Problem::interrupted())])).starts_with("Stopped early"));
}

/// A run of each bandwidth.
fn repeated(name: &str, bandwidths: &[f64]) -> Vec<Run> {
    bandwidths.iter().map(|&bandwidth| writing(name, bandwidth)).collect()
}

/// Three runs at each fanout, which vary by 0.2%.
fn by_fanout(bandwidths: &[f64]) -> Vec<Run> {
    let rows = bandwidths.iter().zip(1..).map(|(mean, fanout)| {
        let runs = repeated("delta", &[mean - 1.0, *mean, mean + 1.0]);
        runs.into_iter().map(move |run| run.at(&format!("node.fanout={fanout}")))
    });
    rows.flatten().collect()
}

#[test]
fn the_test_chooses_the_verb_but_both_values_are_always_quoted() {
    let unknown = "bandwidth is 400 B/s for mine and 500 B/s for yours";
    for (mine, expected) in [
        (&[399.0, 400.0, 401.0][..], "mine sends less than yours (400 B/s vs. 500 B/s per node)"),
        (&[599.0, 600.0, 601.0], "yours sends less than mine (500 B/s vs. 600 B/s per node)"),
        (&[489.0, 490.0, 491.0], "bandwidth is within 5% (490 B/s for mine and 500 B/s for yours)"),
        (&[399.0, 401.0], unknown),
        (&[200.0, 400.0, 600.0], unknown),
        // `diff` fails on a change this large that holds in every run.
        (&[150.0, 300.0, 450.0], "bandwidth is 300 B/s for mine and 500 B/s for yours"),
        (&[400.0, 500.0, 606.0], "bandwidth is 502 B/s for mine and 500 B/s for yours"),
    ] {
        let runs = [repeated("mine", mine), repeated("yours", &[499.0, 500.0, 501.0])].concat();
        assert_eq!(title(&report(&runs)), format!("At 100 nodes, {expected}"));
    }
}

#[test]
fn more_runs_break_a_tie() {
    let is_ranked = |count| {
        let noisy =
            |mean: f64, step| Vec::from_iter((0..count).map(|run| mean + 60.0 * f64::from(run * step % 3)));
        let runs = [repeated("mine", &noisy(340.0, 1)), repeated("yours", &noisy(440.0, 2))].concat();
        title(&report(&runs)).contains("mine sends less")
    };
    assert!(!is_ranked(3) && is_ranked(30));
}

#[test]
fn a_row_that_lost_data_is_not_ranked() {
    let mine = repeated("mine", &[399.0, 400.0, 401.0]).into_iter();
    let mut runs = Vec::from_iter(mine.map(|run| run.with(|run| run.metrics.set(metric::UNDELIVERED, 1))));
    runs.extend(repeated("yours", &[499.0, 500.0, 501.0]));
    assert_eq!(
        title(&report(&runs)),
        "At 100 nodes, yours sends an average of 500 B/s per node. mine failed to deliver 3 writes in 3 runs"
    );
}

#[test]
fn a_distorted_bandwidth_is_never_quoted_without_its_cause() {
    let warned = |code| writing("full", 900.0).problem(Problem::new(Severity::Warning, code, "It did."));
    let repeating = writing("full", 900.0).with(|run| run.details.repeated_values_error = 0.9);
    for (full, caveat) in [
        (warned(code::SYNC_BEHIND), "skipped sync rounds, so the bandwidth is understated"),
        (repeating, "sent repeated values, so the bandwidth is understated"),
        (
            warned(code::WARM_UP_DELIVERIES),
            "had writes left from the warm-up, so the bandwidth is overstated",
        ),
    ] {
        let runs = [full, writing("delta", 100.0)];
        assert_eq!(
            title(&report(&runs[..1])),
            format!("At 100 nodes, full sends an average of 900 B/s per node. The cluster {caveat}")
        );
        assert_eq!(
            title(&report(&runs)),
            format!("At 100 nodes, bandwidth is 900 B/s for full and 100 B/s for delta. full {caveat}")
        );
    }
}

#[test]
fn a_size_sweep_gives_the_range_of_the_ratio() {
    let runs = [(10, 1_000.0), (20, 3_000.0), (30, 2_000.0)].map(|(nodes, full)| {
        [writing("full", full), writing("delta", 100.0)].map(|run| run.at(&format!("cluster.nodes={nodes}")))
    });
    assert_eq!(
        title(&report(&runs.concat())),
        "In this sweep, full-state gossip sends from 10.0× (10 nodes) to 30.0× (20 nodes) as much as delta gossip when 2.00% of the \
         state changes per second"
    );
}

#[test]
fn the_busiest_node_is_named_only_beyond_luck() {
    let names = |busiest: f64, peak: f64| {
        let run = writing("delta", 1_000.0).with(|run| {
            run.metrics.set(metric::BANDWIDTH_CLUSTER, 100_000.0);
            run.metrics.set(metric::BANDWIDTH_NODE_MAX, busiest);
            run.metrics.set(metric::BANDWIDTH.at(Statistic::Max), peak);
        });
        render(&report(&[run]), Detail::Summary).contains("busiest")
    };

    assert!(names(10_000.0, 12_000.0), "busy in every second");
    assert!(!names(10_000.0, 150_000.0), "two bursts in 30 s");
    assert!(names(60_000.0, 1_800_000.0), "most of the cluster's traffic");
    assert!(!names(2_000.0, 2_100.0), "steady, but not far above the mean");
}

#[test]
fn the_valid_rows_of_a_sweep_give_its_answer() {
    let mut runs = by_fanout(&[500.0, 1_000.0]);
    runs.push(writing("delta", 9_000.0).at("node.fanout=3").problem(saturated()));
    let invalid = "The result is invalid (cpu-overload) for delta with fanout 3";

    let answer = "From fanout 1 to 2, bandwidth rises from 500 B/s to 1.00 kB/s";
    assert_eq!(title(&report(&runs)), format!("{answer}. {invalid}"));
    let answer = "Cheapest passing setting: fanout 1, at 500 B/s. Of the 3 settings, 2 pass";
    assert_eq!(title(&evaluate(&runs, "convergence < 1s")), format!("{answer}. {invalid}"));

    runs.push(writing("delta", 1.0).at("node.fanout=4").problem(Problem::interrupted()));
    assert!(title(&report(&runs)).starts_with("Invalid result"));
}

#[test]
fn a_sweep_is_not_told_to_raise_its_own_key() {
    let advises = |is_full: [bool; 2]| {
        let runs = ["1mbit", "2mbit"].into_iter().zip(is_full).map(|(rate, is_full)| {
            let run = writing("delta", 500.0).at(&format!("network.rate={rate}"));
            let problem = Problem::new(Severity::Warning, "link-full", "It was full. Raise network.rate.");
            if is_full { run.problem(problem) } else { run }
        });
        render(&report(&Vec::from_iter(runs)), Detail::Summary).contains("Raise")
    };
    assert!(!advises([true, false]) && advises([true, true]));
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
fn a_trend_is_claimed_only_if_every_point_follows_it() {
    for (bandwidths, expected) in [
        ([500.0, 300.0, 100.0], "From fanout 1 to 3, bandwidth falls from 500 B/s to 100 B/s"),
        ([500.0, 100.0, 490.0], "Bandwidth ranges from 100 B/s (fanout 2) to 500 B/s (fanout 1)"),
        ([500.0, 505.0, 510.0], "From fanout 1 to 3, bandwidth stays within 5% (500 B/s and 510 B/s)"),
        ([500.0, 510.0, 505.0], "Bandwidth ranges from 500 B/s (fanout 1) to 510 B/s (fanout 2)"),
    ] {
        assert_eq!(title(&report(&by_fanout(&bandwidths))), expected);
    }
}

#[test]
fn a_trend_never_hides_a_peak_or_a_dip() {
    let peak = title(&report(&by_fanout(&[500.0, 700.0, 100.0])));
    assert_eq!(peak, "Bandwidth ranges from 100 B/s (fanout 3) to 700 B/s (fanout 2)");

    let runs = by_fanout(&[500.0, 400.0, 500.0]).into_iter().zip(0..);
    let runs = Vec::from_iter(runs.map(|(run, index)| run.writes(&[(30, 1_000 << (index / 3))])));
    let dip = title(&report(&runs));
    assert!(dip.ends_with("and bandwidth ranges from 400 B/s (fanout 2) to 500 B/s (2 rows)"), "{dip}");
}

#[test]
fn a_lesser_problem_is_also_counted_in_the_worst_rows() {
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
        "2 of the 4 rows failed to deliver 2 writes in all. The 4 rows had 20 false positives in all";
    assert!(title.ends_with(troubles), "{title}");
}
