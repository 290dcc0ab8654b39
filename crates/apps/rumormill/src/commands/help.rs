//! Lists the values of options in the help.
//! They come from the registry and from the lists of the other crates, so none is forgotten.

use clap::{Arg, Command};
use rumormill_harness::Registry;
use rumormill_hunt::Invariant;
use rumormill_node::SyncStrategy;
use rumormill_report::Distribution;
use rumormill_scenario::{presets, topologies};

use crate::backends::programs;

/// Adds the possible values to the help of each option that takes names.
pub(super) fn with_choices(parser: Command, registry: &Registry) -> Command {
    // `mut_subcommand` and `mut_arg` would change the order of commands and arguments.
    parser.mut_subcommands(|command| command.mut_args(|option| list_choices(option, registry)))
}

fn list_choices(option: Arg, registry: &Registry) -> Arg {
    let choices: Vec<&str> = match option.get_id().as_str() {
        "protocol" | "protocols" => registry.names().collect(),
        "program" | "programs" if option.get_long().is_some() => programs::built_in().collect(),
        "preset" => presets().collect(),
        "topology" => topologies().collect(),
        "sync" => SyncStrategy::all().map(SyncStrategy::name).collect(),
        "faults" => rumormill_hunt::kinds().iter().map(|kind| kind.name()).collect(),
        "invariants" => Invariant::DEFAULTS.map(|(name, _)| name).to_vec(),
        "chart" => Distribution::ALL.map(Distribution::name).to_vec(),
        _ => return option,
    };
    let help = option.get_help().map(ToString::to_string).unwrap_or_default();
    let list = format!("[possible values: {}]", choices.join(", "));
    match option.get_id().as_str() {
        _ if choices.is_empty() => option,
        // Only --help has these lists, because -h has one line for each option.
        "preset" | "topology" => option.long_help(format!("{help}\n\n{list}")),
        "sync" => {
            let lines = SyncStrategy::all().map(|sync| format!("\n- {sync}: {}", sync.description()));
            option.help(format!("{help} {list}")).long_help(format!("{help}\n{}", lines.collect::<String>()))
        }
        _ => option.help(format!("{help} {list}")),
    }
}
