//! Chooses the rate of the next step from the steps so far.
//!
//! Short steps raise the rate until one is broken, and then halve the gap. A long step confirms the result. If it is broken, long steps
//! continue the search, because short steps have been too optimistic.

use rumormill_report::load_test::LoadStep;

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

/// The search ends if more than this share of a kept step's deliveries were skipped.
pub(crate) const SKIPPED_MAX: f64 = 0.5;

/// The next step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Trial {
    /// Writes per second.
    pub(crate) rate: f64,
    pub(crate) is_long: bool,
}

/// The range of a search, in writes per second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RateSearch {
    pub(crate) first_rate: f64,
    pub(crate) max_rate: f64,
}

impl RateSearch {
    /// The step after these ones. `None` if the search has ended.
    pub(crate) fn next(self, steps: &[LoadStep]) -> Option<Trial> {
        if mostly_skipped(steps).is_some() {
            return None;
        }
        let broken = lowest_broken(steps).map(|step| step.offered_per_second);
        if let Some(confirmed) = highest_kept(steps, true) {
            return between(confirmed.offered_per_second, broken?).map(Trial::long);
        }
        let failed_confirmations = steps.iter().filter(|step| step.long).count() as i32;
        if failed_confirmations > 0 {
            // The distance doubles after each failure.
            let factor = PRECISION.powi(1 << (failed_confirmations - 1).min(8));
            return below(broken?, factor).map(Trial::long);
        }
        let Some(kept) = highest_kept(steps, false) else {
            return broken.map_or(Some(self.first_rate), |broken| below(broken, RISE_MAX)).map(Trial::short);
        };
        let rate = kept.offered_per_second;
        let higher = match broken {
            Some(broken) => between(rate, broken),
            None => (rate < self.max_rate).then(|| rounded(rate * rise(kept)).min(self.max_rate)),
        };
        Some(higher.map_or(Trial::long(rate), Trial::short))
    }
}

impl Trial {
    const fn short(rate: f64) -> Self {
        Self { rate, is_long: false }
    }

    const fn long(rate: f64) -> Self {
        Self { rate, is_long: true }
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

/// The factor from a kept step to the next higher one.
fn rise(step: &LoadStep) -> f64 {
    let busiest = step.link_share.into_iter().chain(step.cpu_share).reduce(f64::max);
    busiest.map_or(RISE_USUAL, |share| (AIMED_USE / share).clamp(RISE_MIN, RISE_MAX))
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
        while let Some(Trial { rate, is_long }) = search.next(&steps) {
            let kept = rate <= if is_long { long_limit } else { short_limit };
            steps.push(LoadStep { offered_per_second: rate, kept, long: is_long, ..LoadStep::default() });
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
