//! Prints results to stdout and cargo-style diagnostics to stderr.
//!
//! Control characters are escaped here, because text may come from untrusted programs, files and hosts.

use std::io::{self, ErrorKind, Write};

use console::{StyledObject, Term, style};
use rumormill_protocol::Error;
use rumormill_report::{Layout, terminal};
use rumormill_results::{printable, printable_lines, text};
use rumormill_sweep::files::failed;

/// Longer lines are hard to read, even if the terminal has room for them.
const MAX_LINE_WIDTH: usize = 120;

fn terminal_width() -> Option<usize> {
    Term::stdout().size_checked().map(|(_, columns)| MAX_LINE_WIDTH.min(columns.into()))
}

/// The width of prose on standard output, in columns.
pub(crate) fn line_width() -> usize {
    terminal_width().unwrap_or(text::WIDTH)
}

/// Wraps a [paragraph](text::paragraph) for standard output.
pub(crate) fn paragraph(first: &str, text: &str) -> String {
    text::paragraph(line_width(), first, text)
}

/// Prints to standard output. A closed pipe is not an error.
pub(crate) fn print(text: &str) -> Result<(), Error> {
    write(&printable_lines(text))
}

/// Prints a summary, in color if standard output is a terminal. The renderer escapes control characters
/// itself.
pub(crate) fn print_summary(layout: &Layout, hints: Vec<String>, location: String) -> Result<(), Error> {
    write(&terminal::render(
        layout,
        &terminal::Options {
            has_color: console::colors_enabled(),
            line_width: terminal_width(),
            hints,
            location,
        },
    ))
}

fn write(text: &str) -> Result<(), Error> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(failed("failed to write to standard output", &error))
        }
        _ => Ok(()),
    }
}

/// Pretty-prints JSON to standard output.
pub(crate) fn print_json(value: &serde_json::Value) -> Result<(), Error> {
    print(&format!("{value:#}\n"))
}

/// Prints `error: MESSAGE`, followed by a line for each hint.
pub(crate) fn print_error(error: &Error) {
    print_diagnostic(style("error:").red(), &error.message, &error.hints);
}

/// Like [`print_error`], for an error that doesn't stop the command.
pub(crate) fn print_ignored_error(error: &Error) {
    print_diagnostic(style("warning:").yellow(), &error.message, &error.hints);
}

pub(crate) fn print_warning(message: &str) {
    print_diagnostic(style("warning:").yellow(), message, &[]);
}

/// Like [`print_error`], for status messages and output relayed from agents or programs.
pub(crate) fn print_note(message: &str) {
    print_diagnostic(style("note:").green(), message, &[]);
}

fn print_diagnostic(mut label: StyledObject<&str>, message: &str, hints: &[String]) {
    let mut text = String::new();
    for part in [message].into_iter().chain(hints.iter().map(String::as_str)) {
        text += &format!("{} {}\n", label.bold().for_stderr(), printable(&part.replace('\n', " ")));
        label = style("hint:").cyan();
    }

    // A single write keeps the lines together. If stderr is closed, the exit code still reports the error.
    super::bar::suspend(|| drop(io::stderr().write_all(text.as_bytes())));
}
