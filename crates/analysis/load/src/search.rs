//! Chooses the next step from the steps so far.
//!
//! Short steps raise the rate until one is broken. Steps of medium length then narrow the gap to the edge. Long steps
//! confirm a rate below the edge, because a cluster at its edge breaks sooner or later.

use crate::result::LoadStep;

/// The edge is found if the lowest broken rate is at most this factor above the highest kept one.
const PRECISION: f64 = 1.1;

/// The answer as a share of the highest kept rate. The speed of a real machine changes over minutes, so it needs more room.
const SIMULATED_MARGIN: f64 = 0.9;
const REAL_MARGIN: f64 = 0.8;

/// The same if the cores of the machine are the limit. Batches shrink with the rate, so a lower rate frees little CPU time.
const FULL_MACHINE_MARGIN: f64 = 0.6;

/// The number of seeds that confirm an answer in virtual time.
const SEEDS: usize = 3;

/// A second broken step confirms a broken rate if its rate is at most this factor higher.
const CONFIRMATION_FACTOR: f64 = 1.25;

/// The lowest rate of any test, in writes per second. A step has only six writes then.
pub(crate) const RATE_MIN: f64 = 0.05;

/// The bounds for the factor between two rising steps. The smaller one needs two further steps to reach the precision.
const RISE_MIN: f64 = 1.4;
const RISE_MAX: f64 = 4.0;

/// The factor between two rising steps if no resource has a known use.
const RISE_DEFAULT: f64 = 2.0;

/// A rising step aims at this use of the busiest resource. A larger overload takes longer to simulate, and to recover from.
const TARGET_UTILIZATION: f64 = 1.15;

/// A short step does not show whether a resource with this use or more holds out.
const MARGINAL_UTILIZATION: f64 = 0.9;

/// Absorbs floating-point errors when rates are rounded or compared.
const ROUNDING_TOLERANCE: f64 = 1e-9;

/// The next step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct NextStep {
    /// Writes per second.
    pub(crate) rate: f64,
    pub(crate) length: StepLength,
    /// The number of earlier steps with this rate and length. It chooses the seed.
    pub(crate) repetition: u64,
}

/// The duration of a step depends on its purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepLength {
    /// The rate rises, and no step is broken yet.
    Short,
    /// The step narrows the gap between a kept rate and a broken one.
    Medium,
    /// The step confirms an answer.
    Long,
}

impl NextStep {
    pub(crate) fn is_long(self) -> bool {
        self.length == StepLength::Long
    }
}

/// A finished step.
#[derive(Clone, Copy, Debug)]
struct FinishedStep {
    step: NextStep,
    has_passed: bool,
    /// The use of the busiest link or CPU, from 0 to 1. `None` if neither has a limit.
    busiest_use: Option<f64>,
}

/// The state of a search. All rates are in writes per second.
#[derive(Clone, Debug)]
pub(crate) struct RateSearch {
    first_rate: f64,
    max_rate: f64,
    is_simulated: bool,
    /// The answer as a share of the highest kept rate.
    margin: f64,
    tried: Vec<FinishedStep>,
}

impl RateSearch {
    pub(crate) const fn new(first_rate: f64, max_rate: f64, is_simulated: bool) -> Self {
        Self {
            first_rate,
            max_rate,
            is_simulated,
            margin: if is_simulated { SIMULATED_MARGIN } else { REAL_MARGIN },
            tried: Vec::new(),
        }
    }

    /// Adds the outcome of a step.
    pub(crate) fn record(&mut self, step: NextStep, outcome: &LoadStep) {
        let busiest_use =
            outcome.link_utilization.into_iter().chain(outcome.cpu_utilization).reduce(f64::max);
        if !self.is_simulated
            && !outcome.passed
            && outcome.cpu_utilization.is_some_and(|fraction| fraction >= MARGINAL_UTILIZATION)
        {
            self.margin = FULL_MACHINE_MARGIN;
        }
        self.tried.push(FinishedStep { step, has_passed: outcome.passed, busiest_use });
    }

