//! The content of a file in HCL, JSON or YAML, with the line of each part.

/// Limit for tables and lists inside each other. Without it, a file could overflow the stack.
pub(super) const DEPTH_MAX: usize = 64;

/// The lines of a part of a file, from 1. Both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lines {
    pub(super) first: usize,
    pub(super) last: usize,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// Line number of the key, from 1.
    pub(super) line: usize,
    pub(super) name: String,
    pub(super) value: Tree,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Tree {
    Text(Text),
    Table(Vec<Entry>),
    List(Vec<Tree>),
}

/// A text, number or flag. A missing value is an empty text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Text {
    pub(super) content: String,
    pub(super) lines: Lines,
    /// Whether each line of the content is one line of the file. Folded texts and those with `\n` have other line breaks.
    pub(super) keeps_lines: bool,
    /// Whether it is a scalar of YAML without quotation marks. Its content then decides whether it is a number, a flag or missing.
    pub(super) is_plain: bool,
}

/// The reason why a parser refuses a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SyntaxError {
    /// Line number, from 1.
    pub(super) line: usize,
    pub(super) problem: String,
}

impl Lines {
    pub(super) const fn one(line: usize) -> Self {
        Self { first: line, last: line }
    }

    pub(super) const fn contains(self, line: usize) -> bool {
        self.first <= line && line <= self.last
    }
}

impl Text {
    /// A text somewhere in these lines.
    pub(super) fn within(lines: Lines, content: impl Into<String>) -> Self {
        Self { content: content.into(), lines, keeps_lines: false, is_plain: false }
    }

    /// A text whose lines are those of the file, from `first` on.
    pub(super) fn block(first: usize, content: impl Into<String>) -> Self {
        let content = content.into();
        let last = first + content.lines().count().saturating_sub(1);
        Self { content, lines: Lines { first, last }, keeps_lines: true, is_plain: false }
    }

    /// The lines of the file that have these lines of the content.
    pub(super) const fn locate(&self, inner: Lines) -> Lines {
        if !self.keeps_lines {
            return self.lines;
        }
        Lines { first: self.lines.first + inner.first - 1, last: self.lines.first + inner.last - 1 }
    }

    /// A text inside this one, with the lines of the file.
    pub(super) fn part(&self, inner: &Self) -> Self {
        Self {
            content: inner.content.clone(),
            lines: self.locate(inner.lines),
            keeps_lines: self.keeps_lines && inner.keeps_lines,
            is_plain: inner.is_plain,
        }
    }
}

impl SyntaxError {
    pub(super) fn new(line: usize, problem: impl Into<String>) -> Self {
        Self { line, problem: problem.into() }
    }
}

#[cfg(test)]
impl Tree {
    /// The tree as one line, without line numbers.
    pub(super) fn outline(&self) -> String {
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
