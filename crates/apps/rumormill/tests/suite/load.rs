//! `load` finds throughput limits that can be calculated by hand, and identifies the bottleneck.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Output, Stdio},
};

use rumormill_results::{
    Bottleneck, Conditions, LimitCause, LoadResult, LoadStep, Metric, Resource, Row, Run, Statistic, Status,
    StepPurpose, Summary, SummaryKind, metric,
};
use rustix::process::Signal;

use crate::{
    measured::{Measured, Simulated},
    process::ChildGuard,
    support::{assert_errors, command, measure, output, read_json, run_directories, summary, warns_anywhere},
};

/// A small cluster with a generous threshold, so that only capacity limits the rate.
const SMALL: &str = "--on sim --fidelity message --nodes 20 --threshold convergence-p99<=5s";

/// A cluster that is quick to test.
const TINY: &str = "--on sim --fidelity message -n 3 --duration 5s --set network.rate=250kbit --set cluster.keys_per_node=200";

const SLOW_LINK: &str = "--on sim --fidelity message --nodes 10 --set network.rate=500kbit";

fn printed_summary(output: &Output) -> Summary {
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)))
}

/// Runs a load test into the directory `out`, checks its exit code, and returns its first variant.
fn load(dir: &Path, options: &str, exit_code: i32) -> LoadResult {
    let output = output(dir, &format!("load --json --quiet --overwrite --out out {options}"));
    let result = printed_summary(&output);
    assert_eq!(output.status.code(), Some(exit_code), "{result:#?}");
    result.load_tests()[0].clone()
}

fn steps(dir: &Path) -> Vec<Row> {
    summary(&dir.join("out")).rows
}

fn load_step(row: &Row) -> &LoadStep {
    row.step.as_ref().expect("a step of a load test")
}

fn conditions(row: &Row) -> &Conditions {
    row.conditions.as_ref().expect("the step has run")
}

/// The options that make `run` repeat the workload of a load test at this rate, for ten nodes.
fn at_rate(rate: f64) -> String {
    format!("out/scenario.toml --rate {rate} --set cluster.keys_per_node={}", (rate * 12.0).round())
}

fn has_passed(step: &Row) -> bool {
    step.status == Status::Pass
}

fn dir() -> tempfile::TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

#[test]
#[ignore = "slow: runs several load tests"]
fn only_the_users_settings_are_reported_as_unused() {
    let warns = |options: &str| {
        let stateless = "--on sim -n 5 --writers 2 --protocol foca --value-size 16B --rate 1 --max-rate 1";
        let result =
            printed_summary(&output(dir().path(), &format!("load --json --quiet {stateless} {options}")));
        warns_anywhere(&result, "settings-without-effect")
    };
    assert_eq!(["", "--state-size 100kB"].map(warns), [false, true]);
}

#[test]
#[ignore = "slow: runs a whole load test"]
fn a_central_server_sustains_its_uplink_divided_by_the_bytes_of_a_write() {
    let dir = dir();
    let variant = load(dir.path(), &format!("{SMALL} --protocol central --set network.rate=10mbit"), 0);

    // The server forwards each value to the other 18 nodes. Headers add less than 10%.
    let limit = 10e6 / 8.0 / (18.0 * 1_000.0);
    let fraction = variant.sustained / limit;
    assert!((0.75..=1.05).contains(&fraction), "{fraction}: {variant:#?}");
    assert_eq!(variant.limited_by, Bottleneck::Link);
    let Some(LimitCause::Resource { resource: Resource::Uplink, busiest: Some(busiest), .. }) = variant.cause
    else {
        panic!("{variant:#?}")
    };
    assert_eq!(busiest.node, 0, "{variant:#?}");
    assert_eq!(busiest.rate, variant.highest_passing, "{variant:#?}");

    let long = steps(dir.path()).remove(variant.row.expect("a reported step"));
    assert_eq!(load_step(&long).purpose, StepPurpose::Confirmation);
    assert!((long.number(metric::DELIVERED) / long.number(metric::OFFERED) - 1.0).abs() < 0.03, "{long:#?}");
}

