//! Recognises templates of Helm, Jinja, ERB and Terraform.

use crate::tree::SyntaxError;

/// The end of each message about a template.
pub(crate) const ADVICE: &str = "render it first";

const MARKS: [&str; 4] = ["{{", "{%", "<%", "%{"];

/// The error for a file that has a placeholder or a statement in this line.
pub(crate) fn error(line: usize) -> SyntaxError {
    SyntaxError::new(line, format!("this file is a template: {ADVICE}"))
}

/// Whether a text has a placeholder or a statement.
pub(crate) fn has_mark(text: &str) -> bool {
    MARKS.iter().any(|mark| text.contains(mark))
}

/// The first line with a placeholder or a statement, from 1. Consul and Nomad read addresses such as `{{ GetPrivateIP
/// }}` themselves.
pub(crate) fn first_mark(text: &str) -> Option<usize> {
    first_line(text, |line| has_mark(line) && !line.contains("{{ Get") && !line.contains("{{Get"))
}

/// The first line that begins with a statement, from 1. It can hide or add any lines.
pub(crate) fn first_statement(text: &str) -> Option<usize> {
    first_line(text, |line| MARKS.iter().any(|mark| line.starts_with(mark)))
}

/// The first line with `${name}`, which is a placeholder of Terraform or envsubst.
pub(crate) fn first_variable(text: &str) -> Option<usize> {
    first_line(text, |line| line.contains("${"))
}

fn first_line(text: &str, fits: impl Fn(&str) -> bool) -> Option<usize> {
    let index = text.lines().map(str::trim_start).position(|line| !line.starts_with('#') && fits(line))?;
    Some(index + 1)
}
