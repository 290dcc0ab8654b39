//! Output to standard output and standard error. Control characters are escaped here, because texts can come from
//! programs, files and other hosts.

use std::io::{self, ErrorKind, IsTerminal, Write};

use rumormill_harness::Error;
use rumormill_protocol::{printable, printable_lines};
use rumormill_sweep::files::failed;

/// Prints to standard output. A closed pipe is not an error.
pub(crate) fn print(text: &str) -> Result<(), Error> {
    write(&printable_lines(text))
}

/// Prints the report of a study, with colours on a terminal.
pub(crate) fn print_answer(text: &str) -> Result<(), Error> {
    write(&super::colour::paint(&printable_lines(text)))
}

/// Prints broken limits to standard error, unless the terminal already shows their block.
pub(crate) fn print_broken_limits(sentences: &[String], is_json: bool) {
    if is_json || !io::stdout().is_terminal() {
        sentences.iter().for_each(|sentence| print_error(sentence));
    }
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
