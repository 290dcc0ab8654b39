//! Linear, logarithmic and percentile axis scales.

use rumormill_results::Value;

/// Maps values to positions on an axis.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Scale {
    /// Linear between two values.
    Linear(f64, f64),
    /// Logarithmic between two values above 0.
    Log(f64, f64),
    /// HdrHistogram's percentile axis, on which 90%, 99% and 99.9% are evenly spaced. Holds the number of
    /// nines at the upper end, such as 4 for 99.99%.
    Nines(f64),
}

/// The max/min ratio at which a size axis becomes logarithmic.
const SIZE_LOG_SCALE_RATIO: f64 = 4.0;
/// The max/min ratio at which any other axis may become logarithmic.
pub(crate) const LOG_SCALE_RATIO: f64 = 30.0;
/// Padding at each end of a linear axis, as a fraction of its range.
const MARGIN_FRACTION: f64 = 0.04;

impl Scale {
    /// A linear scale from 0 to the largest value.
    pub(crate) fn up_to(largest: f64) -> Self {
        Self::Linear(0.0, if largest > 0.0 { largest * 1.05 } else { 1.0 })
    }

    /// Fits a padded scale to sorted `values`. A wide range gets a log scale if the values are sizes, or if
    /// that spaces them more evenly.
    pub(crate) fn through(values: &[f64], are_sizes: bool) -> Self {
        let value_min = values[0];
        let value_max = values[values.len() - 1];
        let smallest_gap = |transform: fn(f64) -> f64| {
            let gaps = values.windows(2).map(|pair| transform(pair[1]) - transform(pair[0]));
            gaps.fold(f64::INFINITY, f64::min) / (transform(value_max) - transform(value_min))
        };

        let ratio_min = if are_sizes { SIZE_LOG_SCALE_RATIO } else { LOG_SCALE_RATIO };
        if let Some(logarithmic) = Self::logarithmic(value_min, value_max, ratio_min)
            && (are_sizes || smallest_gap(f64::ln) > smallest_gap(|value| value))
        {
            return logarithmic;
        }

        let margin = (value_max - value_min) * MARGIN_FRACTION;
        Self::Linear(value_min - margin, value_max + margin)
    }

    /// A log scale for a wide range of values, and otherwise a linear scale from 0. Both leave room for labels.
    pub(crate) fn fitting(values: impl Iterator<Item = Value> + Clone) -> Self {
        let smallest = values.clone().map(|value| value.number).fold(f64::INFINITY, f64::min);
        let largest = 1.1 * values.map(|value| value.number).fold(0.0, f64::max);
        Self::logarithmic(0.8 * smallest, largest, LOG_SCALE_RATIO).unwrap_or_else(|| Self::up_to(largest))
    }

    /// Widens the scale to round ends.
    pub(crate) fn rounded(self) -> Self {
        match self {
            Self::Linear(low, high) if low < high => {
                let step = round_step((high - low) / 6.0);
                Self::Linear((low / step).floor() * step, (high / step).ceil() * step)
            }
            Self::Log(low, high) => Self::Log(round_step(low / 2.0), round_step(high)),
            _ => self,
        }
    }

    /// Extends the scale so that the last of its [`ticks`](Self::ticks) is at its upper end.
    pub(crate) fn ending_on_tick(self, target_count: usize) -> Self {
        match self {
            Self::Linear(low, high) if low < high => {
                let step = round_step((high - low) / target_count.max(1) as f64);
                Self::Linear(low, (high / step * 0.999).ceil() * step)
            }
            Self::Log(low, high) => Self::Log(low, 10.0_f64.powf(high.log10().ceil())),
            _ => self,
        }
    }

