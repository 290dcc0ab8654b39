//! Finds the smallest fault that breaks each library, with its own code and with the simulated protocol.

use std::{path::Path, time::Duration};

use rumormill_harness::{Error, Registry};
use rumormill_hunt::{Hunt, Invariant, kinds};
use rumormill_protocol::{LIBRARY, text::list, units};
use rumormill_sweep::SweepProgress;
use serde::{Deserialize, Serialize};
use serde_json::json;
use toml::Table;
use tracing::info;

use crate::{Store, shipped::FOUND};

/// The name of this table among the published results.
pub const NAME: &str = "found";

pub(crate) const TITLE: &str = "Which one survives short faults?";

/// The file with the kept answer for a library, and the scenario of its smallest fault.
const ANSWER: &str = "found.json";
const SMALLEST_FILE: &str = "smallest.toml";

/// The size of the clusters.
pub(crate) const NODES: usize = 10;

/// The longest search. The plan of a search usually ends much earlier.
const BUDGET: Duration = Duration::from_secs(3_600);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FoundFile {
    library: Vec<HuntedLibrary>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HuntedLibrary {
    name: String,
    link: String,
    version: String,
    /// The command that starts its own code as all nodes. Without it, `protocol` runs this code.
    command: Option<String>,
    /// The file that this command needs, and the command that makes it.
    #[serde(default)]
    needs: String,
    #[serde(default)]
    build: String,
    /// The simulated protocol.
    protocol: String,
    /// The size of the cluster, if not [`NODES`].
    nodes: Option<usize>,
    /// The kinds of faults that its adapter cannot play as in reality.
    #[serde(default)]
    without: Vec<String>,
    /// Settings of `[node]` for its own code, if the defaults are not fair.
    #[serde(default)]
    node: Table,
    /// The parts of its nodes that are not its own code, as sentences.
    foreign_parts: String,
    /// How its invariants differ from those of a library with a failure detector, as sentences.
    other_promise: Option<String>,
    /// Why its own code and the simulated protocol break in different ways.
    reason: Option<String>,
}

/// The answer for a library.
#[derive(Serialize, Deserialize)]
struct KeptAnswer {
    own: Weakness,
    /// `None` if the simulated protocol is the library's own code.
    simulated: Option<Weakness>,
}

/// The smallest fault that breaks a cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Weakness {
    /// The fault and its consequence, as a sentence. `None` if nothing was found.
    fault: Option<String>,
    /// For each duration of the fault in seconds, the number of 20 seeds that broke the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    durations: Vec<(f64, u64)>,
    /// The number of runs of the search.
    runs: usize,
    /// Whether the search has come to the end of its plan.
    #[serde(default)]
    is_finished: bool,
    /// Whether runs broke an invariant without a proven cause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_unexplained_runs: bool,
}

/// A library with its smallest fault.
pub struct LibraryFinding {
    library: HuntedLibrary,
    answer: KeptAnswer,
}

/// Searches for the smallest fault of these libraries. Without names, it takes all that can run here. `each` receives
/// each finding as soon as it exists.
///
/// # Errors
/// If a named library is unknown or cannot run, the store cannot be used, a search or `each` fails, or the user
/// interrupts the search.
pub fn search(
    names: &[String],
    store: &Store,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
    mut each: impl FnMut(&LibraryFinding) -> Result<(), Error>,
) -> Result<Vec<LibraryFinding>, Error> {
    let all = libraries()?;
    let known: Vec<_> = all.iter().map(|library| library.name.clone()).collect();
    if let Some(unknown) = names.iter().find(|name| !known.contains(name)) {
        return Err(Error::BadInput(format!("{NAME} has no library {unknown}: use {}", list(&known))));
    }
    let mut chosen = Vec::new();
    for library in all {
        match library.unavailable_reason(registry) {
            _ if !names.is_empty() && !names.contains(&library.name) => {}
            Some(problem) if store.kept.is_none() && !names.is_empty() => {
                return Err(Error::BadInput(problem));
            }
            Some(problem) if store.kept.is_none() => progress.warn(&format!("left out: {problem}")),
            _ => chosen.push(library),
        }
    }
    let places: Vec<_> = chosen.iter().map(|library| format!("{NAME}/{}", library.name)).collect();
    let mut findings = Vec::new();
    for (library, directory) in chosen.into_iter().zip(store.directories(&places)?) {
        let answer = match library.load_answer(store)? {
            Some(answer) => answer,
            None => {
                let (answer, scenario) = library.search(registry, progress)?;
                if let Some(directory) = directory {
                    directory.write(ANSWER, format!("{:#}\n", json!(answer)).as_bytes())?;
                    if !scenario.is_empty() {
                        directory.write(SMALLEST_FILE, scenario.as_bytes())?;
                    }
                }
                answer
            }
        };
        let finding = LibraryFinding { library, answer };
        each(&finding)?;
        findings.push(finding);
    }
    Ok(findings)
}

