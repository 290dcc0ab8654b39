use rumormill_protocol::{DecodeError, Reader};

/// Appends the length as a little-endian number of 2 bytes, and then the bytes.
pub(super) fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.extend((text.len() as u16).to_le_bytes());
    out.extend(text);
}

pub(super) fn read_text<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
    let length = u16::from_le_bytes(reader.array()?);
    reader.take(length.into())
}
