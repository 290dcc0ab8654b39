//! The parameters of a sweep: scenario keys that have a list of values.

use std::collections::BTreeMap;

use itertools::Itertools;
use rumormill_protocol::{parse_duration, settings::KeyUnit};
use rumormill_scenario::{Rate, fixed_unit};

use super::{Point, Row, Summary};
use crate::units::{age, short_bits, short_bytes, short_number, short_percent};

const NODES: &str = "cluster.nodes";
const RATE: &str = "workload.writes_per_second";

/// Display names for keys whose last segment would be unclear.
const NOUNS: [(&str, &str); 17] = [
    (RATE, "writes per second"),
    ("cluster.state_bytes", "state per node"),
    ("cluster.value_bytes", "value size"),
    ("network.loss", "packet loss"),
    ("network.rate", "upload rate"),
    ("workload.write_bytes", "write size"),
    ("fault.nodes", "faulty nodes"),
    ("fault.loss", "fault packet loss"),
    ("fault.at", "fault start"),
    ("fault.for", "fault duration"),
    ("fault.every", "fault interval"),
    ("cluster.age", "cluster age"),
    ("phases.measure", "duration"),
    ("workload.joins_per_second", "join rate"),
    ("workload.leaves_per_second", "leave rate"),
    ("node.sync_interval", "interval"),
    ("node.zone_aware", "zone awareness"),
];

/// A key with at least two values.
#[derive(Clone, Debug)]
pub struct Parameter {
    /// The path in a scenario, such as `cluster.nodes`.
    pub key: String,
    /// The values as a scenario spells them. Numbers are in ascending order.
    pub values: Vec<String>,
    /// The unit that the key declares.
    pub(super) unit: Option<KeyUnit>,
}

/// A numeric parameter value.
pub struct Quantity<'a> {
    /// The value in base units: bytes, seconds, bits per second or a fraction.
    pub number: f64,
    show: fn(f64) -> String,
    /// The suffix of a relative value, such as `%` or `/node`. Otherwise empty.
    pub suffix: &'a str,
}

impl<'a> Quantity<'a> {
    /// Parses a value, or returns `None` if it isn't numeric.
    pub fn read(value: &'a str) -> Option<Self> {
        let (digits, suffix) = value.split_at(value.find(['%', '/']).unwrap_or(value.len()));
        if let Some(number) = digits.parse().ok().filter(|number: &f64| number.is_finite()) {
            Some(Self { number, show: short_number, suffix })
        } else if let Ok(duration) = parse_duration(value) {
            Some(Self { number: duration.as_secs_f64(), show: age, suffix: "" })
        } else {
            Some(Self {
                number: value.parse::<Rate>().ok()?.bits_per_second? as f64,
                show: short_bits,
                suffix: "",
            })
        }
    }
}