/// The findings that the store has kept.
pub(crate) fn load_findings(store: &Store) -> Result<Vec<LibraryFinding>, Error> {
    let mut findings = Vec::new();
    for library in libraries()? {
        if let Some(answer) = library.load_answer(store)? {
            findings.push(LibraryFinding { library, answer });
        }
    }
    Ok(findings)
}

/// The names of the libraries whose search was clean. Only searches with the same cluster, faults and invariants count.
pub(crate) fn survivors(findings: &[LibraryFinding]) -> Vec<String> {
    let clean =
        findings.iter().filter(|finding| finding.library.is_comparable() && finding.answer.own.is_clean());
    clean.map(|finding| finding.library.name.clone()).collect()
}

fn libraries() -> Result<Vec<HuntedLibrary>, Error> {
    let FoundFile { library } =
        toml::from_str(FOUND).map_err(|error| Error::BadInput(format!("found.toml: {}", error.message())))?;
    Ok(library)
}

impl HuntedLibrary {
    /// Whether its search has the usual size, all kinds of faults, and the usual invariants.
    fn is_comparable(&self) -> bool {
        self.nodes.is_none_or(|nodes| nodes == NODES)
            && self.without.is_empty()
            && self.other_promise.is_none()
    }

    /// A list item that tells how the library was tested.
    fn conditions(&self) -> String {
        let mut sentences = vec![self.foreign_parts.clone()];
        sentences.extend(self.other_promise.clone());
        if !self.without.is_empty() {
            let kinds = list(&self.without);
            sentences.push(format!(
                "The search left out faults that the adapter cannot play as in reality: {kinds}."
            ));
        }
        if !self.is_comparable() {
            sentences.push("Its row cannot be compared with the others.".to_owned());
        }
        format!("- **{}**: {}\n", self.name, sentences.join(" "))
    }

    /// Why this library cannot run here.
    fn unavailable_reason(&self, registry: &Registry) -> Option<String> {
        let Self { name, protocol, needs, build, .. } = self;
        if registry.protocols().find(protocol).is_err() {
            return Some(format!("{name} needs a program that was built with --features {protocol}"));
        }
        let is_missing = self.command.is_some() && !Path::new(needs).exists();
        is_missing.then(|| format!("{name} needs {needs}: build it with {build}"))
    }

    fn load_answer(&self, store: &Store) -> Result<Option<KeptAnswer>, Error> {
        let Some(home) = &store.kept else { return Ok(None) };
        if !home.join(NAME).join(&self.name).exists() {
            return Ok(None);
        }
        let text = store.kept_text(&format!("{NAME}/{}/{ANSWER}", self.name))?.unwrap_or_default();
        let problem = |error| Error::BadInput(format!("{}: {ANSWER}: {error}", self.name));
        serde_json::from_str(&text).map(Some).map_err(problem)
    }

    /// Searches with the library's own code, and with the simulated protocol. Also returns the scenario of the own
    /// code's smallest fault.
    fn search(
        &self,
        registry: &Registry,
        progress: &mut dyn SweepProgress,
    ) -> Result<(KeptAnswer, String), Error> {
        let Some(command) = &self.command else {
            let (own, scenario) = self.hunt(registry, &self.protocol, progress)?;
            return Ok((KeptAnswer { own, simulated: None }, scenario));
        };
        let mut with_library = registry.clone();
        with_library.extend(rumormill_external::all(std::slice::from_ref(command), &progress.interruption()));
        let (own, scenario) = self.hunt(&with_library, LIBRARY, progress)?;
        let (simulated, _) = self.hunt(registry, &self.protocol, progress)?;
        Ok((KeptAnswer { own, simulated: Some(simulated) }, scenario))
    }

