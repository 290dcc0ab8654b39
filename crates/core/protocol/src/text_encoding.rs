//! Binary values in nodes that carry only text.

const LETTERS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// The way in which a protocol turns a binary value into text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextEncoding {
    /// Each 3 bytes become 4 characters (RFC 4648), so the text has all information.
    Base64,
    /// Each byte becomes one of 62 letters and digits. The text has the same length, and a quarter less information.
    Letters,
}

/// Replaces each byte with a letter or a digit, as [`TextEncoding::Letters`] does.
pub fn to_letters(value: &[u8]) -> String {
    value.iter().map(|&byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()])).collect()
}
