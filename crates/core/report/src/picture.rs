//! The main chart of a study as a file.

use rumormill_metrics::{Metric, Record, RunResult, VariantResult, VerdictStatus};

use crate::{
    Distribution, Header, Index, MergedHistograms,
    answers::{index_header, result_header},
    chart::{Drawing, distribution, histogram_charts, main_charts, metric_charts, slide, trade_off_charts},
    clock,
    header::capitalised,
    study::Study,
};

/// The options of a picture. By default, it has the main chart, and the finding as its title.
#[derive(Clone, Debug, Default)]
pub struct Picture {
    /// Replaces the finding.
    pub title: Option<String>,
    /// Draws this histogram instead.
    pub histogram: Option<Distribution>,
    /// Draws these metrics instead.
    pub metrics: Vec<Metric>,
    /// Draws the second of these metrics against the first one instead.
    pub axes: Option<[Metric; 2]>,
}

impl Picture {
    /// The picture of one run as SVG. `None` without data for it.
    pub fn of_result(&self, result: &RunResult, records: &[Record]) -> Option<String> {
        self.draw(result_header(result), &Index::of_result(result), &result.variants, records)
    }

    /// The picture of several runs as SVG. `None` without data for it.
    pub fn of_index(&self, index: &Index, merged: &MergedHistograms) -> Option<String> {
        self.draw(index_header(index), index, &merged.variants, &merged.records)
    }

    fn draw(
        &self,
        mut header: Header,
        index: &Index,
        variants: &[VariantResult],
        records: &[Record],
    ) -> Option<String> {
        if let Some([x, y]) = &self.axes {
            header.finding = capitalised(&format!("{} against {}", y.name, x.name));
        }
        header.finding = self.title.clone().unwrap_or(header.finding);
        if index.runs.iter().any(|run| run.verdict != Some(VerdictStatus::Valid)) {
            header.conditions += ". Some metrics are not valid: the report tells why";
        }
        let study = Study::new(index);
        let draw =
            |drawings: Vec<Drawing<'_>>| slide(&header, index.clock().map_or("", clock::meaning), &drawings);
        if let Some(histogram) = self.histogram {
            return draw(vec![Box::new(move |size| distribution(histogram, variants, records, size))]);
        }
        if let Some(axes) = &self.axes {
            return draw(trade_off_charts(&study, axes));
        }
        if !self.metrics.is_empty() {
            return draw(self.metrics.iter().flat_map(|metric| metric_charts(&study, metric)).collect());
        }
        let mut candidates =
            [main_charts(&study), histogram_charts(variants, records), metric_charts(&study, &study.metric)];
        if index.diff_answer.is_some() {
            candidates.swap(0, 1);
        }
        candidates.into_iter().find_map(draw)
    }
}
