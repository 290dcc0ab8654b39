//! Student's t distribution.

use statrs::function::beta::{beta_reg, inv_beta_reg};

/// The two-sided tail probability of Student's t with `freedom` degrees of freedom.
///
/// The value is I_x(ν/2, 1/2) with x = ν/(ν + t²) (Abramowitz and Stegun 26.7.1).
pub(super) fn student_tail(t: f64, freedom: f64) -> f64 {
    if t.is_nan() { 1.0 } else { beta_reg(freedom / 2.0, 0.5, freedom / (freedom + t * t)) }
}

/// The inverse of [`student_tail`].
pub(super) fn critical_value(probability: f64, freedom: f64) -> f64 {
    (freedom / inv_beta_reg(freedom / 2.0, 0.5, probability) - freedom).sqrt()
}

#[cfg(test)]
mod tests {
    use std::f64::consts::PI;

    use super::*;

    #[test]
    fn quantiles_are_those_of_published_tables() {
        // Two-sided 5% and 1% points of Student's t.
        let table = [
            (1.0, 12.706, 63.657),
            (2.0, 4.303, 9.925),
            (4.0, 2.776, 4.604),
            (9.0, 2.262, 3.250),
            (30.0, 2.042, 2.750),
            (120.0, 1.980, 2.617),
        ];
        for (freedom, five_percent, one_percent) in table {
            assert!((student_tail(five_percent, freedom) - 0.05).abs() < 1e-4, "{freedom}");
            assert!((student_tail(one_percent, freedom) - 0.01).abs() < 1e-4, "{freedom}");
        }
    }

    #[test]
    fn tails_have_closed_forms_for_one_and_two_degrees() {
        for t in [0.1, 1.0, 3.0, 20.0, 1_000.0] {
            let cauchy = 1.0 - 2.0 / PI * f64::atan(t);
            let two_degrees = 1.0 - t / (2.0 + t * t).sqrt();
            assert!((student_tail(t, 1.0) - cauchy).abs() < 1e-12, "{t}");
            assert!((student_tail(t, 2.0) - two_degrees).abs() < 1e-12, "{t}");
        }
        assert_eq!(student_tail(0.0, 5.0), 1.0);
    }
}
