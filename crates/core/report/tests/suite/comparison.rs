//! Tests of the comparison in the terminal, with hand-made results.

use expect_test::{expect, expect_file};
use rumormill_metrics::{
    AgentResult, Bandwidth, BootResult, Conflicts, Convergence, Detection, Difference, Environment,
    FailureTimes, FaultReport, FleetResult, Layers, METHOD_VERSION, MachineUsage, MembershipResult, Problem,
    Reduction, Relief, ReplicationResult, RunResult, SCHEMA_VERSION, Severity, SpreadResult, Staleness,
    Summary, VariantResult, Verdict, statistics::Interval,
};
use rumormill_protocol::HeadlineRole;
use rumormill_report::{Detail, Index, IndexEntry};
use rumormill_scenario::{BackendKind, FaultKind};

fn summary(count: u64, us: u64) -> Summary {
    Summary {
        count,
        min: us / 2,
        mean: us,
        p50: us,
        p90: us * 2,
        p99: us * 3,
        p999: us * 4,
        max: us * 5,
        ..Summary::default()
    }
}

/// A variant that sends this many bytes per node and second. The other metrics have simple ratios to it.
fn variant(name: &str, wire: f64, cause: &str, verdict: Verdict) -> VariantResult {
    let causes =
        [(cause, 0.7), ("probe", 0.1), ("ip-udp-headers", 0.196), ("leave", 0.003), ("other", 0.001)];
    VariantResult {
        name: name.into(),
        protocol: "rumormill".into(),
        nodes: 100,
        measured_seconds: 30.0,
        verdict,
        bandwidth: Bandwidth {
            wire_bytes_per_node_per_second: SpreadResult {
                mean: wire,
                p50: wire,
                p99: wire * 1.5,
                max: wire * 2.0,
            },
            layers_bytes_per_node_per_second: Layers {
                payload: wire * 0.8,
                compressed: wire * 0.7,
                quic: wire * 0.9,
                wire,
            },
            by_cause_bytes_per_node_per_second: causes
                .map(|(cause, share)| (cause.to_owned(), wire * share))
                .into(),
            packets_per_node_per_second: wire / 1_000.0,
            messages_per_node_per_second: 2.5,
            reported_wire_bytes: (wire * 3_000.0) as u64,
            handed_over_wire_bytes: (wire * 3_000.0) as u64,
            ..Bandwidth::default()
        },
        convergence: Convergence {
            writes: 30,
            awaited_pairs: 2_970,
            pairs_us: summary(2_970, 400_000),
            t50_us: summary(30, 350_000),
            t90_us: summary(30, 600_000),
            t99_us: summary(30, 700_000),
            t100_us: summary(30, 800_000),
            ..Convergence::default()
        },
        detection: Detection {
            failures: 1,
            first_suspect_us: summary(1, 200_000),
            first_dead_us: summary(1, 1_000_000),
            all_dead_us: summary(1, 1_400_000),
            pairs_us: summary(99, 1_200_000),
            ..Detection::default()
        },
        membership: MembershipResult {
            observers: 99,
            members: 100,
            alive_pairs: 9_801,
            ..MembershipResult::default()
        },
        faults: vec![fault(FaultKind::Crash, 2, None, None)],
        checks_per_period: 1.0,
        scheduler_lag_us: summary(90_000, 800),
        load: MachineUsage {
            cpu_quota: None,
            wall_seconds: 30.0,
            cpu_seconds: 6.0,
            nodes_cpu_seconds: Some(5.0),
            machine_busy_share: Some(0.12),
            foreign_share: Some(0.02),
            swapped_in_pages: Some(0),
            memory_stalled_share: Some(0.0),
            memory_available_bytes: Some(1 << 33),
            peak_rss_bytes: 123_456_789,
        },
        ..VariantResult::default()
    }
}

fn fault(kind: FaultKind, at: i64, until: Option<i64>, healed: Option<u64>) -> FaultReport {
    FaultReport {
        kind,
        nodes: 20,
        at_us: at * 1_000_000,
        until_us: until.map(|until| until * 1_000_000),
        healed_us: healed.map(|healed| healed * 1_000_000),
        ..FaultReport::default()
    }
}

const RELIEF: Relief = Relief::FewerNodes { fitting_nodes: None };

fn overflow() -> Problem {
    Problem::Overflows { connections: 1, is_by_fault: false }
}

