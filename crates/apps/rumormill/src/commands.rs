//! The command line: the commands with their arguments. Each command has its own file.

mod agent;
mod check;
mod compare;
mod diff;
mod explain;
mod help;
mod hunt;
mod keys;
mod load;
mod presets;
mod report;
mod reproduce;
mod run;
mod suggestions;

use std::ffi::OsString;

use clap::{ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};
use rumormill_harness::{Error, Registry};

use crate::{
    exit_code::DONE,
    terminal::{interruption, log, output},
};

/// The output of --version.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("RUMORMILL_COMMIT"), ")");

const EXAMPLES: &str = "\
Examples:
  rumormill compare                          full state, deltas and digests side by side
  rumormill load                             how many writes per second a cluster sustains
  rumormill run --preset crash --nodes 200   how fast a dead node is noticed
  rumormill hunt --protocol memberlist       the smallest fault that breaks a cluster
  rumormill diff runs/before runs/after      whether a change made anything worse

rumormill COMMAND -h lists the main options of a command, and rumormill help COMMAND lists all.";

const MORE_EXAMPLES: &str = "\
Examples:
  rumormill compare
  rumormill compare --nodes 10000 --on sim
  rumormill load --nodes 200 --on sim
  rumormill run --nodes 100 --duration 30s --rate 100
  rumormill run --preset crash --nodes 200
  rumormill run --preset writes --print > writes.toml
  rumormill run writes.toml --set node.neighbors=12
  rumormill run --preset crash --nodes 200 --hosts a,b,c
  rumormill hunt --protocol memberlist --set node.preset=consul --nodes 50
  rumormill diff runs/before runs/after
  rumormill check --nodes 10000

Exit codes:
  0    the result is valid, and diff found no regression
  1    diff found a regression, or a threshold failed
       load found no rate that meets its thresholds
       hunt found a fault that breaks the cluster
       reproduce found a value outside its tolerance, and the file gives no reason
  2    the input is wrong, or this machine is too small for the run
  3    the result is not valid, or the command was interrupted
       hunt is undecided
  4    diff cannot compare the results
  5    the run failed, for example because a disk was full
  130  the run was interrupted twice, and there is no result

Ctrl-C ends a run early. The result then contains the measurements so far, and is marked as not valid. Another Ctrl-C, at
least 1 s later, ends the process immediately.";

/// The commands by purpose.
const GROUPS: [(&str, &[&str]); 3] = [
    ("Measure", &["run", "compare", "load", "reproduce"]),
    ("Understand", &["diff", "report", "hunt", "explain"]),
    ("Look up", &["keys", "check", "completions"]),
];

const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

