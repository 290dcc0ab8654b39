//! The `programs` backend, which adapts a scenario to what a program supports and runs it.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use std::{fmt, sync::Arc, time::Duration};

use rumormill_harness::{
    Backend, IN_PROGRESS_LOGS_DIR, Progress, ResourceNeeds, Resources, Variant,
    comparison::unsupported_trace, network, raise_descriptor_limit,
};
use rumormill_protocol::{Error, ExternalDeclaration, IpVersion};
use rumormill_results::{Metric, MetricGroup, Problem, Run, metric};
use rumormill_scenario::{BackendKind, Boot, Fault, FaultKind, Scenario, TraceValue, Values};
use tracing::info;

use crate::{BOOT_TIMEOUT, NODES_MAX, ProgramClusterSpec, Recipe, capacity, launch, write_template};

const RECIPE_EXTENSION: &str = rumormill_protocol::RECIPE_SUFFIX;

/// Warm-up assumed for adaptive failure detectors. chitchat needs this long at its default interval.
const LEARNING_MAX: Duration = Duration::from_secs(120);

/// Each concurrent write needs its own thread.
const CONCURRENT_WRITES_MAX: usize = 1_000;

/// Added to the time limit to allow for settling and a busy machine.
const MARGIN: Duration = Duration::from_secs(180);

#[derive(Debug)]
struct ProgramsBackend {
    recipe: Arc<Recipe>,
    /// Parts of the scenario that the program does not support.
    unsupported: Vec<UnsupportedSetting>,
    /// Whether some values are replaced with alphanumeric filler.
    replaces_values: bool,
}

impl fmt::Display for ProgramsBackend {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("--program")
    }
}

impl Backend for ProgramsBackend {
    fn name(&self) -> BackendKind {
        BackendKind::Programs
    }

    /// Each node has its own network namespace, so it takes none of this machine's ports.
    fn needs(&self, variant: &Variant) -> Result<ResourceNeeds, Error> {
        Ok(ResourceNeeds {
            descriptors: capacity::descriptors(&variant.scenario),
            ..ResourceNeeds::default()
        })
    }

    fn check_installation(&self) -> Result<(), Error> {
        self.recipe.query_version()?;
        Ok(())
    }

    fn check_capacity(&self, variant: &Variant) -> Result<(), Error> {
        capacity::check(&variant.scenario, &Resources::current())
    }

    /// Node logs go to a directory named after the variant.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<Run, Error> {
        raise_descriptor_limit();
        let Variant { scenario, name, .. } = variant;
        let congestion_control = scenario.network.congestion_control.name();
        let version = self.recipe.query_version()?;

        info!(program = name, version, nodes = scenario.total_nodes(), "creating the network namespaces");
        let (cluster, unexpected_exits) = launch(ProgramClusterSpec {
            recipe: self.recipe.clone(),
            nodes: scenario.total_nodes(),
            seed: scenario.run.seed,
            network: network(scenario),
            congestion_control,
            logs: progress.directory().join(IN_PROGRESS_LOGS_DIR).join(name),
            time_limit: BOOT_TIMEOUT + variant.duration_max() + MARGIN,
            interrupted: progress.interruption(),
        })?;

        let mut run = variant.drive(cluster, progress)?;
        self.annotate(&mut run);
        run.conditions.program = version.map(|version| format!("{} {version}", variant.protocol));
        run.details.congestion_control = Some(congestion_control.to_owned());

        // An unexpected exit invalidates the run, even if a fault restarted the node later.
        for problem in unexpected_exits.problems() {
            run.verdict.add(problem);
        }
        Ok(run)
    }
}

/// A feature that a program does not have or does not log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UnsupportedSetting {
    Writes,
    SharedKeys,
    Consensus,
    Joins,
    Leaves,
    Clocks,
    Blocks,
    Suspicions,
    FailureDetection,
}