#[test]
#[ignore = "slow: runs a whole load test"]
fn all_to_all_sustains_the_packets_that_a_cpu_can_handle() {
    let dir = dir();
    let variant =
        load(dir.path(), &format!("{SMALL} --protocol all-to-all --set cluster.cpu_per_packet=2ms"), 0);
    assert_eq!(variant.limited_by, Bottleneck::Cpu);
    let rate = variant.sustained;

    // Measure the packet rate without the CPU limit. A node receives as many packets as it sends.
    let options =
        format!("run out/scenario.toml --rate {rate} --duration 5s --set cluster.cpu_per_packet=0s");
    let sent = measure(dir.path(), &options)[0].number(metric::PACKETS);
    let fraction = 2.0 * sent * 0.002;
    assert!((0.75..=1.05).contains(&fraction), "{fraction}: {variant:#?}");
}

/// In each round, a node sends the whole state to its peer, and on average answers one other node in the same way.
#[test]
#[ignore = "slow: runs several load tests"]
fn full_state_gossip_sustains_the_rate_whose_state_fills_the_uplink_twice_per_round() {
    let dir = dir();
    load(dir.path(), "--on sim --fidelity message -n 5 --sync full,delta --set network.rate=1mbit", 0);
    let tests = summary(&dir.path().join("out")).load_tests().to_vec();
    let [full, delta] = [0, 1].map(|index| tests[index].sustained);

    let uplink_values = 1e6 / 8.0 / 1_000.0;
    assert!((0.6..=1.4).contains(&(full / (uplink_values / (2.0 * 120.0)))), "{tests:#?}");
    // The five uplinks carry each write to four other nodes.
    assert!((0.4..=1.0).contains(&(delta / (uplink_values * 5.0 / 4.0))), "{tests:#?}");
    assert_eq!([tests[0].limited_by, tests[1].limited_by], [Bottleneck::Link; 2]);

    let report = String::from_utf8(output(dir.path(), "report out").stdout).expect("text");
    let words = Vec::from_iter(report.split_whitespace()).join(" ");
    let title =
        format!("On 1 Mbit/s links, delta gossip sustains {delta} writes/s, and full-state gossip {full}.");
    assert!(words.contains(&title), "{report}");
}

#[test]
fn each_key_is_rewritten_every_two_minutes_unless_the_state_is_set() {
    let dir = dir();
    let seconds_between_rewrites = |options: &str| {
        load(dir.path(), options, 0);
        let seconds = steps(dir.path()).into_iter().map(|step| {
            let keys = conditions(&step).workload.state_bytes_per_node.expect("a state") * 4.0 / 1_000.0;
            keys / load_step(&step).rate
        });
        Vec::from_iter(seconds)
    };
    let options = "--on sim --fidelity message -n 4 -d 3s --rate 200 --max-rate 200";

    assert!(seconds_between_rewrites(options).iter().all(|seconds| *seconds == 120.0));
    fs::copy(dir.path().join("out/scenario.toml"), dir.path().join("saved.toml")).expect("writable");
    assert!(seconds_between_rewrites("saved.toml --max-rate 200").iter().all(|seconds| *seconds == 120.0));
    assert_eq!(seconds_between_rewrites(&format!("{options} --state-size 100kB")).last(), Some(&2.0));
}

#[test]
#[ignore = "slow: runs several load tests"]
fn slow_gossip_gets_enough_keys_and_so_do_the_other_variants() {
    let dir = dir();
    let options = "--on sim --fidelity message -n 10 --interval 10s --sync delta,delta-tree --max-rate 20";
    load(dir.path(), options, 0);
    let tests = summary(&dir.path().join("out")).load_tests().to_vec();

    assert_eq!([tests[0].sustained, tests[1].sustained], [20.0; 2]);
    assert_eq!(tests[0].growing_state, tests[1].growing_state);
    let p99 = tests[0].convergence_limit.expect("a limit") / 2.0;
    let latencies = tests[0].growing_state.expect("the state grows").rewrite_seconds / p99;
    assert!((4.99..5.5).contains(&latencies), "{tests:#?}");
}

