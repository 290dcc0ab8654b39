//! Logging to stderr, controlled by `-v` and `RUST_LOG`.
//!
//! Logging disables the progress bar, which would overwrite log lines.

use std::{
    env,
    io::{self, Write},
    sync::OnceLock,
};

use rumormill_protocol::Error;
use rumormill_results::printable;
use tracing_subscriber::{filter::Targets, fmt, layer::SubscriberExt};

use super::output;

/// The filter with which the log was started.
static FILTER: OnceLock<String> = OnceLock::new();

/// Maps the number of `-v` flags to a filter, falling back to `RUST_LOG`.
pub(crate) fn filter(verbosity: u8) -> String {
    // A target matches each module path that begins with it, so `rumormill` includes all our crates.
    match verbosity {
        0 => env::var("RUST_LOG").unwrap_or_default(),
        1 => "rumormill=info".to_owned(),
        2 => "rumormill=debug".to_owned(),
        _ => "rumormill=trace".to_owned(),
    }
}

/// Starts the log with a filter such as `info,rumormill_fleet=debug`. An empty filter logs nothing.
pub(crate) fn start(filter: &str) {
    if filter.is_empty() {
        return;
    }

    // `RUST_LOG` may be meant for another program, so this isn't fatal.
    let Ok(targets) = filter.parse::<Targets>() else {
        return output::print_ignored_error(
            &Error::input(format!("ignoring invalid `RUST_LOG` value `{filter}`"))
                .hint("expected a filter such as `debug` or `rumormill_fleet=debug`"),
        );
    };

    FILTER.get_or_init(|| filter.to_owned());
    let lines = fmt::layer().with_writer(|| EscapedLines);
    // A binary that embeds this crate may already have installed a subscriber.
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry().with(targets).with(lines));
}

/// The current filter, which agents inherit, or `None` if logging is off.
pub(crate) fn active_filter() -> Option<String> {
    FILTER.get().cloned()
}

/// Writes each event as one line to standard error.
/// Its fields can come from programs and other hosts, so control characters are escaped.
struct EscapedLines;

impl Write for EscapedLines {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = printable(String::from_utf8_lossy(event).trim_end()) + "\n";
        // A closed stderr must not abort the run.
        let _ = io::stderr().write_all(line.as_bytes());
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