impl Parameter {
    /// The keys that have more than one value among these points. Only [`Summary::parameters`](crate::Summary::parameters)
    /// knows the units of `node.*` keys.
    pub fn varied_by<'a>(points: impl IntoIterator<Item = &'a Point>) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for (key, value) in points.into_iter().flat_map(Point::pairs) {
            match all.iter_mut().find(|known| known.key == key) {
                Some(known) if known.values.contains(&value) => {}
                Some(known) => known.values.push(value),
                None => all.push(Self { key: key.to_owned(), values: vec![value], unit: fixed_unit(key) }),
            }
        }

        all.retain(|parameter| parameter.values.len() > 1);
        for Self { values, .. } in all.iter_mut().filter(|parameter| parameter.is_numeric()) {
            let number = |value: &str| Quantity::read(value).map_or(0.0, |quantity| quantity.number);
            values.sort_by(|left, right| number(left).total_cmp(&number(right)));
        }
        all
    }

    /// Chooses the x-axis: the numeric parameter with the most values, or the first on a tie.
    pub fn axis(all: &[Self]) -> Option<&Self> {
        all.iter()
            .rev()
            .filter(|parameter| parameter.is_numeric())
            .max_by_key(|parameter| parameter.values.len())
    }

    /// Whether all values are numbers with the same unit.
    pub fn is_numeric(&self) -> bool {
        let suffix = |value| Quantity::read(value).map(|quantity| quantity.suffix);
        let first = suffix(&self.values[0]);
        first.is_some() && self.values.iter().all(|value| suffix(value) == first)
    }

    /// Whether the values are sizes, which suit a log scale.
    pub fn is_size(&self) -> bool {
        self.is_count() || self.unit == Some(KeyUnit::Bytes)
    }

    /// Whether the values are numbers of nodes or keys.
    pub fn is_count(&self) -> bool {
        ["nodes", "keys_per_node"].contains(&last_key_segment(&self.key))
    }

    /// Whether the key is a setting of the protocol.
    pub fn is_node_setting(&self) -> bool {
        self.key.starts_with("node.")
    }

    /// Whether the key is the write rate.
    pub fn is_write_rate(&self) -> bool {
        self.key == RATE
    }

    /// Whether the key is the write rate, and its values are for the whole cluster.
    pub fn is_total_write_rate(&self) -> bool {
        self.is_write_rate() && self.values.iter().all(|value| !value.contains('/'))
    }

    /// The position of a point on this parameter's axis.
    pub fn position(&self, point: &Point) -> Option<f64> {
        self.number(&point.value(&self.key))
    }

    /// The position of a value on an axis.
    pub fn number(&self, value: &str) -> Option<f64> {
        Quantity::read(value).map(|quantity| quantity.number)
    }

    /// The display name, such as `packet loss`.
    pub fn noun(&self) -> String {
        let known = NOUNS.iter().find(|(key, _)| *key == self.key);
        let mut words = last_key_segment(&self.key)
            .split('_')
            .map(|word| if word == "mult" { "multiplier" } else { word });
        known.map_or_else(|| words.join(" "), |(_, noun)| (*noun).to_owned())
    }

    /// The axis title.
    pub fn title(&self) -> String {
        self.noun() + if self.is_total_write_rate() { " in the cluster" } else { "" }
    }

    /// A value with its unit, such as `5%`.
    pub fn label(&self, value: &str) -> String {
        Quantity::read(value)
            .map_or_else(|| value.to_owned(), |quantity| self.show(quantity.number, &quantity))
    }

    /// A position on the axis with its unit.
    pub fn label_at(&self, number: f64) -> String {
        Quantity::read(&self.values[0]).map(|first| self.show(number, &first)).unwrap_or_default()
    }

    /// Formats `number` in the key's unit, or else in that of the value `like`.
    fn show(&self, number: f64, like: &Quantity<'_>) -> String {
        match self.unit {
            Some(KeyUnit::Bytes) => short_bytes(number),
            Some(KeyUnit::Fraction) => short_percent(number),
            None => (like.show)(number) + like.suffix,
        }
    }

    /// The value at a point with the key's name, such as `100 nodes` or `packet loss 5%`.
    pub fn phrase(&self, point: &Point) -> String {
        let label = self.label(&point.value(&self.key));
        match self.key.as_str() {
            _ if label.is_empty() => format!("any {}", self.noun()),
            "on" => label,
            NODES => format!("{label} nodes"),
            RATE if label.contains('/') => format!("rate {label}"),
            RATE => format!("{label} write{}/s", if label == "1" { "" } else { "s" }),
            _ => format!("{} {label}", self.noun()),
        }
    }
}

impl Summary {
    /// The swept parameter, if it is the only one and its values aren't numbers.
    pub fn only_choice(&self) -> Option<Parameter> {
        self.parameters().into_iter().exactly_one().ok().filter(|axis| !axis.is_numeric())
    }

    /// Groups those of `rows` that differ only along `axis`, in the order of its values.
    pub fn series<'a>(&self, rows: impl IntoIterator<Item = &'a Row>, axis: &Parameter) -> Vec<Vec<&'a Row>> {
        // Without several variants per point, a row may be named after the point.
        let has_variants = self.has_variants();
        let mut indexes = BTreeMap::new();
        let mut all: Vec<Vec<&Row>> = Vec::new();
        for row in rows {
            let others: Vec<_> = row.point.pairs().filter(|(key, _)| *key != axis.key).collect();
            let index = *indexes.entry((has_variants.then_some(&row.variant), others)).or_insert(all.len());
            all.resize(all.len().max(index + 1), Vec::new());
            all[index].push(row);
        }

        for rows in &mut all {
            rows.sort_by_cached_key(|row| {
                let own = row.point.value(&axis.key);
                axis.values.iter().position(|value| *value == own)
            });
        }
        all
    }
}

/// The last part of a key, for column headings.
pub fn last_key_segment(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Conditions;

    #[test]
    fn values_have_the_unit_that_their_key_declares() {
        let conditions = Conditions {
            node_units: [("node.mtu".to_owned(), KeyUnit::Bytes)].into(),
            ..Conditions::default()
        };
        for (key, value, label) in [
            ("workload.change", "0.05", "5%"),
            ("fault.2.loss", "0.05", "5%"),
            ("cluster.state_bytes", "2000", "2 kB"),
            ("node.mtu", "2000", "2 kB"),
            ("node.loss", "2", "2"),
        ] {
            let rows = [value, "1"].map(|value| Row {
                point: Point::from_iter([(key, value.to_owned())]),
                conditions: Some(conditions.clone()),
                ..Row::default()
            });
            let summary = Summary { rows: rows.into(), ..Summary::default() };
            assert_eq!(summary.parameters()[0].label(value), label, "{key}");
        }
    }
}