impl UnsupportedSetting {
    /// The label used in warnings.
    const fn name(self) -> &'static str {
        match self {
            Self::Writes => "writes",
            Self::SharedKeys => "shared keys and deletes",
            Self::Consensus => "proposals",
            Self::Joins => "late joins",
            Self::Leaves => "graceful leaves",
            Self::Clocks => "clock faults",
            Self::Blocks => "block faults",
            Self::Suspicions => "suspicions",
            Self::FailureDetection => "failure detection",
        }
    }

    /// Whether a row of the metric table is meaningless without this feature.
    fn is_needed_for(self, row: Metric) -> bool {
        match self {
            Self::Writes => row.group == MetricGroup::Convergence,
            Self::SharedKeys => row.group == MetricGroup::Conflicts,
            Self::Consensus => row.group == MetricGroup::Consensus,
            Self::Joins | Self::Leaves => row.group == MetricGroup::Churn,
            Self::Clocks | Self::Blocks => false,
            Self::Suspicions => [metric::FIRST_SUSPECT, metric::FALSE_SUSPICIONS].contains(&row),
            Self::FailureDetection => row.group == MetricGroup::Detection,
        }
    }
}

impl ProgramsBackend {
    /// Adds the unsupported metrics and recipe warnings to a result.
    fn annotate(&self, measured: &mut Run) {
        measured.discard(|row| self.unsupported.iter().any(|feature| feature.is_needed_for(row)));
        // Programs do not report their messages, and the switch sees only UDP and TCP packets.
        measured.discard(|row| [metric::MESSAGES, metric::PAYLOAD, metric::DROPPED].contains(&row));

        let features: Vec<_> = self.unsupported.iter().map(|what| what.name()).collect();
        if !features.is_empty() {
            measured.verdict.add(Problem::Unsupported { features });
        }
        if self.replaces_values {
            measured.verdict.add(Problem::ReplacedValues);
        }
        if self.recipe.steady_after.is_none() {
            measured.verdict.add(Problem::RecipeWithoutSteadyAfter);
        }
        if !self.recipe.changes.is_empty() {
            measured.verdict.add(Problem::RecipeChangesDefaults { changes: self.recipe.changes.clone() });
        }
    }
}

/// Converts a `--program` argument to a scenario's `protocol` value.
///
/// The extension distinguishes a recipe from a protocol, and a `./` prefix distinguishes a user's file from
/// the built-in recipe of the same name.
pub fn protocol(program: &str) -> String {
    match program.strip_suffix(RECIPE_EXTENSION) {
        Some(name) if Recipe::built_in().any(|built_in| built_in == name) => format!("./{program}"),
        Some(_) => program.to_owned(),
        None => format!("{program}{RECIPE_EXTENSION}"),
    }
}

/// Creates the variant for a scenario whose `protocol` names a recipe.
///
/// # Errors
/// Fails if the recipe cannot be read or the program cannot run the scenario.
pub fn variant(scenario: &Scenario) -> Result<Variant, Error> {
    let (name, mut recipe) = Recipe::load(&scenario.protocol)?;
    recipe.configure(scenario)?;
    validate(&name, &recipe, scenario)?;

    let mut scenario = scenario.clone();
    scenario.run.on = BackendKind::Programs;
    let unsupported = remove_unsupported(&mut scenario, &recipe);
    let replaces_values = replaces_values(&scenario, &recipe);

    // Extend the warm-up until traffic is steady.
    if let Some(steady_after) = &recipe.steady_after {
        scenario.phases.warm_up = scenario.phases.warm_up.max(steady_after.for_nodes(scenario.cluster.nodes));
    }
    scenario.update_plan()?;
    check_trace(&name, &scenario, &unsupported)?;

    let capabilities = &mut scenario.node.capabilities;
    capabilities.detector_warm_up =
        if recipe.fixed_detector == Some(true) { Duration::ZERO } else { LEARNING_MAX };
    capabilities.detector_warm_up_is_assumed = recipe.fixed_detector.is_none();

    // Protocol names are `'static`. Leaking is fine because a command names only a few programs.
    let program: &'static str = name.leak();
    let name = match scenario.node.explicit_text("sync") {
        Some(strategy) if recipe.node.contains_key("sync") => strategy.leak(),
        _ => program,
    };
    let backend = ProgramsBackend { recipe: Arc::new(recipe), unsupported, replaces_values };
    Ok(Variant { name, ..Variant::without_factory(scenario, program, Arc::new(backend)) })
}

