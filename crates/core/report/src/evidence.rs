//! Names the nodes and moments behind a row's peaks and errors.

use itertools::Itertools;
use rumormill_results::{Metric, Row, RunEntry, Summary, format::pluralize, metric, text::list};

use crate::format::{moment, row_name};

/// Who is behind a row's value of a metric, as in `n3 at 42 s in run 2`. `None` unless that is a single node.
pub(crate) fn source(summary: &Summary, row: &Row, metric: Metric) -> Option<String> {
    let run = summary.worst_run(row, metric)?;
    let who = match metric {
        metric::BANDWIDTH_MAX => {
            run.evidence.peak.map(|peak| format!("n{} at {}", peak.node, moment(peak.at_seconds)))?
        }
        metric::BANDWIDTH_NODE_MAX => format!("n{}", run.evidence.busiest_node?),
        _ => return None,
    };
    Some(who + &in_run(row, run))
}

/// One undelivered write of the row that has the most.
pub(crate) fn undelivered_write(summary: &Summary, rows: &[&Row]) -> Option<String> {
    let (run, place) = worst_run(summary, rows, metric::UNDELIVERED)?;
    let write = run.evidence.undelivered_write.as_ref()?;
    let key = write.key.as_ref().map(|key| format!(" to the key {key:?}")).unwrap_or_default();
    Some(format!(
        "undelivered{place}, for example: the write of n{}{key} at {}",
        write.writer,
        moment(write.at_seconds)
    ))
}

/// The nodes that were declared dead most often, in the row that has the most false positives.
pub(crate) fn false_positives(summary: &Summary, rows: &[&Row]) -> Option<String> {
    let (run, place) = worst_run(summary, rows, metric::FALSE_POSITIVES)?;
    let members = run.evidence.false_positives.iter();
    let names =
        members.map(|member| format!("n{} ({})", member.node, pluralize(member.times, "time", "times")));
    let names = names.collect_vec();
    (!names.is_empty()).then(|| format!("declared dead most often{place}: {}", list(&names)))
}

/// The run with the most errors in the row with the most, and the words that say which that is.
fn worst_run<'a>(summary: &'a Summary, rows: &[&Row], metric: Metric) -> Option<(&'a RunEntry, String)> {
    let row = rows.iter().rev().max_by_key(|row| row.metrics.count(metric))?;
    let run = summary.worst_run(row, metric)?;
    let mut place = in_run(row, run);
    if summary.rows.len() > 1 {
        place += &format!(" ({})", row_name(summary, row, &summary.parameters()));
    }
    Some((run, place))
}

fn in_run(row: &Row, run: &RunEntry) -> String {
    if row.samples.runs > 1 { format!(" in run {}", run.repetition) } else { String::new() }
}