    /// What to append to the title of an axis.
    pub(crate) const fn note(self) -> &'static str {
        if matches!(self, Self::Log(..)) { " (log)" } else { "" }
    }

    /// A logarithmic scale if the values differ at least by the factor `log_scale_ratio`.
    fn logarithmic(smallest: f64, largest: f64, log_scale_ratio: f64) -> Option<Self> {
        (smallest > 0.0 && largest.is_finite() && largest / smallest >= log_scale_ratio)
            .then_some(Self::Log(smallest * 0.9, largest * 1.1))
    }

    /// Maps a value to its position, clamped to `0.0..=1.0`.
    pub(crate) fn position(self, value: f64) -> f64 {
        let position = match self {
            Self::Linear(low, high) => (value - low) / (high - low),
            Self::Log(low, high) => (value.max(f64::MIN_POSITIVE) / low).ln() / (high / low).ln(),
            Self::Nines(most) => -(1.0 - value).max(0.0).log10() / most,
        };
        if position.is_nan() { 0.0 } else { position.clamp(0.0, 1.0) }
    }

    /// The value at a position, the inverse of [`position`](Self::position).
    pub(crate) fn value(self, position: f64) -> f64 {
        match self {
            Self::Linear(low, high) => low + (high - low) * position,
            Self::Log(low, high) => low * (high / low).powf(position),
            Self::Nines(most) => 1.0 - 10.0_f64.powf(-position * most),
        }
    }

    /// Returns about `target_count` round tick values.
    pub(crate) fn ticks(self, target_count: usize) -> Vec<f64> {
        match self {
            Self::Linear(low, high) => linear_ticks(low, high, target_count),
            Self::Log(low, high) => log_ticks(low, high, target_count),
            Self::Nines(most) => {
                let nines = (1..=most as i32).map(|nines| 1.0 - 10.0_f64.powi(-nines));
                [0.0, 0.5].into_iter().chain(nines).collect()
            }
        }
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn round_step(rough: f64) -> f64 {
    let power = 10.0_f64.powf(rough.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0].map(|step| step * power).into_iter().find(|&step| step >= rough * 0.999);
    step.unwrap_or(power * 10.0)
}

fn linear_ticks(low: f64, high: f64, target_count: usize) -> Vec<f64> {
    let step = round_step((high - low) / target_count.max(1) as f64);
    if !step.is_normal() {
        return Vec::new();
    }

    let first = (low / step).ceil();
    let count = ((high / step + 1e-9).floor() - first).max(0.0) as usize;
    (0..=count).map(|position| (first + position as f64) * step).collect()
}

/// The products of these steps and all powers of 10, from `low` to `high`.
fn steps_of_decades(low: f64, high: f64, steps: &[f64]) -> Vec<f64> {
    let decades = low.log10().floor() as i32..=high.log10().ceil() as i32;
    let all = decades.flat_map(|power| steps.iter().map(move |step| step * 10.0_f64.powi(power)));
    all.filter(|tick| (low * 0.999..=high * 1.001).contains(tick)).collect()
}

fn log_ticks(low: f64, high: f64, target_count: usize) -> Vec<f64> {
    let all = [&[1.0, 2.0, 5.0][..], &[1.0, 3.0], &[1.0]].map(|steps| steps_of_decades(low, high, steps));
    let fits = all.iter().position(|ticks| ticks.len() <= target_count + 1).unwrap_or(all.len() - 1);
    let ticks = &all[fits];
    if ticks.len() > target_count + 1 {
        let every = ticks.len().div_ceil(target_count.max(1));
        return ticks.iter().rev().step_by(every).rev().copied().collect();
    }
    if ticks.len() < 2 { all[0].clone() } else { ticks.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_and_value_are_inverse() {
        for scale in [Scale::Linear(-3.0, 9.0), Scale::Log(0.002, 40.0), Scale::Nines(4.0)] {
            for position in [0.0, 0.25, 0.7, 1.0] {
                assert!(
                    (scale.position(scale.value(position)) - position).abs() < 1e-9,
                    "{scale:?} {position}"
                );
            }
        }
        assert!((Scale::Nines(4.0).position(0.99) - 0.5).abs() < 1e-9);
        assert_eq!([Scale::Nines(4.0).position(1.0), Scale::Log(1.0, 2.0).position(-1.0)], [1.0, 0.0]);
    }

    #[test]
    fn ticks_are_round_and_few() {
        let near = |ticks: Vec<f64>, expected: &[f64]| {
            assert_eq!(ticks.len(), expected.len(), "{ticks:?}");
            assert!(ticks.iter().zip(expected).all(|(a, b)| (a - b).abs() < 1e-9), "{ticks:?}");
        };
        near(Scale::Linear(0.0, 10.5).ticks(5), &[0.0, 5.0, 10.0]);
        near(Scale::Linear(-7.0, 31.0).ticks(8), &[-5.0, 0.0, 5.0, 10.0, 15.0, 20.0, 25.0, 30.0]);
        near(Scale::Log(0.009, 1.1).ticks(4), &[0.01, 0.03, 0.1, 0.3, 1.0]);
        near(Scale::Log(0.009, 1.1).ticks(2), &[0.01, 0.1, 1.0]);
        near(Scale::Log(0.9, 12.0).ticks(6), &[1.0, 2.0, 5.0, 10.0]);
        near(Scale::Nines(3.0).ticks(9), &[0.0, 0.5, 0.9, 0.99, 0.999]);
    }

    #[test]
    fn an_extended_scale_has_a_tick_beyond_its_values() {
        for high in [0.29, 5.4, 10.5, 130.0] {
            for count in 2..8 {
                for scale in [Scale::Linear(0.0, high), Scale::Log(0.002, high)] {
                    let ticks = scale.ending_on_tick(count).ticks(count);
                    assert!(ticks.last() >= Some(&high), "{scale:?}: {ticks:?}");
                }
            }
        }
    }
}
