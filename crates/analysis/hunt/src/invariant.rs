use std::{fmt, mem::discriminant};

use rumormill_metrics::{Anomaly, AnomalyKind, Threshold, VariantResult};
use rumormill_protocol::{LIBRARY, Unreported};

use crate::{
    RequiredWrites,
    case::{Checks, TestCase},
};

/// The number of parts in `over_time` of the convergence.
const CONVERGENCE_PARTS: u64 = 50;

/// Something that users expect from a cluster, even if a few of its nodes have a fault.
#[derive(Clone, Debug)]
pub enum Invariant {
    /// The process of a library neither crashes nor hangs. A search with a library always tests this.
    Library,
    /// The nodes do not stop sending messages for good.
    Messages,
    /// All live nodes notice a crash after the fault.
    Crashes,
    /// All live nodes consider each other alive again, at most 5 minutes after the last event.
    Agreement,
    /// Writes reach all live nodes, at least those after the fault.
    Writes,
    /// Nodes that no fault hits never lose a write of each other.
    Values,
    /// In the end, all live nodes have the same keys and values, and no key is lost.
    Content,
    /// Nodes that no fault hits never declare each other dead.
    NoFalsePositives,
    /// A metric of the run passes the user's threshold.
    Threshold(Threshold),
}

impl Invariant {
    /// The invariants that users expect from each protocol, and their names. The most important ones come first.
    pub const DEFAULTS: [(&str, Self); 7] = [
        ("messages", Self::Messages),
        ("crashes", Self::Crashes),
        ("agreement", Self::Agreement),
        ("writes", Self::Writes),
        ("values", Self::Values),
        ("content", Self::Content),
        ("false-positives", Self::NoFalsePositives),
    ];

    /// All usual invariants.
    pub fn defaults() -> Vec<Self> {
        Self::DEFAULTS.map(|(_, invariant)| invariant).into()
    }

    /// The value of `--invariants` or `--threshold` that names the invariant.
    pub fn name(&self) -> String {
        if let Self::Threshold(threshold) = self {
            return threshold.to_string();
        }
        let usual = Self::DEFAULTS.into_iter().find(|(_, usual)| discriminant(usual) == discriminant(self));
        usual.map_or(LIBRARY, |(name, _)| name).to_owned()
    }

    /// Whether this invariant applies to the protocol of a run. Nodes without a failure detector can be silent.
    pub fn applies(&self, run: &VariantResult) -> bool {
        match self {
            Self::Messages | Self::Crashes | Self::Agreement | Self::NoFalsePositives => {
                !run.lacks(Unreported::Deaths)
            }
            Self::Writes => !run.lacks(Unreported::Writes),
            Self::Values => run.convergence.disappeared.is_some(),
            Self::Content => run.content.diverged.is_some(),
            Self::Library | Self::Threshold(_) => true,
        }
    }

    /// Whether a run with these writes breaks the invariant.
    pub fn is_violated(&self, run: &VariantResult, written: RequiredWrites) -> bool {
        let members = &run.membership;
        self.applies(run)
            && match self {
                // A run with a result has not failed.
                Self::Library => false,
                Self::Messages => run.anomalies.iter().any(|anomaly| anomaly.kind == AnomalyKind::Silence),
                Self::NoFalsePositives => run.detection.false_positives_of_healthy_at_healthy > 0,
                Self::Values => run.convergence.disappeared_of_healthy > Some(0),
                Self::Writes => {
                    // Protocols without repair lose writes during a fault, so earlier parts of the run do not count.
                    let part_us = (run.measured_seconds * 1e6) as u64 / CONVERGENCE_PARTS;
                    let later = |from_us| from_us + part_us > written.first_at.as_micros() as u64;
                    let mut parts = run.convergence.over_time.iter();
                    // The scenario can have other writes, which a node may miss because it has just started.
                    let is_late = written.after_faults == Some(run.convergence.writes);
                    parts.any(|part| later(part.from_us) && part.reliability < 1.0)
                        || is_late && run.convergence.missed_by_new_nodes > Some(0)
                }
                Self::Content => run.content.is_damaged(),
                Self::Crashes => run.detection.undetected > 0,
                Self::Agreement => {
                    members.false_positive_pairs + members.unknown_pairs + members.stale_generation_pairs > 0
                }
                // A run without a fault has no recovery, for example.
                Self::Threshold(threshold) => threshold.is_met_by(run) == Some(false),
            }
    }

