//! The command `check`: tells whether real nodes fit on this machine, or tries a recipe or a library.

mod library;
mod machine;

use std::path::Path;

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_scenario::presets;
use rumormill_sweep::files::{is_in_result, read_text};

use crate::{
    backends::programs,
    exit_code::DONE,
    options::{BackendOptions, PROCESSES_MAX, RunOptions, ScenarioOptions, Source, values},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill check --nodes 10k                     whether so many real nodes fit on this machine
  rumormill check crash.toml --json               the same for a scenario
  rumormill check --program serf                  how many nodes of a program fit
  rumormill check my-recipe.toml                  starts three nodes, and shows which patterns match their logs
  rumormill check --library \"python3 gossip.py\"   simulates five nodes, and shows what the library does not do yet

Exit codes: 0 all is well, 1 the library fails a step, 2 the nodes do not fit, or the recipe does not work.";

/// Keys that every recipe has, and no scenario.
const RECIPE_KEYS: [&str; 2] = ["start", "ready"];
/// The largest value of --nodes with --program.
const PROGRAM_NODES_MAX: usize = 1_000_000;

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Scenario file, recipe file, or name of a built-in recipe [default: the preset idle]
    #[arg(value_name = "FILE.toml|RECIPE", conflicts_with = "preset")]
    subject: Option<String>,
    /// Built-in scenario, such as idle, writes, crash or join
    #[arg(long, value_name = "NAME")]
    preset: Option<String>,
    /// Protocol of the nodes [default: rumormill]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Starts a few nodes of a program, and says how many fit on this machine. Takes a recipe file, or a built-in recipe
    #[arg(
        long,
        value_name = "NAME|FILE.toml",
        conflicts_with_all = [
            "subject", "preset", "protocol", "processes", "duration", "rate", "workload", "values",
            "value_size", "state_size", "writers", "topology", "seed", "set"
        ]
    )]
    program: Option<String>,
    /// Tries the command that starts your library as all nodes, such as "python3 gossip.py"
    #[arg(
        long,
        value_name = "COMMAND",
        conflicts_with_all = ["subject", "preset", "protocol", "program", "processes", "ScenarioOptions"]
    )]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Number of processes among which the nodes are divided [default: 1]
    #[arg(long, value_name = "P", value_parser = values::count_up_to(PROCESSES_MAX))]
    processes: Option<usize>,
    /// Clock of the nodes [default: real if this machine is large enough] (clock)
    #[arg(long, value_name = "real|stepped", conflicts_with_all = ["program", "library"])]
    clock: Option<String>,
    /// Prints only the result, as JSON
    #[arg(long)]
    json: bool,
}

/// Checks what the arguments name, prints the answer, and returns the exit code.
pub(crate) fn run(args: CheckArgs, registry: &Registry) -> Result<u8, Error> {
    let CheckArgs { subject, preset, protocol, program, library, scenario, processes, clock, json } = args;
    if let Some(command) = library {
        return library::check(&command, json, registry);
    }
    if let Some(program) = program {
        let nodes = scenario.nodes.as_deref().map(node_count).transpose()?;
        return in_sandbox(|| programs::examine(&program, nodes, json));
    }
    if let Some(recipe) = subject.as_deref().filter(|subject| is_recipe(subject, registry)) {
        if !scenario.is_empty() || protocol.is_some() || processes.is_some() || clock.is_some() {
            return Err(Error::BadInput(format!(
                "{recipe} is a recipe, whose check takes no scenario: \
                 leave the options out, or ask how many nodes fit with --program {recipe}"
            )));
        }
        return in_sandbox(|| programs::check(recipe, json));
    }
    let options = RunOptions {
        source: Source { file: subject.map(Into::into), preset, built_in: None },
        scenario,
        backend: BackendOptions { processes, clock, ..BackendOptions::default() },
        ..RunOptions::default()
    };
    machine::check(options, protocol.as_slice(), json, registry)
}

/// Whether an argument names a recipe, and no scenario. The text of a file decides, even if it is not valid TOML.
fn is_recipe(subject: &str, registry: &Registry) -> bool {
    let path = Path::new(subject);
    // A result can come from anybody, and a recipe runs commands.
    if path.is_file() && is_in_result(path) {
        return false;
    }
    let Ok(text) = read_text(path) else {
        // The error of a missing scenario file names the option for such a word.
        let is_option_value = values::index::<u64>(subject).is_ok()
            || presets().any(|preset| preset == subject)
            || registry.protocols().find(subject).is_ok();
        let path_with_extension = format!("{subject}.toml");
        let exists =
            programs::built_in().any(|name| name == subject) || Path::new(&path_with_extension).exists();
        return path.extension().is_none() && (exists || !is_option_value);
    };
    let top_level = text.lines().take_while(|line| !line.trim_start().starts_with('['));
    top_level.filter_map(|line| line.split_once('=')).any(|(key, _)| RECIPE_KEYS.contains(&key.trim()))
}

fn node_count(text: &str) -> Result<u64, Error> {
    let count = values::count_up_to(PROGRAM_NODES_MAX)(text);
    count.map(|count| count as u64).map_err(|error| Error::BadInput(format!("--nodes {text}: {error}")))
}

/// Calls `check` in the sandbox for programs, and returns the exit code.
fn in_sandbox(check: impl FnOnce() -> Result<(), Error>) -> Result<u8, Error> {
    match programs::enter_sandbox()? {
        Some(code) => Ok(code),
        None => check().map(|()| DONE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_a_file_tell_a_recipe_from_a_scenario() {
        let registry = crate::standard_registry();
        let is_recipe = |subject: &str| is_recipe(subject, &registry);
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        assert!(is_recipe(&crates.join("backends/programs/recipes/serf.toml").to_string_lossy()));
        assert!(!is_recipe(&crates.join("apps/rumormill/tests/scenarios/skew.toml").to_string_lossy()));
        assert!(is_recipe("mine"));
        assert!(!is_recipe("memberlist"), "a protocol");
        assert!(!is_recipe("crash"), "a preset");
        assert!(!is_recipe("missing.toml"));
    }
}
