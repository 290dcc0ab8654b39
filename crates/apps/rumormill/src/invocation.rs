//! The start time, command line and machine of this process, for the results that it saves.

use std::{env, sync::OnceLock, time::SystemTime};

use clap::{Arg, ArgMatches, Command, parser::ValueSource};
use rumormill_coordinator::environment;
use rumormill_results::{Environment, Invocation, command_line};

static ARGUMENTS: OnceLock<Vec<String>> = OnceLock::new();

/// Remembers the command line of this process, once it has been parsed.
pub(crate) fn record(parser: &Command, matches: &ArgMatches) {
    ARGUMENTS.get_or_init(|| experiment_arguments(parser, matches).unwrap_or_default());
}

pub(crate) fn current() -> Invocation {
    let arguments = ARGUMENTS.get().cloned().unwrap_or_default();
    Invocation {
        started_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        command: command_line(&arguments, &env::current_dir().unwrap_or_else(|_| ".".into())),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        machine: Environment { commit: env!("RUMORMILL_COMMIT").to_owned(), ..environment() },
    }
}

/// Whether an option only decides where the result goes and what is printed.
pub(crate) fn is_output(option: &Arg) -> bool {
    const IDS: [&str; 11] = [
        "junit",
        "out",
        "json",
        "markdown",
        "schema",
        "quiet",
        "all_metrics",
        "overwrite",
        "resume",
        "print",
        "watch",
    ];
    IDS.contains(&option.get_id().as_str())
}

/// The subcommand and the arguments that define the experiment.
fn experiment_arguments(parser: &Command, matches: &ArgMatches) -> Option<Vec<String>> {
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
    use clap::CommandFactory;

    use super::*;
    use crate::commands::Arguments;

    #[test]
    fn output_options_are_omitted() {
        let line =
            "rumormill -v run -qo out a.toml -n10 --sync full,delta --watch --force --set=a=1 --set b=2";
        let mut parser = Arguments::command();
        let matches = parser.try_get_matches_from_mut(line.split(' ')).expect("a valid line");
        let arguments = experiment_arguments(&parser, &matches).expect("a subcommand");
        assert_eq!(
            arguments.join(" "),
            "run a.toml --nodes 10 --sync full,delta --force --set a=1 --set b=2"
        );
    }
}