/// The commands with their descriptions, by purpose.
fn groups() -> String {
    let parser = CliCommand::augment_subcommands(clap::Command::new("rumormill"));
    let mut text = String::new();
    for (purpose, names) in GROUPS {
        text += &format!("{purpose}:\n");
        for command in names.iter().filter_map(|name| parser.find_subcommand(name)) {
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
#[command(
    name = "rumormill",
    version = VERSION,
    help_template = TEMPLATE,
    before_help = groups(),
    after_help = EXAMPLES,
    after_long_help = MORE_EXAMPLES,
    subcommand_required = true
)]
pub(crate) struct Arguments {
    /// Logs what happens to standard error, with -vv in more detail. RUST_LOG chooses single modules
    #[arg(short, long, global = true, action = ArgAction::Count, display_order = 900)]
    verbose: u8,
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Compares replication by full state, deltas and digests, or several protocols
    #[command(after_help = compare::EXAMPLES, after_long_help = compare::MORE_EXAMPLES)]
    Compare(compare::CompareArgs),
    /// Measures one scenario
    #[command(after_help = run::EXAMPLES, after_long_help = run::MORE_EXAMPLES)]
    Run(run::RunArgs),
    /// Load test: finds the highest rate of writes that a cluster sustains, and its bottleneck
    #[command(after_help = load::EXAMPLES, after_long_help = load::MORE_EXAMPLES)]
    Load(load::LoadArgs),
    /// Compares two results, and ends with exit code 1 if anything became worse
    #[command(after_help = diff::EXAMPLES)]
    Diff(diff::DiffArgs),
    /// Finds the smallest fault that breaks a cluster
    #[command(after_help = hunt::EXAMPLES, mut_arg("duration", hide))]
    Hunt(hunt::HuntArgs),
    /// Checks whether real nodes fit on this machine, or tries your recipe or library
    #[command(after_help = check::EXAMPLES)]
    Check(check::CheckArgs),
    /// Tells why something went wrong in a result: which node did what, and which message caused it
    #[command(after_help = explain::EXAMPLES)]
    Explain(explain::ExplainArgs),
    /// Prints or plots a saved result, or lists the results in runs/
    #[command(after_help = report::EXAMPLES)]
    Report(report::ReportArgs),
    /// Repeats published results, and compares them with the publications
    #[command(after_help = reproduce::EXAMPLES)]
    Reproduce(reproduce::ReproduceArgs),
    /// Explains the keys of a scenario
    #[command(after_help = keys::EXAMPLES)]
    Keys(keys::KeysArgs),
    /// Prints a completion script for a shell
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions(CompletionsArgs),
    /// Runs some of the nodes for a coordinator, which starts this command itself
    #[command(hide = true)]
    Agent(agent::AgentArgs),
}

/// Hides a shared option whose value the command chooses itself. The command refuses it, and says what to use instead.
fn hide(option: clap::Arg) -> clap::Arg {
    option.hide(true)
}

const COMPLETIONS_EXAMPLES: &str = "\
Examples:
  rumormill completions bash > ~/.local/share/bash-completion/completions/rumormill
  rumormill completions zsh > ~/.zfunc/_rumormill
  rumormill completions fish > ~/.config/fish/completions/rumormill.fish";

#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// The shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

impl CliCommand {
    /// The command lines that start libraries as all nodes. Only options name them, because a scenario can come from anybody.
    fn libraries(&self) -> Vec<String> {
        let library = match self {
            Self::Compare(args) => return args.variants.libraries.clone(),
            Self::Load(args) => return args.variants.libraries.clone(),
            Self::Run(args) => args.library.clone(),
            Self::Hunt(args) => args.library.clone(),
            Self::Explain(args) => args.library.clone(),
            Self::Check(args) => args.library.clone(),
            _ => None,
        };
        library.into_iter().collect()
    }
}

/// Reads a command line, and passes it to its command. Returns the exit code.
pub(crate) fn dispatch(line: &[OsString], registry: &Registry) -> Result<u8, Error> {
    let Arguments { verbose, command } = match read(line, registry)? {
        Request::Work(arguments) => *arguments,
        Request::Text(text) => return output::print(&format!("{}\n", text.trim_end())).map(|()| DONE),
    };
    match &command {
        CliCommand::Agent(agent::AgentArgs { log: Some(filter), .. }) => log::start(filter),
        _ => log::start(&log::filter(verbose)),
    }
    tracing::info!(version = VERSION, arguments = ?&line[1..], "rumormill starts");
    let mut registry = registry.clone();
    registry.extend(rumormill_external::all(&command.libraries(), &interruption::flag()));
    let registry = &registry;
    match command {
        CliCommand::Compare(args) => compare::run(args, registry),
        CliCommand::Run(args) => run::run(args, registry),
        CliCommand::Load(args) => load::run(args, registry),
        CliCommand::Diff(args) => diff::run(&args, registry),
        CliCommand::Hunt(args) => hunt::run(&args, registry),
        CliCommand::Check(args) => check::run(args, registry),
        CliCommand::Explain(args) => explain::run(&args, registry),
        CliCommand::Report(args) => report::run(&args),
        CliCommand::Reproduce(args) => reproduce::run(&args, registry),
        CliCommand::Agent(args) => agent::run(&args, registry),
        CliCommand::Keys(args) => output::print(&keys::text(&args, registry.protocols())?).map(|()| DONE),
        CliCommand::Completions(args) => output::print(&completions(args.shell, registry)).map(|()| DONE),
    }
}

/// The parsed command line.
#[derive(Debug)]
enum Request {
    Work(Box<Arguments>),
    /// The text of the help or of --version.
    Text(String),
}

/// Parses a command line. Its first word is the name of the program.
fn read(line: &[OsString], registry: &Registry) -> Result<Request, Error> {
    let mut parser = help::with_choices(Arguments::command(), registry);
    let matches = parser.try_get_matches_from_mut(line);
    match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => Ok(Request::Work(Box::new(arguments))),
        Err(error) => match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
                Ok(Request::Text(error.render().to_string()))
            }
            ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                Ok(Request::Text(parser.render_help().to_string()))
            }
            _ => Err(Error::BadInput(suggestions::explain(&error, line, &parser, registry))),
        },
    }
}

/// A completion script for a shell.
fn completions(shell: clap_complete::Shell, registry: &Registry) -> String {
    let mut parser = help::with_choices(Arguments::command(), registry);
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut parser, "rumormill", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// The command of a valid command line.
#[cfg(test)]
fn parse(line: &str) -> CliCommand {
    let line: Vec<_> = ["rumormill"].into_iter().chain(line.split_whitespace()).map(OsString::from).collect();
    match read(&line, &crate::standard_registry()) {
        Ok(Request::Work(arguments)) => arguments.command,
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
    fn each_command_has_the_shared_options_that_it_can_use() {
        let parser = Arguments::command();
        for (options, commands) in [
            ("nodes rate topology set preset protocol", "run compare hunt check"),
            ("duration", "run compare check"),
            ("seed", "run compare hunt check"),
            ("json", "run compare hunt check explain diff keys"),
            ("print", "run compare hunt"),
            ("jobs", "run compare hunt explain reproduce"),
            ("out", "run compare hunt reproduce"),
            ("quiet", "run compare hunt reproduce explain"),
            ("threshold", "run compare hunt diff"),
            ("library", "run compare hunt check explain"),
            ("budget", "hunt"),
        ] {
            for name in commands.split(' ') {
                let command = parser.find_subcommand(name).expect("a command");
                for option in options.split(' ') {
                    assert!(suggestions::has_option(command, option), "{name} lacks --{option}");
                }
            }
        }
    }
}
