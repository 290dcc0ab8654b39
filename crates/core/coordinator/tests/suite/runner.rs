//! End-to-end tests of the runner against a [`FakeCluster`] with fixed delays.

use std::{cell::Cell, rc::Rc, time::Duration};

use rumormill_coordinator::{BootedCluster, LiveStatus, Phase, Progress, Settling, Stall};
use rumormill_node::NodeSettings;
use rumormill_protocol::{Observations, Time, subject::Timing};
use rumormill_results::{AnomalyKind, Run, Statistic, VerdictStatus, metric};
use rumormill_scenario::{Case, Protocols, RUMORMILL, ScenarioBuilder};

use crate::fake_cluster::{DEAD_DELAY, FakeCluster, SUSPECT_DELAY, UPDATE_DELAY, WRITE_DELAY};

#[derive(Default)]
struct Seen {
    phases: Vec<Phase>,
    rates: Vec<f64>,
    /// Interrupts the run in this phase after this many ticks.
    interrupt: Option<(Phase, usize)>,
    /// The time at which the run was interrupted.
    interrupted: Cell<Option<Time>>,
    ticks: usize,
}

impl Seen {
    fn check(&mut self, at: Time) {
        if self.interrupt == self.phases.last().map(|&phase| (phase, self.ticks)) {
            self.interrupted.set(Some(at));
        }
    }
}

impl Progress for Seen {
    fn phase(&mut self, phase: Phase, _: Option<Duration>) {
        self.phases.push(phase);
        self.ticks = 0;
    }

    fn tick(&mut self, snapshot: &LiveStatus) {
        self.rates.push(snapshot.wire_bytes_per_node_per_second);
        self.ticks += 1;
        self.check(snapshot.at);
    }

    fn interrupted(&self) -> bool {
        self.interrupted.get().is_some()
    }
}

const CRASH: &str = r#"{at = "10s", kind = "crash", nodes = [3]}"#;

fn builder() -> ScenarioBuilder {
    let mut protocols = Protocols::default();
    protocols.add::<NodeSettings>(RUMORMILL);
    let mut builder = ScenarioBuilder::new(protocols);
    builder.apply_preset("idle").expect("a preset");
    builder.set("network.latency=0s").expect("a latency");
    builder.set("on=sim").expect("a backend");
    builder
}

/// A scenario with ten nodes, measured for 40 s.
pub(crate) fn scenario(boot: &str, faults: &str) -> Case {
    resolve(builder(), boot, faults)
}

fn real_time_scenario(boot: &str, faults: &str) -> Case {
    let mut builder = builder();
    builder.overlay("on = 'local'\nclock = 'real'").expect("a valid mode");
    resolve(builder, boot, faults)
}

fn resolve(mut builder: ScenarioBuilder, boot: &str, faults: &str) -> Case {
    let boot = format!("cluster.boot={boot}");
    let faults = format!("fault=[{faults}]");
    for setting in ["cluster.nodes=10", "workload.writes_per_second=5", "phases.measure=40s", &boot, &faults]
    {
        builder.set(setting).expect("a valid setting");
    }
    builder.finish().expect("a valid scenario")
}

fn run_with(scenario: &Case, cluster: Box<FakeCluster>, seen: &mut Seen) -> Run {
    record(scenario, cluster, seen)
}

fn record(scenario: &Case, mut cluster: Box<FakeCluster>, progress: &mut dyn Progress) -> Run {
    let mut booted = BootedCluster::boot(scenario, Settling::UntilSteady, cluster.as_mut(), progress)
        .expect("boot succeeds");
    booted.measure(scenario).expect("the run succeeds")
}

fn run(faults: &str) -> Run {
    run_with(&scenario("warm", faults), FakeCluster::new(10), &mut Seen::default())
}

