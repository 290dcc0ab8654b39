use derive_more::Display;

use serde::{Deserialize, Serialize};

use crate::{Problem, Severity};

/// Whether metrics can be trusted, and why not. A result that is not valid passes no check and cannot be a
/// baseline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Verdict {
    /// The status.
    pub status: VerdictStatus,
    /// The reasons if the status is not valid. Empty otherwise.
    pub reasons: Vec<Diagnostic>,
    /// Problems that the reader of the metrics should know, but that do not make them invalid.
    pub warnings: Vec<Diagnostic>,
    /// Whether the run ended before everything was measured. Missing if it finished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfinished: bool,
    /// Whether the status is `saturated`, but the reasons affect only times. The bytes are then valid. Missing otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub latency_only: bool,
    /// The time that the machine can have added to the way of a message through the cluster, if this is the only
    /// reason. It spoils only times between 20 ms and four times this delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_delay_us: Option<u64>,
}

/// A reason or a warning, as a result keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Diagnostic {
    /// The name of the problem for scripts, such as `cpu-overload`. verdicts.md lists all codes. Later versions may add some.
    pub code: String,
    /// The problem and its remedy, for people.
    pub text: String,
}

impl Diagnostic {
    /// Whether both report the same problem, possibly with different figures.
    pub fn is_same_problem(&self, other: &Self) -> bool {
        Problem::is_same((&self.code, &self.text), (&other.code, &other.text))
    }
}

/// How far metrics can be trusted, from good to bad.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Display, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[display(rename_all = "lowercase")]
#[serde(rename_all = "snake_case")]
pub enum VerdictStatus {
    /// The metrics describe the protocol.
    #[default]
    Valid,
    /// The machine was overloaded, so the metrics describe the machine.
    Saturated,
    /// Data is missing, so the metrics have no meaning.
    Invalid,
}

impl VerdictStatus {
    /// Whether the metrics may be compared with those of other runs.
    pub fn is_valid(self) -> bool {
        self == Self::Valid
    }
}

/// The kind of measurement behind a metric. An overloaded machine does not affect all kinds alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// Counts of sent bytes and packets.
    Bytes,
    /// Times, and everything that depends on timeouts.
    Times,
    /// Facts about the scenario or the machine, such as the number of writes.
    Facts,
}

impl Basis {
    /// Whether metrics with this basis can be trusted. The arguments are those of a [`Verdict`].
    pub const fn is_valid(self, status: VerdictStatus, latency_only: bool) -> bool {
        match (status, self) {
            (VerdictStatus::Valid, _) | (VerdictStatus::Saturated, Self::Facts) => true,
            (VerdictStatus::Saturated, Self::Bytes) => latency_only,
            (VerdictStatus::Saturated, Self::Times) | (VerdictStatus::Invalid, _) => false,
        }
    }
}

impl FromIterator<Problem> for Verdict {
    fn from_iter<P: IntoIterator<Item = Problem>>(problems: P) -> Self {
        let mut verdict = Self::default();
        for problem in problems {
            verdict.add(problem);
        }
        verdict
    }
}

impl Verdict {
    /// Adds a problem. The verdict is as bad as the worst one.
    pub fn add(&mut self, problem: Problem) {
        let severity = problem.severity();
        let delay_us = match problem {
            Problem::DelayedTimes { delay_us, .. } => Some(delay_us),
            // The error of the clocks marks its times itself.
            Problem::ClockUncertainty { .. } => Some(0),
            _ => None,
        };
        self.worsen(severity.status(), severity == Severity::Delayed, delay_us);
        self.unfinished |= problem.is_unfinished();
        let diagnostics = if severity == Severity::Warning { &mut self.warnings } else { &mut self.reasons };
        diagnostics.push(Diagnostic { code: problem.code().to_owned(), text: problem.to_string() });
    }

    /// Adds the verdict on another phase or run. Each problem is named once.
    pub fn merge(&mut self, later: Self) {
        self.worsen(later.status, later.latency_only, later.machine_delay_us);
        self.unfinished |= later.unfinished;
        for (known, mut new) in [(&mut self.reasons, later.reasons), (&mut self.warnings, later.warnings)] {
            new.retain(|diagnostic| known.iter().all(|other| !other.is_same_problem(diagnostic)));
            known.append(&mut new);
        }
    }

    /// The reasons, followed by the warnings.
    pub fn diagnostics(&self) -> impl Iterator<Item = &Diagnostic> {
        self.reasons.iter().chain(&self.warnings)
    }

    /// Whether metrics with this basis can be trusted.
    pub const fn trusts(&self, basis: Basis) -> bool {
        basis.is_valid(self.status, self.latency_only)
    }

    fn worsen(&mut self, status: VerdictStatus, latency_only: bool, delay_us: Option<u64>) {
        if !status.is_valid() {
            let earlier_us = if self.status.is_valid() { Some(0) } else { self.machine_delay_us };
            self.machine_delay_us = earlier_us.zip(delay_us).map(|(earlier, later)| earlier.max(later));
            self.latency_only = latency_only && self.trusts(Basis::Bytes);
            self.status = self.status.max(status);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drops(severity: Severity) -> Problem {
        Problem::KernelDrops { severity, dropped: 1, sent: 100, fitting_nodes: None }
    }

    #[test]
    fn a_verdict_is_as_bad_as_its_worst_problem() {
        let status = |problems: Vec<Problem>| Verdict::from_iter(problems).status;
        let saturated = || drops(Severity::Saturated);
        assert_eq!(status(vec![drops(Severity::Warning)]), VerdictStatus::Valid);
        assert_eq!(status(vec![saturated(), drops(Severity::Warning)]), VerdictStatus::Saturated);
        assert_eq!(status(vec![Problem::Interrupted, saturated()]), VerdictStatus::Invalid);
    }

    #[test]
    fn bytes_stay_valid_until_one_reason_affects_them() {
        let delayed = drops(Severity::Delayed);
        let lossy = drops(Severity::Saturated);
        let trusted = |problems: &[&Problem]| {
            let verdict: Verdict = problems.iter().copied().cloned().collect();
            [Basis::Bytes, Basis::Times, Basis::Facts].map(|basis| verdict.trusts(basis))
        };
        assert_eq!(trusted(&[]), [true, true, true]);
        assert_eq!(trusted(&[&delayed, &delayed]), [true, false, true]);
        assert_eq!(trusted(&[&delayed, &lossy]), [false, false, true]);
        assert_eq!(trusted(&[&lossy, &delayed]), [false, false, true]);
        assert_eq!(trusted(&[&Problem::Interrupted, &delayed]), [false, false, false]);
    }

    #[test]
    fn an_interrupted_run_is_unfinished_after_it_was_read_back() {
        let interrupted = Verdict::from_iter([Problem::NothingMeasured, Problem::Interrupted]);
        let json = serde_json::to_string(&interrupted).expect("a verdict is plain data");
        assert!(serde_json::from_str::<Verdict>(&json).expect("written above").unfinished);
        assert!(!Verdict::from_iter([Problem::NothingMeasured]).unfinished);
    }
}
