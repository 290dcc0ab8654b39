//! Starts a cluster and measures how long it takes to form.

use std::{sync::Arc, time::Duration};

use rumormill_net::StateReader;
use rumormill_protocol::{
    Command, Contact, Entry, Event, IpVersion, NodeId, Observations, Subject, SubjectKind, Time, WarmBoot,
};
use rumormill_recorder::{BootResult, INITIAL_WRITE, is_member};
use rumormill_results::Phase;
use rumormill_scenario::{Boot, Case};

use crate::{
    Action, Cluster, NodeProgress, ProgressSample, TimedEvent,
    progress::ticker::Ticker,
    stop::Abort,
    workload::{entries, past_writes, warm_entries},
};

/// Minimum interval between polls of a booting cluster.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How many consecutive polls must find all nodes up, since a single one could catch a transient state.
const CONSECUTIVE_CHECKS: usize = 2;

/// A library without a failure detector need not know all members. Its boot ends once it has reported no new one for
/// this many protocol periods.
const QUIET_PERIODS: u32 = 5;

/// Boots the cluster with its initial state and fills in `report`.
///
/// In a warm boot, every node starts with the full membership and state. Otherwise only the seeds do, and the
/// other nodes all join at once and then write their keys.
///
/// The boot time ends when every node knows every member (any one, with a partial view). We then keep waiting
/// until each has had all of its pinned connections at some point. We can't require them all at the same moment,
/// because in a large cluster some node is always replacing a neighbor.
pub(crate) fn boot(
    case: &Case,
    cluster: &mut dyn Cluster,
    ticker: &mut Ticker<'_>,
    report: &mut BootResult,
    record: &mut dyn FnMut(TimedEvent),
) -> Result<(), Abort> {
    if !ticker.is_remote {
        ticker.begin(Phase::Boot, cluster.now(), None);
    }

    let mut contacts = cluster.contacts();
    // The remaining nodes join later.
    contacts.truncate(case.cluster.nodes);

    report.has_joined = case.cluster.boot == Boot::Join;
    let warm = if report.has_joined { case.cluster.seeds.count() } else { contacts.len() };
    let (seeds, others) = contacts.split_at(warm.min(contacts.len()));
    let warm_fraction = seeds.len() as f64 / case.total_nodes() as f64;
    ticker.memory.expect((warm_fraction * case.initial_state_memory_bytes()) as usize);
    ticker.check_interruption()?;
    let warm_state = Arc::new(warm_boot(case, &contacts));
    let mut progress = BootProgress::new(cluster.now(), contacts.len(), case, report);

    // Schedule remote commands in advance so that all hosts start together, whatever their latency.
    cluster.await_connections();
    let first_at = cluster.earliest_action();
    let delay = first_at - cluster.now();

    for seed in seeds {
        ticker.check_interruption()?;
        cluster.schedule_action(
            cluster.now() + delay,
            seed.id,
            Action::Command(Command::WarmBoot(warm_state.clone())),
        )?;
    }
    for other in others {
        ticker.check_interruption()?;
        let at = cluster.now() + delay;
        join(case, cluster, at, other.id, seeds)?;
    }

    // Measure from the moment the last node starts.
    progress.began_at = cluster.now() + delay;
    if ticker.is_remote {
        // The phase begins when the commands take effect, not when they are sent.
        ticker.advance_cluster(cluster, progress.began_at)?;
        ticker.begin(Phase::Boot, first_at, None);
    }

    progress.wait(cluster, ticker, record)?;
    let timestamps = cluster.boot_times()?;
    progress.record_timestamps(first_at, &timestamps);
    Ok(())
}

/// Builds the initial membership and state for all nodes in a warm boot, or otherwise for the seeds.
///
/// The result depends only on the arguments, so each process can compute its own copy.
pub fn warm_boot(case: &Case, contacts: &[Contact]) -> WarmBoot {
    let warm = match case.cluster.boot {
        Boot::Warm => case.cluster.nodes,
        Boot::Join => case.cluster.seeds.count(),
    };
    let seeds = &contacts[..warm.min(contacts.len())];
    let seed_entries = seeds.iter().flat_map(|seed| warm_entries(case, seed.id)).collect();
    let mut boot = WarmBoot::new(seeds.to_vec(), seed_entries);
    boot.is_long_running = case.cluster.boot == Boot::Warm;
    boot.prepares_for_writes = boot.is_long_running && case.has_writes();
    boot.past_writes = past_writes(case).into();
    StateReader::prepare(&boot);
    boot
}

