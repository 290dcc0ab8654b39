//! Compares detection latency with its analytical prediction.

use std::time::Duration;

use crate::world::{World, with_peers};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Event, NodeId};

/// Returns the mean time from a crash to the first suspicion and its standard error, in seconds.
///
/// Crashes in the same cluster are correlated through its probe phases, so the error is computed from
/// per-cluster means.
fn first_suspicions(config: &Config, nodes: u32) -> (f64, f64) {
    const CLUSTERS: u32 = 10;
    let mut means = Vec::new();
    for cluster in 0..CLUSTERS {
        let mut world = World::warm_with_seed(u64::from(cluster), nodes, config);
        let mut times = Vec::new();
        world.run(Duration::from_secs(40));

        for victim in (0..nodes / 2).map(NodeId) {
            let crashed_at = world.now;
            world.crash(victim);
            world.run(Duration::from_millis(15_000 + 61));
            let suspicion = world
                .events
                .iter()
                .find(|(at, _, event)| *at >= crashed_at && *event == Event::Suspected(victim));
            times.push((suspicion.expect("the victim is suspected").0.since(crashed_at)).as_secs_f64());
        }
        means.push(times.iter().sum::<f64>() / times.len() as f64);
    }

    let count = f64::from(CLUSTERS);
    let mean = means.iter().sum::<f64>() / count;
    let variance = means.iter().map(|each| (each - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, (variance / count).sqrt())
}

/// Expected time to the first suspicion, in protocol periods.
///
/// Each of d probers cycles through d peers, one per period and with an independent phase. The first probe
/// after a crash is the minimum of d uniform times in [0, d), which averages d/(d + 1), and it fails one
/// period later.
fn predicted(probers: f64) -> f64 {
    probers / (probers + 1.0) + 1.0
}

/// Each link is probed once every d periods, as in the formula. However, nodes only probe every other period,
/// which adds up to one period on average.
#[test]
fn sticky_neighbors_detect_a_crash_as_the_formula_predicts() {
    for neighbors in [4, 8] {
        let config = Config { neighbors, ..Config::default() };
        let (mean, error) = first_suspicions(&config, 40);
        let expected = predicted(neighbors as f64);
        assert!((expected..expected + 1.0).contains(&mean), "{neighbors}: {mean} ± {error} vs. {expected}");
        assert!(error < 0.12, "{error}");
    }
}

#[test]
fn uniform_peers_detect_a_crash_as_the_formula_predicts() {
    let config = with_peers(Peers::Uniform);
    let (mean, error) = first_suspicions(&config, 40);
    // Between 39 and 20 members are left to probe.
    let expected = f64::midpoint(predicted(39.0), predicted(20.0));
    assert!((mean - expected).abs() < 4.0 * error, "{mean} ± {error} vs. {expected}");
}
