//! The start time, command line and machine of this process, for the results that it saves.

use std::{env, time::SystemTime};

use rumormill_coordinator::environment;
use rumormill_results::{Environment, Invocation, command_line};

pub(crate) fn current() -> Invocation {
    let arguments: Vec<_> = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    Invocation {
        started_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        command: command_line(&arguments, &env::current_dir().unwrap_or_else(|_| ".".into())),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: Environment { commit: env!("RUMORMILL_COMMIT").to_owned(), ..environment() },
    }
}
