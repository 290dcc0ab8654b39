//! `load` finds throughput limits that can be calculated by hand, and identifies the bottleneck.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Output, Stdio},
};

use rustix::process::Signal;
use serde_json::Value;

use crate::{
    process::ChildGuard,
    support::{assert_errors, command, measure, number, output, read_json},
};

/// A small cluster with a generous threshold, so that only capacity limits the rate.
const SMALL: &str = "--on sim --fidelity message --nodes 20 --threshold convergence-p99<=5s";

/// A cluster that is quick to test.
const TINY: &str = "--on sim --fidelity message -n 3 --duration 5s --set network.rate=250kbit --set cluster.keys_per_node=200";

const SLOW_LINK: &str = "--on sim --fidelity message --nodes 10 --set network.rate=500kbit";

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)))
}

/// Runs a load test into the directory `out`, checks its exit code, and returns its first variant.
fn load(dir: &Path, options: &str, exit_code: i32) -> Value {
    let output = output(dir, &format!("load --json --quiet --overwrite --out out {options}"));
    let result = json(&output);
    assert_eq!(output.status.code(), Some(exit_code), "{result:#}");
    result["variants"][0].clone()
}

fn steps(variant: &Value) -> &[Value] {
    variant["steps"].as_array().expect("a list")
}

fn dir() -> tempfile::TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

#[test]
fn only_the_users_settings_are_reported_as_unused() {
    let warns = |options: &str| {
        let stateless = "--on sim --nodes 5 --writers 2 --protocol memberlist --rate 1 --max-rate 1";
        let result = json(&output(dir().path(), &format!("load --json --quiet {stateless} {options}")));
        result.to_string().contains("settings-without-effect")
    };
    assert_eq!(["", "--state-size 100kB"].map(warns), [false, true]);
}

#[test]
fn a_central_server_sustains_its_uplink_divided_by_the_bytes_of_a_write() {
    let variant = load(dir().path(), &format!("{SMALL} --protocols central --set network.rate=10mbit"), 0);

    // The server forwards each value to the other 18 nodes. Headers add less than 10%.
    let limit = 10e6 / 8.0 / (18.0 * 1_000.0);
    let fraction = number(&variant["sustained_writes_per_second"]) / limit;
    assert!((0.75..=1.05).contains(&fraction), "{fraction}: {variant:#}");
    assert_eq!(variant["limited_by"], "link");
    assert_eq!(variant["cause"]["resource"], "uplink", "{variant:#}");
    assert_eq!(variant["cause"]["busiest"]["node"], 0, "{variant:#}");

    let long = steps(&variant).iter().rfind(|step| step["passed"] == true).expect("a passing step");
    assert_eq!(long["is_confirmation"], true);
    assert!(
        (number(&long["delivered_per_second"]) / number(&long["offered_per_second"]) - 1.0).abs() < 0.03,
        "{long:#}"
    );
}

#[test]
fn all_to_all_sustains_the_packets_that_a_cpu_can_handle() {
    let dir = dir();
    let variant =
        load(dir.path(), &format!("{SMALL} --protocols all-to-all --set cluster.cpu_per_packet=2ms"), 0);
    assert_eq!(variant["limited_by"], "cpu");
    let rate = number(&variant["sustained_writes_per_second"]);

    // Measure the packet rate without the CPU limit. A node receives as many packets as it sends.
    let options =
        format!("run out/scenario.toml --rate {rate} --duration 5s --set cluster.cpu_per_packet=0s");
    let sent = number(&measure(dir.path(), &options)[0]["bandwidth"]["packets_per_node_per_second"]);
    let fraction = 2.0 * sent * 0.002;
    assert!((0.75..=1.05).contains(&fraction), "{fraction}: {variant:#}");
}

