//! Tells why something went wrong in a simulated cluster.
//!
//! The same seed always gives the same run. So [`explain`] simulates a variant again, and records what happened. Then
//! it repeats the run with small changes. If a change prevents the anomaly, it shows a cause, and the story has the
//! proof. All other steps only state what happened.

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
pub use explanation::{Arrow, Explanation, Proof, Step};
use proof::Causes;
pub use scope::FalsePositiveScope;
use trace::{Trace, TracedProgress};

/// The time for the tests of causes that is enough in most cases.
const TESTS_MAX: Duration = Duration::from_secs(30);

/// The subject of a story.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Something that went wrong.
    Anomaly(Anomaly),
    /// The life of a node, and the opinions of others about it.
    Node(NodeId),
    /// The way of the write with this number to the last node.
    Write(u64),
}

/// Simulates a variant again, and returns the story of the subject and the new result. The result can differ if
/// another version of the program made the first one. Testing causes takes at most 30 seconds.
///
/// # Errors
/// If the variant cannot run, or if the anomaly does not happen again.
pub fn explain(
    variant: &Variant,
    subject: &Subject,
    registry: &Registry,
    progress: &mut dyn Progress,
) -> Result<(Explanation, VariantResult), Error> {
    let trace = Arc::new(Trace::new(subject, &variant.scenario));
    let experiment = Experiment::new(variant.scenario.clone(), vec![trace.watch(variant)])?;
    let (result, _) = experiment.measure(0, registry, &mut TracedProgress { progress, trace: &trace })?;
    let recording = trace.to_recorded_run(&variant.scenario);
    let metrics = result.variants.into_iter().next().unwrap_or_default();
    let (headline, nodes) = match subject {
        Subject::Node(node) => (format!("The life of {node}"), vec![node.0]),
        Subject::Write(number) => (format!("The way of write {number}"), Vec::new()),
        Subject::Anomaly(anomaly) => (anomaly.to_string(), vec![anomaly.node, anomaly.first]),
    };
    if let Subject::Anomaly(anomaly) = subject
        && !metrics.anomalies.iter().any(|repeated| is_same(repeated, anomaly))
    {
        let problem =
            "did not happen when this run was repeated: measure it again, and explain the new result";
        return Err(Error::BadInput(format!("\"{anomaly}\" {problem}")));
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
            Instant::now() + TESTS_MAX,
            progress.interruption(),
        )?,
        _ => Causes::default(),
    };
    let mut steps = Steps::new(recording.measured);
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
                AnomalyKind::MissingWrite => writes::narrate_missing_write(&mut steps, &recording, anomaly),
                AnomalyKind::LostWrite => writes::narrate_lost_write(&mut steps, &recording, anomaly),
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

/// Whether a variant runs differently each time. Only a library can do that, and a changed run then proves nothing.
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

/// Whether two runs have the same anomaly.
fn is_same(left: &Anomaly, right: &Anomaly) -> bool {
    (left.kind, left.node, left.first, left.write) == (right.kind, right.node, right.first, right.write)
}
