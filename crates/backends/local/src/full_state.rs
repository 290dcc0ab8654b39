//! Estimates whether this machine can keep up with full state or digests at the requested interval, and finds
//! an interval that it can.

use std::time::Duration;

use humantime::format_duration;
use rumormill_metrics::Reduction;
use rumormill_node::StateMode;
use rumormill_protocol::units;
use rumormill_scenario::Scenario;
use rumormill_session::own;

use super::needs;

/// Bytes of full state per second that one core can process at a load of [`BUSY_SHARE`]. docs/METHOD.md
/// lists it.
const BYTES_PER_SECOND_PER_CORE: f64 = 25e6;
const BUSY_SHARE: f64 = 0.6;

/// The smallest share of the cores that counts as available for full state, even if other work needs more.
const LEFT_SHARE_LEAST: f64 = 0.05;

/// Bytes of an entry in addition to its value: key, writer and version.
const ENTRY_OVERHEAD_BYTES: usize = 24;

/// Bytes of a version in a digest. The packets of one digest exchange cost as much CPU time as
/// `EXCHANGE_BYTES` of full state.
const VERSION_BYTES: f64 = 2.0;
const EXCHANGE_BYTES: f64 = 5_000.0;

/// The longer interval that this many cores can keep up with. `None` if the requested interval is possible.
pub(crate) fn reduction(scenario: &Scenario, cores: usize) -> Option<Reduction> {
    let asked_bytes_per_second = bytes_per_second(scenario)?;
    let fitting_bytes_per_second = carried_bytes_per_second(scenario, cores);
    let (bytes_per_interval, asked) = (bytes_per_interval(scenario), own(scenario).full_interval);
    if asked_bytes_per_second <= fitting_bytes_per_second {
        return None;
    }
    let used = Duration::from_secs((bytes_per_interval / fitting_bytes_per_second).ceil() as u64);
    Some(Reduction {
        asked_interval_us: microseconds(asked),
        used_interval_us: microseconds(used),
        asked_bytes_per_second,
        fitting_bytes_per_second,
    })
}

/// Bytes per second of full states or digests, summed over all nodes. `None` if the protocol sends deltas.
pub(crate) fn bytes_per_second(scenario: &Scenario) -> Option<f64> {
    let interval = own(scenario).full_interval.as_secs_f64();
    (own(scenario).state != StateMode::Delta).then(|| bytes_per_interval(scenario) / interval)
}

/// Bytes per second of full state that this many cores can process, in addition to the other work of the
/// nodes.
pub(crate) fn carried_bytes_per_second(scenario: &Scenario, cores: usize) -> f64 {
    let cores = cores as f64;
    let left = cores - needs::cores(scenario) / BUSY_SHARE;
    left.max(LEFT_SHARE_LEAST * cores) * BYTES_PER_SECOND_PER_CORE
}

/// The error message if a scenario needs too much, with the calculation and an interval that works.
pub(crate) fn refusal(scenario: &Scenario, reduction: &Reduction) -> String {
    let (cluster, asked) = (&scenario.cluster, format_duration(own(scenario).full_interval));
    let nodes = cluster.nodes;
    let what = if own(scenario).state == StateMode::Full {
        format!(
            "node.state is full, so each of {nodes} nodes pushes the state of all, {nodes} × {} keys of {} bytes plus \
             {ENTRY_OVERHEAD_BYTES}",
            cluster.keys_per_node, cluster.value_bytes,
        )
    } else {
        format!(
            "node.state is digest, so each of {nodes} nodes sends another node the versions of all, {nodes} × \
             {VERSION_BYTES} bytes plus {EXCHANGE_BYTES} for the packets"
        )
    };
    format!(
        "{what}, every {asked}: about {} in the whole cluster, but this machine can handle about {}: set \
         node.full_interval={}, reduce the nodes, keys or bytes, use --on sim, or try it with --force",
        units::bytes_per_second(reduction.asked_bytes_per_second),
        units::bytes_per_second(reduction.fitting_bytes_per_second),
        format_duration(used_interval(reduction)),
    )
}

/// The interval that this machine can keep up with.
pub(crate) const fn used_interval(reduction: &Reduction) -> Duration {
    Duration::from_micros(reduction.used_interval_us)
}

