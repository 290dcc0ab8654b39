//! The backend `programs`: unmodified programs run as nodes.

use std::{fmt, sync::Arc, time::Duration};

use rumormill_harness::{
    Backend, Error, MeasuredVariant, NEW_LOGS, Progress, Resources, Variant, network, raise_descriptor_limit,
};
use rumormill_metrics::{Family, Gap, Problem, VariantResult, churn};
use rumormill_protocol::{IpVersion, Unreported};
use rumormill_scenario::{BackendKind, Boot, Fault, FaultKind, Scenario, Values};
use tracing::info;

use crate::{BOOT_MAX, NODES_MAX, Recipe, Spec, capacity, launch, write_template};

/// The file extension of recipes.
const RECIPE_EXTENSION: &str = rumormill_protocol::RECIPE_SUFFIX;

/// How long the failure detector of a program may learn. chitchat needs this long at its default interval.
const LEARNING_MAX: Duration = Duration::from_secs(120);

/// The maximum number of writes of one program at the same time. Each needs a thread.
const WRITES_AT_ONCE: usize = 1_000;

/// Time limit in addition to boot and phases. It covers settling and a busy machine.
const MARGIN: Duration = Duration::from_secs(180);

/// The backend `programs`, with the program that runs as each node.
#[derive(Debug)]
struct ProgramsBackend {
    recipe: Arc<Recipe>,
    /// Parts of the scenario that the program does not support.
    unsupported: Vec<UnsupportedSetting>,
    /// Whether the program gets letters instead of some values.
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

    fn check(&self, variant: &Variant) -> Result<(), Error> {
        self.recipe.query_version()?;
        capacity::check(&variant.scenario, &Resources::current())
    }

    /// The logs of the nodes go to a directory with the name of the variant.
    fn run(&self, variant: &Variant, progress: &mut dyn Progress) -> Result<MeasuredVariant, Error> {
        raise_descriptor_limit();
        let Variant { scenario, name, .. } = variant;
        let congestion_control = scenario.network.congestion_control.name();
        let version = self.recipe.query_version()?;
        info!(program = name, version, nodes = scenario.total_nodes(), "creating the network namespaces");
        let (cluster, endings) = launch(Spec {
            recipe: self.recipe.clone(),
            nodes: scenario.total_nodes(),
            seed: scenario.run.seed,
            network: network(scenario),
            congestion_control,
            logs: progress.directory().join(NEW_LOGS).join(name),
            time_limit: BOOT_MAX + variant.duration_max() + MARGIN,
            interrupted: progress.interruption(),
        })?;
        let mut measured = variant.drive(cluster, progress)?;
        let result = &mut measured.variant;
        self.complete(result);
        result.program_version = version;
        result.congestion_control = Some(congestion_control.to_owned());
        // A program that ended unexpectedly makes the run invalid, even if a fault restarted its node later.
        for problem in endings.problems() {
            result.verdict.add(problem);
        }
        Ok(measured)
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
    Deaths,
}

impl UnsupportedSetting {
    /// The name in a warning.
    const fn name(self) -> &'static str {
        match self {
            Self::Writes => "writes",
            Self::SharedKeys => "shared keys and deletes",
            Self::Consensus => "proposals",
            Self::Joins => "nodes that join later",
            Self::Leaves => "nodes that leave",
            Self::Clocks => "faults of clocks",
            Self::Blocks => "the fault block",
            Self::Suspicions => "suspicions",
            Self::Deaths => "dead nodes",
        }
    }

    /// The parts that the result lacks.
    fn gaps(self) -> Vec<Gap> {
        match self {
            Self::Writes => Gap::for_unreported(Unreported::Writes),
            Self::SharedKeys => vec![Gap::Family(Family::Conflicts)],
            Self::Consensus => vec![Gap::Family(Family::Consensus)],
            Self::Joins | Self::Leaves => vec![Gap::Family(Family::Churn)],
            Self::Clocks | Self::Blocks => Vec::new(),
            Self::Suspicions => Gap::for_unreported(Unreported::Suspicions),
            Self::Deaths => vec![
                Gap::Family(Family::Detection),
                churn::RESTARTS_DECLARED_DEAD.gap(),
                churn::RESTART_DEAD.gap(),
            ],
        }
    }
}

