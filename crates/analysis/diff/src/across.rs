//! `diff --across KEY=A,B`: compares two settings within one result.

use itertools::Itertools;
use rumormill_protocol::Error;
use rumormill_results::{Labels, last_key_segment};

use crate::{ComparedPoint, Sides};

/// A pseudo-key that selects variants by name.
const VARIANT: &str = "variant";

/// The keys whose values are the names of variants.
const VARIANT_KEYS: [&str; 4] = [VARIANT, "protocol", "node.sync", "sync"];

/// Splits a result into the sweep points or variants with the old value and those with the new value.
/// Matching points get the same name, so that they are paired later.
///
/// # Errors
/// If `settings` is not `KEY=A,B`, or if no pair of runs differs only in this key.
pub fn split_by_setting(
    points: &[ComparedPoint],
    settings: &str,
) -> Result<Sides<Vec<ComparedPoint>>, Error> {
    let (key, values) = settings.split_once('=').unwrap_or_default();
    let Some((old_value, new_value)) = values.split_once(',').filter(|(_, rest)| !rest.contains(',')) else {
        return Err(Error::input("expected a key and exactly two values")
            .hint("for example, `--across node.sync=rumor,delta-tree`"));
    };

    let mut old = side(points, key, old_value, values)?;
    let mut new = side(points, key, new_value, values)?;
    old.retain(|point| new.iter().any(|other| other.name == point.name));
    new.retain(|point| old.iter().any(|other| other.name == point.name));
    if old.is_empty() {
        return Err(Error::input(format!("no two finished runs differ only in `{key}`"))
            .hint("to finish the sweep, repeat `run` or `compare` with `--resume`"));
    }

    if old_value != new_value {
        for (points, value) in [(&mut old, old_value), (&mut new, new_value)] {
            let name = if VARIANT_KEYS.contains(&key) {
                value.to_owned()
            } else {
                format!("{}={value}", last_key_segment(key))
            };
            points.iter_mut().for_each(|point| point.side_name = Some(name.clone()));
        }
    }

    // Variants can be named after the compared setting, so give both sides the same name.
    if let Some((old_name, new_name)) = only_variant(&old).zip(only_variant(&new)) {
        let name = if old_name == new_name { old_name } else { format!("{old_name},{new_name}") };
        for saved in old.iter_mut().chain(&mut new).flat_map(|point| &mut point.saved) {
            saved.run.labels.variant.clone_from(&name);
        }
    }
    Ok(Sides { old, new })
}

/// Selects the points or variants where `key` is `value`, and renames the points to show `both_values`.
fn side(
    points: &[ComparedPoint],
    key: &str,
    value: &str,
    both_values: &str,
) -> Result<Vec<ComparedPoint>, Error> {
    let mut side = Vec::new();
    for point in points {
        side.extend(match point.point.find(key, value) {
            Some(key) => Some(without_key(point, key, both_values)),
            // Protocols and sync strategies are variants rather than sweep points.
            None if VARIANT_KEYS.contains(&key) => {
                // The rows of our own node are named after their strategy.
                variant(point, |labels| {
                    labels.variant == value || key == "protocol" && labels.protocol == value
                })
            }
            None => None,
        });
    }

    if side.is_empty() {
        return Err(Error::input(format!("no finished run has `{key}={value}`"))
            .hint(format!("the result has {}", choices(points))));
    }
    if !(key != "protocol" || only_variant(&side).is_some()) {
        return Err(Error::input(format!("`{value}` has several strategies"))
            .hint("choose two rows with `--across variant=A,B`"));
    }
    Ok(side)
}

/// Copies the point, keeping only the selected variants.
fn variant(point: &ComparedPoint, is_selected: impl Fn(&Labels) -> bool) -> Option<ComparedPoint> {
    let saved: Vec<_> = point.saved.iter().filter(|saved| is_selected(&saved.run.labels)).cloned().collect();
    let selected =
        ComparedPoint { name: point.name.clone(), point: point.point.clone(), saved, side_name: None };
    (!selected.saved.is_empty()).then_some(selected)
}

/// Copies the point, removing the compared key from its parameters and showing both values in its name.
fn without_key(point: &ComparedPoint, compared: &str, values: &str) -> ComparedPoint {
    let name: Vec<_> = point
        .point
        .pairs()
        .map(|(key, own)| format!("{key}={}", if key == compared { values } else { &own }))
        .collect();
    let parameters = point.point.pairs().filter(|(key, _)| *key != compared).collect();
    ComparedPoint { name: name.join(", "), point: parameters, ..point.clone() }
}

/// Returns the variant name if all runs have the same one.
fn only_variant(points: &[ComparedPoint]) -> Option<String> {
    let [only] = points.iter().flat_map(ComparedPoint::variant_names).unique().collect_vec()[..] else {
        return None;
    };
    Some(only.to_owned())
}

/// Lists all keys and values that `--across` accepts.
fn choices(points: &[ComparedPoint]) -> String {
    let mut all = Vec::<(&str, Vec<String>)>::new();
    let variants =
        points.iter().flat_map(ComparedPoint::variant_names).map(|name| (VARIANT, name.to_owned()));
    for (key, value) in points.iter().flat_map(|point| point.point.pairs()).chain(variants) {
        match all.iter_mut().find(|(other, _)| *other == key) {
            Some((_, values)) if values.contains(&value) => {}
            Some((_, values)) => values.push(value),
            None => all.push((key, vec![value])),
        }
    }

    let all: Vec<_> = all.into_iter().map(|(key, values)| format!("{key}={}", values.join(","))).collect();
    all.join(" and ")
}
