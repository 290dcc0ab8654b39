//! Chooses the rate of the next step from the steps so far.
//!
//! Short steps raise the rate until one is broken. Steps of medium length then halve the gap, and a long step confirms the result. If it is
//! broken, long steps continue the search, because the shorter ones have been too optimistic.

use crate::result::LoadStep;

/// The search ends if the lowest broken rate is at most this factor above the highest kept one.
const PRECISION: f64 = 1.1;

/// The search gives up at this rate, in writes per second.
const RATE_MIN: f64 = 1.0;

/// The bounds for the factor between two rising steps. The smaller one needs two further steps to reach the precision.
const RISE_MIN: f64 = 1.4;
const RISE_MAX: f64 = 4.0;

/// The factor between two rising steps if no resource has a known use.
const RISE_USUAL: f64 = 2.0;

/// A rising step aims at this use of the busiest resource. A larger overload takes longer to simulate, and to recover from.
const AIMED_USE: f64 = 1.15;

/// A short step does not show whether a resource with this use or more holds out.
const DOUBTFUL_USE: f64 = 0.9;

/// The search ends if more than this share of a kept step's deliveries were skipped.
pub(crate) const SKIPPED_MAX: f64 = 0.5;

/// The next step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct NextStep {
    /// Writes per second.
    pub(crate) rate: f64,
    pub(crate) length: StepLength,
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

/// The range of a search, in writes per second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RateSearch {
    pub(crate) first_rate: f64,
    pub(crate) max_rate: f64,
}

impl RateSearch {
    /// The step after these ones. `None` if the search has ended.
    pub(crate) fn next(self, steps: &[LoadStep]) -> Option<NextStep> {
        if mostly_skipped(steps).is_some() {
            return None;
        }
        let broken = lowest_broken(steps).map(|step| step.offered_per_second);
        if let Some(confirmed) = highest_kept(steps, true) {
            return between(confirmed.offered_per_second, broken?).map(NextStep::long);
        }
        let failed_confirmations = steps.iter().filter(|step| step.long).count() as i32;
        if failed_confirmations > 0 {
            // The first two failures lower the rate by the precision, which needs no further step. Then the distance doubles.
            let factor = PRECISION.powi(1 << (failed_confirmations - 2).clamp(0, 8));
            return below(broken?, factor).map(NextStep::long);
        }
        match broken {
            Some(broken) => narrow(steps, broken),
            None => Some(self.rise(steps.last())),
        }
    }

    /// The step after the last one, while all are kept.
    fn rise(self, last: Option<&LoadStep>) -> NextStep {
        let rate = match last {
            None => self.first_rate,
            Some(last) if last.offered_per_second >= self.max_rate => return NextStep::long(self.max_rate),
            Some(last) => {
                let factor = busiest_use(last)
                    .map_or(RISE_USUAL, |share| (AIMED_USE / share).clamp(RISE_MIN, RISE_MAX));
                rounded(last.offered_per_second * factor).min(self.max_rate)
            }
        };
        NextStep { rate, length: StepLength::Short }
    }
}

/// The next step below the lowest broken rate, before any long step. `None` if no rate is kept.
fn narrow(steps: &[LoadStep], broken: f64) -> Option<NextStep> {
    let short_steps = steps.iter().take_while(|step| step.kept).count();
    let mut trusted = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let is_doubtful = index < short_steps && busiest_use(step).is_some_and(|share| share >= DOUBTFUL_USE);
        if step.kept && step.offered_per_second < broken && !is_doubtful {
            trusted.push(step.offered_per_second);
        }
    }
    match trusted.into_iter().reduce(f64::max) {
        Some(kept) => Some(between(kept, broken).map_or(NextStep::long(kept), NextStep::medium)),
        None => below(broken, RISE_MAX).map(NextStep::medium),
    }
}

impl NextStep {
    const fn medium(rate: f64) -> Self {
        Self { rate, length: StepLength::Medium }
    }

    pub(crate) const fn long(rate: f64) -> Self {
        Self { rate, length: StepLength::Long }
    }

    pub(crate) fn is_long(self) -> bool {
        self.length == StepLength::Long
    }
}

