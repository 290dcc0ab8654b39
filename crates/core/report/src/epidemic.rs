use rumormill_metrics::{EpidemicResult, RunResult, VerdictStatus};
use rumormill_protocol::{text::paragraph, units, units::precise};

use crate::{csv::field, metrics::MARK, table::Table};

/// Shown if there is no value.
const NO_VALUE: &str = "–";

/// The epidemics of a result. Each has a table, with the theoretical values in the last column.
pub(crate) fn epidemics(result: &RunResult) -> String {
    let mut tables = Vec::new();
    for variant in &result.variants {
        if let Some(epidemic) = &variant.epidemic {
            tables.push(rules(epidemic) + &table(epidemic, variant.verdict.status).render());
        }
    }
    tables.join("\n")
}

/// Explains the terms of the table.
pub(crate) fn terms() -> String {
    [
        ("±", "standard error of the mean"),
        ("rounds", "periods of a node's clock"),
        ("copies", "all sent copies of the rumor, divided by the number of nodes"),
        ("residue", "the share of nodes that never knew"),
    ]
    .map(|(term, meaning)| paragraph(&format!("  {term:<12}"), meaning))
    .concat()
}

/// `rounds.csv`: the share of nodes that knew the rumor after each round, averaged over all repetitions.
pub(crate) fn curves(result: &RunResult) -> Option<String> {
    let mut table = "variant,round,share\n".to_owned();
    let mut has_rows = false;
    for variant in &result.variants {
        let known = variant.epidemic.iter().flat_map(|epidemic| &epidemic.known_by_round);
        for (round, share) in known.enumerate() {
            has_rows = true;
            table += &format!("{},{round},{share:.6}\n", field(&variant.name));
        }
    }
    has_rows.then_some(table)
}

fn rules(epidemic: &EpidemicResult) -> String {
    let patience = epidemic.k.map(|k| format!(", k {k}")).unwrap_or_default();
    let rules = format!(
        "{}, fanout {}, calls {}, stop {}{patience}, {} repetitions",
        epidemic.spread,
        units::count(epidemic.fanout),
        epidemic.calls,
        epidemic.stop,
        units::count(epidemic.repetitions)
    );
    paragraph("", &rules)
}

fn table(epidemic: &EpidemicResult, status: VerdictStatus) -> Table {
    let columns = ["mean", "±", "sd", "p99", "repetitions", "theory"];
    let mut table = Table::new(columns.map(str::to_owned).into());
    let EpidemicResult { repetitions, copies_per_node, residue, traffic, standard_errors, theory, .. } =
        epidemic;
    let mark = if status.is_valid() { "" } else { MARK };
    table.heading("Rounds until");
    for (label, rounds, theory) in [
        ("  50 % of the nodes knew", &epidemic.rounds_to_50, theory.rounds_to_50),
        ("  90 % knew", &epidemic.rounds_to_90, theory.rounds_to_90),
        ("  99 % knew", &epidemic.rounds_to_99, theory.rounds_to_99),
        ("  all knew", &epidemic.rounds_to_100, theory.rounds_to_100),
        ("  the last informed node knew", &epidemic.rounds_to_last, None),
        ("  a node knew, mean over nodes", &epidemic.rounds_to_learn, None),
    ] {
        // A mean needs at least 1 repetition, and a deviation needs 2.
        let has_mean = rounds.reached > 0;
        let has_spread = rounds.reached > 1;
        let cells = vec![
            format_value(has_mean.then_some(rounds.mean), mark),
            format_value(has_spread.then_some(rounds.standard_error), mark),
            format_value(has_spread.then_some(rounds.sd), mark),
            format_value(has_mean.then_some(rounds.p99), mark),
            units::count(rounds.reached),
            format_value(theory, ""),
        ];
        table.row(label.to_owned(), cells);
    }
    for (heading, label, value, error, theory) in [
        ("Copies per node", "  until the last knew", copies_per_node, standard_errors.copies_per_node, None),
        ("", "  in total (traffic)", traffic, standard_errors.traffic, None),
        ("Share that never knew", "  residue", residue, standard_errors.residue, theory.residue),
        ("", RESIDUE_BY_TRAFFIC, residue, standard_errors.residue, theory.residue_of_traffic),
    ] {
        if !heading.is_empty() {
            table.heading(heading);
        }
        if label != RESIDUE_BY_TRAFFIC || theory.is_some() {
            let mut cells = vec![String::new(); 6];
            cells[0] = format_value(Some(*value), mark);
            cells[1] = format_value((*repetitions > 1).then_some(error), mark);
            cells[5] = format_value(theory, "");
            table.row(label.to_owned(), cells);
        }
    }
    table
}

/// A row that only epidemics with a formula for it have.
const RESIDUE_BY_TRAFFIC: &str = "  residue, compared with e^-traffic";

fn format_value(value: Option<f64>, mark: &str) -> String {
    value.map_or_else(|| NO_VALUE.to_owned(), |value| precise(value) + mark)
}

/// The formulas of the theoretical values.
pub(crate) fn formulas(result: &RunResult) -> String {
    let mut lines = String::new();
    for theory in result.variants.iter().filter_map(|variant| Some(&variant.epidemic.as_ref()?.theory)) {
        for (what, formula) in [("rounds", &theory.rounds_formula), ("residue", &theory.residue_formula)] {
            if let Some(formula) = formula {
                lines += &paragraph("  theory   ", &format!("{what}: {formula}"));
            }
        }
    }
    lines
}
