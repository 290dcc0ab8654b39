//! The checksum file (`.seal`), which marks a run as finished so that `--resume` can reuse it. Its two lines
//! are the hash of the run's inputs (its fingerprint) and the hash of its output files.

use std::{io, path::Path};

use blake3::{Hash, Hasher};
use rumormill_report::{HTML, run_file_names};

use super::{confined, result::RESULT};

pub(crate) const CHECKSUM_FILE: &str = ".seal";

/// Computes the contents of the checksum file from the files now in a run's directory.
pub(crate) fn compute(directory: &Path, variant: &str, fingerprint: Hash) -> io::Result<String> {
    let mut files = Hasher::new();
    // `rumormill report` can add the HTML report later.
    for name in
        run_file_names(variant).iter().map(String::as_str).filter(|name| *name != HTML).chain([RESULT])
    {
        files.update(&confined::read_if_present(directory, name)?.unwrap_or_default());
    }
    Ok(format!("{fingerprint}\n{}\n", files.finalize()))
}

/// The fingerprint of the run in a directory, if it has finished and its files are intact.
pub(crate) fn verify(directory: &Path, variant: &str) -> Option<Hash> {
    let saved = String::from_utf8(confined::read_if_present(directory, CHECKSUM_FILE).ok()??).ok()?;
    let fingerprint = Hash::from_hex(saved.lines().next()?).ok()?;
    (compute(directory, variant, fingerprint).ok()? == saved).then_some(fingerprint)
}
