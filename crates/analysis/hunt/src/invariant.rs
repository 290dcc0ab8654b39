//! The invariants that a search checks, and how violations are detected and described.
//!
//! "The library" is a third-party gossip implementation under test, which runs in a child process.

use std::mem::discriminant;

use rumormill_results::{Anomaly, AnomalyKind, Run, Threshold, metric};

use crate::{
    RequiredWrites,
    case::{HealthChecks, TestCase},
};

/// The number of time buckets in `convergence.over_time`.
const CONVERGENCE_BUCKETS: u64 = 50;

/// A property that a cluster should maintain even when a few of its nodes are faulty.
#[derive(Clone, Debug, derive_more::Display)]
pub enum Invariant {
    /// The library under test neither crashes nor hangs. Always checked for external libraries.
    #[display("the library kept running")]
    Library,
    /// The cluster never falls permanently silent.
    #[display("no cluster fell silent")]
    Messages,
    /// All live nodes detect a crash that follows the fault.
    #[display("all nodes detected later crashes")]
    Crashes,
    /// All live nodes consider each other alive again within the cool-down, typically five minutes.
    #[display("the cluster healed")]
    Agreement,
    /// Writes reach all live nodes, at least those after the fault.
    #[display("later writes reached all nodes")]
    Writes,
    /// Healthy nodes never lose each other's writes.
    #[display("no write disappeared")]
    Values,
    /// In the end, all live nodes have the same keys and values, and no key is lost.
    #[display("all nodes ended with the same data")]
    Consistency,
    /// Healthy nodes never declare each other dead.
    #[display("healthy nodes never declared each other dead")]
    NoFalsePositives,
    /// A metric of the run passes the user's threshold.
    #[display("{_0} passed")]
    Threshold(Threshold),
}

impl Invariant {
    /// The default invariants and their names, most important first.
    pub const DEFAULTS: [(&str, Self); 7] = [
        ("messages", Self::Messages),
        ("crashes", Self::Crashes),
        ("agreement", Self::Agreement),
        ("writes", Self::Writes),
        ("values", Self::Values),
        ("consistency", Self::Consistency),
        ("false-positives", Self::NoFalsePositives),
    ];

    /// Returns [`Self::DEFAULTS`] without the names.
    pub fn defaults() -> Vec<Self> {
        Self::DEFAULTS.map(|(_, invariant)| invariant).into()
    }

    /// The value of `--invariants` or `--threshold` that names the invariant.
    pub fn name(&self) -> String {
        if let Self::Threshold(threshold) = self {
            return threshold.to_string();
        }
        let default =
            Self::DEFAULTS.into_iter().find(|(_, default)| discriminant(default) == discriminant(self));
        default.map_or("library", |(name, _)| name).to_owned()
    }

    /// Whether the invariant applies to the run's protocol. For example, nodes without a failure detector are
    /// allowed to be silent.
    pub fn applies(&self, run: &Run) -> bool {
        match self {
            Self::Messages | Self::Crashes | Self::Agreement | Self::NoFalsePositives => {
                run.reports_failures()
            }
            Self::Writes => run.reports_writes(),
            Self::Values => run.metrics.has(metric::DISAPPEARED),
            Self::Consistency => run.metrics.has(metric::DIVERGED),
            Self::Library | Self::Threshold(_) => true,
        }
    }

    /// Whether a run violates the invariant.
    pub fn is_violated(&self, run: &Run, required_writes: RequiredWrites) -> bool {
        let members = &run.details.membership;
        self.applies(run)
            && match self {
                // The run produced a result, so the library under test didn't crash or hang.
                Self::Library => false,
                Self::Messages => {
                    run.details.anomalies.iter().any(|anomaly| anomaly.kind == AnomalyKind::Silence)
                }
                Self::NoFalsePositives => run.metrics.count(metric::FALSE_POSITIVES_BOTH_HEALTHY) > 0,
                Self::Values => run.details.disappeared_between_healthy > 0,
                Self::Writes => {
                    // Protocols without repair lose writes during a fault, so ignore earlier buckets.
                    let bucket_us = (run.conditions.measured_seconds * 1e6) as u64 / CONVERGENCE_BUCKETS;
                    let later = |from_us| from_us + bucket_us > required_writes.first_at.as_micros() as u64;
                    let mut buckets = run.recording.windows.iter();

                    // The scenario can have other writes, which a node may miss because it has just started.
                    let is_late = required_writes.after_faults == Some(run.metrics.count(metric::WRITES));
                    buckets.any(|bucket| later(bucket.from_us) && bucket.undelivered_writes > 0)
                        || is_late && run.metrics.count(metric::UNDELIVERED_NEW) > 0
                }
                Self::Consistency => {
                    run.metrics.count(metric::DIVERGED) + run.metrics.count(metric::LOST_KEYS) > 0
                }
                Self::Crashes => run.metrics.count(metric::UNDETECTED) > 0,
                Self::Agreement => {
                    members.false_positive_entries
                        + members.unknown_entries
                        + members.stale_generation_entries
                        > 0
                }
                // A missing metric is not a violation: a fault-free run has no recovery time, for example.
                Self::Threshold(threshold) => threshold.is_met_by(run) == Some(false),
            }
    }

