//! Detects bandwidth that is still rising or falling, from all the runs of a row together.

use crate::{
    Problem, Run,
    Severity::Warning,
    Trend, code, mean, try_duration, try_warm_up,
    units::{percent, time},
};

/// A figure that may be off by more than this deserves a warning.
const MAX_ERROR: f64 = 0.1;

/// A ramp is judged by how much it would change the mean of a run that is this many times as long.
const LONGER_RUN: f64 = 4.0;

/// A ramp has leveled off if its slope in the second half is below this fraction of its overall slope.
const LEVELED_OFF_FRACTION: f64 = 1.0 / 3.0;

/// Growth is linear if its slope in the second half is at least this fraction of that in the first.
const LINEAR_FRACTION: f64 = 0.7;

/// A change must exceed this many standard errors, plus as many again divided by the number of runs, because few
/// runs estimate the noise poorly.
const MIN_ERRORS: f64 = 3.0;

/// The bandwidth itself must show at least this fraction of the change that remains after adjusting for writes.
const MIN_MEASURED_FRACTION: f64 = 0.5;

/// There is no telling when a ramp ends, so the suggested warm-up is this many times as long as the whole run.
const LONGER_WARM_UP: f64 = 10.0;

/// The onset of churn is negligible in a run that is this many times as long as departed nodes are remembered.
const CHURN_MEMORIES: f64 = 10.0;

/// Fewer parts don't show the noise in each half.
const MIN_PARTS: usize = 8;

/// The trends of a row's runs.
#[derive(Default)]
pub(super) struct Trends {
    runs: Vec<Trend>,
    warm_up_seconds: f64,
    measured_seconds: f64,
}

/// A relative change, and its standard error.
struct Estimate {
    value: f64,
    error: f64,
}

impl Trends {
    pub(super) fn add(&mut self, run: &Run) {
        let is_usable = |trend: &&Trend| {
            trend.bandwidth.len() >= MIN_PARTS
                && trend.deliveries.len() == trend.bandwidth.len()
                && trend.bandwidth.iter().sum::<f64>() > 0.0
        };
        self.runs.extend(run.details.trend.as_ref().filter(is_usable).cloned());
        self.warm_up_seconds = run.details.warm_up_seconds;
        self.measured_seconds = run.conditions.measured_seconds;
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        self.steady_growth().or_else(|| self.change_while_measuring())
    }

    /// Checks whether bandwidth rose at the same pace up to the end of a long warm-up, and stayed up.
    fn steady_growth(&self) -> Option<Problem> {
        let sampled = Vec::from_iter(self.runs.iter().filter(|run| run.warm_up_bandwidth.len() >= MIN_PARTS));
        sampled.first()?;
        let runs = Vec::from_iter(sampled.iter().map(|run| relative(&run.warm_up_bandwidth)));
        let [early, late] = half_slopes(&runs);
        let rise = drift(&runs, LONGER_RUN - 1.0).filter(|rise| *rise > 0.0)?;
        let has_stayed_up = sampled.iter().all(|run| mean(&run.bandwidth).0 > mean(&run.warm_up_bandwidth).0);

        (has_stayed_up && early > 0.0 && late > LINEAR_FRACTION * early).then(|| {
            let text = format!(
                "Bandwidth grew steadily, by {} in the last half of the {} warm-up, and hasn't leveled off. The nodes \
                 may keep and resend their history, so the figures only hold for a cluster of this age.",
                percent(2.0 * rise / (1.0 - rise).max(0.5)),
                time(self.warm_up_seconds)
            );
            Problem::new(Warning, code::DRIFT, text)
        })
    }