/// Rejects unsupported events that are still in the scenario. Those of a trace can't be removed, because they
/// depend on each other.
fn check_trace(name: &str, scenario: &Scenario, unsupported: &[UnsupportedSetting]) -> Result<(), Error> {
    let plan = &scenario.plan;
    for (feature, events, is_needed) in [
        (UnsupportedSetting::Writes, "writes", scenario.has_writes()),
        (UnsupportedSetting::Joins, "joins", !plan.joins.is_empty()),
        (UnsupportedSetting::Leaves, "leaves", !plan.leaves.is_empty()),
        (
            UnsupportedSetting::FailureDetection,
            "crashes",
            plan.faults.iter().any(|fault| fault.kind == FaultKind::Crash),
        ),
    ] {
        if is_needed && unsupported.contains(&feature) {
            return Err(unsupported_trace(name, events));
        }
    }

    if scenario
        .traced_workload()
        .is_some_and(|trace| trace.outline.peak_writes_per_second > CONCURRENT_WRITES_MAX)
    {
        return Err(unsupported_trace(name, &format!("bursts of over {CONCURRENT_WRITES_MAX} writes")));
    }
    Ok(())
}

/// What the recipe that `protocol` names declares.
///
/// # Errors
/// Fails if the recipe cannot be read.
pub fn declaration(protocol: &str) -> Result<ExternalDeclaration, Error> {
    let (_, Recipe { keeps_state, node, .. }) = Recipe::load(protocol)?;
    let settings = node.into_iter().map(|(name, default)| (name, Some(default))).collect();
    Ok(ExternalDeclaration { keeps_state, settings })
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
fn replaces_values(scenario: &Scenario, recipe: &Recipe) -> bool {
    if !scenario.has_writes() && !recipe.keeps_state {
        return false;
    }
    let Some(command) = &recipe.write else { return false };
    let is_replaced = |value: &[u8]| !write_template::can_pass_unchanged(command, value);
    let replaces_generated = match &scenario.workload.values {
        Values::Random => is_replaced(&[0xff]),
        Values::Json => is_replaced(b"{}"),
        Values::File(file) => file.content().unwrap_or_default().iter().any(|value| is_replaced(value)),
    };

    let Some(trace) = scenario.traced_workload() else { return replaces_generated };
    trace.writes().filter_map(|write| write.value).any(|value| match value {
        TraceValue::Recorded(value) => is_replaced(&value),
        TraceValue::Generated { .. } => replaces_generated,
    })
}

/// Removes the parts of a scenario that a program does not support, and returns them.
fn remove_unsupported(scenario: &mut Scenario, recipe: &Recipe) -> Vec<UnsupportedSetting> {
    let events = &recipe.events;
    let has_writes = scenario.has_writes();
    let workload = &mut scenario.workload;
    let mut unsupported = Vec::new();

    let can_write = recipe.write.is_some() && events.value.is_some();
    if !can_write && has_writes {
        unsupported.push(UnsupportedSetting::Writes);
        workload.writes_per_second = 0.0;
        scenario.stages.clear();
        scenario.writes.clear();
    }

    if workload.hot_keys > 0 || workload.delete_fraction > 0.0 {
        unsupported.push(UnsupportedSetting::SharedKeys);
        workload.hot_keys = 0;
        workload.delete_fraction = 0.0;
    }

    if workload.proposals_per_second > 0.0 {
        unsupported.push(UnsupportedSetting::Consensus);
        workload.proposals_per_second = 0.0;
    }

    let can_join = events.alive.is_some() && recipe.view.is_none();
    let joins = remove_faults(&mut scenario.faults, !can_join, |kind| *kind == FaultKind::JoinStorm);
    if joins || !can_join && !scenario.plan.joins.is_empty() {
        unsupported.push(UnsupportedSetting::Joins);
        workload.joins_per_second = 0.0;
    }

    let can_leave = recipe.leave.is_some() && events.left.is_some();
    let leaves = remove_faults(&mut scenario.faults, !can_leave, |kind| *kind == FaultKind::Leave);
    if leaves || !can_leave && !scenario.plan.leaves.is_empty() {
        unsupported.push(UnsupportedSetting::Leaves);
        workload.leaves_per_second = 0.0;
    }

    if remove_faults(&mut scenario.faults, true, |kind| kind.affects_clocks()) {
        unsupported.push(UnsupportedSetting::Clocks);
    }
    if remove_faults(&mut scenario.faults, true, |kind| *kind == FaultKind::Block) {
        unsupported.push(UnsupportedSetting::Blocks);
    }

    if events.suspect.is_none() {
        unsupported.push(UnsupportedSetting::Suspicions);
    }
    if events.dead.is_none() {
        unsupported.push(UnsupportedSetting::FailureDetection);
        // Otherwise the run would wait until all nodes report the crash.
        remove_faults(&mut scenario.faults, true, |kind| *kind == FaultKind::Crash);
        scenario.phases.crash_round = false;
    }

    unsupported
}

/// Removes matching faults if `is_unsupported` is set, and returns whether any were removed.
fn remove_faults(faults: &mut Vec<Fault>, is_unsupported: bool, is_kind: fn(&FaultKind) -> bool) -> bool {
    let before = faults.len();
    faults.retain(|fault| !(is_unsupported && is_kind(&fault.kind)));
    faults.len() < before
}

/// Returns the largest value that the program accepts. Text values need extra space for the write's name,
/// whereas filler already accounts for it.
fn value_bytes_max(scenario: &Scenario, recipe: &Recipe) -> Option<usize> {
    let is_filler = scenario.workload.values == Values::Random && scenario.traced_workload().is_none();
    let name_bytes = if is_filler { 0 } else { write_template::NAME_BYTES_MAX };
    Some(recipe.write_bytes_max?.saturating_sub(name_bytes))
}

fn validate(name: &str, recipe: &Recipe, scenario: &Scenario) -> Result<(), Error> {
    let nodes = scenario.total_nodes();
    Err(if scenario.network.ip == IpVersion::V6 {
        Error::input("`network.ip` is 6, but programs support only IPv4").hint("use `--set network.ip=4`")
    } else if scenario.cluster.boot != Boot::Join {
        Error::input("`cluster.boot` is `warm`, but programs can only boot by joining")
            .hint("use `--set cluster.boot=join`")
    } else if nodes > NODES_MAX {
        Error::input(format!(
            "`cluster.nodes` is {nodes}, but there are addresses for only {NODES_MAX} programs"
        ))
        .hint("lower `--nodes`")
    } else if let Some((key, bytes)) = scenario.longest_write()
        && let Some(max) = value_bytes_max(scenario, recipe)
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
    } else if let Some(writes) = scenario.writes.iter().find(|writes| writes.count > CONCURRENT_WRITES_MAX) {
        Error::input(format!(
            "`write.count` is {}, but programs support at most {CONCURRENT_WRITES_MAX} concurrent writes",
            writes.count
        ))
        .hint("lower `write.count`")
    } else {
        return Ok(());
    })
}

