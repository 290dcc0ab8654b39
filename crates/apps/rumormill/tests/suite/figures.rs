//! Ordinary commands give the right figures under default settings.

use std::fs;

use itertools::Itertools;
use rumormill_results::{LimitCause, OutageOutcome, Run, Statistic, metric};

use crate::{
    measured::Measured,
    support::{command, measure, normalized_stdout, result, results, summary, with_trace},
};

/// Simulates a scenario without a crash round, and returns the output and the runs.
fn simulate(scenario: &str, options: &str, code: i32) -> (String, Vec<Run>) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("s.toml"), scenario).expect("writable");
    let line = format!("run s.toml --on sim --set phases.crash_round=false --quiet --out out {options}");
    let text = normalized_stdout(&mut command(dir.path(), &line), code);
    (text, results(&dir.path().join("out")))
}

fn run(scenario: &str, options: &str) -> Run {
    simulate(scenario, options, 0).1.remove(0)
}

#[test]
fn each_seed_has_its_own_overlay() {
    // Only moves on the rings cause handshakes in an idle cluster.
    let (text, runs) = simulate("", "--rate 0 --runs 3", 0);
    let mut handshakes = runs.iter().map(|run| run.details.transport.dials);
    assert!(!handshakes.all_equal() && !text.contains("drift"), "{text}");
}

/// Each node starts a push/pull every 30 s, and both ends send all 15 × 8 values.
#[test]
fn memberlist_resends_the_latest_value_of_each_key() {
    for rate in ["1/min/node", "10"] {
        let run = run(
            "",
            &format!(
                "-n 15 --protocol memberlist --rate {rate} -d 120s --values random --set node.compress=false"
            ),
        );
        let values_per_exchange = run.number(metric::BANDWIDTH_FOR.of_type("members")) * 30.0 / 2.0 / 128.0;
        // Names and the member table add a fifth.
        assert!((120.0..155.0).contains(&values_per_exchange), "{rate}: {values_per_exchange}");
    }
}

#[test]
fn memberlist_delivers_a_replaced_write_with_its_successor() {
    let partition = "fault = [{ at = '1s', kind = 'partition', nodes = 1, for = '4s' }]";
    let run = run(partition, "-n 5 --protocol memberlist --rate 20 --set cluster.keys_per_node=1 -d 40s");
    assert!(run.number(metric::SUPERSEDED) > 0.01);
    assert_eq!(run.count(metric::UNDELIVERED), 0);
}

#[test]
fn random_peers_are_measured_once_they_are_connected() {
    for options in
        ["--sync rumor --rate 1", "--sync rumor --rate 0", "--sync digest --set node.peers=uniform"]
    {
        let [default, settled] = ["", "--set phases.warm_up=400s"]
            .map(|warm_up| run("", &format!("-n 40 -d 35s {options} {warm_up}")).number(metric::BANDWIDTH));
        assert!((default / settled - 1.0).abs() < 0.1, "{options}: {default} vs. {settled}");
    }
}

#[test]
fn a_new_node_does_not_gossip_the_state_that_it_fetched() {
    let joiner = "cluster = { nodes = 10, owners = 'writers', keys_per_node = 2000 }
        workload = { writers = 1, writes_per_second = 0, values = 'random' }
        fault = [{ at = '1s', kind = 'join_storm', nodes = 1 }]";
    let run = run(joiner, "--sync rumor --latency 25ms -d 5s");
    let copies = run.number(metric::BANDWIDTH_TOTAL) / (2_000.0 * 128.0);
    assert!((1.0..1.5).contains(&copies), "{copies}");
}

