//! `rumormill check`: checks this machine's capacity, a recipe (which describes how to run an external
//! program as a node), or an adapter for a third-party gossip library.

mod library;
mod machine;

use std::path::Path;

use clap::Args;
use rumormill_harness::{Error, Registry};
use rumormill_scenario::presets;
use rumormill_sweep::files::{is_in_result, read_text};

use crate::{
    backends::programs,
    exit_code::SUCCESS,
    options::{BackendOptions, PROCESSES_MAX, RunOptions, ScenarioOptions, Source, values},
};

pub(crate) const EXAMPLES: &str = "\
Examples:
  rumormill check --nodes 10k                    Check that 10,000 real nodes fit
  rumormill check crash.toml --json              Check that a scenario fits
  rumormill check --program serf                 Estimate how many Serf agents fit
  rumormill check my-recipe.toml                 Test a recipe's log patterns with three nodes
  rumormill check --library 'python3 gossip.py'  Test a library adapter with five nodes";

pub(crate) const DETAILS: &str = "\
Exit codes:
  0  All checks passed
  1  The library failed a check
  2  The nodes don't fit, or the recipe doesn't work";

/// Top-level keys that distinguish a recipe from a scenario.
const RECIPE_KEYS: [&str; 2] = ["start", "ready"];
/// The largest value of --nodes with --program.
const PROGRAM_NODES_MAX: usize = 1_000_000;

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Scenario or recipe to check [default: the idle preset]
    #[arg(value_name = "FILE.toml|RECIPE", conflicts_with = "preset")]
    subject: Option<String>,
    /// Built-in scenario, such as idle, writes, crash or join
    #[arg(long, value_name = "NAME")]
    preset: Option<String>,
    /// Protocol to check [default: rumormill]
    #[arg(long, value_name = "NAME")]
    protocol: Option<String>,
    /// Estimate how many instances of a program fit
    ///
    /// Accepts a recipe file or the name of a built-in recipe.
    #[arg(
        long,
        value_name = "NAME|FILE.toml",
        conflicts_with_all = [
            "subject", "preset", "protocol", "processes", "duration", "rate", "workload", "values",
            "value_size", "state_size", "writers", "topology", "seed", "set"
        ]
    )]
    program: Option<String>,
    /// Test the library adapter that this command starts
    #[arg(
        long,
        value_name = "COMMAND",
        conflicts_with_all = ["subject", "preset", "protocol", "program", "processes", "ScenarioOptions"]
    )]
    pub(crate) library: Option<String>,
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Split the nodes across this many processes [default: 1]
    #[arg(long, value_name = "P", value_parser = values::count_up_to(PROCESSES_MAX))]
    processes: Option<usize>,
    /// Clock to check for [default: stepped]
    #[arg(long, value_name = "real|stepped", conflicts_with_all = ["program", "library"])]
    clock: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Runs the check that the arguments select and returns the exit code.
pub(crate) fn run(args: CheckArgs, registry: &Registry) -> Result<u8, Error> {
    let CheckArgs { subject, preset, protocol, program, library, scenario, processes, clock, json } = args;
    if let Some(command) = library {
        return library::check(&command, json, registry);
    }

    if let Some(program) = program {
        let nodes = scenario.nodes.as_deref().map(node_count).transpose()?;
        return in_sandbox(|| programs::estimate_capacity(&program, nodes, json));
    }

    if let Some(recipe) = subject.as_deref().filter(|subject| is_recipe(subject, registry)) {
        if !scenario.is_empty() || protocol.is_some() || processes.is_some() || clock.is_some() {
            return Err(Error::BadInput(format!(
                "scenario options don't apply to the recipe `{recipe}`\n\
                 hint: remove them, or use `--program {recipe}` to estimate how many nodes fit"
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

/// Whether `subject` is a recipe rather than a scenario. Files are scanned instead of parsed, so that a
/// recipe with a syntax error is still recognized.
fn is_recipe(subject: &str, registry: &Registry) -> bool {
    let path = Path::new(subject);
    // Result directories are untrusted, and a recipe runs commands.
    if path.is_file() && is_in_result(path) {
        return false;
    }

    let Ok(text) = read_text(path) else {
        // Treat a stray option value as a scenario, because that error suggests the right option.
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
    count
        .map(|count| count as u64)
        .map_err(|error| Error::BadInput(format!("invalid value `{text}` for `--nodes`\nhint: {error}")))
}

/// Runs `check` inside the program sandbox and returns the exit code.
fn in_sandbox(check: impl FnOnce() -> Result<(), Error>) -> Result<u8, Error> {
    match programs::enter_sandbox()? {
        Some(code) => Ok(code),
        None => check().map(|()| SUCCESS),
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
