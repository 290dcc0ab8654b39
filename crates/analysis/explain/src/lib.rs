//! Root-cause analysis for anomalies in simulated clusters.
//!
//! Simulations are deterministic, so [`explain`] can replay a run with tracing enabled and turn the trace
//! into a timeline. It then reruns the simulation with small changes, such as omitting a fault or delivering
//! a lost message. If a change prevents the anomaly, the corresponding step gets a [`Proof`]. All other steps
//! merely report what happened.

mod causes;
mod chart;
mod explanation;
mod faults;
mod incident;
mod members;
mod proof;
mod scope;
mod trace;
mod trials;
mod uptime;
mod writes;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rumormill_harness::{Error, Experiment, Progress, Registry, Variant};
use rumormill_metrics::{Anomaly, AnomalyKind, VariantResult};
use rumormill_protocol::NodeId;

pub use chart::chart;
use explanation::Steps;
pub use explanation::{Explanation, Proof, Step, TracedMessage};
use proof::Causes;
pub use scope::FalsePositiveScope;
use trace::{Trace, TracedProgress};

/// The time limit for testing causes, which is enough for most anomalies.
const CAUSE_SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// What to explain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// An anomaly reported in a result.
    Anomaly(Anomaly),
    /// A node's lifecycle and its status in the other nodes' membership views.
    Node(NodeId),
    /// The path that the write with this number took to its last receiver.
    Write(u64),
}

/// Replays a variant, returning an explanation of `subject` and the replay's result. That result may differ
/// from the original if another version of rumormill produced it. Testing causes takes at most 30 seconds.
///
/// # Errors
/// If the variant cannot run, or the anomaly doesn't reproduce.
pub fn explain(
    variant: &Variant,
    subject: &Subject,
    registry: &Registry,
    progress: &mut dyn Progress,
) -> Result<(Explanation, VariantResult), Error> {
    let trace = Arc::new(Trace::new(subject, &variant.scenario));
    let experiment = Experiment::new(variant.scenario.clone(), vec![trace.attach_to(variant)])?;
    let (result, _) = experiment.measure(0, registry, &mut TracedProgress { progress, trace: &trace })?;
    let recording = trace.to_recorded_run(&variant.scenario);
    let metrics = result.variants.into_iter().next().unwrap_or_default();

    let (headline, nodes) = match subject {
        Subject::Node(node) => (format!("Timeline of {node}"), vec![node.0]),
        Subject::Write(number) => (format!("Path of write {number}"), Vec::new()),
        Subject::Anomaly(anomaly) => (anomaly.to_string(), vec![anomaly.node, anomaly.first_observer]),
    };

    if let Subject::Anomaly(anomaly) = subject
        && !metrics.anomalies.iter().any(|repeated| is_same(repeated, anomaly))
    {
        return Err(Error::BadInput(format!(
            "cannot reproduce the anomaly \"{anomaly}\"\nhint: rerun the scenario and explain the new result"
        )));
    }

    let causes = match subject {
        Subject::Anomaly(_) if is_nondeterministic(variant, &metrics, registry, progress)? => {
            Causes { is_nondeterministic: true, ..Causes::default() }
        }
        Subject::Anomaly(anomaly) => proof::causes(
            &recording,
            &metrics,
            variant,
            anomaly,
            Instant::now() + CAUSE_SEARCH_TIMEOUT,
            progress.interruption(),
        )?,
        _ => Causes::default(),
    };

    let mut steps = Steps::new(recording.measurement_start);
    let mut notes = Vec::new();
    match subject {
        Subject::Node(node) => {
            members::add_lifecycle(&mut steps, &recording, *node);
            faults::add(&mut steps, &recording, &[], "");
        }
        Subject::Write(number) => {
            writes::slowest(&mut steps, &recording, *number);
            faults::add(&mut steps, &recording, &[], "");
        }
        Subject::Anomaly(anomaly) => {
            match anomaly.kind {
                AnomalyKind::Silence => members::silence(&mut steps, &recording),
                AnomalyKind::RestartUnknown | AnomalyKind::JoinUnknown | AnomalyKind::RestartMissing => {
                    members::restart(&mut steps, &recording, anomaly);
                }
                AnomalyKind::Split
                | AnomalyKind::FalsePositive
                | AnomalyKind::DeclaredDeadByFault
                | AnomalyKind::DeclaredDeadByPartition => {
                    members::false_positive(&mut steps, &recording, anomaly);
                }
                AnomalyKind::UndetectedCrash => members::crash(&mut steps, &recording, anomaly),
                AnomalyKind::MissingWrite => writes::explain_missing_write(&mut steps, &recording, anomaly),
                AnomalyKind::LostWrite => writes::explain_lost_write(&mut steps, &recording, anomaly),
                AnomalyKind::SlowestWrite => {
                    writes::slowest(&mut steps, &recording, anomaly.write.unwrap_or_default());
                }
            }

            causes::add(&mut steps, &recording, &causes, anomaly);
            notes.extend(causes::notes(&causes, anomaly.kind));
        }
    }

    Ok((Explanation::new(headline, steps.all, &nodes, notes), metrics))
}

/// Whether identical runs of a variant differ, in which case a changed run proves nothing. Only external
/// libraries can be nondeterministic.
fn is_nondeterministic(
    variant: &Variant,
    metrics: &VariantResult,
    registry: &Registry,
    progress: &mut dyn Progress,
) -> Result<bool, Error> {
    if variant.command().is_none() {
        return Ok(false);
    }

    let experiment = Experiment::new(variant.scenario.clone(), vec![variant.clone()])?;
    let (again, _) = experiment.measure(0, registry, progress)?;
    Ok(again.variants.iter().any(|again| again.event_hash != metrics.event_hash))
}

/// Whether anomalies from two runs describe the same incident.
fn is_same(left: &Anomaly, right: &Anomaly) -> bool {
    (left.kind, left.node, left.first_observer, left.write)
        == (right.kind, right.node, right.first_observer, right.write)
}
