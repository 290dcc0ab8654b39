//! Rewrites clap's errors as a one-line message with hints for common mistakes.

use std::{ffi::OsString, path::Path};

use clap::{
    Command,
    error::{ContextKind, ContextValue, ErrorKind},
};
use rumormill_coordinator::Registry;
use rumormill_node::SyncStrategy;
use rumormill_protocol::Error;
use rumormill_results::text::list;
use rumormill_scenario::{keys, presets};

/// Commands that users are likely to guess, and their equivalents.
const COMMAND_SYNONYMS: [(&str, &str); 10] = [
    ("doctor", "run --dry-run"),
    ("recipe", "check --program RECIPE.toml"),
    ("library", "check --library COMMAND"),
    ("schema", "keys --schema"),
    ("list", "run --list"),
    ("presets", "run --list"),
    ("init", "run --print > scenario.toml"),
    ("bench", "run"),
    ("simulate", "run --on sim"),
    ("version", "--version"),
];

/// Options from other tools, such as k6 and hyperfine, and their equivalents.
const OPTION_SYNONYMS: [(&str, &str); 19] = [
    ("variants", "sync"),
    ("strategy", "sync"),
    ("z", "duration"),
    ("c", "nodes"),
    ("vus", "nodes"),
    ("rps", "rate"),
    ("qps", "rate"),
    ("warmup", "set phases.warm_up=10s"),
    ("export-json", "json > FILE"),
    ("summary-export", "json > FILE"),
    ("size", "nodes"),
    ("peers", "nodes"),
    ("time", "duration"),
    ("timeout", "budget"),
    ("writes", "rate"),
    ("threads", "jobs"),
    ("format", "json"),
    ("dry-run", "print"),
    ("iterations", "repetitions"),
];

/// Explains a parse error in the command line `line`.
pub(super) fn explain(
    error: &clap::Error,
    line: &[OsString],
    parser: &Command,
    registry: &Registry,
) -> Error {
    let problem = problem(error);
    let mut hints = similar_names(error);
    let command = line.iter().skip(1).find_map(|word| parser.find_subcommand(word));
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let arguments = [ContextKind::InvalidArg, ContextKind::PriorArg].map(context);
    let involves = |name| arguments.iter().any(|argument| argument.starts_with(name));

    match (error.kind(), command) {
        (ErrorKind::InvalidSubcommand, _) => {
            let word = context(ContextKind::InvalidSubcommand);
            if let Some(arguments) = suggest_command(&word) {
                return Error::input(problem).hint(format!("use `rumormill {arguments}`"));
            }
        }
        (ErrorKind::UnknownArgument | ErrorKind::MissingRequiredArgument, Some(command))
            if command.get_name() == "check" =>
        {
            return Error::input(problem)
                .hint("`check` tests a `--program RECIPE.toml` or a `--library COMMAND`")
                .hint("to validate and size a scenario, use `run --dry-run`");
        }
        (ErrorKind::UnknownArgument, None) => {
            let option = context(ContextKind::InvalidArg);
            return Error::input(format!("missing command before `{option}`"))
                .hint("start with a command such as `run` or `compare`; `rumormill --help` lists them all");
        }
        (ErrorKind::UnknownArgument, Some(command)) => {
            let word = context(ContextKind::InvalidArg);
            if let Some(hint) = suggest_variants(&word, line, registry)
                .or_else(|| suggest_option(&word, command, parser, registry))
            {
                // Drop clap's suggestion if it only shares a few letters, such as `--writers` for `--jitter`.
                let similar = context(ContextKind::SuggestedArg);
                if !similar.starts_with(&word) && !word.starts_with(&similar) {
                    hints.clear();
                }
                hints.insert(0, hint);
            }
        }
        (ErrorKind::ArgumentConflict, _) if involves("[SCENARIO.toml]") => {
            hints.push(
                "a positional argument is read as a scenario file; remove one of the two, or use `--set \
                 KEY=VALUE` to set a key"
                    .to_owned(),
            );
        }

        (ErrorKind::ArgumentConflict, _) => hints.push("remove one of them".to_owned()),
        // Our value parsers describe what they expect.
        (ErrorKind::ValueValidation, _) => {
            let source = std::error::Error::source(error);
            match source.and_then(|source| source.downcast_ref::<Error>()) {
                Some(own) => hints.extend([&own.message].into_iter().chain(&own.hints).cloned()),
                None => hints.extend(source.map(ToString::to_string)),
            }
        }
        (ErrorKind::MissingRequiredArgument, _) => {
            hints.extend(suggest_missing(&context(ContextKind::InvalidArg)).map(str::to_owned));
        }
        _ => {}
    }

    let choices = context(ContextKind::ValidValue);
    if !choices.is_empty() {
        hints.push(format!("possible values: {choices}"));
    }
    if hints.is_empty() {
        hints.push(match command.map(Command::get_name).filter(|name| *name != "help") {
            Some(name) => format!("see `rumormill {name} --help` for options and examples"),
            None => "see `rumormill --help` for a list of commands".to_owned(),
        });
    }

    Error::input(problem).with_hints(hints)
}

