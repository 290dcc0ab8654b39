//! The 2012 revision of MessagePack, as written by hashicorp/go-msgpack.
//!
//! It has a single raw type for strings and bytes, and no 8-bit length for it. Rust libraries write the
//! newer format, which would change message sizes.

use rumormill_protocol::{DecodeError, Reader, Sink};

const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;
const DOUBLE: u8 = 0xcb;

pub(super) fn put_nil(out: &mut impl Sink) {
    out.put(&[NIL]);
}

pub(super) fn put_bool(out: &mut impl Sink, value: bool) {
    out.put(&[if value { TRUE } else { FALSE }]);
}

pub(super) fn put_double(out: &mut impl Sink, value: f64) {
    out.put(&[DOUBLE]);
    out.put(&value.to_be_bytes());
}

pub(super) fn put_number(out: &mut impl Sink, number: u64) {
    let bytes = number.to_be_bytes();
    match number {
        0..0x80 => out.put(&bytes[7..]),
        0x80..0x100 => out.put(&[0xcc, bytes[7]]),
        0x100..0x1_0000 => out.put(&[0xcd, bytes[6], bytes[7]]),
        0x1_0000..0x1_0000_0000 => {
            out.put(&[0xce]);
            out.put(&bytes[4..]);
        }
        _ => {
            out.put(&[0xcf]);
            out.put(&bytes);
        }
    }
}

/// Writes the header of a string, array or map.
fn put_length(out: &mut impl Sink, length: usize, short: u8, short_max: usize, long: u8) {
    let bytes = (length as u32).to_be_bytes();
    match length {
        _ if length <= short_max => out.put(&[short | bytes[3]]),
        0..0x1_0000 => out.put(&[long, bytes[2], bytes[3]]),
        _ => {
            out.put(&[long + 1]);
            out.put(&bytes);
        }
    }
}

/// Writes the header of a raw string.
pub(super) fn put_str_length(out: &mut impl Sink, length: usize) {
    put_length(out, length, 0xa0, 31, 0xda);
}

/// Writes a raw string.
pub(super) fn put_str(out: &mut impl Sink, text: &[u8]) {
    put_str_length(out, text.len());
    out.put(text);
}

pub(super) fn put_array(out: &mut impl Sink, length: usize) {
    put_length(out, length, 0x90, 15, 0xdc);
}

pub(super) fn put_map(out: &mut impl Sink, length: usize) {
    put_length(out, length, 0x80, 15, 0xde);
}

/// Writes a struct field's name and returns the sink for its value. Go sorts fields alphabetically.
pub(super) fn put_field<'a, S: Sink>(out: &'a mut S, name: &str) -> &'a mut S {
    put_str(out, name.as_bytes());
    out
}

pub(super) fn read_bool(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
    match reader.u8()? {
        FALSE => Ok(false),
        TRUE => Ok(true),
        other => Err(DecodeError::Tag(other)),
    }
}

pub(super) fn read_double(reader: &mut Reader<'_>) -> Result<f64, DecodeError> {
    match reader.u8()? {
        DOUBLE => Ok(f64::from_be_bytes(reader.array()?)),
        other => Err(DecodeError::Tag(other)),
    }
}

pub(super) fn read_number(reader: &mut Reader<'_>) -> Result<u64, DecodeError> {
    Ok(match reader.u8()? {
        small @ 0..0x80 => small.into(),
        0xcc => reader.u8()?.into(),
        0xcd => u16::from_be_bytes(reader.array()?).into(),
        0xce => u32::from_be_bytes(reader.array()?).into(),
        0xcf => u64::from_be_bytes(reader.array()?),
        other => return Err(DecodeError::Tag(other)),
    })
}

pub(super) fn read_u32(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    u32::try_from(read_number(reader)?).map_err(|_| DecodeError::Range)
}

fn read_length(reader: &mut Reader<'_>, short: u8, short_max: u8, long: u8) -> Result<usize, DecodeError> {
    let length = match reader.u8()? {
        header if header & !short_max == short => (header & short_max).into(),
        header if header == long => u16::from_be_bytes(reader.array()?).into(),
        header if header == long + 1 => u32::from_be_bytes(reader.array()?) as usize,
        other => return Err(DecodeError::Tag(other)),
    };
    // Each element needs at least one byte.
    if length > reader.remaining() { Err(DecodeError::TooLong) } else { Ok(length) }
}

pub(super) fn read_str<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
    let length = read_length(reader, 0xa0, 31, 0xda)?;
    reader.take(length)
}

pub(super) fn read_array(reader: &mut Reader<'_>) -> Result<usize, DecodeError> {
    read_length(reader, 0x90, 15, 0xdc)
}

pub(super) fn read_map(reader: &mut Reader<'_>) -> Result<usize, DecodeError> {
    read_length(reader, 0x80, 15, 0xde)
}

/// Reads the header of a struct with exactly `fields` fields.
pub(super) fn expect_map(reader: &mut Reader<'_>, fields: usize) -> Result<(), DecodeError> {
    if read_map(reader)? == fields { Ok(()) } else { Err(DecodeError::Range) }
}

/// Reads the name of the next field, which must be `name`. Returns the reader for its value.
pub(super) fn read_field<'r, 'a>(
    reader: &'r mut Reader<'a>,
    name: &str,
) -> Result<&'r mut Reader<'a>, DecodeError> {
    if read_str(reader)? == name.as_bytes() { Ok(reader) } else { Err(DecodeError::Text) }
}

/// Returns `false` and consumes the next value if it is nil.
pub(super) fn is_present(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
    let mut ahead = *reader;
    let is_nil = ahead.u8()? == NIL;
    if is_nil {
        *reader = ahead;
    }
    Ok(!is_nil)
}
