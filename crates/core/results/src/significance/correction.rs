//! Corrects p-values for the number of tests.

use super::SIGNIFICANCE;

/// The result of correcting a family of tests.
pub struct Correction {
    /// The adjusted p-values, in the order of the tests.
    pub p_values: Vec<f64>,
    /// The significance level at which a single test's interval agrees with its adjusted p-value (Benjamini and
    /// Yekutieli 2005, JASA 100).
    pub level: f64,
}

impl Correction {
    /// Takes the p-value of every test, whatever its outcome.
    pub fn new(p_values: &[f64]) -> Self {
        let p_values = benjamini_hochberg(p_values);
        let discoveries = p_values.iter().filter(|&&p_value| p_value <= SIGNIFICANCE).count();
        let level = SIGNIFICANCE * discoveries.max(1) as f64 / p_values.len().max(1) as f64;
        Self { p_values, level }
    }
}

/// Adjusts p-values to control the false discovery rate (Benjamini and Hochberg 1995, JRSS B 57).
///
/// If nothing has changed, a false positive is no more likely than with a single test. Unlike Holm's method,
/// it keeps its power when one regression shows up in many rows of a sweep.
fn benjamini_hochberg(p_values: &[f64]) -> Vec<f64> {
    let mut order: Vec<usize> = (0..p_values.len()).collect();
    order.sort_by(|&a, &b| p_values[a].total_cmp(&p_values[b]));

    let mut adjusted = vec![1.0; p_values.len()];
    let mut smallest: f64 = 1.0;
    for (rank, &index) in order.iter().enumerate().rev() {
        smallest = smallest.min(p_values[index] * p_values.len() as f64 / (rank + 1) as f64);
        adjusted[index] = smallest;
    }
    adjusted
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Section 4 of the paper rejects the four smallest of these at 5%, one more than Bonferroni's method.
    #[test]
    fn matches_the_example_in_benjamini_hochberg_1995() {
        let p_values = [
            1.0, 0.759, 0.6528, 0.5719, 0.4262, 0.324, 0.0459, 0.0344, 0.0298, 0.0278, 0.0201, 0.0095,
            0.0019, 0.0004, 0.0001,
        ];
        let adjusted = benjamini_hochberg(&p_values);

        let discoveries: Vec<_> = (0..15).filter(|index| adjusted[*index] <= 0.05).collect();
        assert_eq!(discoveries, [11, 12, 13, 14]);
    }

    #[test]
    fn equal_p_values_are_not_adjusted() {
        assert_eq!(benjamini_hochberg(&[0.04; 32]), [0.04; 32]);
    }
}
