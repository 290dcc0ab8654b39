//! A new node becomes known, whichever packets of its join are lost.

use std::time::Duration;

use rumormill_coordinator::{Action, Cluster, Impairment};
use rumormill_protocol::{Command, NodeId, Status};

use crate::support::{Fidelity, Plan, act, run_for, with_sync};

const NODES: usize = 5;
const SEED: usize = 0;
const NEWCOMER: usize = NODES - 1;
const LATENCY_SECONDS: f64 = 0.01;

#[test]
fn a_join_survives_an_outage_that_starts_at_any_point() {
    for fidelity in [Fidelity::Message, Fidelity::Quic] {
        // A join takes fewer trips than this, and the two nodes take turns.
        for trips in 1..8 {
            let sender = if trips % 2 == 0 { NEWCOMER } else { SEED };
            let mut cluster = cluster_without_newcomer(fidelity);
            let cluster = cluster.as_mut();

            let impairment = Impairment { loss: 1.0, ..Impairment::default() };
            join(cluster, NEWCOMER);
            run_for(cluster, (f64::from(trips) - 0.5) * LATENCY_SECONDS);
            act(cluster, sender, Action::Impair { fault: 0, impairment });
            // The outage outlasts the handshake timeout, so retransmissions don't help.
            run_for(cluster, 4.0);
            if trips <= 2 {
                assert_eq!(statuses(cluster)[SEED], Status::Unknown, "the handshake should be incomplete");
            }
            act(cluster, sender, Action::Heal { fault: 0 });

            // This is too soon for an idle timeout or a periodic comparison of the member tables.
            run_for(cluster, 12.0);
            assert_eq!(statuses(cluster), [Status::Alive; NODES], "{fidelity:?}, after {trips} trips");
        }
    }
}

/// The nodes use `rumor`, which has no neighbors that would compare their member tables with the new node's.
fn cluster_without_newcomer(fidelity: Fidelity) -> Box<dyn Cluster> {
    let mut plan = Plan { node: with_sync("rumor"), ..Plan::new(NODES, fidelity) };
    plan.network.latency = Duration::from_secs_f64(LATENCY_SECONDS);

    let mut cluster = plan.make();
    for node in 0..NEWCOMER {
        join(cluster.as_mut(), node);
    }
    run_for(cluster.as_mut(), 5.0);
    cluster
}

/// The status of the new node at each node.
fn statuses(cluster: &mut dyn Cluster) -> Vec<Status> {
    let views = cluster.inspect(&[NodeId(NEWCOMER as u32)], &[]).expect("a simulation cannot fail");
    views.iter().map(|view| view.statuses[0]).collect()
}

fn join(cluster: &mut dyn Cluster, node: usize) {
    let seeds = vec![cluster.contacts()[SEED]];
    act(cluster, node, Action::Command(Command::Join { seeds }));
}