    /// `None` if the search has ended.
    pub(crate) fn next(&self) -> Option<NextStep> {
        let (rate, length) = match (self.tried.last(), self.lowest_failed()) {
            (None, _) => (self.first_rate, StepLength::Short),
            (Some(last), failed) if last.step.is_long() => (self.confirm(last, failed)?, StepLength::Long),
            (_, Some(failed)) => self.narrow(failed)?,
            (Some(last), None) if last.step.rate >= self.max_rate => (self.max_rate, StepLength::Long),
            (Some(last), None) => {
                let factor = last.busiest_use.map_or(RISE_DEFAULT, |fraction| {
                    (TARGET_UTILIZATION / fraction).clamp(RISE_MIN, RISE_MAX)
                });
                (rounded(last.step.rate * factor).min(self.max_rate), StepLength::Short)
            }
        };
        Some(NextStep {
            rate,
            length,
            repetition: self.at(rate).filter(|tried| tried.step.length == length).count() as u64,
        })
    }

    /// The highest rate that all its long steps have kept.
    pub(crate) fn answer(&self) -> Option<f64> {
        let seeds = if self.is_simulated { SEEDS } else { 1 };
        self.highest_passed(|tried| {
            self.at(tried.step.rate).filter(|same| same.has_passed && same.step.is_long()).count() >= seeds
        })
    }

    /// The highest kept rate below all broken rates, and the lowest broken rate above all kept rates. Kept short
    /// steps do not count, because they can miss an overload.
    pub(crate) fn edge(&self) -> Option<[f64; 2]> {
        let is_thorough = |tried: &FinishedStep| tried.step.length != StepLength::Short;
        let passed = self
            .tried
            .iter()
            .filter(|tried| tried.has_passed && is_thorough(tried))
            .map(|tried| tried.step.rate)
            .fold(0.0, f64::max);
        let high = self
            .failed()
            .filter(|rate| *rate >= passed)
            .reduce(f64::min)
            .or_else(|| self.failed().reduce(f64::max))?;
        // Two broken rates outweigh shorter steps that were kept above them, for example without the faults.
        let lowest = self.lowest_failed()?;
        let high = self.failed().filter(|rate| *rate > lowest).fold(high, f64::min);
        Some([self.highest_passed(is_thorough).unwrap_or(0.0), high])
    }

    /// The highest rate of a kept step below all broken ones.
    pub(crate) fn best_so_far(&self) -> Option<f64> {
        self.highest_passed(|_| true)
    }

    pub(crate) fn lowest_failed(&self) -> Option<f64> {
        self.failed().reduce(f64::min)
    }

    fn at(&self, rate: f64) -> impl DoubleEndedIterator<Item = &FinishedStep> {
        self.tried.iter().filter(move |tried| tried.step.rate == rate)
    }

    /// The rates of the broken steps. A step was only unlucky if a later one has kept its rate.
    fn failed(&self) -> impl Iterator<Item = f64> {
        let rates = self.tried.iter().filter(|tried| !tried.has_passed).map(|tried| tried.step.rate);
        rates.filter(|rate| self.at(*rate).next_back().is_some_and(|last| !last.has_passed))
    }

    fn highest_passed(&self, counts: impl Fn(&FinishedStep) -> bool) -> Option<f64> {
        let failed = self.lowest_failed().unwrap_or(f64::INFINITY);
        self.tried
            .iter()
            .filter(|tried| tried.has_passed && tried.step.rate < failed && counts(tried))
            .map(|tried| tried.step.rate)
            .reduce(f64::max)
    }

    /// The next step below the lowest broken rate, before any long step. `None` if no rate is kept.
    fn narrow(&self, failed: f64) -> Option<(f64, StepLength)> {
        let is_short = |tried: &FinishedStep| tried.step.length == StepLength::Short;
        let passed = self.highest_passed(|tried| {
            !(is_short(tried) && tried.busiest_use.is_some_and(|fraction| fraction >= MARGINAL_UTILIZATION))
        });
        let closer =
            passed.map_or_else(|| self.below(failed, 1.0 / RISE_MAX), |passed| between(passed, failed));
        let has_witness = self.failed().filter(|rate| *rate <= CONFIRMATION_FACTOR * failed).count() > 1;
        let unproven = passed.filter(|passed| self.at(*passed).all(is_short));
        match closer.or(unproven) {
            Some(rate) => Some((rate, StepLength::Medium)),
            None if !has_witness => Some((failed, StepLength::Medium)),
            None => Some((rounded(passed? * self.margin), StepLength::Long)),
        }
    }

