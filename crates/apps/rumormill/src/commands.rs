//! Parses the command line and dispatches to the subcommand modules.

mod agent;
mod check;
mod compare;
mod diff;
mod epidemic;
mod help;
mod hunt;
mod keys;
mod load;
mod node;
mod presets;
mod report;
mod run;
mod suggestions;

use std::ffi::OsString;

use clap::{ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};
use itertools::Itertools;
use rumormill_coordinator::Registry;
use rumormill_library::Purpose;
use rumormill_protocol::{Error, secret::redact};

use crate::{
    backends::programs,
    cases::CaseOptions,
    exit_code::{self, FAILED, SUCCESS},
    invocation,
    terminal::{interruption, log, output},
};

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("RUMORMILL_COMMIT"), ")");

const EXAMPLES: &str = "\
Examples:
  rumormill run --nodes 10k --sync delta    Measure bandwidth with 10,000 real nodes
  rumormill run --preset crash --nodes 200  Measure failure detection latency
  rumormill compare                         Compare full-state, digest and delta gossip
  rumormill load                            Find the maximum sustainable write rate

Use `rumormill COMMAND -h` for a command's main options, or `--help` for all of them.";

const DETAILS: &str = "\
Exit codes:
  0    The result is valid, and no threshold failed. Without thresholds, a cluster that lost
       data or had false positives exits with 0 too, and the status says \"with problems\"
  1    A threshold failed, `diff` found a regression, `load` found no passing rate, or `hunt`
       found a bug
  2    Invalid input, or the run doesn't fit on this machine
  3    The result is invalid, the command was interrupted, or `hunt` was undecided
  4    `diff` cannot compare the results
  5    The run failed, for example because the disk is full
  130  Interrupted twice, so no result was saved

Ctrl-C shortens a run and reports what it measured, with the status STOPPED. Press it again after
at least one second to exit immediately.";

/// The command headings in the top-level help.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Measure", &["run", "compare", "load"]),
    ("Analyze", &["diff", "report"]),
    ("Utilities", &["keys", "completions"]),
    ("Advanced", &["hunt", "epidemic", "node", "check"]),
];

const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

/// Renders the command list, because clap can't group subcommands under headings.
fn groups() -> String {
    let parser = CliCommand::augment_subcommands(clap::Command::new("rumormill"));
    let mut text = String::new();
    for (purpose, names) in GROUPS {
        text += &format!("{purpose}:\n");
        for command in names.iter().filter_map(|name| parser.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            text += &output::paragraph(&format!("  {:<12} ", command.get_name()), &about);
        }
        text.push('\n');
    }

    text.truncate(text.trim_end().len());
    text
}

