//! Loads the file or directory passed to `--values`.

mod records;

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use ring::digest::{Context, SHA256};
use rumormill_protocol::{Value, units};
use rumormill_scenario::ValueFile;

use crate::file::{decompress, hex};

/// Why values can't be read.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ValuesError {
    #[error(
        "failed to read the values: {0}\n\
         hint: expected `json`, `random`, a JSON or text file, or a directory with one value per file"
    )]
    Unreadable(#[from] io::Error),
    #[error("no values found\nhint: expected one value per line, or one per file in a directory")]
    Empty,
    #[error("the values exceed {} MiB\nhint: use a smaller sample", ValueFile::BYTES_MAX >> 20)]
    TooLarge,
    #[error(
        "there are more than {} values\nhint: use a smaller sample",
        units::count(ValueFile::COUNT_MAX as u64)
    )]
    TooMany,
    #[error(
        "a value exceeds {} MiB\nhint: put each value on its own line or in its own file",
        ValueFile::VALUE_BYTES_MAX >> 20
    )]
    LongValue,
    #[error("failed to decompress the file: {0}\nhint: check that it is complete, or decompress it yourself")]
    Corrupt(io::Error),
    #[error(
        "the file is not UTF-8 or UTF-16 text\n\
         hint: for binary values or an archive, pass a directory with one value per file, and for other \
         text encodings, use `iconv -f ENCODING -t utf-8`"
    )]
    Binary,
    #[error(
        "invalid or truncated JSON: {0}\n\
         hint: export it again, or keep the valid lines of a JSON Lines file with `jq -cR 'fromjson?' FILE`"
    )]
    InvalidJson(serde_json::Error),
    #[error(
        "the JSON document has no single obvious array of records\n\
         hint: select an array with `jq -c '.NAME[]' FILE` or a map's records with `jq -c '.[]' FILE`, or \
         pass a directory with one value per file"
    )]
    AmbiguousJson,
    #[error(
        "the file has several JSON documents that each hold an array\n\
         hint: use `jq -c '.[]' FILE` or `jq -c '.NAME[]' FILE` if the elements are the records, or \
         `jq -c . FILE` if the documents are"
    )]
    SeveralArrays,
    #[error(
        "most lines are indented, so the records seem to span several lines\n\
         hint: convert them to JSON Lines, or pass a directory with one value per file"
    )]
    NestedText,
}

/// Reads one value from each record or line of a file, or from each file of a directory.
/// Skips empty lines, empty files, hidden files and subdirectories.
///
/// # Errors
/// If the path is unreadable or ambiguous, has no values, or exceeds the limits of [`ValueFile`].
pub fn read_values(path: &Path) -> Result<ValueFile, ValuesError> {
    if path.is_dir() { read_directory(path) } else { read_file(path) }
}

/// The hash matches `sha256sum`.
fn read_file(path: &Path) -> Result<ValueFile, ValuesError> {
    let bytes = read_up_to(File::open(path)?, ValueFile::BYTES_MAX)?;
    let mut hash = Context::new(&SHA256);
    hash.update(&bytes);

    let plain = read_up_to(decompress(&bytes[..])?, ValueFile::BYTES_MAX).map_err(|error| match error {
        ValuesError::Unreadable(cause) => ValuesError::Corrupt(cause),
        other => other,
    })?;
    drop(bytes);

    let text = decode(plain).ok_or(ValuesError::Binary)?;
    finish(hash, records::split(text.trim_start_matches('\u{feff}'))?)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark as PowerShell writes it. Returns `None` for binary data.
fn decode(bytes: Vec<u8>) -> Option<String> {
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => decode_utf16(&bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => decode_utf16(&bytes, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).ok()?,
    };

    // Tar and Protobuf files can be valid UTF-8, while logs can have colors and a stray control character.
    let controls = text.bytes().filter(|byte| matches!(byte, 0x01..=0x08 | 0x0e..=0x1a)).count();
    (!text.contains('\0') && controls <= text.len() / 100).then_some(text)
}

fn decode_utf16(bytes: &[u8], code_unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks() else { return None };
    char::decode_utf16(pairs.iter().copied().map(code_unit)).map(Result::ok).collect()
}

/// Reads one value per file, sorted by name. The hash covers lengths and contents, but not names.
fn read_directory(directory: &Path) -> Result<ValueFile, ValuesError> {
    let entries = fs::read_dir(directory)?.take(ValueFile::COUNT_MAX + 1);
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    if paths.len() > ValueFile::COUNT_MAX {
        return Err(ValuesError::TooMany);
    }
    paths.retain(|path| path.is_file() && !is_hidden(path));
    paths.sort();

    let mut hash = Context::new(&SHA256);
    let mut values = Vec::new();
    let mut bytes_left = ValueFile::BYTES_MAX;
    for path in paths {
        let value = read_up_to(File::open(path)?, bytes_left)?;
        if !value.is_empty() {
            bytes_left -= value.len();
            hash.update(&(value.len() as u64).to_le_bytes());
            hash.update(&value);
            values.push(value.into());
        }
    }
    finish(hash, values)
}

fn read_up_to(reader: impl Read, bytes_max: usize) -> Result<Vec<u8>, ValuesError> {
    let mut bytes = Vec::new();
    reader.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > bytes_max { Err(ValuesError::TooLarge) } else { Ok(bytes) }
}

fn finish(hash: Context, values: Vec<Value>) -> Result<ValueFile, ValuesError> {
    let rejection = match values.len() {
        0 => ValuesError::Empty,
        count if count > ValueFile::COUNT_MAX => ValuesError::TooMany,
        _ if values.iter().any(|value| value.len() > ValueFile::VALUE_BYTES_MAX) => ValuesError::LongValue,
        _ => ValuesError::TooLarge,
    };
    ValueFile::new(hex(hash), values).ok_or(rejection)
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

#[cfg(test)]
mod tests {
    use flate2::{Compression, read::GzEncoder};

    use super::*;

    fn gzip(text: &str) -> Vec<u8> {
        read_up_to(GzEncoder::new(text.as_bytes(), Compression::fast()), 1_000).expect("compressible")
    }

    fn load(bytes: &[u8]) -> Result<ValueFile, ValuesError> {
        let file = tempfile::NamedTempFile::new()?;
        fs::write(&file, bytes)?;
        read_file(file.path())
    }

    #[test]
    fn compression_and_encoding_do_not_change_the_values() {
        let text = "\u{feff}[\"one\", \"twö\"]\r\n";
        let expected = ["one", "twö"].map(|value| Value::from(value.as_bytes()));
        for bytes in [
            text.as_bytes().to_vec(),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            [gzip("one\n"), gzip("twö\n")].concat(),
            zstd::bulk::compress(text.as_bytes(), 1).expect("compressible"),
        ] {
            assert_eq!(load(&bytes).expect("readable").content(), Some(&expected[..]));
        }
    }

    #[test]
    fn binary_files_and_decompression_bombs_are_rejected() {
        for bytes in [&b"\x89PNG\r\n"[..], b"\n\x03one\x12\x03two", &gzip("values.jsonl\0\0ustar\0")] {
            assert!(matches!(load(bytes), Err(ValuesError::Binary)));
        }
        assert!(matches!(load(&gzip("one\ntwo\n")[..15]), Err(ValuesError::Corrupt(_))));

        let mebibyte = zstd::bulk::compress(&vec![b'x'; 1 << 20], 1).expect("compressible");
        assert!(matches!(load(&mebibyte.repeat(10_000)), Err(ValuesError::TooLarge)));
    }
}
