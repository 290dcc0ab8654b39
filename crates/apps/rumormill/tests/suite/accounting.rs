//! Lost writes and long restarts are counted.

use rumormill::{Statistic, metric};
use tempfile::TempDir;

use crate::support::{command, normalized_stdout, page_and_run, with_trace};

/// A node writes 50 keys and crashes 20 ms later. The others write 50 times in all.
fn doomed() -> TempDir {
    let others = |from: u32| {
        String::from_iter((from..from + 25).map(|n| format!("{}ms,n{},,k,,64;", 200 * n, 1 + n % 5)))
    };
    let burst = String::from_iter((0..50).map(|key| format!("4900ms,n0,,k{key},,64;")));
    with_trace(&format!(",n0,,k,,64;{}{burst}4920ms,n0,crash;{}", others(0), others(25)))
}

#[test]
fn writes_that_die_with_their_writer_are_lost_and_lower_reliability() {
    let dir = doomed();
    for backend in ["sim", "local"] {
        let (page, run) = page_and_run(dir.path(), &format!("run --trace trace --on {backend}"), 0);
        assert_eq!(run.metrics.exact(metric::LOST_WRITES), Some(50.0));
        assert_eq!(run.metrics.exact(metric::RELIABILITY), Some(0.5));
        assert_eq!(run.samples(metric::CONVERGENCE).total(), 50);
        assert!(page.contains("50 writes were lost with the nodes that held them"), "{page}");
        assert!(!page.contains("no lost writes"), "{page}");

        let (page, run) =
            page_and_run(dir.path(), &format!("run --trace trace --on {backend} --sync delta-tree"), 0);
        assert_eq!(run.metrics.exact(metric::LOST_WRITES), Some(0.0));
        assert!(page.contains("no lost writes"), "{page}");
    }
}

#[test]
fn writes_that_nobody_followed_are_not_vouched_for() {
    let line = "run --trace trace --on sim --set workload.measured_nodes=healthy --threshold lost-writes<=0";
    let (page, _) = page_and_run(doomed().path(), line, 1);
    assert!(
        page.contains("all writes of healthy nodes delivered") && !page.contains("no lost writes"),
        "{page}"
    );
}

#[test]
fn lost_writes_fail_only_their_own_thresholds() {
    let dir = doomed();
    for (threshold, code) in
        [("lost-writes<=0", 1), ("reliability>=99%", 1), ("undelivered<=0", 0), ("convergence-max<1m", 0)]
    {
        page_and_run(dir.path(), &format!("run --trace trace --on sim --threshold {threshold}"), code);
    }
}

#[test]
fn hunt_finds_lost_writes_only_on_request() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let hunt = "hunt -n 4 --rate 20 --faults crash";
    normalized_stdout(&mut command(dir.path(), hunt), 0);
    let text = normalized_stdout(&mut command(dir.path(), &format!("{hunt} --threshold lost-writes<=0")), 1);
    assert!(text.contains("lost-writes"), "{text}");
}

/// Runs eight nodes with a burst of writes from 15 s to 25 s. At the higher rate, the recorder evicts most of them.
fn with_outages(rate: u32, faults: &str) -> [f64; 2] {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let stages = [(15, 0), (10, rate), (40, 0)]
        .map(|(seconds, rate)| format!("{{duration='{seconds}s',writes_per_second={rate}}}"));
    let line = format!(
        "run --on sim -n 8 --set phases.cool_down=5s --set node.expire_after=1day --set stage=[{}] --set fault=[{faults}]",
        stages.join(",")
    );
    let (_, run) = page_and_run(dir.path(), &line, 0);
    [metric::LOST_WRITES, metric::UNDELIVERED].map(|count| run.metrics.or_zero(count) / f64::from(10 * rate))
}

#[test]
fn a_graceful_leave_excuses_only_the_writes_that_may_have_expired() {
    let everyone_leaves =
        "{at='40s',kind='leave',nodes='1-7',for='2s'},{at='42001ms',kind='leave',nodes=[0],for='2s'}";
    let one_stays_empty = "{at='1s',kind='leave',nodes='0-6',over='7s',for='1s'},\
        {at='40s',kind='restart',nodes=[7],for='2s'},{at='41s',kind='partition',nodes=[7],for='1h'}";
    for rate in [10, 300] {
        assert_eq!(with_outages(rate, everyone_leaves), [1.0, 0.0], "{rate}");
        assert_eq!(with_outages(rate, one_stays_empty), [0.0, 1.0], "{rate}");
    }
}

