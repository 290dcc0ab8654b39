//! The names of scenarios and zones, which appear in file names.

use rumormill_protocol::settings::{Syntax, value_schema};
use schemars::Schema;
use toml::Value;

pub(crate) struct Name;

impl Syntax for Name {
    type Parsed = String;

    fn read(value: &Value) -> Option<String> {
        value.as_str().filter(|text| is_name(text)).map(str::to_owned)
    }

    fn write(name: String) -> Value {
        name.into()
    }

    fn schema() -> Schema {
        let expected =
            "1 to 64 letters, digits, dots, hyphens or underscores, starting with a letter or digit";
        value_schema(&["string"], expected)
    }
}

/// Maximum length of a scenario's name, which is part of a directory name.
const MAX_NAME_BYTES: usize = 64;

/// Whether `text` is a valid scenario or zone name.
pub(crate) fn is_name(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.first().is_some_and(u8::is_ascii_alphanumeric)
        && bytes.len() <= MAX_NAME_BYTES
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(byte))
}
