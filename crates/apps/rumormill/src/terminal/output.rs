//! Output to standard output and standard error. Control characters are escaped here, because texts can come from
//! programs, files and other hosts.

use std::io::{self, ErrorKind, Write};

use rumormill_harness::Error;
use rumormill_protocol::{printable, printable_lines};
use rumormill_report::{Layout, terminal};
use rumormill_sweep::files::failed;

/// Prints to standard output. A closed pipe is not an error.
pub(crate) fn print(text: &str) -> Result<(), Error> {
    write(&printable_lines(text))
}

/// Prints a summary, in color if standard output is a terminal. The renderer escapes control characters itself.
pub(crate) fn print_summary(layout: &Layout, hints: Vec<String>, location: String) -> Result<(), Error> {
    write(&terminal::render(
        layout,
        &terminal::Options { has_color: console::colors_enabled(), hints, location },
    ))
}

fn write(text: &str) -> Result<(), Error> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(failed("cannot write to standard output", &error))
        }
        _ => Ok(()),
    }
}

/// Prints JSON to standard output, with one line for each value.
pub(crate) fn print_json(value: &serde_json::Value) -> Result<(), Error> {
    print(&format!("{value:#}\n"))
}

/// Prints lines that are no part of the result to standard error.
pub(crate) fn print_notes(lines: &str) {
    // The result does not depend on standard error.
    let _ = write!(io::stderr(), "{}", printable_lines(lines));
}

/// Prints one sentence to standard error, on one line.
pub(crate) fn print_error(sentence: &str) {
    let line = printable(&sentence.replace('\n', " "));
    // If standard error is closed, the exit code still reports the problem.
    let _ = writeln!(io::stderr(), "rumormill: {line}");
}