#[test]
fn a_slow_protocol_reports_the_latency_that_it_needs() {
    let dir = dir();
    let variant = load(dir.path(), "--on sim --nodes 10 --sync digest --duration 10s --max-rate 20", 1);
    assert_eq!(variant["sustained_writes_per_second"], 0.0);

    let result = read_json(&dir.path().join("out/load.json"));
    let seconds = number(&result["thresholds"][0]["checks"][0]["value"]);
    let threshold = format!("convergence-p99<={:.0}s", 2.0 * seconds);
    let variant = load(
        dir.path(),
        &format!("--on sim --nodes 10 --sync digest --duration 10s --max-rate 20 --threshold {threshold}"),
        0,
    );

    assert_eq!(variant["sustained_writes_per_second"], 20.0);
    let scenario = fs::read_to_string(dir.path().join("out/scenario.toml")).expect("it is saved");
    assert!(scenario.contains("sync = \"digest\""), "{scenario}");
    assert_eq!(variant["limited_by"], "none");
}

#[test]
fn superseded_writes_do_not_count_as_throughput() {
    let options =
        "--on sim --nodes 10 --sync digest --threshold convergence-p99<=30s --set cluster.keys_per_node=20";
    let variant = load(dir().path(), options, 0);
    assert_eq!(variant["limited_by"], "none");
    assert_eq!(variant["cause"]["kind"], "superseded", "{variant:#}");
    let mut passed = steps(&variant).iter().filter(|step| step["passed"] == true);
    assert!(passed.all(|step| number(&step["superseded_fraction"]) <= 0.05), "{variant:#}");
}

#[test]
fn faults_run_only_in_the_long_step_and_replay_from_saved_scenario() {
    let dir = dir();
    let scenario = "fault = [{ at = '2s', kind = 'crash', nodes = 1 }]\n[phases]\nmeasure = '10s'\n";
    fs::write(dir.path().join("crash.toml"), scenario).expect("writable");
    let options = "crash.toml --on sim --nodes 6 --max-rate 40 --threshold detection-max<=30s --threshold \
        convergence-p50<=1s";
    let variant = load(dir.path(), options, 0);
    assert_eq!(variant["confirmed"], true);

    for step in steps(&variant) {
        let repeated = measure(dir.path(), &format!("run out/delta-tree-boot-{}.toml", step["boot_number"]));
        assert_eq!(step["is_confirmation"], repeated[0]["faults"][0].is_object(), "{step:#}");
    }
}

/// Four nodes that each send at most 5 writes per second, or lose every 120th write.
#[test]
#[ignore = "requires Python; run by .ci/run"]
fn send_queue_bottleneck_and_lost_writes_are_reported() {
    let dir = dir();
    let planted = |options: &str| {
        let options = format!(
            "load -n 4 --json --quiet --value-size 64B --set network.rate=10mbit --threshold \
             convergence-p99<=30s {options}"
        );
        let manifest = env!("CARGO_MANIFEST_DIR");
        let mut test = command(dir.path(), &options);
        test.args(["--library", &format!("python3 -B '{manifest}/tests/suite/queue.py'")]);
        json(
            &test
                .env("PYTHONPATH", format!("{manifest}/../../../examples/library"))
                .output()
                .expect("it runs"),
        )["variants"][0]
            .clone()
    };

    let queue = planted("--set node.per_second=5 --max-rate 100");
    assert!((17.0..=20.0).contains(&number(&queue["sustained_writes_per_second"])), "{queue:#}");
    assert_eq!(queue["limited_by"], "protocol", "{queue:#}");

    let lossy = planted("--set node.loses_each=120 --max-rate 10");
    assert!(number(&lossy["errors"]["undelivered"]) > 0.0, "{lossy:#}");
}

#[test]
#[ignore = "slow: simulates many steps of several minutes"]
fn the_sustained_rate_holds_for_minutes_and_only_a_slower_link_is_a_regression() {
    let dir = dir();
    let variant = load(dir.path(), SLOW_LINK, 0);
    for (factor, exit_code) in [(1.0, 0), (1.4, 1)] {
        let rate = factor * number(&variant["sustained_writes_per_second"]);
        let long = output(
            dir.path(),
            &format!("run out/scenario.toml --rate {rate} -d 5m --seed 11 --threshold convergence-p99<=1s"),
        );
        assert_eq!(long.status.code(), Some(exit_code), "{rate}");
    }

    fs::rename(dir.path().join("out"), dir.path().join("old")).expect("writable");
    for (options, exit_code) in [(format!("{SLOW_LINK} --seed 6"), 0), (SLOW_LINK.replace("500", "350"), 1)] {
        load(dir.path(), &options, 0);
        assert_eq!(output(dir.path(), "diff old out").status.code(), Some(exit_code), "{options}");
    }
}

