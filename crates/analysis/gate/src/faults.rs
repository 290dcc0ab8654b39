//! `gate --hunt`: runs both versions with the same faults, and compares how often they break an invariant.

use std::{
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    time::Instant,
};

use anyhow::Context;
use rumormill_harness::Error;
use rumormill_hunt::{VersionTrial, regressions, trials};
use rumormill_metrics::VariantResult;
use rumormill_sweep::files::{
    NewDirectory, RunDirectory, failed,
    result::{self, RESULT, SCENARIO},
};
use tracing::{debug, info};

use crate::{
    Gate,
    running::wait,
    version::{Version, directory},
};

/// The number of runs with each fault and version.
const RUNS: usize = 10;

/// The invariants that the new version breaks more often.
pub(crate) struct ComparedFaults {
    /// An explanation of each.
    pub(crate) worse: Vec<String>,
    /// The number of faults that were tested.
    pub(crate) tested: usize,
    /// The number of all faults.
    pub(crate) all: usize,
}

/// Tests both versions with one fault after the other, until the time is over. Writes scenarios that show what is worse.
pub(crate) fn compare(
    gate: &Gate,
    old: &Version,
    new: &Version,
    home: &NewDirectory,
    until: Instant,
) -> Result<ComparedFaults, Error> {
    let mut conditions = gate.built_in.builder();
    conditions.set("name=fault")?;
    conditions.set("on=sim")?;
    let scratch = tempfile::tempdir().map_err(|error| failed("cannot make a temporary directory", &error))?;
    let scratch = RunDirectory::existing(scratch.path());
    let mut trials: Vec<_> = trials(&conditions)?.into_iter().enumerate().collect();
    let all = trials.len();
    // Neighbours are the same fault with other durations. In this order, a short time is enough for most kinds.
    trials.sort_by_key(|(number, _)| number % 3);
    let mut tried = Vec::new();
    for (number, trial) in trials {
        info!(runs = RUNS, "fault {} of {all}: {trial}", tried.len() + 1);
        let file = format!("{number}.toml");
        scratch.write(&file, trial.file.as_bytes())?;
        let file = scratch.path().join(file);
        // Both versions run at the same time, because a busy machine does not change virtual time.
        let old_place = scratch.path().join(format!("{number}-{}", old.name));
        let new_place = scratch.path().join(format!("{number}-{}", new.name));
        let mut old_run = start(gate, old, &file, &old_place)?;
        let mut new_run = start(gate, new, &file, &new_place)?;
        let old_status = wait(&mut old_run, old.name, Some(until), &gate.interrupted)?;
        let new_status = wait(&mut new_run, new.name, Some(until), &gate.interrupted)?;
        gate.check_interruption()?;
        if Instant::now() >= until {
            break;
        }
        let old = results(&old_place).ok_or_else(|| old.does_not_run(gate, old_status, &scratch))?;
        let new = results(&new_place).ok_or_else(|| new.does_not_run(gate, new_status, &scratch))?;
        tried.push((number, VersionTrial { trial, old, new }));
    }
    tried.sort_by_key(|(number, _)| *number);
    let (numbers, tried): (Vec<_>, Vec<_>) = tried.into_iter().unzip();
    let mut worse = Vec::new();
    for (number, found) in regressions(&tried).into_iter().enumerate() {
        let name = format!("fault-{}", number + 1);
        home.staging.write(&format!("{name}.toml"), found.trial.file.as_bytes())?;
        // Find the run that showed this regression.
        let place =
            tried.iter().position(|tried| std::ptr::eq(&tried.trial, found.trial)).unwrap_or_default();
        let version = format!("{}-{}", numbers[place], new.name);
        let run = scratch.path().join(version).join(directory(found.example + 1));
        let kept = home.staging.within(&name)?;
        for file in [RESULT, SCENARIO] {
            let text = fs::read(run.join(file))
                .map_err(|error| failed(&run.join(file).display().to_string(), &error))?;
            kept.write(file, &text)?;
        }
        let program =
            gate.programs.last().map_or("rumormill".into(), |program| program.display().to_string());
        let shown = home.path().join(name);
        worse.push(format!("{} See why: {program} explain {}", found.sentence, shown.display()));
    }
    Ok(ComparedFaults { worse, tested: tried.len(), all })
}

fn start(gate: &Gate, version: &Version, file: &Path, place: &Path) -> Result<Child, Error> {
    let mut command = Command::new(&version.program);
    command.arg("run").arg(file).arg("--out").arg(place);
    command.args(["--on", "sim", "--quiet", "--jobs", "1", "--repetitions", &RUNS.to_string()]);
    if let Some(protocol) = &version.protocol {
        command.args(["--protocol", protocol]);
    }
    for setting in &gate.set {
        command.args(["--set", setting]);
    }
    debug!(?command, "starting the {} version", version.name);
    let started = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    started.with_context(|| format!("cannot run the {} version", version.name)).map_err(Error::bad_input)
}

/// The metrics of all runs of a version with one fault. `None` if a result is missing.
fn results(place: &Path) -> Option<Vec<VariantResult>> {
    let mut variants = Vec::new();
    for number in 1..=RUNS {
        variants.extend(result::read(&place.join(directory(number)).join(RESULT)).ok()?.variants);
    }
    Some(variants)
}