/// The broken step with the lowest rate.
pub(crate) fn lowest_broken(steps: &[LoadStep]) -> Option<&LoadStep> {
    let broken = steps.iter().filter(|step| !step.kept);
    broken.min_by(|left, right| left.offered_per_second.total_cmp(&right.offered_per_second))
}

/// The kept step with the highest rate below all broken ones. A step that mostly skipped its writes does not count.
pub(crate) fn highest_kept(steps: &[LoadStep], must_be_long: bool) -> Option<&LoadStep> {
    let broken = lowest_broken(steps).map_or(f64::INFINITY, |step| step.offered_per_second);
    steps
        .iter()
        .filter(|step| step.kept && step.offered_per_second < broken && step.skipped_share <= SKIPPED_MAX)
        .filter(|step| step.long || !must_be_long)
        .max_by(|left, right| left.offered_per_second.total_cmp(&right.offered_per_second))
}

/// The step that kept the limits only because most of its writes were skipped.
pub(crate) fn mostly_skipped(steps: &[LoadStep]) -> Option<&LoadStep> {
    steps.iter().find(|step| step.kept && step.skipped_share > SKIPPED_MAX)
}

/// The use of the busiest link or CPU in a step, from 0 to 1. `None` if neither has a limit.
fn busiest_use(step: &LoadStep) -> Option<f64> {
    step.link_share.into_iter().chain(step.cpu_share).reduce(f64::max)
}

/// The rate in the middle of a kept and a broken one. `None` if they are close enough.
fn between(kept: f64, broken: f64) -> Option<f64> {
    let middle = rounded((kept * broken).sqrt());
    (broken / kept > PRECISION + 1e-9 && kept < middle && middle < broken).then_some(middle)
}

/// A rate that is at most `factor` below a broken one. `None` if that one is already the lowest rate.
fn below(broken: f64, factor: f64) -> Option<f64> {
    let rate = to_two_digits(broken / factor - 1e-9, f64::ceil);
    let rate = if rate < broken { rate } else { to_two_digits(broken / factor, f64::floor) };
    (broken > RATE_MIN).then_some(rate.max(RATE_MIN))
}

fn rounded(rate: f64) -> f64 {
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

    const SEARCH: RateSearch = RateSearch { first_rate: 10.0, max_rate: 100_000.0 };

    /// Searches a cluster that keeps short steps up to one rate, and long steps up to another.
    fn steps(search: RateSearch, short_limit: f64, long_limit: f64) -> Vec<LoadStep> {
        let mut steps = Vec::new();
        while let Some(trial) = search.next(&steps) {
            let rate = trial.rate;
            let is_long = trial.is_long();
            let kept = rate <= if is_long { long_limit } else { short_limit };
            steps.push(LoadStep {
                offered_per_second: rate,
                kept,
                long: is_long,
                link_share: Some((rate / short_limit).min(1.0)),
                ..LoadStep::default()
            });
            assert!(steps.len() < 40, "the search ends: {steps:?}");
        }
        steps
    }

    fn answer(steps: &[LoadStep]) -> Option<f64> {
        highest_kept(steps, true).map(|step| step.offered_per_second)
    }

    #[test]
    fn the_answer_is_within_a_tenth_below_the_limit_of_long_steps() {
        for limit in (0..200).map(|power| 1.05f64.powi(power)) {
            for optimism in [1.0, 1.2, 3.0, 50.0] {
                let found = answer(&steps(SEARCH, limit * optimism, limit)).expect("a rate is kept");
                assert!(
                    found <= limit && found * PRECISION + 1e-9 >= limit,
                    "{found} for {limit}, {optimism}"
                );
            }
        }
    }

    #[test]
    fn an_honest_cluster_needs_one_long_step() {
        assert_eq!(steps(SEARCH, 777.0, 777.0).iter().filter(|step| step.long).count(), 1);
    }

    #[test]
    fn the_search_stays_in_its_range() {
        let all_kept = steps(RateSearch { max_rate: 123.0, ..SEARCH }, 1e9, 1e9);
        assert_eq!(answer(&all_kept), Some(123.0));
        let all_broken = steps(SEARCH, 0.0, 0.0);
        assert_eq!(answer(&all_broken), None);
        assert_eq!(lowest_broken(&all_broken).map(|step| step.offered_per_second), Some(RATE_MIN));
    }
}