/// The first step has 1.2 MB of state, which takes 20 s to send. That says nothing about how slow the gossip is.
#[test]
#[ignore = "slow: runs several load tests"]
fn a_backlog_does_not_pass_for_slow_gossip() {
    let options = "--on sim --fidelity message -n 5 --sync full --set network.rate=500kbit";
    let variant = load(dir().path(), &format!("{options} --threshold convergence-p99<=10s"), 0);

    assert_eq!(variant.growing_state.expect("the state grows").rewrite_seconds, 120.0, "{variant:#?}");
    assert_eq!(variant.limited_by, Bottleneck::Link);
}

#[test]
fn a_burst_does_not_overwrite_itself() {
    let options = "--on sim --fidelity message -n 4 --sync delta --set workload.burst_interval=30s";
    let variant = load(dir().path(), &format!("{options} --value-size 16B --max-rate 10"), 0);
    assert_eq!(variant.sustained, 10.0, "{variant:#?}");
}

#[test]
#[ignore = "slow: runs several load tests"]
fn a_variant_that_saturates_at_every_rate_does_not_loosen_the_limit_of_the_others() {
    let dir = dir();
    load(dir.path(), "--on sim --fidelity message -n 4 --sync full,delta --set network.rate=20kbit", 1);
    let tests = summary(&dir.path().join("out")).load_tests().to_vec();

    assert_eq!(tests[0].sustained, 0.0, "{tests:#?}");
    assert!(tests[1].convergence_limit.is_some(), "{tests:#?}");
    assert_eq!(tests[1].convergence_limit, tests[1].own_convergence_limit, "{tests:#?}");
}

#[test]
#[ignore = "slow: runs several load tests"]
fn diff_compares_the_rule_for_the_state_and_not_the_keys() {
    let dir = dir();
    let options =
        "--on sim --fidelity message -n 5 --set network.rate=500kbit --values json --value-size 1kB";
    let old = load(dir.path(), options, 0);
    fs::rename(dir.path().join("out"), dir.path().join("old")).expect("writable");

    let new = load(dir.path(), &format!("{options} --set node.compression=none"), 0);
    assert!(old.sustained > 1.5 * new.sustained, "{old:#?} {new:#?}");
    assert_eq!(output(dir.path(), "diff old out").status.code(), Some(1));

    load(dir.path(), &format!("{options} --set cluster.keys_per_node=8"), 0);
    assert_eq!(output(dir.path(), "diff old out").status.code(), Some(4));
}

#[test]
#[ignore = "slow: runs several load tests"]
fn variants_share_twice_the_latency_of_the_slowest_as_their_limit() {
    let dir = dir();
    let options = "--on sim --fidelity message --nodes 10 --duration 10s --max-rate 20";
    let fast = load(dir.path(), &format!("{options} --sync delta-tree,digest"), 0);
    let slow = summary(&dir.path().join("out")).load_tests()[1].clone();
    assert_eq!([fast.sustained, slow.sustained], [20.0; 2]);
    assert_eq!(fast.convergence_limit, slow.convergence_limit);

    let light = steps(dir.path())
        .into_iter()
        .rfind(|step| step.variant == "digest" && load_step(step).rate == 10.0)
        .expect("a step");
    let ratio = slow.convergence_limit.expect("a limit") / light.number(metric::CONVERGENCE_P99);
    assert!((2.0..2.01).contains(&ratio), "{ratio}");

    let strict = load(dir.path(), &format!("{options} --sync digest --threshold convergence-p99<=1s"), 1);
    assert_eq!(strict.sustained, 0.0);
}

