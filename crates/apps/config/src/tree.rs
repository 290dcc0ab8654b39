//! The keys of a file, with the line of each part.

use crate::{ConfigError, ConfigFile};

/// Limit for tables and lists inside each other. Without it, a file could overflow the stack.
pub(crate) const DEPTH_MAX: usize = 64;

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Line number of the key, from 1.
    pub(crate) line: usize,
    pub(crate) name: String,
    pub(crate) value: Tree,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Tree {
    Text(Text),
    Table(Vec<Entry>),
    List(Vec<Tree>),
}

/// A text, number or flag. A missing value is an empty text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Text {
    pub(crate) content: String,
    /// The number of its first line, from 1.
    pub(crate) line: usize,
    /// Whether each line of the content is one line of the file. Folded texts and those with `\n` have other line breaks.
    pub(crate) keeps_lines: bool,
    /// Whether it is an unquoted YAML scalar. The content of such a scalar decides its type: number, flag or null.
    pub(crate) is_plain: bool,
}

/// The reason why a parser refuses a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    /// Line number, from 1.
    pub(crate) line: usize,
    pub(crate) problem: String,
}

impl Tree {
    /// The value of a key. `None` if this is no table with such a key.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Table(entries) = self else { return None };
        entries.iter().find(|entry| entry.name == key).map(|entry| &entry.value)
    }

    pub(crate) const fn text(&self) -> Option<&Text> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Text(text) => text.content.is_empty(),
            Self::Table(entries) => entries.is_empty(),
            Self::List(items) => items.is_empty(),
        }
    }
}

impl Text {
    pub(crate) fn new(line: usize, content: impl Into<String>) -> Self {
        Self { content: content.into(), line, keeps_lines: false, is_plain: false }
    }

    /// The line of the file that has this line of the content.
    pub(crate) const fn locate(&self, inner_line: usize) -> usize {
        if self.keeps_lines { self.line + inner_line - 1 } else { self.line }
    }
}

impl SyntaxError {
    pub(crate) fn new(line: usize, problem: impl Into<String>) -> Self {
        Self { line, problem: problem.into() }
    }

    pub(crate) fn in_file(self, file: &ConfigFile) -> ConfigError {
        ConfigError::at_line(file, self.line, self.problem)
    }
}

#[cfg(test)]
impl Tree {
    /// The tree as one line, without line numbers.
    pub(crate) fn outline(&self) -> String {
        let entry = |entry: &Entry| format!("{}={}", entry.name, entry.value.outline());
        match self {
            Self::Text(text) => text.content.clone(),
            Self::Table(entries) => format!("({})", entries.iter().map(entry).collect::<Vec<_>>().join(" ")),
            Self::List(items) => {
                format!("[{}]", items.iter().map(Self::outline).collect::<Vec<_>>().join(" "))
            }
        }
    }
}