fn valid() -> Verdict {
    Verdict::from_iter([overflow()])
}

fn saturated() -> Verdict {
    let late =
        Problem::Lag { severity: Severity::Saturated, p99_us: 180_000, changes_bytes: true, relief: RELIEF };
    Verdict::from_iter([late, overflow()])
}

fn result(variants: Vec<VariantResult>) -> RunResult {
    RunResult {
        schema_version: SCHEMA_VERSION,
        method_version: METHOD_VERSION,
        tool: "rumormill 0.1.0".into(),
        seed: 1,
        backend: BackendKind::Local,
        scenario: "compare".into(),
        scenario_toml: None,
        changed_settings: None,
        environment: Environment {
            commit: "0123456789abcdef0123456789abcdef01234567".into(),
            optimised: true,
            os: "linux x86_64".into(),
            kernel: "6.1.0".into(),
            cpu_model: "Some CPU".into(),
            cores: 2,
            memory_bytes: 25_276_502_016,
            ..Environment::default()
        },
        verdict: Verdict::from_variants(&variants),
        variants,
        differences: Vec::new(),
    }
}

/// The cells of the row with this label.
fn row<'a>(text: &'a str, label: &str) -> Vec<&'a str> {
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix(label));
    let cells = line.unwrap_or_else(|| panic!("no row {label:?} in\n{text}"));
    cells.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect()
}

/// The main metrics as text.
fn comparison(result: &RunResult) -> String {
    rumormill_report::comparison(result, &[], Detail::Main)
}

/// All metrics as text.
fn full(result: &RunResult) -> String {
    rumormill_report::comparison(result, &[], Detail::Full)
}

fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_comparison_of_two_variants_equals_the_stored_text() {
    let text = comparison(&result(vec![
        variant("full", 60_000.0, "full-state", valid()),
        variant("delta", 1_425.2, "delta", valid()),
    ]));
    expect_file!["comparison.txt"].assert_eq(&text);
}

/// A variant of `compare` with 1 kB of state per node.
fn strategy(name: &str, wire: f64, verdict: Verdict) -> VariantResult {
    let mut variant = variant(name, wire, "delta", verdict);
    variant.replication = Some(ReplicationResult {
        strategy: name.to_owned(),
        description: String::new(),
        headline_role: match name {
            "full" => Some(HeadlineRole::Subject),
            "delta" => Some(HeadlineRole::Baseline),
            _ => None,
        },
        interval_us: Some(1_000_000),
        warm_up_us: 1_000_000,
        state_bytes_per_node: 1_000,
        write_bytes: 128,
    });
    variant.bandwidth.cluster_wire_bytes_per_second = Some(wire * variant.nodes as f64);
    variant
}

