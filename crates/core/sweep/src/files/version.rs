//! Rejects files whose format this build can't read.

use std::cmp::Ordering;

/// A saved file whose `schema_version` this build can't read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchemaMismatch {
    /// The file comes from an earlier release.
    #[error(
        "saved by an older version of rumormill (schema version {0})\n\
         hint: read it with the version that saved it, or repeat the benchmark with a new `--out`"
    )]
    Older(u64),
    /// The file comes from a later release.
    #[error("saved by a newer version of rumormill (schema version {0})\nhint: upgrade rumormill")]
    Newer(u64),
}

impl SchemaMismatch {
    /// Checks a file's version. Call this before deserializing, because other versions have other fields.
    ///
    /// # Errors
    /// If the versions differ.
    pub fn check(found: u64, supported: u32) -> Result<(), Self> {
        match found.cmp(&supported.into()) {
            Ordering::Less => Err(Self::Older(found)),
            Ordering::Equal => Ok(()),
            Ordering::Greater => Err(Self::Newer(found)),
        }
    }
}