#[test]
#[ignore = "slow: runs several load tests"]
fn a_higher_convergence_limit_is_a_regression() {
    let dir = dir();
    let options = "--on sim --fidelity message --nodes 5 --duration 10s --max-rate 10 --sync delta";
    let old = load(dir.path(), options, 0);
    fs::rename(dir.path().join("out"), dir.path().join("old")).expect("writable");
    let new = load(dir.path(), &format!("{options} --set node.sync_interval=2s"), 0);

    assert_eq!(old.sustained, new.sustained);
    assert_eq!(output(dir.path(), "diff old out").status.code(), Some(1));
    assert_eq!(output(dir.path(), "diff out old").status.code(), Some(0));
}

#[test]
fn diff_fails_on_each_kind_of_worse_load_test() {
    let dir = dir();
    load(dir.path(), "--on sim --fidelity message -n 3 -d 5s --sync delta --set cluster.keys_per_node=20", 0);
    let mut summary = summary(&dir.path().join("out"));
    let mut old = summary.load_tests()[0].clone();
    assert_eq!(old.cause, Some(LimitCause::Plateau));
    old.errors.insert(metric::UNDELIVERED.name(), 3);

    let mut save = |out: &str, test: &LoadResult| {
        summary.kind = SummaryKind::Load(vec![test.clone()]);
        let json = serde_json::to_vec(&summary).expect("plain data");
        fs::write(dir.path().join(out).join("summary.json"), json).expect("writable");
    };
    save("out", &old);
    fs::create_dir(dir.path().join("new")).expect("writable");

    let with_errors = |counts: &[u64]| {
        let names = [metric::UNDELIVERED, metric::DIVERGED, metric::LOST_KEYS].map(Metric::name);
        LoadResult { errors: names.into_iter().zip(counts.iter().copied()).collect(), ..old.clone() }
    };
    for (new, exit_code) in [
        (with_errors(&[5, 0, 0]), 0),
        (with_errors(&[24, 0, 0]), 1),
        (with_errors(&[3, 1, 0]), 1),
        (with_errors(&[3]), 1),
        (LoadResult { own_convergence_limit: Some(60.0), ..old.clone() }, 1),
        (
            LoadResult {
                sustained: old.sustained / 4.0,
                highest_passing: old.sustained / 4.0,
                ..old.clone()
            },
            0,
        ),
        (
            LoadResult {
                sustained: 0.1,
                highest_passing: 0.11,
                lowest_failing: Some(0.12),
                cause: Some(LimitCause::Protocol),
                ..old.clone()
            },
            1,
        ),
    ] {
        save("new", &new);
        assert_eq!(output(dir.path(), "diff out new").status.code(), Some(exit_code), "{new:#?}");
    }

    // A simulated rate may fall by 15%, or by `--min-effect`.
    let breaking_at = |rate: f64| LoadResult {
        sustained: rate,
        highest_passing: rate,
        lowest_failing: Some(rate + 1.0),
        cause: Some(LimitCause::Protocol),
        ..old.clone()
    };
    save("out", &breaking_at(1_000.0));
    for (rate, option, exit_code) in [
        (860.0, "", 0),
        (840.0, "", 1),
        (940.0, "--min-effect 5%", 1),
        (510.0, "--min-effect 50%", 0),
        (2_000.0, "", 0),
    ] {
        save("new", &breaking_at(rate));
        let code = output(dir.path(), &format!("diff out new {option}")).status.code();
        assert_eq!(code, Some(exit_code), "{rate} {option}");
    }
}

#[test]
fn failed_steps_decide_neither_the_exit_code_nor_the_junit_result() {
    let dir = dir();
    let test = load(dir.path(), &format!("{TINY} --junit junit.xml"), 0);
    assert!(!steps(dir.path()).iter().all(has_passed));
    assert!(test.sustained <= test.highest_passing, "{test:#?}");

    let junit = fs::read_to_string(dir.path().join("junit.xml")).expect("it is saved");
    assert!(!junit.contains("<failure") && !junit.contains("<error"), "{junit}");
}

