//! Loads the file or directory passed to `--values`.

mod records;

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use ring::digest::{Context, SHA256};
use rumormill_protocol::{Error, Value, format_count};
use rumormill_scenario::ValueFile;
use rumormill_text::{decode, not_utf8};

use crate::file::{blame_file, decompress, hex};

/// Reads one value from each record or line of a file, or from each file of a directory.
/// Skips empty lines, empty files, hidden files and subdirectories.
///
/// # Errors
/// If the path is unreadable or ambiguous, has no values, or exceeds the limits of [`ValueFile`].
pub fn read_values(path: &Path) -> Result<ValueFile, Error> {
    let hint = "expected `json`, `random`, a JSON or text file, or a directory with one value per file";
    let values = if path.is_dir() { read_directory(path) } else { read_file(path) };
    values.map_err(|error| blame_file(error, "failed to read the values", hint))
}

/// The hash matches `sha256sum`.
fn read_file(path: &Path) -> Result<ValueFile, Error> {
    let bytes = read_up_to(File::open(path)?, ValueFile::MAX_BYTES)?;
    let mut hash = Context::new(&SHA256);
    hash.update(&bytes);

    let plain = read_up_to(decode(decompress(&bytes[..])?), ValueFile::MAX_BYTES).map_err(|error| {
        blame_file(
            error,
            "failed to decompress the file",
            "check that it is complete, or decompress it yourself",
        )
    })?;
    drop(bytes);

    let text = String::from_utf8(plain).ok().filter(|text| !is_binary(text)).ok_or_else(|| {
        not_utf8().hint("for binary values or an archive, pass a directory with one value per file")
    })?;
    finish(hash, records::split(&text)?)
}

/// Tar and Protobuf files can be valid UTF-8, while logs can have colors and a stray control character.
fn is_binary(text: &str) -> bool {
    let controls = text.bytes().filter(|byte| matches!(byte, 0x01..=0x08 | 0x0e..=0x1a)).count();
    text.contains('\0') || controls > text.len() / 100
}

/// Reads one value per file, sorted by name. The hash covers lengths and contents, but not names.
fn read_directory(directory: &Path) -> Result<ValueFile, Error> {
    let entries = fs::read_dir(directory)?.take(ValueFile::MAX_COUNT + 1);
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    if paths.len() > ValueFile::MAX_COUNT {
        return Err(too_many_error());
    }
    paths.retain(|path| path.is_file() && !is_hidden(path));
    paths.sort();

    let mut hash = Context::new(&SHA256);
    let mut values = Vec::new();
    let mut bytes_left = ValueFile::MAX_BYTES;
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

fn read_up_to(reader: impl Read, bytes_max: usize) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    reader.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > bytes_max { Err(too_large_error()) } else { Ok(bytes) }
}

fn finish(hash: Context, values: Vec<Value>) -> Result<ValueFile, Error> {
    let rejection = match values.len() {
        0 => Error::input("no values found")
            .hint("expected one value per line, or one per file in a directory"),
        count if count > ValueFile::MAX_COUNT => too_many_error(),
        _ if values.iter().any(|value| value.len() > ValueFile::MAX_VALUE_BYTES) => {
            Error::input(format!("a value exceeds {} MiB", ValueFile::MAX_VALUE_BYTES >> 20))
                .hint("put each value on its own line or in its own file")
        }
        _ => too_large_error(),
    };
    ValueFile::new(hex(hash), values).ok_or(rejection)
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn too_many_error() -> Error {
    Error::input(format!("there are more than {} values", format_count(ValueFile::MAX_COUNT as u64)))
        .hint("use a smaller sample")
}

fn too_large_error() -> Error {
    Error::input(format!("the values exceed {} MiB", ValueFile::MAX_BYTES >> 20)).hint("use a smaller sample")
}
#[cfg(test)]
mod tests {
    use flate2::{Compression, read::GzEncoder};

    use super::*;

    fn gzip(text: &str) -> Vec<u8> {
        read_up_to(GzEncoder::new(text.as_bytes(), Compression::fast()), 1_000).expect("compressible")
    }

    fn load(bytes: &[u8]) -> Result<ValueFile, Error> {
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
            assert!(load(bytes).is_err_and(|error| error.to_string().contains("not UTF-8")));
        }
        assert!(
            load(&gzip("one\ntwo\n")[..15])
                .is_err_and(|error| error.to_string().contains("failed to decompress"))
        );

        let mebibyte = zstd::bulk::compress(&vec![b'x'; 1 << 20], 1).expect("compressible");
        assert!(
            load(&mebibyte.repeat(10_000))
                .is_err_and(|error| error.to_string().contains("the values exceed"))
        );
    }
}
