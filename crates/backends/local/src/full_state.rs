//! Estimates the shortest full-state or digest interval that this machine can sustain.

use std::time::Duration;

use humantime::format_duration;
use rumormill_metrics::IntervalAdjustment;
use rumormill_protocol::{Footprint, StateExchange, units};
use rumormill_scenario::{Clock, Scenario};

use crate::{PacketCost, estimate};

/// Full-state throughput of one reference core at [`BUSY_FRACTION`] utilization.
const BYTES_PER_SECOND_PER_CORE: f64 = 25e6;
const BUSY_FRACTION: f64 = 0.6;

/// At least this fraction of the cores is assumed to be available for full-state sync.
const LEFT_FRACTION_MIN: f64 = 0.05;

/// Returns a longer interval if `cores` can't sustain the requested one. The stepped clock sustains any
/// interval.
pub(crate) fn interval_adjustment(
    scenario: &Scenario,
    footprint: &Footprint,
    cores: f64,
    cost: PacketCost,
) -> Option<IntervalAdjustment> {
    if scenario.run.clock != Clock::Real {
        return None;
    }

    let exchange = footprint.state_exchange.as_ref()?;
    let requested_bytes_per_second = bytes_per_second(exchange);
    let capacity_bytes_per_second = sustainable_bytes_per_second(scenario, footprint, cores, cost);
    if requested_bytes_per_second <= capacity_bytes_per_second {
        return None;
    }

    let used = Duration::from_secs((exchange.bytes_per_interval / capacity_bytes_per_second).ceil() as u64);
    Some(IntervalAdjustment {
        requested_interval_us: microseconds(exchange.interval),
        used_interval_us: microseconds(used),
        requested_bytes_per_second,
        capacity_bytes_per_second,
    })
}

/// Bytes per second of full states or digests, summed over all nodes.
pub(crate) fn bytes_per_second(exchange: &StateExchange) -> f64 {
    exchange.bytes_per_interval / exchange.interval.as_secs_f64()
}

/// Cores used by full states or digests.
pub(crate) fn cores(footprint: &Footprint, cost: PacketCost) -> f64 {
    footprint.state_exchange.as_ref().map_or(0.0, bytes_per_second) / BYTES_PER_SECOND_PER_CORE
        * BUSY_FRACTION
        * cost.slowdown()
}

/// Full-state throughput that `cores` can sustain on top of the nodes' other work.
pub(crate) fn sustainable_bytes_per_second(
    scenario: &Scenario,
    footprint: &Footprint,
    cores: f64,
    cost: PacketCost,
) -> f64 {
    let left = cores - estimate::cores(scenario, footprint, cost).unwrap_or(0.0) / BUSY_FRACTION;
    left.max(LEFT_FRACTION_MIN * cores) * BYTES_PER_SECOND_PER_CORE / cost.slowdown()
}

/// Builds the error for an unsustainable interval.
pub(crate) fn rejection(exchange: &StateExchange, interval_adjustment: &IntervalAdjustment) -> String {
    let StateExchange { calculation, interval, interval_key, .. } = exchange;
    format!(
        "{calculation}, every {}; that is about {} across the cluster, but this machine can handle \
         only about {}\n\
         hint: use `--set {interval_key}={}`, less state or `--on sim`, or pass `--force` to run \
         anyway",
        format_duration(*interval),
        units::bytes_per_second(interval_adjustment.requested_bytes_per_second),
        units::bytes_per_second(interval_adjustment.capacity_bytes_per_second),
        format_duration(sustainable_interval(interval_adjustment)),
    )
}

/// The interval that this machine can keep up with.
pub(crate) const fn sustainable_interval(interval_adjustment: &IntervalAdjustment) -> Duration {
    Duration::from_micros(interval_adjustment.used_interval_us)
}

