//! Computes a run's fingerprint: a hash of all its inputs, which tells `--resume` whether a saved run can be
//! reused.

use std::{
    collections::BTreeMap,
    env,
    fs::File,
    io,
    path::{Path, PathBuf},
};

use blake3::{Hash, Hasher};
use rumormill_protocol::Error;
use rumormill_scenario::Scenario;

use crate::{
    files::failed,
    plan::{Plan, PlannedRun},
};

/// The fingerprint of each run: a hash of its resolved scenario, seed, backend and executable.
pub(crate) fn for_plan(plan: &Plan<'_>) -> Result<Vec<Hash>, Error> {
    // On Linux, this is the running executable even after a rebuild has replaced its file.
    let executable = hash_file(Path::new("/proc/self/exe")).or_else(|_| hash_file(&env::current_exe()?));
    let executable = executable.map_err(|error| failed("failed to read this executable", &error))?;

    let mut files = BTreeMap::new();
    let mut fingerprints = Vec::new();
    for run in plan.runs() {
        let mut hasher = Hasher::new();
        hasher.update(executable.as_bytes()).update(describe(run).as_bytes());
        for path in code_files(run) {
            if let Some(hash) = files.entry(path).or_insert_with_key(|path| hash_file(path).ok()) {
                hasher.update(hash.as_bytes());
            }
        }
        fingerprints.push(hasher.finalize());
    }
    Ok(fingerprints)
}

/// The inputs of a run as text. The name, thresholds and repetitions don't affect its measurements.
fn describe(run: PlannedRun<'_>) -> String {
    let variant = run.variant;
    let mut settings = Scenario::clone(&variant.case);
    settings.name.clear();
    settings.run.seed = variant.case.seed_of_repetition(run.repetition);
    let text = settings.to_toml_of_run();

    format!("{text}{}\n{}\n{}", variant.name, variant.backend, variant.command().unwrap_or_default())
}

/// The files that define an external node: its recipe, or the files named in the `--library` command. For
/// a library's other files, see [`replay`](crate::replay).
fn code_files(run: PlannedRun<'_>) -> Vec<PathBuf> {
    let variant = run.variant;
    let mut words = variant.command().and_then(shlex::split).unwrap_or_default();
    words.extend(variant.has_programs().then(|| variant.case.protocol.clone()));
    words.into_iter().map(PathBuf::from).filter(|path| path.is_file()).collect()
}

fn hash_file(path: &Path) -> io::Result<Hash> {
    Ok(Hasher::new().update_reader(File::open(path)?)?.finalize())
}