/// The write reaches only a node that goes down with its writer, and its key is written again 40 s later.
#[test]
fn a_later_write_gives_a_lost_one_no_latency() {
    let dir = with_trace("0,a,,k,v;0,b,,k,v;8,a,,k,w;9,a,crash;9,b,crash;20,a,join;20,b,join;48,a,,k,x");
    let fault = "fault=[{at='7s',kind='partition',nodes=[0,1],for='2s'}]";
    let (_, run) = page_and_run(
        dir.path(),
        &format!("run --trace trace --on sim -n 4 --interval 100ms --set {fault}"),
        0,
    );

    assert_eq!(run.metrics.exact(metric::LOST_WRITES), Some(1.0));
    assert_eq!(run.samples(metric::CONVERGENCE).total(), 3);
    assert!(run.metrics.exact(metric::CONVERGENCE.at(Statistic::Max)).is_some_and(|seconds| seconds < 7.0));
}

#[test]
fn a_long_restart_is_detected_like_a_crash() {
    let crashes = "5,a,crash;20,b,crash;20,c,crash;20,d,crash";
    let [crashed, repaired] = ["", ";60,b,join;60,c,join;60,d,join"].map(|repairs| {
        let dir = with_trace(&format!("{crashes}{repairs}"));
        let (page, run) = page_and_run(dir.path(), "run --trace trace --on sim -n 12 --rate 0", 0);
        assert!(page.contains(": 4 crashes"), "{page}");
        run.metrics.exact(metric::DETECTION.at(Statistic::Max)).expect("every crash was detected")
    });
    assert!((repaired / crashed - 1.0).abs() < 0.1, "{repaired} vs. {crashed}");
}

#[test]
fn only_restarts_of_30_seconds_count() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (kind, length, crashes) in [
        ("restart", 30, 2.0),
        ("restart", 29, 0.0),
        ("pause", 40, 0.0),
        ("partition", 40, 0.0),
        ("leave", 40, 0.0),
    ] {
        let fault = format!("fault=[{{at='1s',kind='{kind}',nodes=2,for='{length}s'}}]");
        let (page, run) = page_and_run(dir.path(), &format!("run --on sim -n 8 --rate 0 --set {fault}"), 0);
        assert_eq!(run.metrics.exact(metric::FAILURES), Some(crashes), "{fault}");
        assert_eq!(page.contains("2 restarts were too short to time"), length == 29, "{page}");
    }
}

const SLOW_DETECTOR: &str = "--set node.suspicion_mult=20 --set node.protocol_period=2s";
const RESTART: &str = "run --on sim -n 8 --rate 0 --set fault=[{at='1s',kind='restart',nodes=2,for='30s'}]";

#[test]
fn an_unnoticed_restart_is_a_lower_bound_even_after_a_crash_round() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (options, detected) in [("", 0), ("--set phases.crash_round=true --set phases.cool_down=10m", 1)] {
        let line = format!("{RESTART} {SLOW_DETECTOR} {options} --threshold detection-max<1h");
        let (_, run) = page_and_run(dir.path(), &line, 1);

        let samples = run.samples(metric::DETECTION);
        assert_eq!([samples.observed, samples.missing], [detected, 2]);
        assert_eq!(run.details.outages.total(), detected + 2);
        assert_eq!(run.metrics.exact(metric::UNDETECTED), Some(0.0));
        assert_eq!(run.metrics.exact(metric::UNNOTICED_RESTARTS), Some(2.0));
    }
}

#[test]
fn a_detector_that_stops_noticing_restarts_has_regressed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let stdout = |line: &str, code| normalized_stdout(&mut command(dir.path(), line), code);
    stdout(&format!("{RESTART} --runs 3 -q -o old"), 0);
    stdout(&format!("{RESTART} {SLOW_DETECTOR} --runs 3 -q -o new"), 0);
    stdout("diff old new --only unnoticed-restarts", 1);
}
