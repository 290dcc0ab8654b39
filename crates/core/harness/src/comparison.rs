//! Checks and warnings that concern all variants of a command together.

use std::collections::BTreeSet;

use rumormill_protocol::{Error, RECIPE_SUFFIX, text::list, units};
use rumormill_results::{Problem, format::distinct};
use rumormill_scenario::{Clock, RUMORMILL};

use crate::{Progress, Variant, busy_fraction};

/// Warn if other processes use more than this fraction of the CPU before the run.
const BUSY_BEFORE_START_FRACTION: f64 = 0.25;

/// What full-state gossip reaches with about 40,000 nodes of 1 kB.
const SLOW_STATE_BYTES_PER_SECOND: f64 = 4e12;

/// Checks that the variants could run on a machine that is large enough.
///
/// # Errors
/// If one cannot run anywhere.
pub fn check(variants: &[Variant]) -> Result<(), Error> {
    for Variant { scenario, factory, backend, point, name, .. } in variants {
        scenario.workload.values.require_content()?;
        scenario.check_clock()?;
        if scenario.traced_workload().is_some_and(|trace| trace.outline.has_deletes)
            && !scenario.node.capabilities.has_deletes
        {
            return Err(unsupported_trace(name, "deletes"));
        }
        if let Some(factory) = factory {
            factory.check(scenario, backend.name()).map_err(|error| point.locate(error))?;
        }
    }

    let mut rates = variants.iter().map(|variant| variant.scenario.workload.proposals_per_second);
    if let Some(rate) = rates.find(|rate| *rate > 0.0)
        && !variants.iter().any(|variant| variant.scenario.node.capabilities.has_consensus)
    {
        let protocols = list(&distinct(variants.iter().map(|variant| variant.protocol.to_owned())));
        let problem = format!(
            "`workload.proposals_per_second` is {rate}, but consensus is not supported by {protocols}"
        );
        return Err(Error::input(problem).hint(format!("use `--protocol {RUMORMILL}`, or remove the key")));
    }
    Ok(())
}

/// Warns each variant about the keys that affect none at its point. `unused` has the
/// [`unused_settings`](Variant::unused_settings) of each.
pub fn add_unused_warnings(variants: &mut [Variant], unused: &[Vec<String>]) {
    for (index, mut settings) in unused.iter().cloned().enumerate() {
        settings.retain(|key| {
            let mut all = variants.iter().zip(unused);
            all.all(|(other, keys)| keys.contains(key) || !variants[index].point.agrees_with(&other.point))
        });
        if !settings.is_empty() {
            variants[index].warnings.push(Problem::SettingsWithoutEffect { settings });
        }
    }
}

/// The distinct problems that are known in advance.
pub fn warnings(variants: &[Variant]) -> BTreeSet<String> {
    let problems = variants.iter().flat_map(|variant| &variant.warnings).map(Problem::to_string);
    problems.chain(variants.iter().filter_map(quadratic_cost)).collect()
}

fn quadratic_cost(Variant { scenario, factory, name, .. }: &Variant) -> Option<String> {
    let bytes_per_second = factory.as_ref()?.footprint(scenario).state_bytes_per_second;
    (bytes_per_second > SLOW_STATE_BYTES_PER_SECOND).then(|| {
        format!(
            "With {name}, {} nodes exchange {} of state per second, which can take hours to simulate. \
             Its bandwidth per node is proportional to the cluster size, so consider measuring fewer nodes.",
            units::count(scenario.cluster.nodes as u64),
            units::bytes(bytes_per_second)
        )
    })
}

/// Shows those problems and warns about a busy machine, while the user can still cancel.
pub fn warn(variants: &[Variant], progress: &mut dyn Progress) {
    let name = &variants[0].scenario.name;
    for problem in warnings(variants) {
        progress.notify(&format!("{name}: {problem}"));
    }

    let mut scenarios = variants.iter().map(|variant| &variant.scenario);
    if scenarios.any(|scenario| scenario.clock() == Some(Clock::Real) && !scenario.run.on.has_hosts())
        && let Some(fraction) = busy_fraction().filter(|&fraction| fraction > BUSY_BEFORE_START_FRACTION)
    {
        progress.notify(&format!(
            "{name}: Other processes are using {} of this machine's CPU, which can invalidate \
             latency measurements. Stop them if you can.",
            units::percent(fraction)
        ));
    }
}

/// Renders a scenario file's header comment, which lists what else is needed to reproduce the runs.
pub fn header(variants: &[Variant]) -> String {
    let mut header = String::new();
    if variants[0].scenario.workload.values.file().is_some() {
        header += "# The values come from a file. Pass it with --values to reproduce the run.\n";
    }
    if variants[0].scenario.workload.trace.is_some() {
        header += "# The run replays a trace. Pass it with --trace to reproduce the run.\n";
    }

    let has_commands = variants.iter().any(|variant| variant.has_programs() || variant.command().is_some());
    let mut options = Vec::new();
    for variant @ Variant { scenario, backend, .. } in variants {
        if variant.has_programs() {
            options.push(format!("--program {}", scenario.protocol.trim_end_matches(RECIPE_SUFFIX)));
        } else if variant.command().is_some() {
            options.push("--library COMMAND".to_owned());
        } else {
            options.extend(has_commands.then(|| format!("--protocol {}", scenario.protocol)));
            options.extend(backend.needs_cli_options().then(|| backend.to_string()));
        }
    }
    if !options.is_empty() {
        header += &format!("# Measured with {}.\n", distinct(options).join(" "));
    }
    header
}

/// The error for a trace with `events` that the nodes of the variant `name` can't perform.
pub fn unsupported_trace(name: &str, events: &str) -> Error {
    Error::input(format!("the trace has {events}, which {name} doesn't support"))
        .hint("remove them from the trace")
}
