//! Prometheus text exposition format, version 0.0.4. It is used for `metrics.prom` and for the live metrics
//! of a run.

use std::ops::RangeInclusive;

use rumormill_results::{Histogram, Invocation, Metric, Summary, Unit, printable_lines};

/// The bucket bounds of a latency histogram, as exponents of 10^0.05 µs. Twenty per decade from 100 µs to
/// 1,000 s keep `histogram_quantile` within 13% of the true value.
const BUCKET_EXPONENTS: RangeInclusive<i32> = 40..=180;

/// Samples grouped by metric. Each metric has its help text and type once, before all its samples.
#[derive(Debug, Default)]
pub struct Exposition {
    families: Vec<PrometheusFamily>,
}

#[derive(Debug)]
struct PrometheusFamily {
    name: String,
    head: String,
    samples: String,
}

impl Exposition {
    /// Adds a sample of a gauge.
    pub fn add(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        *self.samples(name, help, "gauge") += &format!("{name}{} {value}\n", self::labels(labels));
    }

    /// Adds a sample of a counter, whose name should end in `_total`.
    pub fn add_counter(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: u64) {
        *self.samples(name, help, "counter") += &format!("{name}{} {value}\n", self::labels(labels));
    }

    /// Adds a histogram of latencies, converted from microseconds to seconds.
    pub fn add_latencies(&mut self, name: &str, help: &str, labels: &[(&str, &str)], latencies: &Histogram) {
        let count = latencies.count();
        let samples = self.samples(name, help, "histogram");
        let mut add_bucket = |bound: &str, count: u64| {
            *samples +=
                &format!("{name}_bucket{} {count}\n", self::labels(&[labels, &[("le", bound)]].concat()));
        };
        for exponent in BUCKET_EXPONENTS {
            let bound_us = 10_f64.powf(f64::from(exponent) / 20.0).round();
            add_bucket(&(bound_us / 1e6).to_string(), latencies.count_at_most(bound_us));
        }
        add_bucket("+Inf", count);

        let labels = self::labels(labels);
        let sum_seconds = latencies.counts().mean() * count as f64 / 1e6;
        *samples += &format!("{name}_sum{labels} {sum_seconds}\n{name}_count{labels} {count}\n");
    }

    /// The samples of a metric, which is declared on first use.
    fn samples(&mut self, name: &str, help: &str, kind: &str) -> &mut String {
        let index = self.families.iter().position(|family| family.name == name).unwrap_or_else(|| {
            let head = format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
            self.families.push(PrometheusFamily { name: name.to_owned(), head, samples: String::new() });
            self.families.len() - 1
        });
        &mut self.families[index].samples
    }

    /// Renders all samples in the exposition format.
    pub fn text(&self) -> String {
        self.families.iter().flat_map(|family| [family.head.as_str(), family.samples.as_str()]).collect()
    }
}

fn labels(labels: &[(&str, &str)]) -> String {
    let quoted = labels.iter().map(|(name, value)| {
        // The format allows control characters, but a terminal would interpret them.
        let value = printable_lines(value).replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        format!("{name}=\"{value}\"")
    });
    let all: Vec<_> = quoted.collect();
    if all.is_empty() { String::new() } else { format!("{{{}}}", all.join(",")) }
}

/// One gauge per metric and row. Like the CSV files, it omits invalid values and lower bounds.
pub(crate) fn write(summary: &Summary) -> String {
    let mut exposition = Exposition::default();
    let scenario = ("scenario", summary.scenario.as_str());
    let Invocation { version, machine, .. } = &summary.invocation;
    let info = [
        scenario,
        ("version", version),
        ("commit", &machine.commit),
        ("status", &summary.status.to_string()),
    ];
    exposition.add("rumormill_result_info", "The build and the status of the result.", &info, 1.0);

    // The steps of a load test differ from one result to the next, so they would make poor time series.
    for (point, row) in summary.reported_rows() {
        let point: Vec<_> = point.pairs().map(|(key, value)| (identifier(key), value)).collect();
        let mut labels = vec![scenario, ("variant", &row.variant)];
        labels.extend(point.iter().map(|(key, value)| (key.as_str(), value.as_str())));

        for metric in Metric::all() {
            if let Some(number) = row.metrics.exact(metric) {
                exposition.add(&gauge_name(metric), &metric.label(), &labels, number);
            }
        }
    }
    exposition.text()
}

/// A metric's name with the unit suffix that Prometheus expects, as in `rumormill_convergence_p99_seconds`.
fn gauge_name(metric: Metric) -> String {
    let name = identifier(&metric.name());
    let suffix = match metric.unit {
        Unit::Seconds => "_seconds",
        Unit::Rate => "_bytes_per_second",
        Unit::Bytes if !name.contains("bytes") => "_bytes",
        Unit::Fraction => "_ratio",
        _ => "",
    };
    format!("rumormill_{name}{suffix}")
}

fn identifier(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "_")
}
