//! The libraries of the league table, with their settings and limits.

use rumormill_harness::{Error, Registry};
use rumormill_protocol::text::list;
use rumormill_report::markup::escape;
use serde::Deserialize;
use toml::Table;

use crate::shipped::LIBRARIES;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeagueFile {
    library: Vec<LeagueLibrary>,
}

/// A library, which is a row of the tables. `scenarios/league/libraries.toml` explains the keys.
#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LeagueLibrary {
    pub(super) name: String,
    pub(super) protocol: String,
    /// The project, except for our own node.
    link: Option<String>,
    #[serde(default)]
    pub(super) is_own: bool,
    /// The feature of Cargo that adds the protocol, if only some builds have it.
    pub(super) feature: Option<String>,
    /// The simulated version, if only some builds of this program know it.
    version: Option<String>,
    pub(super) transport: LibraryTransport,
    encryption: Option<String>,
    pub(super) detects_crashes: bool,
    #[serde(default)]
    pub(super) needs_zones: bool,
    pub(super) nodes_max: Option<Limit>,
    pub(super) write_bytes_max: Option<Limit>,
    /// Sentences about differences between the row and the library.
    note: Option<String>,
    /// Settings of `[node]`, if the defaults are not fair.
    #[serde(default)]
    node: Table,
    /// Settings of a second row.
    tuned: Option<Table>,
}

/// The transport of a library in the comparison.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum LibraryTransport {
    Udp,
    Tcp,
    UdpAndTcp,
    #[default]
    Quic,
}

impl LibraryTransport {
    const fn name(self) -> &'static str {
        match self {
            Self::Udp => "UDP",
            Self::Tcp => "TCP",
            Self::UdpAndTcp => "UDP and TCP",
            Self::Quic => "QUIC",
        }
    }
}

/// The largest value with which a library runs here.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Limit {
    pub(super) value: usize,
    /// Sentences for the reader. They say whether the library or rumormill sets the limit.
    pub(super) reason: String,
}

impl LeagueLibrary {
    /// A protocol of rumormill with its default settings.
    pub(super) fn with_defaults(protocol: &str) -> Self {
        Self { name: protocol.to_owned(), protocol: protocol.to_owned(), ..Self::default() }
    }

    /// The settings as the table `[node]` of a scenario file.
    pub(super) fn node_table(&self) -> String {
        Table::from_iter([("node".to_owned(), toml::Value::Table(self.node.clone()))]).to_string()
    }

    /// The row in the table of versions and settings.
    fn row(&self, registry: &Registry) -> String {
        let Self { name, protocol, link, version, transport, encryption, node, .. } = self;
        let declared = registry.protocols().find(protocol).ok();
        let traits = declared.and_then(|protocol| Some(protocol.settings(&Table::new()).ok()?.traits));
        let follows = traits.and_then(|traits| traits.follows);
        let version = version.as_deref().or(follows).unwrap_or("the library itself");
        let changed: Vec<String> = node.iter().map(|(key, value)| format!("`{key} = {value}`")).collect();
        let settings = if changed.is_empty() { "defaults".to_owned() } else { changed.join(", ") };
        let name = link.as_ref().map_or_else(|| name.clone(), |link| format!("[{name}]({link})"));
        let encryption = encryption.as_deref().unwrap_or("none");
        format!("| {name} | {version} | {} | {encryption} | {settings} |\n", transport.name())
    }
}

/// The libraries, each followed by the one with tuned settings.
pub(super) fn libraries() -> Result<Vec<LeagueLibrary>, Error> {
    let LeagueFile { library } = toml::from_str(LIBRARIES)
        .map_err(|error| Error::BadInput(format!("libraries.toml: {}", error.message())))?;
    let mut libraries = Vec::new();
    for mut library in library {
        let tuned = library.tuned.take();
        libraries.push(library.clone());
        if let Some(changes) = tuned {
            library.name += " (tuned)";
            library.note = None;
            library.node.extend(changes);
            libraries.push(library);
        }
    }
    Ok(libraries)
}

/// Sentences that name the libraries whose bytes include encryption.
pub(super) fn encryption(libraries: &[LeagueLibrary]) -> String {
    let encrypting = libraries.iter().filter(|library| library.encryption.is_some());
    let names: Vec<_> = encrypting.map(|library| escape(&library.name)).collect();
    format!(
        "{} encrypt their traffic, and their bytes include this cost. \
         The others ran without encryption, which memberlist, Serf and Consul offer as an option.",
        list(&names)
    )
}

/// The versions and settings of all libraries, as a section of the page.
pub(super) fn settings(libraries: &[LeagueLibrary], registry: &Registry) -> String {
    let mut text = "## Versions and settings\n\n".to_owned();
    text += "| library | simulated version | transport | encryption | settings |\n|---|---|---|---|---|\n";
    text.extend(libraries.iter().map(|library| library.row(registry)));
    text += "\n";
    for LeagueLibrary { name, note, .. } in libraries {
        text.extend(note.as_ref().map(|note| format!("- **{}**: {}\n", escape(name), escape(note))));
    }
    text
}
