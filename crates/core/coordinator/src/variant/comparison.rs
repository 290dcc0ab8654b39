//! Checks and warnings that concern all variants of a command together.

use std::collections::BTreeSet;

use itertools::Itertools;
use rumormill_protocol::Error;
use rumormill_results::{Severity::Warning, problem_if, units};
use rumormill_scenario::Mode;

use crate::{Progress, Registry, Variant, busy_fraction, workload::dictionary};

/// Warn if other processes use more than this fraction of the CPU before the run.
const BUSY_BEFORE_START_FRACTION: f64 = 0.25;

/// What full-state gossip reaches with about 40,000 nodes of 1 kB.
const SLOW_STATE_BYTES_PER_SECOND: f64 = 4e12;

/// Checks that the variants could run on a machine that is large enough, and warns about settings that have no
/// effect, other than the `defaulted_keys`. Returns the [unused settings](Variant::unused_settings) of each.
///
/// # Errors
/// If one cannot run anywhere.
pub fn validate(
    variants: &mut [Variant],
    defaulted_keys: &[&str],
    registry: &Registry,
) -> Result<Vec<Vec<String>>, Error> {
    check(variants)?;
    let unused: Vec<_> = variants.iter().map(|variant| variant.unused_settings(registry)).collect();
    add_unused_warnings(variants, &unused, defaulted_keys);
    super::unread::list_undeclared(variants);
    Ok(unused)
}

fn check(variants: &[Variant]) -> Result<(), Error> {
    for Variant { case, factory, point, .. } in variants {
        case.workload.values.require_content()?;
        case.check_support(variants.iter().map(|variant| &variant.case))
            .and_then(|()| dictionary::check(case))
            .and_then(|()| factory.iter().try_for_each(|factory| factory.limits(case).map(drop)))
            .map_err(|error| point.locate(error))?;
    }
    Ok(())
}

/// Warns each variant about the keys that affect none at its point. `unused` has the
/// [`unused_settings`](Variant::unused_settings) of each.
fn add_unused_warnings(variants: &mut [Variant], unused: &[Vec<String>], defaulted_keys: &[&str]) {
    for (index, mut settings) in unused.iter().cloned().enumerate() {
        settings.retain(|key| !defaulted_keys.contains(&key.as_str()));
        settings.retain(|key| {
            let mut all = variants.iter().zip(unused);
            all.all(|(other, keys)| keys.contains(key) || !variants[index].point.agrees_with(&other.point))
        });
        let (have, them) = if settings.len() == 1 { ("has", "it") } else { ("have", "them") };
        variants[index].warnings.extend(problem_if!(
            !settings.is_empty(),
            Warning,
            "settings-without-effect",
            "{} {have} no effect in this run. Remove {them}, or choose a strategy, protocol or backend \
             that uses {them}.",
            settings.join(" and ")
        ));
    }
}

/// The distinct problems that are known in advance.
pub fn warnings(variants: &[Variant]) -> BTreeSet<String> {
    let problems = variants.iter().flat_map(|variant| &variant.warnings).map(|problem| problem.text.clone());
    problems.chain(variants.iter().filter_map(quadratic_cost)).collect()
}

fn quadratic_cost(Variant { case, factory, name, .. }: &Variant) -> Option<String> {
    let bytes_per_second = factory.as_ref()?.footprint(case).state_bytes_per_second;
    (bytes_per_second > SLOW_STATE_BYTES_PER_SECOND).then(|| {
        format!(
            "With {name}, {} nodes exchange {} of state per second, which can take hours to simulate. \
             Its bandwidth per node is proportional to the cluster size, so consider measuring fewer nodes.",
            units::count(case.cluster.nodes as u64),
            units::bytes(bytes_per_second)
        )
    })
}

/// Shows those problems and warns about a busy machine, while the user can still cancel.
pub fn warn(variants: &[Variant], progress: &mut dyn Progress) {
    let name = &variants[0].case.name;
    for problem in warnings(variants) {
        progress.notify(&format!("{name}: {problem}"));
    }

    let mut cases = variants.iter().map(|variant| &variant.case);
    if cases.any(|case| matches!(case.mode(), Mode::RealTime | Mode::Programs))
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
    if variants[0].case.workload.values.file().is_some() {
        header += "# The values come from a file. Pass it with --values to reproduce the run.\n";
    }
    if variants[0].case.workload.trace.is_some() {
        header += "# The run replays a trace. Pass it with --trace to reproduce the run.\n";
    }

    let has_commands = variants.iter().any(|variant| variant.case.subject().is_external());
    let mut options = Vec::new();
    for variant @ Variant { case, backend, .. } in variants {
        if variant.has_programs() {
            options.push(backend.to_string());
        } else if variant.command().is_some() {
            options.push("--library COMMAND".to_owned());
        } else {
            options.extend(has_commands.then(|| format!("--protocol {}", case.protocol)));
            options.extend(backend.needs_cli_options().then(|| backend.to_string()));
        }
    }
    if !options.is_empty() {
        header += &format!("# Measured with {}.\n", options.iter().unique().join(" "));
    }
    header
}
