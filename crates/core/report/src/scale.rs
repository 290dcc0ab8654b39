/// Maps values to positions on an axis.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Scale {
    /// Linear between two values.
    Linear(f64, f64),
    /// Logarithmic between two values above 0.
    Log(f64, f64),
    /// For shares below 1, as on HdrHistogram's percentile axis: 90 %, 99 %, 99.9 % and so on have equal
    /// distances. The value is the number of nines at the end of the axis, such as 4 for 99.99 %.
    Nines(f64),
}

/// An axis of sizes is logarithmic from this ratio of the largest to the smallest size on.
const SIZE_LOG_SCALE_RATIO: f64 = 4.0;
/// An axis of other values can be logarithmic from this ratio on.
const LOG_SCALE_RATIO: f64 = 8.0;
/// The room at each end of a linear axis through given values, as a share of their range.
const MARGIN_FRACTION: f64 = 0.04;

impl Scale {
    /// A linear scale from 0 to the largest value.
    pub(crate) fn up_to(largest: f64) -> Self {
        Self::Linear(0.0, if largest > 0.0 { largest * 1.05 } else { 1.0 })
    }

    /// A scale through these ascending values, with a margin at both ends.
    /// It is logarithmic if that separates the values better, or for sizes, which differ by factors.
    pub(crate) fn through(values: &[f64], are_sizes: bool) -> Self {
        let value_min = values[0];
        let value_max = values[values.len() - 1];
        let smallest_gap = |transform: fn(f64) -> f64| {
            let gaps = values.windows(2).map(|pair| transform(pair[1]) - transform(pair[0]));
            gaps.fold(f64::INFINITY, f64::min) / (transform(value_max) - transform(value_min))
        };
        let ratio_min = if are_sizes { SIZE_LOG_SCALE_RATIO } else { LOG_SCALE_RATIO };
        if let Some(logarithmic) = Self::by_factors(value_min, value_max, ratio_min)
            && (are_sizes || smallest_gap(f64::ln) > smallest_gap(|value| value))
        {
            return logarithmic;
        }
        let margin = (value_max - value_min) * MARGIN_FRACTION;
        Self::Linear(value_min - margin, value_max + margin)
    }

    /// The same scale, with a sixth more at the upper end.
    pub(crate) fn with_room_above(self) -> Self {
        const MORE: f64 = 7.0 / 6.0;
        match self {
            Self::Linear(low, _) => Self::Linear(low, self.value(MORE)),
            Self::Log(low, _) => Self::Log(low, self.value(MORE)),
            Self::Nines(most) => Self::Nines(most),
        }
    }

    /// A linear scale around values with a small range, so that their differences are visible. For a large
    /// range, it begins at 0.
    pub(crate) fn around(smallest: f64, largest: f64) -> Self {
        let change = largest - smallest;
        if change > largest / 2.0 {
            return Self::up_to(largest);
        }
        let room = if change > 0.0 { change * 0.25 } else { largest.abs().max(1.0) * 0.1 };
        Self::Linear((smallest - room).max(0.0), largest + room)
    }

    /// A logarithmic scale if the values differ at least by the factor `log_scale_ratio`. Otherwise a linear one
    /// from 0.
    pub fn fitting(smallest: f64, largest: f64, log_scale_ratio: f64) -> Self {
        Self::by_factors(smallest, largest, log_scale_ratio).unwrap_or_else(|| Self::up_to(largest))
    }

    /// A logarithmic scale if the values differ at least by the factor `log_scale_ratio`.
    pub(crate) fn by_factors(smallest: f64, largest: f64, log_scale_ratio: f64) -> Option<Self> {
        (smallest > 0.0 && largest.is_finite() && largest / smallest >= log_scale_ratio)
            .then_some(Self::Log(smallest * 0.9, largest * 1.1))
    }

    /// The position of a value, from 0 to 1. Values beyond the ends are drawn at the ends.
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

    /// Round values along the axis, approximately as many as requested.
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

fn linear_ticks(low: f64, high: f64, target_count: usize) -> Vec<f64> {
    let rough = (high - low) / target_count.max(1) as f64;
    let power = 10.0_f64.powf(rough.log10().floor());
    let step = [1.0, 2.0, 5.0, 10.0].map(|step| step * power).into_iter().find(|&step| step >= rough * 0.999);
    let step = step.unwrap_or(power * 10.0);
    if !step.is_normal() {
        return Vec::new();
    }
    let first = (low / step).ceil();
    let count = ((high / step).floor() - first).max(0.0) as usize;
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
        return ticks.iter().step_by(every).copied().collect();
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
            assert!(
                ticks.len() == expected.len()
                    && ticks.iter().zip(expected).all(|(a, b)| (a - b).abs() < 1e-9),
                "{ticks:?}"
            );
        };
        near(Scale::Linear(0.0, 10.5).ticks(5), &[0.0, 5.0, 10.0]);
        near(Scale::Linear(-7.0, 31.0).ticks(8), &[-5.0, 0.0, 5.0, 10.0, 15.0, 20.0, 25.0, 30.0]);
        near(Scale::Log(0.009, 1.1).ticks(4), &[0.01, 0.03, 0.1, 0.3, 1.0]);
        near(Scale::Log(0.009, 1.1).ticks(2), &[0.01, 0.1, 1.0]);
        near(Scale::Log(0.9, 12.0).ticks(6), &[1.0, 2.0, 5.0, 10.0]);
        near(Scale::Nines(3.0).ticks(9), &[0.0, 0.5, 0.9, 0.99, 0.999]);
    }
}
