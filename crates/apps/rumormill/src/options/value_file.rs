//! Loads the file or directory passed to `--values`.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
};

use ring::digest::{Context, SHA256};
use rumormill_harness::Error;
use rumormill_protocol::{Value, units};
use rumormill_scenario::ValueFile;

#[derive(Debug, thiserror::Error)]
enum ValuesError {
    #[error(
        "failed to read the values: {0}\n\
         hint: expected `json`, `random`, a file with one value per line, or a directory with one value \
         per file"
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
}

/// Reads one value from each line of a file, or from each file of a directory.
/// Skips empty lines, empty files, hidden files and subdirectories.
///
/// # Errors
/// If the path is unreadable, has no values, or exceeds the limits of [`ValueFile`].
pub(crate) fn read(path: &Path) -> Result<ValueFile, Error> {
    let file = if path.is_dir() { read_directory(path) } else { read_lines(path) };
    file.map_err(|error| Error::BadInput(format!("--values {}: {error}", path.display())))
}

/// Reads one value per line. The hash matches the output of `sha256sum`.
fn read_lines(path: &Path) -> Result<ValueFile, ValuesError> {
    let bytes = read_up_to(path, ValueFile::BYTES_MAX)?;
    let mut hash = Context::new(&SHA256);
    hash.update(&bytes);
    let lines = bytes.split(|&byte| byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let values = lines.filter(|line| !line.is_empty()).take(ValueFile::COUNT_MAX + 1).map(Value::from);
    finish(hash, values.collect())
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
        let value = read_up_to(&path, bytes_left)?;
        if !value.is_empty() {
            bytes_left -= value.len();
            hash.update(&(value.len() as u64).to_le_bytes());
            hash.update(&value);
            values.push(value.into());
        }
    }
    finish(hash, values)
}

fn read_up_to(path: &Path, bytes_max: usize) -> Result<Vec<u8>, ValuesError> {
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > bytes_max { Err(ValuesError::TooLarge) } else { Ok(bytes) }
}

fn finish(hash: Context, values: Vec<Value>) -> Result<ValueFile, ValuesError> {
    let rejection = match values.len() {
        0 => ValuesError::Empty,
        count if count > ValueFile::COUNT_MAX => ValuesError::TooMany,
        _ => ValuesError::LongValue,
    };
    let digits = hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    ValueFile::new(digits, values).ok_or(rejection)
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}
