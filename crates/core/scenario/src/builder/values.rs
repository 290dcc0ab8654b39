//! Attaches the file passed to `--values`.

use rumormill_protocol::{Error, settings::Syntax};

use crate::{ScenarioBuilder, ValueFile, Values, settings::syntax::values::KEY};

impl ScenarioBuilder {
    /// Makes `file` available to layers that refer to it by hash.
    pub fn register_value_file(&mut self, file: ValueFile) {
        self.value_file = Some(file);
    }

    /// Uses `file` as the source of values.
    ///
    /// # Errors
    /// If an earlier layer requires a file with a different hash.
    pub fn set_values(&mut self, file: ValueFile) -> Result<(), Error> {
        if let Some(named) = self.values().file().filter(|named| named.sha256() != file.sha256()) {
            return Err(other_file_error(KEY, named.sha256(), file.sha256()));
        }

        self.set_value(KEY, Values::write(Values::File(file.clone())))?;
        self.register_value_file(file);
        Ok(())
    }

    /// The currently selected source of values.
    pub fn values(&self) -> Values {
        let values = self.get(KEY).and_then(Values::read).unwrap_or_default();
        match (values.file(), &self.value_file) {
            (Some(named), Some(offered)) if named.sha256() == offered.sha256() => {
                Values::File(offered.clone())
            }
            _ => values,
        }
    }
}

pub(super) fn other_file_error(key: &str, required: &str, given: &str) -> Error {
    let problem =
        format!("requires a file with SHA-256 hash {required}, but the given file has hash {given}");
    Error::conflict(key, problem, format!("pass the original file, or remove `{key}` from the scenario"))
}
