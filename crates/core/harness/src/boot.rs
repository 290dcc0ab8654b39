use std::{sync::Arc, time::Duration};

use rumormill_metrics::{BootResult as BootReport, Histogram, INITIAL_WRITE, bytes_by_cause, is_member};
use rumormill_protocol::{
    Command, Contact, Entry, IpVersion, NodeId, ProtocolTraits, Purpose, RngExt, Time, WarmBoot, generator,
    stream,
};

use crate::{
    Action, BootTimes, Phase, ProgressSample, TimedEvent,
    observer::ObservedCluster,
    progress::Ticker,
    stop::Abort,
    workload::{entries, warm_entries},
};
use rumormill_scenario::{Boot, Scenario};

/// Shortest interval between two checks of a booting cluster.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(200);

/// Number of consecutive checks that must find all nodes up.
/// A single check can succeed by chance during the boot.
const CONSECUTIVE_CHECKS: usize = 2;

/// Limit of random draws for each wanted peer.
const DRAWS_PER_PEER_MAX: usize = 8;

/// Boots the cluster, lets each node write its keys, and fills in the report. A node is up when it knows all
/// members and has once had all the connections that it wants. It need not have them now, because large
/// clusters always have a node that is replacing a partner. With a partial view, a node must know only one
/// other member.
///
/// In a warm boot all nodes know everything from the start. Otherwise only the seeds know each other and
/// their keys. All other nodes join through the seeds at the same time, then write their keys.
pub(crate) fn boot(
    scenario: &Scenario,
    cluster: &mut ObservedCluster<'_>,
    ticker: &mut Ticker<'_>,
    report: &mut BootReport,
    record: &mut dyn FnMut(TimedEvent),
) -> Result<(), Abort> {
    if !ticker.is_remote {
        ticker.begin(Phase::Boot, cluster.now(), None);
    }
    let mut contacts = cluster.contacts();
    // The remaining nodes join later.
    contacts.truncate(scenario.cluster.nodes);
    let (mode, warm) = match scenario.cluster.boot {
        Boot::Warm => ("warm", contacts.len()),
        Boot::Join => ("join", scenario.cluster.seeds),
    };
    mode.clone_into(&mut report.mode);
    let (seeds, others) = contacts.split_at(warm.min(contacts.len()));
    let warm_state = Arc::new(warm_boot(scenario, &contacts));
    let mut progress = BootProgress::new(cluster.now(), contacts.len(), scenario, report);
    // Remote nodes get their commands ahead, so that near and distant ones start together.
    cluster.await_connections();
    let first_at = cluster.earliest_action();
    let delay = first_at - cluster.now();
    for seed in seeds {
        ticker.check_interruption()?;
        cluster.act_at(cluster.now() + delay, seed.id, Action::Command(Command::Warm(warm_state.clone())))?;
    }
    for other in others {
        ticker.check_interruption()?;
        let chosen = random_members(scenario, &contacts, other.id, Duration::ZERO);
        join(scenario, cluster, cluster.now() + delay, other.id, chosen.as_deref().unwrap_or(seeds))?;
    }
    // Times count from the start of the last node.
    progress.began_at = cluster.now() + delay;
    if ticker.is_remote {
        // The boot begins when the commands take effect, and not when they leave.
        ticker.advance_cluster(&mut **cluster, progress.began_at)?;
        ticker.begin(Phase::Boot, first_at, None);
    }
    progress.wait(cluster, ticker, record)?;
    let stamps = cluster.boot_times()?;
    progress.record_stamps(first_at, &stamps);
    Ok(())
}

/// The members and keys that the first nodes know from the start. These are all nodes in a warm boot,
/// otherwise the seeds. The result depends only on the scenario and the contacts.
pub fn warm_boot(scenario: &Scenario, contacts: &[Contact]) -> WarmBoot {
    let warm = match scenario.cluster.boot {
        Boot::Warm => scenario.cluster.nodes,
        Boot::Join => scenario.cluster.seeds,
    };
    let seeds = &contacts[..warm.min(contacts.len())];
    let seed_entries = seeds.iter().flat_map(|seed| warm_entries(scenario, seed.id)).collect();
    let mut boot = WarmBoot::new(seeds.to_vec(), seed_entries);
    boot.is_long_running = scenario.cluster.boot == Boot::Warm;
    boot
}

fn join(
    scenario: &Scenario,
    cluster: &mut ObservedCluster<'_>,
    at: Time,
    node: NodeId,
    seeds: &[Contact],
) -> Result<(), Abort> {
    cluster.act_at(at, node, Action::Command(Command::Join { seeds: seeds.to_vec() }))?;
    for Entry { key, value, .. } in entries(scenario, node) {
        cluster.act_at(at, node, Action::Command(Command::Put { number: INITIAL_WRITE, key, value }))?;
    }
    Ok(())
}

