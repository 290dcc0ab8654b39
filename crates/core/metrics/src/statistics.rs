//! Statistical tests and error estimates. All functions are pure.

mod batches;
mod exact;
mod interval;
mod quantile;
mod student;

pub use batches::{BATCHES, Batch, error_of_sum, standard_error, total_without, without_writes};
pub use exact::fisher;
pub use interval::Interval;
pub use quantile::quantile_error;
pub use student::{student_quantile, student_tail};

/// The median. For an even number of values, the mean of the two in the middle. `None` without values.
pub fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        odd if odd % 2 == 1 => Some(sorted[middle]),
        _ => Some((sorted[middle - 1] + sorted[middle]) / 2.0),
    }
}

/// The two-sided tail probability of a 95 % confidence interval.
pub(crate) const TAIL_95: f64 = 0.05;

/// 95 % of the differences between two seeds are below this many standard errors. The errors are estimated from
/// ten parts of the measured phase, so this is a quantile of Student's t with 9 degrees of freedom.
pub(crate) const DIFFERENCE_95: f64 = 2.262 * std::f64::consts::SQRT_2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_number_of_values_is_a_mean() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0, 3.0, 2.0]), Some(2.5));
    }
}