fn microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use rumormill_node::{NodeSettings, SyncStrategy};

    use super::*;
    use crate::testing::{SLOW_MACHINE, builder, footprint};

    fn adjustment(scenario: &Scenario, cores: u32) -> Option<IntervalAdjustment> {
        interval_adjustment(scenario, &footprint(scenario), cores.into(), SLOW_MACHINE)
    }

    fn exchange(scenario: &Scenario) -> StateExchange {
        footprint(scenario).state_exchange.expect("full state or digests")
    }

    fn with(mut scenario: Scenario, change: impl Fn(&mut NodeSettings)) -> Scenario {
        let mut node = scenario.node.read();
        change(&mut node);
        scenario.node.write(&node);
        scenario
    }

    fn full(nodes: usize, interval: &str) -> Scenario {
        let mut builder = builder("compare");
        for setting in ["node.sync=full", "fault.nodes=1", &format!("node.sync_interval={interval}")] {
            builder.set(setting).expect("a valid setting");
        }
        builder.set(&format!("cluster.nodes={nodes}")).expect("a valid size");
        builder.set("phases.measure=30s").expect("a valid duration");
        builder.finish().expect("a valid scenario")
    }

    #[test]
    fn two_cores_can_send_full_state_for_142_nodes_every_second() {
        // 8 keys of 128 + 24 bytes make 1,216 bytes per node. 2 · 142² · 1,216 = 49.0 MB and 2 · 143² · 1,216
        // = 49.7 MB. Two cores can process 50 MB/s, minus 0.6 MB/s for the other work of 143 nodes (93 µs per
        // second each).
        assert_eq!(adjustment(&full(142, "1s"), 2), None);

        let interval_adjustment = adjustment(&full(143, "1s"), 2).expect("interval should be unsustainable");
        assert_eq!(
            (interval_adjustment.requested_interval_us, interval_adjustment.used_interval_us),
            (1_000_000, 2_000_000)
        );
        assert_eq!(interval_adjustment.requested_bytes_per_second, 2.0 * 143.0 * 143.0 * 1_216.0);
        assert!(
            (49.3e6..49.5e6).contains(&interval_adjustment.capacity_bytes_per_second),
            "{interval_adjustment:?}"
        );
    }

    #[test]
    fn ten_thousand_nodes_need_a_longer_digest_interval() {
        let digests = |nodes| {
            with(full(nodes, "1s"), |node| node.sync = SyncStrategy::named("digest").expect("a strategy"))
        };
        assert_eq!(adjustment(&digests(1_000), 2), None);

        let interval_adjustment = adjustment(&digests(10_000), 2).expect("interval should be unsustainable");
        // 10,000 × 45 kB. 0.45 cores are available for it.
        assert_eq!(interval_adjustment.requested_bytes_per_second, 450e6);
        assert_eq!(sustainable_interval(&interval_adjustment), Duration::from_secs(42));

        let error = rejection(&exchange(&digests(10_000)), &interval_adjustment);
        for part in ["2 × 10000 × 2", "5000", "node.sync_interval=42s"] {
            assert!(error.contains(part), "missing {part}: {error}");
        }
    }

    #[test]
    fn the_interval_is_rounded_up_to_a_whole_second() {
        for (nodes, seconds) in [(300, 5), (1_000, 53), (10_000, 22_166)] {
            let interval_adjustment =
                adjustment(&full(nodes, "250ms"), 2).expect("interval should be unsustainable");
            assert_eq!(sustainable_interval(&interval_adjustment), Duration::from_secs(seconds));
            let scenario = with(full(nodes, "1s"), |node| {
                node.sync_interval = sustainable_interval(&interval_adjustment);
            });
            assert_eq!(adjustment(&scenario, 2), None);
        }
    }

    #[test]
    fn deltas_are_not_estimated() {
        let scenario = with(full(10_000, "1s"), |node| node.sync = SyncStrategy::DEFAULT);
        assert_eq!(adjustment(&scenario, 1), None);
    }

    #[test]
    fn the_interval_error_shows_the_estimate_and_alternatives() {
        let scenario = full(1_000, "1s");
        let error = rejection(
            &exchange(&scenario),
            &adjustment(&scenario, 2).expect("interval should be unsustainable"),
        );
        for part in
            ["1000 × 1216 bytes", "every 1s", "2.43 GB/s", "46.1 MB/s", "node.sync_interval=53s", "--force"]
        {
            assert!(error.contains(part), "missing {part}: {error}");
        }
    }
}