/// Random members that a node can dial at this time of the run. `None` if its protocol finds its peers through the seeds.
pub(crate) fn random_members(
    scenario: &Scenario,
    members: &[Contact],
    node: NodeId,
    at: Duration,
) -> Option<Vec<Contact>> {
    if !scenario.node.traits.dials_random_members {
        return None;
    }
    let seed = scenario.run.seed.wrapping_add(at.as_millis() as u64);
    let mut random = generator(stream(seed, Purpose::Workload, Some(node)));
    let mut chosen = Vec::<Contact>::new();
    let wanted = scenario.connections_of(node);
    // Some draws name a node twice.
    for _ in 0..DRAWS_PER_PEER_MAX * wanted {
        if chosen.len() == wanted || members.is_empty() {
            break;
        }
        let drawn = members[random.random_range(0..members.len())];
        let is_new = drawn.id != node && chosen.iter().all(|contact| contact.id != drawn.id);
        if is_new {
            chosen.push(drawn);
        }
    }
    Some(chosen)
}

/// Progress of a booting cluster.
struct BootProgress<'a> {
    began_at: Time,
    report: &'a mut BootReport,
    /// By node number, whether the node was ever seen to consider all members alive.
    knew_all: Vec<bool>,
    /// By node number, whether any check found that the node had joined and had all wanted connections.
    was_linked: Vec<bool>,
    know_all: Histogram,
    traits: ProtocolTraits,
    ip: IpVersion,
}

impl<'a> BootProgress<'a> {
    fn new(began: Time, nodes: usize, scenario: &Scenario, report: &'a mut BootReport) -> Self {
        let knew_all = vec![false; nodes];
        let was_linked = vec![false; nodes];
        let traits = scenario.node.traits;
        let ip = scenario.network.ip;
        Self { began_at: began, report, knew_all, was_linked, know_all: Histogram::default(), traits, ip }
    }

    fn wait(
        &mut self,
        cluster: &mut ObservedCluster<'_>,
        ticker: &mut Ticker<'_>,
        record: &mut dyn FnMut(TimedEvent),
    ) -> Result<(), Abort> {
        let nodes = self.knew_all.len();
        let deadline = self.began_at + cluster.boot_max(nodes);
        let mut in_a_row = 0;
        let mut sampled_at = self.began_at;
        while in_a_row < CONSECUTIVE_CHECKS && cluster.now() < deadline {
            ticker.check_interruption()?;
            let until = cluster.now() + ticker.pause(POLL_INTERVAL_MIN);
            ticker.advance_cluster(&mut **cluster, until)?;
            // Events of the boot count in no metric. Drain them so that they do not use memory.
            cluster.drain_events(record);
            let now = cluster.sample_time();
            if now <= sampled_at {
                continue;
            }
            sampled_at = now;
            let sample = ticker.take_timed_sample(&mut **cluster)?;
            if ticker.is_due(now) {
                ticker.tick(now, &sample, None);
            }
            let was_up = in_a_row > 0;
            in_a_row = if self.update_nodes_up(&sample) == nodes { in_a_row + 1 } else { 0 };
            // The second check only confirms the first, so the first one sets the boot time.
            if !(was_up && in_a_row > 0) {
                self.record_sample(now, &sample);
            }
        }
        Ok(())
    }

    fn record_sample(&mut self, now: Time, sample: &ProgressSample) {
        let nodes = self.knew_all.len();
        let nodes_up = self.update_nodes_up(sample) as u64;
        for (node, knew_all) in sample.nodes.iter().zip(&mut self.knew_all) {
            if !*knew_all && is_member(&self.traits, node.alive, nodes) {
                *knew_all = true;
                self.know_all.record(now - self.began_at);
            }
        }
        let wire_bytes = sample.sent.wire_bytes(self.ip);
        let report = &mut *self.report;
        report.nodes_up = nodes_up;
        report.known_pairs = sample.nodes[..nodes].iter().map(|node| node.alive as u64).sum();
        report.seconds = (now - self.began_at).as_secs_f64();
        report.discovery_us = self.know_all.summary();
        report.wire_bytes = wire_bytes;
        report.by_cause_bytes = bytes_by_cause(&sample.sent, self.ip);
        report.wire_bytes_per_node = if nodes > 0 { wire_bytes as f64 / nodes as f64 } else { 0.0 };
    }

    /// Replaces the polled boot times by the exact times that the nodes have recorded, if there are any.
    fn record_stamps(&mut self, began: Time, stamps: &[BootTimes]) {
        let Some(stamps) = stamps.get(..self.knew_all.len()) else { return };
        let mut know_all = Histogram::default();
        for at in stamps.iter().filter_map(|stamps| stamps.knew_all_at) {
            know_all.record(at - began);
        }
        self.report.discovery_us = know_all.summary();
        let up_at: Option<Vec<Time>> = stamps.iter().map(|stamps| stamps.up_at).collect();
        let is_complete = self.report.nodes_up == stamps.len() as u64;
        if is_complete && let Some(last) = up_at.into_iter().flatten().max() {
            self.report.seconds = (last - began).as_secs_f64();
        }
    }

    /// Marks the nodes that have all their links now, and returns the number of nodes that are up.
    fn update_nodes_up(&mut self, sample: &ProgressSample) -> usize {
        let nodes = self.knew_all.len();
        let mut up = 0;
        for (node, was_linked) in sample.nodes.iter().zip(&mut self.was_linked) {
            let knows_all = is_member(&self.traits, node.alive, nodes) && !node.crashed;
            *was_linked |= knows_all && node.links_pending == 0;
            if knows_all && *was_linked {
                up += 1;
            }
        }
        up
    }
}
