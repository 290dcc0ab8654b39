//! `gate --hunt`: runs both versions with the same faults, and compares how often they break an invariant.

use std::{
    collections::VecDeque,
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::Context;
use rumormill_harness::Error;
use rumormill_hunt::{KeptFind, Regression, VersionTrial, budget_option, regressions, trials, unexplained};
use rumormill_metrics::VariantResult;
use rumormill_sweep::files::{
    NewDirectory, RunDirectory, failed,
    result::{self, RESULT, SCENARIO},
};
use tracing::{debug, info};

use crate::{
    Gate,
    compare::RUN_BUDGET_DIVISOR,
    running::wait,
    version::{Version, directory},
};

/// The number of runs with each fault and version.
const RUNS: usize = 10;

/// The scenario in which only the new library fails.
const FAILURE: &str = "failure.toml";

/// The name of a kept run that only the new version breaks, without a proof.
const BROKEN: &str = "broken";

/// The invariants that the new version breaks more often.
pub(crate) struct ComparedFaults {
    /// An explanation of each.
    pub(crate) worse: Vec<String>,
    /// Why the faults cannot show that the new version is as good as the old one.
    pub(crate) obstacle: Option<String>,
}

/// Tests both versions with one fault after the other, until the time is over. Writes scenarios that show what is worse. `gate` has
/// begun at `began`.
pub(crate) fn compare(
    gate: &Gate,
    old: &Version,
    new: &Version,
    home: &NewDirectory,
    began: Instant,
) -> Result<ComparedFaults, Error> {
    let until = began + gate.duration_max();
    let faults_began = Instant::now();
    let mut conditions = gate.built_in.builder();
    conditions.set("name=fault")?;
    conditions.set("on=sim")?;
    let scratch = tempfile::tempdir().map_err(|error| failed("cannot make a temporary directory", &error))?;
    let scratch = RunDirectory::existing(scratch.path());
    let mut trials: Vec<_> = trials(&conditions)?.into_iter().enumerate().collect();
    let all = trials.len();
    // Neighbours are the same fault with other durations. In this order, a short time is enough for most kinds.
    trials.sort_by_key(|(number, _)| number % 3);
    let mut untried: VecDeque<_> = trials.iter().map(|(_, trial)| trial.to_string()).collect();
    let mut tried = Vec::new();
    let mut worse = Vec::new();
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
        let Some(new) = results(&new_place) else {
            let (Some(library), true) =
                (&gate.library, (gate.has_failed)(new_status) && scratch.try_room().is_ok())
            else {
                return Err(new.does_not_run(gate, new_status, &scratch));
            };
            home.staging.write(FAILURE, trial.file.as_bytes())?;
            let file = home.path().join(FAILURE);
            worse.push(format!(
                "If {trial}, the new library crashes or hangs. Repeat: rumormill run {} --library {library:?} --repetitions {RUNS}",
                file.display()
            ));
            break;
        };
        untried.pop_front();
        tried.push((number, VersionTrial { trial, old, new }));
    }
    tried.sort_by_key(|(number, _)| *number);
    let (numbers, tried): (Vec<_>, Vec<_>) = tried.into_iter().unzip();
    // The directory with the runs of the new version that showed a regression.
    let runs_of = |found: &Regression<'_>| {
        let place =
            tried.iter().position(|tried| std::ptr::eq(&tried.trial, found.trial)).unwrap_or_default();
        scratch.path().join(format!("{}-{}", numbers[place], new.name))
    };
    for (number, found) in regressions(&tried).iter().enumerate() {
        worse.push(keep(gate, found, &runs_of(found), &format!("fault-{}", number + 1), home)?);
    }
    let mut obstacles = Vec::new();
    if worse.is_empty() {
        if let Some(next) = untried.front() {
            let per_fault = faults_began.elapsed() / tried.len().max(1) as u32;
            obstacles.push(describe_untried(next, untried.len(), all, per_fault));
        }
        if let Some(found) = unexplained(&tried) {
            let example = keep(gate, &found, &runs_of(&found), BROKEN, home)?;
            obstacles.push(format!(
                "Only the new version breaks an invariant, but chance can be the reason. {example}"
            ));
        }
    }
    let obstacle =
        (!obstacles.is_empty()).then(|| format!("the faults are undecided. {}", obstacles.join(" ")));
    Ok(ComparedFaults { worse, obstacle })
}

/// Tells that this number of all faults were not tried, and which budget they need.
fn describe_untried(next: &str, untried: usize, all: usize, per_fault: Duration) -> String {
    // The runs without faults can take their whole share of a larger budget.
    let needed = per_fault * all as u32 * RUN_BUDGET_DIVISOR / (RUN_BUDGET_DIVISOR - 1);
    let budget = budget_option(needed);
    format!("{untried} of {all} were not tried, such as \"{next}\". All need about {budget} on this machine.")
}

/// Keeps the scenario of a regression and its example from the directory `runs`. Returns its sentence with the command that explains it.
fn keep(
    gate: &Gate,
    found: &Regression<'_>,
    runs: &Path,
    name: &str,
    home: &NewDirectory,
) -> Result<String, Error> {
    home.staging.write(&format!("{name}.toml"), found.trial.file.as_bytes())?;
    let run = runs.join(directory(found.example + 1));
    let kept = home.staging.within(name)?;
    for file in [RESULT, SCENARIO] {
        let text = fs::read(run.join(file))
            .map_err(|error| failed(&run.join(file).display().to_string(), &error))?;
        kept.write(file, &text)?;
    }
    kept.write(KeptFind::NAME, found.find.json().as_bytes())?;
    let program = gate.programs.last().map_or("rumormill".into(), |program| program.display().to_string());
    Ok(format!("{} See why: {program} explain {}", found.find.description, home.path().join(name).display()))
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
