//! Fisher's exact test for a difference between two proportions.

use statrs::function::factorial::ln_binomial;

/// The two-sided p-value of Fisher's exact test, computed as twice the smaller tail. Each argument is
/// `(successes, trials)`.
pub(crate) fn fisher(first: (u64, u64), second: (u64, u64)) -> f64 {
    let (a, m) = first;
    let (b, n) = second;
    let a = a.min(m);
    let b = b.min(n);

    let hits = a + b;
    let all = ln_binomial(m + n, hits);
    let probability = |k: u64| (ln_binomial(m, k) + ln_binomial(n, hits - k) - all).exp();

    let hits_min = hits.saturating_sub(n);
    let hits_max = hits.min(m);
    let low: f64 = (hits_min..=a).map(probability).sum();
    let high: f64 = (a..=hits_max).map(probability).sum();
    (2.0 * low.min(high)).min(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn p_values_match_fishers_tea_tasting_example() {
        // The Design of Experiments (1935): the probability of at least 3 right of 4 is 17/70.
        assert!((fisher((3, 4), (1, 4)) - 34.0 / 70.0).abs() < 1e-9);
        assert!((fisher((4, 4), (0, 4)) - 2.0 / 70.0).abs() < 1e-9);
        assert_eq!(fisher((0, 10), (0, 10)), 1.0);
    }

    #[test]
    fn large_samples_approach_the_binomial_distribution() {
        // With probability 2⁻¹⁰, one side has all 10 hits. The other side has the same probability.
        let p = fisher((0, 1_000_000), (10, 1_000_000));
        assert!((p - 2.0 / 1024.0).abs() < 2e-5, "{p}");
    }
}
