//! Partial updates (`workload.change`), in which a write alters a fixed part of its key's previous value.

use std::{collections::BTreeMap, ops::RangeInclusive};

use rand::RngExt;
use rumormill_protocol::{
    Key, NodeId, Random, RandomStream, Value, derive_seed, is_multi_writer, mix, seeded_rng,
};
use rumormill_scenario::{Case, Values};
use serde::de::IgnoredAny;

use super::entries;

/// The last byte of a multibyte UTF-8 character can be any of these.
const CONTINUATION: RangeInclusive<u8> = 0x80..=0xbf;

/// The current value of each key that may be written.
pub(super) struct Changes<'a> {
    case: &'a Case,
    /// A separate stream, so that the times, writers and keys don't depend on the fraction.
    random: Random,
    /// By owner and key. Shared keys have no owner.
    values: BTreeMap<(Option<NodeId>, Key), Value>,
    /// The size of all writes that replaced a value, and how much of it differed.
    written_bytes: u64,
    changed_bytes: u64,
}

impl<'a> Changes<'a> {
    pub(super) fn new(case: &'a Case) -> Self {
        let nodes = (0..case.total_nodes() as u32).map(NodeId);
        let initial =
            nodes.filter(|node| case.writer_index(*node).is_some()).flat_map(|node| entries(case, node));
        Self {
            case,
            random: seeded_rng(derive_seed(case.run.seed, RandomStream::Changes, None)),
            values: initial.map(|entry| (slot(entry.dot.writer, &entry.key), entry.value)).collect(),
            written_bytes: 0,
            changed_bytes: 0,
        }
    }

    /// Derives a key's next value. Returns `None` if it has no value, or if the write needs another size.
    pub(super) fn alter(&mut self, writer: NodeId, key: &Key, bytes: usize) -> Option<Value> {
        let workload = &self.case.workload;
        let slot = slot(writer, key);
        let previous = self
            .values
            .get(&slot)
            .filter(|value| value.len() == bytes || workload.values.file().is_some())?;

        let owner = derive_seed(self.case.run.seed, RandomStream::Changes, slot.0);
        let place = key.bytes().fold(owner, |hash, byte| mix(hash ^ u64::from(byte)));
        // A short random value can be valid UTF-8 by chance.
        let is_text = workload.values != Values::Random && str::from_utf8(previous).is_ok();
        Some(altered(previous, is_text, workload.change, place, &mut self.random))
    }

    /// Records a write, or a delete if there is no value.
    pub(super) fn record(&mut self, writer: NodeId, key: &Key, value: Option<&Value>) {
        let Some(value) = value else { return drop(self.values.remove(&slot(writer, key))) };
        if let Some(previous) = self.values.insert(slot(writer, key), value.clone()) {
            let unchanged = previous.iter().zip(value.iter()).filter(|(old, new)| old == new).count();
            self.written_bytes += value.len() as u64;
            self.changed_bytes += (value.len() - unchanged) as u64;
        }
    }

    /// The fraction of bytes that overwrites really changed, if there were any.
    pub(super) fn fraction(&self) -> Option<f64> {
        (self.written_bytes > 0).then(|| self.changed_bytes as f64 / self.written_bytes as f64)
    }
}

fn slot(writer: NodeId, key: &Key) -> (Option<NodeId>, Key) {
    ((!is_multi_writer(key)).then_some(writer), key.clone())
}

/// Changes `fraction` of a value, starting at `place` and wrapping around. Text changes its digits first, like
/// a counter or timestamp, and then its letters.
fn altered(previous: &[u8], is_text: bool, fraction: f64, place: u64, random: &mut Random) -> Value {
    let mut positions: Vec<usize> = if is_text && serde_json::from_slice::<IgnoredAny>(previous).is_ok() {
        json_content(previous)
    } else {
        (0..previous.len()).collect()
    };
    let first = place % positions.len().max(1) as u64;
    positions.rotate_left(first as usize);
    if is_text {
        let continues = |position| previous.get(position).is_some_and(|byte| CONTINUATION.contains(byte));
        positions.retain(|&at| previous[at].is_ascii_alphanumeric() || continues(at) && !continues(at + 1));
        positions.sort_by_key(|&position| !previous[position].is_ascii_digit());
    }

    let count = (fraction * previous.len() as f64).round().max(fraction.ceil());
    let mut value = previous.to_vec();
    for position in positions.into_iter().take(count as usize) {
        let old = previous[position];
        while value[position] == old {
            value[position] =
                random.random_range(if is_text { similar_characters(old) } else { 0..=u8::MAX });
        }
    }
    value.into()
}

const fn similar_characters(character: u8) -> RangeInclusive<u8> {
    match character {
        // JSON doesn't allow leading zeros.
        b'0'..=b'9' => b'1'..=b'9',
        b'a'..=b'z' => b'a'..=b'z',
        b'A'..=b'Z' => b'A'..=b'Z',
        _ => CONTINUATION,
    }
}

/// The positions in valid JSON that hold data: string values apart from escapes, and digits apart from exponents.
fn json_content(json: &[u8]) -> Vec<usize> {
    let mut positions = Vec::new();
    let mut before_string = 0;
    let mut in_string = false;
    let mut in_exponent = false;

    let mut position = 0;
    while let Some(&byte) = json.get(position) {
        match byte {
            b'"' if in_string => in_string = false,
            b'\\' => position += if json[position + 1] == b'u' { "u0000".len() } else { 1 },
            _ if in_string => positions.push(position),
            b'"' => {
                in_string = true;
                before_string = positions.len();
            }
            // The last string was a field name.
            b':' => positions.truncate(before_string),
            b'e' | b'E' => in_exponent = true,
            b',' => in_exponent = false,
            b'0'..=b'9' if !in_exponent => positions.push(position),
            _ => {}
        }
        position += 1;
    }
    positions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{json::json, values::random_value};

    fn differences(old: &[u8], new: &[u8]) -> Vec<usize> {
        (0..old.len()).filter(|&position| old[position] != new[position]).collect()
    }

    #[test]
    fn successive_values_differ_in_the_same_fraction_and_place() {
        let random = &mut seeded_rng(1);
        for (first, is_text) in [(json(random, 1_000).into(), true), (random_value(random, 1_000), false)] {
            for (fraction, bytes) in [(0.0, 0), (0.0001, 1), (0.05, 50), (0.5, 500)] {
                let second = altered(&first, is_text, fraction, 990, random);
                let third = altered(&second, is_text, fraction, 990, random);
                assert_eq!(differences(&first, &second).len(), bytes);
                assert_eq!(differences(&first, &second), differences(&second, &third));
            }
        }
    }

    #[test]
    fn json_keeps_its_structure() {
        let json = r#"{"v1":[true,null,-0.5e300,10],"a\"b":"x\n\\\ud83d\ude00é:0","c":{"d":false}}"#;
        for seed in 0..50 {
            let changed = altered(json.as_bytes(), true, 0.99, seed, &mut seeded_rng(seed));
            serde_json::from_slice::<serde_json::Value>(&changed).expect("valid JSON");

            let replaced = differences(json.as_bytes(), &changed).into_iter().map(|at| json.as_bytes()[at]);
            assert_eq!(Vec::from_iter(replaced), b"0510x\xa90");
        }
    }
}
