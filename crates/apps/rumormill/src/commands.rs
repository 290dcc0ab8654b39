//! The command line: the commands with their arguments. Each command has its own file.

mod across;
mod agent;
mod compare;
mod diff;
mod doctor;
mod explain;
mod gate;
mod hunt;
mod keys;
mod library;
mod presets;
mod recipe;
mod report;
mod reproduce;
mod run;
mod tune;
mod view;

use std::{ffi::OsString, path::PathBuf};

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};
use rumormill_harness::{Error, Registry};
use rumormill_metrics::RESULT_SCHEMA;
use rumormill_scenario::RUMORMILL;

use crate::{
    exit_code::DONE,
    terminal::{interruption, output},
};
use library::LibraryCommand;

/// The output of --version.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("RUMORMILL_COMMIT"), ")");

const EXAMPLES: &str = "\
Examples:
  rumormill compare                          full state, deltas and digests side by side
  rumormill run --preset crash --nodes 200   how fast a dead node is noticed
  rumormill view                             watch a cluster gossip in your browser
  rumormill hunt --protocol consul           the smallest fault that breaks a cluster
  rumormill diff runs/before runs/after      whether a change made anything worse

rumormill COMMAND -h lists the main options of a command, and --help lists all.";

const MORE_EXAMPLES: &str = "\
Examples:
  rumormill compare
  rumormill compare --nodes 10000 --on sim
  rumormill run --preset crash --nodes 200
  rumormill run --preset writes --print > writes.toml
  rumormill run writes.toml --set node.partners=12
  rumormill run --preset crash --nodes 200 --on fleet --hosts a,b,c
  rumormill hunt --protocol consul --nodes 50
  rumormill diff runs/before runs/after
  rumormill doctor --nodes 10000

Exit codes:
  0    the result is valid, and diff found no regression
  1    diff found a regression, or a limit of --require or tune is not kept
       hunt found a fault that breaks the cluster
       reproduce found a value outside its tolerance, and the file gives no reason
  2    the input is wrong, or this machine is too small for the run
  3    the result is not valid, or the command was interrupted
  4    diff cannot compare the results
  5    the run failed, for example because a disk was full
  130  the run was interrupted twice, and there is no result

Ctrl-C ends a run early. The result then contains the measurements so far, and is marked as not valid. Another Ctrl-C, at
least 1 s later, ends the process immediately.";

/// The commands by purpose.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Measure", &["run", "compare", "reproduce"]),
    ("Understand", &["hunt", "explain", "view", "report"]),
    ("Improve", &["tune", "diff", "gate"]),
    ("Look up", &["keys", "doctor", "recipe", "library", "schema", "completions"]),
];

const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

/// The commands with their descriptions, by purpose.
fn groups() -> String {
    let all = CliCommand::augment_subcommands(clap::Command::new("rumormill"));
    let mut text = String::new();
    for (purpose, names) in GROUPS {
        text += &format!("{purpose}:\n");
        for command in names.iter().filter_map(|name| all.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            text += &format!("  {:<12} {about}\n", command.get_name());
        }
        text.push('\n');
    }
    text.truncate(text.trim_end().len());
    text
}

