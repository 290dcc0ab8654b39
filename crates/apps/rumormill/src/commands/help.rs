//! Post-processes the derived help: groups options under headings and lists their possible values.
//!
//! The values come from the registry and the crates that define them, so they can't go stale.

use clap::{Arg, Command};
use rumormill_coordinator::Registry;
use rumormill_hunt::Invariant;
use rumormill_node::SyncStrategy;
use rumormill_protocol::SubjectKind;
use rumormill_report::MAIN_HISTOGRAMS;
use rumormill_results::text::paragraph;
use rumormill_scenario::{presets, topologies};

use crate::{backends::programs, invocation::is_output, terminal::output};

/// How far clap indents option descriptions in `--help`.
const INDENT_COLUMNS: usize = 10;

/// Completes the help of every subcommand's options.
pub(super) fn decorate(parser: Command, registry: &Registry) -> Command {
    // `mut_subcommand` and `mut_arg` would change the order of commands and arguments.
    parser
        .term_width(output::line_width())
        .mut_subcommands(|command| command.mut_args(|option| with_long_help(with_heading(option), registry)))
}

/// Assigns headings by option ID, so that an option is in the same group in every command.
fn with_heading(option: Arg) -> Arg {
    let heading = match option.get_id().as_str() {
        "protocol" | "program" | "library" | "sync" | "file" | "preset" | "nodes" | "duration" | "rate"
        | "max_rate" | "workload" | "values" | "fanout" | "spread" | "calls" | "stop" | "k"
        | "value_size" | "state_size" | "writers" | "topology" | "trace" | "from" | "change" | "seed"
        | "set" | "interval" | "latency" | "loss" => "Scenario",
        "on" | "hosts" | "clock" | "processes" | "force" | "dry_run" | "jobs" | "repetitions"
        | "thresholds" => "Execution",
        "faults" | "budget" | "invariants" | "threshold" | "min_effect" | "only" => "Checks",
        "plot" | "title" | "chart" | "metric" | "x" | "y" => "Plotting",
        _ if is_output(&option) => "Output",
        _ => return option,
    };
    option.help_heading(heading)
}

/// Appends the possible values to an option's `--help` text. `-h` keeps one line per option.
fn with_long_help(option: Arg, registry: &Registry) -> Arg {
    let mut help = option.get_long_help().or(option.get_help()).map(ToString::to_string).unwrap_or_default();
    let values = possible_values(&option, registry);
    if !values.is_empty() {
        help += &format!("\n\n[possible values: {}]", values.join(", "));
    }

    let columns = output::line_width().saturating_sub(INDENT_COLUMNS);
    if option.get_id() == "sync" {
        help += "\n\nPossible values:\n";
        for sync in SyncStrategy::all() {
            help += &paragraph(columns, "- ", &format!("{sync}: {}", sync.description()));
        }
    }
    option.long_help(help.trim_end().to_owned())
}

fn possible_values<'a>(option: &Arg, registry: &'a Registry) -> Vec<&'a str> {
    match option.get_id().as_str() {
        "protocol" => registry.names(SubjectKind::Linked).collect(),
        "program" => programs::built_in().collect(),
        "preset" => presets().collect(),
        "topology" => topologies().collect(),
        "faults" => rumormill_hunt::fault_kinds().iter().map(|kind| kind.name()).collect(),
        "invariants" => Invariant::DEFAULTS.map(|(name, _)| name).to_vec(),
        "chart" => MAIN_HISTOGRAMS.map(|metric| metric.base_name).to_vec(),
        _ => Vec::new(),
    }
}
