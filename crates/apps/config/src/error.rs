//! The reasons why files are refused.

use derive_more::Display;
use rumormill_scenario::ScenarioError;
use thiserror::Error;

use crate::ConfigFile;

/// The reason why configuration files cannot be applied. The text follows the word `--config` in a sentence.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The scenario names no protocol.
    #[error("needs the product of its files: add --protocol with one of {}", .products.join(", "))]
    NoProtocol {
        /// The names of the products that have gossip settings.
        products: Vec<&'static str>,
    },
    /// The scenario names a protocol, but no product.
    #[error("needs a product, and {protocol} is none: use --protocol with one of {}", .products.join(", "))]
    NoProduct {
        /// The name in the scenario.
        protocol: String,
        /// The names of the products that have gossip settings.
        products: Vec<&'static str>,
    },
    /// The product with this title has no settings that a file could change.
    #[error("has no effect, because {0} has no gossip settings: leave this option out")]
    NoSettings(&'static str),
    /// The file is not the product's own file, no Helm values, and no plain file.
    #[error(
        "{file} {kind}: extract {}, or write the flags and variables of {title} into a plain file, one on each line",
        .kind.own_file(.title)
    )]
    Refused {
        /// The name of the file.
        file: String,
        /// The kind of the file.
        kind: RefusedKind,
        /// The title of the product.
        title: &'static str,
    },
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
    /// The scenario refuses its protocol or a setting.
    #[error("cannot be applied: {0}")]
    Scenario(#[from] ScenarioError),
}

impl ConfigError {
    pub(crate) fn at_line(file: &ConfigFile, line: usize, problem: String) -> Self {
        Self::AtLine { file: file.name.clone(), line, problem }
    }
}

/// A kind of file that rumormill does not read. Such a file can start several programs, and only running it shows their settings.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
pub enum RefusedKind {
    /// A script of a shell.
    #[display("is a script, which rumormill does not read")]
    Script,
    /// A Dockerfile.
    #[display("is a Dockerfile, which rumormill does not read")]
    Dockerfile,
    /// A file of Docker Compose.
    #[display("is a Compose file, which rumormill does not read")]
    Compose,
    /// Objects of Kubernetes.
    #[display("is a Kubernetes manifest, which rumormill does not read")]
    Manifest,
    /// A job of Nomad.
    #[display("is a Nomad job, which rumormill does not read")]
    NomadJob,
    /// A file without a known extension. The line with this number is no flag and no variable.
    #[display("has no flag and no NAME=value in line {_0}")]
    NotPlain(usize),
    /// Several documents, a list, or a format that the product does not read.
    #[display("is neither the product's own file nor Helm values")]
    Other,
}

impl RefusedKind {
    /// The place of the product's own file in such a file.
    fn own_file(self, title: &str) -> String {
        let place = match self {
            Self::Manifest => " from its ConfigMap",
            Self::NomadJob => " from its template",
            Self::NotPlain(_) => " with its usual extension",
            Self::Script | Self::Dockerfile | Self::Compose | Self::Other => "",
        };
        format!("the configuration file of {title}{place}")
    }
}
