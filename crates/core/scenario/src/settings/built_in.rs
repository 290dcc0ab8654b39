//! The presets, topologies and workloads that are compiled into the program.

pub(crate) mod presets;
pub(crate) mod topologies;
pub(crate) mod workloads;

/// The comment on the first line of a built-in file, which describes it.
pub fn description(file: &str) -> &str {
    file.lines().next().unwrap_or_default().trim_start_matches("# ")
}