/// At 14 writes/s, most steps pass, but about one five-minute run in five fails.
#[test]
#[ignore = "slow: simulates many steps of several minutes"]
fn the_sustained_rate_holds_for_minutes_on_a_lossy_link() {
    let dir = dir();
    let network = "--set network.rate=500kbit --set network.loss=2% --set network.latency=40ms";
    let variant = load(dir.path(), &format!("--on sim -n 10 {network} --rate 15 --max-rate 15"), 0);
    let rate = number(&variant["sustained_writes_per_second"]);
    assert!((10.0..=13.0).contains(&rate), "{variant:#}");

    let long = format!("run out/scenario.toml --rate {rate} -d 5m --seed 11 --threshold convergence-p99<=1s");
    assert_eq!(output(dir.path(), &long).status.code(), Some(0), "{rate}");
}

#[test]
#[ignore = "slow: simulates many steps of several minutes"]
fn the_bottleneck_follows_from_the_threshold_that_failed() {
    let check = |options: &str, exit_code, limited_by: &str| {
        let variant = load(dir().path(), options, exit_code);
        assert_eq!(variant["limited_by"], limited_by, "{options}: {variant:#}");
        variant
    };
    check(&format!("{SLOW_LINK} --threshold bandwidth<=1MB/s"), 0, "link");
    check(&format!("{SLOW_LINK} --threshold bandwidth<=10kB/s"), 0, "threshold");
    let large = check("--on sim -n 10 --set network.rate=4mbit --value-size 60kB --rate 1", 1, "link");
    assert_eq!(large["cause"]["is_confirmed"], true);

    let one_rate = "--on sim --max-rate 1 --rate 1";
    check(
        &format!("{one_rate} -n 10 --set cluster.keys_per_node=20 --set workload.joins_per_second=0.1"),
        0,
        "none",
    );
    let full = check(&format!("{one_rate} -n 5 --sync full --threshold convergence-p99<=15s"), 0, "none");
    assert_eq!(number(&full["conditions"]["workload"]["state_bytes_per_node"]), 80_000.0);
}

/// The uplink carries at most 25 writes/s, so the spike leaves a backlog of at least 45 writes, which takes 2
/// s to drain.
#[test]
fn stages_report_rates_and_spike_recovery_time() {
    let stages = [(10, 2), (3, 40), (30, 2)]
        .map(|(seconds, rate)| format!("{{duration='{seconds}s',writes_per_second={rate}}}"))
        .join(",");
    let cluster =
        "--on sim -n 2 --writers 1 --rate 2 --value-size 1kB --values random --set network.rate=200kbit";
    let command = format!("run {cluster} --set cluster.keys_per_node=400 --set stage=[{stages}]");
    let variant = &measure(dir().path(), &command)[0];

    let spike = &variant["stages"][1];
    assert_eq!(spike["offered_per_second"], 40.0);
    assert!((18.0..25.0).contains(&number(&spike["delivered_per_second"])), "{spike:#}");
    assert!((1.8e6..5e6).contains(&number(&spike["recovery_us"])), "{spike:#}");
    assert_eq!(variant["throughput"]["backlog_grows"], false);
}

/// Unlimited links build no backlog. The first stage is faster only because its writes aren't batched.
#[test]
fn spike_without_backlog_recovers_once_its_writes_arrive() {
    let stages = [(5, 2), (2, 400), (10, 200)]
        .map(|(seconds, rate)| format!("{{duration='{seconds}s',writes_per_second={rate}}}"))
        .join(",");
    let command = format!("run --on sim -n 20 --rate 2 --set stage=[{stages}]");
    let spike = &measure(dir().path(), &command)[0]["stages"][1];
    assert!(number(&spike["recovery_us"]) <= number(&spike["convergence_us"]["max"]), "{spike:#}");
}

