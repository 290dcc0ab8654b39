//! Tries a library that runs as all nodes.

use rumormill_harness::{Error, Experiment, Registry};
use rumormill_metrics::{AnomalyKind, VariantResult};
use rumormill_protocol::{LIBRARY, Unreported, units};
use serde::Serialize;
use serde_json::json;

use crate::{
    exit_code::{CHECK_FAILED, DONE},
    monitor::Monitor,
    terminal::{interruption, output},
};

/// The node that is down for 20 s.
const LONG_RESTART_NODE: u32 = 3;

/// The node that is down for 1 s. The others may not notice that it was down.
const SHORT_RESTART_NODE: u32 = 2;

/// Writes and faults of the test.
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

/// One thing that a library should do.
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
        format!("{}  {}\n", if self.passed { "yes" } else { "NO " }, self.description)
    }
}

/// Prints a line for each step. Returns exit code 1 if one of them fails.
pub(super) fn check(command: &str, json: bool, registry: &Registry) -> Result<u8, Error> {
    let mut builder = registry.builder();
    builder.set(&format!("protocol={LIBRARY}"))?;
    for setting in SETTINGS {
        builder.set(setting)?;
    }
    let experiment = rumormill_sim::simulated(builder.finish()?, registry)?;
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
    Ok(if passed { DONE } else { CHECK_FAILED })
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

/// Judges two runs with the same seed. Leaves out the steps for events that the library does not report.
fn steps(command: &str, run: &VariantResult, repeated: &VariantResult) -> Vec<CheckStep> {
    let packets = run.bandwidth.packets_per_node_per_second;
    let mut steps = vec![
        CheckStep::new(true, &format!("{command} starts, and answers")),
        CheckStep::new(
            packets > 0.0,
            &format!("the nodes send packets: {} per node and second", units::significant(packets)),
        ),
    ];
    if !run.lacks(Unreported::Writes) {
        steps.push(CheckStep::new(
            run.convergence.undelivered_writes == 0,
            "a write reaches all nodes (received or applied)",
        ));
    }
    if !run.lacks(Unreported::Deaths) {
        steps.extend([
            CheckStep::new(run.detection.undetected == 0, "all nodes notice a crash (dead)"),
            CheckStep::new(
                run.detection.first_suspect_us.count > 0 || run.lacks(Unreported::Suspicions),
                "nodes report suspicions (suspected), or that they have none (lacks suspected)",
            ),
            CheckStep::new(run.detection.false_positives == 0, "live nodes are not declared dead"),
            CheckStep::new(
                is_known_after_restart(run, LONG_RESTART_NODE),
                "all nodes know a node again that was down for 20 s, in its new generation (alive)",
            ),
            CheckStep::new(is_known_after_restart(run, SHORT_RESTART_NODE), "the same after 1 s"),
        ]);
    }
    steps.push(CheckStep::new(
        run.event_hash == repeated.event_hash || run.lacks(Unreported::Hashes),
        "the same seed gives the same run, or the library says that it can differ (lacks repeatability)",
    ));
    steps
}

fn is_known_after_restart(run: &VariantResult, node: u32) -> bool {
    !run.anomalies.iter().any(|anomaly| anomaly.kind == AnomalyKind::RestartUnknown && anomaly.node == node)
}