fn join(
    case: &Case,
    cluster: &mut dyn Cluster,
    at: Time,
    node: NodeId,
    seeds: &[Contact],
) -> Result<(), Abort> {
    cluster.schedule_action(at, node, Action::Command(Command::Join { seeds: seeds.to_vec() }))?;
    // `preload` writes their keys once the cluster has formed.
    if case.subject().is_external_store() {
        return Ok(());
    }

    for Entry { key, value, .. } in entries(case, node) {
        cluster.schedule_action(
            at,
            node,
            Action::Command(Command::Put { request_id: INITIAL_WRITE, key, value }),
        )?;
    }
    Ok(())
}

struct BootProgress<'a> {
    began_at: Time,
    report: &'a mut BootResult,
    /// Whether each node has ever been seen with complete membership and all pinned connections up.
    was_linked: Vec<bool>,
    subject: &'a Subject,
    ip: IpVersion,
}

impl<'a> BootProgress<'a> {
    fn new(began: Time, nodes: usize, case: &'a Case, report: &'a mut BootResult) -> Self {
        let was_linked = vec![false; nodes];
        let subject = case.subject();
        let ip = case.network.ip;
        Self { began_at: began, report, was_linked, subject, ip }
    }

    fn wait(
        &mut self,
        cluster: &mut dyn Cluster,
        ticker: &mut Ticker<'_>,
        record: &mut dyn FnMut(TimedEvent),
    ) -> Result<(), Abort> {
        let nodes = self.was_linked.len();
        let deadline = self.began_at + cluster.boot_timeout(nodes);
        let mut streak = 0;
        let mut sampled_at = self.began_at;
        let mut has_formed = false;
        let mut met_at = self.began_at;

        while streak < CONSECUTIVE_CHECKS && cluster.now() < deadline {
            ticker.check_interruption()?;
            let until = cluster.now() + ticker.pause(MIN_POLL_INTERVAL);
            // No metric uses boot events, but they would pile up unless drained.
            let mut record = |event: TimedEvent| {
                if matches!(event.event, Event::Alive(_)) {
                    met_at = event.at;
                }
                record(event);
            };
            ticker
                .advance_recording(cluster, until, &mut |events| events.into_iter().for_each(&mut record))?;
            cluster.drain(&mut record);

            let now = cluster.sample_time();
            if now <= sampled_at {
                continue;
            }
            sampled_at = now;
            let sample = ticker.take_timed_sample(cluster)?;
            if ticker.is_due(now) {
                ticker.tick(now, &sample, None);
            }

            if !has_formed {
                self.report.seconds = (now - self.began_at).as_secs_f64();
                has_formed = sample.nodes.iter().take(nodes).all(|node| self.knows_all(node));
            }

            let was_up = streak > 0;
            streak = if self.update_nodes_up(&sample) == nodes { streak + 1 } else { 0 };
            // The boot traffic comes from the first successful poll. The second one only confirms it.
            if !(was_up && streak > 0) {
                self.record_sample(&sample);
            }

            let may_lack_members = self.subject.kind == SubjectKind::Library
                && !cluster.reports(self.subject.reports).contains(Observations::VIEWS);
            if may_lack_members && !has_formed && now.since(met_at) > QUIET_PERIODS * self.subject.period {
                self.report.lacks_membership = true;
                self.report.nodes_up = nodes as u64;
                break;
            }
        }

        Ok(())
    }

    fn record_sample(&mut self, sample: &ProgressSample) {
        let nodes = self.was_linked.len();
        let nodes_up = self.update_nodes_up(sample) as u64;

        let wire_bytes = sample.sent.wire_bytes(self.ip);
        let report = &mut *self.report;
        report.nodes_up = nodes_up;
        report.wire_bytes_per_node = if nodes > 0 { wire_bytes as f64 / nodes as f64 } else { 0.0 };
    }

    /// Replaces polled boot times with the nodes' own timestamps, if available.
    fn record_timestamps(&mut self, began: Time, timestamps: &[Option<Time>]) {
        let Some(timestamps) = timestamps.get(..self.was_linked.len()) else { return };

        let up_at: Option<Vec<Time>> = timestamps.iter().copied().collect();
        let is_complete = self.report.nodes_up == timestamps.len() as u64;
        if is_complete && let Some(last) = up_at.into_iter().flatten().max() {
            self.report.seconds = (last - began).as_secs_f64();
        }
    }

    fn knows_all(&self, node: &NodeProgress) -> bool {
        is_member(self.subject, node.alive, self.was_linked.len()) && !node.crashed
    }

    /// Updates `was_linked` and returns the number of nodes that are up.
    fn update_nodes_up(&mut self, sample: &ProgressSample) -> usize {
        let mut up = 0;
        for (index, node) in sample.nodes.iter().take(self.was_linked.len()).enumerate() {
            if self.knows_all(node) {
                self.was_linked[index] |= node.pending_connections == 0;
                up += usize::from(self.was_linked[index]);
            }
        }
        up
    }
}
