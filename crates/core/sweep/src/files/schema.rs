//! The versions of `summary.json` and `result.json`, and the upgrades that let an older file open.
//!
//! Files are upgraded in memory as they are read, and never rewritten.

use rumormill_protocol::Error;
use rumormill_results::{Run, Summary};
use serde_json::Value;

/// Converts a file from one version to the next.
type Upgrade = fn(&mut Value);

/// The format of `summary.json`.
pub const SUMMARY: Schema =
    Schema { file: Summary::FILE, first_released: 5, current: Summary::SCHEMA_VERSION, upgrades: &[] };

/// The format of a run's `result.json`.
pub const RUN: Schema =
    Schema { file: "the file", first_released: 7, current: Run::SCHEMA_VERSION, upgrades: &[] };

/// The hint for valid JSON that doesn't fit its schema. A new backend or status doesn't change the version.
pub(super) const MAYBE_NEWER: &str = "if a newer version of rumormill saved this file, upgrade rumormill";

/// A file format with a `schema_version`.
pub struct Schema {
    /// What an error calls the file.
    file: &'static str,
    first_released: u32,
    current: u32,
    /// One for each version from `first_released` up to the current one.
    upgrades: &'static [Upgrade],
}

impl Schema {
    /// Converts a file to the current version. One without a version is left for the parser to reject.
    ///
    /// # Errors
    /// If the file is newer than this build, or older than the first release.
    pub fn upgrade(&self, json: &mut Value) -> Result<(), Error> {
        let Some(found) = json["schema_version"].as_u64() else { return Ok(()) };
        for upgrade in self.upgrades_from(found)? {
            upgrade(json);
        }
        json["schema_version"] = self.current.into();
        Ok(())
    }

    /// The upgrades that a file of this version needs, in order.
    pub(super) fn upgrades_from(&self, found: u64) -> Result<&[Upgrade], Error> {
        let unsupported = |age| {
            Error::input(format!(
                "{} was saved by {age} version of rumormill (schema version {found})",
                self.file
            ))
        };
        if found > self.current.into() {
            return Err(unsupported("a newer").hint("upgrade rumormill"));
        }

        let first = found.checked_sub(self.first_released.into());
        let last = (self.current - self.first_released) as usize;
        first.and_then(|first| self.upgrades.get(first as usize..last)).ok_or_else(|| {
            unsupported("an older")
                .hint("read it with the version that saved it, or repeat the benchmark with a new `--out`")
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_version_since_the_first_release_has_an_upgrade() {
        for schema in [SUMMARY, RUN] {
            assert_eq!(
                schema.first_released + schema.upgrades.len() as u32,
                schema.current,
                "{}",
                schema.file
            );
        }
    }

    #[test]
    fn a_file_gets_the_upgrades_since_its_version_in_order() {
        let schema = Schema {
            file: "the file",
            first_released: 3,
            current: 5,
            upgrades: &[
                |json| json["time_ms"] = json["time"].take(),
                |json| json["time_us"] = json["time_ms"].take().as_u64().map(|ms| ms * 1_000).into(),
            ],
        };

        for mut saved in [
            json!({ "schema_version": 3, "time": 7 }),
            json!({ "schema_version": 4, "time_ms": 7 }),
            json!({ "schema_version": 5, "time_us": 7_000 }),
        ] {
            schema.upgrade(&mut saved).expect("a released version");
            assert_eq!([&saved["schema_version"], &saved["time_us"]], [5, 7_000]);
        }
        for (version, age) in [(2, "older"), (6, "newer"), (u64::MAX, "newer")] {
            let error = schema.upgrade(&mut json!({ "schema_version": version })).expect_err("unknown");
            assert!(error.message.contains(age), "{error}");
        }
    }
}
