//! `series.csv`: the time series of a run, with one line per sample. It has at most
//! [`MAX_SAMPLES`](rumormill_results::MAX_SAMPLES) lines.
//!
//! `time_s` counts from the start of the measured phase and `run_s` from the start of the run, both on the
//! cluster's clock, while `wall_s` is wall-clock time. Rates are averages since the
//! previous row. `faults` lists each active fault's kind and its 1-based index in `result.json`.

use std::collections::BTreeMap;

use rumormill_results::{FaultReport, Metric, Peak, Run, SampledRate, SeriesInterval, Statistic, metric};

use super::{
    FileProblem,
    csv::{Line, MAX_NUMBER, rows, table},
};

const LAG_P99: Metric = metric::LAG.at(Statistic::P99);
const CONVERGENCE_P99: Metric = metric::CONVERGENCE.at(Statistic::P99);

/// Above this many active faults, a row gives only their count.
const MAX_NAMED_FAULTS: usize = 8;

pub(crate) fn write(run: &Run) -> Option<String> {
    let series = &run.recording.series;
    // Unused types get a column too, so that all runs have the same ones.
    let types: Vec<_> = metric::BANDWIDTH_FOR.parts().iter().filter_map(|part| part.message_type).collect();
    let seconds = |us: u64| us as f64 / 1e6;

    table(series.iter().map(|at| {
        let mut line = Line::default();
        line.number("time_s", at.time_seconds);
        line.number("run_s", at.run_seconds);
        line.number("wall_s", at.wall_seconds);
        line.text("phase", &at.phase);
        line.text("live_nodes", at.nodes_up);
        line.text("live_member_entries", at.live_member_entries);
        line.text("links", at.open_connections);
        line.text("faults", active_faults(&run.details.faults, at.time_seconds));
        line.integer("suspected_nodes", at.suspected_nodes);
        line.number("cpu_fraction", at.cpu_fraction);

        line.number(LAG_P99, seconds(at.lag_p99_us));
        line.number(metric::CONVERGENCE, at.convergence_p50_us.map(seconds));
        line.number(CONVERGENCE_P99, at.convergence_p99_us.map(seconds));
        line.integer(metric::HARNESS_MEMORY, at.peak_rss_bytes);
        for (metric, rate) in [
            (metric::OFFERED, at.offered_per_second),
            (metric::DELIVERED, Some(at.delivered_per_second)),
            (metric::BANDWIDTH, Some(at.wire_bytes_per_node_per_second)),
        ] {
            line.number(metric, rate.map(|rate| rate.mean));
            line.number(format!("{metric}:min"), rate.map(|rate| rate.min));
            line.number(format!("{metric}:max"), rate.map(|rate| rate.max));
        }

        line.number(metric::BANDWIDTH_CLUSTER, at.wire_bytes_per_second);
        for &name in &types {
            let rate = at.bytes_per_second_by_category.get(name).copied().unwrap_or(0.0);
            line.number(format!("{}:{name}", metric::BANDWIDTH_CLUSTER), rate);
        }

        line.number(metric::BANDWIDTH_MAX, at.peak.map(|peak| peak.bytes_per_second));
        line.integer("busiest_node", at.peak.map(|peak| peak.node.into()));
        line.integer("outstanding", at.outstanding);
        line
    }))
}

/// Lists the active faults by index and kind.
fn active_faults(faults: &[FaultReport], time_seconds: f64) -> String {
    let time_us = time_seconds * 1e6;
    let mut named = Vec::new();
    for (index, fault) in (1..).zip(faults) {
        let has_ended = fault.until_us.is_some_and(|until| time_us >= until as f64);
        if time_us >= fault.at_us as f64 && !has_ended {
            named.push(format!("{index} {}", fault.kind));
        }
    }
    if named.len() > MAX_NAMED_FAULTS { format!("{} faults", named.len()) } else { named.join(", ") }
}

/// The nonempty fields of a line, by column.
struct Fields<'a>(BTreeMap<&'a str, &'a str>);

impl Fields<'_> {
    fn optional(&self, column: impl ToString) -> Result<Option<f64>, FileProblem> {
        let column = column.to_string();
        let Some(&text) = self.0.get(column.as_str()) else { return Ok(None) };
        match text.parse::<f64>() {
            Ok(number) if number.abs() <= MAX_NUMBER => Ok(Some(number)),
            Ok(_) => Err(FileProblem::OutOfRange { text: text.to_owned(), column }),
            Err(_) => Err(FileProblem::InvalidNumber(text.to_owned())),
        }
    }

    fn required(&self, column: &str) -> Result<f64, FileProblem> {
        self.optional(column)?.ok_or_else(|| FileProblem::MissingColumn(column.to_owned()))
    }

    fn rate(&self, metric: Metric) -> Result<Option<SampledRate>, FileProblem> {
        let Some(mean) = self.optional(metric)? else { return Ok(None) };
        let [min, max] = ["min", "max"].map(|suffix| self.required(&format!("{metric}:{suffix}")));
        Ok(Some(SampledRate { mean, min: min?, max: max? }))
    }
}

/// Reads the columns that charts need from a table that [`write()`] produced.
pub(crate) fn read(text: &str) -> Result<Vec<SeriesInterval>, FileProblem> {
    let rows = rows(text)?;
    let micros = |seconds: f64| (seconds * 1e6).round() as u64;

    let mut intervals: Vec<SeriesInterval> = Vec::new();
    for row in &rows[1..] {
        let fields = rows[0].iter().zip(row).filter(|(_, text)| !text.is_empty());
        let fields = Fields(fields.map(|(column, text)| (column.as_str(), text.as_str())).collect());
        let run_seconds = fields.required("run_s")?;
        let at_seconds = fields.required("time_s")?;
        let peak = fields.optional("busiest_node")?.zip(fields.optional(metric::BANDWIDTH_MAX)?);
        intervals.push(SeriesInterval {
            seconds: (run_seconds - intervals.last().map_or(0.0, |last| last.run_seconds)).max(0.0),
            time_seconds: at_seconds,
            peak: peak.map(|(node, bytes_per_second)| Peak {
                node: node as u32,
                bytes_per_second,
                at_seconds,
            }),
            outstanding: fields.optional("outstanding")?.map(|deliveries| deliveries as u64),
            run_seconds,
            phase: fields.0.get("phase").copied().unwrap_or_default().to_owned(),
            nodes_up: fields.required("live_nodes")? as u64,
            suspected_nodes: fields.optional("suspected_nodes")?.map(|nodes| nodes as u64),
            cpu_fraction: fields.optional("cpu_fraction")?,
            convergence_p50_us: fields.optional(metric::CONVERGENCE)?.map(micros),
            convergence_p99_us: fields.optional(CONVERGENCE_P99)?.map(micros),
            peak_rss_bytes: fields.optional(metric::HARNESS_MEMORY)?.map(|bytes| bytes as u64),
            offered_per_second: fields.rate(metric::OFFERED)?,
            delivered_per_second: fields.rate(metric::DELIVERED)?.unwrap_or_default(),
            wire_bytes_per_node_per_second: fields.rate(metric::BANDWIDTH)?.unwrap_or_default(),
            ..SeriesInterval::default()
        });
    }
    Ok(intervals)
}