#[test]
fn a_threshold_on_the_rate_sets_the_exit_code_and_diff_finds_a_lower_rate() {
    let dir = dir();
    let rate = number(&load(dir.path(), TINY, 0)["sustained_writes_per_second"]);
    fs::rename(dir.path().join("out"), dir.path().join("old")).expect("writable");
    load(dir.path(), &format!("{TINY} --threshold sustained>={}", rate + 1.0), 1);
    let diff = |options: &str| output(dir.path(), &format!("diff old out {options}")).status.code();
    assert_eq!(diff(""), Some(0));

    load(dir.path(), &format!("{TINY} --max-rate 10"), 0);
    assert_eq!(diff(""), Some(0), "a lower --max-rate is not a regression");
    load(dir.path(), &TINY.replace("5s", "4s"), 0);
    assert_eq!(diff(""), Some(4), "a shorter long step looks better");

    // Full-state exchanges use up most of the uplink.
    load(dir.path(), &format!("{TINY} --set node.sync=full"), 1);
    assert_eq!(diff(""), Some(1));
    assert_eq!(diff("--threshold sustained>=0"), Some(0));

    load(dir.path(), &format!("{TINY} --set workload.write_bytes=2000"), 0);
    assert_eq!(diff(""), Some(4));
}

#[test]
fn report_regenerates_the_same_files_and_user_files_are_preserved() {
    let dir = dir();
    load(
        dir.path(),
        &format!("{TINY} --max-rate 10 --protocols rumormill,central --threshold convergence-p99<=2s"),
        0,
    );
    let page = dir.path().join("out/report.html");
    let first = fs::read_to_string(&page).expect("a page");
    assert!(first.contains("load-latency"));
    assert!(first.contains("load-bandwidth"));
    assert!(first.contains("central"));
    fs::remove_file(&page).expect("writable");
    assert!(output(dir.path(), "report out").status.success());
    assert_eq!(fs::read_to_string(&page).expect("a page"), first);

    fs::write(dir.path().join("out/notes.txt"), "mine").expect("writable");
    load(dir.path(), &format!("{TINY} --max-rate 10"), 0);
    assert!(dir.path().join("out/notes.txt").exists());
    assert!(!dir.path().join("out/central-boot-1.toml").exists());
}

#[test]
fn an_interruption_keeps_the_finished_steps_of_real_nodes() {
    let dir = dir();
    let mut test = command(
        dir.path(),
        "load --nodes 4 --max-rate 10 --duration 1h --threshold convergence-p99<=1h --out out",
    );
    let mut test = ChildGuard::spawn(test.stdout(Stdio::null()).stderr(Stdio::piped()));
    let mut lines =
        BufReader::new(test.stderr.take().expect("stderr is piped")).lines().map(|line| line.expect("text"));
    assert!(lines.any(|line| line.contains(" delivered, p99")), "no step has finished");

    test.signal(Signal::INT);
    // A full pipe would block the process.
    lines.for_each(drop);
    assert_eq!(test.wait().expect("it has started").code(), Some(3));

    let result: Value =
        serde_json::from_slice(&fs::read(dir.path().join("out/load.json")).expect("it is saved"))
            .expect("JSON");
    assert_eq!(result["finished"], false);
    assert_eq!(steps(&result["variants"][0])[0]["offered_per_second"], 10.0);
}

#[test]
fn invalid_input_gets_a_hint() {
    assert_errors(
        "load",
        &[
            ("load --on sim --max-rate 5", "--max-rate"),
            ("load --on sim --threshold detection-max<=10s", "fault"),
            ("load --on sim --repetitions 3", "--seed"),
            ("load --on sim --threshold sustained<=5", "sustained >="),
            ("load --on sim --set stage=[{duration='5s',writes_per_second=1}]", "stage"),
        ],
    );
}
