//! The libraries of the league table, with their settings.

use rumormill_harness::{Error, Registry};
use rumormill_scenario::{LIBRARIES, Scenario};
use serde::Deserialize;
use toml::Table;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeagueFile {
    library: Vec<LeagueLibrary>,
}

/// A library, which is a row of the tables.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LeagueLibrary {
    pub(crate) name: String,
    protocol: String,
    /// The project, except for our own node.
    link: Option<String>,
    /// The simulated version, if only some builds of this program know it.
    version: Option<String>,
    /// Settings of `[node]`, if the defaults are not fair.
    #[serde(default)]
    node: Table,
    /// Settings of a second row.
    tuned: Option<Table>,
}

impl LeagueLibrary {
    /// A protocol with its default settings.
    pub(crate) fn with_defaults(protocol: &str) -> Self {
        Self {
            name: protocol.to_owned(),
            protocol: protocol.to_owned(),
            link: None,
            version: None,
            node: Table::new(),
            tuned: None,
        }
    }

    /// The scenario of a question with this library.
    pub(crate) fn scenario(&self, text: &str, nodes: usize, registry: &Registry) -> Result<Scenario, Error> {
        if registry.protocols().find(&self.protocol).is_err() {
            let problem = format!("needs a program that was built with --features {}", self.protocol);
            return Err(Error::BadInput(problem));
        }
        let mut builder = registry.builder();
        builder.overlay(text)?;
        let node = Table::from_iter([("node".to_owned(), toml::Value::Table(self.node.clone()))]);
        builder.set("on=sim")?;
        builder.set(&format!("protocol={}", self.protocol))?;
        builder.overlay(&node.to_string())?;
        builder.set(&format!("cluster.nodes={nodes}"))?;
        let scenario = builder.finish()?;
        // Build the simulation only to check its limits, which the scenario does not know.
        rumormill_sim::simulated(scenario.clone(), registry)?;
        Ok(scenario)
    }
}

/// The libraries, each followed by the one with tuned settings.
pub(crate) fn libraries() -> Result<Vec<LeagueLibrary>, Error> {
    let LeagueFile { library } = toml::from_str(LIBRARIES)
        .map_err(|error| Error::BadInput(format!("libraries.toml: {}", error.message())))?;
    let mut libraries = Vec::new();
    for mut library in library {
        let tuned = library.tuned.take();
        libraries.push(library.clone());
        if let Some(changes) = tuned {
            library.name += " (tuned)";
            library.node.extend(changes);
            libraries.push(library);
        }
    }
    Ok(libraries)
}

/// The versions and settings of all libraries, as a section of the page.
pub(crate) fn settings(libraries: &[LeagueLibrary], registry: &Registry) -> String {
    let mut text =
        "## Versions and settings\n\n| library | simulated version | settings |\n|---|---|---|\n".to_owned();
    for LeagueLibrary { name, protocol, link, version, node, .. } in libraries {
        let declared = registry.protocols().find(protocol).ok();
        let traits = declared.and_then(|protocol| Some(protocol.settings(&Table::new()).ok()?.traits));
        let follows = traits.and_then(|traits| traits.follows).map(str::to_owned);
        let version = version.clone().or(follows).unwrap_or_else(|| "the library itself".to_owned());
        let mut changed: Vec<String> = node.iter().map(|(key, value)| format!("`{key} = {value}`")).collect();
        if changed.is_empty() {
            changed.push("defaults".to_owned());
        }
        let name = link.as_ref().map_or_else(|| name.clone(), |link| format!("[{name}]({link})"));
        text += &format!("| {name} | {version} | {} |\n", changed.join(", "));
    }
    text
}
