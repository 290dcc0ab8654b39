//! Measures the coordinator's throughput and memory at full scale, which takes too long for criterion.
//!
//! Arguments override the scenario: `cargo bench --bench coordinator -- phases.measure=10m`.

use std::{env, time::Instant};

use rumormill_benches::{Replay, scenario};
use rumormill_coordinator::UsageMeter;

/// The same allocator as in the real coordinator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const AGENTS: usize = 50;

fn main() {
    let overrides: Vec<_> = env::args().skip(1).filter(|argument| argument != "--bench").collect();
    let mut settings = vec!["cluster.nodes=10000", "workload.writes_per_second=1000", "phases.measure=1m"];
    settings.extend(overrides.iter().map(String::as_str));

    // The peak memory only grows, so the cheaper strategy goes first.
    for (strategy, spread) in [("delta-tree", Replay::TREE_SPREAD), ("delta", Replay::ROUNDS_SPREAD)] {
        let replay = Replay::new(scenario("writes", &settings), AGENTS, spread);

        let meter = UsageMeter::start();
        let begun = Instant::now();
        let deliveries = replay.run();

        println!("{strategy}");
        println!(
            "  throughput       {:.2} M deliveries/s",
            deliveries as f64 / begun.elapsed().as_secs_f64() / 1e6
        );
        if let Some(bytes) = meter.stop().peak_rss_bytes {
            println!("  peak memory      {} MB", bytes / 1_000_000);
        }
        println!("  control traffic  {:.0} kB/s per agent", replay.bytes_per_second() / AGENTS as f64 / 1e3);
    }
}
