//! The files and charts that give users the samples.

use std::{collections::BTreeSet, fs, path::Path};

use itertools::Itertools;
use rumormill_results::{MAX_LISTED_SAMPLES, metric};

use crate::{
    measured::Measured,
    support::{command, normalized_stdout, read_csv, run_directories, run_directory, summary, with_trace},
};

const SWEEP: &str = "run --on sim -n 6,9 --sync full,delta -d 10s --runs 2 -q --out out";

fn run(dir: &Path, arguments: &str, code: i32) -> String {
    normalized_stdout(&mut command(dir, arguments), code)
}

fn numbers(file: &Path, column: &str) -> Vec<f64> {
    read_csv(file).iter().map(|line| line[column].parse().expect("a number")).collect()
}

#[test]
fn a_threshold_judges_the_median_of_all_crashes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --on sim -n 20 --sync full --preset crash --runs 3 -q --overwrite --out out";
    run(dir.path(), line, 0);
    let out = dir.path().join("out");
    let of_runs = run_directories(&out).into_iter().map(|run| numbers(&run.join("samples.csv"), "latency_s"));
    let latencies = of_runs.flatten().sorted_by(f64::total_cmp).collect_vec();

    assert_eq!(latencies.len(), 6);
    let median = latencies[2];
    run(dir.path(), &format!("{line} --threshold detection-p50<{:.3}s", 0.998 * median), 1);
    run(dir.path(), &format!("{line} --threshold detection-p50<{:.3}s", 1.002 * median), 0);
}

#[test]
fn parts_of_seconds_keep_the_mean_of_the_bandwidth_samples() {
    for options in [
        "--preset churn --runs 1",
        "-d 2400ms --runs 2",
        "-d 2500ms",
        "--preset churn --runs 2 --sync full",
        "--preset rolling-restart",
    ] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        run(dir.path(), &format!("run --on sim -n 30 {options} -q --out out"), 0);
        let out = dir.path().join("out");

        let nodes = run_directories(&out).into_iter().map(|run| run.join("nodes.csv")).collect_vec();
        let [bytes, seconds] = ["sent_bytes", "up_s"]
            .map(|column| nodes.iter().flat_map(|file| numbers(file, column)).sum::<f64>());
        let mean = summary(&out).rows[0].number(metric::BANDWIDTH);
        assert!(
            (mean * seconds / bytes - 1.0).abs() < 1e-4,
            "{options}: {mean} for {bytes} B in {seconds} s"
        );

        let mut total = 0.0;
        let mut count = 0.0;
        for line in read_csv(&out.join("histograms.csv")).iter().filter(|line| line["metric"] == "bandwidth")
        {
            let [value, in_bucket] =
                ["value", "count"].map(|column| line[column].parse::<f64>().expect("a number"));
            total += value * in_bucket;
            count += in_bucket;
        }
        assert!((total / count / mean - 1.0).abs() < 0.02, "{options}: {} and {mean}", total / count);
    }
}

/// Checks that the files of each name have one header, which starts with `labels`, and that those tell the runs apart.
#[track_caller]
fn assert_one_table_per_name(out: &Path, labels: &[&str]) {
    let runs = run_directories(out);
    for name in ["samples.csv", "series.csv", "nodes.csv", "events.csv", "writes.csv"] {
        let texts =
            runs.iter().map(|run| fs::read_to_string(run.join(name)).expect("it is saved")).collect_vec();
        let heads: BTreeSet<_> = texts.iter().filter_map(|text| text.lines().next()).collect();
        assert!(heads.len() == 1 && texts[0].starts_with(&labels.join(",")), "{name}: {heads:#?}");

        let lines = texts.iter().flat_map(|text| text.lines().skip(1));
        let distinct = lines.map(|line| line.split(',').take(labels.len()).collect_vec()).unique();
        assert_eq!(distinct.count(), runs.len(), "{name}");
    }
}

