//! Names and units of a scenario's keys for charts.

use rumormill_scenario::Rate;

use super::frame::{bits, bytes, percent, plain, time};
use crate::matrix::last;

/// Keys whose names say too little or too much.
const TITLES: [(&str, &str); 12] = [
    ("cluster.nodes", "Nodes"),
    ("network.loss", "Packet loss"),
    ("network.rate", "Upload rate"),
    ("workload.write_bytes", "Size of a write"),
    ("fault.nodes", "Nodes with the fault"),
    ("fault.loss", "Packet loss of the fault"),
    ("fault.at", "Time of the fault"),
    ("fault.for", "Length of the fault"),
    ("node.d", "Mesh size D"),
    ("node.suspicion_mult", "Suspicion factor"),
    ("node.retransmit_mult", "Retransmission factor"),
    ("node.full_interval", "Interval of exchanges"),
];

/// Keys whose values are shares from 0 to 1.
const SHARES: [&str; 6] = ["loss", "duplicate", "reorder", "deletes", "shared", "gossip_factor"];

/// Formats a number for an axis.
pub(crate) type PlacedTitle = fn(f64) -> String;

/// The title of a key, such as `Packet loss` for `network.loss`.
pub(crate) fn title(key: &str) -> String {
    if let Some((_, title)) = TITLES.iter().find(|(known, _)| *known == key) {
        return (*title).to_owned();
    }
    let words = last(key).replace('_', " ");
    let mut letters = words.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// Whether the values of a key are sizes, which differ by factors.
pub(crate) fn is_size(key: &str) -> bool {
    ["nodes", "write_bytes", "value_bytes", "keys_per_node"].contains(&last(key))
}

/// A value of a key as a number, with the format for an axis. `None` if it is no number.
pub(crate) fn number(key: &str, value: &str) -> Option<(f64, PlacedTitle)> {
    if let Ok(number) = value.parse() {
        let written: PlacedTitle = match last(key) {
            name if SHARES.contains(&name) => percent,
            name if name.ends_with("_bytes") => bytes,
            _ => plain,
        };
        Some((number, written))
    } else if let Ok(duration) = humantime::parse_duration(value) {
        Some((duration.as_secs_f64(), time))
    } else {
        Some((value.parse::<Rate>().ok()?.bits_per_second? as f64, bits))
    }
}

/// A value of a key with its title and unit, such as `Packet loss 5 %`. The name of a protocol needs no title.
pub(crate) fn value_with_title(key: &str, value: &str) -> String {
    if key == "protocol" {
        return value.to_owned();
    }
    let value = number(key, value).map_or_else(|| value.to_owned(), |(number, written)| written(number));
    format!("{} {value}", title(key))
}
