//! `diff --across KEY=A,B`: compares two settings within one result.

use anyhow::{bail, ensure};
use rumormill_metrics::Verdict;

use crate::{ComparedCell, Sides};

/// A pseudo-key that selects variants by name.
const VARIANT: &str = "variant";

/// The matrix cells or variants that have the old value, and those that have the new value. Cells that are
/// compared get the same name.
///
/// # Errors
/// If `settings` is not `KEY=A,B`, or if no pair of runs differs only in this key.
pub fn split(cells: &[ComparedCell], settings: &str) -> anyhow::Result<Sides<Vec<ComparedCell>>> {
    let (key, values) = settings.split_once('=').unwrap_or_default();
    let Some((old_value, new_value)) = values.split_once(',').filter(|(_, rest)| !rest.contains(',')) else {
        bail!("give a key and two values, such as node.sync=rumor,delta-tree");
    };
    let mut old = side(cells, key, old_value, values)?;
    let mut new = side(cells, key, new_value, values)?;
    old.retain(|cell| new.iter().any(|other| other.name == cell.name));
    new.retain(|cell| old.iter().any(|other| other.name == cell.name));
    ensure!(!old.is_empty(), "no finished pair of runs differs only in this key");
    // Variants can be named after the compared setting, so give both sides the same name.
    if let Some((old_name, new_name)) = only_variant(&old).zip(only_variant(&new)) {
        let name = if old_name == new_name { old_name } else { format!("{old_name},{new_name}") };
        let runs = old.iter_mut().chain(&mut new).flat_map(|cell| &mut cell.runs);
        for variant in runs.flat_map(|run| &mut run.variants) {
            variant.name.clone_from(&name);
        }
    }
    Ok(Sides { old, new })
}

/// The cells or variants in which `key` has `value`. Their names contain `both_values` instead.
fn side(
    cells: &[ComparedCell],
    key: &str,
    value: &str,
    both_values: &str,
) -> anyhow::Result<Vec<ComparedCell>> {
    let mut side = Vec::new();
    for cell in cells {
        side.extend(match key {
            VARIANT => variant(cell, value),
            _ => setting(cell, key, value).map(|index| rename_cell(cell, index, both_values)),
        });
    }
    ensure!(!side.is_empty(), "no finished run has {key}={value}; available are {}", choices(cells));
    Ok(side)
}

/// A copy of the cell with only one of its variants.
fn variant(cell: &ComparedCell, name: &str) -> Option<ComparedCell> {
    let mut runs = cell.runs.clone();
    for run in &mut runs {
        run.variants.retain(|variant| variant.name == name);
        run.verdict = Verdict::from_variants(&run.variants);
    }
    runs.retain(|run| !run.variants.is_empty());
    (!runs.is_empty()).then(|| ComparedCell { name: cell.name.clone(), runs })
}

/// The keys and values in a cell's name.
fn pairs(cell: &ComparedCell) -> impl Iterator<Item = (&str, &str)> {
    cell.name.split(", ").filter_map(|pair| pair.split_once('='))
}

/// The position of this key and value in a cell's name. `key` can be a whole path or only its last part, such
/// as `partners`. Numbers are compared by value.
fn setting(cell: &ComparedCell, key: &str, value: &str) -> Option<usize> {
    pairs(cell).position(|(path, actual)| {
        let is_key = path == key || path.rsplit('.').next() == Some(key);
        is_key
            && (actual == value
                || parse_number(actual).is_some_and(|actual| Some(actual) == parse_number(value)))
    })
}

fn parse_number(text: &str) -> Option<f64> {
    text.parse().ok()
}

/// A copy of the cell whose name contains both values instead of its own.
fn rename_cell(cell: &ComparedCell, index: usize, values: &str) -> ComparedCell {
    let mut name = Vec::new();
    for (at, (key, own)) in pairs(cell).enumerate() {
        name.push(format!("{key}={}", if at == index { values } else { own }));
    }
    ComparedCell { name: name.join(", "), runs: cell.runs.clone() }
}

/// The name of the only variant, if each run has exactly that one.
fn only_variant(cells: &[ComparedCell]) -> Option<String> {
    let mut runs = cells.iter().flat_map(|cell| &cell.runs);
    let first = runs.clone().next()?.variants.first()?;
    runs.all(|run| matches!(&run.variants[..], [only] if only.name == first.name)).then(|| first.name.clone())
}

/// Lists all keys and values that `--across` accepts.
fn choices(cells: &[ComparedCell]) -> String {
    let mut all = Vec::<(&str, Vec<&str>)>::new();
    let variants = cells.iter().flat_map(|cell| &cell.runs).flat_map(|run| &run.variants);
    let variants = variants.map(|variant| (VARIANT, variant.name.as_str()));
    for (key, value) in cells.iter().flat_map(pairs).chain(variants) {
        match all.iter_mut().find(|(other, _)| *other == key) {
            Some((_, values)) if values.contains(&value) => {}
            Some((_, values)) => values.push(value),
            None => all.push((key, vec![value])),
        }
    }
    let all: Vec<_> = all.into_iter().map(|(key, values)| format!("{key}={}", values.join(","))).collect();
    all.join(" and ")
}
