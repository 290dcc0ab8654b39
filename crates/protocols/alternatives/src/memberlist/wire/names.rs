//! Member names, generated from a pattern and the node ID.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use rumormill_protocol::{
    DecodeError, Error, NodeId, Reader, Sink, mix,
    settings::{Syntax, Value, value_schema},
};
use schemars::Schema;

use super::msgpack::{put_str, put_str_length, read_str};
use crate::common::MAX_MEMBERS;

/// The default pattern.
pub(crate) const DEFAULT_PATTERN: &str = "n{}";

/// The placeholder for the node ID.
const NUMBER: &str = "{}";

/// The letters and digits of ULIDs (Crockford's base 32).
const LETTERS: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// Number of leading `?` characters that encode the node ID, which makes names unique.
const NUMBER_LETTERS: u32 = 4;

/// Number of distinct strings of [`NUMBER_LETTERS`] characters. Must be at least [`MAX_MEMBERS`].
const CODES: u64 = (LETTERS.len() as u64).pow(NUMBER_LETTERS);

/// A multiplier that scrambles node IDs. `DECODER` is its inverse modulo `CODES`.
const ENCODER: u64 = 1_038_073;
const DECODER: u64 = 461_641;

/// Checks that a pattern yields unique names.
pub(crate) fn check(pattern: &str) -> Result<(), Error> {
    let letters = pattern.matches('?').count();
    if pattern.contains(NUMBER) || letters >= NUMBER_LETTERS as usize {
        return Ok(());
    }
    Err(Error::conflict(
        "node.name",
        format!("is \"{pattern}\", so several nodes would have the same name"),
        "add `{}` for the node ID, or at least four `?`",
    ))
}

pub(super) fn put_name(out: &mut impl Sink, id: NodeId, pattern: &str) {
    // Fast path: simulations write millions of names, nearly always with the default pattern.
    if pattern == DEFAULT_PATTERN {
        put_numbered(out, id);
    } else {
        put_pattern(out, id, pattern);
    }
}

#[inline]
fn put_numbered(out: &mut impl Sink, id: NodeId) {
    let mut text = *b"n0000000000";
    let mut rest = id.0;
    let mut first = text.len();
    loop {
        first -= 1;
        text[first] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }

    text[first - 1] = b'n';
    put_str(out, &text[first - 1..]);
}

fn put_pattern(out: &mut impl Sink, id: NodeId, pattern: &str) {
    let number = id.0.to_string();
    let (before, number, after) = match split(pattern) {
        Some((before, after)) => (before, number.as_bytes(), after),
        None => (pattern.as_bytes(), &[][..], &[][..]),
    };

    put_str_length(out, before.len() + number.len() + after.len());
    let mut letters = Letters { id, written: 0, rest: 0 };
    letters.put(out, before);
    out.put(number);
    letters.put(out, after);
}

/// Splits a pattern around its first `{}`.
fn split(pattern: &str) -> Option<(&[u8], &[u8])> {
    let pattern = pattern.as_bytes();
    let index = pattern.windows(NUMBER.len()).position(|part| part == NUMBER.as_bytes())?;
    Some((&pattern[..index], &pattern[index + NUMBER.len()..]))
}

/// A pseudorandom character sequence derived from the node ID.
struct Letters {
    id: NodeId,
    written: u32,
    /// Upcoming characters, as base-32 digits.
    rest: u64,
}

impl Letters {
    /// Writes part of a pattern, replacing each `?`.
    fn put(&mut self, out: &mut impl Sink, part: &[u8]) {
        if !part.contains(&b'?') {
            return out.put(part);
        }
        for &byte in part {
            out.put(&[if byte == b'?' { self.next_letter() } else { byte }]);
        }
    }

    fn next_letter(&mut self) -> u8 {
        /// 64 random bits are enough for 12 letters.
        const LETTERS_PER_DRAW: u32 = 12;
        let number = u64::from(self.id.0);
        if self.written == 0 {
            self.rest = number * ENCODER % CODES;
        } else if self.written % LETTERS_PER_DRAW == NUMBER_LETTERS {
            self.rest = mix((u64::from(self.written) << 32) | number);
        }

        self.written += 1;
        let letter = LETTERS[(self.rest % LETTERS.len() as u64) as usize];
        self.rest /= LETTERS.len() as u64;
        letter
    }
}