/// Explains what to pass for a missing argument.
fn suggest_missing(argument: &str) -> Option<&'static str> {
    match argument {
        "<NEW>" => Some("pass a second result directory, or compare within one using `--across KEY=A,B`"),
        "--plot <FILE>" => Some(
            "name a file to save the chart to, as in `--plot chart.svg`, or print the numbers with \
             `--all-metrics`",
        ),
        "--out <DIR>" => Some("name the directory of the earlier result, as in `--out runs/NAME`"),
        _ => None,
    }
}

/// Guesses the arguments that the user meant by an unknown command.
fn suggest_command(word: &str) -> Option<String> {
    if let Some((_, arguments)) = COMMAND_SYNONYMS.iter().find(|(synonym, _)| *synonym == word) {
        Some((*arguments).to_owned())
    } else if Path::new(word).extension().is_some_and(|extension| extension == "toml") {
        Some(format!("run {word}"))
    } else {
        presets().find(|preset| *preset == word).map(|preset| format!("run --preset {preset}"))
    }
}

/// Suggests a list for space-separated strategies or protocols, as in `compare full delta`.
fn suggest_variants(word: &str, line: &[OsString], registry: &Registry) -> Option<String> {
    let option = |name: &str| match SyncStrategy::named(name) {
        Some(_) => Some("--sync"),
        None => (!name.contains('.') && registry.protocols().find(name).is_ok()).then_some("--protocol"),
    };
    let meant = option(word)?;

    let names: Vec<_> = line
        .iter()
        .skip(1)
        .filter_map(|name| name.to_str())
        .filter(|name| option(name) == Some(meant))
        .collect();
    Some(format!("use `compare {meant} {}`", names.join(",")))
}

