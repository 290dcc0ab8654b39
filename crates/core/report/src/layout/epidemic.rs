//! Lays out the result of one epidemic (an abstract rumor-spreading simulation) next to its theoretical
//! values.

use rumormill_metrics::{EpidemicResult, EpidemicRun};
use rumormill_protocol::units;

use super::{Block, Fact, Table};
use crate::format::NO_VALUE;

pub(super) fn blocks(run: &EpidemicRun) -> Vec<Block> {
    let theory = &run.epidemic.theory;
    let mut formulas = Vec::new();
    formulas.extend(theory.rounds_formula.as_ref().map(|formula| Fact::new("rounds in theory", formula)));
    formulas.extend(theory.residue_formula.as_ref().map(|formula| Fact::new("residue in theory", formula)));
    formulas.extend(
        theory.residue_predicted_from_traffic.map(|residue| Fact::new("e^-traffic", units::precise(residue))),
    );

    vec![Block::Table(rounds(&run.epidemic)), Block::Table(totals(&run.epidemic)), Block::Facts(formulas)]
}

fn rounds(epidemic: &EpidemicResult) -> Table {
    let theory = &epidemic.theory;
    let mut table = Table::new("rounds until", ["mean", "std. error", "σ", "p99", "samples", "theory"]);
    for (label, rounds, theory) in [
        ("50% know", &epidemic.rounds_to_50, theory.rounds_to_50),
        ("90% know", &epidemic.rounds_to_90, theory.rounds_to_90),
        ("99% know", &epidemic.rounds_to_99, theory.rounds_to_99),
        ("all know", &epidemic.rounds_to_100, theory.rounds_to_100),
        ("the last arrival", &epidemic.rounds_to_last, None),
        ("the mean arrival", &epidemic.rounds_to_learn, None),
    ] {
        let with_samples = |needed, value| show((rounds.reached >= needed).then_some(value));
        let cells = vec![
            with_samples(1, rounds.mean),
            with_samples(2, rounds.standard_error),
            with_samples(2, rounds.sd),
            with_samples(1, rounds.p99),
            units::count(rounds.reached),
            show(theory),
        ];
        table.row(label, cells);
    }
    table
}

fn totals(epidemic: &EpidemicResult) -> Table {
    let errors = &epidemic.standard_errors;
    let mut table = Table::new("", ["mean", "std. error", "theory"]);
    for (label, mean, error, theory) in [
        ("copies per node until the last arrival", epidemic.copies_per_node, errors.copies_per_node, None),
        ("traffic (copies per node in total)", epidemic.traffic, errors.traffic, None),
        ("residue (fraction never informed)", epidemic.residue, errors.residue, epidemic.theory.residue),
    ] {
        let values =
            [(epidemic.repetitions > 0).then_some(mean), (epidemic.repetitions > 1).then_some(error), theory];
        table.row(label, values.map(show).into());
    }
    table
}

fn show(value: Option<f64>) -> String {
    value.map_or_else(|| NO_VALUE.to_owned(), units::precise)
}
