//! Finds out whether a library has changed since its runs were saved.
//!
//! A [fingerprint](crate::fingerprint) can't cover the modules that an adapter imports. But simulations are
//! deterministic, so the same code repeats a run exactly.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    path::PathBuf,
};

use blake3::Hash;
use rumormill_protocol::Error;
use rumormill_results::{Run, TransportCounts, metric};

use crate::{
    SweepProgress,
    plan::Plan,
    resume,
    schedule::{self, Task},
};

/// What is known about the versions of a plan's libraries. A version is named after the event hash of its first
/// run.
#[derive(Default)]
pub(crate) struct LibraryVersions {
    /// By the library's command.
    current: BTreeMap<String, String>,
    /// The fingerprints and versions of the saved runs that came from other code.
    outdated: HashSet<(Hash, String)>,
}

/// A saved run that the plan could reuse.
struct Candidate<'a> {
    task: Task<'a>,
    outcome: Outcome,
    /// How many of failures and writes it lacks. Those exercise code that nothing else does.
    gaps: usize,
}

/// What a replay must reproduce.
type Outcome = (Option<String>, TransportCounts);

fn outcome(run: &Run) -> Outcome {
    (run.event_hash.clone(), run.details.transport)
}

impl LibraryVersions {
    /// Replays one run of each version among those in `directories`. This changes no file.
    pub(crate) fn check(
        plan: &Plan<'_>,
        fingerprints: &[Hash],
        directories: Vec<PathBuf>,
        progress: &mut dyn SweepProgress,
    ) -> Result<Self, Error> {
        let mut versions = Self::default();
        for ((command, version), candidates) in candidates(plan, fingerprints, directories) {
            // The first run also reveals a change that was made while the others ran.
            let rank =
                |run: &Candidate<'_>| (run.gaps, run.outcome.0.as_ref() != Some(&version), run.task.cost());
            let chosen =
                candidates.iter().reduce(|best, run| if rank(run) < rank(best) { run } else { best });
            let chosen = chosen.expect("a group is never empty");

            let name = &chosen.task.run.variant.name;
            progress.notify(&format!("replaying a saved run, to check that {name} hasn't changed"));
            if outcome(&replay(plan, chosen.task.clone(), progress)?) == chosen.outcome {
                versions.current.insert(command, version);
            } else {
                progress.notify(&format!("the replay differs, so the runs of {name} are repeated"));
                let runs = candidates.iter().map(|run| (fingerprints[run.task.run.index], version.clone()));
                versions.outdated.extend(runs);
            }
        }
        Ok(versions)
    }

    /// Whether a saved run came from other code.
    pub(crate) fn is_outdated(&self, fingerprint: Hash, run: &Run) -> bool {
        run.origin
            .library_version
            .clone()
            .is_some_and(|version| self.outdated.contains(&(fingerprint, version)))
    }

    /// The version to save with a new run of the library that `command` starts.
    pub(crate) fn of_new_run(&mut self, command: &str, run: &Run) -> Option<String> {
        Some(self.current.entry(command.to_owned()).or_insert(run.event_hash.clone()?).clone())
    }
}

/// The saved runs of libraries that are planned, by command and version.
fn candidates<'a>(
    plan: &'a Plan<'_>,
    fingerprints: &[Hash],
    directories: Vec<PathBuf>,
) -> BTreeMap<(String, String), Vec<Candidate<'a>>> {
    let planned = fingerprints.iter().zip(plan.runs());
    let planned: HashMap<_, _> = planned.filter(|(_, run)| run.variant.command().is_some()).collect();
    if planned.is_empty() {
        return BTreeMap::new();
    }

    let read = |directory: PathBuf| {
        let (fingerprint, saved) = resume::finished_run(&directory)?;
        let run = *planned.get(&fingerprint)?;
        let group = (run.variant.command()?.to_owned(), saved.origin.library_version.clone()?);
        let events = [metric::FAILURES, metric::WRITES].map(|metric| saved.metrics.count(metric));
        let gaps = events.iter().filter(|count| **count == 0).count();
        Some((group, Candidate { task: Task { run, directory }, outcome: outcome(&saved), gaps }))
    };

    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (group, candidate) in directories.into_iter().filter_map(read) {
        groups.entry(group).or_default().push(candidate);
    }
    groups
}

fn replay(plan: &Plan<'_>, task: Task<'_>, progress: &mut dyn SweepProgress) -> Result<Run, Error> {
    let mut replayed = Err(Error::interrupted());
    schedule::execute(plan, vec![task], progress, &mut |_, result| {
        replayed = result;
        Ok(())
    })?;
    progress.check_interruption()?;
    replayed
}