/// Benchmark and load-test gossip protocols: bandwidth, convergence and failure detection
#[derive(Debug, Parser)]
#[command(
    name = "rumormill",
    version = VERSION,
    help_template = TEMPLATE,
    before_help = groups(),
    after_help = EXAMPLES,
    after_long_help = long_help(EXAMPLES, DETAILS),
    subcommand_required = true
)]
pub(crate) struct Arguments {
    /// Log to stderr (-vv for more detail). Use RUST_LOG to filter by module
    #[arg(short, long, global = true, action = ArgAction::Count, display_order = 900, hide_short_help = true)]
    verbose: u8,
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Compare sync strategies (full state, digests, deltas) or protocols
    #[command(
        after_help = compare::EXAMPLES,
        after_long_help = long_help(compare::EXAMPLES, compare::DETAILS)
    )]
    Compare(CaseOptions),
    /// Run a scenario and measure it
    #[command(after_help = run::EXAMPLES, after_long_help = long_help(run::EXAMPLES, run::DETAILS))]
    Run(run::RunArgs),
    /// Find the highest write rate a cluster sustains, and its bottleneck
    #[command(after_help = load::EXAMPLES, after_long_help = long_help(load::EXAMPLES, load::DETAILS))]
    Load(load::LoadArgs),
    /// Compare two results and fail if there is a regression
    #[command(after_help = diff::EXAMPLES, after_long_help = long_help(diff::EXAMPLES, diff::DETAILS))]
    Diff(diff::DiffArgs),
    /// Search for the smallest fault that breaks a cluster
    #[command(
        after_help = hunt::EXAMPLES,
        after_long_help = long_help(hunt::EXAMPLES, hunt::DETAILS),
        mut_arg("duration", hide),
        mut_arg("nodes", |option| option.help("Cluster size [default: 3 and 8]").long_help(None)),
        mut_arg("rate", |option| option.help("Cluster-wide writes per second").long_help(None))
    )]
    Hunt(hunt::HuntArgs),
    /// Test a program's recipe or a library adapter
    #[command(after_help = check::EXAMPLES, after_long_help = long_help(check::EXAMPLES, check::DETAILS))]
    Check(check::CheckArgs),
    /// Print or plot a saved result, or list the results in runs/
    #[command(after_help = report::EXAMPLES, after_long_help = long_help(report::EXAMPLES, report::DETAILS))]
    Report(report::ReportArgs),
    /// Simulate textbook rumor spreading, and compare it with the theory
    #[command(after_help = epidemic::EXAMPLES, after_long_help = long_help(epidemic::EXAMPLES, epidemic::DETAILS))]
    Epidemic(epidemic::EpidemicArgs),
    /// Run a standalone gossip node with an HTTP API
    #[command(after_help = node::EXAMPLES, after_long_help = long_help(node::EXAMPLES, node::DETAILS))]
    Node(node::NodeArgs),
    /// List and describe scenario keys and metrics
    #[command(after_help = keys::EXAMPLES)]
    Keys(keys::KeysArgs),
    /// Generate a shell completion script
    #[command(after_help = COMPLETIONS_EXAMPLES)]
    Completions(CompletionsArgs),
    /// Host nodes on behalf of a coordinator (internal)
    #[command(hide = true)]
    Agent(agent::AgentArgs),
}

fn long_help(examples: &str, details: &str) -> String {
    // clap keeps line breaks, which would leave prose ragged in a narrow terminal. Indented lists need theirs.
    let mut paragraphs = details
        .split("\n\n")
        .map(|text| if text.contains("\n ") { text.to_owned() } else { text.replace('\n', " ") });
    format!("{examples}\n\n{}", paragraphs.join("\n\n"))
}

/// Hides a shared option that a command doesn't support. It is still parsed, so that the command can reject
/// it with a helpful hint.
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
    /// Target shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

impl CliCommand {
    /// The options of a command that measures cases.
    const fn cases(&self) -> Option<&CaseOptions> {
        match self {
            Self::Compare(args) => Some(args),
            Self::Load(args) => Some(&args.cases),
            Self::Run(args) => Some(&args.cases),
            _ => None,
        }
    }

    /// Registers the libraries and programs on the command line. Scenarios are untrusted and can't add any.
    fn register_external_code(&self, registry: &mut Registry) -> Result<(), Error> {
        if let Self::Hunt(hunt::HuntArgs { library, .. }) | Self::Check(check::CheckArgs { library, .. }) =
            self
        {
            registry.extend(rumormill_library::all(library.as_slice(), Purpose::Test, &interruption::flag()));
        }
        let Some(cases) = self.cases() else { return Ok(()) };

        for recipe in cases.recipes() {
            registry.declare(programs::declaration(&recipe)?);
        }

        let is_preview = cases.options.dry_run || cases.options.preview.print;
        let purpose = if is_preview { Purpose::Preview } else { Purpose::Measure };
        registry.extend(rumormill_library::all(&cases.library, purpose, &interruption::flag()));
        Ok(())
    }
}

/// Parses the command line, runs the subcommand and returns its exit code.
pub(crate) fn dispatch(line: &[OsString], registry: &Registry) -> Result<u8, Error> {
    let Arguments { verbose, command } = match read(line, registry)? {
        Request::Work(arguments) => *arguments,
        Request::Text(text) => return output::print(&format!("{}\n", text.trim_end())).map(|()| SUCCESS),
    };

    match &command {
        CliCommand::Agent(agent::AgentArgs { log: Some(filter), .. }) => log::start(filter),
        CliCommand::Node(_) if log::filter(verbose).is_empty() => log::start(node::LOG_FILTER),
        _ => log::start(&log::filter(verbose)),
    }
    let arguments = line[1..].iter().map(|word| redact(&word.to_string_lossy()));
    tracing::info!(version = VERSION, arguments = ?Vec::from_iter(arguments), "starting");

    // A measurement removes the earlier report as it begins, but some failures come before that.
    let junit = command.cases().map(|cases| cases.options.junit.clone()).unwrap_or_default();
    let outcome = execute(command, registry);
    if outcome.as_ref().is_err_and(|error| exit_code::for_error(error) == FAILED)
        && let Err(error) = junit.remove()
    {
        output::print_ignored_error(&error);
    }
    outcome
}

