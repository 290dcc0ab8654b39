//! A summary must not hide the point.

use std::{fs, path::Path};

use itertools::Itertools;
use rumormill_results::{RatioMetric, Statistic, Status, Summary, metric};
use tempfile::TempDir;

use crate::{
    measured::Measured,
    row_pages::row_page,
    support::{command, normalized_stdout, summary},
};

/// A simulation and its outputs.
struct Shown {
    dir: TempDir,
    printed: String,
    html: String,
    summary: Summary,
}

fn show(subcommand: &str, scenario: &str, options: &str, code: i32) -> Shown {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = if scenario.is_empty() { "" } else { "scenario.toml" };
    fs::write(dir.path().join("scenario.toml"), scenario).expect("writable");
    let line = format!("{subcommand} {file} --on sim -q --out out {options}");
    let printed = normalized_stdout(&mut command(dir.path(), &line), code);

    let out = dir.path().join("out");
    let html = fs::read_to_string(out.join("report.html")).expect("it is saved");
    Shown { printed, html, summary: summary(&out), dir }
}

#[test]
fn a_node_above_ten_times_the_mean_is_named_even_for_one_burst() {
    // With a write of its own, the seed is a hub whatever the protocol does for joining nodes.
    for (node, name) in [(7, "n7"), (0, "the seed n0")] {
        let scenario = format!(
            "protocol = 'all-to-all'\ncluster = {{ nodes = 30, seeds = [0], boot = 'join' }}
            workload = {{ writes_per_second = 1, values = 'random' }}\nphases.measure = '20s'
            write = [{{ at = '5s', node = {node}, bytes = 60000 }}]"
        );
        let Shown { printed, summary, .. } = show("run", &scenario, "", 0);
        let row = &summary.rows[0];
        assert!(row.number(metric::BANDWIDTH_NODE_MAX) > 10.0 * row.number(metric::BANDWIDTH), "{printed}");
        assert!(printed.contains(&format!("The busiest node, {name}, sends ")), "{printed}");

        let Shown { printed, html, .. } =
            show("run", &scenario, "-n 30,32,34 --threshold convergence-p99<1us", 1);
        assert_eq!(printed.matches(name).count(), 3, "{printed}");
        assert!(html.contains(name));
    }
}

#[test]
fn the_ratio_and_the_winner_use_the_cost_in_the_title() {
    let scenario = "fidelity = 'message'\ntopology = 'three-regions'\ncluster.nodes = 60
        workload.writes_per_second = 2\nphases = { measure = '20s', crash_round = false }";
    for values in ["false,true", "true,false"] {
        let options = format!("--set node.zone_aware={values}");
        let Shown { printed, mut summary, dir, .. } = show("run", scenario, &options, 0);
        let [first, second] = [0, 1].map(|row| summary.rows[row].number(metric::BANDWIDTH_CROSS_ZONE));
        assert!(printed.contains("cross-zone bandwidth is "), "{printed}");
        assert_eq!(summary.rows[1].relative, Some(second / first));

        // The ratios of method 2 ignored zones, but its titles didn't.
        summary.ratio_metric = RatioMetric::Bandwidth;
        fs::write(dir.path().join("old.json"), serde_json::to_vec(&summary).expect("plain data"))
            .expect("writable");
        assert!(
            normalized_stdout(&mut command(dir.path(), "report old.json"), 0)
                .contains("cross-zone bandwidth is ")
        );

        let Shown { printed, summary, .. } =
            show("run", scenario, &format!("{options} --threshold undelivered<=0"), 0);
        let winner = summary.cheapest_passing.and_then(|winner| winner.row);
        assert_eq!(winner.as_deref(), Some("delta zone_aware=true"), "{printed}");
    }
}

