use crate::LIBRARY;

/// The end of the file name of a recipe.
pub const RECIPE_SUFFIX: &str = ".toml";

/// The kind of code that the nodes of a scenario run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeKind {
    /// A protocol that is compiled into rumormill.
    #[default]
    Protocol,
    /// An unmodified program, which a recipe starts.
    Program,
    /// A library in another process, in virtual time.
    Library,
}

impl NodeKind {
    /// Parses the key `protocol` of a scenario or a result.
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
    fn the_name_of_a_protocol_shows_its_kind() {
        assert_eq!(NodeKind::from_name("memberlist"), NodeKind::Protocol);
        assert_eq!(NodeKind::from_name(LIBRARY), NodeKind::Library);
        assert_eq!(NodeKind::from_name("library.toml"), NodeKind::Program);
    }
}
