//! Computes how many repetitions a test needs.

use statrs::function::erf::erfc_inv;

/// The probability with which the advised repetitions find a change.
const POWER: f64 = 0.9;

/// The number of repetitions at which a change of this size is significant at `level` with a probability of
/// 90 %. `probability` is the p-value of the change with the present number of repetitions.
///
/// The change in standard errors grows with the square root of the repetitions.
pub(crate) fn repetitions_needed(repetitions: usize, probability: f64, level: f64) -> usize {
    // One side of the distribution decides whether a real change is missed.
    let wanted = deviations(level) + deviations(2.0 * (1.0 - POWER));
    (repetitions as f64 * (wanted / deviations(probability)).powi(2)).ceil() as usize
}

/// The number of standard deviations that a normal variable exceeds with this two-sided probability.
fn deviations(probability: f64) -> f64 {
    std::f64::consts::SQRT_2 * erfc_inv(probability)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_repetitions_follows_published_quantiles() {
        // The two-sided 5 % point of the normal distribution is 1.960, and the one-sided 10 % point is 1.282.
        // (1.960 + 1.282)² / 1.960² = 2.735.
        assert_eq!(repetitions_needed(100, 0.05, 0.05), 274);
        assert_eq!(repetitions_needed(1, 0.05, 0.05), 3);
        // The 0.1 % point is 3.291: (3.291 + 1.282)² / 1.960² = 5.443.
        assert_eq!(repetitions_needed(100, 0.05, 0.001), 545);
    }
}
