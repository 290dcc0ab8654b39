//! Finds the smallest fault that breaks each library, with its own code and with the simulated protocol.

use std::{path::Path, time::Duration};

use rumormill_harness::{Error, Registry};
use rumormill_hunt::{Hunt, Invariant, Outcome, kinds};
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

/// The longest search with a simulated protocol, and with the own code of a library.
const BUDGET: Duration = Duration::from_secs(40);
const BUDGET_OF_OWN: Duration = Duration::from_secs(360);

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
    /// Whether the search has neither a find nor a clean result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_undecided: bool,
}

/// A library with its smallest fault.
pub struct LibraryFinding {
    library: HuntedLibrary,
    answer: KeptAnswer,
}

/// Searches for the smallest fault of these libraries. Without names, it takes all that can run here. `each` receives each finding as soon as it
/// exists.
///
/// # Errors
/// If a named library is unknown or cannot run, the store cannot be used, a search or `each` fails, or the user interrupts the search.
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

/// The names of the libraries that nothing breaks. If there are none, it names the first one.
pub(crate) fn best(findings: &[LibraryFinding]) -> String {
    let robust: Vec<_> = findings
        .iter()
        .filter(|finding| finding.answer.own.fault.is_none() && !finding.answer.own.is_undecided)
        .collect();
    let best = if robust.is_empty() { findings.iter().take(1).collect() } else { robust };
    list(&best.iter().map(|finding| finding.library.name.clone()).collect::<Vec<_>>())
}

fn libraries() -> Result<Vec<HuntedLibrary>, Error> {
    let FoundFile { library } =
        toml::from_str(FOUND).map_err(|error| Error::BadInput(format!("found.toml: {}", error.message())))?;
    Ok(library)
}

impl HuntedLibrary {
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

    /// Searches with the library's own code, and with the simulated protocol. Also returns the scenario of the own code's smallest fault.
    fn search(
        &self,
        registry: &Registry,
        progress: &mut dyn SweepProgress,
    ) -> Result<(KeptAnswer, String), Error> {
        let Some(command) = &self.command else {
            let (own, scenario) = self.hunt(registry, &self.protocol, BUDGET, progress)?;
            return Ok((KeptAnswer { own, simulated: None }, scenario));
        };
        let mut with_library = registry.clone();
        with_library.extend(rumormill_external::all(std::slice::from_ref(command), &progress.interruption()));
        let (own, scenario) = self.hunt(&with_library, LIBRARY, BUDGET_OF_OWN, progress)?;
        let (simulated, _) = self.hunt(registry, &self.protocol, BUDGET, progress)?;
        Ok((KeptAnswer { own, simulated: Some(simulated) }, scenario))
    }

    fn hunt(
        &self,
        registry: &Registry,
        protocol: &str,
        budget: Duration,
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
            budget,
            goes_on: false,
            interrupted: progress.interruption(),
        };
        info!(?budget, "hunting in {}", self.name);
        let report = hunt.run(&mut |_| {});
        progress.check_interruption()?;
        let report = report?;
        let smallest = report.finds.first();
        let durations = smallest.map_or(&[][..], |find| &find.durations);
        let weakness = Weakness {
            fault: smallest.map(|find| find.sentence.clone()),
            durations: durations.iter().map(|row| (row.lasts.as_secs_f64(), row.hits)).collect(),
            runs: report.tested.runs,
            is_undecided: report.outcome() == Outcome::Undecided,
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
    fn text(&self) -> String {
        let Some(fault) = &self.fault else {
            let outcome = if self.is_undecided { "Undecided after" } else { "Nothing found in" };
            return format!("{outcome} {} runs.", units::count(self.runs as u64));
        };
        if self.durations.len() < 2 {
            return fault.clone();
        }
        let (seconds, hits): (Vec<_>, Vec<_>) =
            self.durations.iter().map(|(seconds, hits)| (seconds.to_string(), hits.to_string())).unzip();
        format!("{fault} For {} s: {}.", list(&seconds), list(&hits))
    }
}

/// The findings as a section of a Markdown page.
pub fn section(findings: &[LibraryFinding]) -> String {
    let mut text = format!(
        "## {TITLE}\n\n\
         `rumormill hunt` looked for the smallest fault that breaks a cluster of {NODES} nodes. Each library ran its own code in virtual \
         time ([LIBRARY.md](../guide/LIBRARY.md)). Only the sockets were replaced. The last column has the simulated protocol of rumormill. A fault that rarely breaks a \
         cluster can be missing, so compare the numbers of seeds. [FOUND.md](FOUND.md) explains the finds.\n\n\
         `rumormill reproduce found NAME` repeats a row, and tells how to build the library. `scenarios/league/found.toml` has all versions and settings.\n\n\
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
    let limited: Vec<_> =
        findings.iter().filter(|LibraryFinding { library, .. }| !library.without.is_empty()).collect();
    if !limited.is_empty() {
        let limits = limited
            .iter()
            .map(|LibraryFinding { library, .. }| format!("{} ({})", library.name, list(&library.without)));
        text += &format!(
            "\nThe search left out kinds of faults that an adapter cannot play as in reality: {}.\n",
            limits.collect::<Vec<_>>().join(", ")
        );
    }
    if !reasons.is_empty() {
        text += &format!("\nBoth columns can differ for these reasons:\n\n{}", reasons.concat());
    }
    text
}
