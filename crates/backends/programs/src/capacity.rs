//! Checks that there are enough file descriptors for a cluster of programs.
//!
//! A program is an unmodified third-party executable, such as Serf, that runs as a node.

use rumormill_coordinator::{Resources, SPARE_DESCRIPTORS, describe_size};
use rumormill_protocol::Error;
use rumormill_results::units;
use rumormill_scenario::Case;

use crate::DESCRIPTORS_PER_NODE;

pub(crate) const fn descriptors(case: &Case) -> u64 {
    case.total_nodes() as u64 * DESCRIPTORS_PER_NODE + SPARE_DESCRIPTORS
}

const fn nodes_by_descriptors(limit: u64) -> u64 {
    limit.saturating_sub(SPARE_DESCRIPTORS) / DESCRIPTORS_PER_NODE
}

/// Rejects a run that would exceed the file descriptor limit.
pub(crate) fn check(case: &Case, available: &Resources) -> Result<(), Error> {
    let nodes = case.total_nodes() as u64;
    let Some(limit) = available.descriptors.filter(|&limit| nodes_by_descriptors(limit) < nodes) else {
        return Ok(());
    };

    let needed = descriptors(case);
    Err(Error::input(format!(
        "{}, which needs {} file descriptors ({DESCRIPTORS_PER_NODE} per program plus \
         {SPARE_DESCRIPTORS}), but the limit is {}, so at most {} programs fit",
        describe_size(case),
        units::count(needed),
        units::count(limit),
        units::count(nodes_by_descriptors(limit))
    ))
    .hint(format!("raise this shell's limit with `sudo prlimit --pid $$ --nofile={needed}:{needed}`")))
}

#[cfg(test)]
mod tests {
    use rumormill_protocol::ErrorKind;

    use super::*;
    use crate::testing::builder;

    fn machine() -> Resources {
        Resources {
            descriptors: Some(20_000),
            memory_available_bytes: Some(20_000_000_000),
            cores: 2.0,
            ..Resources::default()
        }
    }

    #[test]
    fn the_capacity_error_suggests_a_node_count_that_fits() {
        let rejection = |nodes: usize| {
            let mut builder = builder("idle");
            builder.set(&format!("cluster.nodes={nodes}")).expect("a valid size");
            let failure = check(&builder.finish().expect("a valid scenario"), &machine()).err()?;
            assert!(matches!(failure, Error { kind: ErrorKind::Input, .. }));
            Some(failure.to_string())
        };

        // (20,000 - 64) / 6
        assert_eq!(rejection(3_322), None);
        let error = rejection(20_000).expect("capacity should be exceeded");
        assert!(error.contains("20,000"), "{error}");
        assert!(error.contains("3,322"), "{error}");
        assert!(error.contains("--nofile=120064:120064"), "{error}");
    }
}
