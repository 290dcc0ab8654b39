//! The histograms of the repetitions of one scenario, merged for each variant.

use rumormill_metrics::{
    Histogram, Histograms, Percentiles, Record, RunResult, Summary, VariantResult, bandwidth, convergence,
    detection,
};
use rumormill_protocol::units;

use crate::{Distribution, Index, P99_SAMPLES_MIN, table::Table};

/// The samples of all valid runs of each variant.
#[derive(Debug, Default)]
pub struct MergedHistograms {
    /// These have only the names, the measured time and the summaries of the merged histograms.
    pub(crate) variants: Vec<VariantResult>,
    pub(crate) records: Vec<Record>,
    /// The number of events that had not happened when their run ended.
    missing: u64,
}

impl MergedHistograms {
    /// Adds a run of an index, with one record for each variant. The runs of a matrix are not merged.
    pub fn add(&mut self, index: &Index, result: &RunResult, records: &[Record]) {
        if !index.has_one_scenario() {
            return;
        }
        for (variant, record) in result.variants.iter().zip(records) {
            if variant.verdict.status.is_valid() && record.histograms.iter().next().is_some() {
                self.add_variant(variant, &record.histograms);
            }
        }
    }

    pub(crate) fn add_variant(&mut self, variant: &VariantResult, histograms: &Histograms) {
        let place = self.variants.iter().position(|known| known.name == variant.name).unwrap_or_else(|| {
            self.variants.push(VariantResult {
                name: variant.name.clone(),
                nodes: variant.nodes,
                ..VariantResult::default()
            });
            self.records.push(Record::default());
            self.variants.len() - 1
        });
        let all = &mut self.records[place].histograms;
        for (row, histogram) in histograms.iter() {
            let mut sum = all.get(row).cloned().unwrap_or_default();
            sum.add(histogram);
            all.keep(row, sum);
        }
        self.missing +=
            Distribution::ALL.iter().map(|distribution| distribution.missing_count(variant)).sum::<u64>();
        let summary = |row: Percentiles| all.get(row).map(Histogram::summary).unwrap_or_default();
        let merged = &mut self.variants[place];
        merged.measured_seconds += variant.measured_seconds;
        merged.bandwidth.sent_bytes_per_second = summary(bandwidth::PER_SECOND);
        merged.bandwidth.wire_bytes_per_node_per_second.mean =
            merged.bandwidth.sent_bytes_per_second.mean as f64;
        merged.convergence.t100_us = summary(convergence::T100);
        merged.detection.pairs_us = summary(detection::PAIRS);
        merged.detection.all_dead_us = summary(detection::ALL_DEAD);
    }

    /// The sentence above the histograms. `None` without any.
    pub(crate) fn heading(&self) -> Option<String> {
        let missing = match self.missing {
            0 => String::new(),
            missing => format!(" They lack {missing} events that had not happened by the end."),
        };
        (!self.variants.is_empty()).then(|| format!("Merged histograms of the valid runs.{missing}"))
    }

    /// The percentiles as text for the terminal. Empty without histograms.
    pub fn text(&self) -> String {
        let Some(heading) = self.heading() else { return String::new() };
        let mut table = Table::new(["samples", "p50", "p90", "p99", "max"].map(str::to_owned).into());
        for distribution in Distribution::ALL {
            for variant in &self.variants {
                let Summary { count, p50, p90, p99, max, .. } = distribution.metric().summary(variant);
                let show = |value: u64| distribution.unit().show(value as f64);
                // All observers of one crash count once.
                let samples = if distribution == Distribution::Detection {
                    variant.detection.all_dead_us.count
                } else {
                    count
                };
                let p99 = if samples >= P99_SAMPLES_MIN { show(p99) } else { "–".to_owned() };
                if count > 0 {
                    let cells = vec![units::count(count), show(p50), show(p90), p99, show(max)];
                    table.row(format!("{}, {}", distribution.name(), variant.name), cells);
                }
            }
        }
        format!("{heading}\n{}", table.render())
    }
}
