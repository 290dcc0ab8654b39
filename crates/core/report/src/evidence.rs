//! Names the nodes and moments behind a row's peaks and errors.

use std::cmp::Reverse;

use itertools::Itertools;
use rumormill_results::{Metric, Row, RunEntry, Summary, metric, text::list, units::pluralize};

use crate::format::{moment, row_name};

/// Who is behind a row's value of a metric, as in `n3 at 42 s in run 2`. `None` unless that is a single node.
pub(crate) fn source(summary: &Summary, row: &Row, metric: Metric) -> Option<String> {
    let run = summary.worst_run(row, metric)?;
    let who = match metric {
        metric::BANDWIDTH_MAX => {
            run.evidence.peak.map(|peak| format!("n{} at {}", peak.node, moment(peak.at_seconds)))?
        }
        metric::BANDWIDTH_NODE_MAX => busiest_node(run)?,
        _ => return None,
    };
    Some(who + &in_run(row, run))
}

/// `n7` or `the seed n0`. Results of method 1 don't say.
pub(crate) fn busiest_node(run: &RunEntry) -> Option<String> {
    let role = if run.evidence.is_busiest_node_seed { "the seed " } else { "" };
    Some(format!("{role}n{}", run.evidence.busiest_node?))
}

/// One undelivered write of the row that has the most.
pub(crate) fn undelivered_write(summary: &Summary, rows: &[&Row]) -> Option<String> {
    let row = rows.iter().rev().max_by_key(|row| row.metrics.count(metric::UNDELIVERED))?;
    let run = summary.worst_run(row, metric::UNDELIVERED)?;
    let write = run.evidence.undelivered_write.as_ref()?;

    let place = place(summary, row, run);
    let key = write.key.as_ref().map(|key| format!(" to the key {key:?}")).unwrap_or_default();
    Some(format!(
        "undelivered{place}, for example: the write of n{}{key} at {}",
        write.writer,
        moment(write.at_seconds)
    ))
}

/// The nodes that were declared dead most often, in the run that has the worst of them.
pub(crate) fn false_positives(summary: &Summary, rows: &[&Row]) -> Option<String> {
    let affected = rows.iter().filter(|row| row.metrics.count(metric::FALSE_POSITIVES) > 0);
    let runs = affected.flat_map(|&row| summary.runs_of(row).into_iter().map(move |run| (row, run)));
    let (row, run) =
        runs.min_by_key(|(_, run)| Reverse(run.evidence.false_positives.first().map(|worst| worst.times)))?;

    let members = run.evidence.false_positives.iter();
    let names =
        members.map(|member| format!("n{} ({})", member.node, pluralize(member.times, "time", "times")));
    let names = names.collect_vec();
    let place = place(summary, row, run);
    (!names.is_empty())
        .then(|| format!("declared dead most often{place}: {}, counting each observer", list(&names)))
}

/// Says which run of which row something is about, unless there is only one.
fn place(summary: &Summary, row: &Row, run: &RunEntry) -> String {
    let mut place = in_run(row, run);
    if summary.rows.len() > 1 {
        place += &format!(" ({})", row_name(summary, row, &summary.parameters()));
    }
    place
}

fn in_run(row: &Row, run: &RunEntry) -> String {
    if row.samples.runs > 1 { format!(" in run {}", run.repetition) } else { String::new() }
}