/// Benchmark and load test for gossip protocols: bandwidth, convergence and detection
#[derive(Debug, Parser)]
#[command(name = "rumormill", version = VERSION, help_template = TEMPLATE, before_help = groups(), after_help = EXAMPLES, after_long_help = MORE_EXAMPLES, subcommand_required = true, disable_help_subcommand = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Compares replication by full state, deltas and digests, or several protocols
    #[command(after_help = compare::EXAMPLES, after_long_help = compare::MORE_EXAMPLES)]
    Compare(compare::CompareArgs),
    /// Measures one scenario
    #[command(after_help = run::EXAMPLES, after_long_help = run::MORE_EXAMPLES)]
    Run(run::RunArgs),
    /// Compares two results, and ends with exit code 1 if anything became worse
    #[command(after_help = diff::EXAMPLES)]
    Diff(diff::DiffArgs),
    /// Measures two versions of a program in turn, and ends with exit code 1 if the new one is worse
    #[command(after_help = gate::EXAMPLES)]
    Gate(gate::GateArgs),
    /// Finds the cheapest settings that keep your limits
    #[command(after_help = tune::EXAMPLES)]
    Tune(tune::TuneArgs),
    /// Finds the smallest fault that breaks a cluster
    #[command(after_help = hunt::EXAMPLES)]
    Hunt(hunt::HuntArgs),
    /// Checks whether this machine can run a number of real nodes
    #[command(after_help = doctor::EXAMPLES)]
    Doctor(doctor::DoctorArgs),
    /// Shows a cluster in a web page, and simulates it after each click
    #[command(after_help = view::EXAMPLES)]
    View(view::ViewArgs),
    /// Tells why something went wrong in a result: which node did what, and which message caused it
    #[command(after_help = explain::EXAMPLES)]
    Explain(explain::ExplainArgs),
    /// Writes the report and the other files of a kept result again
    #[command(after_help = report::EXAMPLES)]
    Report(report::ReportArgs),
    /// Repeats published results, and compares them with the publications
    #[command(after_help = reproduce::EXAMPLES)]
    Reproduce(reproduce::ReproduceArgs),
    /// Explains the keys of a scenario
    #[command(after_help = keys::EXAMPLES)]
    Keys(keys::KeysArgs),
    /// Tries the recipe of a program
    #[command(subcommand)]
    Recipe(recipe::RecipeCommand),
    /// Tries a library that runs as all nodes in virtual time
    #[command(subcommand)]
    Library(LibraryCommand),
    /// Prints the JSON Schema of result.json
    Schema,
    /// Prints a completion script for a shell
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions(Completions),
    /// Runs some of the nodes for a coordinator, which starts this command itself
    #[command(hide = true)]
    Agent(agent::AgentArgs),
}

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  rumormill completions bash > ~/.local/share/bash-completion/completions/rumormill
  rumormill completions zsh > ~/.zfunc/_rumormill
  rumormill completions fish > ~/.config/fish/completions/rumormill.fish";

#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// The shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

impl CliCommand {
    /// The command lines that start libraries as all nodes. A scenario file can have one too, which is shown before it starts.
    fn libraries(&self) -> Vec<String> {
        let of = |option: &Option<String>, file: &Option<PathBuf>| {
            option.clone().or_else(|| library::command_in_file(file.as_deref()?)).into_iter().collect()
        };
        match self {
            Self::Run(args) => of(&args.library, &args.options.source.file),
            Self::Hunt(args) => of(&args.library, &args.source.file),
            Self::Explain(args) => of(&args.library, &None),
            Self::View(args) => of(&args.library, &None),
            Self::Compare(args) => args.variants.libraries.clone(),
            Self::Library(LibraryCommand::Check(args)) => vec![args.command.clone()],
            _ => Vec::new(),
        }
    }

    /// Carries out the command and returns its exit code.
    pub(crate) fn run(self, registry: &Registry) -> Result<u8, Error> {
        let mut registry = registry.clone();
        registry.extend(rumormill_external::all(&self.libraries(), &interruption::flag()));
        let registry = &registry;
        let text = match self {
            Self::Compare(args) => return compare::run(args, registry),
            Self::Run(args) => return run::run(args, registry),
            Self::Diff(args) => return diff::run(&args, registry),
            Self::Gate(args) => return gate::run(args),
            Self::Tune(args) => return tune::run(&args, registry),
            Self::Hunt(args) => return hunt::run(&args, registry),
            Self::Doctor(args) => return doctor::run(args, registry),
            Self::View(args) => return view::run(&args, registry),
            Self::Explain(args) => return explain::run(&args, registry),
            Self::Report(args) => return report::run(&args, registry),
            Self::Reproduce(args) => return reproduce::run(&args, registry),
            Self::Recipe(args) => return recipe::run(&args),
            Self::Library(LibraryCommand::Check(args)) => return library::check(&args, registry),
            Self::Agent(args) => return agent::run(&args, registry),
            Self::Keys(args) => keys::text(&args, registry.protocols())?,
            Self::Schema => RESULT_SCHEMA.to_owned(),
            Self::Completions(args) => completions(args.shell, registry),
        };
        output::print(&text).map(|()| DONE)
    }
}

