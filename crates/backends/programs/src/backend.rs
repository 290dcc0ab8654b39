//! The `programs` backend.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{sync::Arc, time::Duration};

use rumormill_coordinator::{
    Backend, IN_PROGRESS_LOGS_DIR, Progress, ResourceNeeds, Resources, Variant, network,
    raise_descriptor_limit, unsupported,
};
use rumormill_protocol::{Error, IpVersion, Observations, settings::SYNC};
use rumormill_results::{Problem, Run, Severity::Warning, problem_if};
use rumormill_scenario::{Boot, Case, TraceValue, Values};
use tracing::info;

use crate::{
    BOOT_TIMEOUT, MAX_NODES, ProgramClusterSpec, Recipe, capacity, launch, recipe::RECIPE_SUFFIX,
    subject::skipped_features, write_template,
};

/// Each concurrent write needs its own thread.
const MAX_CONCURRENT_WRITES: usize = 1_000;

/// Added to the time limit to allow for settling and a busy machine.
const MARGIN: Duration = Duration::from_secs(180);

#[derive(Debug, derive_more::Display)]
#[display("--program {}", protocol.trim_end_matches(RECIPE_SUFFIX))]
struct ProgramsBackend {
    /// The value of `protocol`.
    protocol: String,
    recipe: Arc<Recipe>,
    /// Whether some values are replaced with alphanumeric filler.
    replaces_values: bool,
}

impl Backend for ProgramsBackend {
    /// Each node has its own network namespace, so it takes none of this machine's ports.
    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        Ok(ResourceNeeds { descriptors: capacity::descriptors(&variant.case), ..ResourceNeeds::default() })
    }

    fn check_installation(&self) -> Result<(), Error> {
        self.recipe.query_version()?;
        Ok(())
    }

    fn check_capacity(&self, variant: &Variant) -> Result<(), Error> {
        capacity::check(&variant.case, &Resources::current())
    }

    /// Node logs go to a directory named after the variant.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error> {
        raise_descriptor_limit();
        let Variant { case, name, .. } = variant;
        let congestion_control = case.network.congestion_control.name();
        let version = self.recipe.query_version()?;

        info!(program = name, version, nodes = case.total_nodes(), "creating the network namespaces");
        let (cluster, unexpected_exits) = launch(ProgramClusterSpec {
            recipe: self.recipe.clone(),
            nodes: case.total_nodes(),
            seed: case.run.seed,
            network: network(case),
            congestion_control,
            logs: progress.directory().join(IN_PROGRESS_LOGS_DIR).join(name),
            time_limit: BOOT_TIMEOUT + variant.duration_max() + MARGIN,
            interrupted: progress.interruption(),
        })?;

        let mut run = variant.drive(cluster, progress)?;
        run.verdict.extend(self.problems(case).into_iter().flatten());
        run.conditions.caveats.extend(self.caveats(case));
        run.conditions.program = version.map(|version| format!("{} {version}", variant.case.subject().name));
        run.details.congestion_control = Some(congestion_control.to_owned());

        // An unexpected exit invalidates the run, even if a fault restarted the node later.
        run.verdict.extend(unexpected_exits.problems());
        Ok(run)
    }
}

impl ProgramsBackend {
    /// The warnings about the recipe.
    fn problems(&self, case: &Case) -> [Option<Problem>; 2] {
        [
            unsupported(&skipped_features(case)),
            problem_if!(
                self.recipe.steady_after.is_none(),
                Warning,
                "recipe-without-steady-after",
                "The recipe doesn't set steady_after, so this run may have missed infrequent traffic such \
                 as a full sync every few minutes. Set steady_after to the time it takes for all of a \
                 node's periodic traffic to start."
            ),
        ]
    }

    /// What a reader of the figures should know about the recipe.
    fn caveats(&self, case: &Case) -> Vec<String> {
        let mut caveats = Vec::new();
        if !self.recipe.changes.is_empty() {
            caveats.push(format!("the recipe overrides defaults: {}", self.recipe.changes.join("; ")));
        }
        if self.replaces_values {
            caveats
                .push("values were replaced with letters and digits, which the program can store".to_owned());
        }

        let lacks = |observations| !case.subject().reports.contains(observations);
        if lacks(Observations::DEATHS) {
            caveats.push("the program doesn't report failures".to_owned());
        } else if lacks(Observations::SUSPICIONS) {
            caveats.push("the program doesn't report suspicions".to_owned());
        }
        caveats
    }
}

