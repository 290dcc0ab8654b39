//! Runs both versions until there is an answer, and writes the files of the comparison.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use humantime::format_duration;
use rumormill_harness::Error;
use rumormill_metrics::{CountedMetric, Growth, RunResult, VersionAnswer, can_answer, growths};
use rumormill_report::{Index, Versions};
use rumormill_sweep::files::{NewDirectory, RunDirectory};
use tracing::info;

use crate::{Gate, Programs, advice, copy::Copies, faults, version::Version};

/// The file with the comparison for a comment on a pull request.
const COMMENT: &str = "comment.md";

/// The file with the same comparison as a chart.
const CHART: &str = "comparison.svg";

/// The smallest number of runs of each version that shows how much they differ by chance.
const RUNS_LEAST: usize = 3;

/// Like [`RUNS_LEAST`], in virtual time. More runs meet more combinations of faults.
const SIMULATED_LEAST: usize = 5;

/// With `--hunt`, the runs without faults get this part of the time.
pub(crate) const RUN_BUDGET_DIVISOR: u32 = 3;

/// The comparison of both versions.
#[derive(Clone, Debug)]
pub struct GateReport {
    /// The answer.
    pub verdict: GateVerdict,
    /// The answer with its metrics, as text for a terminal.
    pub text: String,
    /// The change of each metric that counts.
    pub growths: Vec<Growth>,
    /// A sentence for each broken limit or invariant.
    pub broken: Vec<String>,
    /// The page with all metrics of the old version.
    pub old_page: PathBuf,
    /// The page with all metrics of the new version.
    pub new_page: PathBuf,
}

/// Whether the new version is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateVerdict {
    /// The runs show no regression.
    NoRegression,
    /// A metric grew, or a limit or an invariant is broken.
    Worse,
    /// The runs cannot answer, for example because the machine is too busy.
    NotMeasured,
}

/// The findings of all runs.
struct Findings {
    growths: Vec<Growth>,
    /// A sentence for each broken limit or invariant.
    broken: Vec<String>,
    /// The reason why the runs cannot answer.
    obstacle: Option<String>,
}

impl Gate {
    /// Measures both versions with this protocol, and writes the results. `say` receives sentences about the progress.
    ///
    /// # Errors
    /// If a version does not run, a file cannot be written, or the user interrupts the comparison.
    pub fn run(
        &self,
        programs: &Programs,
        protocol: Option<&str>,
        say: &mut dyn FnMut(&str),
    ) -> Result<GateReport, Error> {
        let home = NewDirectory::claim(self.out.as_deref(), "gate")?;
        let copies = Copies::new(home.staging.path())?;
        let programs = match &self.library {
            Some(library) => Programs {
                old: copies.starter("library-0", library, &programs.old)?,
                new: copies.starter("library-1", library, &programs.new)?,
            },
            None => programs.clone(),
        };
        let mut old = Version::new("old", &programs.old, protocol, &copies)?;
        let mut new = Version::new("new", &programs.new, protocol, &copies)?;
        let began = Instant::now();
        let within = self.duration_max();
        let runs_within = if self.hunt { within / RUN_BUDGET_DIVISOR } else { within };
        let growths = repeat(self, &home.staging, &mut old, &mut new, runs_within, say)?;
        let obstacle = obstacle(&growths, &old, &new);
        let mut findings = Findings { growths, broken: describe_exceeded_limits(self, &new.runs), obstacle };
        if self.hunt {
            let faults::ComparedFaults { worse, obstacle } = faults::compare(self, &old, &new, &home, began)?;
            findings.broken.extend(worse);
            findings.obstacle = match (findings.obstacle, obstacle) {
                (Some(first), Some(second)) => Some(format!("{first} Also, {second}")),
                (first, second) => first.or(second),
            };
        }
        drop(copies);
        finish(self, &findings, &old, &new, &home)
    }
}

