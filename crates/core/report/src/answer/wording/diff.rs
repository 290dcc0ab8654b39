//! Sentences about what `diff` found.

use itertools::Itertools;
use rumormill_results::{
    Check, Metric, Requirement, Summary, ThresholdResult, Undecided, Warning,
    text::{capitalize, list},
    units::pluralize,
};

use super::{phrases::subject, thresholds};
use crate::answer::{Answer, comparison, valid_rows};

/// Further metrics or rows are only counted.
const MAX_NAMES: usize = 4;

/// What `diff` found, which takes both results to work out.
#[derive(Clone, Debug, Default)]
pub struct DiffAnswer {
    /// The user's thresholds, followed by a failed entry for each built-in rule that was broken.
    pub results: Vec<ThresholdResult>,
    /// The names of the metrics and rows that have no verdict.
    pub omitted: Vec<(String, Undecided)>,
    /// Set if the comparison can't pass without one of those verdicts. It is the gravest of their reasons.
    pub undecided: Option<Undecided>,
    /// What keeps the results from being compared, if anything.
    pub obstacles: Vec<String>,
    /// The metrics that got worse, but passed their thresholds.
    pub tolerated: Vec<Metric>,
    /// Whether a metric got worse by more than the tolerance, but not significantly.
    pub is_noisy: bool,
}

impl DiffAnswer {
    /// Whether a check is known not to pass.
    pub fn has_failed(&self) -> bool {
        self.results.iter().any(ThresholdResult::has_failed)
    }

    /// Names what failed or else what passed, and then what wasn't compared. The checks name the rows of `new`.
    pub fn title(&self, new: &Summary) -> String {
        let mut sentences = self.failures(new);
        if !self.obstacles.is_empty() {
            sentences.push(format!("Not comparable: {}", list(&self.obstacles)));
            return sentences.join(". ");
        }

        let omitted = self.omitted.iter().sorted_by_key(|(_, reason)| reason).chunk_by(|(_, reason)| *reason);
        let omitted =
            omitted.into_iter().map(|(reason, names)| not_compared(names.map(|(name, _)| name), reason));
        let omitted = omitted.collect_vec();
        if sentences.is_empty() {
            if self.undecided.is_some() {
                return format!("Undecided: {}", omitted.join(". "));
            }
            sentences.push(self.success());
        }
        [sentences, omitted].concat().join(". ")
    }

    fn failures(&self, new: &Summary) -> Vec<String> {
        let mut defects = Vec::new();
        let mut errors = Vec::new();
        let mut regressions: Vec<(Metric, &ThresholdResult, &Check)> = Vec::new();
        let mut vanished = Vec::new();
        let mut missed = Vec::new();
        for result in &self.results {
            let Some(worst) = result.worst_failure(Check::has_failed) else { continue };
            match &result.threshold {
                Requirement::NoDefect(code) => defects.push(Warning::phrase(code) + &place(new, result)),
                Requirement::NoRegression(metric) => match new_errors(new, *metric, result) {
                    Some(phrase) => errors.push(phrase),
                    None => regressions.push((*metric, result, worst)),
                },
                Requirement::Measured(metric) => vanished.push(metric.name() + &place(new, result)),
                Requirement::EveryRow => {
                    let noun = if result.checks.len() == 1 { "row" } else { "rows" };
                    let names = result.checks.iter().map(|check| check.row.clone()).collect();
                    vanished.push(format!("the {noun} {}", short_list(names)));
                }
                Requirement::Threshold(_) | Requirement::Described(_) => {
                    missed.push(thresholds::failure(new, result, worst));
                }
            }
        }

        // The statistics of one distribution tell the same story, so only the first is named.
        let regressions = regressions.into_iter().unique_by(|(metric, ..)| metric.base());
        let regressions = regressions.enumerate().map(|(index, (metric, result, worst))| {
            let verb = if index == 0 { " regressed" } else { "" };
            let worst_of = if result.checks.len() > 1 { " at worst" } else { "" };
            format!("{}{verb} {}{worst_of}{}", metric.noun(), thresholds::extent(worst), place(new, result))
        });

        let mut sentences = Vec::new();
        for (start, phrases) in [
            ("Only the new version fails the scenario: ", defects),
            ("Unlike the baseline, the new version has ", errors),
            ("", regressions.collect()),
            ("", Vec::from_iter(missed.first().cloned())),
            ("Vanished from the new result: ", vanished),
        ] {
            if !phrases.is_empty() {
                sentences.push(capitalize(&format!("{start}{}", list(&phrases))));
            }
        }
        sentences.extend(thresholds::further_failures(missed.len().saturating_sub(1)));
        sentences
    }

