//! `workload.values`: the content of the values.
//!
//! A scenario stores only the hash and the sizes of the user's file. A shared scenario therefore reveals no data, and
//! an untrusted scenario cannot read a file.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use toml::Value;

use super::WorkloadKey;
use crate::{ScenarioBuilder, ScenarioError, ScenarioKey, limits::WRITE_BYTES_MAX};

pub(crate) const KEY: WorkloadKey = WorkloadKey {
    path: "workload.values",
    accept: |value| Values::read(value).map(|values| values.to_value()),
    describe: || ScenarioKey {
        description: "Content of the values. `--values FILE` takes them from a file, and sets this key \
            to its hash and sizes. The scenario then runs only with `--values` and the same file."
            .to_owned(),
        takes: "\"random\" or \"json\"; only the option --values names a file".to_owned(),
        default: Some(Values::Random.to_value().to_string()),
        values: [
            (Values::Random, "Random bytes, as in hashes and encrypted data. They do not compress."),
            (Values::Json, "Records of a service registry, with ids, addresses, tags and times."),
        ]
        .map(|(values, description)| (values.name().to_owned(), description.to_owned()))
        .into(),
        ..ScenarioKey::default()
    },
};

/// The content of the values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Values {
    /// Random bytes.
    #[default]
    Random,
    /// Records of a service registry.
    Json,
    /// The user's own values, with their own sizes.
    File(ValueFile),
}

/// The values of a file or a directory. There is at least one, and none is empty.
#[derive(Clone, derive_more::Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ValueFile {
    /// In hexadecimal digits.
    sha256: String,
    count: usize,
    /// The size of all values together.
    bytes: usize,
    longest_bytes: usize,
    #[serde(skip)]
    #[debug(skip)]
    content: Option<Arc<[rumormill_protocol::Value]>>,
}

impl Values {
    /// The name in a scenario and a result.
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

    /// Checks that the values can be made.
    ///
    /// # Errors
    /// If they come from a file that the user has not given.
    pub fn require_content(&self) -> Result<(), ScenarioError> {
        let Some(file) = self.file().filter(|file| file.content.is_none()) else { return Ok(()) };
        let problem = format!("come from a file with the SHA-256 hash {}", file.sha256);
        let fix = "a scenario has neither its path nor its data, so add --values with this file";
        Err(ScenarioError::conflict(KEY.path, problem, fix))
    }

    fn read(value: &Value) -> Option<Self> {
        match value.as_str() {
            Some(name) => [Self::Random, Self::Json].into_iter().find(|values| values.name() == name),
            None => value.clone().try_into().ok().filter(ValueFile::is_valid).map(Self::File),
        }
    }

    pub(crate) fn to_value(&self) -> Value {
        match self {
            Self::File(file) => Value::try_from(file).expect("a file has only a text and small numbers"),
            other => other.name().into(),
        }
    }
}

impl ValueFile {
    /// The greatest size of a file, or of all files in a directory: 128 MiB.
    pub const BYTES_MAX: usize = 128 << 20;

    /// The greatest number of values.
    pub const COUNT_MAX: usize = 5_000_000;

    /// The greatest size of one value: 10 MiB.
    pub const VALUE_BYTES_MAX: usize = WRITE_BYTES_MAX;

    /// Creates the file with this hash, in 64 hexadecimal digits. `None` without values, with an empty one, and above the limits.
    pub fn new(sha256: String, values: Vec<rumormill_protocol::Value>) -> Option<Self> {
        let sizes = || values.iter().map(|value| value.len());
        let bytes = sizes().sum();
        let longest_bytes = sizes().max()?;
        let has_empty = sizes().any(|bytes| bytes == 0);
        let file = Self { sha256, count: values.len(), bytes, longest_bytes, content: Some(values.into()) };
        (file.is_valid() && !has_empty).then_some(file)
    }

    /// The hash in hexadecimal digits.
    pub fn sha256(&self) -> &str {
        &self.sha256
    }

    /// The values in the order of the file. `None` if only a scenario has named the file.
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
        const SHA256_HEX_DIGITS: usize = 64;
        self.sha256.len() == SHA256_HEX_DIGITS
            && self.sha256.bytes().all(|digit| digit.is_ascii_hexdigit())
            && (1..=Self::COUNT_MAX).contains(&self.count)
            && (self.count..=Self::BYTES_MAX).contains(&self.bytes)
            && (1..=Self::VALUE_BYTES_MAX).contains(&self.longest_bytes)
    }
}

impl ScenarioBuilder {
    /// Provides the content of a file for layers that name its hash.
    pub fn offer_values(&mut self, file: ValueFile) {
        self.value_file = Some(file);
    }

    /// Takes the values from a file.
    ///
    /// # Errors
    /// If an earlier layer names another file.
    pub fn set_values(&mut self, file: ValueFile) -> Result<(), ScenarioError> {
        if let Some(named) = self.values().file().filter(|named| named.sha256 != file.sha256) {
            let problem = format!(
                "come from a file with the SHA-256 hash {}, and this one has {}",
                named.sha256, file.sha256
            );
            let fix = "give the same file, or remove workload.values from the scenario";
            return Err(ScenarioError::conflict(KEY.path, problem, fix));
        }
        self.set_value(KEY.path, Values::File(file.clone()).to_value())?;
        self.offer_values(file);
        Ok(())
    }

    /// The values that the layers choose.
    pub fn values(&self) -> Values {
        let values = self.get(KEY.path).and_then(Values::read).unwrap_or_default();
        match (values.file(), &self.value_file) {
            (Some(named), Some(offered)) if named.sha256 == offered.sha256 => Values::File(offered.clone()),
            _ => values,
        }
    }
}
