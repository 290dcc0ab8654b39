//! Who is behind a peak or an error, and when.

use std::{collections::BTreeMap, fs, path::Path};

use itertools::Itertools;
use rumormill_results::metric;

use crate::{
    measured::Measured,
    support::{
        command, normalized_stdout, page_and_run, read_csv, run_directories, run_directory, summary,
        with_trace,
    },
};

/// A column of a CSV file of the only run in `out`.
fn column(dir: &Path, file: &str, name: &str) -> Vec<f64> {
    let lines = read_csv(&run_directory(&dir.join("out")).join(file));
    lines.iter().map(|line| line[name].parse().expect("a number")).collect()
}

#[test]
fn no_node_sends_faster_than_its_link() {
    for options in [
        "--fidelity quic --sync full --set workload.write_bytes=4000",
        "--fidelity message --sync full --set workload.write_bytes=4000 --loss 2%",
        "--protocol cassandra --set workload.write_bytes=4000",
        "--protocol all-to-all --set workload.write_bytes=1000 --set cluster.cpu_per_packet=5ms",
    ] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let line = format!(
            "run --on sim -n 6 -d 6s --rate 20 --runs 2 -q --out out --set network.rate=160kbit --set phases.crash_round=false \
             --set phases.cool_down=5s --set workload.values=random --set cluster.value_bytes=128 {options}"
        );
        command(dir.path(), &line).output().expect("the binary runs");

        let out = dir.path().join("out");
        assert_eq!(summary(&out).rows[0].number(metric::BANDWIDTH_MAX), 20_000.0, "{options}");
        // Unlike the rates, these totals are never capped.
        for run in run_directories(&out) {
            for node in read_csv(&run.join("nodes.csv")) {
                let sent: u64 = node["sent_bytes"].parse().expect("a number");
                assert!(sent <= 6 * 20_000, "{options}: {node:?}");
            }
        }
    }
}

#[test]
fn a_failed_peak_names_the_writer_of_a_large_value() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let scenario = "protocol = 'all-to-all'\ncluster.nodes = 8\nworkload = { writes_per_second = 0, values = 'random' }
        phases = { measure = '10s', crash_round = false }\nwrite = [{ at = '6500ms', node = 5, bytes = 20000 }]";
    fs::write(dir.path().join("large.toml"), scenario).expect("writable");
    let (page, _) = page_and_run(dir.path(), "run large.toml --on sim --threshold bandwidth-max<=20kB/s", 1);
    assert!(page.contains("above the limit of 20 kB/s. It comes from n5 at 7 s"), "{page}");

    normalized_stdout(&mut command(dir.path(), "report out --plot slide.svg"), 0);
    let slide = fs::read_to_string(dir.path().join("slide.svg")).expect("it is saved");
    for label in [">1 s peak<", ">n5 peaks at ", ">bandwidth-max&lt;=20kB/s<"] {
        assert!(slide.contains(label), "no {label} in {slide}");
    }
}

/// During a partition, each write is due at every node of the other side.
#[test]
fn a_partition_leaves_a_known_number_of_deliveries_outstanding() {
    for (duration, at_end) in [("20s", 0.0), ("1h", 6.0)] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let scenario = format!(
            "cluster.nodes = 10\nworkload.writes_per_second = 0
            phases = {{ measure = '25s', cool_down = '20s' }}
            fault = [{{ at = '1s', kind = 'partition', nodes = [7, 8, 9], for = '{duration}' }}]
            write = [{{ at = '2s', node = 0 }}, {{ at = '3s', node = 1 }}]"
        );
        fs::write(dir.path().join("split.toml"), scenario).expect("writable");
        let (page, _) = page_and_run(dir.path(), "run split.toml --on sim", 0);

        let times = column(dir.path(), "series.csv", "time_s");
        let outstanding = column(dir.path(), "series.csv", "outstanding");
        let at = |seconds| outstanding[times.iter().position(|&time| time == seconds).expect("a sample")];
        assert_eq!([at(1.0), at(20.0), outstanding[times.len() - 1]], [0.0, 6.0, at_end]);
        assert_eq!(
            page.contains("the write of n0 to the key \"") && page.contains("\" at 2 s"),
            at_end > 0.0,
            "{page}"
        );
    }
}

#[test]
fn an_undelivered_write_of_a_trace_keeps_its_key_private() {
    let dir = with_trace("1,a,write,customer-4711,,9;2,b,write,k,,9;3,c,write,k,,9");
    let line = r#"run --on sim --trace trace -d 5s --set fault=[{at="0s",kind="partition",nodes=[0],for="1h"}] --set phases.cool_down=5s"#;
    let (page, _) = page_and_run(dir.path(), line, 0);
    assert!(page.contains("for example: the write of n0 at "), "{page}");

    let out = dir.path().join("out");
    for file in [out.join("summary.json"), out.join("report.html"), run_directory(&out).join("result.json")] {
        assert!(!fs::read_to_string(&file).expect("it is saved").contains("customer"), "{}", file.display());
    }
}

#[test]
fn false_positives_name_the_nodes_of_the_event_log() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let faults =
        r#"fault=[{at="1s",kind="pause",nodes=[3,6],for="20s"},{at="30s",kind="pause",nodes=[6],for="20s"}]"#;
    let (page, run) = page_and_run(dir.path(), &format!("run --on sim -n 10 -d 55s --set {faults}"), 0);

    let events = read_csv(&run_directory(&dir.path().join("out")).join("events.csv"));
    let deaths =
        events.iter().filter(|event| event["status"] == "dead").counts_by(|event| event["member"].clone());
    let named = run.details.evidence.false_positives.iter();
    let named: BTreeMap<_, _> =
        named.map(|member| (member.node.to_string(), member.times as usize)).collect();
    assert_eq!(named, BTreeMap::from_iter(deaths));
    assert!(page.contains("declared dead most often: n6 ("), "{page}");
}

#[test]
fn a_last_fraction_of_a_second_has_its_own_line() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = r#"run --on sim -n 6 --protocol all-to-all --rate 0 -d 5400ms --set workload.values=random --set write=[{at="5300ms",bytes=20000}]"#;
    let (_, run) = page_and_run(dir.path(), line, 0);

    let series = read_csv(&run_directory(&dir.path().join("out")).join("series.csv"));
    let is_high =
        |line: &&BTreeMap<String, String>| line["bandwidth-max"].parse::<f64>().expect("a number") > 20_000.0;
    let peak = series.iter().filter(is_high).exactly_one().expect("the write shows once");
    assert_eq!([peak["time_s"].as_str(), &peak["phase"]], ["5.4", "measure"]);
    assert_eq!(peak["bandwidth-max"].parse(), Ok(run.number(metric::BANDWIDTH_MAX)));
}

#[test]
fn a_full_link_passes_a_threshold_at_its_rate() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = "run --on sim -n 20 -d 20s --rate 30 --protocol central --set network.rate=160kbit \
                --threshold bandwidth-max<=20kB/s -q --out out";
    command(dir.path(), line).output().expect("the binary runs");

    let summary = summary(&dir.path().join("out"));
    let check = &summary.thresholds[0].checks[0];
    assert_eq!((check.value, check.is_lower_bound, check.passed), (Some(20_000.0), false, true));
}
