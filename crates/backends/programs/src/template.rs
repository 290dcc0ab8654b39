//! Placeholder substitution for recipe commands, files and patterns.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use rumormill_protocol::Error;
use serde::Deserialize;

/// A string with placeholders such as `{name}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Template(String);

impl Template {
    /// Replaces each placeholder by its value. Other braces stay unchanged.
    pub(crate) fn fill(&self, values: &[(&str, &str)]) -> String {
        let mut filled = String::with_capacity(self.0.len());
        let mut rest = self.0.as_str();
        while let Some((before, name, after)) = next(rest) {
            filled.push_str(before);
            match values.iter().find(|(known, _)| *known == name) {
                Some((_, value)) => filled.push_str(value),
                None => filled.extend(["{", name, "}"]),
            }
            rest = after;
        }
        filled + rest
    }

    pub(crate) fn strip_prefix(&self, prefix: &str) -> Option<&str> {
        self.0.strip_prefix(prefix)
    }

    /// Whether the template uses the placeholder `wanted`.
    pub(crate) fn mentions(&self, wanted: &str) -> bool {
        self.names().any(|name| name == wanted)
    }

    /// Whether a shell reads each placeholder of this command as a plain word.
    /// Quotes, comments, substitutions and here-documents can change that.
    pub(crate) fn has_unquoted_placeholders(&self) -> bool {
        !self.0.contains(['\'', '"', '`', '\\', '#', '$', '<', '('])
    }

    /// Whether the template only makes sense for nodes that have a seed.
    pub(crate) fn mentions_seed(&self) -> bool {
        ["seed_ip", "seed_name"].into_iter().any(|name| self.mentions(name))
    }

    /// Returns an error if the text has an unknown placeholder other than a setting.
    pub(crate) fn check(&self, known: &[&str]) -> Result<(), Error> {
        match self.names().find(|name| !known.contains(name) && !name.starts_with("node.")) {
            Some(name) => Err(Error::input(format!("unknown placeholder `{{{name}}}`"))
                .hint(format!("expected one of {{{}}}", known.join("}, {")))),
            None => Ok(()),
        }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let mut rest = self.0.as_str();
        std::iter::from_fn(move || {
            let (_, name, after) = next(rest)?;
            rest = after;
            Some(name)
        })
    }
}

/// Whether `text` matches `[A-Za-z0-9][A-Za-z0-9._-]*`, so that it can't be mistaken for an option, a path or
/// shell syntax.
pub(crate) fn is_plain_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// Splits `text` around the next placeholder: `node.NAME`, or lowercase letters and underscores.
fn next(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('{').find_map(|(at, _)| {
        let (name, after) = text[at + 1..].split_once('}')?;
        let is_name = match name.strip_prefix("node.") {
            Some(setting) => is_plain_word(setting),
            None => !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_'),
        };
        is_name.then(|| (&text[..at], name, after))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_filled_and_other_braces_stay() {
        let text = Template("{ \"a\": {name} } ${HOME} {name}{ip} {".to_owned());
        assert_eq!(text.fill(&[("name", "n1"), ("ip", "{name}")]), "{ \"a\": n1 } ${HOME} n1{name} {");
        assert_eq!(text.names().collect::<Vec<_>>(), ["name", "name", "ip"]);
        assert!(text.check(&["name", "ip"]).is_ok());
        assert!(text.check(&["name"]).is_err());
    }
}
