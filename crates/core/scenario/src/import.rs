//! Configuration files, options and environment variables of products such as Consul, Loki and Redis: reads their gossip settings, and
//! writes the lines that change them. Each protocol declares the keys of its products ([`Product`]), and `readers` has their other rules.
//!
//! `scan` finds all assignments in a file, `candidate` keeps those about gossip, and `decision` chooses the values. `mentions` searches the
//! plain text for the names of settings. The report lists each name that the first three steps did not explain.

mod candidate;
mod decision;
#[cfg(test)]
mod deployment_tests;
mod guess;
mod hcl;
mod lines;
mod mentions;
#[cfg(test)]
mod precedence_tests;
mod readers;
mod report;
mod scan;
mod shell;
mod template;
#[cfg(test)]
mod tests;
mod tree;
mod value;
mod variables;
mod writing;
mod yaml;

use rumormill_protocol::Product;
use thiserror::Error;

use crate::{Protocols, Scenario, ScenarioBuilder, ScenarioError};
use candidate::Findings;
use decision::{Decider, Decision};
pub use report::Imported;
pub(crate) use writing::UserConfig;
pub use writing::{ChangedSetting, SettingsChange, change, changes, nothing_in, shown};
pub use yaml::{YamlError, yaml_as_json};

/// The product whose file is expected if neither the builder nor the files show one.
const DEFAULT_PRODUCT: &str = "consul";

/// A file with settings of a product. It can also be a manifest, a script or Helm values.
#[derive(Clone, Debug)]
pub struct ConfigFile {
    /// The name in messages. Its extension tells the format.
    pub name: String,
    /// The content.
    pub text: String,
    /// Whether the user named only its directory. A product reads only some files of a directory.
    pub is_in_directory: bool,
}

/// The reason why configuration files cannot be applied. The text names the file, the line and the key, if there is one.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ImportError {
    /// A line of a file is wrong.
    #[error("{file}: line {line}: {problem}")]
    AtLine {
        /// The name of the file.
        file: String,
        /// Line number, from 1.
        line: usize,
        /// The problem and its fix.
        problem: String,
    },
    /// The product with this title has no settings that a file could change.
    #[error("{0} has no gossip settings: leave this option out")]
    NoSettings(&'static str),
    /// The scenario names no product with such a file.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
}

impl ImportError {
    fn at_line(file: &ConfigFile, line: usize, problem: String) -> Self {
        Self::AtLine { file: file.name.clone(), line, problem }
    }
}

/// Applies the gossip settings of configuration files. Later files win. If the builder has no protocol, it gets the product of the files.
///
/// # Errors
/// If the protocol has no such files, a file is damaged or a template, or a gossip setting has no usable value.
pub fn apply(builder: &mut ScenarioBuilder, files: &[ConfigFile]) -> Result<Imported, ImportError> {
    let is_guessed = builder.product()?.is_none();
    if is_guessed {
        let name = guess::product(builder.protocols(), files).map_or(DEFAULT_PRODUCT, |product| product.name);
        builder.set(&format!("protocol={name}"))?;
    }
    let product = builder.product()?.expect("the builder has a product");
    if product.keys.is_empty() {
        return Err(ImportError::NoSettings(product.title));
    }
    let findings = Findings::new(product, files)?;
    guess::refuse_other_product(product, &findings.candidates, builder.protocols(), files)?;
    let protocol = builder.protocols().find(product.name)?;
    let decider = Decider { product, protocol, preset: builder.preset(), files };
    let Decision { values, user_config, mut report } = decider.decide(findings)?;
    for (setting, value) in values {
        builder.set_value(&format!("node.{setting}"), value)?;
    }
    builder.user_config = user_config;
    report.is_guessed = is_guessed;
    Ok(report)
}

/// The product that a scenario names, or the one whose defaults are nearest to its settings. The files of results name only the
/// protocol of the product. `None` if the defaults of the protocol are nearer.
///
/// # Errors
/// If the protocol of the scenario is not among `protocols`.
pub fn product(
    scenario: &Scenario,
    protocols: &Protocols,
) -> Result<Option<&'static Product>, ScenarioError> {
    let Scenario { protocol, node, .. } = scenario;
    let mut nearest = node.product;
    let mut changes_min = protocols.find(protocol)?.changes(node)?.len();
    if nearest.is_some() {
        return Ok(nearest);
    }
    for product in protocols.products() {
        let declared = protocols.find(product.name)?;
        if declared.name == protocol && declared.changes(node)?.len() < changes_min {
            nearest = Some(product);
            changes_min = declared.changes(node)?.len();
        }
    }
    Ok(nearest)
}
