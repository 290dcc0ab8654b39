use rumormill_metrics::{Difference, FEW_FAILURES, Metric, RunResult, sections};
use rumormill_protocol::{text::paragraph, units};

use crate::{metrics::MARK, notes::Detail, table::Table};

/// The differences of each variant from the reference, and whether they are within the allowed limits.
/// The reference is the last variant.
pub(crate) fn differences(result: &RunResult, detail: Detail) -> String {
    let Some(first) = result.differences.first() else { return String::new() };
    let names = result.variants.iter().map(|variant| &variant.name);
    let names: Vec<_> = names.filter(|name| **name != first.reference).cloned().collect();
    let mut table = Table::new([&["allowed".to_owned()], &names[..]].concat());
    for metric in sections(&result.variants).iter().flat_map(|section| &section.metrics) {
        let differences: Vec<_> =
            result.differences.iter().filter(|difference| difference.metric == metric.path).collect();
        let all: Vec<_> = names
            .iter()
            .map(|name| differences.iter().find(|difference| difference.variant == *name))
            .collect();
        if all.iter().all(Option::is_none) {
            continue;
        }
        let allowed = all.iter().find_map(|difference| difference.as_ref()?.allowed_share());
        if allowed.is_none() && detail == Detail::Main {
            continue;
        }
        let mut cells =
            vec![allowed.map_or_else(String::new, |share| format!("± {}", units::percent(share)))];
        cells.extend(all.iter().map(|difference| {
            difference.map_or_else(|| "–".to_owned(), |difference| cell(result, metric, difference))
        }));
        table.row(format!("  {}", metric.label), cells);
    }
    let has_few = result
        .differences
        .iter()
        .any(|difference| difference.allowed.is_some() && difference.within.is_none());
    let few = format!(
        "Medians are not judged if there are fewer than {FEW_FAILURES} failures or writes, or if the run ended before the events."
    );
    format!("Differences from {}, relative to it\n", first.reference)
        + &table.render()
        + &if has_few { paragraph("  (few)  ", &few) } else { String::new() }
}

fn cell(result: &RunResult, metric: &Metric, difference: &Difference) -> String {
    let mut compared = result
        .variants
        .iter()
        .filter(|variant| variant.name == difference.variant || variant.name == difference.reference);
    // A variant that was interrupted before its measured phase has no ratio.
    if compared.clone().any(|variant| variant.measured_seconds == 0.0) {
        return "–".to_owned();
    }
    let distance = difference
        .share()
        .map_or_else(|| format!("{} for 0", metric.unit.show(difference.value)), units::change);
    let judged = match (difference.within, difference.allowed) {
        (Some(true), _) => " within",
        (Some(false), _) => " OUTSIDE",
        (None, Some(_)) => " (few)",
        (None, None) => "",
    };
    let valid = compared.all(|variant| variant.verdict.status.is_valid());
    distance + judged + if valid { "" } else { MARK }
}