/// Suggests a replacement for an argument that `command` doesn't accept.
fn suggest_option(word: &str, command: &Command, parser: &Command, registry: &Registry) -> Option<String> {
    if !word.starts_with('-') {
        if command.get_name() == "compare" && Path::new(word).is_dir() {
            return Some("to compare two saved results, use `rumormill diff OLD NEW`".to_owned());
        }
        if !has_option(command, "set") {
            return None;
        }
        return Some(match word.contains('=') {
            true => format!("use `--set {word}`"),
            false => format!(
                "put each value after its option and separate list items with commas; see `rumormill {} \
                 --help`",
                command.get_name()
            ),
        });
    }

    let name = word.trim_start_matches('-');
    if ["stage", "stages", "ramp"].contains(&name) {
        let hint = "use `run` with `[[stage]]` tables (see `rumormill keys stage`), or `load` with \
            `--rate` and `--max-rate`";
        return Some(hint.to_owned());
    }

    if ["csv", "export-csv"].contains(&name) {
        return Some("every result directory already has a summary.csv".to_owned());
    }
    if let Some((_, own)) = OPTION_SYNONYMS.iter().find(|(synonym, _)| *synonym == name)
        && own.split(' ').next().is_some_and(|option| has_option(command, option))
    {
        return Some(format!("use `--{own}`"));
    }
    if ["scenario", "file"].contains(&name) && has_option(command, "preset") {
        return Some("pass the scenario file as a positional argument, or use `--preset NAME`".to_owned());
    }
    if ["sim", "local", "fleet"].contains(&name) && has_option(command, "on") {
        return Some(format!("use `--on {name}`"));
    }

    let key = name.replace('-', "_");
    let mut paths = keys(registry.protocols()).into_iter().map(|key| key.path);
    let path = paths.find(|path| *path == key || path.ends_with(&format!(".{key}")));
    // `loss` is also a fault kind, but users usually mean `network.loss`.
    let is_network_key = path.as_ref().is_some_and(|path| path.starts_with("network."));
    let is_fault = rumormill_hunt::fault_kinds().iter().any(|kind| kind.name() == name);
    if is_fault && !is_network_key && has_option(command, "set") {
        return Some(format!(
            "use `--set 'fault=[{{at = \"5s\", kind = \"{name}\", nodes = 3}}]'` (see `rumormill keys fault`)"
        ));
    }

    let owners = parser.get_subcommands().filter(|other| !other.is_hide_set() && has_option(other, name));
    let owners: Vec<_> = owners.map(|owner| format!("`{}`", owner.get_name())).collect();
    if !owners.is_empty() {
        return Some(format!(
            "`{word}` is supported by {}, but not by `{}`",
            list(&owners),
            command.get_name()
        ));
    }

    if !has_option(command, "set") {
        return None;
    }
    path.map(|path| format!("use `--set {path}=VALUE`"))
}

/// Whether `command` has a visible option with this name or alias.
pub(super) fn has_option(command: &Command, name: &str) -> bool {
    command.get_arguments().filter(|option| !option.is_hide_set()).any(|option| {
        option.get_long() == Some(name) || option.get_all_aliases().unwrap_or_default().contains(&name)
    })
}

/// Describes the error in one line, without the label and usage text that clap would add.
fn problem(error: &clap::Error) -> String {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let [argument, value, other] =
        [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::PriorArg].map(context);
    let value = rumormill_protocol::secret::redact(&value);

    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            format!("unknown command `{}`", context(ContextKind::InvalidSubcommand))
        }
        ErrorKind::UnknownArgument => format!("unexpected argument `{argument}`"),
        ErrorKind::InvalidValue if value.is_empty() => {
            format!("missing value for `{argument}`")
        }
        ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
            format!("invalid value `{value}` for `{argument}`")
        }
        ErrorKind::TooManyValues => format!("unexpected value `{value}` for `{argument}`"),
        ErrorKind::ArgumentConflict if argument == other => {
            format!("`{argument}` cannot be used more than once")
        }
        ErrorKind::ArgumentConflict => format!("`{argument}` cannot be used with `{other}`"),
        ErrorKind::MissingRequiredArgument => {
            format!("missing required argument `{argument}`")
        }
        kind if argument.is_empty() => kind.to_string(),
        kind => format!("{kind}: `{argument}`"),
    }
}

/// clap's suggestions for a typo.
fn similar_names(error: &clap::Error) -> Vec<String> {
    let kinds = [ContextKind::SuggestedSubcommand, ContextKind::SuggestedArg, ContextKind::SuggestedValue];
    let mut hints = Vec::new();
    for kind in kinds {
        let closest = match error.get(kind) {
            Some(ContextValue::String(name)) => Some(name),
            Some(ContextValue::Strings(names)) => names.last(),
            _ => None,
        };
        hints.extend(closest.map(|name| format!("did you mean `{name}`?")));
    }
    hints
}