/// Bytes that all nodes send per interval. Each node sends the entries or versions of all nodes.
fn bytes_per_interval(scenario: &Scenario) -> f64 {
    let cluster = &scenario.cluster;
    if own(scenario).state == StateMode::Digest {
        let nodes = cluster.nodes as f64;
        return nodes * (EXCHANGE_BYTES + nodes * VERSION_BYTES);
    }
    let entry_bytes = cluster.value_bytes + ENTRY_OVERHEAD_BYTES;
    (cluster.nodes as f64).powi(2) * (cluster.keys_per_node * entry_bytes) as f64
}

fn microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use rumormill_node::NodeSettings;

    use super::*;
    use crate::testing::draft;

    fn with(mut scenario: Scenario, change: impl Fn(&mut NodeSettings)) -> Scenario {
        let mut node = own(&scenario);
        change(&mut node);
        scenario.node.write(&node);
        scenario
    }

    fn full(nodes: usize, interval: &str) -> Scenario {
        let mut draft = draft("compare");
        for setting in ["node.state=full", &format!("node.full_interval={interval}")] {
            draft.set(setting).expect("a valid setting");
        }
        draft.set(&format!("cluster.nodes={nodes}")).expect("a valid size");
        draft.set("phases.measure=30s").expect("a valid duration");
        draft.finish().expect("a valid scenario")
    }

    #[test]
    fn two_cores_can_send_full_state_for_201_nodes_every_second() {
        // 8 keys of 128 + 24 bytes make 1,216 bytes per node. 201² · 1,216 = 49.1 MB and 202² · 1,216 = 49.6
        // MB. Two cores can process 50 MB/s, minus 0.8 MB/s for the other work of 202 nodes (93 µs per second
        // each).
        assert_eq!(reduction(&full(201, "1s"), 2), None);
        let reduction = reduction(&full(202, "1s"), 2).expect("too much");
        assert_eq!((reduction.asked_interval_us, reduction.used_interval_us), (1_000_000, 2_000_000));
        assert_eq!(reduction.asked_bytes_per_second, 202.0 * 202.0 * 1_216.0);
        assert!((49.1e6..49.3e6).contains(&reduction.fitting_bytes_per_second), "{reduction:?}");
    }

    #[test]
    fn ten_thousand_nodes_need_a_longer_digest_interval() {
        let digests = |nodes| with(full(nodes, "1s"), |node| node.state = StateMode::Digest);
        assert_eq!(reduction(&digests(1_000), 2), None);
        let reduction = reduction(&digests(10_000), 2).expect("too much");
        // 10,000 × 25 kB. 0.45 cores are available for it.
        assert_eq!(reduction.asked_bytes_per_second, 250e6);
        assert_eq!(used_interval(&reduction), Duration::from_secs(23));
        let sentence = refusal(&digests(10_000), &reduction);
        assert!(sentence.contains("the versions of all, 10000 × 2 bytes plus 5000 for"), "{sentence}");
    }

    #[test]
    fn the_interval_is_rounded_up_to_a_whole_second() {
        for (nodes, seconds) in [(300, 3), (1_000, 27), (10_000, 11_083)] {
            let reduction = reduction(&full(nodes, "250ms"), 2).expect("too much");
            assert_eq!(used_interval(&reduction), Duration::from_secs(seconds));
            let scenario = with(full(nodes, "1s"), |node| node.full_interval = used_interval(&reduction));
            assert_eq!(super::reduction(&scenario, 2), None);
        }
    }

    #[test]
    fn deltas_are_not_estimated() {
        let scenario = with(full(10_000, "1s"), |node| node.state = StateMode::Delta);
        assert_eq!(reduction(&scenario, 1), None);
    }

    #[test]
    fn a_refusal_shows_the_calculation_and_alternatives() {
        let scenario = full(1_000, "1s");
        let sentence = refusal(&scenario, &reduction(&scenario, 2).expect("too much"));
        for part in [
            "1000 × 8 keys of 128 bytes",
            "every 1s",
            "1.22 GB/s",
            "46.1 MB/s",
            "node.full_interval=27s",
            "--force",
        ] {
            assert!(sentence.contains(part), "{sentence} lacks {part}");
        }
    }
}
