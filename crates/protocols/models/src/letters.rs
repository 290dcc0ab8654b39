//! Values for products that carry only text.

use rumormill_protocol::Value;

const LETTERS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// Replaces each byte of a value with a letter or a digit.
pub(crate) fn to_letters(value: &[u8]) -> Value {
    value.iter().map(|&byte| LETTERS[usize::from(byte) % LETTERS.len()]).collect()
}