    /// The anomaly that demonstrates a violation. `None` for invariants that no single event violates, such
    /// as consistency and thresholds.
    pub(crate) fn anomaly<'a>(&self, run: &'a Run, required_writes: RequiredWrites) -> Option<&'a Anomaly> {
        let kinds: &[AnomalyKind] = match self {
            Self::Messages => &[AnomalyKind::Silence],
            Self::Crashes => &[AnomalyKind::UndetectedCrash],
            Self::Agreement => &[AnomalyKind::RestartUnknown, AnomalyKind::JoinUnknown, AnomalyKind::Split],
            Self::Writes => &[AnomalyKind::MissingWrite],
            Self::Values => &[AnomalyKind::LostWrite],
            // A result lists healthy nodes first.
            Self::NoFalsePositives => &[AnomalyKind::FalsePositive],
            Self::Library | Self::Consistency | Self::Threshold(_) => &[],
        };

        let from_us =
            if matches!(self, Self::Writes) { required_writes.first_at.as_micros() as i64 } else { i64::MIN };
        run.details.anomalies.iter().find(|anomaly| kinds.contains(&anomaly.kind) && anomaly.at_us >= from_us)
    }

    /// The sets of checks that can expose a violation, simplest first. The search uses the first that works.
    pub(crate) const fn checks(&self) -> [HealthChecks; 3] {
        match self {
            Self::Writes => [HealthChecks::WRITE_AFTER, HealthChecks::WRITE_DURING, HealthChecks::ALL],
            Self::Consistency => {
                [HealthChecks::NONE, HealthChecks { crash: false, ..HealthChecks::ALL }, HealthChecks::ALL]
            }
            Self::Crashes => [HealthChecks::CRASH, HealthChecks::CRASH, HealthChecks::ALL],
            _ => [HealthChecks::NONE, HealthChecks::CRASH, HealthChecks::ALL],
        }
    }

    /// Whether `checks` includes an event that this invariant isn't about, and that is therefore part of the
    /// trigger.
    pub(crate) fn has_unrelated_check(&self, checks: HealthChecks) -> bool {
        match self {
            Self::Writes | Self::Consistency => checks.crash,
            Self::Crashes => checks != HealthChecks::CRASH,
            _ => checks != HealthChecks::NONE,
        }
    }

    /// Describes a violation as a clause, such as `the library fails`.
    pub(crate) fn describe_violation(&self, case: &TestCase) -> String {
        match self {
            Self::Library => "the library fails".to_owned(),
            Self::Messages => "all nodes permanently stop sending".to_owned(),
            Self::NoFalsePositives => "healthy nodes declare a healthy node dead".to_owned(),
            Self::Values => "a write disappears from healthy nodes".to_owned(),
            Self::Writes if case.checks.write_after => "later writes never reach some nodes".to_owned(),
            Self::Writes => "a write during the fault never reaches some nodes".to_owned(),
            Self::Consistency => "live nodes diverge or lose keys".to_owned(),
            Self::Crashes => "other nodes fail to detect a later crash".to_owned(),
            Self::Agreement if case.age.is_some() => "the cluster stays split for minutes".to_owned(),
            Self::Agreement => "the cluster stays split permanently".to_owned(),
            Self::Threshold(threshold) => format!("the threshold {threshold} fails"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_metric_does_not_violate_a_threshold() {
        let threshold = Threshold::parse("recovery <= 300s", false).expect("a threshold");
        assert!(!Invariant::Threshold(threshold).is_violated(&Run::default(), RequiredWrites::default()));
    }
}
