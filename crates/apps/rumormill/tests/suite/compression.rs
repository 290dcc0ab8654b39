//! The dictionary and patches.

use std::fs;

use rumormill_results::metric;

use crate::{
    common::Warnings,
    measured::Measured,
    support::{assert_errors, measure},
};

/// The bytes that carry writes in the second of two runs, relative to the first.
fn ratio(sync: &str, options: &str) -> f64 {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = format!("run -n 20 -d 5s --sync {sync} --set phases.crash_round=false {options}");
    let runs = measure(dir.path(), &line);
    let [first, second] = &runs[..] else { panic!("two runs") };
    assert_eq!(first.number(metric::STATE), second.number(metric::STATE));
    assert_eq!([second.number(metric::DIVERGED), second.number(metric::LOST_KEYS)], [0.0, 0.0]);
    let deltas = metric::BANDWIDTH_FOR.of_type("delta");
    second.number(deltas) / first.number(deltas)
}

#[test]
fn a_dictionary_shrinks_single_records_on_every_backend() {
    assert!(ratio("delta-tree", "--on sim --set node.compression=zstd,dictionary") < 0.6);
    assert!(ratio("delta-tree", "--on sim --set node.compression=zstd,dictionary --values random") < 1.02);
    assert!((ratio("delta-tree", "--on sim,local --set node.compression=dictionary") - 1.0).abs() < 0.03);
}

#[test]
fn a_patch_costs_about_as_much_as_its_change() {
    let options = "--on sim --values random --value-size 2kB --set node.patches=false,true";
    assert!((0.05..0.08).contains(&ratio("delta-tree", &format!("{options} --change 5%"))));
    assert!((0.05..0.08).contains(&ratio("delta", &format!("{options} --change 5% --writers 1 --rate 100"))));
    assert_eq!(ratio("delta-tree", options), 1.0);
}

#[test]
fn a_sample_that_the_dictionary_memorizes_gets_a_warning() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let line = |line: u64| {
        String::from_iter((0..20).map(|word| format!("{:x}", rumormill_protocol::mix(20 * line + word))))
    };
    fs::write(dir.path().join("values"), Vec::from_iter((0..30).map(line)).join("\n")).expect("writable");

    let runs = measure(
        dir.path(),
        "run --on sim -n 10 -d 5s --values values --set node.compression=zstd,dictionary",
    );
    assert_eq!([0, 1].map(|run| runs[run].warns("small-training-set")), [false, true]);
}

#[test]
fn a_dictionary_needs_data_and_all_nodes() {
    let node = "node --id 1 --listen 127.0.0.1:0 --data-dir n --key-file key --new-cluster";
    assert_errors(
        "dictionary",
        &[
            ("run --nodes 3 --set node.compression=dictionary", "--state-size"),
            ("run --set group=[{nodes=1,node.compression='dictionary'}]", "group.node.compression"),
            (&format!("{node} --set node.compression=dictionary"), "--dictionary"),
            (&format!("{node} --dictionary /dev/zero"), "zstd --train"),
        ],
    );
}
