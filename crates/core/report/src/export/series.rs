//! `series.csv`: the time series of a run, with one line per sample. It has at most
//! [`SAMPLES_MAX`](rumormill_metrics::SAMPLES_MAX) lines.
//!
//! `time_s` counts from the start of the measured phase and `run_s` from the start of the run, both on the
//! cluster's clock, while `wall_s` is wall-clock time. Byte rates are cluster-wide averages since the
//! previous row. `faults` lists each active fault's kind and its 1-based index in `result.json`.

use std::{collections::BTreeSet, str::FromStr};

use rumormill_metrics::{FaultReport, RawData, SampledRate, SeriesInterval, VariantResult};

use super::{
    csv::{NUMBER_MAX, field, format_number, rows},
    error::FileProblem,
};

const HEADER: &str = "variant,time_s,run_s,wall_s,phase,live_nodes,live_member_entries,links,lag_p99_us,\
    faults,wire_bytes_per_s,suspected_nodes,convergence_p50_us,convergence_p99_us,cpu_fraction,\
    peak_rss_bytes";
/// Each of these has a column for its mean, followed by `_min` and `_max` columns.
const RATES: [&str; 3] = ["offered_writes_per_s", "delivered_writes_per_s", "wire_bytes_per_node_per_s"];
const WIRE: &str = "wire_bytes_per_s";
/// Above this many active faults, a row gives only their count.
const FAULTS_NAMED_MAX: usize = 8;
/// Prefix of the columns for categories.
const CATEGORY_PREFIX: &str = "bytes_per_s:";

pub(crate) fn write(variant: &VariantResult, raw_data: &RawData) -> Option<String> {
    let categories: BTreeSet<&str> = raw_data
        .time_series
        .iter()
        .flat_map(|interval| interval.bytes_per_second_by_category.keys().map(String::as_str))
        .collect();
    if raw_data.time_series.is_empty() {
        return None;
    }

    let heads =
        categories.iter().map(|category| format!(",{}", field(&format!("{CATEGORY_PREFIX}{category}"))));
    let rates = RATES.map(|name| format!(",{name},{name}_min,{name}_max")).concat();
    let mut table = HEADER.to_owned() + &rates + &heads.collect::<String>() + "\n";

    let optional = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
    for interval in &raw_data.time_series {
        let time = interval.time_seconds;
        let mut fields = vec![
            field(&variant.name),
            format_number(time),
            format_number(interval.run_seconds),
            format_number(interval.wall_seconds),
            field(&interval.phase),
            interval.nodes_up.to_string(),
            interval.live_member_entries.to_string(),
            interval.open_connections.to_string(),
            interval.lag_p99_us.to_string(),
            field(&active_faults(&variant.faults, time)),
            format_number(interval.wire_bytes_per_second),
            optional(interval.suspected_nodes),
            optional(interval.convergence_p50_us),
            optional(interval.convergence_p99_us),
            interval.cpu_fraction.map(format_number).unwrap_or_default(),
            optional(interval.peak_rss_bytes),
        ];
        let rates = [Some(interval.delivered_per_second), Some(interval.wire_bytes_per_node_per_second)];
        for rate in [interval.offered_per_second].into_iter().chain(rates) {
            fields.extend(
                rate.map(|rate| [rate.mean, rate.min, rate.max].map(format_number)).unwrap_or_default(),
            );
        }
        for &category in &categories {
            fields.push(format_number(*interval.bytes_per_second_by_category.get(category).unwrap_or(&0.0)));
        }
        table += &(fields.join(",") + "\n");
    }

    Some(table)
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
    if named.len() > FAULTS_NAMED_MAX { format!("{} faults", named.len()) } else { named.join(", ") }
}

/// A CSV row with fields accessible by column name.
struct Line<'a> {
    head: &'a [String],
    fields: &'a [String],
}

impl<'a> Line<'a> {
    fn text(&self, name: &str) -> Result<&'a String, FileProblem> {
        let column = self.head.iter().position(|other| other == name);
        column.map(|column| &self.fields[column]).ok_or_else(|| FileProblem::MissingColumn(name.to_owned()))
    }

    fn parse_float(&self, name: &str) -> Result<f64, FileProblem> {
        let text = self.text(name)?;
        let number: f64 = text.parse().map_err(|_| FileProblem::InvalidNumber(text.clone()))?;
        if number.abs() <= NUMBER_MAX {
            Ok(number)
        } else {
            Err(FileProblem::OutOfRange { text: text.clone(), column: name.to_owned() })
        }
    }

    /// Older results lack some rates and all extremes.
    fn parse_rate(&self, name: &str) -> Result<Option<SampledRate>, FileProblem> {
        let [mean, min, max] = ["", "_min", "_max"].map(|suffix| {
            let column = format!("{name}{suffix}");
            self.text(&column)
                .is_ok_and(|text| !text.is_empty())
                .then(|| self.parse_float(&column))
                .transpose()
        });
        let Some(mean) = mean? else { return Ok(None) };
        Ok(Some(SampledRate { mean, min: min?.unwrap_or(mean), max: max?.unwrap_or(mean) }))
    }

    fn parse_integer<N: FromStr>(&self, name: &str) -> Result<N, FileProblem> {
        let text = self.text(name)?;
        text.parse().map_err(|_| FileProblem::InvalidInteger(text.clone()))
    }
}

/// Reads a table that [`write()`] produced.
pub(crate) fn read(text: &str) -> Result<Vec<SeriesInterval>, FileProblem> {
    let mut intervals: Vec<SeriesInterval> = Vec::new();
    let rows = rows(text)?;
    let head = &rows[0];

    for row in &rows[1..] {
        let row = Line { head, fields: row };
        let mut by_category = Vec::new();
        for name in head {
            if let Some(category) = name.strip_prefix(CATEGORY_PREFIX) {
                by_category.push((category.to_owned(), row.parse_float(name)?));
            }
        }
        by_category.retain(|(_, rate)| *rate != 0.0);

        let time_seconds = row.parse_float("time_s")?;
        let run_seconds = row.parse_float("run_s")?;
        let wire_bytes_per_second = row.parse_float(WIRE)?;
        let nodes_up: u64 = row.parse_integer("live_nodes")?;
        let [offered, delivered, bandwidth] = RATES.map(|name| row.parse_rate(name));

        let interval = SeriesInterval {
            seconds: (run_seconds - intervals.last().map_or(0.0, |last| last.run_seconds)).max(0.0),
            time_seconds,
            run_seconds,
            wall_seconds: row.parse_float("wall_s")?,
            phase: row.text("phase")?.clone(),
            wire_bytes_per_second,
            bytes_per_second_by_category: by_category.into_iter().collect(),
            wire_bytes_per_node_per_second: bandwidth?
                .unwrap_or((wire_bytes_per_second / nodes_up.max(1) as f64).into()),
            nodes_up,
            suspected_nodes: row.parse_integer("suspected_nodes").ok(),
            open_connections: row.parse_integer("links")?,
            live_member_entries: row.parse_integer("live_member_entries")?,
            lag_p99_us: row.parse_integer("lag_p99_us")?,
            offered_per_second: offered?,
            delivered_per_second: delivered?.unwrap_or_default(),
            convergence_p50_us: row.parse_integer("convergence_p50_us").ok(),
            convergence_p99_us: row.parse_integer("convergence_p99_us").ok(),
            cpu_fraction: row.parse_float("cpu_fraction").ok(),
            peak_rss_bytes: row.parse_integer("peak_rss_bytes").ok(),
        };
        intervals.push(interval);
    }

    Ok(intervals)
}
