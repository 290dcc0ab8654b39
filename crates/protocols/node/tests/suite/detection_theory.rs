//! The time until a crash is noticed, compared with the closed form.

use std::time::Duration;

use crate::world::{World, with_peers};
use rumormill_node::{Config, Peers};
use rumormill_protocol::{Event, NodeId};

/// Mean and standard error of the time from a crash to the first suspicion, in seconds, over many crashes.
/// The crashes in one cluster share the phases of its nodes. So the error follows from the means of the clusters.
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
            times.push((suspicion.expect("it is suspected").0.since(crashed_at)).as_secs_f64());
        }
        means.push(times.iter().sum::<f64>() / times.len() as f64);
    }
    let count = f64::from(CLUSTERS);
    let mean = means.iter().sum::<f64>() / count;
    let variance = means.iter().map(|each| (each - mean).powi(2)).sum::<f64>() / (count - 1.0);
    (mean, (variance / count).sqrt())
}

/// Each of d probers visits d peers in turn, one per period and at an independent phase.
/// So the first probe after a crash comes d/(d + 1) periods after it on average:
/// that is the least of d uniform times in [0, d). The prober judges it one period after its start.
fn law(probers: f64) -> f64 {
    probers / (probers + 1.0) + 1.0
}

/// Each link has a probe once in d periods, as in the formula. But a node probes only in every second period,
/// so the link whose turn has come waits for up to one more period on average.
#[test]
fn sticky_partners_notice_a_crash_as_the_formula_predicts() {
    for neighbors in [4, 8] {
        let config = Config { neighbors, ..Config::default() };
        let (mean, error) = first_suspicions(&config, 40);
        let expected = law(neighbors as f64);
        assert!(
            (expected..expected + 1.0).contains(&mean),
            "{neighbors}: {mean} ± {error} against {expected}"
        );
        assert!(error < 0.12, "{error}");
    }
}

#[test]
fn uniform_peers_notice_a_crash_as_the_formula_predicts() {
    let config = with_peers(Peers::Uniform);
    let (mean, error) = first_suspicions(&config, 40);
    // Between 39 and 20 members are left to probe.
    let expected = f64::midpoint(law(39.0), law(20.0));
    assert!((mean - expected).abs() < 4.0 * error, "{mean} ± {error} against {expected}");
}