/// The parsed command line.
#[derive(Debug)]
pub(crate) enum Request {
    Work(Box<CliCommand>),
    /// The text of --help or --version.
    Text(String),
}

impl Arguments {
    pub(crate) fn read(
        line: impl IntoIterator<Item = OsString>,
        registry: &Registry,
    ) -> Result<Request, Error> {
        let matches = name_protocols(Self::command(), registry).try_get_matches_from(line);
        match matches.and_then(|matches| Self::from_arg_matches(&matches)) {
            Ok(arguments) => Ok(Request::Work(Box::new(arguments.command))),
            Err(error) => match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
                    Ok(Request::Text(error.render().to_string()))
                }
                ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                    Err(Error::BadInput(missing_command()))
                }
                _ => Err(Error::BadInput(sentence(&error.render().to_string()))),
            },
        }
    }
}

/// Writes the help of the options that take protocols. It lists those of the registry.
fn name_protocols(command: clap::Command, registry: &Registry) -> clap::Command {
    let names: Vec<_> = registry.names().collect();
    let products = registry.protocols().products().map(|product| product.name);
    let products: Vec<_> = products.filter(|product| !names.contains(product)).collect();
    let names = names.join(", ");
    let of_run =
        format!("Protocol of the nodes: {names} (also {}) [default: {RUMORMILL}]", products.join(", "));
    let of_compare = format!("Compares these protocols: {names}");
    // `mut_subcommand` and `mut_arg` would change the order of commands and arguments.
    command.mut_subcommands(|command| match command.get_name() {
        "run" => with_help(command, "protocol", &of_run),
        "compare" => with_help(command, "protocols", &of_compare),
        _ => command,
    })
}

fn with_help(command: clap::Command, option: &str, help: &str) -> clap::Command {
    command.mut_args(
        |argument| if argument.get_id() == option { argument.help(help.to_owned()) } else { argument },
    )
}

/// A completion script for a shell.
fn completions(shell: clap_complete::Shell, registry: &Registry) -> String {
    let mut script = Vec::new();
    clap_complete::generate(
        shell,
        &mut name_protocols(Arguments::command(), registry),
        "rumormill",
        &mut script,
    );
    String::from_utf8_lossy(&script).into_owned()
}

fn missing_command() -> String {
    let command = Arguments::command();
    let names: Vec<_> = command.get_subcommands().map(clap::Command::get_name).collect();
    format!("a command is missing, either {}; rumormill --help shows examples", names.join(" or "))
}

/// The parser's message without label, usage and the hint about --help. Tips remain.
fn sentence(message: &str) -> String {
    let mut problem = Vec::new();
    let mut tips = Vec::new();
    for line in message.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if line.starts_with("Usage:") || line.starts_with("For more information") {
            break;
        }
        match line.strip_prefix("tip: ") {
            Some(tip) => tips.push(tip),
            None => problem.push(line.strip_prefix("error: ").unwrap_or(line)),
        }
    }
    let mut sentence = problem.join(" ");
    for tip in tips {
        sentence.push_str("; ");
        sentence.push_str(tip);
    }
    sentence
}

/// The command of a valid command line.
#[cfg(test)]
fn parse(line: &str) -> CliCommand {
    let line = ["rumormill"].into_iter().chain(line.split_whitespace());
    match Arguments::read(line.map(Into::into), &crate::standard_registry()) {
        Ok(Request::Work(command)) => *command,
        other => panic!("not a command: {other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_definition_is_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn each_command_is_in_one_group() {
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        let command = Arguments::command();
        let shown = command.get_subcommands().filter(|command| !command.is_hide_set());
        let mut all: Vec<_> = shown.map(clap::Command::get_name).collect();
        grouped.sort_unstable();
        all.sort_unstable();
        assert_eq!(grouped, all);
    }

    #[test]
    fn parser_messages_become_one_sentence() {
        let message = "error: unexpected argument '--nodse' found\n\n  tip: a similar argument exists: '--nodes'\n\n\
                       Usage: rumormill compare --nodes <N>\n\nFor more information, try '--help'.\n";
        let expected = "unexpected argument '--nodse' found; a similar argument exists: '--nodes'";
        assert_eq!(sentence(message), expected);
    }
}
