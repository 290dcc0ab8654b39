//! iroh-gossip, which is only in builds with the `iroh` feature. `.ci/run iroh` runs these tests.

use rumormill_results::{Status, metric};

use crate::{
    measured::{Measured, Simulated},
    papers,
    support::measure,
};

#[test]
fn every_write_reaches_every_node_and_a_seed_repeats() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = "run --on sim --protocol iroh --nodes 20 --rate 1 --values random --value-size 1kB";
    let first = measure(dir.path(), arguments).remove(0);

    assert!(first.count(metric::WRITES) > 0);
    assert_eq!(first.count(metric::UNDELIVERED), 0);

    // Each write carries 1 kB to the 19 other nodes.
    assert!(first.number(metric::BANDWIDTH) > 1_000.0 * 19.0 / 20.0, "{:?}", first.metrics);
    assert_eq!(measure(dir.path(), arguments)[0].event_hash(), first.event_hash());
}

#[test]
#[ignore = "slow: simulates 2,000 nodes"]
fn the_published_figures_of_hyparview_and_plumtree_hold() {
    for name in ["hyparview-crash", "plumtree-messages"] {
        assert_eq!(papers::run(&format!("{name}.toml")).status, Status::Pass, "{name}");
    }
}