#[test]
fn a_row_opens_its_failing_run_and_the_title_quotes_the_worst_row() {
    let options = "-n 10,20 --sync full,delta --preset crash --runs 3 --threshold detection-max<9s";
    let Shown { printed, html, summary, .. } = show("run", "", options, 1);
    let slowest = |row: &dyn Measured| row.micros(metric::DETECTION.at(Statistic::Max));

    for (number, row) in (1..).zip(&summary.rows) {
        let worst = summary.runs_of(row).into_iter().max_by_key(|run| slowest(*run)).expect("runs");
        let reason = if row.status == Status::Fail {
            "which fails detection-max"
        } else {
            "the worst by detection max"
        };
        let page = row_page(&html, &format!("row-{number}"));
        assert!(page.contains(&format!("run {} of 3, {reason}", worst.repetition)), "row {number}");
        assert!(page.contains(&format!("report {}<", worst.directory)), "row {number}");
    }

    let worst = summary.rows.iter().max_by_key(|row| slowest(*row)).expect("rows");
    let subject =
        format!("For {} with {} nodes, detection max is", worst.variant, worst.point.value("cluster.nodes"));
    assert!(printed.contains(&subject), "{printed}");
}

#[test]
fn a_trend_needs_every_point_and_a_card_admits_to_the_worst_run() {
    let Shown { printed, html, summary, .. } =
        show("run", "", "--preset partition -n 30 --runs 3 --set fault.for=5s,20s,60s", 0);
    let times = summary.rows.iter().map(|row| row.micros(metric::CATCH_UP)).collect_vec();
    assert!(times[1] < times[2] && times[2] < times[0], "this sweep must have a dip: {times:?}");
    assert!(printed.contains("catch-up time ranges from") && !printed.contains(" falls "), "{printed}");
    assert!(row_page(&html, "row-1").contains("worst run"));
}

#[test]
fn errors_without_a_threshold_are_no_all_clear() {
    let Shown { printed, html, summary, dir } = show("run", "", "-n 50 --protocol foca --loss 20%", 0);
    assert_eq!(summary.status, Status::Ok);
    assert!(printed.contains('✗') && printed.ends_with("OK (with problems) out/report.html"), "{printed}");
    assert!(html.contains(">OK (with problems)<"));
    let markdown = fs::read_to_string(dir.path().join("out/summary.md")).expect("it is saved");
    assert!(markdown.contains("OK (with problems)"));

    let help = normalized_stdout(&mut command(Path::new("."), "--help"), 0);
    assert!(help.contains("with problems") && !help.contains("all checks passed"), "{help}");
    assert!(show("run", "", "-n 5", 0).printed.ends_with(" OK out/report.html"));
}

#[test]
fn only_a_stall_is_labeled_as_one() {
    const LABEL: &str = "no write converged";
    assert!(
        !show("run", "", "-n 100 --sync delta -d 5s --set phases.crash_round=false", 0).html.contains(LABEL)
    );
    assert!(show("run", "", "-n 10 --sync delta-tree --preset partition", 0).html.contains(LABEL));
}

#[test]
fn the_chart_of_a_load_test_has_the_lower_bounds_of_its_table_and_names_its_limit() {
    let options = "-n 4 --sync full,delta-tree --set network.rate=300kbit --fidelity message -d 20s";
    let Shown { html, summary, .. } = show("load", "", options, 0);
    let (_, chart) = html.split_once(r#"data-chart="load-latency""#).expect("a chart");
    let (chart, tables) = chart.split_once("</figure>").expect("it ends");
    let limit = summary.thresholds[0].threshold.to_string().replace('<', "&lt;");
    assert!(chart.contains(&format!(">{limit}</text>")), "{chart}");

    let bounds = chart.split(">&gt; ").skip(1).filter_map(|rest| rest.split('<').next()).collect_vec();
    assert!(!bounds.is_empty(), "{chart}");
    for bound in bounds {
        assert!(tables.contains(&format!("&gt; {bound}<")), "{bound}");
    }
}

#[test]
fn a_load_test_names_its_hub_once() {
    let Shown { printed, .. } =
        show("load", "", "-n 30 --protocol central --max-rate 20 --fidelity message -d 5s", 0);
    assert_eq!(printed.matches("× the mean").count(), 1, "{printed}");
}