/// Converts a `--program` argument to a scenario's `protocol` value.
///
/// The extension distinguishes a recipe from a protocol, and a `./` prefix distinguishes a user's file from
/// the built-in recipe of the same name.
pub fn protocol(program: &str) -> String {
    match program.strip_suffix(RECIPE_SUFFIX) {
        Some(name) if Recipe::built_in().any(|built_in| built_in == name) => format!("./{program}"),
        Some(_) => program.to_owned(),
        None => format!("{program}{RECIPE_SUFFIX}"),
    }
}

/// Creates the variant for a scenario whose `protocol` names a recipe.
///
/// # Errors
/// Fails if the recipe cannot be read or the program cannot run the scenario.
pub fn variant(case: &Case) -> Result<Variant, Error> {
    let (name, mut recipe) = Recipe::load(&case.protocol)?;
    recipe.configure(case)?;
    validate(&name, &recipe, case)?;

    let strategy = case.node.explicit_text(SYNC).filter(|_| recipe.node.contains_key(SYNC));
    let backend = ProgramsBackend {
        protocol: case.protocol.clone(),
        replaces_values: replaces_values(case, &recipe),
        recipe: Arc::new(recipe),
    };
    Ok(Variant { name: strategy.unwrap_or(name), ..Variant::new(case.clone(), None, Arc::new(backend)) })
}

/// Whether the recipe that `protocol` names can pass JSON values to its program.
///
/// # Errors
/// Fails if the recipe cannot be read.
pub fn carries_json(protocol: &str) -> Result<bool, Error> {
    let (_, recipe) = Recipe::load(protocol)?;
    Ok(recipe.write.is_none_or(|command| write_template::can_pass_unchanged(&command, b"{}")))
}

/// Whether the scenario writes values that the recipe can't pass through unchanged.
fn replaces_values(case: &Case, recipe: &Recipe) -> bool {
    if !case.has_writes() && !recipe.keeps_state {
        return false;
    }
    let Some(command) = &recipe.write else { return false };
    let is_replaced = |value: &[u8]| !write_template::can_pass_unchanged(command, value);
    let replaces_generated = match &case.workload.values {
        Values::Random => is_replaced(&[0xff]),
        Values::Json => is_replaced(b"{}"),
        Values::File(file) => file.content().unwrap_or_default().iter().any(|value| is_replaced(value)),
    };

    let Some(trace) = case.traced_workload() else { return replaces_generated };
    trace.writes().filter_map(|write| write.value).any(|value| match value {
        TraceValue::Recorded(value) => is_replaced(&value),
        TraceValue::Generated { .. } => replaces_generated,
    })
}

/// Returns the largest value that the program accepts. Text values need extra space for the write's name,
/// whereas filler already accounts for it.
fn value_bytes_max(case: &Case, recipe: &Recipe) -> Option<usize> {
    let is_filler = case.workload.values == Values::Random && case.traced_workload().is_none();
    let name_bytes = if is_filler { 0 } else { write_template::MAX_NAME_BYTES };
    Some(recipe.write_bytes_max?.saturating_sub(name_bytes))
}

