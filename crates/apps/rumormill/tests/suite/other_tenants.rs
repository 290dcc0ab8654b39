//! What else happens on the machine doesn't make a run invalid.

use crate::{
    process::clean_command,
    support::{binary, report_skipped, result},
};

/// Covers `/proc/vmstat` and `/proc/pressure/memory` with the counters of a machine on which another process
/// thrashes.
const THRASHING: &str = r#"
    touch vmstat memory && mount --bind vmstat /proc/vmstat && mount --bind memory /proc/pressure/memory || exit 69
    for count in $(seq 1000 1999); do
        echo "pswpin ${count}000" 1<>vmstat
        printf '%s avg10=0.00 avg60=0.00 avg300=0.00 total=%s00000\n' some $count full $count 1<>memory
        sleep 0.1
    done &
    sleep 0.2
    "$0" run --clock real --nodes 4 --duration 3s --set phases.crash_round=false --quiet --out out
    kill $!
"#;

#[test]
#[ignore = "requires unshare; run by .ci/run"]
fn another_process_may_swap() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let arguments = ["--user", "--map-root-user", "--mount", "sh", "-c", THRASHING, binary()];
    let ended = clean_command("unshare").current_dir(dir.path()).args(arguments).output();
    if !ended.is_ok_and(|output| output.status.success()) {
        return report_skipped("nothing can be mounted here");
    }

    let run = result(&dir.path().join("out"));
    let usage = run.details.usage;
    assert!(usage.swapped_in_pages > Some(0) && usage.memory_stalled_fraction > Some(0.0), "{usage:?}");
    assert!(!run.verdict.has("low-memory"), "{usage:?}");
}
