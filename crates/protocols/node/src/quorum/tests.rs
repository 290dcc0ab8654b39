//! Tests leader election in isolation, on five nodes with a lossy network.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{Contact, Event, NodeId, Output, StartParams, Time, WarmBoot, seeded_rng};

use super::Quorum;
use crate::{
    context::{Config, Context, ElectionMode, NodeLifecycle, Peers},
    store::WarmBootState,
    wire::Body,
};

const NODES: u32 = 5;
const LEASE: Duration = Duration::from_secs(4);
const DELAY: Duration = Duration::from_millis(10);

#[test]
fn at_most_one_leader_under_message_loss() {
    for seed in 0..20 {
        let address = ([127, 0, 0, 1], 1).into();
        let contacts = (0..NODES).map(|number| Contact { id: NodeId(number), address }).collect();
        let boot = Arc::new(WarmBootState::new(&Arc::new(WarmBoot::new(contacts, Vec::new()))));
        let election = ElectionMode::Majority { lease: LEASE };
        let config = Arc::new(Config { election, peers: Peers::Uniform, ..Config::default() });
        let mut nodes: Vec<(Context, Quorum)> = (0..NODES)
            .map(|number| {
                let start = StartParams::new(NodeId(number), address, 0, seed * 100 + u64::from(number));
                let mut cx = Context::new(&config, &start, Time::ZERO);
                cx.members.load(Arc::clone(&boot));
                cx.lifecycle = NodeLifecycle::Running;
                let mut quorum = Quorum::new(config.election);
                quorum.begin(&mut cx);
                (cx, quorum)
            })
            .collect();

        let mut random = seeded_rng(seed);
        let mut in_flight = VecDeque::new();
        let mut leads = [false; NODES as usize];
        let mut elections_won = 0;
        for step in 0..6_000u32 {
            let now = Time::ZERO + DELAY * step;
            // Heavy loss for the first half of the run, then moderate loss.
            let loss = if step < 3_000 { 0.6 } else { 0.1 };

            for (from, to, election) in std::mem::take(&mut in_flight) {
                let (cx, quorum): &mut (Context, Quorum) = &mut nodes[NodeId::index(to)];
                cx.now = now;
                quorum.handle_election(cx, from, election);
            }

            for (number, (cx, quorum)) in nodes.iter_mut().enumerate() {
                cx.now = now;
                if quorum.next_election().is_some_and(|at| at <= now) {
                    quorum.run_election(cx);
                }
                while let Some(output) = cx.pop_output() {
                    match output {
                        Output::Send { to, message, .. } if !random.random_bool(loss) => {
                            let Body::Election(election) = message.body else {
                                panic!("expected an election message")
                            };
                            in_flight.push_back((cx.start.me, to, election));
                        }
                        Output::Event(Event::LeaderChosen { leader, .. }) => {
                            elections_won += u32::from(leader == cx.start.me && !leads[number]);
                            leads[number] = leader == cx.start.me;
                        }
                        Output::Event(Event::LeaderLost) => leads[number] = false,
                        _ => {}
                    }
                }
            }

            assert!(leads.iter().filter(|leads| **leads).count() <= 1, "seed {seed}, step {step}");
        }

        assert!(elections_won > 0, "seed {seed} should end with a leader");
        assert!(leads.contains(&true), "seed {seed} should end with a leader");
    }
}