    fn change_while_measuring(&self) -> Option<Problem> {
        let first = self.runs.first()?;
        // Churn stops adding traffic once the first departed nodes are forgotten.
        let may_continue = first.churn_memory_seconds.is_none_or(|memory| self.measured_seconds < memory);
        let phases_ahead = if may_continue { LONGER_RUN - 1.0 } else { 1.0 };

        // The number of writes may explain a change, but can't be the only evidence of one.
        let measured = Vec::from_iter(self.runs.iter().map(|run| relative(&run.bandwidth)));
        let change = pool(&measured, step).value;
        let adjusted = drift(&self.without_write_noise(), phases_ahead)?;
        if change / adjusted < MIN_MEASURED_FRACTION {
            return None;
        }
        let change = change / (1.0 - change / 2.0);
        let seconds = self.warm_up_seconds + self.measured_seconds;

        let remedy = match first.churn_memory_seconds {
            Some(memory) => format!(
                "Churn starts with that phase, and nodes remember those that left. {}",
                try_duration((CHURN_MEMORIES * memory).max(LONGER_RUN * seconds))
            ),
            None => try_warm_up(LONGER_WARM_UP * seconds),
        };
        let text = format!(
            "Bandwidth {} by {} between the two halves of the measured phase, so it depends on the duration. \
             {remedy}",
            if change < 0.0 { "shrank" } else { "grew" },
            percent(change.abs())
        );
        Some(Problem::new(Warning, code::DRIFT, text))
    }

    /// Each run's bandwidth relative to its mean, less what the number of deliveries explains. This is an analysis
    /// of covariance, with one elasticity for all runs.
    fn without_write_noise(&self) -> Vec<Vec<f64>> {
        let runs: Vec<_> =
            self.runs.iter().map(|run| (relative(&run.bandwidth), relative(&run.deliveries))).collect();

        let mut covariance = 0.0;
        let mut variance = 0.0;
        for (bandwidth, deliveries) in &runs {
            for (bytes, writes) in residuals(bandwidth).zip(residuals(deliveries)) {
                covariance += bytes * writes;
                variance += writes * writes;
            }
        }
        // No protocol's traffic falls with more writes, or grows faster than they do.
        // With churn, deliveries also count what new nodes fetch.
        let is_steady = self.runs.iter().all(|run| run.churn_memory_seconds.is_none());
        let elasticity =
            if variance > 0.0 && is_steady { (covariance / variance).clamp(0.0, 1.0) } else { 0.0 };

        let adjust = |(bandwidth, deliveries): (Vec<f64>, Vec<f64>)| {
            bandwidth.iter().zip(deliveries).map(|(bytes, writes)| bytes - elasticity * writes).collect()
        };
        runs.into_iter().map(adjust).collect()
    }
}

/// The change from the first half of the phase to the second, if it exceeds the noise and makes the mean
/// misleading. `runs` holds relative deviations from each run's mean.
fn drift(runs: &[Vec<f64>], phases_ahead: f64) -> Option<f64> {
    let errors = MIN_ERRORS + MIN_ERRORS / runs.len() as f64;
    let exceeds = |change: &Estimate, minimum: f64| change.value.abs() > minimum.max(errors * change.error);

    // For each further phase, a ramp adds its rise over half a phase to the mean.
    let ramp = pool(runs, |run| slope(run).over(run.len() / 2));
    let [early, late] = half_slopes(runs);
    let is_ramp = early / ramp.value > 0.0 && late / ramp.value > LEVELED_OFF_FRACTION;
    if is_ramp && exceeds(&ramp, MAX_ERROR / phases_ahead) {
        return Some(ramp.value);
    }

    // If the traffic has settled instead, the mean is off by half of the step.
    let step = pool(runs, step);
    exceeds(&step, 2.0 * MAX_ERROR).then_some(step.value)
}

/// The rise within the first half of the parts, and within the second.
fn half_slopes(runs: &[Vec<f64>]) -> [f64; 2] {
    let early = pool(runs, |run| slope(&run[..run.len() / 2]).over(run.len() / 2));
    let late = pool(runs, |run| slope(&run[run.len() / 2..]).over(run.len() / 2));
    [early.value, late.value]
}

/// The mean of the runs' estimates. Its error comes from the noise within the runs or between them, whichever is
/// larger, since the former misses slow fluctuations.
fn pool(runs: &[Vec<f64>], estimate: impl Fn(&[f64]) -> Estimate) -> Estimate {
    let estimates: Vec<_> = runs.iter().map(|run| estimate(run)).collect();
    let (value, between) = mean(&Vec::from_iter(estimates.iter().map(|estimate| estimate.value)));
    let within =
        estimates.iter().map(|estimate| estimate.error.powi(2)).sum::<f64>().sqrt() / runs.len() as f64;
    Estimate { value, error: within.max(between) }
}