impl ProgramsBackend {
    /// Adds the list of missing metrics to a result.
    fn complete(&self, measured: &mut VariantResult) {
        measured.unsupported.extend(self.unsupported.iter().flat_map(|what| what.gaps()));
        // Programs do not report their messages, and the switch sees only UDP and TCP packets.
        measured.unsupported.extend(Gap::for_unknown_messages());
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

/// The name of a program's recipe in a scenario. The extension distinguishes it from a protocol.
/// A path distinguishes a file of the user from a built-in recipe with the same name.
pub fn protocol(program: &str) -> String {
    match program.strip_suffix(RECIPE_EXTENSION) {
        Some(name) if Recipe::built_in().any(|built_in| built_in == name) => format!("./{program}"),
        Some(_) => program.to_owned(),
        None => format!("{program}{RECIPE_EXTENSION}"),
    }
}

/// Creates the variant of a scenario whose nodes are a program.
///
/// # Errors
/// If the recipe cannot be read, or the program cannot run the scenario.
pub fn variant(scenario: &Scenario) -> Result<Variant, Error> {
    let (name, recipe) = Recipe::load(&scenario.protocol)?;
    reject(&name, &recipe, scenario)?;
    let mut scenario = scenario.clone();
    scenario.run.on = BackendKind::Programs;
    let unsupported = fit(&mut scenario, &recipe);
    let replaces_values = replaces_values(&scenario, &recipe);
    // The warm-up lasts until the traffic is steady.
    if let Some(steady_after) = &recipe.steady_after {
        scenario.phases.warm_up = scenario.phases.warm_up.max(steady_after.for_nodes(scenario.cluster.nodes));
    }
    scenario.update_plan()?;
    let traits = &mut scenario.node.traits;
    traits.detector_warm_up = if recipe.fixed_detector == Some(true) { Duration::ZERO } else { LEARNING_MAX };
    traits.detector_warm_up_is_assumed = recipe.fixed_detector.is_none();
    traits.dials_random_members = recipe.dials_random_members();
    traits.has_partial_view = recipe.dials_random_members();
    traits.sends_single_writes = recipe.events.copy.is_some();
    // Protocol names have static lifetime. A command line names only a few programs.
    let name: &'static str = name.leak();
    let backend = ProgramsBackend { recipe: Arc::new(recipe), unsupported, replaces_values };
    Ok(Variant { name, ..Variant::without_factory(scenario, name, Arc::new(backend)) })
}

/// Whether the scenario writes values that the recipe cannot give to its program.
fn replaces_values(scenario: &Scenario, recipe: &Recipe) -> bool {
    if !scenario.has_writes() {
        return false;
    }
    let Some(command) = &recipe.write else { return false };
    match &scenario.values {
        Values::Random => true,
        Values::Json => !write_template::takes(command, b"{}"),
        Values::File(file) => {
            !file.content().unwrap_or_default().iter().all(|value| write_template::takes(command, value))
        }
    }
}

/// Removes the parts of a scenario that a program does not support, and returns them.
fn fit(scenario: &mut Scenario, recipe: &Recipe) -> Vec<UnsupportedSetting> {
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
    // A node that knows only its peers reports neither joins nor failures, and the run does not wait for them.
    let has_partial_view = recipe.dials_random_members();
    let can_join = has_partial_view || events.alive.is_some() && recipe.view.is_none();
    let joins = remove_faults(&mut scenario.faults, !can_join, |kind| *kind == FaultKind::JoinStorm);
    let traced_joins = scenario.trace.iter().any(|event| event.joins);
    let traced_leaves = scenario.trace.iter().any(|event| !event.joins);
    if joins || !can_join && (workload.joins_per_second > 0.0 || traced_joins) {
        unsupported.push(UnsupportedSetting::Joins);
        workload.joins_per_second = 0.0;
    }
    let can_leave = recipe.leave.is_some() && events.left.is_some();
    let leaves = remove_faults(&mut scenario.faults, !can_leave, |kind| *kind == FaultKind::Leave);
    if leaves || !can_leave && (workload.leaves_per_second > 0.0 || traced_leaves) {
        unsupported.push(UnsupportedSetting::Leaves);
        workload.leaves_per_second = 0.0;
    }
    // The joins and leaves of a trace depend on each other. If either kind is unsupported, drop the whole trace.
    if !can_join && traced_joins || !can_leave && traced_leaves {
        scenario.trace.clear();
    }
    if remove_faults(&mut scenario.faults, true, |kind| kind.affects_clocks()) {
        unsupported.push(UnsupportedSetting::Clocks);
    }
    if remove_faults(&mut scenario.faults, true, |kind| *kind == FaultKind::Block) {
        unsupported.push(UnsupportedSetting::Blocks);
    }
    if has_partial_view {
        return unsupported;
    }
    if events.suspect.is_none() {
        unsupported.push(UnsupportedSetting::Suspicions);
    }
    if events.dead.is_none() {
        unsupported.push(UnsupportedSetting::Deaths);
        // Otherwise the run would wait until all nodes report the crash.
        remove_faults(&mut scenario.faults, true, |kind| *kind == FaultKind::Crash);
    }
    unsupported
}

/// Removes these kinds of faults if `lacks` is set. Returns whether there were any.
fn remove_faults(faults: &mut Vec<Fault>, lacks: bool, is_kind: fn(&FaultKind) -> bool) -> bool {
    let before = faults.len();
    faults.retain(|fault| !(lacks && is_kind(&fault.kind)));
    faults.len() < before
}

/// The size of the longest value that a program takes. A text needs room for the name of its write, which letters include.
fn value_bytes_max(scenario: &Scenario, recipe: &Recipe) -> Option<usize> {
    let name_bytes = if scenario.values == Values::Random { 0 } else { write_template::NAME_BYTES_MAX };
    Some(recipe.write_bytes_max?.saturating_sub(name_bytes))
}

fn reject(name: &str, recipe: &Recipe, scenario: &Scenario) -> Result<(), Error> {
    let nodes = scenario.total_nodes();
    let problem = if scenario.network.ip == IpVersion::V6 {
        "network.ip is 6, but programs support only IPv4: set it to 4".to_owned()
    } else if scenario.cluster.boot != Boot::Join {
        "cluster.boot is warm, but programs always join: set it to join".to_owned()
    } else if nodes > NODES_MAX {
        format!("cluster.nodes is {nodes}, but at most {NODES_MAX} programs have an address")
    } else if let Some((key, bytes)) = scenario.longest_write()
        && let Some(most) = value_bytes_max(scenario, recipe)
        && bytes > most
    {
        match scenario.values.file() {
            Some(_) => format!(
                "{key} have up to {bytes} bytes, but {name} takes at most {most}: remove the longer ones from the file"
            ),
            None => format!("{key} is {bytes}, but {name} takes at most {most}: use --set {key}={most}"),
        }
    } else if let Some(writes) = scenario.writes.iter().find(|writes| writes.count > WRITES_AT_ONCE) {
        format!(
            "write.count is {}, but a program takes at most {WRITES_AT_ONCE} at the same time: lower it",
            writes.count
        )
    } else {
        return Ok(());
    };
    Err(Error::BadInput(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_the_user_never_replaces_a_built_in_recipe() {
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
    fn a_program_that_logs_no_deaths_gets_no_crashes() {
        let mut builder = crate::testing::builder("idle");
        builder.set(r#"fault=[{at = "1s", kind = "crash", nodes = 1}]"#).expect("a valid fault");
        let scenario = builder.finish().expect("a valid scenario");
        let faults = |events: &str| {
            let recipe = Recipe::parse(&format!("start = 'a'\nready = 'up'\n{events}"));
            let mut scenario = scenario.clone();
            fit(&mut scenario, &recipe.expect("a valid recipe"));
            scenario.faults.len()
        };
        assert_eq!([faults(""), faults(r"events.dead = '(\S+)'")], [0, 1]);
    }

    #[test]
    fn fixed_writes_of_a_program_have_its_limits_too() {
        let mut builder = crate::testing::builder("idle");
        for setting in ["write=[{at=\"1s\",bytes=300}]", "cluster.boot=join"] {
            builder.set(setting).expect("a valid setting");
        }
        let mut scenario = builder.finish().expect("a valid scenario");
        let recipe =
            |text: &str| Recipe::parse(&format!("start = 'a'\nready = 'up'\n{text}")).expect("valid");
        let short = recipe("write = 'put {value}'\nwrite_bytes_max = 200\n");
        let rejected = reject("mine", &short, &scenario).expect_err("the write is too long");
        assert!(
            rejected.to_string().starts_with("write.bytes is 300, but mine takes at most 200"),
            "{rejected}"
        );
        assert_eq!(fit(&mut scenario, &recipe(""))[0], UnsupportedSetting::Writes);
        assert!(!scenario.has_writes());
    }
}
