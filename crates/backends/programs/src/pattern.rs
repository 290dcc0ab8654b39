//! Regular expressions for matching log lines.

use regex_lite::{Regex, escape};
use rumormill_protocol::Error;
use serde::{Deserialize, Deserializer, de};

use crate::template::Template;

/// A regular expression for a node's output, in which `{name}` and `{ip}` match the node's own name and
/// address.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: Template,
    regex: Regex,
}

impl Pattern {
    fn new(text: Template, name: &str, ip: &str) -> Result<Self, Error> {
        let filled = text.fill(&[("name", &escape(name)), ("ip", &escape(ip))]);
        match Regex::new(&filled) {
            Ok(regex) => Ok(Self { text, regex }),
            Err(error) => Err(Error::input(format!("invalid regular expression `{filled}`: {error}"))),
        }
    }

    /// Specializes the pattern for one node.
    pub(crate) fn for_node(&self, name: &str, ip: &str) -> Self {
        if !self.text.mentions("name") && !self.text.mentions("ip") {
            return self.clone();
        }
        Self::new(self.text.clone(), name, ip).expect("pattern is valid for any node name")
    }

    /// Returns the first capture group, or an empty string if the pattern has none. Returns `None` if the
    /// line doesn't match.
    pub(crate) fn find<'a>(&self, line: &'a str) -> Option<&'a str> {
        self.find_all(line).next()
    }

    /// Like [`find`](Self::find), for every match in `text`.
    pub(crate) fn find_all<'a>(&self, text: &'a str) -> impl Iterator<Item = &'a str> {
        self.regex
            .captures_iter(text)
            .map(|found| found.iter().skip(1).flatten().next().map_or("", |group| group.as_str()))
    }

    pub(crate) fn has_capture_group(&self) -> bool {
        self.regex.captures_len() > 1
    }
}

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Compile the pattern with a sample name and address, to report errors while the recipe is read.
        Self::new(Template::deserialize(deserializer)?, "n0", "10.77.0.1")
            .map_err(|error| de::Error::custom(error.message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_match_only_the_nodes_own_address() {
        #[derive(Deserialize)]
        struct Own {
            id: Pattern,
        }
        let own: Own = toml::from_str(r"id = 'join node=(\w{4}) addr={ip}:'").expect("regex should be valid");
        let found = |ip: &str, line| own.id.for_node("n1", ip).find(line).map(str::to_owned);
        assert_eq!(found("10.77.0.2", "join node=01AB addr=10.77.0.2:9094"), Some("01AB".to_owned()));
        assert_eq!(found("10.77.0.2", "join node=01AB addr=10.77.0.21:9094"), None);
        assert_eq!(found("10.77.0.2", "join node=01AB addr=10.77.012:9094"), None);
    }
}