#[cfg(test)]
mod tests {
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
            for setting in ["protocol=nomad.toml", "cluster.boot=join", "cluster.nodes=20", warm_up] {
                builder.set(setting).expect("a valid setting");
            }
            let nomad = variant(&builder.finish().expect("a valid scenario")).expect("a built-in recipe");
            nomad.scenario.phases.warm_up.as_secs()
        };
        assert_eq!(["phases.warm_up=5s", "phases.warm_up=3m"].map(warm_up), [120, 180]);
    }

    #[test]
    fn crashes_are_removed_without_a_dead_pattern() {
        let mut builder = crate::testing::builder("idle");
        builder.set(r#"fault=[{at = "1s", kind = "crash", nodes = 1}]"#).expect("a valid fault");
        builder.set("phases.crash_round=true").expect("a valid setting");
        let scenario = builder.finish().expect("a valid scenario");
        let crashes = |events: &str| {
            let recipe = Recipe::parse(&format!("start = 'a'\nready = 'up'\n{events}"));
            let mut scenario = scenario.clone();
            remove_unsupported(&mut scenario, &recipe.expect("a valid recipe"));
            (scenario.faults.len(), scenario.phases.crash_round)
        };
        assert_eq!([crashes(""), crashes(r"events.dead = '(\S+)'")], [(0, false), (1, true)]);
    }

    #[test]
    fn recipe_write_limits_apply_to_fixed_time_writes() {
        let mut builder = crate::testing::builder("idle");
        for setting in ["write=[{at=\"1s\",bytes=300}]", "cluster.boot=join"] {
            builder.set(setting).expect("a valid setting");
        }
        let mut scenario = builder.finish().expect("a valid scenario");
        let recipe =
            |text: &str| Recipe::parse(&format!("start = 'a'\nready = 'up'\n{text}")).expect("valid");

        let short = recipe("write = 'put {value}'\nwrite_bytes_max = 200\n");
        let rejected = validate("mine", &short, &scenario).expect_err("the write is too long");
        for part in ["300", "write.bytes=200"] {
            assert!(rejected.to_string().contains(part), "{rejected}");
        }

        assert_eq!(remove_unsupported(&mut scenario, &recipe(""))[0], UnsupportedSetting::Writes);
        assert!(!scenario.has_writes());
    }
}