#[test]
#[ignore = "slow: runs a whole load test"]
fn faults_run_only_in_the_long_step_and_replay_from_saved_scenario() {
    let dir = dir();
    let scenario = "fault = [{ at = '2s', kind = 'crash', nodes = 1 }]\n[phases]\nmeasure = '10s'\n";
    fs::write(dir.path().join("crash.toml"), scenario).expect("writable");
    let options = "crash.toml --on sim --nodes 6 --max-rate 40 --threshold detection-max<=30s --threshold \
        convergence-p50<=1s";
    let variant = load(dir.path(), options, 0);
    assert!(variant.confirmed);

    for (step, directory) in steps(dir.path()).iter().zip(run_directories(&dir.path().join("out"))) {
        let repeated = measure(&directory, "run scenario.toml").remove(0);
        assert_eq!(repeated.event_hash(), read_json::<Run>(&directory.join("result.json")).event_hash());
        assert_eq!(
            load_step(step).purpose == StepPurpose::Confirmation,
            !repeated.details.faults.is_empty(),
            "{step:#?}"
        );
    }
}

#[test]
fn steps_with_faults_are_equally_long_at_any_rate() {
    let dir = dir();
    let options = "--on sim -n 6 -d 12s --state-size 20kB --threshold convergence-p99<=10s \
        --set fault=[{at='3s',kind='partition',nodes=1,for='3s'}]";
    for rate in [1.0, 20.0] {
        let test = load(dir.path(), &format!("{options} --rate {rate} --max-rate {rate}"), 0);
        assert_eq!(test.sustained, rate);
        let confirmation = &steps(dir.path())[test.row.expect("a reported step")];
        assert_eq!(conditions(confirmation).measured_seconds, 12.0);
    }
}

/// macOS doesn't enforce `ulimit -v`.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: simulates gigabytes of writes"]
fn a_lack_of_memory_ends_the_search_with_a_lower_bound() {
    let dir = dir();
    let script = "ulimit -v 700000 && \
        exec \"$0\" load --on sim -n 3 --set network.rate=10gbit --value-size 30kB --json";
    let mut shell = crate::process::clean_command("sh");
    shell.current_dir(dir.path()).args(["-c", script, crate::support::binary()]);

    let summary = printed_summary(&shell.output().expect("the shell runs"));
    let test = &summary.load_tests()[0];

    assert_eq!(test.status, Status::Pass);
    assert_eq!(test.limited_by, Bottleneck::Machine);
    assert!(test.sustained >= 10.0 && test.lowest_failing.is_none(), "{test:#?}");
}

/// foca loses about 3% of writes at any load, and churn limits each step to 30 s.
#[test]
#[ignore = "slow: simulates many steps"]
fn backing_off_to_a_few_writes_hides_no_losses() {
    let options = "--on sim --fidelity message --protocol foca --value-size 256B --rate 1 --seed 3 \
        --set network.rate=2mbit --set cluster.cpu_per_packet=25us --set workload.leaves_per_second=0.05 \
        --threshold convergence-p99<=5s";
    let variant = load(dir().path(), options, 1);
    assert_eq!(variant.sustained, 0.0, "{variant:#?}");
}

/// Four nodes that each send at most 5 writes per second, or lose writes at regular intervals.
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
        test.env("PYTHONPATH", format!("{manifest}/../../../examples/library"));
        printed_summary(&test.output().expect("it runs")).load_tests()[0].clone()
    };

    let queue = planted("--set node.per_second=5 --max-rate 100");
    assert!((17.0..=20.0).contains(&queue.sustained), "{queue:#?}");
    assert_eq!(queue.limited_by, Bottleneck::Protocol, "{queue:#?}");

    let rare_losses = "--set node.loses_each=120 --rate 10 --max-rate 10";
    assert!(planted(rare_losses).sustained < 10.0);
    let lossy = planted(&format!("{rare_losses} --threshold undelivered<=100"));
    assert_eq!(lossy.sustained, 10.0);
    assert!(lossy.errors[&metric::UNDELIVERED.name()] > 0, "{lossy:#?}");

    // A low rate must not hide a loss of 2.5%.
    let slow = planted("--set node.loses_each=40 --rate 0.2 --max-rate 0.2");
    assert_eq!(slow.sustained, 0.0, "{slow:#?}");
}

