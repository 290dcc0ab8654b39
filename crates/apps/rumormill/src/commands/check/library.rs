//! `check --library`: a conformance test for adapters, the subprocesses that connect third-party gossip
//! libraries to the simulator.

use rumormill_harness::{Error, Experiment, Registry};
use rumormill_metrics::{AnomalyKind, VariantResult};
use rumormill_protocol::{LIBRARY, UnreportedData, units};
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

/// The test scenario: one write, one crash and two restarts.
const SETTINGS: [&str; 7] = [
    "name=library-check",
    "on=sim",
    "cluster.nodes=5",
    "phases.measure=3m",
    "phases.cool_down=1m",
    r#"write=[{at = "1s", node = 0}]"#,
    concat!(
        r#"fault=[{at = "10s", kind = "crash", nodes = [4]}, "#,
        r#"{at = "60s", kind = "restart", nodes = [3], for = "20s"}, "#,
        r#"{at = "120s", kind = "restart", nodes = [2], for = "1s"}]"#
    ),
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
    let mut builder = registry.builder();
    builder.set(&format!("protocol={LIBRARY}"))?;
    for setting in SETTINGS {
        builder.set(setting)?;
    }
    let experiment = rumormill_sim::build_experiment(builder.finish()?, registry)?;

    // Run twice with the same seed to check determinism.
    let mut monitor = Monitor::open(true)?;
    let first = simulate(&experiment, registry, &mut monitor)?;
    let second = simulate(&experiment, registry, &mut monitor)?;

    let steps = steps(command, &first, &second);
    let passed = steps.iter().all(|step| step.passed);
    if json {
        output::print_json(&json!({"passed": passed, "steps": steps}))?;
    } else {
        output::print(&steps.iter().map(CheckStep::line).collect::<String>())?;
    }
    Ok(if passed { SUCCESS } else { CHECK_FAILED })
}

fn simulate(
    experiment: &Experiment,
    registry: &Registry,
    monitor: &mut Monitor,
) -> Result<VariantResult, Error> {
    let (result, _) = experiment.measure(0, registry, monitor)?;
    interruption::check()?;
    Ok(result.variants.into_iter().next().unwrap_or_default())
}

/// Evaluates two runs with the same seed, skipping checks for events that the library doesn't report.
fn steps(command: &str, run: &VariantResult, repeated: &VariantResult) -> Vec<CheckStep> {
    let packets = run.bandwidth.packets_per_node_per_second;
    let mut steps = vec![
        CheckStep::new(true, &format!("`{command}` starts and responds")),
        CheckStep::new(
            packets > 0.0,
            &format!("nodes send packets ({} per node per second)", units::significant(packets)),
        ),
    ];

    if !run.lacks(UnreportedData::Writes) {
        steps.push(CheckStep::new(
            run.convergence.undelivered_writes == 0,
            "a write reaches all nodes (`received` or `applied`)",
        ));
        steps.push(match run.consistency.diverged {
            Some(nodes) => CheckStep::new(nodes == 0, "received values match the written ones (CRC-32)"),
            None => CheckStep::new(true, "received values are not checked, because they have no checksum"),
        });
    }

    if !run.lacks(UnreportedData::Deaths) {
        steps.extend([
            CheckStep::new(run.detection.undetected == 0, "all nodes detect a crash (`dead`)"),
            CheckStep::new(
                run.detection.first_suspect_us.count > 0 || run.lacks(UnreportedData::Suspicions),
                "nodes report suspicions (`suspected`), or the library declares `lacks suspected`",
            ),
            CheckStep::new(run.detection.false_positives == 0, "live nodes are not declared dead"),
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
        run.event_hash == repeated.event_hash || run.lacks(UnreportedData::Hashes),
        "runs are deterministic, or the library declares `lacks repeatability`",
    ));
    steps
}

fn is_known_after_restart(run: &VariantResult, node: u32) -> bool {
    !run.anomalies.iter().any(|anomaly| anomaly.kind == AnomalyKind::RestartUnknown && anomaly.node == node)
}