fn validate(name: &str, recipe: &Recipe, case: &Case) -> Result<(), Error> {
    let nodes = case.total_nodes();
    Err(if case.network.ip == IpVersion::V6 {
        Error::input("`network.ip` is 6, but programs support only IPv4").hint("use `--set network.ip=4`")
    } else if case.cluster.boot != Boot::Join {
        Error::input("`cluster.boot` is `warm`, but programs can only boot by joining")
            .hint("use `--set cluster.boot=join`")
    } else if nodes > MAX_NODES {
        Error::input(format!(
            "`cluster.nodes` is {nodes}, but there are addresses for only {MAX_NODES} programs"
        ))
        .hint("lower `--nodes`")
    } else if let Some((key, bytes)) = case.longest_write()
        && let Some(max) = value_bytes_max(case, recipe)
        && bytes > max
    {
        match key {
            "workload.values" | "workload.trace" => Error::input(format!(
                "`{key}` has values of up to {bytes} bytes, but {name} accepts at most {max}"
            ))
            .hint("remove the larger values from the file"),
            _ => Error::input(format!("`{key}` is {bytes}, but {name} accepts at most {max}"))
                .hint(format!("use `--set {key}={max}`")),
        }
    } else if case
        .traced_workload()
        .is_some_and(|trace| trace.outline.peak_writes_per_second > MAX_CONCURRENT_WRITES)
    {
        case.unsupported_error(&format!("bursts of over {MAX_CONCURRENT_WRITES} writes"))
    } else if let Some(writes) = case.writes.iter().find(|writes| writes.count > MAX_CONCURRENT_WRITES) {
        Error::input(format!(
            "`write.count` is {}, but programs support at most {MAX_CONCURRENT_WRITES} concurrent writes",
            writes.count
        ))
        .hint("lower `write.count`")
    } else {
        return Ok(());
    })
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::Features;
    use rumormill_scenario::ScenarioBuilder;

    use super::*;

    #[test]
    fn a_user_file_never_shadows_a_built_in_recipe() {
        assert_eq!(
            ["serf", "serf.toml", "mine.toml", "lib/mine.toml"].map(protocol),
            ["serf.toml", "./serf.toml", "mine.toml", "lib/mine.toml"]
        );
    }

    /// A Nomad server exchanges its full state for the first time after 60 to 120 s.
    #[test]
    fn the_warm_up_lasts_until_traffic_is_steady() {
        let warm_up = |warm_up: &str| {
            let mut builder = crate::testing::builder("idle");
            for setting in
                ["protocol=nomad.toml", "on=programs", "cluster.boot=join", "cluster.nodes=20", warm_up]
            {
                builder.set(setting).expect("a valid setting");
            }
            let nomad = variant(&builder.finish().expect("a valid scenario")).expect("a built-in recipe");
            nomad.case.phases.warm_up.as_secs()
        };
        assert_eq!(["phases.warm_up=5s", "phases.warm_up=3m"].map(warm_up), [120, 180]);
    }

    /// Resolves a scenario for a recipe with these optional keys.
    fn resolve(recipe: &str, settings: &[&str]) -> (Recipe, Case) {
        let parse =
            || Recipe::parse(&format!("start = 'a'\nready = 'up'\n{recipe}")).expect("a valid recipe");
        let mut protocols = rumormill_scenario::Protocols::default();
        protocols.declare(crate::subject::declare("mine.toml", "mine".to_owned(), parse()));
        let mut builder = ScenarioBuilder::new(protocols);
        builder.apply_preset("idle").expect("a preset");
        for setting in ["protocol=mine.toml", "on=programs", "cluster.boot=join", "workload.values=random"]
            .iter()
            .chain(settings)
        {
            builder.set(setting).expect("a valid setting");
        }
        (parse(), builder.finish().expect("a valid scenario"))
    }

    #[test]
    fn crashes_are_removed_without_a_dead_pattern() {
        let crashes = |events| {
            let (_, case) =
                resolve(events, &["fault=[{at='1s', kind='crash', nodes=1}]", "phases.crash_round=true"]);
            (case.faults.len(), case.phases.crash_round)
        };
        assert_eq!([crashes(""), crashes(r"events.dead = '(\S+)'")], [(0, false), (1, true)]);
    }

    #[test]
    fn recipe_write_limits_apply_to_fixed_time_writes() {
        let write = ["write=[{at='1s', bytes=300}]"];
        let (short, case) =
            resolve("write = 'put {value}'\nwrite_bytes_max = 200\nevents.value = '(.+)'", &write);
        let rejected = validate("mine", &short, &case).expect_err("the write is too long");
        for part in ["300", "write.bytes=200"] {
            assert!(rejected.to_string().contains(part), "{rejected}");
        }

        let (_, case) = resolve("", &write);
        assert_eq!(case.skipped(), Features::WRITES);
        assert!(!case.has_writes());
    }
}
