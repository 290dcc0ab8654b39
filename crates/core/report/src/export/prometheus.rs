//! Prometheus text exposition format, version 0.0.4. It is used for `metrics.prom` and for the live metrics
//! of a run.

use std::ops::RangeInclusive;

use rumormill_metrics::{Histogram, Metric, RunResult, Statistic, VerdictStatus, sections};
use rumormill_protocol::printable_lines;

const QUANTILE: &str = "quantile";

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
    /// Adds a sample. Its metric is a summary if the sample has the label `quantile`, and otherwise a gauge.
    pub fn add(&mut self, name: &str, help: &str, labels: &[(&str, &str)], value: f64) {
        let kind = if labels.iter().any(|(label, _)| *label == QUANTILE) { "summary" } else { "gauge" };
        *self.samples(name, help, kind) += &format!("{name}{} {value}\n", self::labels(labels));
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

/// Exports a result's metrics, named as in `result.json` but with times in seconds.
pub(crate) fn write(result: &RunResult) -> String {
    let mut exposition = Exposition::default();
    let backend = result.backend.to_string();
    let seed = result.seed.to_string();
    let build = [
        ("tool", result.tool.as_str()),
        ("commit", &result.environment.commit),
        ("scenario", &result.scenario),
        ("backend", &backend),
        ("seed", &seed),
    ];
    exposition.add(
        "rumormill_result_info",
        "The run's tool version, scenario, backend and seed.",
        &build,
        1.0,
    );

    for variant in &result.variants {
        let labels =
            [("scenario", &*result.scenario), ("variant", &variant.name), ("protocol", &variant.protocol)];
        add_verdict(&mut exposition, &labels, variant.verdict.status);

        for section in sections(std::slice::from_ref(variant)) {
            // Skip per-node and per-fault metrics, which have no short name.
            for metric in section.metrics.iter().filter(|metric| !metric.name.is_empty()) {
                let Some(value) = metric.value(variant) else { continue };
                let quantile =
                    metric.statistic.and_then(Statistic::quantile).map(|fraction| fraction.to_string());
                let (path, label) = family(metric, quantile.as_deref());
                let (name, value) = name_and_value(path, value);
                let help = format!("{}: {path} in result.json.", section.title);
                exposition.add(&name, &help, &[&labels, label.as_slice()].concat(), value);
            }
        }
    }

    exposition.text()
}

fn add_verdict(exposition: &mut Exposition, labels: &[(&str, &str)], verdict: VerdictStatus) {
    for status in [VerdictStatus::Valid, VerdictStatus::Saturated, VerdictStatus::Invalid] {
        let name = status.to_string();
        let has_status = f64::from(u8::from(verdict == status));
        let labels = [labels, &[("status", &name)]].concat();
        exposition.add(
            "rumormill_verdict",
            "1 if the variant has this verdict, otherwise 0.",
            &labels,
            has_status,
        );
    }
}

/// Converts a metric to a Prometheus name and base units, so `all_dead_us.mean` becomes
/// `all_dead_mean_seconds`.
fn name_and_value(path: &str, value: f64) -> (String, f64) {
    let mut words: Vec<_> = path.split(['.', '_']).collect();
    let is_time = words.contains(&"us");
    if is_time {
        words.retain(|word| *word != "us");
        words.push("seconds");
    }
    (format!("rumormill_{}", words.join("_")), if is_time { value / 1e6 } else { value })
}

/// Splits a metric path into its family name and an optional `category` or `quantile` label.
fn family<'a>(metric: &'a Metric, quantile: Option<&'a str>) -> (&'a str, Option<(&'a str, &'a str)>) {
    match (metric.category(), quantile) {
        (Some(category), _) => (metric.field, Some(("category", category))),
        (_, Some(quantile)) => (metric.field, Some((QUANTILE, quantile))),
        _ => (&metric.path, None),
    }
}
