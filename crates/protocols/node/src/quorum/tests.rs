//! Elections alone: five nodes without failure detector and replication, connected by a network that loses messages.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use rand::RngExt;
use rumormill_protocol::{Contact, Event, NodeId, Output, Start, Time, WarmBoot, generator};

use super::Quorum;
use crate::{
    config::{Config, ElectionMode, Peers},
    node::{Context, Stage},
    replication::store::BootState,
    wire::Body,
};

const NODES: u32 = 5;
const LEASE: Duration = Duration::from_secs(4);
const DELAY: Duration = Duration::from_millis(10);

#[test]
fn there_are_never_two_leaders_whatever_the_network_loses() {
    for seed in 0..20 {
        let address = ([127, 0, 0, 1], 1).into();
        let roster = (0..NODES).map(|number| Contact { id: NodeId(number), address }).collect();
        let boot = Arc::new(BootState::new(&Arc::new(WarmBoot::new(roster, Vec::new()))));
        let election = ElectionMode::Majority { lease: LEASE };
        let config = Arc::new(Config { election, peers: Peers::Uniform, ..Config::default() });
        let mut nodes: Vec<(Context, Quorum)> = (0..NODES)
            .map(|number| {
                let start = Start {
                    me: NodeId(number),
                    address,
                    generation: 0,
                    seed: seed * 100 + u64::from(number),
                };
                let mut cx = Context::new(&config, &start, Time::ZERO);
                cx.members.load(Arc::clone(&boot));
                cx.stage = Stage::Running;
                let mut quorum = Quorum::new(config.election);
                quorum.begin(&mut cx);
                (cx, quorum)
            })
            .collect();
        let mut random = generator(seed);
        let mut in_flight = VecDeque::new();
        let mut leads = [false; NODES as usize];
        let mut reigns = 0;
        for step in 0..6_000u32 {
            let now = Time::ZERO + DELAY * step;
            // The network fails for the first half, and loses a tenth of the messages after it.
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
                                panic!("only messages of the election are sent")
                            };
                            in_flight.push_back((cx.start.me, to, election));
                        }
                        Output::Event(Event::LeaderChosen { leader, .. }) => {
                            reigns += u32::from(leader == cx.start.me && !leads[number]);
                            leads[number] = leader == cx.start.me;
                        }
                        Output::Event(Event::LeaderLost) => leads[number] = false,
                        _ => {}
                    }
                }
            }
            assert!(leads.iter().filter(|leads| **leads).count() <= 1, "seed {seed}, step {step}");
        }
        assert!(reigns > 0 && leads.contains(&true), "seed {seed} ends with a leader");
    }
}