pub(super) fn read_name(reader: &mut Reader<'_>, pattern: &str) -> Result<NodeId, DecodeError> {
    let text = read_str(reader)?;
    let number = number_in(text, pattern).filter(|&number| number < MAX_MEMBERS as u64);
    let id = number.map(|number| NodeId(number as u32)).ok_or(DecodeError::UnknownIdentity)?;
    let mut expected = Vec::new();
    put_name(&mut expected, id, pattern);
    if expected.ends_with(text) { Ok(id) } else { Err(DecodeError::UnknownIdentity) }
}

/// Extracts the node ID from a name without validating the rest.
fn number_in(text: &[u8], pattern: &str) -> Option<u64> {
    if let Some((before, after)) = split(pattern) {
        return number(text.get(before.len()..text.len().checked_sub(after.len())?)?);
    }
    let positions = pattern.bytes().enumerate().filter(|(_, byte)| *byte == b'?').map(|(index, _)| index);
    let mut code = 0;
    for (index, value) in positions.zip((0..NUMBER_LETTERS).map(|power| (LETTERS.len() as u64).pow(power))) {
        let letter = LETTERS.iter().position(|letter| Some(letter) == text.get(index))?;
        code += letter as u64 * value;
    }
    Some(code * DECODER % CODES)
}

/// Parses a decimal number without leading zeros.
pub(super) fn number(digits: &[u8]) -> Option<u64> {
    let is_canonical =
        digits.iter().all(u8::is_ascii_digit) && (digits.len() == 1 || digits.first() != Some(&b'0'));
    if !is_canonical {
        return None;
    }
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// The syntax of `node.name`.
pub(crate) struct Pattern;

impl Syntax for Pattern {
    type Parsed = &'static str;

    fn read(value: &Value) -> Option<&'static str> {
        let text = value.as_str()?;
        let is_valid = (1..=128).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        if is_valid { intern(text) } else { None }
    }

    fn write(pattern: &'static str) -> Value {
        pattern.into()
    }

    fn schema() -> Schema {
        value_schema(&["string"], "a string of 1 to 128 printable ASCII characters without spaces")
    }
}

/// Interns a string by leaking it. Returns `None` once the pool is full.
fn intern(text: &str) -> Option<&'static str> {
    const MAX_TEXTS: usize = 1 << 16;
    static TEXTS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

    let mut texts = TEXTS.lock();
    if let Some(known) = texts.get(text) {
        return Some(known);
    }
    if texts.len() >= MAX_TEXTS {
        return None;
    }

    let text = Box::leak(Box::from(text));
    texts.insert(text);
    Some(text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn name(number: u32, pattern: &str) -> String {
        let mut out = Vec::new();
        put_name(&mut out, NodeId(number), pattern);
        assert_eq!(read_name(&mut Reader::new(&out), pattern), Ok(NodeId(number)), "{pattern}");
        let text = read_str(&mut Reader::new(&out)).expect("a valid string");
        String::from_utf8(text.to_vec()).expect("ASCII")
    }

    #[test]
    fn names_follow_their_pattern_and_round_trip() {
        for number in [0, 9, 17, 1_234, MAX_MEMBERS as u32 - 1] {
            assert_eq!(name(number, DEFAULT_PATTERN), format!("n{number}"));
            assert_eq!(name(number, "n{}.global"), format!("n{number}.global"));
            assert_eq!(name(number, "{}{}"), format!("{number}{{}}"));
            assert_eq!(name(number, "a-??-{}-?").len(), format!("a-xx-{number}-x").len());
            let pod = name(number, "web-?????");
            assert!(pod.starts_with("web-"), "{pod}");
            assert_eq!(pod.len(), 9, "{pod}");
            assert!(!pod.contains('?'), "{pod}");
        }
    }

    #[test]
    fn random_names_are_unique_and_uniform_at_each_position() {
        let ids: Vec<_> = (0..10_000).map(|number| name(number, &"?".repeat(26))).collect();
        assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len());
        for index in 0..26 {
            let count = |letter: &u8| ids.iter().filter(|id| id.as_bytes()[index] == *letter).count();
            assert!(LETTERS.iter().map(count).all(|count| (230..400).contains(&count)), "position {index}");
        }
        let short: BTreeSet<_> = (0..10_000).map(|number| name(number, "????")).collect();
        assert_eq!(short.len(), 10_000);
    }

    #[test]
    fn a_pattern_needs_a_number_or_four_letters() {
        for (pattern, is_valid) in [("n{}", true), ("????", true), ("web-???", false), ("web", false)] {
            assert_eq!(check(pattern).is_ok(), is_valid, "{pattern}");
        }
    }
}
