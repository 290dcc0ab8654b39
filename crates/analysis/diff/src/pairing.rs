//! Decides which row of the new result is compared with which row of the old one.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use rumormill_protocol::Error;
use rumormill_results::{Point, Row, last_key_segment};
use rumormill_scenario::Protocols;

use crate::{SettingDifferences, Side, SideRow, Sides, comparable::key_differences};

/// A pseudo-key that selects variants by name.
const VARIANT: &str = "variant";

/// The keys whose values are the names of variants.
const VARIANT_KEYS: [&str; 4] = [VARIANT, "protocol", "node.sync", "sync"];

/// The rows of both sides, and which of them are compared. No row is dropped for lack of a partner.
#[derive(Clone, Debug)]
pub struct Pairing<'a> {
    pub(crate) sides: Sides<Side<'a>>,
    pub(crate) pairs: Vec<Pair<'a>>,
    /// What the sides are called.
    pub(crate) names: Sides<String>,
    /// The key that is compared within one result.
    pub(crate) across: Option<String>,
    /// How the scenarios of the pairs differ.
    pub settings: SettingDifferences,
}

/// A new row with its baseline.
#[derive(Clone, Debug)]
pub(crate) struct Pair<'a> {
    pub(crate) rows: Sides<SideRow<'a>>,
    /// What a threshold's selector has to match.
    pub(crate) point: Point,
    /// The sweep point, or both if they differ. Empty outside a sweep.
    pub(crate) point_label: String,
}

impl<'a> Pairing<'a> {
    /// Pairs the sweep points of two results, and then the variants at each point. `protocols` supplies the
    /// `[node]` defaults.
    pub fn of_results(sides: Sides<Side<'a>>, protocols: &Protocols) -> Self {
        let mut points = sides.as_ref().map(|side| {
            let points = side.rows.iter().cloned().into_group_map_by(|own| own.row.point.to_string());
            points.into_values().sorted_by_key(|rows| rows[0].index).collect_vec()
        });
        if let ([only], many) | (many, [only]) = (&mut points.old[..], &mut points.new[..]) {
            // When one side is a single point, pair it with the most similar point of the sweep.
            many.sort_by_cached_key(|rows| {
                key_differences(Sides { old: &only[0], new: &rows[0] }, protocols).len()
            });
        }

        let mut pairs = Vec::new();
        for point in pair_by_name(points.as_ref(), |rows| rows[0].row.point.to_string()) {
            for rows in pair_by_name(point, |own| own.row.variant.clone()) {
                let point_label = arrow(rows.map(|own| own.row.point.to_string()));
                let point = rows.new.row.point.clone();
                pairs.push(Pair { rows: rows.map(Clone::clone), point, point_label });
            }
        }

        let mut pairing = Self::new(sides, pairs, protocols);
        let unpaired = pairing.unpaired();
        let points: (Vec<_>, Vec<_>) =
            pairing.pairs.iter().map(Pair::rows).map(|rows| (&rows.old.point, &rows.new.point)).unzip();
        for (side, rows, points, others) in [
            ("OLD", unpaired.old, points.0, &pairing.sides.new.rows),
            ("NEW", unpaired.new, points.1, &pairing.sides.old.rows),
        ] {
            // Another variant is a change to evaluate, whereas another sweep point makes another experiment.
            for Row { variant, point, .. } in rows {
                let is_own = others.iter().all(|other| other.row.variant != *variant);
                let SettingDifferences { node_settings, experiment_settings, .. } = &mut pairing.settings;
                match points.iter().any(|&paired| paired == point || is_own && paired.agrees_with(point)) {
                    true => node_settings.insert(format!("only {side} has the variant {variant}")),
                    false => experiment_settings.insert(format!("only {side} has the sweep point {point}")),
                };
            }
        }
        pairing
    }

    /// Pairs the rows of one result that differ only in a setting, for `diff --across KEY=A,B`.
    ///
    /// # Errors
    /// If `settings` is not `KEY=A,B`, or if no two rows differ only in this key.
    pub fn of_settings(all: &Side<'a>, settings: &str, protocols: &Protocols) -> Result<Self, Error> {
        let (key, values) = settings.split_once('=').unwrap_or_default();
        let Some((old, new)) = values.split_once(',').filter(|(_, rest)| !rest.contains(',')) else {
            return Err(Error::input("expected a key and exactly two values")
                .hint("for example, `--across node.sync=rumor,delta-tree`"));
        };
        let sides = Sides { old: select(all, key, old)?, new: select(all, key, new)? };
        let mut rows = sides.new.rows.iter();
        let full_key = rows.find_map(|own| own.row.point.find(key, new)).unwrap_or(key).to_owned();

        // Variants can be named after the compared setting.
        let has_one_variant = sides.iter().all(|side| side.only_variant().is_some());
        let mut pairs = Vec::new();
        for (old, new) in sides.old.rows.iter().cartesian_product(&sides.new.rows) {
            // A row that lacks a swept key stands for all of its values.
            let point: Point = old.row.point.pairs().chain(new.row.point.pairs()).collect();
            let shared = point.without(&full_key);
            if shared.agrees_with(&old.row.point) && (has_one_variant || old.row.variant == new.row.variant) {
                let rows = Sides { old, new }.map(Clone::clone);
                pairs.push(Pair { rows, point, point_label: shared.to_string() });
            }
        }
        if pairs.is_empty() {
            return Err(Error::input(format!("no two rows differ only in `{key}`")).hint(choices(all)));
        }

        let mut pairing = Self { across: Some(full_key), ..Self::new(sides, pairs, protocols) };
        if old != new {
            let is_variant = VARIANT_KEYS.contains(&key);
            let prefix = if is_variant { String::new() } else { format!("{}=", last_key_segment(key)) };
            pairing.names = Sides { old, new }.map(|value| format!("{prefix}{value}"));
        }
        Ok(pairing)
    }

