//! Simulated networks with rate limits on the command line.

use rumormill_results::{Run, metric};

use crate::{
    measured::Measured,
    support::{bandwidth_by_type, messages, run},
};

/// A cluster that writes more than its links can carry. `limit` is a setting of `[network]`.
fn overloaded(limit: &str, protocol: &str, options: &[&str]) -> Run {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let write_bytes = if protocol == "memberlist" { 400 } else { 10_000 };
    let scenario = format!(
        r#"
name = "overloaded"
protocol = "{protocol}"
[cluster]
nodes = 8
[network]
{limit}
[workload]
writes_per_second = 30.0
write_bytes = {write_bytes}
[phases]
warm_up = "2s"
measure = "5s"
cool_down = "5s"
"#
    );
    run(dir.path(), &scenario, options)
}

/// Returns the mean wire bytes per node per second, after checking that the per-category parts are
/// non-negative and add up.
fn wire(variant: &Run) -> f64 {
    let categories = bandwidth_by_type(variant);
    let parts: Vec<f64> = categories.iter().map(|(_, rate)| *rate).collect();
    let wire = variant.number(metric::BANDWIDTH);
    assert!(parts.iter().all(|part| *part >= 0.0), "{categories:?}");
    assert!((parts.iter().sum::<f64>() - wire).abs() < 1e-6 * wire, "{categories:?}");
    wire
}

/// 100 kbit/s is 12.5 kB/s. Packets are counted when they leave, so queued ones add nothing.
#[test]
fn packets_that_wait_for_the_uplink_count_when_they_leave() {
    for (protocol, options) in [
        ("rumormill", ["--fidelity", "quic"]),
        ("rumormill", ["--fidelity", "message"]),
        ("cassandra", ["--threads", "1"]),
        ("memberlist", ["--threads", "1"]),
    ] {
        let variant = overloaded(r#"rate = "100kbit""#, protocol, &options);
        let wire = wire(&variant);
        assert!(wire > 3_000.0, "{protocol} {options:?}: {wire}");
        assert!(wire <= 12_500.0, "{protocol} {options:?}: {wire}");
    }
}

/// The downlink queue holds 256 KiB, so it overflows and the result has a warning.
#[test]
fn a_full_downlink_loses_packets_and_is_reported() {
    // Our own node slows down before a queue overflows.
    for (protocol, options) in [
        ("all-to-all", ["--fidelity", "quic"]),
        ("all-to-all", ["--fidelity", "message"]),
        ("cassandra", ["--threads", "1"]),
    ] {
        let variant = overloaded(r#"downlink_rate = "1mbit""#, protocol, &options);
        assert!(wire(&variant) > 50_000.0);
        assert!(variant.details.transport.downlink_drops > 0, "{protocol} {options:?}");
        let warning = messages(&variant, "link-full");
        assert!(warning.contains("network.downlink_rate"), "{protocol} {options:?}: {:?}", variant.verdict);
    }
}