    /// A rate that is at most `fraction` times the broken rate. `None` if the search gives up: at 1 write/s, or at a
    /// tenth of the first or lowest kept rate if that is less.
    fn below(&self, failed: f64, fraction: f64) -> Option<f64> {
        let passed = self.tried.iter().filter(|tried| tried.has_passed).map(|tried| tried.step.rate);
        let lowest = rounded(passed.fold(self.first_rate, f64::min) / 10.0).clamp(RATE_MIN, 1.0);
        (failed > lowest)
            .then(|| to_two_digits(failed * fraction + ROUNDING_TOLERANCE, f64::floor).max(lowest))
    }

    /// The rate of the next long step.
    fn confirm(&self, last: &FinishedStep, failed: Option<f64>) -> Option<f64> {
        match self.answer() {
            answer if last.has_passed && answer != Some(last.step.rate) => Some(last.step.rate),
            // A fast descent can have gone too far.
            Some(answer) => between(answer, failed? * self.margin / PRECISION),
            None => {
                let failures =
                    self.tried.iter().filter(|tried| tried.step.is_long() && !tried.has_passed).count();
                self.below(failed?, self.margin.powi(1 << failures.saturating_sub(2).min(8)))
            }
        }
    }
}

/// The rate in the middle of a kept and a broken one. `None` if they are close enough.
fn between(passed: f64, failed: f64) -> Option<f64> {
    let middle = rounded((passed * failed).sqrt());
    (failed / passed > PRECISION + ROUNDING_TOLERANCE && passed < middle && middle < failed).then_some(middle)
}

pub(crate) fn rounded(rate: f64) -> f64 {
    to_two_digits(rate, f64::round)
}

/// Keeps two significant digits, so that people can read and type the rates.
fn to_two_digits(rate: f64, round: fn(f64) -> f64) -> f64 {
    let exponent = rate.log10().floor() as i32 - 1;
    let unit = 10f64.powi(exponent.abs());
    if exponent >= 0 { round(rate / unit) * unit } else { round(rate * unit) / unit }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a cluster whose links are full at `capacity`. `keeps` gets the number of each step too.
    fn search(max_rate: f64, capacity: f64, keeps: impl Fn(usize, NextStep) -> bool) -> RateSearch {
        let mut search = RateSearch::new(10.0, max_rate, true);
        while let Some(step) = search.next() {
            let link_utilization = Some((step.rate / capacity).min(1.0));
            search.record(
                step,
                &LoadStep {
                    passed: keeps(search.tried.len(), step),
                    link_utilization,
                    ..LoadStep::default()
                },
            );
            assert!(search.tried.len() < 50, "the search ends: {search:?}");
        }
        search
    }

    #[test]
    fn the_answer_lies_below_the_limit_of_long_steps_and_the_edge_contains_it() {
        for limit in (0..200).map(|power| 1.05f64.powi(power)) {
            for optimism in [1.0, 1.2, 3.0, 50.0] {
                let found = search(1e7, limit * optimism, |_, step| {
                    step.rate <= limit * if step.is_long() { 1.0 } else { optimism }
                });
                let answer = found.answer().expect("a rate is kept");
                assert!(answer <= limit && 1.4 * answer > limit, "{answer} for {limit}, {optimism}");
                let [low, high] = found.edge().expect("a rate is broken");
                assert!(
                    answer <= low && low <= limit * optimism && limit < high,
                    "{low} to {high} for {limit}"
                );
            }
        }
    }

    #[test]
    fn three_seeds_confirm_the_answer_and_the_worst_one_decides() {
        let found =
            search(1e5, 800.0, |_, step| step.rate <= if step.repetition == 2 { 600.0 } else { 777.0 });
        assert!(found.answer().is_some_and(|answer| (500.0..=600.0).contains(&answer)), "{found:?}");
    }

    #[test]
    fn one_unlucky_step_does_not_end_the_search() {
        for unlucky in 0..15 {
            let found = search(1e5, 800.0, |number, step| step.rate <= 777.0 && number != unlucky);
            assert!(found.answer().is_some_and(|answer| answer > 550.0), "{found:?}");
        }
    }

    #[test]
    fn the_search_stays_in_its_range() {
        let all_passed = search(123.0, 1e9, |_, _| true);
        assert_eq!((all_passed.answer(), all_passed.edge()), (Some(123.0), None));
        let all_failed = search(1e5, 1.0, |_, _| false);
        assert_eq!((all_failed.answer(), all_failed.lowest_failed()), (None, Some(1.0)));
    }
}
