//! The search for the maximum sustained write rate.
//!
//! Short steps ramp up the rate until one fails, and medium steps then bisect to find the breaking point. A
//! cluster running right at that point fails sooner or later, so a long step finally confirms a somewhat
//! lower rate.
//!
//! Capacity can vary during a run, for example with each rebuild of a broadcast tree. Bisection then ends on
//! a lucky pass, and failures just below it are too rare for a few steps to catch. In virtual time, the
//! search therefore first finds a rate that passes with several seeds, and applies the margin to that.

use itertools::Itertools;
use rumormill_results::LoadStep;

/// Bisection stops once the lowest failing rate is within this factor of the highest passing one.
const PRECISION: f64 = 1.1;

/// The reported rate as a fraction of the highest passing rate. Real machines need more headroom because
/// their speed drifts over minutes.
const SIMULATED_MARGIN: f64 = 0.9;
const REAL_MARGIN: f64 = 0.8;

/// The margin when the machine is CPU-bound. Batches shrink with the rate, so lowering it frees little CPU
/// time.
const CPU_BOUND_MARGIN: f64 = 0.6;

/// The number of seeds needed to confirm a rate in virtual time.
const SEEDS: usize = 3;

/// A failure is confirmed by a second one at up to this multiple of its rate.
const CONFIRMATION_FACTOR: f64 = 1.25;

/// The lowest supported rate, in writes per second. At this rate, a short step has only six writes.
pub(crate) const MIN_RATE: f64 = 0.05;

/// Bounds on the rate increase per ramp-up step. The minimum takes two bisections to reach [`PRECISION`].
const MIN_RAMP_FACTOR: f64 = 1.4;
const MAX_RAMP_FACTOR: f64 = 4.0;

/// The rate increase per ramp-up step when no utilization is known.
const RAMP_FACTOR_DEFAULT: f64 = 2.0;

/// The utilization of the busiest resource that the ramp-up aims for. A heavier overload takes longer to
/// simulate and to recover from.
const TARGET_UTILIZATION: f64 = 1.15;

/// At or above this utilization, a short step is too brief to show whether a rate is sustainable.
const MARGINAL_UTILIZATION: f64 = 0.9;

/// Absorbs floating-point errors when rates are rounded or compared.
const ROUNDING_TOLERANCE: f64 = 1e-9;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct NextStep {
    /// Writes per second.
    pub(crate) rate: f64,
    pub(crate) length: StepLength,
    /// The number of earlier steps with this rate and length, which selects the seed.
    pub(crate) repetition: u64,
}

/// The duration of a step depends on its purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StepLength {
    /// Ramps up the rate until the first failure.
    Short,
    /// Bisects between a passing and a failing rate.
    Medium,
    /// Confirms the sustained rate.
    Long,
}

impl NextStep {
    pub(crate) fn is_long(self) -> bool {
        self.length == StepLength::Long
    }
}

#[derive(Clone, Copy, Debug)]
struct FinishedStep {
    step: NextStep,
    has_passed: bool,
    /// The utilization of the busiest link or CPU, from 0 to 1. `None` if both are unlimited.
    peak_utilization: Option<f64>,
}

/// The state of a search. All rates are in writes per second.
#[derive(Clone, Debug)]
pub(crate) struct RateSearch {
    first_rate: f64,
    max_rate: f64,
    /// The search gives up if this rate fails, unless it started or has passed at less than ten times as much.
    floor: f64,
    is_simulated: bool,
    /// The reported rate as a fraction of the highest passing rate.
    margin: f64,
    tried: Vec<FinishedStep>,
}

impl RateSearch {
    pub(crate) const fn new(first_rate: f64, max_rate: f64, is_simulated: bool) -> Self {
        Self {
            first_rate,
            max_rate,
            floor: 1.0,
            is_simulated,
            margin: if is_simulated { SIMULATED_MARGIN } else { REAL_MARGIN },
            tried: Vec::new(),
        }
    }

    /// Starts at this rate if it is lower, because a higher one is known to fail.
    pub(crate) const fn start_at_most_at(&mut self, rate: f64) {
        self.first_rate = self.first_rate.min(rate);
    }