#[test]
#[ignore = "slow: simulates many steps of several minutes"]
fn the_sustained_rate_holds_for_minutes_and_only_a_wasteful_strategy_is_a_regression() {
    let dir = dir();
    let variant = load(dir.path(), SLOW_LINK, 0);
    for (factor, exit_code) in [(1.0, 0), (1.4, 1)] {
        let rate = factor * variant.sustained;
        let long = output(
            dir.path(),
            &format!("run {} -d 5m --seed 11 --threshold convergence-p99<=1s", at_rate(rate)),
        );
        assert_eq!(long.status.code(), Some(exit_code), "{rate}");
    }

    fs::rename(dir.path().join("out"), dir.path().join("old")).expect("writable");
    for (options, exit_code) in
        [(format!("{SLOW_LINK} --seed 6"), 0), (format!("{SLOW_LINK} --sync rumor"), 1)]
    {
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
    let search = "--rate 20 --max-rate 20 --threshold convergence-p99<=1s";
    let variant = load(dir.path(), &format!("--on sim -n 10 {network} {search}"), 0);
    let rate = variant.sustained;
    assert!((10.0..=13.0).contains(&rate), "{variant:#?}");

    let long = format!("run {} -d 5m --seed 11 --threshold convergence-p99<=1s", at_rate(rate));
    assert_eq!(output(dir.path(), &long).status.code(), Some(0), "{rate}");
}

#[test]
#[ignore = "slow: simulates many steps of several minutes"]
fn the_bottleneck_follows_from_the_threshold_that_failed() {
    let dir = dir();
    let check = |options: &str, exit_code, limited_by: Bottleneck| {
        let variant = load(dir.path(), options, exit_code);
        assert_eq!(variant.limited_by, limited_by, "{options}: {variant:#?}");
        variant
    };
    check(&format!("{SLOW_LINK} --threshold bandwidth<=1MB/s"), 0, Bottleneck::Link);
    check(&format!("{SLOW_LINK} --threshold bandwidth<=10kB/s"), 0, Bottleneck::Threshold);
    let large = check(
        "--on sim -n 10 --set network.rate=4mbit --value-size 60kB --rate 1 --threshold convergence-p99<=1s",
        1,
        Bottleneck::Link,
    );
    assert!(matches!(large.cause, Some(LimitCause::Resource { is_confirmed: true, .. })), "{large:#?}");

    let one_rate = "--on sim --max-rate 1 --rate 1";
    check(
        &format!(
            "{one_rate} -n 10 --set cluster.keys_per_node=20 --set workload.joins_per_second=0.1 \
             --threshold convergence-p99<=1s"
        ),
        0,
        Bottleneck::None,
    );
    check(&format!("{one_rate} -n 5 --sync full --threshold convergence-p99<=15s"), 0, Bottleneck::None);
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
    let command =
        format!("run {cluster} --sync delta-tree --set cluster.keys_per_node=400 --set stage=[{stages}]");
    let variant = &measure(dir().path(), &command)[0];

    let spike = &variant.details.stages[1];
    assert_eq!(spike.number(metric::OFFERED), 40.0);
    assert!((18.0..25.0).contains(&spike.number(metric::DELIVERED)), "{spike:#?}");
    assert!((1.8..5.0).contains(&spike.number(metric::BACKLOG_RECOVERY)), "{spike:#?}");
    assert_eq!(variant.number(metric::BACKLOG_GROWS), 0.0);
}

/// Unlimited links build no backlog. The first stage is faster only because its writes aren't batched.
#[test]
fn spike_without_backlog_recovers_once_its_writes_arrive() {
    let stages = [(5, 2), (2, 400), (10, 200)]
        .map(|(seconds, rate)| format!("{{duration='{seconds}s',writes_per_second={rate}}}"))
        .join(",");
    let command = format!("run --on sim -n 20 --rate 2 --set stage=[{stages}]");
    let spike = &measure(dir().path(), &command)[0].details.stages[1];
    assert!(
        spike.number(metric::BACKLOG_RECOVERY) <= spike.number(metric::CONVERGENCE.at(Statistic::Max)),
        "{spike:#?}"
    );
}

#[test]
#[ignore = "slow: runs several load tests"]
fn a_threshold_on_the_rate_sets_the_exit_code_and_diff_finds_a_lower_rate() {
    let dir = dir();
    let rate = load(dir.path(), TINY, 0).sustained;
    fs::rename(dir.path().join("out"), dir.path().join("old")).expect("writable");
    load(dir.path(), &format!("{TINY} --threshold sustained>={}", rate + 1.0), 1);
    let diff = |options: &str| output(dir.path(), &format!("diff old out {options}")).status.code();
    assert_eq!(diff(""), Some(0));

    load(dir.path(), &format!("{TINY} --max-rate 10"), 0);
    assert_eq!(diff(""), Some(4), "a lower --max-rate could hide a regression");
    load(dir.path(), &TINY.replace("5s", "4s"), 0);
    assert_eq!(diff(""), Some(4), "a shorter long step looks better");

    load(dir.path(), &TINY.replace("250kbit", "350kbit"), 0);
    assert_eq!(diff(""), Some(4), "a faster link looks better");

    // The server sends every write, so its link saturates sooner.
    load(dir.path(), &format!("{TINY} --protocol central"), 0);
    assert_eq!(diff("--threshold convergence-limit<=1m"), Some(1));
    assert_eq!(diff("--threshold convergence-limit<=1m --threshold sustained>=0"), Some(0));

    load(dir.path(), &format!("{TINY} --set workload.write_bytes=2000"), 0);
    assert_eq!(diff(""), Some(4));
}

#[test]
fn report_regenerates_the_same_files_and_user_files_are_preserved() {
    let dir = dir();
    load(
        dir.path(),
        &format!(
            "{TINY} --rate 5 --max-rate 10 --protocol rumormill,central --threshold convergence-p99<=2s"
        ),
        0,
    );
    let page = dir.path().join("out/report.html");
    let first = fs::read_to_string(&page).expect("a page");
    assert!(first.contains("load-latency"));
    assert!(first.contains("load-throughput"));
    assert!(first.contains("central"));
    fs::remove_file(&page).expect("writable");
    assert!(output(dir.path(), "report out").status.success());
    assert_eq!(fs::read_to_string(&page).expect("a page"), first);

    fs::write(dir.path().join("out/notes.txt"), "mine").expect("writable");
    load(dir.path(), &format!("{TINY} --max-rate 10"), 0);
    assert!(dir.path().join("out/notes.txt").exists());
    let mut entries = fs::read_dir(dir.path().join("out")).expect("readable").flatten();
    assert!(!entries.any(|entry| entry.file_name().to_string_lossy().starts_with("central")));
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

    assert_eq!(summary(&dir.path().join("out")).load_tests()[0].status, Status::Stopped);
    assert_eq!(steps(dir.path())[0].number(metric::OFFERED), 10.0);
}

#[test]
fn progress_shows_no_pass_if_no_step_can_meet_the_threshold() {
    let options = format!("load {TINY} --max-rate 10 --threshold convergence-p99<=500us --out out");
    let progress = String::from_utf8(output(dir().path(), &options).stderr).expect("text");

    assert!(progress.contains(", calibration\n"), "{progress}");
    assert!(!progress.contains(", pass\n"), "{progress}");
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
            ("load --on sim --protocol all-to-all --set workload.delete_fraction=0.5", "deletes"),
            ("load --on sim --preset crash", "convergence threshold"),
            (
                "load --on sim --set workload.joins_per_second=1 --threshold bandwidth<1MB/s",
                "convergence threshold",
            ),
        ],
    );
}