fn execute(command: CliCommand, registry: &Registry) -> Result<u8, Error> {
    let mut registry = registry.clone();
    command.register_external_code(&mut registry)?;
    let registry = &registry;

    match command {
        CliCommand::Compare(args) => compare::run(args, registry),
        CliCommand::Run(args) => run::run(args, registry),
        CliCommand::Load(args) => load::run(&args, registry),
        CliCommand::Diff(args) => diff::run(&args, registry),
        CliCommand::Hunt(args) => hunt::run(&args, registry),
        CliCommand::Check(args) => check::run(args, registry),
        CliCommand::Report(args) => report::run(&args),
        CliCommand::Epidemic(args) => epidemic::run(&args),
        CliCommand::Node(args) => node::run(args, registry),
        CliCommand::Agent(args) => agent::run(&args, registry),
        CliCommand::Keys(args) => output::print(&keys::text(&args, registry.protocols())?).map(|()| SUCCESS),
        CliCommand::Completions(args) => output::print(&completions(args.shell, registry)).map(|()| SUCCESS),
    }
}

/// The parsed command line.
#[derive(Debug)]
enum Request {
    Work(Box<Arguments>),
    /// The output of `--help` or `--version`.
    Text(String),
}

/// Parses a command line, including the program name.
fn read(line: &[OsString], registry: &Registry) -> Result<Request, Error> {
    let mut parser = help::decorate(Arguments::command(), registry);
    let matches =
        parser.try_get_matches_from_mut(line).inspect(|matches| invocation::record(&parser, matches));

    match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => Ok(Request::Work(Box::new(arguments))),
        Err(error) => match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
                Ok(Request::Text(error.render().to_string()))
            }
            ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                Ok(Request::Text(parser.render_help().to_string()))
            }
            _ => Err(suggestions::explain(&error, line, &parser, registry)),
        },
    }
}

fn completions(shell: clap_complete::Shell, registry: &Registry) -> String {
    let mut parser = help::decorate(Arguments::command(), registry);
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut parser, "rumormill", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Parses a command line that is known to be valid.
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
    fn short_help_fits_in_40_lines_of_100_columns() {
        let registry = crate::standard_registry();
        let parser = Arguments::command();

        for name in parser.get_subcommands().map(clap::Command::get_name).chain([""]) {
            let line: Vec<_> =
                format!("rumormill {name} -h").split_whitespace().map(OsString::from).collect();
            let Ok(Request::Text(help)) = read(&line, &registry) else { panic!("no help for {line:?}") };

            assert!(help.lines().count() <= 40, "too long:\n{help}");
            for row in help.lines() {
                assert!(row.chars().count() <= 100, "too wide in `{name} -h`:\n{row}");
            }
        }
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
            ("nodes rate topology set preset protocol", "run compare hunt"),
            ("duration dry-run", "run compare load"),
            ("seed", "run compare hunt epidemic"),
            ("json", "run compare hunt check diff keys"),
            ("print", "run compare hunt"),
            ("jobs", "run compare hunt"),
            ("out", "run compare hunt"),
            ("quiet", "run compare hunt"),
            ("threshold", "run compare hunt diff"),
            ("library", "run compare hunt check"),
            ("budget", "hunt"),
        ] {
            for name in commands.split(' ') {
                let command = parser.find_subcommand(name).expect("a command");
                for option in options.split(' ') {
                    assert!(suggestions::has_option(command, option), "{name} is missing --{option}");
                }
            }
        }
    }

    #[test]
    fn help_wraps_in_a_narrow_terminal() {
        let parser = help::decorate(Arguments::command(), &crate::standard_registry()).term_width(80);
        for flag in ["-h", "--help"] {
            let help = parser
                .clone()
                .try_get_matches_from(["rumormill", "run", flag])
                .expect_err("help")
                .to_string();
            assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
            assert!(help.contains("--runs"), "{help}");
        }
    }
}
