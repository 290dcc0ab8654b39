//! Distinguishes built-in protocols from third-party implementations: *programs*, which are unmodified
//! binaries, and *libraries*, which the simulator drives in a child process.

use std::collections::BTreeMap;

use crate::LIBRARY;

/// The file extension of a recipe, which describes how to run an unmodified program as a node.
pub const RECIPE_SUFFIX: &str = ".toml";

/// What kind of code a scenario's nodes run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeKind {
    /// A protocol that is compiled into rumormill.
    #[default]
    Protocol,
    /// An unmodified program, launched from a recipe.
    Program,
    /// A library that runs out of process, in virtual time.
    Library,
}

/// What a library's adapter or a program's recipe declares about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExternalDeclaration {
    /// Whether the nodes are a key-value store, rather than a broadcast of independent events.
    pub keeps_state: bool,
    /// Its `[node]` keys, each with its default if that is known. A library that declares none accepts any.
    pub settings: BTreeMap<String, Option<String>>,
}

impl NodeKind {
    /// Infers the kind from the `protocol` key of a scenario or result.
    pub fn from_name(name: &str) -> Self {
        if name.ends_with(RECIPE_SUFFIX) {
            Self::Program
        } else if name.starts_with(LIBRARY) {
            Self::Library
        } else {
            Self::Protocol
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_is_inferred_from_protocol_name() {
        assert_eq!(NodeKind::from_name("memberlist"), NodeKind::Protocol);
        assert_eq!(NodeKind::from_name(LIBRARY), NodeKind::Library);
        assert_eq!(NodeKind::from_name("library.toml"), NodeKind::Program);
    }
}