/// Counts the (observer, live member) pairs in which the member was declared dead, including across a
/// partition. This is only reported per zone, so we add one.
fn false_positive_pairs(faults: &str) -> u64 {
    let mut builder = builder();
    builder.overlay(&scenario("warm", faults).to_toml()).expect("scenarios round-trip");
    builder.set(r#"zones=[{name = "all", nodes = "100%"}]"#).expect("a valid setting");
    let variant =
        run_with(&builder.finish().expect("a valid scenario"), FakeCluster::new(10), &mut Seen::default());
    variant.details.zones["all"].false_positives.values().sum()
}

fn near(us: u64, expected: Duration) -> bool {
    u128::from(us).abs_diff(expected.as_micros()) * 1_000 <= expected.as_micros()
}

fn micros(duration: Duration) -> Option<u64> {
    u64::try_from(duration.as_micros()).ok()
}

#[test]
fn nodes_with_partial_views_boot_and_detect_nothing() {
    let mut scenario = scenario("join", CRASH);
    scenario = scenario
        .derive(|settings| {
            settings.node.subject.membership.has_partial_view = true;
            settings.node.subject.reports -= Observations::FAILURE_DETECTION;
        })
        .expect("valid settings");
    let mut cluster = FakeCluster::new(10);
    cluster.neighbors = Some(2);
    let variant = run_with(&scenario, cluster, &mut Seen::default());

    assert_eq!(
        (variant.verdict.status, variant.details.booted_nodes),
        (VerdictStatus::Valid, 10),
        "{:?}",
        variant.verdict
    );
    assert!(!variant.metrics.has(metric::UNDETECTED));
    assert_eq!(variant.metrics.count(metric::UNDELIVERED), 0);
}

#[test]
fn metrics_match_the_delays_of_the_cluster() {
    for boot in ["warm", "join"] {
        let mut seen = Seen::default();
        let variant = run_with(&scenario(boot, CRASH), FakeCluster::new(10), &mut seen);
        assert_eq!(seen.phases, [Phase::Boot, Phase::Settle, Phase::WarmUp, Phase::Measure, Phase::CoolDown]);
        assert!(seen.rates.len() >= 48, "{} ticks", seen.rates.len());
        assert_eq!(
            (variant.verdict.status, variant.verdict.warnings.len()),
            (VerdictStatus::Valid, 0),
            "{variant:?}"
        );

        let nodes = 10;
        assert_eq!((variant.details.has_joined, variant.details.booted_nodes), (boot == "join", nodes));
        // The first check comes after 200 ms.
        assert_eq!(variant.metrics.number(metric::BOOT), Some(0.2));

        // 5 writes per second for 40 s, within six standard deviations of a Poisson count.
        assert!(variant.metrics.count(metric::WRITES).abs_diff(200) < 85);
        assert_eq!(variant.metrics.count(metric::UNDELIVERED), 0);
        assert_eq!(variant.samples(metric::CONVERGENCE).observed, variant.metrics.count(metric::WRITES));
        assert!(
            near(variant.metrics.micros(metric::DELIVERY.at(Statistic::Max)), WRITE_DELAY),
            "{variant:?}"
        );
        assert!(
            near(
                variant.recording.histograms.get(metric::TIME_TO_99PCT).expect("samples").summary().min,
                WRITE_DELAY
            ),
            "{variant:?}"
        );

        assert_eq!(
            (
                variant.metrics.count(metric::FAILURES),
                variant.metrics.count(metric::UNDETECTED),
                variant.samples(metric::DETECTION_PER_OBSERVER).observed
            ),
            (1, 0, 9)
        );
        assert!(near(variant.metrics.micros(metric::FIRST_SUSPECT.at(Statistic::Max)), SUSPECT_DELAY));
        assert!(near(variant.metrics.micros(metric::DETECTION.at(Statistic::Max)), DEAD_DELAY));
        assert_eq!(
            (variant.metrics.count(metric::FALSE_SUSPICIONS), variant.metrics.count(metric::FALSE_POSITIVES)),
            (0, 0)
        );

        let membership = variant.details.membership;
        assert_eq!((membership.observers, membership.members, membership.alive_entries), (9, 10, 81));
        assert_eq!((membership.undetected_dead_entries, membership.false_positive_entries), (0, 0));

        assert_eq!(variant.conditions.measured_seconds, 40.0);
        let bandwidth = variant.metrics.or_zero(metric::BANDWIDTH);
        assert!((bandwidth - 38.0).abs() < 2.0, "{bandwidth}");
    }
}

#[test]
fn the_recorded_data_match_the_metrics() {
    let variant = record(&scenario("warm", CRASH), FakeCluster::new(10), &mut Seen::default());
    for &metric in metric::TABLE {
        let recorded = variant.recording.histograms.get(metric).map(rumormill_results::Histogram::summary);
        assert_eq!(recorded.unwrap_or_default().count, variant.samples(metric).observed, "{metric}");
    }
    assert_eq!(variant.samples(metric::DELIVERY).total(), variant.samples(metric::DELIVERY).observed);

    let intervals = &variant.recording.series;
    let rates =
        |interval: &&rumormill_results::SeriesInterval| interval.phase == "measure" && interval.nodes_up == 9;
    // Nine nodes are up after the crash, each with the mean rate of the result.
    for interval in intervals.iter().filter(rates).skip(1) {
        let each = interval.wire_bytes_per_second / 9.0;
        assert!((each - 38.0).abs() < 5.0, "{interval:?}");
    }

    let last = intervals.last().expect("the time series is not empty");
    assert!(intervals.len() >= 48, "{} spans", intervals.len());
    assert_eq!((last.nodes_up, last.live_member_entries), (9, 90));
}

#[test]
fn a_cluster_that_does_not_boot_gives_an_invalid_result() {
    let mut cluster = FakeCluster::new(10);
    cluster.boots = false;
    let variant = run_with(&scenario("warm", ""), cluster, &mut Seen::default());
    assert_eq!(variant.verdict.status, VerdictStatus::Invalid);
    assert_eq!(variant.verdict.warnings[0].code, "failed-boot");
    assert!(
        variant.metrics.or_zero(metric::BOOT) < 1.0,
        "the nodes know each other, and only lack a connection"
    );
}

#[test]
fn neighbor_rotation_does_not_prevent_boot() {
    let mut cluster = FakeCluster::new(10);
    cluster.rotates = true;
    let variant = run_with(&scenario("warm", ""), cluster, &mut Seen::default());
    assert_eq!((variant.verdict.status, variant.details.booted_nodes), (VerdictStatus::Valid, 10));
    assert!(variant.metrics.or_zero(metric::BOOT) < 1.0, "{}", variant.metrics.or_zero(metric::BOOT));
}

#[test]
fn traffic_that_never_settles_is_measured_anyway_and_shows_in_the_trend() {
    let mut cluster = FakeCluster::new(10);
    cluster.grows = true;
    let mut builder = builder();
    builder.set("cluster.nodes=10").expect("a valid setting");
    let variant = run_with(&builder.finish().expect("a valid scenario"), cluster, &mut Seen::default());
    let bandwidth = variant.details.trend.expect("a scenario without faults").bandwidth;
    assert!(bandwidth[9] > 2.0 * bandwidth[0], "{bandwidth:?}");
}

#[test]
fn a_stall_only_affects_the_verdict_after_boot() {
    // The measured phase lasts from about 10 s to 50 s.
    for (began, lasted, phase) in [(20, 5, "measure"), (7, 1, "warm-up"), (0, 2, "boot")] {
        let [began, lasted] = [began, lasted].map(Duration::from_secs);
        let mut cluster = FakeCluster::new(10);
        cluster.stall = Some(Stall { began: Time::ZERO + began, lasted });
        let verdict = run_with(&real_time_scenario("join", ""), cluster, &mut Seen::default()).verdict;
        // The test machine may be busy, in which case the verdict also lists unrelated problems.
        let stall = verdict.warnings.iter().find(|warning| warning.code == "stall");
        assert_eq!(stall.map(|stall| stall.invalidates), Some(phase != "boot"), "{phase}: {verdict:?}");
    }
}

#[test]
fn graceful_leaves_are_not_failures() {
    let variant = run(r#"{at = "10s", kind = "leave", nodes = [3, 4]}"#);
    assert_eq!(
        (
            variant.metrics.count(metric::FAILURES),
            variant.metrics.count(metric::FALSE_SUSPICIONS),
            variant.metrics.count(metric::FALSE_POSITIVES)
        ),
        (0, 0, 0)
    );
    assert_eq!((variant.details.membership.observers, variant.details.membership.alive_entries), (8, 64));
    assert_eq!(
        (variant.details.membership.undetected_dead_entries, variant.metrics.count(metric::UNDELIVERED)),
        (0, 0)
    );
    let report = &variant.details.faults[0];
    assert_eq!((report.kind.name(), report.nodes, report.at_us), ("leave", 2, 10_000_000));
    assert_eq!((report.until_us, report.healed_us), (None, None));
    // Two of ten nodes are up for 10 of 40 s, and send for 5 s more.
    assert!((variant.metrics.or_zero(metric::BANDWIDTH) - 38.0 * 350.0 / 340.0).abs() < 0.5);
}

#[test]
fn restarted_nodes_are_found_again_and_catch_up() {
    for down in ["500ms", "5s"] {
        let variant = run(&format!(r#"{{at = "10s", kind = "restart", for = "{down}", nodes = [0, 4]}}"#));
        let report = &variant.details.faults[0];
        assert_eq!(report.healed_us, micros(UPDATE_DELAY), "{report:?}");
        assert_eq!(
            (
                variant.metrics.count(metric::FAILURES),
                variant.metrics.count(metric::FALSE_SUSPICIONS),
                variant.metrics.count(metric::FALSE_POSITIVES)
            ),
            (0, 0, 0)
        );

        let membership = variant.details.membership;
        assert_eq!(
            (membership.observers, membership.alive_entries, membership.stale_generation_entries),
            (10, 100, 0)
        );
        assert_eq!(variant.metrics.count(metric::UNDELIVERED), 0);

        // A write reaches the 9 other nodes. Two of the 10 were down for some of the writes.
        let pairs = variant.samples(metric::DELIVERY).observed;
        let writes = variant.metrics.count(metric::WRITES);
        assert!((8 * writes + 1..9 * writes).contains(&pairs), "{pairs} pairs of {writes} writes");
        assert!(
            near(variant.metrics.micros(metric::DELIVERY.at(Statistic::Max)), WRITE_DELAY),
            "{variant:?}"
        );
        assert_eq!(variant.verdict.status, VerdictStatus::Valid, "{:?}", variant.verdict);
    }
}

#[test]
fn a_pause_is_not_a_failure_and_heals_on_resume() {
    let pause = r#"{at = "10s", kind = "pause", for = "5s", nodes = [3]}"#;
    let variant = run(pause);
    assert_eq!(
        (
            variant.metrics.count(metric::FAILURES),
            variant.metrics.count(metric::FALSE_SUSPICIONS),
            variant.metrics.count(metric::FALSE_POSITIVES)
        ),
        (0, 1, 1)
    );
    assert_eq!(false_positive_pairs(pause), 9);
    let report = &variant.details.faults[0];
    assert_eq!((report.until_us, report.healed_us), (Some(15_000_000), micros(UPDATE_DELAY)));

    assert_eq!(variant.details.membership.alive_entries, 100);
    // The node applies its queued writes once it resumes.
    assert_eq!(variant.metrics.count(metric::UNDELIVERED), 0);
    assert!(variant.metrics.micros(metric::DELIVERY.at(Statistic::Max)) > 3_000_000);
}

#[test]
fn overlapping_pauses_end_with_the_last_one() {
    let faults = concat!(
        r#"{at = "10s", kind = "pause", for = "9s", nodes = [3]}, "#,
        r#"{at = "12s", kind = "pause", for = "2s", nodes = [3]}"#
    );
    let variant = run(faults);
    let healed: Vec<_> = variant.details.faults.iter().map(|report| report.healed_us).collect();
    assert_eq!(healed, [micros(UPDATE_DELAY), micros(Duration::from_secs(5) + UPDATE_DELAY)]);
}

#[test]
fn each_partition_direction_is_detected_by_the_nodes_that_get_no_packets() {
    // The partition splits two nodes from eight. `pairs` counts the unreachable (observer, member) pairs.
    for (direction, pairs) in [("both", 32), ("out", 16), ("in", 16)] {
        let fault = format!(
            r#"{{at = "10s", kind = "partition", for = "5s", nodes = [3, 4], direction = "{direction}"}}"#
        );
        let variant = run(&fault);
        assert_eq!(false_positive_pairs(&fault), pairs, "{direction}");
        assert_eq!(
            variant.details.faults[0].declared_dead,
            if direction == "in" { 0 } else { 2 },
            "{direction}"
        );
        assert_eq!(variant.details.faults[0].healed_us, micros(UPDATE_DELAY), "{direction}");
        assert_eq!(variant.details.membership.alive_entries, 100, "{direction}");
    }
}

#[test]
fn partition_between_groups_respects_its_direction() {
    // There are 2 × 3 pairs in each direction.
    for (direction, pairs) in [("both", 12), ("out", 6), ("in", 6)] {
        let fault = format!(
            "{{at = \"10s\", kind = \"partition\", for = \"5s\", between = [[1, 2], [5, 6, 9]], \
             direction = \"{direction}\"}}"
        );
        let variant = run(&fault);
        assert_eq!(false_positive_pairs(&fault), pairs, "{direction}");
        assert_eq!(
            (variant.details.faults[0].healed_us, variant.details.membership.alive_entries),
            (micros(UPDATE_DELAY), 100)
        );
    }
}

#[test]
fn a_fault_may_end_in_the_cool_down() {
    let variant = run(r#"{at = "39s", kind = "partition", for = "10s", nodes = [3]}"#);
    let report = &variant.details.faults[0];
    assert_eq!((report.until_us, report.healed_us), (Some(49_000_000), micros(UPDATE_DELAY)));

    // The cool-down has a time limit, even if the fault lasts longer.
    let variant = run(r#"{at = "39s", kind = "pause", for = "1h", nodes = [3]}"#);
    let report = &variant.details.faults[0];
    assert_eq!((report.until_us, report.healed_us), (None, None));
    assert_eq!(variant.details.membership.false_positive_entries, 9);
}

#[test]
fn an_interrupted_run_ends_immediately_and_keeps_its_data() {
    for (phase, ticks, seconds) in [
        (Phase::Boot, 2, 0.0),
        (Phase::Settle, 1, 0.0),
        (Phase::WarmUp, 3, 0.0),
        (Phase::Measure, 10, 10.0),
        (Phase::Measure, 30, 30.0),
        (Phase::CoolDown, 1, 40.0),
    ] {
        let mut cluster = FakeCluster::new(10);
        cluster.boots = phase != Phase::Boot;
        let clock = cluster.clock.clone();
        let mut seen = Seen { interrupt: Some((phase, ticks)), ..Seen::default() };
        let fault = r#"{at = "5s", kind = "pause", for = "1h", nodes = [3]}"#;
        let variant = run_with(&scenario("warm", fault), cluster, &mut seen);

        assert_eq!(seen.phases.last(), Some(&phase));
        let since = seen.interrupted.get().expect("it was interrupted");
        assert!(clock.get() - since <= Duration::from_millis(200), "{phase}: {:?}", clock.get() - since);
        assert_eq!(variant.verdict.status, VerdictStatus::Stopped);
        assert_eq!(variant.verdict.warnings[0].code, "interrupted");
        assert_eq!(variant.metrics.count(metric::UNDELIVERED), 0);
        assert!(variant.details.anomalies.iter().all(|anomaly| anomaly.kind != AnomalyKind::MissingWrite));

        assert!(
            (variant.conditions.measured_seconds - seconds).abs() <= 1.2,
            "{phase}: {}",
            variant.conditions.measured_seconds
        );
        let writes = variant.metrics.count(metric::WRITES) as f64;
        assert!((writes - 5.0 * variant.conditions.measured_seconds).abs() <= 85.0, "{phase}: {writes}");
        assert_eq!(writes > 0.0, seconds > 0.0, "{phase}");
        let rate = variant.metrics.or_zero(metric::BANDWIDTH);
        assert!(if seconds > 0.0 { (rate - 38.0).abs() < 6.0 } else { rate == 0.0 }, "{phase}: {rate}");
        assert_eq!(variant.details.faults.len(), usize::from(seconds > 0.0));
    }
}

#[test]
fn an_interrupted_run_drains_its_writes_without_diluting_the_rates() {
    let mut scenario = scenario("warm", "");
    scenario = scenario
        .derive(|settings| {
            settings.workload.writes_per_second = 200.0;
        })
        .expect("valid settings");
    let mut seen = Seen { interrupt: Some((Phase::Measure, 3)), ..Seen::default() };
    let variant = run_with(&scenario, FakeCluster::new(10), &mut seen);
    assert_eq!(variant.verdict.status, VerdictStatus::Stopped);
    assert_eq!(variant.metrics.count(metric::UNDELIVERED), 0);

    assert_eq!(variant.samples(metric::DELIVERY).observed, 9 * variant.metrics.count(metric::WRITES));
    assert!((variant.metrics.or_zero(metric::OFFERED) - 200.0).abs() < 8.0, "{variant:?}");
}

/// Interrupts the run at this cluster time.
struct Until(Rc<Cell<Time>>, Time);

impl Progress for Until {
    fn interrupted(&self) -> bool {
        self.0.get() >= self.1
    }
}

/// Simulating the 200 ms between two progress samples takes 2 s here.
#[test]
fn a_slow_simulation_can_be_interrupted_quickly() {
    let mut cluster = FakeCluster::new(10);
    cluster.slowness = 10;
    let clock = cluster.clock.clone();
    let end = Time::ZERO + Duration::from_millis(30);
    let variant = record(&scenario("warm", ""), cluster, &mut Until(clock.clone(), end));
    assert_eq!(variant.verdict.status, VerdictStatus::Stopped);
    assert!(clock.get() - end <= Duration::from_millis(20), "{:?}", clock.get());
}

#[test]
fn an_interruption_before_the_start_prevents_all_actions() {
    let cluster = FakeCluster::new(10);
    let action_count = cluster.action_count.clone();
    let seen = &mut Seen { interrupted: Cell::new(Some(Time::ZERO)), ..Seen::default() };
    let variant = run_with(&scenario("join", ""), cluster, seen);
    assert_eq!((action_count.get(), variant.verdict.status), (0, VerdictStatus::Stopped));
}

#[test]
fn consensus_is_reported_only_with_proposals() {
    let plain = run("");
    assert!(!plain.metrics.has(metric::ELECTIONS) && !plain.metrics.has(metric::PROPOSALS));

    let mut scenario = scenario("warm", "");
    scenario = scenario
        .derive(|settings| {
            (settings.workload.proposals_per_second, settings.workload.proposers) = (2.0, 3);
            settings.node.subject.membership.election_lease =
                Some(Timing { key: "node.lease", duration: Duration::from_secs(4) });
        })
        .expect("valid settings");
    let variant = run_with(&scenario, FakeCluster::new(10), &mut Seen::default());

    // 2 proposals per second for 40 s, within six standard deviations of a Poisson count.
    assert!(variant.metrics.count(metric::PROPOSALS).abs_diff(80) < 54, "{variant:?}");
    assert_eq!(
        (variant.metrics.count(metric::DECIDED), variant.metrics.count(metric::CONFLICTING_DECISIONS)),
        (variant.metrics.count(metric::PROPOSALS), 0)
    );
    assert!(near(variant.metrics.micros(metric::DECISION.at(Statistic::Max)), WRITE_DELAY));
    assert!(!variant.metrics.has(metric::ELECTIONS), "this cluster never elects a leader");
    assert_eq!(
        variant.metrics.count(metric::WRITES),
        plain.metrics.count(metric::WRITES),
        "proposals don't affect writes"
    );
}

#[test]
fn leader_elected_before_measurement_is_reported() {
    let mut scenario = scenario("warm", "");
    scenario = scenario
        .derive(|settings| {
            settings.node.subject.membership.election_lease =
                Some(Timing { key: "node.lease", duration: Duration::from_secs(4) });
        })
        .expect("valid settings");
    let mut cluster = FakeCluster::new(10);
    cluster.elects = true;
    let election = run_with(&scenario, cluster, &mut Seen::default());
    assert_eq!((election.metrics.micros(metric::LEADERLESS), election.details.nodes_without_leader), (0, 0));
}

#[test]
fn nodes_can_join_during_a_rolling_restart_of_all_nodes() {
    let faults = concat!(
        r#"{at = "5s", kind = "restart", nodes = "100%", over = "30s"}, "#,
        r#"{at = "19s", kind = "join_storm", nodes = 2}"#
    );
    // The cluster checks that each node joins through live seeds.
    let cluster = FakeCluster::with_newcomers(10, 2);
    let churn = run_with(&scenario("warm", faults), cluster, &mut Seen::default());
    assert_eq!((churn.details.joined_nodes, churn.samples(metric::JOIN_PROPAGATION).observed), (2, 2));
}

#[test]
fn nodes_of_a_join_storm_become_known_and_catch_up() {
    let scenario = scenario("warm", r#"{at = "10s", kind = "join_storm", nodes = 5}"#);
    assert_eq!(scenario.total_nodes(), 15);
    let variant = record(&scenario, FakeCluster::with_newcomers(10, 5), &mut Seen::default());
    assert_eq!((variant.conditions.nodes, variant.details.booted_nodes), (10, 10));
    assert_eq!(variant.verdict.status, VerdictStatus::Valid, "{:?}", variant.verdict);

    let report = &variant.details.faults[0];
    assert_eq!((report.nodes, report.until_us, report.healed_us), (5, None, micros(UPDATE_DELAY)));
    assert_eq!(
        (
            variant.details.joined_nodes,
            variant.details.departed_nodes,
            variant.samples(metric::JOIN_PROPAGATION).observed,
            variant.samples(metric::JOIN_DISCOVERY).observed
        ),
        (5, 0, 5, 5)
    );
    assert!(near(variant.metrics.micros(metric::JOIN_PROPAGATION.at(Statistic::Max)), UPDATE_DELAY));
    assert!(near(variant.metrics.micros(metric::JOIN_DISCOVERY.at(Statistic::Max)), UPDATE_DELAY));
    assert_eq!(
        (variant.metrics.count(metric::FALSE_SUSPICIONS), variant.metrics.count(metric::UNDELIVERED)),
        (0, 0)
    );
    assert_eq!((variant.details.membership.observers, variant.details.membership.alive_entries), (15, 225));

    // The new nodes are only expected to receive writes from the last 30 of the 40 s.
    let to_newcomers = variant.samples(metric::DELIVERY).total() - 9 * variant.metrics.count(metric::WRITES);
    assert!(to_newcomers.is_multiple_of(5), "{to_newcomers}");
    assert!(
        (3 * variant.metrics.count(metric::WRITES)..4 * variant.metrics.count(metric::WRITES))
            .contains(&to_newcomers),
        "{to_newcomers}"
    );
    assert!(near(variant.metrics.micros(metric::CONVERGENCE.at(Statistic::Max)), WRITE_DELAY));

    let intervals = &variant.recording.series;
    assert_eq!(intervals.first().map(|interval| interval.nodes_up), Some(10));
    assert_eq!(
        intervals.last().map(|interval| (interval.nodes_up, interval.live_member_entries)),
        Some((15, 225))
    );
}

#[test]
fn nodes_join_and_leave_at_the_configured_rates() {
    let mut scenario = scenario("warm", "");
    scenario = scenario
        .derive(|settings| {
            (settings.workload.joins_per_second, settings.workload.leaves_per_second) = (1.0, 0.3);
        })
        .expect("valid settings");
    let newcomers = scenario.plan().joins.len() as u32;
    let left = scenario.plan().leaves.len() as u64;
    assert!(newcomers > 10, "{:?}", scenario.plan());
    assert!(left > 2, "{:?}", scenario.plan());

    let variant = run_with(&scenario, FakeCluster::with_newcomers(10, newcomers), &mut Seen::default());
    assert_eq!((variant.details.joined_nodes, variant.details.departed_nodes), (u64::from(newcomers), left));
    assert_eq!(variant.samples(metric::LEAVE_PROPAGATION).observed, left);
    assert!(near(variant.metrics.micros(metric::LEAVE_PROPAGATION.at(Statistic::Max)), UPDATE_DELAY));
    // A node may leave before its join has reached everyone.
    assert!(variant.samples(metric::JOIN_PROPAGATION).observed + left >= variant.details.joined_nodes);
    assert!(near(variant.metrics.micros(metric::JOIN_PROPAGATION.at(Statistic::Max)), UPDATE_DELAY));

    assert_eq!(
        (variant.metrics.count(metric::FAILURES), variant.metrics.count(metric::FALSE_POSITIVES)),
        (0, 0)
    );
    assert_eq!(variant.details.membership.observers, 10 + variant.details.joined_nodes - left);
    assert_eq!(
        (variant.details.membership.undetected_dead_entries, variant.details.membership.unknown_entries),
        (0, 0)
    );

    let repeated = run_with(&scenario, FakeCluster::with_newcomers(10, newcomers), &mut Seen::default());
    assert_eq!((repeated.details.faults, repeated.samples), (variant.details.faults, variant.samples));
}

#[test]
fn overloaded_warm_up_restarts_once() {
    // The warm-up begins after about 4 s, and lasts 5 s.
    for (late_seconds, warm_ups) in [(5, 1), (20, 2), (3_600, 2)] {
        let mut cluster = FakeCluster::new(10);
        cluster.late_until = Some(Time::ZERO + Duration::from_secs(late_seconds));
        let mut seen = Seen::default();
        let variant = run_with(&real_time_scenario("warm", CRASH), cluster, &mut seen);
        assert_eq!(seen.phases.iter().filter(|&&phase| phase == Phase::WarmUp).count(), warm_ups);
        assert_eq!(
            (variant.metrics.count(metric::WRITES), variant.metrics.count(metric::UNDELIVERED)),
            (200, 0)
        );
        assert_eq!((variant.metrics.count(metric::FAILURES), variant.conditions.measured_seconds), (1, 40.0));
    }
}