#[test]
fn the_printed_fanout_is_the_one_that_nodes_reach() {
    for (nodes, peers) in [(3, 2.0..2.1), (9, 8.0..8.1), (10, 5.0..6.6)] {
        let (text, runs) = simulate("", &format!("-n {nodes} --fanout 8 --sync full --rate 0 -d 10s"), 0);
        let printed = runs[0].conditions.gossip.reached_peers.unwrap_or(8.0);
        assert!(peers.contains(&printed) && text.contains(&format!(" {printed} peers every")), "{text}");

        // Both ends of an exchange send all 8 random keys of each node.
        let state_bytes =
            run("", &format!("-n {nodes} --fanout 8 --sync full --rate 0 -d 10s --values random"))
                .number(metric::BANDWIDTH_FOR.of_type("full-state"));
        let exchanges = state_bytes / (2.0 * 8.0 * 128.0 * f64::from(nodes));
        assert!((0.97..1.15).contains(&(exchanges / printed)), "{nodes} nodes: {exchanges}");
    }
}

#[test]
fn an_election_does_not_wait_for_nodes_that_cannot_reach_the_new_leader() {
    for fault in ["kind = 'partition'", "kind = 'pause'", "kind = 'block'", "kind = 'loss', loss = 1"] {
        let [short, long] = ["30s", "90s"].map(|length| {
            let scenario = format!(
                "node.election = 'majority'\nfault = [{{ at = '5s', {fault}, nodes = 'leader', for = '{length}' }}]"
            );
            run(&scenario, "-n 12 --rate 0").number(metric::ELECTION_LATENCY.at(Statistic::Max))
        });
        assert!((1.0..20.0).contains(&short) && (1.0..20.0).contains(&long), "{fault}: {short}, {long}");
    }
}

#[test]
fn a_node_that_all_considered_dead_has_no_detection_latency() {
    let hung = "fault = [
        { at = '5s', kind = 'pause', nodes = [7], for = '25s' },
        { at = '25s', kind = 'crash', nodes = [7] },
    ]";
    let (text, runs) = simulate(hung, "-n 12 --rate 0 --threshold detection-max<1s", 1);
    assert!(text.contains("1 node was considered dead before crashing"), "{text}");
    assert_eq!(runs[0].details.outages.count(OutageOutcome::AlreadyDead), 1);
    for latency in
        [metric::FIRST_SUSPECT, metric::FIRST_DEAD, metric::DETECTION, metric::DETECTION_PER_OBSERVER]
    {
        assert!(!runs[0].metrics.has(latency), "{latency}");
    }
}

#[test]
fn every_format_has_one_time_until_the_cluster_is_back_to_normal() {
    for fault in
        ["kind = 'restart', nodes = '33%', for = '1m'", "kind = 'partition', nodes = '50%', for = '20s'"]
    {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::write(dir.path().join("s.toml"), format!("fault = [{{ at = '10s', {fault} }}]"))
            .expect("writable");
        let line = "run s.toml --on sim -n 18 --quiet --out out";
        let text = normalized_stdout(&mut command(dir.path(), line), 0);
        let run = result(&dir.path().join("out"));

        let normal = run.number(metric::BACK_TO_NORMAL);
        assert!(normal >= run.number(metric::RECOVERY).max(0.999 * run.number(metric::CATCH_UP)), "{fault}");
        assert_eq!(run.details.faults[0].back_to_normal_us(), Some(run.micros(metric::BACK_TO_NORMAL)));

        let shown = metric::BACK_TO_NORMAL.unit.show(normal);
        let markdown = fs::read_to_string(dir.path().join("out/summary.md")).expect("it is saved");
        for text in [text, markdown] {
            assert!(text.contains(&shown) && !text.contains("membership recovery"), "{text}");
        }
    }
}

#[test]
fn a_fault_is_not_charged_for_another_one() {
    let overlapping = "fault = [
        { at = '5s', kind = 'restart', nodes = [3], for = '2s' },
        { at = '6s', kind = 'pause', nodes = [7], for = '60s' },
    ]";
    let normal = run(overlapping, "-n 12 --rate 2").number(metric::BACK_TO_NORMAL);
    assert!((0.001..10.0).contains(&normal), "{normal}");
}

