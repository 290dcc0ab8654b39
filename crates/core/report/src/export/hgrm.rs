//! A percentile distribution in the text format of HdrHistogram's tools and plotters. Times are in
//! milliseconds, and bandwidth is in bytes per second.

use rumormill_results::{Histogram, Metric, Unit};

/// Number of lines per halving of the distance to 100%, as in HdrHistogram's tools.
const TICKS_PER_HALF_DISTANCE: f64 = 5.0;

const MICROS_PER_MILLI: f64 = 1_000.0;

pub(crate) fn write(histogram: &Histogram, metric: Metric) -> String {
    let scale = if metric.unit == Unit::Rate { 1.0 } else { MICROS_PER_MILLI };
    let counts = histogram.counts();
    let total = histogram.count();
    let mut text =
        format!("{:>12} {:>14} {:>10} {:>14}\n\n", "Value", "Percentile", "TotalCount", "1/(1-Percentile)");

    // Work in percent like HdrHistogram's tools, so that the first steps are integers and add up exactly.
    let mut percent = 0.0;
    let mut cumulative_count = 0;
    for step in counts.iter_recorded() {
        cumulative_count += step.count_at_value();
        while 100.0 * cumulative_count as f64 / total as f64 >= percent {
            text += &format!(
                "{} {:14.2}\n",
                format_line(step.value_iterated_to() as f64 / scale, percent, cumulative_count),
                100.0 / (100.0 - percent)
            );
            percent = next(percent);
            if cumulative_count == total {
                break;
            }
        }
    }

    // The last line omits 1/(1-Percentile), which would be infinite. Plotters ignore it.
    text += &(format_line(counts.max() as f64 / scale, 100.0, total) + "\n");

    let mean = counts.mean() / scale;
    let deviation = counts.stdev() / scale;
    let max = counts.max() as f64 / scale;
    text += &format!("#[Mean    = {mean:12.3}, StdDeviation   = {deviation:12.3}]\n");
    text + &format!("#[Max     = {max:12.3}, Total count    = {total:12}]\n")
}

fn format_line(value: f64, percent: f64, cumulative_count: u64) -> String {
    format!("{value:12.3} {:2.12} {cumulative_count:10}", percent / 100.0)
}

/// The next percentile. Steps become half as long with each halving of the distance to 100%.
fn next(percent: f64) -> f64 {
    let halvings = (100.0 / (100.0 - percent)).log2().floor() + 1.0;
    percent + 100.0 / (TICKS_PER_HALF_DISTANCE * halvings.exp2())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rumormill_results::metric;

    use super::*;

    #[test]
    fn output_matches_the_reference_implementation() {
        let mut histogram = Histogram::default();
        (1..=1_000).for_each(|us| histogram.record(Duration::from_micros(us)));
        let text = write(&histogram, metric::DETECTION);
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines[0], "       Value     Percentile TotalCount 1/(1-Percentile)");
        assert_eq!(lines[2], "       0.001 0.000000000000          1           1.00");
        assert_eq!(lines[3], "       0.100 0.100000000000        100           1.11");
        assert!(lines.contains(&"       0.500 0.500000000000        500           2.00"), "{text}");
        assert!(lines.contains(&"       0.750 0.750000000000        750           4.00"), "{text}");
        assert!(lines.contains(&"       1.000 1.000000000000       1000"), "{text}");
        assert_eq!(lines[lines.len() - 1], "#[Max     =        1.000, Total count    =         1000]");
    }
}
