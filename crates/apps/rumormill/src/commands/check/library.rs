//! `check --library`: a conformance test for adapters, the subprocesses that connect third-party gossip
//! libraries to the simulator.

use rumormill_coordinator::{Registry, Variant};
use rumormill_library::LIBRARY;
use rumormill_protocol::Error;
use rumormill_results::{AnomalyKind, Run, code, metric, units};
use rumormill_scenario::key;
use serde::Serialize;
use serde_json::json;

use crate::{
    exit_code::{CHECK_FAILED, SUCCESS},
    monitor::Monitor,
    terminal::{interruption, output},
};

/// The node that is down for 20 s.
const LONG_RESTART_NODE: u32 = 3;

/// The node that is down for 1 s. The others may not notice that it was down.
const SHORT_RESTART_NODE: u32 = 2;

const CLUSTER: [&str; 4] = ["name=library-check", "on=sim", "cluster.nodes=5", "workload.values=random"];

/// One write, one crash and two restarts.
const WRITE_AND_FAULTS: [&str; 3] = [
    "phases.measure=3m",
    r#"write=[{at = "1s", node = 0}]"#,
    concat!(
        r#"fault=[{at = "10s", kind = "crash", nodes = [4]}, "#,
        r#"{at = "60s", kind = "restart", nodes = [3], for = "20s"}, "#,
        r#"{at = "120s", kind = "restart", nodes = [2], for = "1s"}]"#
    ),
];

/// A key that is overwritten before its first value can spread.
const OVERWRITE: [&str; 4] = [
    "cluster.keys_per_node=1",
    "phases.measure=10s",
    r#"write=[{at = "1s", node = 0}, {at = "1001ms", node = 0}]"#,
    "phases.crash_round=false",
];

/// The outcome of one conformance check.
#[derive(Serialize)]
struct CheckStep {
    passed: bool,
    description: String,
}

impl CheckStep {
    fn new(passed: bool, description: &str) -> Self {
        Self { passed, description: description.to_owned() }
    }

    fn line(&self) -> String {
        format!("{}  {}\n", if self.passed { "ok  " } else { "FAIL" }, self.description)
    }
}

/// Prints a line for each step. Returns exit code 1 if one of them fails.
pub(super) fn check(command: &str, json: bool, registry: &Registry) -> Result<u8, Error> {
    let variant = build_variant(&WRITE_AND_FAULTS, registry)?;

    // Run twice with the same seed to check determinism.
    let mut monitor = Monitor::open(true)?;
    let first = simulate(&variant, registry, &mut monitor)?;
    let second = simulate(&variant, registry, &mut monitor)?;

    let mut steps = steps(&rumormill_library::redact_command(command), &first, &second);
    let keeps_state = variant.case.subject().is_external_store();
    if keeps_state {
        let has_state =
            !first.verdict.has(code::INCOMPLETE_STATE) && first.metrics.count(metric::LOST_KEYS) == 0;
        steps.push(CheckStep::new(has_state, "the initial state reaches all nodes, also after a restart"));
    }
    if first.reports_writes() {
        let overwrite = simulate(&build_variant(&OVERWRITE, registry)?, registry, &mut monitor)?;
        steps.push(match overwrite.metrics.count(metric::UNDELIVERED) {
            1 if !keeps_state => CheckStep::new(
                false,
                "an overwritten value never arrives: if that is by design, declare `keeps state`",
            ),
            undelivered => CheckStep::new(undelivered == 0, "an overwrite reaches all nodes"),
        });
    }

    let passed = steps.iter().all(|step| step.passed);
    if json {
        output::print_json(&json!({"passed": passed, "steps": steps}))?;
    } else {
        output::print(&steps.iter().map(CheckStep::line).collect::<String>())?;
    }
    Ok(if passed { SUCCESS } else { CHECK_FAILED })
}

fn build_variant(settings: &[&str], registry: &Registry) -> Result<Variant, Error> {
    let mut builder = registry.builder();
    builder.assign(key::PROTOCOL, LIBRARY.to_owned())?;
    for setting in CLUSTER.iter().chain(settings) {
        builder.set(setting)?;
    }
    rumormill_sim::build_variant(builder.finish()?, registry)
}

fn simulate(variant: &Variant, registry: &Registry, monitor: &mut Monitor) -> Result<Run, Error> {
    let run = variant.measure_with_origin(registry, monitor)?;
    interruption::check()?;
    Ok(run)
}

/// Evaluates two runs with the same seed, skipping checks for events that the library doesn't report.
fn steps(command: &str, run: &Run, repeated: &Run) -> Vec<CheckStep> {
    let packets = run.metrics.or_zero(metric::PACKETS);
    let mut steps = vec![
        CheckStep::new(true, &format!("`{command}` starts and responds")),
        CheckStep::new(
            packets > 0.0,
            &format!("nodes send packets ({} per node per second)", units::significant(packets)),
        ),
    ];

    if run.reports_writes() {
        steps.push(CheckStep::new(
            run.metrics.count(metric::UNDELIVERED) == 0,
            "a write reaches all nodes (`received` or `applied`)",
        ));
        steps.push(match run.metrics.number(metric::DIVERGED) {
            Some(nodes) => CheckStep::new(nodes == 0.0, "received values match the written ones (CRC-32)"),
            None => CheckStep::new(true, "received values are not checked, because they have no checksum"),
        });
    }

    if run.reports_failures() {
        steps.extend([
            CheckStep::new(run.metrics.count(metric::UNDETECTED) == 0, "all nodes detect a crash (`dead`)"),
            CheckStep::new(
                run.samples(metric::FIRST_SUSPECT).observed > 0 || !run.metrics.has(metric::FALSE_SUSPICIONS),
                "nodes report suspicions (`suspected`), or the library declares `lacks suspected`",
            ),
            CheckStep::new(
                run.metrics.count(metric::FALSE_POSITIVES) == 0,
                "live nodes are not declared dead",
            ),
            CheckStep::new(
                is_known_after_restart(run, LONG_RESTART_NODE),
                "a node rejoins with a new generation after 20 s of downtime (`alive`)",
            ),
            CheckStep::new(
                is_known_after_restart(run, SHORT_RESTART_NODE),
                "a node rejoins after 1 s of downtime",
            ),
        ]);
    }

    steps.push(CheckStep::new(
        run.event_hash == repeated.event_hash || run.conditions.is_nondeterministic,
        "runs are deterministic, or the library declares `lacks repeatability`",
    ));
    steps
}

fn is_known_after_restart(run: &Run, node: u32) -> bool {
    !run.details
        .anomalies
        .iter()
        .any(|anomaly| anomaly.kind == AnomalyKind::RestartUnknown && anomaly.node == node)
}