    /// The anomaly that shows how a run with these writes has broken the invariant. `None` for the content and for a
    /// threshold, which no single event breaks.
    pub(crate) fn anomaly<'a>(&self, run: &'a VariantResult, written: RequiredWrites) -> Option<&'a Anomaly> {
        let kinds: &[AnomalyKind] = match self {
            Self::Messages => &[AnomalyKind::Silence],
            Self::Crashes => &[AnomalyKind::UndetectedCrash],
            Self::Agreement => &[AnomalyKind::RestartUnknown, AnomalyKind::JoinUnknown, AnomalyKind::Split],
            Self::Writes => &[AnomalyKind::MissingWrite],
            Self::Values => &[AnomalyKind::LostWrite],
            // A result lists healthy nodes first.
            Self::NoFalsePositives => &[AnomalyKind::FalsePositive],
            Self::Library | Self::Content | Self::Threshold(_) => &[],
        };
        let from_us =
            if matches!(self, Self::Writes) { written.first_at.as_micros() as i64 } else { i64::MIN };
        run.anomalies.iter().find(|anomaly| kinds.contains(&anomaly.kind) && anomaly.at_us >= from_us)
    }

    /// The checks with which an attempt can break the invariant. A search uses the first ones that are enough.
    pub(crate) const fn checks(&self) -> [Checks; 3] {
        match self {
            Self::Writes => [Checks::WRITE_AFTER, Checks::WRITE_DURING, Checks::ALL],
            Self::Content => [Checks::NONE, Checks { crash: false, ..Checks::ALL }, Checks::ALL],
            Self::Crashes => [Checks::CRASH, Checks::CRASH, Checks::ALL],
            _ => [Checks::NONE, Checks::CRASH, Checks::ALL],
        }
    }

    /// Whether one of these checks is not about the invariant.
    pub(crate) fn has_unrelated_check(&self, checks: Checks) -> bool {
        match self {
            Self::Writes | Self::Content => checks.crash,
            Self::Crashes => checks != Checks::CRASH,
            _ => checks != Checks::NONE,
        }
    }

    /// The consequence of an attempt that breaks the invariant.
    pub(crate) fn describe_violation(&self, case: &TestCase) -> String {
        match self {
            Self::Library => "the library fails".to_owned(),
            Self::Messages => "all nodes fall silent for good".to_owned(),
            Self::NoFalsePositives => "healthy nodes declare a healthy node dead".to_owned(),
            Self::Values => "a write disappears from healthy nodes".to_owned(),
            Self::Writes if case.checks.write_after => "later writes miss some nodes".to_owned(),
            Self::Writes => "a write in that time never reaches some nodes".to_owned(),
            Self::Content => "live nodes end with different values, or lose keys".to_owned(),
            Self::Crashes => "other nodes overlook a later crash".to_owned(),
            Self::Agreement if case.age.is_some() => "live nodes lose each other for minutes".to_owned(),
            Self::Agreement => "live nodes lose each other for good".to_owned(),
            Self::Threshold(threshold) => format!("runs fail the threshold {threshold}"),
        }
    }
}

/// The fact that is true if the invariant holds.
impl fmt::Display for Invariant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Library => out.write_str("the library kept running"),
            Self::Messages => out.write_str("no cluster fell silent"),
            Self::NoFalsePositives => out.write_str("healthy nodes never declared each other dead"),
            Self::Writes => out.write_str("later writes reached all nodes"),
            Self::Values => out.write_str("no write disappeared"),
            Self::Content => out.write_str("all nodes ended with the same data"),
            Self::Crashes => out.write_str("all nodes noticed later crashes"),
            Self::Agreement => out.write_str("the cluster healed"),
            Self::Threshold(threshold) => write!(out, "{threshold} passed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_passes_a_threshold_on_a_metric_that_it_does_not_have() {
        let threshold = Threshold::parse("recovery <= 300s", false).expect("a threshold");
        assert!(
            !Invariant::Threshold(threshold)
                .is_violated(&VariantResult::default(), RequiredWrites::default())
        );
    }
}