    fn success(&self) -> String {
        let tolerated = self.tolerated.iter().unique_by(|metric| metric.base()).map(|metric| metric.noun());
        match tolerated.collect_vec() {
            nouns if !nouns.is_empty() => {
                capitalize(&short_list(nouns)) + " got worse, but all thresholds passed"
            }
            _ if self.is_noisy => "No significant regression, but noise could be hiding one".to_owned(),
            _ => "No regression".to_owned(),
        }
    }
}

/// The title that `compare` gives these rows, without the troubles, which follow any conclusion. `point` names the
/// values of any other swept keys.
pub fn contrast(summary: &Summary, point: &str) -> String {
    let mut rows = valid_rows(summary);
    rows.retain(|row| row.is_healthy());
    // A ratio of two variants would say nothing about a swept key.
    let ratio = if summary.is_sweep() { None } else { comparison::ratio(summary, &rows) };
    let finding = ratio.or_else(|| comparison::find(summary, &rows, &[]));
    let title = Answer { troubles: Vec::new(), ..Answer::with_finding(summary, finding) }.title();
    if point.is_empty() { title } else { format!("With {point}: {title}") }
}

/// The total of an error count, as in `270 undelivered writes in 3 runs`. `None` unless the checks name whole rows that had
/// no such errors before.
fn new_errors(new: &Summary, metric: Metric, result: &ThresholdResult) -> Option<String> {
    let mut rows = Vec::new();
    for check in &result.checks {
        rows.push(new.rows.iter().find(|row| check.is_from_zero && row.name() == check.row)?);
    }
    let errors = metric.counted(rows.iter().map(|row| row.metrics.count(metric)).sum());
    let runs = match rows[..] {
        [row] if row.samples.runs > 1 => format!(" in {} runs", row.samples.runs),
        _ => String::new(),
    };
    metric.is_error_count().then(|| format!("{errors}{runs}{}", place(new, result)))
}

/// Says in which rows a built-in rule was broken, unless the result has only one.
fn place(new: &Summary, result: &ThresholdResult) -> String {
    match &result.checks[..] {
        _ if new.reported_rows().len() <= 1 => String::new(),
        [only] => {
            let row = new.rows.iter().find(|row| row.name() == only.row);
            format!(" for {}", row.map_or_else(|| only.row.clone(), |row| subject(new, row)))
        }
        checks => format!(" in {}", pluralize(checks.len() as u64, "row", "rows")),
    }
}

fn not_compared<'a>(names: impl Iterator<Item = &'a String>, reason: Undecided) -> String {
    let names = names.unique().cloned().collect_vec();
    let [verb, pronoun] = if names.len() == 1 { ["wasn't", "it"] } else { ["weren't", "them"] };
    let cause = match reason {
        Undecided::NotInBaseline => format!("the baseline lacks {pronoun}"),
        Undecided::Redefined => format!("the baseline has an earlier definition of {pronoun}"),
        Undecided::LowerBound => reason.to_string(),
        Undecided::Marked => "values marked with ! depend on the machine".to_owned(),
        Undecided::TooFewRuns => "there are too few runs to tell a change from noise".to_owned(),
    };
    format!("{} {verb} compared, because {cause}", short_list(names))
}

fn short_list(mut phrases: Vec<String>) -> String {
    if phrases.len() > MAX_NAMES {
        let others = phrases.split_off(MAX_NAMES - 1);
        phrases.push(format!("{} more", others.len()));
    }
    list(&phrases)
}
