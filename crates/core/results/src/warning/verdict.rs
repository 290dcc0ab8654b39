//! Whether a run's measurements can be trusted.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::{Problem, Severity, metric::Basis};

/// Whether a run's metrics can be trusted and, if not, why. A result that is not valid can't pass a threshold
/// or serve as a baseline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Verdict {
    /// Whether the metrics can be trusted.
    #[serde(rename = "verdict")]
    pub status: VerdictStatus,
    /// The problems of the run, starting with those that invalidate it.
    pub warnings: Vec<Diagnostic>,
    /// Whether the run ended before everything was measured. Absent if it finished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfinished: bool,
    /// Set if the status is `saturated` but only latencies are affected, so bandwidth remains valid.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub latency_only: bool,
    /// The most that scheduling may have added to end-to-end latency, unless the run has worse problems.
    /// It marks only latencies between 20 ms and four times this delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_delay_us: Option<u64>,
}

/// The serialized form of a reason or warning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Diagnostic {
    /// A machine-readable code, such as `cpu-overload`. See verdicts.md for the list, which later versions
    /// may extend.
    pub code: String,
    /// A human-readable description of the problem and how to fix it.
    pub text: String,
    /// Whether this is a reason why the run is not valid.
    #[serde(default)]
    pub invalidates: bool,
}

impl Diagnostic {
    /// A warning must never hide a reason with the same code.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.code == other.code && self.invalidates == other.invalidates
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
    /// The metrics describe the protocol, but only until the user interrupted the run.
    Stopped,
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

    /// Whether some of the metrics are wrong.
    pub fn is_distorted(self) -> bool {
        self > Self::Stopped
    }
}

impl FromIterator<Problem> for Verdict {
    fn from_iter<P: IntoIterator<Item = Problem>>(problems: P) -> Self {
        let mut verdict = Self::default();
        verdict.extend(problems);
        verdict
    }
}

impl Extend<Problem> for Verdict {
    fn extend<P: IntoIterator<Item = Problem>>(&mut self, problems: P) {
        problems.into_iter().for_each(|problem| self.add(problem));
    }
}

impl Verdict {
    /// Adds a problem. The verdict is as bad as the worst one.
    pub fn add(&mut self, problem: Problem) {
        let Problem { severity, code, text, ends_run, delay_us } = problem;
        self.worsen(severity.status(), severity == Severity::Delayed, delay_us);
        self.unfinished |= ends_run;

        let invalidates = severity.status().is_distorted();
        let position = if invalidates { self.reasons().count() } else { self.warnings.len() };
        self.warnings.insert(position, Diagnostic { code: code.to_owned(), text, invalidates });
    }

    /// Merges in the verdict of another phase or run, skipping problems that are already present.
    pub fn merge(&mut self, mut later: Self) {
        self.worsen(later.status, later.latency_only, later.machine_delay_us);
        self.unfinished |= later.unfinished;

        later.warnings.retain(|new| !self.warnings.iter().any(|known| known.is_like(new)));
        self.warnings.append(&mut later.warnings);
        self.warnings.sort_by_key(|warning| !warning.invalidates);
    }

    /// Whether some problem has this code.
    pub fn has(&self, code: &str) -> bool {
        self.warnings.iter().any(|warning| warning.code == code)
    }

    /// The number of problems that no other one explains.
    pub fn count_causes(&self) -> usize {
        let mut runs = [self.warnings.clone()];
        super::causes::keep_root_causes(&mut runs);
        runs[0].len()
    }

    /// The problems that make the run invalid.
    pub fn reasons(&self) -> impl Iterator<Item = &Diagnostic> {
        self.warnings.iter().filter(|warning| warning.invalidates)
    }

    /// Whether metrics with this basis can be trusted.
    pub(crate) const fn trusts(&self, basis: Basis) -> bool {
        match (self.status, basis) {
            (VerdictStatus::Valid | VerdictStatus::Stopped, _) | (VerdictStatus::Saturated, Basis::Facts) => {
                true
            }
            (VerdictStatus::Saturated, Basis::Bytes) => self.latency_only,
            (VerdictStatus::Saturated, Basis::Times) | (VerdictStatus::Invalid, _) => false,
        }
    }

    fn worsen(&mut self, status: VerdictStatus, latency_only: bool, delay_us: Option<u64>) {
        // A reason without a delay affects all latencies, so it overrides any delay.
        let affects_all = status.is_distorted() && delay_us.is_none()
            || self.status.is_distorted() && self.machine_delay_us.is_none();
        self.machine_delay_us = if affects_all { None } else { self.machine_delay_us.max(delay_us) };

        if status.is_distorted() {
            self.latency_only = latency_only && self.trusts(Basis::Bytes);
        }
        self.status = self.status.max(status);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drops(severity: Severity) -> Problem {
        Problem::new(severity, "kernel-drops", "Packets were dropped.")
    }

    #[test]
    fn a_verdict_is_as_bad_as_its_worst_problem() {
        let status = |problems: Vec<Problem>| Verdict::from_iter(problems).status;
        let saturated = || drops(Severity::Saturated);
        assert_eq!(status(vec![drops(Severity::Warning)]), VerdictStatus::Valid);
        assert_eq!(status(vec![saturated(), drops(Severity::Warning)]), VerdictStatus::Saturated);
        assert_eq!(status(vec![Problem::interrupted(), drops(Severity::Warning)]), VerdictStatus::Stopped);
        assert_eq!(status(vec![Problem::interrupted(), saturated()]), VerdictStatus::Saturated);
        assert_eq!(status(vec![Problem::run_failed(), saturated()]), VerdictStatus::Invalid);
    }

    #[test]
    fn bandwidth_stays_valid_until_a_reason_affects_it() {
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
        assert_eq!(trusted(&[&Problem::interrupted()]), [true, true, true]);
        assert_eq!(trusted(&[&Problem::interrupted(), &delayed]), [true, false, true]);
        assert_eq!(trusted(&[&Problem::run_failed(), &delayed]), [false, false, false]);
    }

    #[test]
    fn a_warning_never_hides_a_reason_with_the_same_code() {
        let warning = drops(Severity::Warning);
        let reason = drops(Severity::Invalid);

        let mut verdict = Verdict::from_iter([warning.clone()]);
        verdict.merge(Verdict::from_iter([
            reason.clone(),
            Problem { text: "Again.".to_owned(), ..warning.clone() },
        ]));
        assert_eq!(verdict, Verdict::from_iter([warning, reason]));
    }

    #[test]
    fn an_interrupted_run_is_unfinished_after_it_was_read_back() {
        let interrupted = Verdict::from_iter([drops(Severity::Invalid), Problem::interrupted()]);
        let json = serde_json::to_string(&interrupted).expect("serialization cannot fail");
        assert!(serde_json::from_str::<Verdict>(&json).expect("serialized output should parse").unfinished);
        assert!(!Verdict::from_iter([drops(Severity::Invalid)]).unfinished);
    }
}