impl Estimate {
    fn over(self, parts: usize) -> Self {
        Self { value: self.value * parts as f64, error: self.error * parts as f64 }
    }
}

/// The difference between the halves. Only the second one shows the noise, because the first has the transient.
fn step(parts: &[f64]) -> Estimate {
    let (first, second) = parts.split_at(parts.len() / 2);
    let (settled, error) = mean(second);
    Estimate { value: settled - mean(first).0, error: error.hypot(error) }
}

/// The least-squares slope per part.
fn slope(parts: &[f64]) -> Estimate {
    let squares: f64 = residuals(parts).map(|residual| residual * residual).sum();
    let spread: f64 = centered_times(parts).map(|time| time * time).sum();
    Estimate { value: fit(parts), error: (squares / (parts.len() - 2) as f64 / spread).sqrt() }
}

fn fit(parts: &[f64]) -> f64 {
    let spread: f64 = centered_times(parts).map(|time| time * time).sum();
    centered_times(parts).zip(parts).map(|(time, part)| time * part).sum::<f64>() / spread
}

/// The deviations from the least-squares line.
fn residuals(parts: &[f64]) -> impl Iterator<Item = f64> {
    let (level, _) = mean(parts);
    let slope = fit(parts);
    centered_times(parts).zip(parts).map(move |(time, part)| part - level - slope * time)
}

fn centered_times(parts: &[f64]) -> impl Iterator<Item = f64> + use<> {
    let count = parts.len();
    (0..count).map(move |index| index as f64 - (count - 1) as f64 / 2.0)
}

/// The deviations from the mean, as fractions of it.
fn relative(parts: &[f64]) -> Vec<f64> {
    let (level, _) = mean(parts);
    parts.iter().map(|part| if level > 0.0 { part / level - 1.0 } else { 0.0 }).collect()
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::{Random, RngExt, seeded_rng};

    use super::*;

    /// Whether three runs drift. `part` gives the bandwidth and the deliveries of each tenth.
    fn drifts(seed: u64, part: impl Fn(f64, &mut Random) -> (f64, f64)) -> bool {
        let mut random = seeded_rng(seed);
        let mut trends = Trends::default();
        for _ in 0..3 {
            let (bandwidth, deliveries) = (0..10).map(|tenth| part(f64::from(tenth), &mut random)).unzip();
            trends.runs.push(Trend { bandwidth, deliveries, ..Trend::default() });
        }
        trends.problem().is_some()
    }

    fn alarms_in_1000(part: impl Fn(f64, &mut Random) -> (f64, f64)) -> usize {
        (0..1_000).filter(|&seed| drifts(seed, &part)).count()
    }

    #[test]
    fn noise_is_rarely_drift() {
        assert!(alarms_in_1000(|_, random| (random.random_range(50.0..150.0), 10.0)) <= 3);
    }

    /// The ramp adds 6% between the halves, and the writes vary by far more than that.
    #[test]
    fn a_small_ramp_is_found_among_random_writes() {
        let alarms = alarms_in_1000(|tenth, random| {
            let writes = random.random_range(8.0..12.0);
            (45.0 + 1.2 * tenth + 5.0 * writes + random.random_range(-2.0..2.0), writes)
        });
        assert!(alarms > 900, "{alarms}");
    }

    #[test]
    fn a_transient_is_drift_only_if_it_moves_the_mean_by_a_tenth() {
        let with_start = |first: f64| drifts(0, |tenth, _| (if tenth < 2.0 { first } else { 100.0 }, 0.0));
        assert_eq!([140.0, 170.0, 60.0, 40.0].map(with_start), [false, true, false, true]);
    }

    #[test]
    fn a_trend_in_the_deliveries_alone_is_not_drift() {
        let alarms = alarms_in_1000(|tenth, random| {
            let noise = random.random_range(0.9..1.1);
            (100.0 * noise, (10.0 + tenth) * noise)
        });
        assert!(alarms <= 10, "{alarms}");
    }
}