/// Runs both versions in turn until all metrics are decided, or the time is over.
fn repeat(
    gate: &Gate,
    home: &RunDirectory,
    old: &mut Version,
    new: &mut Version,
    within: Duration,
    say: &mut dyn FnMut(&str),
) -> Result<Vec<Growth>, Error> {
    let counted = CountedMetric::new(&gate.limits, &gate.only);
    let is_simulated = gate.is_simulated();
    let began = Instant::now();
    let runs_min = if is_simulated { SIMULATED_LEAST } else { RUNS_LEAST };
    loop {
        let before = began.elapsed();
        if is_simulated {
            // Run both versions in parallel, because the load of the machine does not affect virtual time.
            let new_run = new.start(gate, home);
            let old_run = old.start(gate, home);
            // Wait for both runs before returning an error, so that no process is left behind.
            let ended = [
                new_run.and_then(|run| new.finish(gate, run, home)),
                old_run.and_then(|run| old.finish(gate, run, home)),
            ];
            ended.into_iter().collect::<Result<(), Error>>()?;
        } else {
            // The order changes, so that a machine that becomes slower affects both versions alike.
            let new_is_first = new.runs.len().is_multiple_of(2);
            let order = if new_is_first { [&mut *new, &mut *old] } else { [&mut *old, &mut *new] };
            for version in order {
                let run = version.start(gate, home)?;
                version.finish(gate, run, home)?;
            }
        }
        let runs = new.runs.len();
        let elapsed = began.elapsed();
        let is_over = elapsed + (elapsed - before) > within
            || old.why_invalid().is_some()
            || new.why_invalid().is_some();
        if runs < runs_min && !is_over {
            continue;
        }
        let found = growths(&counted, &old.runs, &new.runs, runs.saturating_sub(runs_min) + 1);
        let is_worse = found.iter().any(|growth| growth.answer == VersionAnswer::Worse);
        let open: Vec<&str> = found
            .iter()
            .filter(|growth| growth.answer == VersionAnswer::Open)
            .map(|growth| growth.metric.name.as_str())
            .collect();
        info!(runs, is_worse, undecided = ?open, "compared both versions");
        if is_worse || open.is_empty() || is_over {
            return Ok(found);
        }
        if !is_simulated {
            say(&format!(
                "run {runs} of each version ended after {}, not decided yet: {}",
                format_duration(Duration::from_secs(elapsed.as_secs())),
                open.join(", ")
            ));
        }
    }
}

/// Explains the limits for values, such as `detection <= 15s`, that more than half of the runs exceed.
fn describe_exceeded_limits(gate: &Gate, runs: &[RunResult]) -> Vec<String> {
    let mut sentences = Vec::new();
    for limit in gate.value_limits() {
        let variants = runs.iter().flat_map(|run| &run.variants);
        let mut broken: Vec<String> = variants.filter_map(|variant| limit.broken_by(variant, None)).collect();
        if 2 * broken.len() > runs.len() {
            sentences.push(broken.swap_remove(0));
        }
    }
    sentences
}

/// Writes the files, and moves them to their place.
fn finish(
    gate: &Gate,
    findings: &Findings,
    old: &Version,
    new: &Version,
    home: &NewDirectory,
) -> Result<GateReport, Error> {
    let Findings { growths, broken, obstacle } = findings;
    let obstacle = obstacle.as_deref();
    for version in [old, new] {
        home.staging.within(version.name)?.write_all(version.index().exports())?;
    }
    let command = advice::command(gate, growths, old, new, home.path());
    let inside = advice::command(gate, growths, old, new, Path::new(""));
    let versions = Versions { growths, broken, runs: old.runs.len(), command: &command, obstacle };
    // Readers of the comment have the results as a separate archive, so its command uses paths inside that.
    home.staging.write(COMMENT, Versions { command: &inside, ..versions.clone() }.markdown().as_bytes())?;
    home.staging.write(CHART, versions.svg().as_bytes())?;
    home.finish()?;
    let verdict = match obstacle {
        _ if versions.is_worse() => GateVerdict::Worse,
        Some(_) => GateVerdict::NotMeasured,
        None => GateVerdict::NoRegression,
    };
    Ok(GateReport {
        verdict,
        text: versions.text(),
        growths: growths.clone(),
        broken: broken.clone(),
        old_page: home.path().join(old.name).join(Index::PAGE),
        new_page: home.path().join(new.name).join(Index::PAGE),
    })
}

/// The reason why the runs cannot answer, and what helps.
fn obstacle(found: &[Growth], old: &Version, new: &Version) -> Option<String> {
    let versions = [old, new];
    for version in versions {
        if let Some(why) = version.why_invalid() {
            return Some(format!("runs of the {} version are not valid. {why}", version.name));
        }
    }
    if can_answer(found) {
        return None;
    }
    let runs = || versions.into_iter().flat_map(|version| &version.runs);
    let why = runs().find_map(|run| run.verdict.reasons.first()).map_or_else(
        || "the runs of one version differ too much.".to_owned(),
        |why| format!("this machine is too busy. {why}"),
    );
    Some(format!("{why} Use fewer nodes (--nodes), a quieter machine, or more time (--budget)."))
}
