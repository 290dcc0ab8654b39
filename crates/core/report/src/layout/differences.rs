//! How far each backend is from the last one, for `--on sim,local`.

use rumormill_results::{
    Difference, Status, Summary,
    units::{self, NO_VALUE},
};

use super::{Detail, Table};

pub(crate) fn table(summary: &Summary, detail: Detail) -> Option<Table> {
    let mut table = Table::new("first seed", ["difference", "tolerance", "agreement"]);
    for row in &summary.rows {
        let Some(Difference { reference, .. }) = row.differences.first() else { continue };
        let mut sides = summary.rows.iter().filter(|other| [&row.name(), reference].contains(&&other.name()));
        let mark = if sides.any(|side| side.status == Status::Invalid) { " !" } else { "" };

        table.heading(&format!("{} vs. {reference}", row.name()));
        for difference in &row.differences {
            if difference.allowed.is_some() || detail == Detail::AllMetrics {
                table.row(&difference.metric.label(), None, cells(difference, mark));
            }
        }
    }
    (!table.is_empty()).then_some(table)
}

fn cells(difference: &Difference, mark: &str) -> Vec<String> {
    let agreement = match (difference.within, difference.allowed) {
        (Some(true), _) => "within",
        (Some(false), _) => "OUTSIDE",
        (None, Some(_)) => "few samples",
        (None, None) => NO_VALUE,
    };

    vec![
        difference.fraction().map_or_else(|| "from 0".to_owned(), units::change) + mark,
        difference.allowed_fraction().map_or_else(|| NO_VALUE.to_owned(), units::percent),
        agreement.to_owned(),
    ]
}
