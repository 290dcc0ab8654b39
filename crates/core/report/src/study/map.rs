//! The answer of a study with two parameters: the cheapest variant of each cell.

use std::cmp::Reverse;

use rumormill_metrics::{bandwidth::WIRE, convergence::UNCONVERGED};
use rumormill_protocol::{Unit, text::list, units};

use super::{CONVERGENCE, Study, group_by, skipped_share};
use crate::{
    estimates::{BANDWIDTH_NOISE_SHARE, VariantRuns},
    parameter::Parameter,
    table::Table,
};

/// Explains the cells of a map.
pub(crate) const LEGEND: &str = "A cell has the variant with the lowest bandwidth, its lead over the next one, \
    and its median time until all nodes have a write. Chance explains the lead in a tie. \
    A variant skips a value if a newer one replaces it on its way.";

/// The rows with the lowest bandwidth.
pub(crate) struct Cheapest<'a> {
    /// The cheapest row, and all rows whose bandwidth is not significantly higher.
    pub(crate) rows: Vec<&'a VariantRuns<'a>>,
    /// The other variants, each with its bandwidth as a multiple of the lowest one. The multiples ascend.
    pub(crate) others: Vec<(&'a str, f64)>,
}

impl<'a> Cheapest<'a> {
    /// `None` without rows, or if one has no valid bytes.
    pub(crate) fn among(rows: impl IntoIterator<Item = &'a VariantRuns<'a>>) -> Option<Self> {
        let with_bytes = rows.into_iter().map(|row| Some((row, row.valid_estimate(&WIRE.metric())?)));
        let mut all: Vec<_> = with_bytes.collect::<Option<_>>()?;
        all.sort_by(|(_, left), (_, right)| left.interval.mean.total_cmp(&right.interval.mean));
        let (_, least) = *all.first()?;
        let (tied, others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(_, bytes)| bytes.order(&least, BANDWIDTH_NOISE_SHARE).is_eq());
        let others = others
            .iter()
            .filter_map(|(row, bytes)| Some((row.variant, bytes.relative_to(&least)?.interval.mean)));
        Some(Self { rows: tied.into_iter().map(|(row, _)| row).collect(), others: others.collect() })
    }

    /// The cheapest variants of the cell with these values of two parameters. `None` if a variant is missing.
    pub(crate) fn at(study: &'a Study<'a>, place: [(&Parameter, &str); 2]) -> Option<Self> {
        let is_there = |row: &VariantRuns<'_>| {
            place.iter().all(|(parameter, value)| parameter.value_in(row.cell()) == *value)
        };
        Self::among(complete_cells(study).find(|rows| rows.iter().any(is_there))?)
    }

    /// The only cheapest row. `None` for a tie.
    fn winner(&self) -> Option<&'a VariantRuns<'a>> {
        if let [only] = self.rows[..] { Some(only) } else { None }
    }

    /// The names, such as `delta` or `tie: delta, digest`.
    pub(crate) fn names(&self) -> String {
        let names: Vec<_> = self.rows.iter().map(|row| row.variant).collect();
        format!("{}{}", if names.len() > 1 { "tie: " } else { "" }, names.join(", "))
    }

    /// The convergence, and the writes that do not arrive. A tie has a range of times.
    pub(crate) fn delivery(&self) -> String {
        let mut times: Vec<_> =
            self.rows.iter().filter_map(|row| row.valid_estimate(&CONVERGENCE.metric())).collect();
        times.sort_by(|left, right| left.interval.mean.total_cmp(&right.interval.mean));
        let mut words = Vec::new();
        if let Some((fastest, slowest)) = times.first().zip(times.last()) {
            let is_range = fastest.distance(slowest) > BANDWIDTH_NOISE_SHARE;
            let from = if is_range { format!("{} to ", fastest.shown(Unit::Micros)) } else { String::new() };
            words.push(from + &slowest.shown(Unit::Micros));
        }
        let skipped = self.rows.iter().filter_map(|row| skipped_share(row)).reduce(f64::max);
        words.extend(skipped.map(|share| format!("skips {:.0} %", (share * 100.0).floor())));
        if self.rows.iter().any(|row| row.mean(UNCONVERGED).is_some_and(|writes| writes > 0.0)) {
            words.push("misses writes".to_owned());
        }
        words.join(", ")
    }
}

/// The cells that have all variants.
fn complete_cells<'a>(study: &'a Study<'a>) -> impl Iterator<Item = &'a Vec<VariantRuns<'a>>> {
    let variants = study.cells.iter().map(Vec::len).max();
    study.cells.iter().filter(move |rows| Some(rows.len()) == variants)
}

