//! Every write and every outage has one outcome, and the lost writes are those that no node stores at the end.
//!
//! This law runs the simulator in its own process, because it has to look inside the nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    sync::{Arc, Mutex},
};

use proptest::{prelude::*, test_runner::TestCaseResult};
use rumormill::{RUMORMILL, Run, metric, standard_registry};
use rumormill_coordinator::NoProgress;
use rumormill_node::{Config, Node, NodeSettings};
use rumormill_protocol::{
    ClusterShape, Command, ConnectionEvent, Key, NodeId, Output, Protocol, ProtocolSpec, RngExt, StartParams,
    Time, View, seeded_rng,
};
use rumormill_results::{OutageOutcome, WriteOutcome};

use crate::{
    generator::{ANY, FAULT, NETWORK, scenarios, with_faults},
    runner::{Tally, check},
    scenario::Scenario,
};

const NODES: usize = 8;
const TRACE_MS: u64 = 60_000;

/// The keys that each node stored when it was dropped, by ID and generation.
static FINAL_KEYS: Mutex<BTreeMap<(usize, u32), Vec<Key>>> = Mutex::new(BTreeMap::new());

#[test]
fn outcomes_add_up_and_lost_writes_are_those_that_no_node_stores() {
    let fixed = "phases.warm_up = '0s'; phases.measure = '60s'; phases.cool_down = '5m'";
    let menu = [
        ("protocol", 0.25, "'all-to-all', 'cassandra', 'memberlist', 'foca'"),
        ("node.sync", 0.8, ANY),
        // The higher rate makes the recorder evict writes during the run.
        ("workload.writes_per_second", 1.0, "2, 10, 80"),
        ("workload.measured_nodes", 0.1, "'healthy'"),
    ];
    let sides = [("fault.nodes", 1.0, "[1], [2, 3], [0, 4, 5]")];
    let scenarios =
        with_faults(scenarios(fixed, &[&menu, NETWORK]), 0..=1, &[FAULT, &sides], |kind| kind == "partition");

    let stores = Tally::new("stored keys with the writes");
    check("outcomes", 8, scenarios, |scenario| {
        let history = History::draw(scenario);
        let run = replay(scenario, &history.csv)?;
        outcomes_add_up(&run, &history)?;
        if scenario.has("protocol") || scenario.has("workload.measured_nodes") {
            return Ok(());
        }

        stores.add();
        let stored = count_stored_keys(&history.live_nodes);
        println!("{stored} keys, {:?}, {:?}", run.details.writes, run.details.outages);
        prop_assert_eq!(run.metrics.count(metric::LOST_WRITES) + stored, run.metrics.count(metric::WRITES));
        Ok(())
    });
}

fn outcomes_add_up(run: &Run, history: &History) -> TestCaseResult {
    let writes = &run.details.writes;
    prop_assert_eq!(writes.total(), history.writes, "{:?}", writes);
    let counted =
        [metric::WRITES, metric::REJECTED_WRITES, metric::UNISSUED_WRITES].map(|row| run.metrics.count(row));
    prop_assert_eq!(counted.iter().sum::<u64>() + writes.count(WriteOutcome::Unmeasured), history.writes);
    if run.metrics.count(metric::LOST_WRITES) > 0 {
        prop_assert!(run.metrics.or_zero(metric::RELIABILITY) < 1.0);
    }

    let outages = &run.details.outages;
    prop_assert_eq!(
        outages.total(),
        history.crashes + history.short_restarts + history.leaves,
        "{:?}",
        outages
    );
    prop_assert_eq!(outages.count(OutageOutcome::TooShort), history.short_restarts);
    prop_assert_eq!(outages.count(OutageOutcome::Left), history.leaves);
    prop_assert_eq!(run.samples(metric::DETECTION).observed, outages.count(OutageOutcome::Detected));
    prop_assert_eq!(run.samples(metric::DETECTION).total(), run.metrics.count(metric::FAILURES));
    Ok(())
}

/// A trace that writes each key once, and what it contains.
#[derive(Default)]
struct History {
    csv: String,
    writes: u64,
    /// Includes the restarts of at least 30 s.
    crashes: u64,
    short_restarts: u64,
    leaves: u64,
    /// The nodes that are up at the end.
    live_nodes: BTreeSet<usize>,
}

