//! `series.csv`: the time series of a run, with one line per sample. It has at most
//! [`SAMPLES_MAX`](rumormill_metrics::SAMPLES_MAX) lines.
//!
//! All times are in seconds. `time_s` is relative to the beginning of the measured phase, and `run_s` to the
//! beginning of the run. Both use the time of the cluster, and `wall_s` uses the wall clock. Bytes are those
//! of the whole cluster per second, since the previous line. `faults` lists the active faults by their
//! positions in `faults` of `result.json`, from 1, and their kinds.

use std::{collections::BTreeSet, str::FromStr};

use rumormill_metrics::{FaultReport, Record, Span, VariantResult};

use super::{
    csv::{NUMBER_MAX, field, format_number, rows},
    error::FileProblem,
};

const HEAD: &str = "variant,time_s,run_s,wall_s,phase,live_nodes,known_pairs,links,lag_p99_us,faults,\
    wire_bytes_per_s,delivered_writes_per_s,convergence_p99_us";
const WIRE: &str = "wire_bytes_per_s";
/// Maximum number of active faults that a line names. If there are more, it contains only their number.
const FAULTS_NAMED_MAX: usize = 8;
/// Prefix of the columns for causes.
const CAUSE_PREFIX: &str = "bytes_per_s:";

pub(crate) fn write(variant: &VariantResult, record: &Record) -> Option<String> {
    let causes: BTreeSet<&str> = record
        .spans
        .iter()
        .flat_map(|span| span.by_cause_bytes_per_second.iter().map(|(cause, _)| cause.as_str()))
        .collect();
    if record.spans.is_empty() {
        return None;
    }
    let heads = causes.iter().map(|cause| format!(",{}", field(&format!("{CAUSE_PREFIX}{cause}"))));
    let mut table = HEAD.to_owned() + &heads.collect::<String>() + "\n";

    for span in &record.spans {
        let time = span.time_seconds;
        let mut fields = vec![
            field(&variant.name),
            format_number(time),
            format_number(span.run_seconds),
            format_number(span.wall_seconds),
            field(&span.phase),
            span.nodes_up.to_string(),
            span.known_pairs.to_string(),
            span.links_up.to_string(),
            span.lag_p99_us.to_string(),
            field(&active_faults(&variant.faults, time)),
            format_number(span.wire_bytes_per_second),
            format_number(span.delivered_per_second),
            span.convergence_p99_us.map(|us| us.to_string()).unwrap_or_default(),
        ];
        for cause in &causes {
            let rate = span.by_cause_bytes_per_second.iter().find(|(name, _)| name == cause);
            fields.push(format_number(rate.map_or(0.0, |(_, rate)| *rate)));
        }
        table += &(fields.join(",") + "\n");
    }
    Some(table)
}

/// The active faults, by their positions and kinds.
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

/// A line of a table, with access by the names of the columns.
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
        let number: f64 = text.parse().map_err(|_| FileProblem::NoNumber(text.clone()))?;
        if number.abs() <= NUMBER_MAX {
            Ok(number)
        } else {
            Err(FileProblem::Impossible { text: text.clone(), column: name.to_owned() })
        }
    }

    fn parse_integer<N: FromStr>(&self, name: &str) -> Result<N, FileProblem> {
        let text = self.text(name)?;
        text.parse().map_err(|_| FileProblem::NoWholeNumber(text.clone()))
    }
}

/// Reads a table that [`write()`] produced.
pub(crate) fn read(text: &str) -> Result<Vec<Span>, FileProblem> {
    let mut spans = Vec::new();
    let rows = rows(text)?;
    let head = &rows[0];
    for row in &rows[1..] {
        let row = Line { head, fields: row };
        let mut by_cause = Vec::new();
        for name in head {
            if let Some(cause) = name.strip_prefix(CAUSE_PREFIX) {
                by_cause.push((cause.to_owned(), row.parse_float(name)?));
            }
        }
        by_cause.retain(|(_, rate)| *rate != 0.0);
        let span = Span {
            time_seconds: row.parse_float("time_s")?,
            run_seconds: row.parse_float("run_s")?,
            wall_seconds: row.parse_float("wall_s")?,
            phase: row.text("phase")?.clone(),
            wire_bytes_per_second: row.parse_float(WIRE)?,
            by_cause_bytes_per_second: by_cause,
            nodes_up: row.parse_integer("live_nodes")?,
            links_up: row.parse_integer("links")?,
            known_pairs: row.parse_integer("known_pairs")?,
            lag_p99_us: row.parse_integer("lag_p99_us")?,
            delivered_per_second: match row.parse_float("delivered_writes_per_s") {
                Err(FileProblem::MissingColumn(_)) => 0.0,
                parsed => parsed?,
            },
            convergence_p99_us: row.parse_integer("convergence_p99_us").ok(),
        };
        spans.push(span);
    }
    Ok(spans)
}
