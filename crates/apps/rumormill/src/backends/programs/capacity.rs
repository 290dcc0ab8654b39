//! `check --program --nodes`: estimates how many instances of a program, such as Serf, fit on this machine.

use rumormill_harness::{Error, Resources};
use rumormill_programs::{Recipe, ResourceCapacity, capacities};
use rumormill_protocol::units;
use rumormill_sweep::files::failed;
use serde_json::json;

use crate::terminal::{interruption, output};

/// Measures a few idle nodes and extrapolates. Fails if `wanted` nodes wouldn't fit.
pub(crate) fn estimate_capacity(program: &str, wanted: u64, json: bool) -> Result<(), Error> {
    let (name, recipe) = Recipe::load(&super::protocol(program))?;
    let available = Resources::current();
    let logs = tempfile::tempdir().map_err(|error| failed("failed to create a log directory", &error))?;
    interruption::watch(true)?;
    let interrupted = interruption::flag();

    output::print_note(&format!("measuring a few {name} nodes for about 30 s"));
    let footprint = rumormill_programs::measure_footprint(recipe, logs.path().to_owned(), interrupted)?;
    let capacities = capacities(&footprint, &available);
    let tightest =
        capacities.iter().min_by_key(|capacity| capacity.nodes).expect("there are several resources");

    let text = if json {
        let object = json!({
            "program": name,
            "nodes": tightest.nodes,
            "limited_by": tightest.resource,
            "resources": capacities,
        });
        format!("{object:#}\n")
    } else {
        table(&name, &capacities, tightest)
    };
    output::print(&text)?;

    if wanted > tightest.nodes {
        return Err(Error::BadInput(format!(
            "{} {name} nodes don't fit on this machine (limited by {})\nhint: reduce `--nodes` to about {}",
            units::count(wanted),
            tightest.resource,
            units::count(tightest.nodes)
        )));
    }
    Ok(())
}

fn table(name: &str, capacities: &[ResourceCapacity], tightest: &ResourceCapacity) -> String {
    let mut text = format!(
        "{name} on this machine, measured with a few idle nodes\n\n  {:16}  {:>9}  {:>9}  {:>10}\n",
        "resource", "per node", "available", "max nodes"
    );
    for ResourceCapacity { resource, per_node, available, nodes } in capacities {
        text += &format!("  {resource:16}  {per_node:>9}  {available:>9}  {:>10}\n", units::count(*nodes));
    }

    text + &format!(
        "\nAbout {} idle nodes fit, limited by {}. Leave headroom for writes and faults.\n",
        units::count(tightest.nodes),
        tightest.resource
    )
}