    fn hunt(
        &self,
        registry: &Registry,
        protocol: &str,
        progress: &mut dyn SweepProgress,
    ) -> Result<(Weakness, String), Error> {
        let mut conditions = registry.builder();
        conditions.set("on=sim")?;
        conditions.set(&format!("protocol={protocol}"))?;
        if protocol == LIBRARY {
            let node = Table::from_iter([("node".to_owned(), toml::Value::Table(self.node.clone()))]);
            conditions.overlay(&node.to_string())?;
        }
        progress.say(&format!("{}: {protocol}", self.name));
        let hunt = Hunt {
            registry,
            conditions,
            nodes: self.nodes.or(Some(NODES)),
            kinds: kinds()
                .into_iter()
                .filter(|kind| !self.without.iter().any(|name| name == kind.name()))
                .collect(),
            invariants: Invariant::defaults(),
            budget: BUDGET,
            goes_on: false,
            interrupted: progress.interruption(),
        };
        info!("hunting in {}", self.name);
        let report = hunt.run(&mut |_| {});
        progress.check_interruption()?;
        let report = report?;
        let smallest = report.finds.first();
        let durations = smallest.map_or(&[][..], |find| &find.durations);
        let weakness = Weakness {
            fault: smallest.map(|find| find.sentence.clone()),
            durations: durations.iter().map(|row| (row.lasts.as_secs_f64(), row.hits)).collect(),
            runs: report.tested.runs,
            is_finished: report.unfinished.is_none(),
            has_unexplained_runs: !report.rarely_broken.is_empty(),
        };
        Ok((weakness, smallest.map_or_else(String::new, |find| find.file.clone())))
    }
}

impl LibraryFinding {
    /// The smallest faults as text for a terminal.
    pub fn text(&self) -> String {
        let HuntedLibrary { name, protocol, reason, .. } = &self.library;
        let mut text = format!("{name}: {}\n", self.answer.own.text());
        if let Some(simulated) = &self.answer.simulated {
            text += &format!("  simulated ({protocol}): {}\n", simulated.text());
            text += &reason.as_ref().map(|reason| format!("  {reason}\n")).unwrap_or_default();
        }
        text
    }
}

impl Weakness {
    const fn is_clean(&self) -> bool {
        self.fault.is_none() && self.is_finished && !self.has_unexplained_runs
    }

    fn text(&self) -> String {
        let runs = units::count(self.runs as u64);
        let Some(mut text) = self.fault.clone() else {
            return match (self.is_clean(), self.is_finished) {
                (true, _) => format!("Clean: the whole plan broke nothing in {runs} runs."),
                (false, true) => format!("Undecided: some of {runs} runs broke without a proven cause."),
                (false, false) => format!("Undecided: the search has not finished its plan in {runs} runs."),
            };
        };
        if self.durations.len() > 1 {
            let (seconds, hits): (Vec<_>, Vec<_>) =
                self.durations.iter().map(|(seconds, hits)| (seconds.to_string(), hits.to_string())).unzip();
            text += &format!(" For {} s: {}.", list(&seconds), list(&hits));
        }
        if !self.is_finished {
            text += " The search has not finished its plan, so a worse or smaller fault can exist.";
        }
        text
    }
}

/// The findings as a section of a Markdown page.
pub fn section(findings: &[LibraryFinding]) -> String {
    let mut text = format!(
        "## {TITLE}\n\n\
         `rumormill hunt` looked for the worst failure of a cluster of {NODES} nodes, and for the smallest fault \
         that causes it. Each library ran its own code in virtual time ([library.md](../guide/library.md)). \
         The last column has the simulated protocol of rumormill. [found.md](found.md) explains the finds.\n\n\
         The rows have no order. Their failures differ, and rates from 20 seeds are rough: 9 and 14 can differ by chance. \
         The summary names a library only if its search was clean, with the same cluster, faults and invariants as \
         the others.\n\n\
         `rumormill reproduce found NAME` repeats a row, and tells how to build the library. \
         `scenarios/league/found.toml` has all versions and settings.\n\n\
         | library | smallest fault with its own code | simulated |\n|---|---|---|\n"
    );
    for LibraryFinding { library, answer } in findings {
        let HuntedLibrary { name, link, version, nodes, .. } = library;
        let KeptAnswer { own, simulated } = answer;
        let simulated = simulated.as_ref().map_or_else(|| "the same code".to_owned(), Weakness::text);
        let size = nodes.map_or_else(String::new, |nodes| format!(", {nodes} nodes"));
        text += &format!("| [{name}]({link}) {version}{size} | {} | {simulated} |\n", own.text());
    }
    let reasons: Vec<_> = findings
        .iter()
        .filter_map(|LibraryFinding { library, .. }| {
            Some(format!("- **{}**: {}\n", library.name, library.reason.as_ref()?))
        })
        .collect();
    text += "\nIn all rows, the network, the clock and the random numbers are those of rumormill. \
             An adapter of rumormill starts the nodes, and reports their state. These parts also matter:\n\n";
    text.extend(findings.iter().map(|finding| finding.library.conditions()));
    if !reasons.is_empty() {
        text += &format!("\nBoth columns can differ for these reasons:\n\n{}", reasons.concat());
    }
    text
}
