//! Two versions under the same faults.

use rumormill_harness::Registry;
use rumormill_hunt::{VersionTrial, regressions, trials, unexplained};
use rumormill_metrics::VariantResult;

/// One fault with 10 runs of each version, of which these numbers have a false death.
fn tried(old_hits: usize, new_hits: usize) -> [VersionTrial; 1] {
    let mut conditions = Registry::new([rumormill_models::all()]).builder();
    conditions.set("on=sim").expect("a setting");
    let runs = |hits| {
        let mut runs = vec![VariantResult::default(); 10];
        for run in &mut runs[..hits] {
            run.detection.false_deaths_of_healthy_at_healthy = 1;
        }
        runs
    };
    let trial = trials(&conditions).expect("faults").swap_remove(0);
    [VersionTrial { trial, old: runs(old_hits), new: runs(new_hits) }]
}

#[test]
fn one_broken_run_is_no_regression_and_no_acquittal() {
    assert_eq!(regressions(&tried(0, 10)).len(), 1);
    let rare = tried(0, 1);
    assert!(regressions(&rare).is_empty());
    let description = unexplained(&rare).expect("a broken run").find.description;
    assert!(description.ends_with("1 of 10 runs, and 0 of 10 before."), "{description}");
    assert!(unexplained(&tried(1, 2)).is_none(), "the old version has the same trouble");
}
