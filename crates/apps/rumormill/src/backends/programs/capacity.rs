//! Measures a few nodes of a program, and prints how many fit on this machine.

use rumormill_harness::{Error, Resources, raise_descriptor_limit};
use rumormill_programs::{Recipe, ResourceCapacity, capacities};
use rumormill_protocol::units;
use rumormill_sweep::files::failed;
use serde_json::json;

use crate::terminal::{interruption, output};

/// Starts a few nodes of a program, and prints how many fit. Returns an error if `wanted` nodes do not fit.
pub(crate) fn examine(program: &str, wanted: Option<u64>, json: bool) -> Result<(), Error> {
    let (name, recipe) = Recipe::load(&super::protocol(program))?;
    let available = Resources::current();
    raise_descriptor_limit();
    let logs = tempfile::tempdir().map_err(|error| failed("cannot make a directory for the logs", &error))?;
    interruption::watch(true)?;
    let interrupted = interruption::flag();
    output::print_error(&format!("starts a few nodes of {name}, and measures them for half a minute"));
    let footprint = rumormill_programs::measure(recipe, logs.path().to_owned(), interrupted)?;
    let capacities = capacities(&footprint, &available);
    let tightest = capacities.iter().min_by_key(|room| room.nodes).expect("there are several resources");
    let text = if json {
        let object = json!({
            "program": name, "nodes": tightest.nodes, "limited_by": tightest.resource, "resources": capacities,
        });
        format!("{object:#}\n")
    } else {
        table(&name, &capacities, tightest)
    };
    output::print(&text)?;
    match wanted.filter(|&wanted| wanted > tightest.nodes) {
        Some(wanted) => Err(Error::BadInput(format!(
            "{} nodes of {name} do not fit: {} are enough for about {}",
            units::count(wanted),
            tightest.resource,
            units::count(tightest.nodes)
        ))),
        None => Ok(()),
    }
}

fn table(name: &str, capacities: &[ResourceCapacity], tightest: &ResourceCapacity) -> String {
    let mut text = format!(
        "{name} on this machine, measured with a few idle nodes\n\n  {:16}  {:>9}  {:>9}  {:>9}\n",
        "resource", "each node", "there", "enough for"
    );
    for ResourceCapacity { resource, each, available, nodes } in capacities {
        text += &format!("  {resource:16}  {each:>9}  {available:>9}  {:>10}\n", units::count(*nodes));
    }
    text + &format!(
        "\nAbout {} idle nodes fit. The limit comes from: {}. Writes and faults need more.\n",
        units::count(tightest.nodes),
        tightest.resource
    )
}
