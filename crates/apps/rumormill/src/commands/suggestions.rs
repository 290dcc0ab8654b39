//! Turns an error of the argument parser into one sentence with advice.

use std::{ffi::OsString, path::Path};

use clap::{
    Command,
    error::{ContextKind, ContextValue, ErrorKind},
};
use rumormill_harness::Registry;
use rumormill_node::SyncStrategy;
use rumormill_protocol::text::list;
use rumormill_scenario::{keys, presets};

/// Words that users try as commands, and the arguments that do what they mean.
const COMMAND_SYNONYMS: [(&str, &str); 10] = [
    ("doctor", "check"),
    ("recipe", "check RECIPE.toml"),
    ("library", "check --library COMMAND"),
    ("schema", "keys --schema"),
    ("list", "run --list"),
    ("presets", "run --list"),
    ("init", "run --print > scenario.toml"),
    ("bench", "run"),
    ("simulate", "run --on sim"),
    ("version", "--version"),
];

/// Options of other tools, and ours with the same meaning.
const OPTION_SYNONYMS: [(&str, &str); 19] = [
    ("variants", "sync"),
    ("strategy", "sync"),
    ("z", "duration"),
    ("c", "nodes"),
    ("vus", "nodes"),
    ("rps", "rate"),
    ("qps", "rate"),
    ("export-json", "json"),
    ("summary-export", "json"),
    ("export-csv", "out"),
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

/// The sentence for an error in `line`, the arguments of the program.
pub(super) fn explain(
    error: &clap::Error,
    line: &[OsString],
    parser: &Command,
    registry: &Registry,
) -> String {
    let problem = problem(error);
    let mut tips = similar_names(error);
    let command = line.iter().skip(1).find_map(|word| parser.find_subcommand(word));
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    match (error.kind(), command) {
        (ErrorKind::InvalidSubcommand, _) => {
            let word = context(ContextKind::InvalidSubcommand);
            if let Some(arguments) = suggest_command(&word) {
                return format!("{word} is not a command: use rumormill {arguments}");
            }
        }
        (ErrorKind::UnknownArgument, None) => {
            let option = context(ContextKind::InvalidArg);
            return format!(
                "a command is missing before {option}, such as run or compare; rumormill help lists all"
            );
        }
        (ErrorKind::UnknownArgument, Some(command)) => {
            let word = context(ContextKind::InvalidArg);
            if let Some(hint) = suggest_variants(&word, line, registry)
                .or_else(|| suggest_option(&word, command, parser, registry))
            {
                // The parser also suggests options that only share a few letters, such as --hosts for --loss.
                let similar = context(ContextKind::SuggestedArg);
                if !similar.starts_with(&word) && !word.starts_with(&similar) {
                    tips.clear();
                }
                tips.insert(0, hint);
            }
        }
        (ErrorKind::ArgumentConflict, _)
            if [ContextKind::InvalidArg, ContextKind::PriorArg]
                .map(context)
                .contains(&"[SCENARIO.toml]".to_owned()) =>
        {
            tips.push(
                "a word without an option is a scenario file: leave one out, or use --set KEY=VALUE"
                    .to_owned(),
            );
        }
        (ErrorKind::ArgumentConflict, _) => tips.push("leave one out".to_owned()),
        // The problem says which values the option takes.
        (ErrorKind::ValueValidation, _) => return problem,
        _ => {}
    }
    if tips.is_empty() {
        tips.push(match command.map(Command::get_name).filter(|name| *name != "help") {
            Some(name) => format!("rumormill help {name} shows all options, with examples"),
            None => "rumormill help lists the commands".to_owned(),
        });
    }
    format!("{problem}; {}", tips.join("; "))
}

/// The arguments that do what an unknown command means.
fn suggest_command(word: &str) -> Option<String> {
    if let Some((_, arguments)) = COMMAND_SYNONYMS.iter().find(|(synonym, _)| *synonym == word) {
        Some((*arguments).to_owned())
    } else if Path::new(word).extension().is_some_and(|extension| extension == "toml") {
        Some(format!("run {word}"))
    } else {
        presets().find(|preset| *preset == word).map(|preset| format!("run --preset {preset}"))
    }
}

/// Advice for names of variants or protocols with spaces between them, as in `compare full delta`.
fn suggest_variants(word: &str, line: &[OsString], registry: &Registry) -> Option<String> {
    let option = |name: &str| match SyncStrategy::named(name) {
        Some(_) => Some("--sync"),
        None => (!name.contains('.') && registry.protocols().find(name).is_ok()).then_some("--protocols"),
    };
    let meant = option(word)?;
    let names: Vec<_> = line
        .iter()
        .skip(1)
        .filter_map(|name| name.to_str())
        .filter(|name| option(name) == Some(meant))
        .collect();
    Some(format!("use compare {meant} {}", names.join(",")))
}

/// Advice for an argument that a command does not have.
fn suggest_option(word: &str, command: &Command, parser: &Command, registry: &Registry) -> Option<String> {
    if !word.starts_with('-') {
        if !has_option(command, "set") {
            return None;
        }
        return Some(match word.contains('=') {
            true => format!("use --set {word}"),
            false => format!(
                "give each value after its option, and lists with commas: see rumormill help {}",
                command.get_name()
            ),
        });
    }
    let name = word.trim_start_matches('-');
    if ["stage", "stages", "ramp"].contains(&name) {
        let hint = "give run a scenario with [[stage]] tables (rumormill keys stage), \
            or use load with --rate and --max-rate";
        return Some(hint.to_owned());
    }
    let synonym = OPTION_SYNONYMS.iter().find(|(synonym, own)| *synonym == name && has_option(command, own));
    if let Some((_, own)) = synonym {
        return Some(format!("use --{own}"));
    }
    if ["scenario", "file"].contains(&name) && has_option(command, "preset") {
        return Some("give a scenario file without an option, or use --preset NAME".to_owned());
    }
    if ["sim", "local", "fleet"].contains(&name) && has_option(command, "on") {
        return Some(format!("use --on {name}"));
    }
    let key = name.replace('-', "_");
    let mut paths = keys(registry.protocols()).into_iter().map(|key| key.path);
    let path = paths.find(|path| *path == key || path.ends_with(&format!(".{key}")));
    // `loss` is a kind of fault too, but users more often mean the key of the network.
    let is_network_key = path.as_ref().is_some_and(|path| path.starts_with("network."));
    let is_fault = rumormill_hunt::kinds().iter().any(|kind| kind.name() == name);
    if is_fault && !is_network_key && has_option(command, "set") {
        return Some(format!(
            "use --set 'fault=[{{at = \"5s\", kind = \"{name}\", nodes = 3}}]', and see rumormill keys fault"
        ));
    }
    let owners = parser.get_subcommands().filter(|other| !other.is_hide_set() && has_option(other, name));
    let owners: Vec<_> = owners.map(|owner| owner.get_name().to_owned()).collect();
    if !owners.is_empty() {
        return Some(format!("it is an option of {}, but not of {}", list(&owners), command.get_name()));
    }
    if !has_option(command, "set") {
        return None;
    }
    path.map(|path| format!("use --set {path}=VALUE"))
}

/// Whether a command shows an option that has this name or alias.
pub(super) fn has_option(command: &Command, name: &str) -> bool {
    command.get_arguments().filter(|option| !option.is_hide_set()).any(|option| {
        option.get_long() == Some(name) || option.get_all_aliases().unwrap_or_default().contains(&name)
    })
}

/// What is wrong, on one line. The parser's own rendering has several, with a label and the usage.
fn problem(error: &clap::Error) -> String {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let [argument, value, other] =
        [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::PriorArg].map(context);

    let mut problem = match error.kind() {
        ErrorKind::InvalidSubcommand => {
            format!("unrecognized subcommand '{}'", context(ContextKind::InvalidSubcommand))
        }
        ErrorKind::UnknownArgument => format!("unexpected argument '{argument}' found"),
        ErrorKind::InvalidValue if value.is_empty() => {
            format!("a value is required for '{argument}' but none was supplied")
        }
        ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
            format!("invalid value '{value}' for '{argument}'")
        }
        ErrorKind::TooManyValues => format!("unexpected value '{value}' for '{argument}'"),
        ErrorKind::ArgumentConflict if argument == other => {
            format!("the argument '{argument}' cannot be used multiple times")
        }
        ErrorKind::ArgumentConflict => format!("the argument '{argument}' cannot be used with '{other}'"),
        ErrorKind::MissingRequiredArgument => {
            format!("the following required arguments were not provided: {argument}")
        }
        kind if argument.is_empty() => kind.to_string(),
        kind => format!("{kind}: '{argument}'"),
    };

    problem.extend(std::error::Error::source(error).map(|cause| format!(": {cause}")));
    let choices = context(ContextKind::ValidValue);
    if !choices.is_empty() {
        problem += &format!(" [possible values: {choices}]");
    }
    problem
}

/// The parser's suggestions for a typo.
fn similar_names(error: &clap::Error) -> Vec<String> {
    let kinds = [
        (ContextKind::SuggestedSubcommand, "subcommand"),
        (ContextKind::SuggestedArg, "argument"),
        (ContextKind::SuggestedValue, "value"),
    ];
    let mut tips = Vec::new();
    for (kind, noun) in kinds {
        let closest = match error.get(kind) {
            Some(ContextValue::String(name)) => Some(name),
            Some(ContextValue::Strings(names)) => names.last(),
            _ => None,
        };
        tips.extend(closest.map(|name| format!("a similar {noun} exists: '{name}'")));
    }
    tips
}