    fn new(sides: Sides<Side<'a>>, pairs: Vec<Pair<'a>>, protocols: &Protocols) -> Self {
        let mut settings = SettingDifferences::default();
        pairs.iter().for_each(|pair| settings.add(pair.rows.as_ref(), protocols));
        let names = Sides { old: "old", new: "new" }.map(str::to_owned);
        Self { sides, pairs, names, across: None, settings }
    }

    /// The rows of each side that have no partner.
    pub(crate) fn unpaired(&self) -> Sides<Vec<&'a Row>> {
        let (old, new): (BTreeSet<_>, BTreeSet<_>) =
            self.pairs.iter().map(|pair| (pair.rows.old.index, pair.rows.new.index)).unzip();
        Sides { old: (&self.sides.old, old), new: (&self.sides.new, new) }.map(|(side, paired)| {
            side.rows.iter().filter(|own| !paired.contains(&own.index)).map(|own| own.row).collect()
        })
    }

    /// Whether a change in a metric says something about the nodes, rather than about the experiment.
    pub(crate) fn is_comparable(&self) -> bool {
        self.across.is_some() || self.settings.experiment_settings.is_empty()
    }

    /// The point and the variant of everything that a threshold can select.
    pub fn selectable(&self) -> impl Iterator<Item = (&Point, &str)> {
        let pairs = self.pairs.iter().map(|pair| (&pair.point, pair.rows.new.row.variant.as_str()));
        pairs.chain(self.sides.new.rows.iter().map(|own| (&own.row.point, own.row.variant.as_str())))
    }
}

impl<'a> Pair<'a> {
    pub(crate) fn rows(&self) -> Sides<&'a Row> {
        self.rows.as_ref().map(|own| own.row)
    }

    /// The name by which checks refer to it. Between two results, that is the name of the new row.
    pub(crate) fn name(&self) -> String {
        self.point.row_name(&self.rows.new.row.variant)
    }

    /// Its own name and that of its new row, which differ if that row lacks a swept key.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        [self.name(), self.rows.new.row.name()].into_iter()
    }

    /// The variant, or both if they differ.
    pub(crate) fn variant_label(&self) -> String {
        arrow(self.rows().map(|row| row.variant.clone()))
    }

    /// Its heading in a table.
    pub(crate) fn label(&self) -> String {
        [self.point_label.clone(), self.variant_label()].iter().filter(|part| !part.is_empty()).join(", ")
    }
}

/// Pairs equal names, or everything by position if none are equal.
fn pair_by_name<T>(items: Sides<&Vec<T>>, name: impl Fn(&T) -> String) -> Vec<Sides<&T>> {
    let by_name: BTreeMap<_, _> = items.new.iter().map(|new| (name(new), new)).collect();
    let equal = items.old.iter().filter_map(|old| Some(Sides { old, new: *by_name.get(&name(old))? }));
    match equal.collect_vec() {
        pairs if pairs.is_empty() => {
            items.old.iter().zip(items.new).map(|(old, new)| Sides { old, new }).collect()
        }
        pairs => pairs,
    }
}

fn arrow(names: Sides<String>) -> String {
    names.iter().filter(|name| !name.is_empty()).dedup().join(" → ")
}

/// The rows in which `key` is `value`.
fn select<'a>(all: &Side<'a>, key: &str, value: &str) -> Result<Side<'a>, Error> {
    let mut side = all.clone();
    side.rows.retain(|SideRow { row, .. }| {
        // The rows of our own node are named after their strategy.
        let is_protocol =
            key == "protocol" && row.setup.as_ref().is_some_and(|setup| setup.protocol == value);
        row.point.find(key, value).is_some()
            || VARIANT_KEYS.contains(&key) && row.variant == value
            || is_protocol
    });

    if side.rows.is_empty() {
        return Err(Error::input(format!("no row has `{key}={value}`")).hint(choices(all)));
    }
    if key == "protocol" && side.only_variant().is_none() {
        return Err(Error::input(format!("`{value}` has several strategies"))
            .hint("choose two rows with `--across variant=A,B`"));
    }
    Ok(side)
}

/// Lists all keys and values that `--across` accepts.
fn choices(all: &Side<'_>) -> String {
    let variants = all.rows.iter().map(|own| &own.row.variant).unique().join(",");
    let swept =
        all.summary.parameters().into_iter().map(|axis| format!("{}={}", axis.key, axis.values.join(",")));
    format!("the result has {}", swept.chain([format!("{VARIANT}={variants}")]).join(" and "))
}
