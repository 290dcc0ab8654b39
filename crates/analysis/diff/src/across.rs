//! `diff --across KEY=A,B`: compares two settings within one result.

use anyhow::{bail, ensure};

use crate::{ComparedPoint, Sides};

/// A pseudo-key that selects variants by name.
const VARIANT: &str = "variant";

/// The matrix cells or variants that have the old value, and those that have the new value. Cells that are
/// compared get the same name.
///
/// # Errors
/// If `settings` is not `KEY=A,B`, or if no pair of runs differs only in this key.
pub fn split(points: &[ComparedPoint], settings: &str) -> anyhow::Result<Sides<Vec<ComparedPoint>>> {
    let (key, values) = settings.split_once('=').unwrap_or_default();
    let Some((old_value, new_value)) = values.split_once(',').filter(|(_, rest)| !rest.contains(',')) else {
        bail!("give a key and two values, such as node.sync=rumor,delta-tree");
    };
    let mut old = side(points, key, old_value, values)?;
    let mut new = side(points, key, new_value, values)?;
    old.retain(|compared_point| new.iter().any(|other| other.name == compared_point.name));
    new.retain(|compared_point| old.iter().any(|other| other.name == compared_point.name));
    ensure!(!old.is_empty(), "no finished pair of runs differs only in this key");
    // Variants can be named after the compared setting, so give both sides the same name.
    if let Some((old_name, new_name)) = only_variant(&old).zip(only_variant(&new)) {
        let name = if old_name == new_name { old_name } else { format!("{old_name},{new_name}") };
        let runs = old.iter_mut().chain(&mut new).flat_map(|compared_point| &mut compared_point.runs);
        for variant in runs.flat_map(|run| &mut run.variants) {
            variant.name.clone_from(&name);
        }
    }
    Ok(Sides { old, new })
}

/// The cells or variants in which `key` has `value`. Their names contain `both_values` instead.
fn side(
    points: &[ComparedPoint],
    key: &str,
    value: &str,
    both_values: &str,
) -> anyhow::Result<Vec<ComparedPoint>> {
    let mut side = Vec::new();
    for compared_point in points {
        side.extend(match compared_point.point.find(key, value) {
            Some(key) => Some(without_key(compared_point, key, both_values)),
            // Sync strategies are variants rather than sweep points.
            None if [VARIANT, "node.sync", "sync"].contains(&key) => variant(compared_point, value),
            None => None,
        });
    }
    ensure!(!side.is_empty(), "no finished run has {key}={value}; available are {}", choices(points));
    Ok(side)
}

/// A copy of the cell with only one of its variants.
fn variant(compared_point: &ComparedPoint, name: &str) -> Option<ComparedPoint> {
    let mut runs = compared_point.runs.clone();
    for run in &mut runs {
        run.variants.retain(|variant| variant.name == name);
    }
    runs.retain(|run| !run.variants.is_empty());
    (!runs.is_empty()).then(|| ComparedPoint { runs, ..compared_point.clone() })
}

/// A copy of the cell whose point lacks the compared key, and whose name has both of its values.
fn without_key(compared_point: &ComparedPoint, compared: &str, values: &str) -> ComparedPoint {
    let name: Vec<_> = compared_point
        .point
        .pairs()
        .map(|(key, own)| format!("{key}={}", if key == compared { values } else { &own }))
        .collect();
    let point = compared_point.point.pairs().filter(|(key, _)| *key != compared).collect();
    ComparedPoint { name: name.join(", "), point, ..compared_point.clone() }
}

/// The name of the only variant, if each run has exactly that one.
fn only_variant(points: &[ComparedPoint]) -> Option<String> {
    let mut runs = points.iter().flat_map(|compared_point| &compared_point.runs);
    let first = runs.clone().next()?.variants.first()?;
    runs.all(|run| matches!(&run.variants[..], [only] if only.name == first.name)).then(|| first.name.clone())
}

/// Lists all keys and values that `--across` accepts.
fn choices(points: &[ComparedPoint]) -> String {
    let mut all = Vec::<(&str, Vec<String>)>::new();
    let variants =
        points.iter().flat_map(|compared_point| &compared_point.runs).flat_map(|run| &run.variants);
    let variants = variants.map(|variant| (VARIANT, variant.name.clone()));
    for (key, value) in points.iter().flat_map(|compared_point| compared_point.point.pairs()).chain(variants)
    {
        match all.iter_mut().find(|(other, _)| *other == key) {
            Some((_, values)) if values.contains(&value) => {}
            Some((_, values)) => values.push(value),
            None => all.push((key, vec![value])),
        }
    }
    let all: Vec<_> = all.into_iter().map(|(key, values)| format!("{key}={}", values.join(","))).collect();
    all.join(" and ")
}
