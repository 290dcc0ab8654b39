//! The rank test of Mann and Whitney.

use std::f64::consts::SQRT_2;

use statrs::function::erf::erfc;

/// The maximum number of runs on both sides together for the exact test.
const EXACT_RUNS_MAX: usize = 60;

/// The two-sided p-value of the Mann-Whitney U test.
///
/// Without equal values and with few runs, the test is exact. It counts the arrangements with each U (Mann
/// and Whitney 1947, Annals of Mathematical Statistics 18, section 2). Otherwise it uses the normal
/// approximation with corrections for ties and continuity (Lehmann, Nonparametrics, section 1.4).
pub(crate) fn mann_whitney(first: &[f64], second: &[f64]) -> f64 {
    let m = first.len();
    let n = second.len();
    if m == 0 || n == 0 {
        return 1.0;
    }
    let mut all: Vec<f64> = first.iter().chain(second).copied().collect();
    all.sort_by(f64::total_cmp);
    let tied = all.windows(2).any(|pair| pair[0] == pair[1]);
    // Twice U, because a pair of equal values counts one half.
    let twice_u: usize = first
        .iter()
        .flat_map(|a| second.iter().map(move |b| if a > b { 2 } else { usize::from(a == b) }))
        .sum();
    if !tied && m + n <= EXACT_RUNS_MAX {
        let u = twice_u / 2;
        let counts = arrangements(m, n);
        let low = u.min(m * n - u);
        let all: f64 = counts.iter().sum();
        return (2.0 * counts[..=low].iter().sum::<f64>() / all).min(1.0);
    }
    let total = (m + n) as f64;
    let m = m as f64;
    let n = n as f64;
    let ties: f64 = all
        .chunk_by(|a, b| a == b)
        .map(|equal| {
            let t = equal.len() as f64;
            t.powi(3) - t
        })
        .sum();
    let variance = m * n / 12.0 * (total + 1.0 - ties / (total * (total - 1.0)));
    if variance <= 0.0 {
        return 1.0;
    }
    let distance = ((twice_u as f64 / 2.0 - m * n / 2.0).abs() - 0.5).max(0.0);
    normal_tail(distance / variance.sqrt())
}

/// The smallest p-value that the test can give for these numbers of runs. It occurs if the sides do not
/// overlap.
pub(crate) fn smallest(first: usize, second: usize) -> f64 {
    let arrangements: f64 = (1..=first).map(|k| (second + k) as f64 / k as f64).product();
    (2.0 / arrangements).min(1.0)
}

/// The number of arrangements of m and n values for each U from 0 to m·n.
fn arrangements(m: usize, n: usize) -> Vec<f64> {
    // Computes the Gaussian binomial coefficient as the product of (1 − q^(n+k)) / (1 − q^k).
    let mut counts = vec![0.0; m * n + 1];
    counts[0] = 1.0;
    for k in 1..=m {
        for u in (n + k..counts.len()).rev() {
            counts[u] -= counts[u - n - k];
        }
        for u in k..counts.len() {
            counts[u] += counts[u - k];
        }
    }
    counts
}

/// The probability that a standard normal variable is at least this far from 0.
fn normal_tail(z: f64) -> f64 {
    erfc(z / SQRT_2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values of Mann and Whitney's table I, such as P(U ≤ 0) = 0.05 for 3 and 3 values.
    #[test]
    fn probabilities_are_those_of_the_published_table() {
        let share = |m, n, u: usize| {
            let counts = arrangements(m, n);
            counts[..=u].iter().sum::<f64>() / counts.iter().sum::<f64>()
        };
        for (m, n, u, expected) in [
            (3, 3, 0, 0.050),
            (3, 3, 4, 0.500),
            (4, 4, 0, 0.014),
            (4, 4, 1, 0.029),
            (4, 4, 4, 0.171),
            (3, 5, 2, 0.071),
            (5, 5, 4, 0.048),
            (8, 8, 13, 0.025),
        ] {
            assert!((share(m, n, u) - expected).abs() < 6e-4, "{m} {n} {u}: {}", share(m, n, u));
        }
        assert_eq!(arrangements(8, 8).iter().sum::<f64>(), 12_870.0);
    }

    #[test]
    fn the_exact_test_equals_counting_all_arrangements() {
        // All ways to assign 4 of 9 ranks to one side.
        let first = [1.0, 2.5, 3.5, 9.0];
        let second = [2.0, 4.0, 5.0, 6.0, 7.0];
        let u_of = |places: u32| {
            let is = |index: u32| places >> index & 1 == 1;
            (0..9).map(|a| (0..a).filter(|&b| is(a) && !is(b)).count()).sum::<usize>()
        };
        let choices: Vec<usize> = (0..512_u32).filter(|c| c.count_ones() == 4).map(u_of).collect();
        let observed = first.iter().map(|a| second.iter().filter(|b| a > *b).count()).sum::<usize>();
        let low = observed.min(20 - observed);
        let share = choices.iter().filter(|&&u| u <= low).count() as f64 / choices.len() as f64;
        assert!((mann_whitney(&first, &second) - (2.0 * share).min(1.0)).abs() < 1e-12);
    }

    #[test]
    fn sides_that_do_not_overlap_have_the_smallest_p_value() {
        let low = [1.0, 2.0, 3.0, 4.0, 5.0];
        let high = [6.0, 7.0, 8.0, 9.0, 10.0];
        assert!((mann_whitney(&low, &high) - 2.0 / 252.0).abs() < 1e-12);
        assert!((smallest(5, 5) - 2.0 / 252.0).abs() < 1e-12);
        assert_eq!((smallest(1, 1), mann_whitney(&[1.0], &[2.0])), (1.0, 1.0));
    }

    #[test]
    fn ties_are_corrected_for() {
        assert_eq!(mann_whitney(&[1.0; 5], &[1.0; 5]), 1.0);
        // U is 3.5, and its expected value is 12.5. The groups of equal values have 2, 2, 3 and 2 members.
        let p = mann_whitney(&[1.0, 1.0, 2.0, 3.0, 3.0], &[2.0, 3.0, 4.0, 4.0, 5.0]);
        let variance: f64 = 25.0 / 12.0 * (11.0 - (6.0 + 6.0 + 24.0 + 6.0) / 90.0);
        let z = (12.5 - 3.5_f64 - 0.5) / variance.sqrt();
        assert!((p - normal_tail(z)).abs() < 1e-12, "{p}");
        assert!((normal_tail(1.959_964) - 0.05).abs() < 1e-6);
    }
}
