//! The scenarios in `examples/papers`, which repeat published experiments.

use std::path::Path;

use rumormill_results::{Status, Summary, metric};

use crate::{
    measured::Measured,
    support::{normalized_stdout, raw_command, summary},
};

pub(crate) fn run(arguments: &str) -> Summary {
    let papers = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples/papers");
    let out = tempfile::tempdir().expect("a temporary directory");
    normalized_stdout(raw_command(&papers, &format!("run {arguments} --quiet --out")).arg(out.path()), 0);
    summary(out.path())
}

#[test]
#[ignore = "slow: simulates five experiments with several seeds each"]
fn the_published_figures_hold() {
    for name in ["rapid-crash", "scuttlebutt-rounds", "swim-load"] {
        assert_eq!(run(&format!("{name}.toml")).status, Status::Pass, "{name}");
    }
}

/// The paper reports 1.5% over 360 configurations. We run few of them, so we accept twice as much.
#[test]
#[ignore = "slow: simulates 128 nodes in 16 configurations"]
fn lifeguard_cuts_false_positives_to_a_few_percent_of_swims() {
    let summary = run("lifeguard-table.toml --repetitions 1 --set fault.every=16388ms,16448ms");
    let [swim, lifeguard] = ["off", "all"].map(|setting| {
        let rows = summary.rows.iter();
        rows.filter(|row| row.point.value("node.lifeguard") == setting)
            .map(|row| row.number(metric::FALSE_POSITIVES_HEALTHY))
            .sum::<f64>()
    });

    assert!(lifeguard / swim <= 0.03, "{lifeguard} with Lifeguard, {swim} without");
}