    /// Tries no higher rate than this one.
    pub(crate) const fn stop_at(&mut self, rate: f64) {
        self.max_rate = rate;
    }

    /// Keeps the search from giving up at this rate, because a lower one may well pass.
    pub(crate) fn continue_below(&mut self, rate: f64) {
        self.floor = self.floor.min(rounded(rate / MAX_RAMP_FACTOR)).max(MIN_RATE);
    }

    pub(crate) fn record(&mut self, step: NextStep, outcome: &LoadStep) {
        let peak_utilization =
            outcome.link_utilization.into_iter().chain(outcome.cpu_utilization).reduce(f64::max);
        if !self.is_simulated
            && !outcome.has_passed()
            && outcome.cpu_utilization.is_some_and(|fraction| fraction >= MARGINAL_UTILIZATION)
        {
            self.margin = CPU_BOUND_MARGIN;
        }
        self.tried.push(FinishedStep { step, has_passed: outcome.has_passed(), peak_utilization });
    }

    /// Chooses the next step, or returns `None` once the search is complete.
    pub(crate) fn next(&self) -> Option<NextStep> {
        let (rate, length) = match (self.tried.last(), self.lowest_failed()) {
            (None, _) => (self.first_rate, StepLength::Short),
            (Some(last), failed) if last.step.is_long() => (self.confirm(last, failed)?, StepLength::Long),
            (_, Some(failed)) => self.narrow(failed)?,
            (Some(last), None) if last.step.rate >= self.max_rate => (self.max_rate, StepLength::Long),
            (Some(last), None) => {
                let factor = last.peak_utilization.map_or(RAMP_FACTOR_DEFAULT, |fraction| {
                    (TARGET_UTILIZATION / fraction).clamp(MIN_RAMP_FACTOR, MAX_RAMP_FACTOR)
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

    /// The rate to report, once a long step has passed at it.
    pub(crate) fn sustained(&self) -> Option<f64> {
        self.candidate().filter(|rate| self.long_passes(*rate) > 0)
    }

    /// Brackets the breaking point between the highest pass below all failures and the lowest failure above
    /// all passes. Short passes are ignored because they can miss an overload.
    pub(crate) fn breaking_point(&self) -> Option<[f64; 2]> {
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

        // Two failing rates outweigh shorter steps that passed above them, perhaps because they had no
        // faults.
        let lowest = self.lowest_failed()?;
        let high = self.failed().filter(|rate| *rate > lowest).fold(high, f64::min);
        Some([self.highest_passed(is_thorough).unwrap_or(0.0), high])
    }

    /// The lower end of the [breaking point](Self::breaking_point), but at least `sustained`.
    pub(crate) fn highest_passing(&self, sustained: f64) -> f64 {
        self.breaking_point().map_or(sustained, |[low, _]| low.max(sustained))
    }

    /// The highest passing rate below all failures, whether confirmed or not.
    pub(crate) fn best_so_far(&self) -> Option<f64> {
        self.highest_passed(|_| true)
    }

    pub(crate) fn lowest_failed(&self) -> Option<f64> {
        self.failed().reduce(f64::min)
    }

    /// The highest rate that passed a long step with every seed.
    fn highest_confirmed(&self) -> Option<f64> {
        let seeds = if self.is_simulated { SEEDS } else { 1 };
        self.highest_passed(|tried| self.long_passes(tried.step.rate) >= seeds)
    }

    /// The confirmed rate, less the margin. Real-time steps already include the margin, and a search that
    /// reached its maximum rate without a failure needs none.
    fn candidate(&self) -> Option<f64> {
        let confirmed = self.highest_confirmed()?;
        let needs_margin = self.is_simulated && self.lowest_failed().is_some();
        Some(if needs_margin { rounded(confirmed * self.margin).max(MIN_RATE) } else { confirmed })
    }

    fn long_passes(&self, rate: f64) -> usize {
        self.at(rate).filter(|tried| tried.has_passed && tried.step.is_long()).count()
    }

    fn at(&self, rate: f64) -> impl DoubleEndedIterator<Item = &FinishedStep> {
        self.tried.iter().filter(move |tried| tried.step.rate == rate)
    }

    /// The rates of the failed steps. A failure is dismissed as noise if the latest step at that rate passed.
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

    /// Chooses the next bisection step, or the first long step once bisection is done. `None` if no rate
    /// passes.
    fn narrow(&self, failed: f64) -> Option<(f64, StepLength)> {
        let is_short = |tried: &FinishedStep| tried.step.length == StepLength::Short;
        // A short step near saturation may have ended before the overload showed, so it's no lower bound.
        let passed = self.highest_passed(|tried| {
            !(is_short(tried)
                && tried.peak_utilization.is_some_and(|fraction| fraction >= MARGINAL_UTILIZATION))
        });
        let closer = passed
            .map_or_else(|| self.below(failed, 1.0 / MAX_RAMP_FACTOR), |passed| between(passed, failed));

        // Once the bracket is narrow, check both ends before spending long steps on it. The lower end must pass
        // more than a short step, and the upper one must not be a fluke.
        let unproven = passed.filter(|passed| self.at(*passed).all(is_short));

        match closer.or(unproven) {
            Some(rate) => Some((rate, StepLength::Medium)),
            None if !self.is_failure_confirmed(failed) => Some((failed, StepLength::Medium)),
            // In virtual time, `candidate` applies the margin later, once every seed has passed.
            None if self.is_simulated => Some((passed?, StepLength::Long)),
            None => Some((rounded(passed? * self.margin), StepLength::Long)),
        }
    }

    /// Whether an independent step failed at about this rate. A simulation with the same seed isn't independent,
    /// because it builds the same unlucky tree again.
    fn is_failure_confirmed(&self, failed: f64) -> bool {
        let nearby = self.failed().filter(|rate| *rate <= CONFIRMATION_FACTOR * failed);
        if !self.is_simulated {
            return nearby.count() > 1;
        }

        let failures = nearby.flat_map(|rate| self.at(rate)).filter(|tried| !tried.has_passed);
        failures.map(|tried| (tried.step.length, tried.step.repetition)).unique().count() > 1
    }

    /// Backs off to `fraction` of the failed rate. Returns `None` once the search has reached its floor, or a tenth
    /// of the starting or lowest passing rate if that is less.
    fn below(&self, failed: f64, fraction: f64) -> Option<f64> {
        let passed = self.tried.iter().filter(|tried| tried.has_passed).map(|tried| tried.step.rate);
        let lowest = rounded(passed.fold(self.first_rate, f64::min) / 10.0).clamp(MIN_RATE, self.floor);
        (failed > lowest)
            .then(|| to_two_digits(failed * fraction + ROUNDING_TOLERANCE, f64::floor).max(lowest))
    }

    /// The rate of the next long step.
    fn confirm(&self, last: &FinishedStep, failed: Option<f64>) -> Option<f64> {
        let confirmed = self.highest_confirmed();
        if last.has_passed && confirmed.is_none_or(|confirmed| confirmed < last.step.rate) {
            // This rate hasn't passed with every seed yet. `repetition` selects the next one.
            return Some(last.step.rate);
        }

        let Some(confirmed) = confirmed else {
            // Back off by the margin for the first two failures, and then square the factor with each one.
            let failures =
                self.tried.iter().filter(|tried| tried.step.is_long() && !tried.has_passed).count();
            return self.below(failed?, self.margin.powi(1 << failures.saturating_sub(2).min(8)));
        };

        // The backoff may have overshot, so bisect upward again before measuring the rate to report.
        // Without a failure, the maximum rate is confirmed and we're done. Real-time steps already include the
        // margin, so their ceiling needs it too.
        let ceiling = if self.is_simulated { failed? } else { failed? * self.margin };
        between(confirmed, ceiling / PRECISION)
            .or_else(|| self.candidate().filter(|rate| self.long_passes(*rate) == 0))
    }
}

/// The geometric mean of a passing and a failing rate, or `None` if they are already close enough.
fn between(passed: f64, failed: f64) -> Option<f64> {
    let middle = rounded((passed * failed).sqrt());
    (failed / passed > PRECISION + ROUNDING_TOLERANCE && passed < middle && middle < failed).then_some(middle)
}

pub(crate) fn rounded(rate: f64) -> f64 {
    to_two_digits(rate, f64::round)
}

/// Rounds to two significant digits, so that rates are easy to read and type.
fn to_two_digits(rate: f64, round: fn(f64) -> f64) -> f64 {
    let exponent = rate.log10().floor() as i32 - 1;
    let unit = 10f64.powi(exponent.abs());
    if exponent >= 0 { round(rate / unit) * unit } else { round(rate * unit) / unit }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(has_passed: bool) -> Vec<String> {
        if has_passed { Vec::new() } else { vec!["overloaded".to_owned()] }
    }

    /// Runs a search against links that saturate at `capacity`. `passes` also receives the step's index.
    fn search(max_rate: f64, capacity: f64, passes: impl Fn(usize, NextStep) -> bool) -> RateSearch {
        let mut search = RateSearch::new(10.0, max_rate, true);
        while let Some(step) = search.next() {
            let link_utilization = Some((step.rate / capacity).min(1.0));
            search.record(
                step,
                &LoadStep {
                    problems: problems(passes(search.tried.len(), step)),
                    link_utilization,
                    ..LoadStep::default()
                },
            );
            assert!(search.tried.len() < 50, "the search ends: {search:?}");
        }
        search
    }

    #[test]
    fn the_sustained_rate_is_below_the_limit_and_the_breaking_point_brackets_it() {
        for limit in (0..200).map(|power| 1.05f64.powi(power)) {
            for optimism in [1.0, 1.2, 3.0, 50.0] {
                let found = search(1e7, limit * optimism, |_, step| {
                    step.rate <= limit * if step.is_long() { 1.0 } else { optimism }
                });

                let sustained = found.sustained().expect("a rate passes");
                assert!(sustained <= limit, "{sustained} for {limit}, {optimism}");
                assert!(1.4 * sustained > limit, "{sustained} for {limit}, {optimism}");

                let [low, high] = found.breaking_point().expect("a rate fails");
                assert!((sustained..=limit * optimism).contains(&low), "{low} for {limit}, {optimism}");
                assert!(limit < high, "{high} for {limit}, {optimism}");
            }
        }
    }

    #[test]
    fn three_seeds_confirm_the_rate_and_the_worst_one_decides() {
        let found =
            search(1e5, 800.0, |_, step| step.rate <= if step.repetition == 2 { 600.0 } else { 777.0 });
        assert!(found.sustained().is_some_and(|sustained| (450.0..=540.0).contains(&sustained)), "{found:?}");
    }

    #[test]
    fn a_lucky_bisection_does_not_use_up_the_margin() {
        for limit in (600..777).map(f64::from) {
            let found = search(1e5, 800.0, |_, step| step.rate <= if step.is_long() { limit } else { 777.0 });
            let sustained = found.sustained().expect("a rate passes");
            assert!(sustained <= rounded(limit * SIMULATED_MARGIN), "{sustained} for {limit}");
        }
    }

    #[test]
    fn a_sharp_limit_costs_one_long_step_in_real_time_and_four_in_virtual_time() {
        for (is_simulated, expected) in [(false, vec![64.0]), (true, vec![80.0, 80.0, 80.0, 72.0])] {
            let mut search = RateSearch::new(10.0, 1e5, is_simulated);
            let mut long_rates = Vec::new();
            while let Some(step) = search.next() {
                search
                    .record(step, &LoadStep { problems: problems(step.rate <= 80.0), ..LoadStep::default() });
                if step.is_long() {
                    long_rates.push(step.rate);
                }
            }

            assert_eq!(long_rates, expected);
            assert_eq!(search.sustained(), expected.last().copied());
        }
    }

    #[test]
    fn one_unlucky_step_does_not_end_the_search() {
        for unlucky in 0..15 {
            let found = search(1e5, 800.0, |number, step| step.rate <= 777.0 && number != unlucky);
            assert!(found.sustained().is_some_and(|sustained| sustained > 550.0), "{found:?}");
        }
    }

    #[test]
    fn the_search_stays_in_its_range() {
        let all_passed = search(123.0, 1e9, |_, _| true);
        assert_eq!((all_passed.sustained(), all_passed.breaking_point()), (Some(123.0), None));
        let all_failed = search(1e5, 1.0, |_, _| false);
        assert_eq!((all_failed.sustained(), all_failed.lowest_failed()), (None, Some(1.0)));
    }
}