/// Counts the cells that each variant wins, and says where they lie. `None` if no cell has valid bytes.
pub(crate) fn answer(study: &Study<'_>) -> Option<String> {
    let all: Vec<_> = complete_cells(study).filter_map(Cheapest::among).collect();
    let mut winners = group_by(all.iter().filter_map(Cheapest::winner), |row| row.variant);
    winners.sort_by_key(|(_, rows)| Reverse(rows.len()));
    let Some(((first, first_rows), others)) = winners.split_first() else {
        return (!all.is_empty())
            .then(|| format!("All {} cells are ties: chance explains each lead in bandwidth.", all.len()));
    };
    let mut counts =
        vec![format!("{first} needs the fewest bytes in {} of {} cells", first_rows.len(), all.len())];
    counts.extend(others.iter().map(|(name, rows)| format!("{name} in {}", rows.len())));
    let mut text = list(&counts);
    text += &match all.iter().filter(|cell| cell.winner().is_none()).count() {
        0 => ".".to_owned(),
        1 => ", with 1 tie.".to_owned(),
        ties => format!(", with {ties} ties."),
    };
    for (name, rows) in &winners {
        let ranges: Vec<_> = study.parameters.iter().filter_map(|parameter| range(parameter, rows)).collect();
        if !ranges.is_empty() {
            text += &format!(" {name} wins only with {}.", list(&ranges));
        }
    }
    Some(text + &losers(study))
}

/// A sentence for each variant that is the cheapest nowhere, with the cell in which it comes closest. Each begins with a space.
pub(crate) fn losers(study: &Study<'_>) -> String {
    let all: Vec<_> = complete_cells(study).filter_map(Cheapest::among).collect();
    let mut text = String::new();
    for variant in study.variants() {
        let distances = all.iter().map(|cell| {
            Some((cell.rows[0].cell(), cell.others.iter().find(|(name, _)| *name == variant)?.1))
        });
        let distances: Vec<_> = distances.collect::<Option<_>>().unwrap_or_default();
        if let Some((cell, ratio)) = distances.into_iter().min_by(|left, right| left.1.total_cmp(&right.1)) {
            let place: Vec<_> =
                study.parameters.iter().map(|parameter| parameter.phrase(parameter.value_in(cell))).collect();
            text += &format!(
                " {variant} is never the cheapest, and comes closest with {} ({}×).",
                list(&place),
                units::significant(ratio)
            );
        }
    }
    text
}

/// The values that these rows have, such as `10 to 30 nodes`. `None` if they span all.
fn range(parameter: &Parameter, rows: &[&VariantRuns<'_>]) -> Option<String> {
    let is_used = |value: &String| rows.iter().any(|row| parameter.value_in(row.cell()) == value);
    let labels: Vec<_> =
        parameter.values.iter().filter(|value| is_used(value)).map(|value| parameter.label(value)).collect();
    match &labels[..] {
        [first, .., last] if parameter.is_numeric() => {
            let spans_all = is_used(parameter.values.first()?) && is_used(parameter.values.last()?);
            (!spans_all).then(|| parameter.named(&format!("{first} to {last}")))
        }
        _ => (labels.len() < parameter.values.len()).then(|| parameter.named(&labels.join(" or "))),
    }
}

/// The grid for the terminal, with two lines for each value of the first parameter.
pub(crate) fn table(study: &Study<'_>, [down, across]: [&Parameter; 2]) -> Table {
    let mut table = Table::new(across.values.iter().map(|value| across.phrase(value)).collect());
    for value in &down.values {
        let cells: Vec<_> =
            across.values.iter().map(|other| Cheapest::at(study, [(down, value), (across, other)])).collect();
        let with_lead = |cell: &Cheapest<'_>| match cell.winner().and(cell.others.first().copied()) {
            Some((_, lead)) => format!("{}, lead {}×", cell.names(), units::significant(lead)),
            None => cell.names(),
        };
        table.row(
            down.phrase(value),
            cells.iter().map(|cell| cell.as_ref().map_or_else(|| "–".to_owned(), with_lead)).collect(),
        );
        let deliveries: Vec<_> =
            cells.iter().map(|cell| cell.as_ref().map(Cheapest::delivery).unwrap_or_default()).collect();
        if deliveries.iter().any(|words| !words.is_empty()) {
            table.row(String::new(), deliveries);
        }
    }
    table
}
