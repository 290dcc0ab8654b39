//! Turns bytes into text.

use std::io::Read;

use encoding_rs_io::DecodeReaderBytesBuilder;
use rumormill_protocol::{Error, ErrorKind};

/// The maximum size of a scenario, a recipe or another file of settings.
pub const MAX_CONFIG_BYTES: usize = 1 << 20;

/// Converts UTF-16 with a byte order mark to UTF-8, and removes any such mark. Everything else passes through, so
/// the caller has to check that it is valid.
pub fn decode(file: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(file)
}

/// Reads a whole file. The limit must be a whole number of MiB.
///
/// # Errors
/// If the file is unreadable, too large or not text.
pub fn read(file: impl Read, bytes_max: usize) -> Result<String, Error> {
    let mut bytes = Vec::new();
    decode(file)
        .take(bytes_max as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| Error::from(error).with_kind(ErrorKind::Input).context("cannot read the file"))?;
    if bytes.len() > bytes_max {
        return Err(Error::input(format!("the file is larger than the limit of {} MiB", bytes_max >> 20)));
    }

    let at_end_of =
        |before: &[u8]| not_utf8().context(format!("line {}", before.split(|byte| *byte == b'\n').count()));
    let text = String::from_utf8(bytes)
        .map_err(|error| at_end_of(&error.as_bytes()[..error.utf8_error().valid_up_to()]))?;
    if text.contains('\0') { Err(not_utf8()) } else { Ok(text) }
}

/// The error for bytes that aren't text. That includes NUL, which only another encoding would have.
pub fn not_utf8() -> Error {
    Error::input("the file is not UTF-8 text").hint("save it as UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a\nZürich\n";

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.into(),
            marked.clone().into_bytes(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ] {
            assert_eq!(read(&bytes[..], MAX_CONFIG_BYTES).as_deref(), Ok(TEXT));
        }
    }

    #[test]
    fn other_encodings_and_endless_files_are_refused() {
        assert_eq!(read(&b"a\nZ\xfcrich"[..], MAX_CONFIG_BYTES), Err(not_utf8().context("line 2")));
        assert_eq!(read(&b"a\0b\0"[..], MAX_CONFIG_BYTES), Err(not_utf8()));
        assert!(
            read(std::io::repeat(b'a'), MAX_CONFIG_BYTES).is_err_and(|error| error.message.contains("1 MiB"))
        );
    }
}
