//! From the overview of a report to one row, and to one run.

use std::{fs, io::Read, path::Path};

use base64::{Engine, prelude::BASE64_STANDARD};
use flate2::read::ZlibDecoder;
use itertools::Itertools;
use regex_lite::Regex;
use rumormill_results::{LimitCause, metric};

use crate::{
    measured::Measured,
    support::{command, error_message, normalized_stdout, output, read_csv, run_directories, summary},
};

const SWEEP: &str = "run --on sim -n 6,8 --sync full,delta --preset partition --runs 2 -q --out out";

fn run(dir: &Path, arguments: &str) -> String {
    normalized_stdout(&mut command(dir, arguments), 0)
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// The markup of the page with this ID, as the browser unpacks it.
pub(crate) fn row_page(report: &str, id: &str) -> String {
    let (_, rest) =
        report.split_once(&format!(r#"<section class="row" id="{id}">"#)).expect("the link has a target");
    let (page, _) = rest.split_once("</section>").expect("it ends");
    let mut markup = page.to_owned();
    if let Some((_, packed)) = page.split_once(r#"data-packed=""#) {
        let bytes = BASE64_STANDARD.decode(packed.split('"').next().expect("a value")).expect("base64");
        ZlibDecoder::new(bytes.as_slice()).read_to_string(&mut markup).expect("compressed text");
    }
    markup
}

/// The IDs that links lead to, with repeats.
fn links(report: &str) -> Vec<&str> {
    let pattern = Regex::new(r##"href="#(row-\d+)""##).expect("a valid pattern");
    pattern.captures_iter(report).map(|found| found.get(1).expect("a group").as_str()).collect()
}

#[test]
fn each_row_of_a_sweep_has_its_charts_and_its_peak() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(dir.path(), SWEEP);
    let out = dir.path().join("out");
    let report = read(&out.join("report.html"));

    let summary = summary(&out);
    for (number, row) in (1..).zip(&summary.rows) {
        let id = format!("row-{number}");
        assert!(report.contains(&format!(r##"<a href="#{id}" aria-label="{}, "##, row.variant)), "{id}");
        let page = row_page(&report, &id);

        let mut peaks = summary.runs_of(row).into_iter().filter_map(|run| run.evidence.peak);
        let peak = peaks.find(|peak| peak.bytes_per_second == row.number(metric::BANDWIDTH_MAX));
        let label = format!("comes from n{} at", peak.expect("a run has the row's peak").node);
        for part in
            [r#"data-chart="bandwidth""#, "partition of", "Outstanding deliveries", " peaks at ", &label]
        {
            assert!(page.contains(part), "{id} lacks {part}");
        }
    }
    assert!(report.contains("delta = 1 at each cluster size"));

    fs::remove_file(out.join("report.html")).expect("it is saved");
    run(dir.path(), "report out");
    assert!(read(&out.join("report.html")) == report, "the regenerated report differs");

    // A report isn't replaced with one that has fewer charts.
    for entry in summary.runs_of(&summary.rows[0]) {
        fs::write(out.join(&entry.directory).join("series.csv"), "cut").expect("writable");
    }
    let printed = output(dir.path(), "report out");
    assert!(
        printed.status.success() && String::from_utf8_lossy(&printed.stderr).contains("series.csv"),
        "{printed:?}"
    );
    assert!(read(&out.join("report.html")) == report, "the report lost a timeline");
}

#[test]
fn the_steps_of_a_load_test_have_pages_and_explain_its_bottleneck() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(dir.path(), "load --on sim -n 3 -d 10s --set network.rate=300kbit -q --out out --watch");
    let summary = summary(&dir.path().join("out"));
    let report = read(&dir.path().join("out/report.html"));

    let steps = summary.steps_by_rate(0);
    assert!(links(&report).len() >= 2 * steps.len());
    for id in links(&report) {
        assert!(row_page(&report, id).contains(r#"data-chart="timeline""#), "{id}");
    }

    // The live page joins the steps, but each one's own series has just that step.
    for directory in run_directories(&dir.path().join("out")) {
        let series = read_csv(&directory.join("series.csv"));
        let phases = series.iter().map(|line| &line["phase"]).dedup();
        assert_eq!(phases.filter(|phase| *phase == "measure").count(), 1, "{}", directory.display());
    }

    let Some(LimitCause::Resource { busiest: Some(busiest), .. }) = summary.load_tests()[0].cause else {
        panic!("the link is the limit: {:?}", summary.load_tests());
    };
    let (_, row) = steps.iter().find(|(step, _)| step.rate == busiest.rate).expect("the table has that rate");
    assert_eq!(row.number(metric::UPLINK), busiest.fraction);
}

#[test]
#[ignore = "slow: simulates 180 runs"]
fn the_report_of_a_large_sweep_is_bounded() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(
        dir.path(),
        "run --on sim -n 5,6,7,8,9 --sync digest,delta --fanout 1,2,3 --loss 0,1%,2% --latency 1ms,5ms -q --out out",
    );
    let report = read(&dir.path().join("out/report.html"));
    assert!(report.len() < 3_000_000, "{} bytes", report.len());

    let pages: Vec<_> = (1..=180).map(|number| row_page(&report, &format!("row-{number}"))).collect();
    assert!(pages.iter().all(|page| page.contains("comes from n") && page.contains("rumormill report ")));
    assert!(pages.iter().filter(|page| page.contains("<svg")).count() >= 50);
}

#[test]
fn a_single_run_gets_a_page_next_to_its_directory() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(dir.path(), SWEEP);
    let [directory, page] =
        ["out/full-nodes=8-r2", "out/full-nodes=8-r2.html"].map(|path| dir.path().join(path));
    let count_files = || fs::read_dir(&directory).expect("it is saved").count();
    let before = count_files();

    assert!(run(dir.path(), "report out/full-nodes=8-r2/").ends_with("OK out/full-nodes=8-r2.html"));
    assert!(read(&page).contains(r#"data-chart="timeline""#));
    fs::remove_file(&page).expect("it is saved");
    run(&directory, "report .");
    assert!(page.exists() && count_files() == before);

    // The page goes with the result that it describes.
    run(dir.path(), &format!("{SWEEP} --overwrite"));
    assert!(!page.exists());

    for foreign in ["my notes".to_owned(), read(&dir.path().join("out/report.html"))] {
        fs::write(&page, &foreign).expect("writable");
        assert!(
            error_message(&output(dir.path(), "report out/full-nodes=8-r2"))
                .contains("refusing to overwrite")
        );
        assert!(read(&page) == foreign);
    }
}

#[test]
fn a_diff_keeps_its_intervals_and_names_only_a_page_that_exists() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(dir.path(), "compare --on sim -n 10 -d 10s --sync full,delta --runs 3 -q --out out");
    let printed = output(dir.path(), "diff out --across variant=delta,full --all-metrics --out diff");
    let text = String::from_utf8_lossy(&printed.stdout);
    let interval = Regex::new(r"bandwidth-mean .*\s+\[\+\d+, \+\d+\]").expect("a valid pattern");
    assert!(interval.is_match(&text) && text.lines().all(|line| line.chars().count() <= 80), "{text}");

    let page = dir.path().join("diff/report.html");
    assert!(read(&page).contains("spot beyond"), "a change of several hundred percent is off the scale");
    fs::remove_file(&page).expect("it is saved");
    let printed = run(dir.path(), "report diff");
    assert!(printed.ends_with("OK diff") && printed.contains("repeat rumormill diff out"), "{printed}");
}
