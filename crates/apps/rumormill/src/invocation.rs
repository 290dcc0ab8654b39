//! The start time, command line and machine of this process, for the results that it saves.

use std::{env, ffi::OsString, time::SystemTime};

use clap::{Arg, ArgMatches, CommandFactory, parser::ValueSource};
use rumormill_coordinator::environment;
use rumormill_results::{Environment, Invocation, command_line};

use crate::commands::{Arguments, help::is_output};

pub(crate) fn current() -> Invocation {
    let arguments = experiment_arguments(env::args_os()).unwrap_or_default();
    Invocation {
        started_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        command: command_line(&arguments, &env::current_dir().unwrap_or_else(|_| ".".into())),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: Environment { commit: env!("RUMORMILL_COMMIT").to_owned(), ..environment() },
    }
}

/// The subcommand and the arguments that define the experiment, or `None` if the command line is invalid.
fn experiment_arguments(line: impl IntoIterator<Item = OsString>) -> Option<Vec<String>> {
    let mut parser = Arguments::command();
    let matches = parser.try_get_matches_from_mut(line).ok()?;
    let (name, matches) = matches.subcommand()?;

    let mut options: Vec<_> = parser.find_subcommand(name)?.get_arguments().collect();
    options.retain(|option| {
        let id = option.get_id();
        matches.ids().any(|present| present == id)
            && matches.value_source(id.as_str()) == Some(ValueSource::CommandLine)
            && !is_output(option)
            && id != "verbose"
    });
    options.sort_by_key(|option| matches.index_of(option.get_id().as_str()));

    let mut arguments = vec![name.to_owned()];
    arguments.extend(options.into_iter().flat_map(|option| words(option, matches)));
    Some(arguments)
}

/// Spells each occurrence of an option with its long name.
fn words(option: &Arg, matches: &ArgMatches) -> Vec<String> {
    let mut words = Vec::new();
    for values in matches.get_raw_occurrences(option.get_id().as_str()).into_iter().flatten() {
        words.extend(option.get_long().map(|name| format!("--{name}")));
        let values: Vec<_> = values.map(|value| value.to_string_lossy().into_owned()).collect();
        if let Some(delimiter) = option.get_value_delimiter() {
            words.push(values.join(&delimiter.to_string()));
        } else if option.get_action().takes_values() {
            words.extend(values);
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_options_are_omitted() {
        let line =
            "rumormill -v run -qo out a.toml -n10 --sync full,delta --watch --force --set=a=1 --set b=2";
        let arguments = experiment_arguments(line.split(' ').map(OsString::from)).expect("a valid line");
        assert_eq!(
            arguments.join(" "),
            "run a.toml --nodes 10 --sync full,delta --force --set a=1 --set b=2"
        );
    }
}
