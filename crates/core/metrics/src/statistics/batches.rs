//! Estimates the error of a rate from its variation within one run (method of batch means).

/// The number of equally long parts of the measured phase.
pub const BATCHES: usize = 10;

/// The counts in one part of a run. All parts have the same length.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Batch {
    /// The total amount, for example of bytes.
    pub amount: f64,
    /// The part of `amount` that was caused by writes.
    pub for_writes: f64,
    /// The number of applied writes.
    pub writes: f64,
}

/// The standard error of the sum of all batches (batch means; Law, Simulation Modeling and Analysis, section
/// 9.5.3). `None` for fewer than two batches.
///
/// The number of writes is known, so its effect is not noise and is removed first.
pub fn standard_error(batches: &[Batch]) -> Option<f64> {
    error_of_sum(&without_writes(batches))
}

/// The amounts corrected for the number of writes. Each write counts with the same mean amount (ratio
/// estimator; Cochran, Sampling Techniques, section 6.4).
pub fn without_writes(batches: &[Batch]) -> Vec<f64> {
    let sum = |field: fn(&Batch) -> f64| batches.iter().map(field).sum::<f64>();
    let writes = sum(|b| b.writes);
    let for_writes = sum(|b| b.for_writes);
    let amount_per_write = if writes > 0.0 { for_writes / writes } else { 0.0 };
    batches.iter().map(|batch| batch.amount - amount_per_write * batch.writes).collect()
}

/// The standard error of the sum of independent parts. `None` for fewer than two parts.
pub fn error_of_sum(parts: &[f64]) -> Option<f64> {
    let n = parts.len() as f64;
    let mean = parts.iter().sum::<f64>() / n;
    let variance = parts.iter().map(|part| (part - mean).powi(2)).sum::<f64>() / (n - 1.0);
    (parts.len() > 1).then(|| (n * variance).sqrt())
}

/// The rate that is expected for `usual` writes instead of `writes`. `for_writes` is the part of the rate that
/// was caused by writes.
pub fn total_without(rate: f64, for_writes: f64, writes: f64, usual: f64) -> f64 {
    if writes > 0.0 && usual > 0.0 { rate + for_writes * (usual / writes - 1.0) } else { rate }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn independent_parts_have_the_error_of_their_sum() {
        let batches = [10.0, 12.0, 8.0, 10.0].map(|amount| Batch { amount, ..Batch::default() });
        // The variance of one value is 8/3, and that of the sum of four is 32/3.
        let error = standard_error(&batches).expect("four batches");
        assert!((error - (32.0_f64 / 3.0).sqrt()).abs() < 1e-12);
        assert_eq!(standard_error(&batches[..1]), None);
    }

    #[test]
    fn variation_that_follows_from_the_number_of_writes_is_no_noise() {
        let batches = [3.0, 1.0, 5.0, 2.0].map(|writes| {
            let for_writes = writes * 700.0;
            Batch { amount: for_writes + 50.0, for_writes, writes }
        });
        assert!(standard_error(&batches).is_some_and(|error| error < 1e-9));
        assert_eq!(total_without(1_150.0, 1_100.0, 11.0, 10.0), 1_050.0);
        assert_eq!(total_without(50.0, 0.0, 0.0, 10.0), 50.0);
    }
}