#[test]
fn the_files_of_all_runs_form_one_table_even_after_a_sweep_has_grown() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let out = dir.path().join("out");
    run(dir.path(), SWEEP, 0);
    assert_one_table_per_name(&out, &["cluster.nodes", "variant", "seed"]);

    run(dir.path(), &format!("{SWEEP} --loss 0%,1% --resume"), 0);
    assert_one_table_per_name(&out, &["cluster.nodes", "network.loss", "variant", "seed"]);

    let saved = fs::read(out.join("histograms.csv")).expect("it is saved");
    fs::remove_file(out.join("histograms.csv")).expect("writable");
    run(dir.path(), "report out", 0);
    assert!(fs::read(out.join("histograms.csv")).expect("it is restored") == saved);
}

#[test]
fn the_keys_of_a_trace_become_numbers() {
    let dir = with_trace("0,a,write,secret,,10;1,b,write,private,,20;2,a,write,secret,,30");
    run(dir.path(), "run --on sim --trace trace --set phases.crash_round=false -q --out out", 0);
    let file = run_directory(&dir.path().join("out")).join("samples.csv");
    assert_eq!(numbers(&file, "key"), [0.0, 1.0, 0.0]);
    assert_eq!(numbers(&file, "bytes"), [10.0, 20.0, 30.0]);
    assert_eq!(numbers(&file, "time_s"), [0.0, 1.0, 2.0]);
}

#[test]
fn too_many_writes_are_thinned_evenly() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --on sim -n 2 --protocol all-to-all --rate 15k -d 10s --set workload.write_bytes=1 \
        --set phases.warm_up=0s --set phases.crash_round=false -q --out out";
    run(dir.path(), line, 0);

    let times = numbers(&run_directory(&dir.path().join("out")).join("samples.csv"), "time_s");
    assert!((MAX_LISTED_SAMPLES / 3..=MAX_LISTED_SAMPLES).contains(&times.len()), "{}", times.len());
    let per_second = times.iter().counts_by(|time| *time as u64);
    assert!((0..10).all(|second| per_second[&second].abs_diff(times.len() / 10) < times.len() / 200));
}

#[test]
fn a_cdf_fits_a_column_and_tells_rows_apart_without_color() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(dir.path(), SWEEP, 0);
    for (name, quantity) in
        [("convergence", "Convergence"), ("bandwidth", "Bandwidth"), ("detection", "Detection")]
    {
        let plot = |title: &str| {
            let line = format!("report out --plot cdf.svg --chart {name}-cdf --title={title}");
            run(dir.path(), &line, 0);
            fs::read_to_string(dir.path().join("cdf.svg")).expect("it is saved")
        };
        assert!(plot("Mine").contains(">Mine</text>"));

        let svg = plot("");
        // 8.5 cm at 96 pixels per inch.
        assert!(svg.contains(r#" width="321.3""#), "{svg}");
        assert!(!svg.contains("simulated") && !svg.contains("font-weight"), "{svg}");
        for label in [&format!(">{quantity} "), ">Fraction of ", ">full, 6 nodes<", ">delta, 9 nodes<"] {
            assert!(svg.contains(label), "{name} lacks {label}: {svg}");
        }
        // The first of the four curves is solid.
        let dashes = svg.split("stroke-dasharray=\"").skip(1).filter_map(|rest| rest.split('"').next());
        assert_eq!(dashes.unique().count(), 3, "{svg}");
    }
}

#[test]
fn a_cdf_has_every_row_of_a_large_sweep_or_a_load_test() {
    let sweep = "run -n 3,4,5,6,7 --sync full,delta,rumor,delta-tree -d 3s --set phases.crash_round=false";
    for (line, label, count) in
        [(sweep, " nodes</text>", 20), ("load -n 3 --rate 4 --max-rate 16 -d 3s", " writes/s</text>", 2)]
    {
        let dir = tempfile::tempdir().expect("a temporary directory");
        run(dir.path(), &format!("{line} --on sim -q --out out"), 0);
        run(dir.path(), "report out --plot cdf.svg --chart convergence-cdf --title=", 0);
        let svg = fs::read_to_string(dir.path().join("cdf.svg")).expect("it is saved");
        assert_eq!(svg.matches(label).count(), count, "{svg}");
    }
}
