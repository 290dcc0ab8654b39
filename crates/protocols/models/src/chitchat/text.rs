use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use rumormill_protocol::{DecodeError, Reader};

/// A value as the library carries it. An application has to encode all values that are not UTF-8.
pub(super) fn to_text(value: &[u8]) -> Cow<'_, [u8]> {
    match str::from_utf8(value) {
        Ok(_) => value.into(),
        Err(_) => BASE64_STANDARD.encode(value).into_bytes().into(),
    }
}

/// Appends the length as a little-endian number of 2 bytes, and then the bytes.
pub(super) fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.extend((text.len() as u16).to_le_bytes());
    out.extend(text);
}

pub(super) fn read_text<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
    let length = u16::from_le_bytes(reader.array()?);
    reader.take(length.into())
}