impl History {
    /// Takes down groups of nodes, so that some writes die after they have left their writer.
    fn draw(scenario: &Scenario) -> Self {
        let mut random = seeded_rng(scenario.number("seed").expect("a seed") as u64);
        let write_probability = scenario.number("workload.writes_per_second").expect("a rate") / 1e3;
        let mut history = Self { csv: "time,node,event,key,bytes\n".to_owned(), ..Self::default() };
        let mut joins_at = [0; NODES];

        for now_ms in 0..TRACE_MS {
            for node in (0..NODES).filter(|&node| joins_at[node] == now_ms) {
                history.live_nodes.insert(node);
                history.csv += &format!("{now_ms}ms,{node},join,,\n");
            }

            let live = Vec::from_iter(history.live_nodes.clone());
            if now_ms % 4_000 == 3_001 && random.random_bool(0.5) {
                for node in live {
                    if history.live_nodes.len() > 3 && random.random_bool(0.3) {
                        let down_ms =
                            [300, 2_500, 9_000, 30_000, 34_500, TRACE_MS][random.random_range(0..6)];
                        joins_at[node] = now_ms + down_ms;
                        history.stop(node, now_ms, down_ms, random.random_bool(0.4));
                    }
                }
            } else if random.random_bool(write_probability) {
                let node = live[random.random_range(0..live.len())];
                history.csv += &format!("{now_ms}ms,{node},write,key{},16\n", history.writes);
                history.writes += 1;
            }
        }
        history
    }

    fn stop(&mut self, node: usize, now_ms: u64, down_ms: u64, may_leave: bool) {
        let returns = now_ms + down_ms < TRACE_MS;
        let (event, count) = match returns {
            true if down_ms < 30_000 => ("crash", &mut self.short_restarts),
            false if may_leave => ("leave", &mut self.leaves),
            _ => ("crash", &mut self.crashes),
        };
        *count += 1;
        self.csv += &format!("{now_ms}ms,{node},{event},,\n");
        self.live_nodes.remove(&node);
    }
}

fn replay(scenario: &Scenario, csv: &str) -> Result<Run, TestCaseError> {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("outcomes.csv");
    fs::write(&path, csv)?;
    println!("--trace={}", path.display());

    let mut scenario = scenario.with("node.expire_after = '1h'");
    if scenario.has("protocol") {
        scenario.0.retain(|key, _| !key.starts_with("node."));
    }

    let mut registry = standard_registry();
    registry.add::<AuditedNode>();
    let mut builder = registry.builder();
    builder.overlay(&scenario.to_string())?;
    builder.set_trace(rumormill_input::read_trace(&path, builder.trace_window())?)?;
    let case = builder.finish().map_err(|error| TestCaseError::reject(error.to_string()))?;

    FINAL_KEYS.lock()?.clear();
    Ok(rumormill_sim::build_variant(case, &registry)?.with_threads(1).measure(&mut NoProgress)?)
}

/// Counts the keys that the last generation of any of these nodes has.
fn count_stored_keys(nodes: &BTreeSet<usize>) -> u64 {
    let by_node = FINAL_KEYS.lock().expect("not poisoned");
    let mut all = BTreeSet::new();
    for &node in nodes {
        let (_, keys) =
            by_node.range((node, 0)..=(node, u32::MAX)).next_back().expect("the node was dropped");
        all.extend(keys);
    }
    all.len() as u64
}

/// Our node, which leaves its keys in [`FINAL_KEYS`].
struct AuditedNode {
    node: Node,
    id: NodeId,
    generation: u32,
}

impl Drop for AuditedNode {
    fn drop(&mut self) {
        let state = self.node.view().stored_state().expect("our node has state");
        let entries = state.logs.iter().flat_map(|(_, log)| log.iter());
        let keys = entries.map(|entry| entry.key.clone()).filter(|key| !key.is_empty()).collect();
        FINAL_KEYS.lock().expect("not poisoned").insert((self.id.index(), self.generation), keys);
    }
}

impl ProtocolSpec for AuditedNode {
    const NAME: &'static str = RUMORMILL;
    type Settings = NodeSettings;

    fn config(settings: &NodeSettings, cluster: &ClusterShape) -> Arc<Config> {
        <Node as ProtocolSpec>::config(settings, cluster)
    }
}

impl Protocol for AuditedNode {
    type Config = Arc<Config>;
    type Message = <Node as Protocol>::Message;

    fn new(config: &Arc<Config>, start: &StartParams, now: Time) -> Self {
        Self { node: Node::new(config, start, now), id: start.me, generation: start.generation }
    }

    fn handle_message(&mut self, now: Time, from: NodeId, message: Self::Message) {
        self.node.handle_message(now, from, message);
    }

    fn handle_connection_event(&mut self, now: Time, peer: NodeId, event: ConnectionEvent) {
        self.node.handle_connection_event(now, peer, event);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.node.handle_timeout(now);
    }

    fn handle_command(&mut self, now: Time, command: Command) {
        self.node.handle_command(now, command);
    }

    fn poll_output(&mut self) -> Option<Output<Self::Message>> {
        self.node.poll_output()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.node.poll_timeout()
    }

    fn view(&self) -> &dyn View {
        self.node.view()
    }
}