#[test]
fn memberlist_starts_with_the_values_of_a_skipped_part_of_a_trace() {
    let rows = (0..800)
        .map(|number| format!("{},n{},write,k{},,500", f64::from(number) / 4.0, number % 4, number % 200));
    let dir = with_trace(&rows.format(";").to_string());
    let [skipped, replayed] = ["--from 140s", "--set phases.warm_up=140s"].map(|options| {
        let line = format!("run --on sim --protocol memberlist --trace trace --values random {options}");
        measure(dir.path(), &line)[0].number(metric::BANDWIDTH_FOR.of_type("members"))
    });
    assert!((skipped / replayed - 1.0).abs() < 0.2, "{skipped} vs. {replayed}");
}

/// By Markov's inequality, a mean is at least a tenth of the p90.
#[test]
fn the_mean_includes_the_writes_that_never_arrived() {
    let cut = "fault = [{ at = '10s', kind = 'partition', nodes = 1, for = '1m' }]";
    let run = run(cut, "-n 8 --protocol foca --rate 1 -d 20s");
    let [mean, p90] =
        [Statistic::Mean, Statistic::P90].map(|statistic| run.value(metric::CONVERGENCE.at(statistic)));
    assert!(mean.is_lower_bound && p90.is_lower_bound && mean.number > 0.1 * p90.number, "{mean:?} {p90:?}");
}

#[test]
fn short_stages_add_up_to_their_rates() {
    for (rates, writes) in [([0.5, 0.6], 22), ([0.2, 0.3], 10), ([1.4, 2.4], 76)] {
        for ramp in [false, true] {
            let stage = |rate| format!("{{ duration = '1s', writes_per_second = {rate}, ramp = {ramp} }}");
            let stages = rates.iter().cycle().take(40).map(stage).join(", ");
            for options in ["", "--set workload.round_robin=true", "--set workload.burst_interval=1s"] {
                let run = run(&format!("stage = [{stages}]"), &format!("-n 4 --rate {} {options}", rates[1]));
                assert_eq!(run.count(metric::WRITES), writes, "{rates:?} {ramp} {options}");
            }
        }
    }
}

#[test]
fn a_load_test_with_a_fixed_state_ends_where_traffic_stops_growing_or_a_link_is_full() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let load = |options: &str| {
        let line = format!("load --on sim -n 4 --state-size 1kB --quiet --overwrite --out out {options}");
        (normalized_stdout(&mut command(dir.path(), &line), 0), summary(&dir.path().join("out")))
    };

    let (text, summary) = load("--sync full,delta");
    assert!(text.contains("Traffic stops growing there"), "{text}");
    for test in summary.load_tests() {
        assert_eq!(test.cause, Some(LimitCause::Plateau));
        let strategy = &test.variant;
        let faster =
            format!("run --on sim -n 4 --sync {strategy} --state-size 1kB --value-size 1kB --values random");
        let faster = measure(dir.path(), &format!("{faster} --rate {} -d 10s", 10.0 * test.sustained));
        let reported = summary.reported_step(test).expect("a step").number(metric::BANDWIDTH);
        assert!(
            faster[0].number(metric::BANDWIDTH) < 1.15 * reported
                && faster[0].count(metric::BACKLOG_GROWS) == 0
        );
    }

    let (text, summary) = load("--protocol memberlist --value-size 500B");
    assert_eq!(summary.load_tests()[0].errors[&metric::UNDELIVERED.name()], 0, "{text}");

    let (text, summary) = load("--sync delta-tree --set network.rate=500kbit");
    assert!(matches!(summary.load_tests()[0].cause, Some(LimitCause::Resource { .. })), "{text}");
}

#[test]
fn a_load_test_with_a_growing_state_says_so_in_its_conclusion() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let text = normalized_stdout(&mut command(dir.path(), "load --on sim -n 3 --max-rate 10 --quiet"), 0);
    assert!(
        text.contains("The state grows with the rate, so that each key is rewritten every 120 s. PASS"),
        "{text}"
    );
}
