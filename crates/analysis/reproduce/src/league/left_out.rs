//! Explains why libraries are missing in a table.

use rumormill_harness::{Error, Registry};
use rumormill_protocol::{text::list, units};
use rumormill_scenario::Scenario;

use super::{libraries::LeagueLibrary, question::Question, runs::Cell};

/// Libraries that are missing for the same reason.
struct Missing {
    names: Vec<String>,
    /// The missing sizes, such as " with 10,000 nodes". Empty if all are missing.
    sizes: String,
    reason: String,
}

/// Sentences about the clusters of these libraries and `sizes` that have no run. Libraries with the same reason share them.
///
/// # Errors
/// If the scenario is wrong for all libraries.
pub(super) fn left_out(
    question: &Question,
    libraries: &[LeagueLibrary],
    sizes: &[usize],
    registry: &Registry,
    has_run: impl Fn(&LeagueLibrary, usize) -> bool,
) -> Result<Vec<String>, Error> {
    let mut builder = registry.builder();
    builder.overlay(&question.scenario)?;
    let scenario = builder.into_matrix()?.cells.swap_remove(0).scenario;
    let mut groups: Vec<Missing> = Vec::new();
    // Without zones, a library that needs them is the same as another row.
    for library in libraries.iter().filter(|library| !library.needs_zones || !scenario.zones.is_empty()) {
        let missing: Vec<_> = sizes.iter().copied().filter(|&nodes| !has_run(library, nodes)).collect();
        let Some(&nodes) = missing.first() else { continue };
        let reason = reason(&Cell::new(library, nodes), question, &scenario, registry);
        let counts: Vec<_> = missing.iter().map(|&nodes| units::count(nodes as u64)).collect();
        let sizes = if missing == sizes { String::new() } else { format!(" with {} nodes", list(&counts)) };
        match groups.iter_mut().find(|group| group.sizes == sizes && group.reason == reason) {
            Some(group) => group.names.push(library.name.clone()),
            None => groups.push(Missing { names: vec![library.name.clone()], sizes, reason }),
        }
    }
    Ok(groups
        .iter()
        .map(|group| format!("{}{}: {}", list(&group.names), group.sizes, group.reason))
        .collect())
}

fn reason(cell: &Cell<'_>, question: &Question, scenario: &Scenario, registry: &Registry) -> String {
    let library = cell.library;
    let by_writes =
        library.write_bytes_max.as_ref().filter(|limit| scenario.workload.write_bytes > limit.value);
    let by_nodes = library.nodes_max.as_ref().filter(|limit| cell.nodes > limit.value);
    if let Some(limit) = by_writes.or(by_nodes) {
        return limit.reason.clone();
    }
    // The same kept metrics give the same page in each build, so this sentence does not depend on the registry.
    if let Some(feature) = &library.feature {
        return format!(
            "It was not measured. Only a build of rumormill with the feature \"{feature}\" has it."
        );
    }
    match cell.scenario(question, registry) {
        Ok(_) => "No run was selected.".to_owned(),
        Err(problem) => format!("rumormill refuses the scenario ({problem})."),
    }
}
