//! The `workload.values` key, which selects generated or user-supplied payloads.
//!
//! A scenario stores only the hash and the sizes of the user's file. A shared scenario therefore reveals no
//! data, and an untrusted scenario cannot read a file.

use std::sync::Arc;

use rumormill_protocol::{Error, settings::Syntax};
use schemars::{Schema, json_schema};
use serde::{Deserialize, Serialize};
use toml::Value;

use crate::settings::limits::MAX_WRITE_BYTES;

pub(crate) const KEY: &str = "workload.values";

/// The source of written payloads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Values {
    /// Random bytes.
    Random,
    /// Generated service registry records.
    #[default]
    Json,
    /// User-supplied values, which keep their original sizes.
    File(ValueFile),
}

/// Values loaded from a file or directory. There is at least one, and none is empty.
#[derive(Clone, derive_more::Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ValueFile {
    /// Hex-encoded.
    sha256: String,
    count: usize,
    /// The total size of all values.
    bytes: usize,
    longest_bytes: usize,
    #[serde(skip)]
    #[debug(skip)]
    content: Option<Arc<[rumormill_protocol::Value]>>,
}

impl Values {
    /// The name used in scenarios and results.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Random => "random",
            Self::Json => "json",
            Self::File(_) => "file",
        }
    }

    /// The file, if the values come from one.
    pub const fn file(&self) -> Option<&ValueFile> {
        if let Self::File(file) = self { Some(file) } else { None }
    }

    /// Checks that the payload data is available.
    ///
    /// # Errors
    /// If the scenario refers to a values file that wasn't provided.
    pub fn require_content(&self) -> Result<(), Error> {
        let Some(file) = self.file().filter(|file| file.content.is_none()) else { return Ok(()) };
        Err(missing_file_error(KEY, &file.sha256, "--values"))
    }
}

impl Syntax for Values {
    type Parsed = Self;

    fn read(value: &Value) -> Option<Self> {
        match value.as_str() {
            Some(name) => [Self::Random, Self::Json].into_iter().find(|values| values.name() == name),
            None => value.clone().try_into().ok().filter(ValueFile::is_valid).map(Self::File),
        }
    }

    fn write(values: Self) -> Value {
        match values {
            Self::File(file) => Value::try_from(file).expect("file metadata is representable as TOML"),
            other => other.name().into(),
        }
    }

    fn schema() -> Schema {
        let random = "Incompressible random bytes, like hashes or encrypted data.";
        let json = "Service registry records with IDs, addresses, tags and timestamps.";
        json_schema!({
            "oneOf": [
                { "const": "random", "description": random },
                { "const": "json", "description": json },
                { "type": "object" },
            ],
            "x-expected": r#""random" or "json" (use `--values` to read a file)"#,
        })
    }
}

impl ValueFile {
    /// The maximum total size of a file or directory: 128 MiB.
    pub const MAX_BYTES: usize = 128 << 20;

    /// The maximum number of values.
    pub const MAX_COUNT: usize = 5_000_000;

    /// The maximum size of one value: 10 MiB.
    pub const MAX_VALUE_BYTES: usize = MAX_WRITE_BYTES;

    /// Wraps loaded values and their hex-encoded hash. Returns `None` if the hash is malformed, the list or
    /// any value is empty, or a limit is exceeded.
    pub fn new(sha256: String, values: Vec<rumormill_protocol::Value>) -> Option<Self> {
        let sizes = || values.iter().map(|value| value.len());
        let bytes = sizes().sum();
        let longest_bytes = sizes().max()?;
        let has_empty = sizes().any(|bytes| bytes == 0);
        let file = Self { sha256, count: values.len(), bytes, longest_bytes, content: Some(values.into()) };
        (file.is_valid() && !has_empty).then_some(file)
    }

    /// The hex-encoded SHA-256 hash.
    pub fn sha256(&self) -> &str {
        &self.sha256
    }

    /// The values in file order, or `None` if only the metadata from a scenario is known.
    pub fn content(&self) -> Option<&[rumormill_protocol::Value]> {
        self.content.as_deref()
    }

    pub(crate) const fn mean_bytes(&self) -> f64 {
        self.bytes as f64 / self.count as f64
    }

    pub(crate) const fn longest_bytes(&self) -> usize {
        self.longest_bytes
    }

    fn is_valid(&self) -> bool {
        is_sha256(&self.sha256)
            && (1..=Self::MAX_COUNT).contains(&self.count)
            && (self.count..=Self::MAX_BYTES).contains(&self.bytes)
            && (1..=Self::MAX_VALUE_BYTES).contains(&self.longest_bytes)
    }
}

pub(crate) fn is_sha256(text: &str) -> bool {
    const HEX_DIGITS: usize = 64;
    text.len() == HEX_DIGITS && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

pub(crate) fn missing_file_error(key: &str, sha256: &str, option: &str) -> Error {
    let hint = format!("pass that file with `{option}`, since scenarios don't store its path or contents");
    Error::conflict(key, format!("requires a file with SHA-256 hash {sha256}"), hint)
}