#[test]
fn the_answer_begins_with_the_ratio_of_full_state_to_deltas_and_names_its_conditions() {
    let text = on_one_line(&comparison(&result(vec![
        strategy("full", 84_200.0, valid()),
        strategy("digest", 4_210.0, valid()),
        strategy("delta", 2_000.0, valid()),
    ])));
    assert!(
        text.starts_with(
            "full needs 42.1 times the bandwidth of delta: 84.2 kB/s against 2.00 kB/s per node."
        ),
        "{text}"
    );
    for part in ["per node. real nodes, real time on 2 cores of Some CPU ", " digest 4.21 kB/s 2.10 "] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_variant_that_measured_nothing_has_no_ratio() {
    let mut interrupted = strategy("full", 0.0, valid());
    interrupted.measured_seconds = 0.0;
    let delta = strategy("delta", 2_000.0, valid());
    for variants in [vec![interrupted.clone(), delta.clone()], vec![delta, interrupted]] {
        let text = on_one_line(&comparison(&result(variants)));
        assert!(!text.contains("times the bandwidth") && !text.contains('×'), "{text}");
    }
}

#[test]
fn a_difference_that_chance_can_explain_says_so() {
    let mut digest = strategy("digest", 2_300.0, valid());
    let delta = strategy("delta", 2_000.0, valid());
    let text = comparison(&result(vec![digest.clone(), delta.clone()]));
    assert!(text.starts_with("digest needs 1.15 times the bandwidth of delta"), "{text}");
    digest.intervals.insert(
        "bandwidth.wire_bytes_per_node_per_second.mean".to_owned(),
        Interval::with_error(2_300.0, 230.0),
    );
    let text = comparison(&result(vec![digest, delta]));
    assert!(
        text.starts_with("digest needs 1.15 times the bandwidth of delta, which chance can explain"),
        "{text}"
    );
}

#[test]
fn a_busy_machine_keeps_the_bytes_and_marks_the_times() {
    let busy = |share| {
        Verdict::from_iter([Problem::BusyCores { severity: Severity::Delayed, share, relief: RELIEF }])
    };
    let text = comparison(&result(vec![
        strategy("full", 84_200.0, busy(0.99)),
        strategy("delta", 2_000.0, busy(1.0)),
    ]));
    assert!(text.starts_with("full needs 42.1 times"), "{text}");
    assert!(on_one_line(&text).contains("the times are not valid"), "{text}");
    assert_eq!(row(&text, "full  "), ["84.2 kB/s", "42.1", "800 ms !", "1.40 s !"]);
    assert_eq!(text.matches("cores were busy").count(), 1, "{text}");
}

#[test]
fn each_metric_of_an_invalid_variant_is_marked() {
    let text = full(&result(vec![
        variant("full", 84_200.0, "full-state", saturated()),
        variant("delta", 2_000.0, "delta", valid()),
    ]));
    assert!(text.starts_with("This machine was too slow for the run.\n"), "{text}");
    for label in [
        "Bandwidth (sent per node), mean",
        "IP packets per node and second",
        "Convergence (all nodes have a write), p50",
    ] {
        let cells = row(&text, label);
        assert!(cells[0].ends_with('!') && !cells[1].ends_with('!'), "{label}: {cells:?}");
    }
    assert_eq!(row(&text, "full"), ["84.2 kB/s !", "–", "800 ms !", "1.40 s !"]);
    assert!(text.contains("Verdict: saturated. The machine was overloaded"), "{text}");
    assert!(text.contains("full: Nodes woke up 180 ms late (p99)"), "{text}");
}

#[test]
fn a_warning_about_both_variants_appears_once() {
    let text = comparison(&result(vec![
        variant("full", 84_200.0, "full-state", valid()),
        variant("delta", 2_000.0, "delta", valid()),
    ]));
    assert_eq!(text.matches("1 connections were closed").count(), 1);
    assert!(text.contains("full, delta: 1 connections were closed"), "{text}");
}

#[test]
fn few_crashes_have_single_times_and_many_have_percentiles() {
    let label = "Detection (all nodes know of a death)";
    let crashed = |failures: u64| {
        let mut variant = variant("delta", 2_000.0, "delta", valid());
        variant.detection.failures = failures;
        variant.detection.all_dead_us = summary(failures, 1_000_000);
        let times = |node| FailureTimes {
            node,
            all_dead_us: Some(u64::from(node) * 1_000_000),
            ..FailureTimes::default()
        };
        variant.detection.each =
            if failures < 20 { (1..=failures as u32).map(times).collect() } else { Vec::new() };
        result(vec![variant])
    };
    let text = comparison(&crashed(1));
    assert_eq!(row(&text, label), ["5.00 s"], "{text}");
    let text = comparison(&crashed(3));
    assert_eq!(row(&text, "All nodes know that node 3 is dead"), ["3.00 s"], "{text}");
    let text = comparison(&crashed(19));
    assert_eq!(row(&text, &format!("{label}, max")), ["5.00 s"], "{text}");
    assert_eq!(row(&full(&crashed(19)), "All nodes know that node 19 is dead"), ["19.0 s"]);
    let text = comparison(&crashed(20));
    assert_eq!(row(&text, &format!("{label}, p50")), ["1.00 s"], "{text}");
    for few in [1, 3, 19] {
        assert!(!comparison(&crashed(few)).contains("dead, p"));
    }
}

#[test]
fn the_terminal_shows_at_most_25_rows_unless_all_are_requested() {
    let mut one = variant("delta", 2_000.0, "delta", valid());
    one.staleness = Some(Staleness { share: 0.0123 });
    one.detection.each = vec![FailureTimes::default(); 5];
    let result = result(vec![one]);
    let rows = |text: String| {
        let mut parts = text.split("\n\n");
        parts.find(|part| part.contains("Bandwidth (sent per node), mean")).expect("a table").lines().count()
    };
    assert!(rows(comparison(&result)) <= 25);
    assert!(rows(full(&result)) > 50);
}

/// The sentences at the beginning of a result.
fn answer(variants: Vec<VariantResult>) -> String {
    let text = on_one_line(&comparison(&result(variants)));
    text.split(" rumormill 0.1.0").next().expect("a headline").to_owned()
}

#[test]
fn every_result_starts_with_its_answer() {
    let one = variant("delta", 310.0, "delta", valid());
    let mut other = variant("full", 84_200.0, "full-state", valid());
    other.convergence.t100_us.p50 = 2_000_000;
    let mut failed = one.clone();
    (failed.detection.undetected, failed.detection.false_positives) = (1, 2);
    failed.convergence.unconverged_writes = 3;
    let said =
        [vec![one.clone()], vec![other, one], vec![failed]].map(answer).join("\n").replace(". ", ".\n")
            + "\n";
    expect![[r#"
        Each node sends 310 B/s.
        real nodes, real time on 2 cores of Some CPU delta Bandwidth (sent per node), mean 310 B/s Bandwidth (sent per node), p99 of nodes 465 B/s IP packets per node and second 0.310 Writes 30 Delivery (one node has a write), p50 400 ms Delivery (one node has a write), p99 1.20 s Convergence (all nodes have a write), p50 800 ms Dead nodes 1 First node declares it dead, p50 1.00 s Detection (all nodes know of a death), p50 1.40 s Zero: Writes that some node lacked at the end; Dead nodes that some node missed; False suspicions of live nodes; False positives of live nodes All nodes know that a node is dead after 1.40 s.
        A write reaches all nodes after 800 ms.
        Convergence: time until all nodes have a write p50 800 ms p90 1.60 s p99 2.40 s max 4.00 s Detection: time until a node knows that another one is dead p50 1.20 s p90 2.40 s p99 3.60 s max 6.00 s Verdict: valid warning delta: 1 connections were closed because too much data waited for the peer.
        Send less state, or send it less often.
        full needs 272 times the bandwidth of delta: 84.2 kB/s against 310 B/s per node.
        real nodes, real time on 2 cores of Some CPU bandwidth ratio convergence detection full 84.2 kB/s 272 2.00 s 1.40 s delta 310 B/s 1.00 800 ms 1.40 s bandwidth: sent per node.
        ratio: to the cheapest variant.
        convergence: all nodes have a write, p50.
        detection: all know of a death, p50.
        ±: 95% confidence interval, estimated from one run.
        Convergence is 2.00 s with full and 800 ms with delta.
        Verdict: valid warning full, delta: 1 connections were closed because too much data waited for the peer.
        Send less state, or send it less often.
        Each node sends 310 B/s.
        real nodes, real time on 2 cores of Some CPU delta Bandwidth (sent per node), mean 310 B/s Bandwidth (sent per node), p99 of nodes 465 B/s IP packets per node and second 0.310 Writes 30 Delivery (one node has a write), p50 400 ms Delivery (one node has a write), p99 1.20 s Convergence (all nodes have a write), p50 800 ms Writes that some node lacked at the end 3 Dead nodes 1 First node declares it dead, p50 1.00 s Detection (all nodes know of a death), p50 1.40 s Dead nodes that some node missed 1 False positives of live nodes 2 Zero: False suspicions of live nodes; False positives of nodes without a fault, each observer counted Some node missed 1 of 1 dead nodes.
        2 times, a live node was declared dead.
        Some node lacked 3 of 30 writes at the end.
        Convergence: time until all nodes have a write p50 800 ms p90 1.60 s p99 2.40 s max 4.00 s Detection: time until a node knows that another one is dead p50 1.20 s p90 2.40 s p99 3.60 s max 6.00 s Verdict: valid warning delta: 1 connections were closed because too much data waited for the peer.
        Send less state, or send it less often.
    "#]]
    .assert_eq(&said);
}

#[test]
fn a_comparison_names_the_protocols_that_lose_writes_or_miss_dead_nodes() {
    let one = variant("delta", 2_000.0, "delta", valid());
    let mut cheap = variant("foca", 310.0, "delta", valid());
    (cheap.convergence.unconverged_writes, cheap.detection.undetected) = (30, 1);
    let said = answer(vec![one, cheap]).replace(". ", ".\n") + "\n";
    expect![[r#"
        delta needs 6.45 times the bandwidth of foca: 2.00 kB/s against 310 B/s per node.
        real nodes, real time on 2 cores of Some CPU bandwidth ratio convergence detection delta 2.00 kB/s 6.45 800 ms 1.40 s foca 310 B/s 1.00 800 ms 1.40 s bandwidth: sent per node.
        ratio: to the cheapest variant.
        convergence: all nodes have a write, p50.
        detection: all know of a death, p50.
        ±: 95% confidence interval, estimated from one run.
        All nodes know that a node is dead after 1.40 s with delta.
        foca: Some node missed 1 of 1 dead nodes.
        A write reaches all nodes after 800 ms with delta.
        foca: Some node lacked 30 of 30 writes at the end.
        Verdict: valid warning delta, foca: 1 connections were closed because too much data waited for the peer.
        Send less state, or send it less often.
    "#]]
    .assert_eq(&said);
}

#[test]
fn only_causes_of_half_a_percent_and_more_have_rows() {
    let text = full(&result(vec![variant("delta", 10_000.0, "delta", valid())]));
    assert_eq!(row(&text, "Sent for delta"), ["7.00 kB/s"]);
    assert_eq!(row(&text, "Sent for ip-udp-headers"), ["1.96 kB/s"]);
    assert!(!text.contains("Sent for leave"), "{text}");
}

#[test]
fn lines_fit_100_columns_with_four_variants_of_which_two_are_not_valid() {
    let text = comparison(&result(vec![
        variant("full", 84_200.0, "full-state", saturated()),
        variant("delta", 2_000.0, "delta", valid()),
        variant("digest", 4_210.0, "digest", saturated()),
        variant("memberlist", 4_210.0, "news", valid()),
    ]));
    for line in text.lines() {
        assert!(line.chars().count() <= 100, "{line}");
    }
    // The last variant appears in the table and in a warning.
    assert!(text.matches("memberlist").count() >= 2, "{text}");
}

#[test]
fn a_run_without_data_is_reported() {
    let text = comparison(&result(Vec::new()));
    assert!(
        text.contains("Verdict: invalid. The run is incomplete, so metrics marked ! are not valid."),
        "{text}"
    );
    assert!(text.contains("The measured phase has no data"), "{text}");
}

#[test]
fn a_commit_with_local_changes_is_marked() {
    let mut result = result(vec![variant("delta", 2_000.0, "delta", valid())]);
    result.environment.commit += "-dirty";
    assert!(full(&result).contains("commit 0123456789ab-dirty\n"));
}

#[test]
fn a_boot_through_seeds_reports_when_nodes_knew_all() {
    let mut joined = variant("delta", 2_000.0, "delta", valid());
    joined.boot =
        BootResult { mode: "join".into(), know_all_us: summary(100, 900_000), ..BootResult::default() };
    assert_eq!(row(&full(&result(vec![joined])), "A node knows all nodes after its start, max"), ["4.50 s"]);
}

#[test]
fn stale_reads_and_conflicts_have_rows_if_there_were_any() {
    let plain = variant("full", 2_000.0, "full-state", valid());
    let text = full(&result(vec![plain.clone()]));
    assert!(!text.contains("Stale reads") && !text.contains("Conflicts on shared keys"), "{text}");
    let mut shared = plain.clone();
    shared.name = "delta".into();
    shared.staleness = Some(Staleness { share: 0.0123 });
    shared.conflicts =
        Some(Conflicts { writes: 30, concurrent_pairs: 12, missed_pairs: 1, ..Conflicts::default() });
    let text = full(&result(vec![plain, shared]));
    assert_eq!(row(&text, "Stale reads"), ["–", "1.23%"]);
    assert_eq!(row(&text, "Pairs of concurrent writes to a shared key"), ["–", "12"]);
    assert_eq!(row(&text, "Pairs that no node reported as a conflict"), ["–", "1"]);
}

#[test]
fn faults_that_end_have_the_time_in_which_they_healed() {
    let mut one = variant("full", 2_000.0, "full-state", valid());
    one.faults =
        vec![fault(FaultKind::Partition, 5, Some(25), Some(3)), fault(FaultKind::Crash, 6, None, None)];
    let text = full(&result(vec![one.clone()]));
    assert_eq!(row(&text, "1: partition of 20 nodes, 5.00 s to 25.0 s"), ["3.00 s"]);
    assert_eq!(row(&text, "2: crash of 20 nodes, 6.00 s"), ["–"]);
    one.faults = (1..=50).map(|at| fault(FaultKind::Restart, at, Some(at + 1), Some(at as u64))).collect();
    assert_eq!(full(&result(vec![one])).matches("restart of").count(), 40);
}

#[test]
fn errors_in_member_lists_are_reported() {
    let right = variant("delta", 2_000.0, "delta", valid());
    assert!(!comparison(&result(vec![right.clone()])).contains("members  "));
    let mut wrong = right;
    wrong.membership.phantom_pairs = 1_234;
    wrong.membership.old_life_pairs = 5;
    let text = on_one_line(&comparison(&result(vec![wrong])));
    let sentence = "members delta: Of 9,900 pairs of a live node and a member at the end, 1,234 consider a dead or gone \
                    member alive, 5 do not know that a member has restarted.";
    assert!(text.contains(sentence), "{text}");
}

#[test]
fn the_kernels_byte_count_is_compared_or_its_absence_explained() {
    let mut known = variant("full", 2_000.0, "full-state", valid());
    known.bandwidth.handed_over_wire_bytes = 1_000_000;
    known.bandwidth.kernel_wire_bytes = Some(1_000_500);
    let sentence =
        "full: Nodes handed 1,000,000 B to the kernel, which counted 1,000,500 B, 1.0005 times as many.";
    let text = full(&result(vec![known]));
    assert!(on_one_line(&text).contains(sentence), "{text}");
    let unknown = ["full", "delta"].map(|name| {
        let mut variant = variant(name, 2_000.0, "delta", valid());
        variant.bandwidth.kernel_wire_bytes_reason = Some("simulated nodes use no kernel".into());
        variant
    });
    let text = on_one_line(&full(&result(unknown.into())));
    let sentence =
        "check full, delta: There is no byte count of the kernel, because simulated nodes use no kernel.";
    assert_eq!(text.matches(sentence).count(), 1, "{text}");
}

#[test]
fn the_accuracy_of_times_between_agents_is_reported() {
    let mut one = variant("delta", 100.0, "probe", valid());
    assert!(!comparison(&result(vec![one.clone()])).contains("ran the nodes"));
    let agent = |address: &str, lost| AgentResult { address: address.into(), lost, ..AgentResult::default() };
    let agents = vec![agent("10.0.0.1", false), agent("10.0.0.2", true)];
    one.fleet = Some(FleetResult {
        agents,
        time_uncertainty_us: 431,
        negative_latencies: 3,
        actions_late_us_max: 9,
        ..FleetResult::default()
    });
    let text = on_one_line(&comparison(&result(vec![one])));
    assert!(text.contains("2 agents ran the nodes. Times between agents are accurate to 431"), "{text}");
    assert!(
        text.contains("These agents were lost before the end: 10.0.0.2. 3 latencies were negative"),
        "{text}"
    );
}

#[test]
fn a_longer_interval_is_reported() {
    let mut full = strategy("full", 84_200.0, valid());
    let reduction = Reduction {
        asked_interval_us: 1_000_000,
        used_interval_us: 25_000_000,
        asked_bytes_per_second: 1.216e9,
        fitting_bytes_per_second: 50e6,
    };
    full.bandwidth.reduction = Some(reduction);
    full.verdict.add(Problem::LongerInterval(reduction));
    let text = on_one_line(&comparison(&result(vec![full, strategy("delta", 2_000.0, valid())])));
    assert!(text.contains("full: Nodes exchanged state every 25.0 s instead of every"), "{text}");
}

#[test]
fn the_title_lists_changed_settings() {
    let mut result = result(vec![variant("delta", 2_000.0, "delta", valid())]);
    result.changed_settings = Some(vec!["network.latency=300ms".into()]);
    assert!(comparison(&result).contains(", network.latency=300ms\n"));
}

#[test]
fn each_row_of_a_matrix_names_its_cell() {
    let cell = "cluster.nodes=1000, node.sync=delta-push, node.preset=memberlist-lan";
    let mut run = IndexEntry::new("001".into(), cell.into(), 1, 1);
    let result = result(vec![variant("delta", 2_000.0, "delta", valid())]);
    run.finish_with(&result, &[]);
    let other =
        IndexEntry::new("002".into(), "cluster.nodes=10, node.sync=rumor, node.preset=lan".into(), 1, 1);
    let limited = vec!["bandwidth.wire_bytes_per_node_per_second.p99".to_owned()];
    let text = matrix(&Index {
        scenario: "many".into(),
        repetitions: 1,
        runs: vec![run, other],
        limited,
        ..Index::default()
    });
    assert!(text.contains("bandwidth-node-p99"), "a metric with a limit has a column: {text}");
    let rows: Vec<_> = text.lines().filter(|line| line.starts_with("delta ")).collect();
    assert!(rows.len() > 1, "{text}");
    assert!(rows.iter().all(|row| row.contains("1,000") && row.contains("memberlist-lan")), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
}

#[test]
fn a_repetition_without_a_recovery_makes_the_mean_a_lower_bound() {
    let run = |repetition, healed| {
        let mut one = variant("delta", 2_000.0, "delta", valid());
        one.faults = vec![fault(FaultKind::Partition, 20, Some(80), healed)];
        one.detection.no_false_positive_us = FaultReport::recovery_us(&one.faults);
        one.detection.at_least = FaultReport::recovery_at_least(&one.faults, 90_000_000);
        let result = result(vec![one]);
        let mut run = IndexEntry::new(format!("r{repetition}"), String::new(), repetition, repetition);
        run.finish_with(&result, &[]);
        run
    };
    let text = |second| {
        matrix(&Index {
            scenario: "cut".into(),
            repetitions: 2,
            runs: vec![run(1, Some(10)), run(2, second)],
            ..Index::default()
        })
    };
    assert!(text(None).contains("  > 10.0 s"), "{}", text(None));
    assert!(!text(Some(10)).contains("> "), "{}", text(Some(10)));
}

#[test]
fn differences_between_backends_are_shown_with_their_limits() {
    let backends = [(BackendKind::Sim, Some("message")), (BackendKind::Local, None)];
    let variants = backends.map(|(backend, fidelity)| {
        let mut one = variant(&backend.to_string(), 2_000.0, "delta", valid());
        (one.backend, one.fidelity) = (Some(backend), fidelity.map(str::to_owned));
        one
    });
    let mut result = result(variants.into());
    assert!(!comparison(&result).contains("Differences"));
    let difference = |metric: &str, value, allowed, within| Difference {
        variant: "sim".into(),
        reference: "local".into(),
        metric: metric.into(),
        value,
        expected: 2_000.0,
        allowed,
        within,
    };
    result.differences = vec![
        difference("bandwidth.wire_bytes_per_node_per_second.mean", 2_020.0, Some(60.0), Some(true)),
        difference("bandwidth.by_cause_bytes_per_node_per_second.probe", 1_000.0, None, None),
        difference("detection.first_dead_us.p50", 6_000.0, Some(200.0), None),
        difference("convergence.t100_us.p50", 1_000.0, Some(200.0), Some(false)),
        Difference { expected: 0.0, ..difference("detection.false_suspicions", 3.0, None, None) },
    ];
    let text = full(&result);
    assert!(text.contains("several backends") && text.contains("Differences from local"), "{text}");
    let (_, table) = text.split_once("Differences").expect("the table exists");
    assert_eq!(row(table, "Bandwidth (sent per node), mean"), ["± 3.00%", "+1.00% within"]);
    assert_eq!(row(table, "Sent for probe"), ["-50.0%"]);
    assert_eq!(row(table, "First node declares it dead, p50"), ["± 10.0%", "+200% (few)"]);
    assert_eq!(row(table, "Convergence (all nodes have a write), p50"), ["± 10.0%", "-50.0% OUTSIDE"]);
    assert_eq!(row(table, "False suspicions of live nodes"), ["3 for 0"]);
    assert_eq!(text.matches("fewer than 20 failures").count(), 1);

    result.variants[1].verdict = saturated();
    let text = comparison(&result);
    assert!(text.contains("+1.00% within !"), "{text}");
}

#[test]
fn the_title_names_the_fidelity() {
    let mut one = variant("delta", 2_000.0, "delta", valid());
    (one.backend, one.fidelity) = (Some(BackendKind::Sim), Some("quic".into()));
    let mut result = result(vec![one]);
    result.backend = BackendKind::Sim;
    assert!(comparison(&result).contains("\nsimulated, fidelity quic"));
}

fn matrix(index: &Index) -> String {
    rumormill_report::matrix(index, &Default::default(), Detail::Main)
}
