use std::{collections::BTreeMap, time::Duration};

use rumormill_metrics::{
    Bandwidth, FaultReport, Fleet, Handshaking, NodeTraffic, Part, ProbeTimeoutTooShort, Transport, WritesAt,
    bandwidth_errors, error_of_count, mean, seed_differences, statistics::BATCHES, wire_parts,
};
use rumormill_net::Ledger;
use rumormill_protocol::{Cause, IpVersion, Meshes, NodeId, Time, connections_kept};
use rumormill_scenario::{FaultKind, Scenario};

use crate::{
    Census, NodeCensus,
    recorder::{Zones, micros},
};

/// If handshakes make up at least this share of the bytes, nodes keep opening connections to new peers.
const HANDSHAKES_OF_STRANGERS: f64 = 0.1;

/// Handshakes fall if their share in the second half of the measured phase is below this fraction of the
/// first half. They do so while nodes connect for the first time.
const MEETING_FALL: f64 = 0.8;

/// If at least this share of the attempts to connect fails after crashes, attempts to reach dead nodes cause most handshake bytes. A
/// failed attempt sends its first packet several times.
const DIALS_TO_THE_DEAD: f64 = 0.3;

/// Rates without faults need at least this much time without faults.
const UNDISTURBED_SECONDS_MIN: f64 = 10.0;

/// The traffic of the measured phase.
pub(crate) struct Traffic<'a> {
    pub(crate) scenario: &'a Scenario,
    /// Censuses at the start, in the middle and at the end of the phase. The middle is missing if the run was interrupted before.
    pub(crate) before: (Time, Census),
    pub(crate) half: Option<Census>,
    pub(crate) after: (Time, Census),
    /// The traffic of each node.
    pub(crate) ledgers: Vec<Ledger>,
    /// How long each node was up, in seconds.
    pub(crate) live_seconds: Vec<f64>,
    /// The traffic in each part of the phase, if the run finished it.
    pub(crate) parts: Vec<Part>,
}

/// Causes of messages that spread writes without carrying them.
const CONTROL: [Cause; 3] = [Cause::Announce, Cause::Pull, Cause::Digest];

/// A cluster without any messages for this time is silent.
const SILENCE_MIN: Duration = Duration::from_secs(10);

impl Traffic<'_> {
    pub(crate) fn seconds(&self) -> f64 {
        (self.after.0 - self.before.0).as_secs_f64()
    }

    /// Whether a node sent a message with this cause at any time of the run.
    pub(crate) fn has(&self, cause: Cause) -> bool {
        self.after.1.nodes.iter().any(|node| node.ledger.messages[cause.index()] > 0)
    }

    fn messages(&self, cause: Cause) -> u64 {
        self.ledgers.iter().map(|ledger| ledger.messages[cause.index()]).sum()
    }

    pub(crate) fn transport(&self) -> Transport {
        let ((_, before), (_, after)) = (&self.before, &self.after);
        let [dropped, dropped_before] =
            [after, before].map(|census| census.nodes.iter().map(|node| node.messages_dropped).sum::<u64>());
        Transport::from_ledgers(
            &self.ledgers,
            after.kernel_drops.saturating_sub(before.kernel_drops),
            dropped.saturating_sub(dropped_before),
        )
    }

    /// The traffic in figures. `faults` are those that began, and `writes` is the number of writes.
    pub(crate) fn bandwidth(&self, real_time: bool, faults: &[FaultReport], writes: u64) -> Bandwidth {
        let Self { scenario, ledgers, .. } = self;
        let mut bandwidth = Bandwidth::from_ledgers(ledgers, &self.live_seconds, scenario.network.ip);
        let seconds = self.seconds();
        bandwidth.cluster_wire_bytes_per_second =
            (seconds > 0.0).then(|| bandwidth.reported_wire_bytes as f64 / seconds);
        let undisturbed = self.undisturbed(faults);
        if let Some((parts, _)) = undisturbed.as_ref().filter(|_| !faults.is_empty()) {
            let bytes: u64 = parts.iter().map(|part| part.ledger.wire_bytes(scenario.network.ip)).sum();
            let node_seconds: f64 = parts.iter().map(|part| part.node_seconds).sum();
            bandwidth.undisturbed_wire_bytes_per_node_per_second = Some(bytes as f64 / node_seconds);
        }
        let zones = Zones::of_scenario(scenario);
        if !zones.names().is_empty() {
            let nodes = (0..).zip(ledgers).filter_map(|(id, ledger)| Some((zones.name(NodeId(id))?, ledger)));
            bandwidth.add_zones(zones.names(), nodes);
            let across = match (&undisturbed, bandwidth.across_zones_wire_bytes) {
                (_, Some(bytes)) if faults.is_empty() => (bytes, self.seconds()),
                (Some((parts, seconds)), _) => {
                    (parts.iter().map(|part| part.across_zones_bytes).sum(), *seconds)
                }
                _ => (0, 0.0),
            };
            bandwidth.add_cost(scenario.run.price_per_gb, across, !faults.is_empty());
        }
        match kernel_wire_bytes(&self.before.1, &self.after.1, real_time) {
            Ok(bytes) => bandwidth.kernel_wire_bytes = Some(bytes),
            Err(why) => bandwidth.kernel_wire_bytes_reason = Some(why),
        }
        bandwidth.writes_applied = self.parts.iter().map(|part| part.applied).sum();
        bandwidth.control_messages_per_write = (writes > 0).then(|| {
            let control: u64 = CONTROL.iter().map(|cause| self.messages(*cause)).sum();
            control as f64 / writes as f64
        });
        let mut total = Ledger::default();
        ledgers.iter().for_each(|ledger| total.add(ledger));
        if scenario.node.traits.uses_zstd && bandwidth.reported_wire_bytes > 0 {
            let saved = total.departed().saved_bytes as f64;
            bandwidth.zstd_saved_share = Some(saved / (bandwidth.reported_wire_bytes as f64 + saved));
        }
        bandwidth.duplicates_per_write = self.duplicates(&total, bandwidth.writes_applied);
        if scenario.node.traits.sends_single_writes && bandwidth.writes_applied > 0 {
            let applied = bandwidth.writes_applied as f64;
            bandwidth.copies_per_write = Some(self.messages(Cause::Delta) as f64 / applied);
            let mean = if writes > 0 {
                self.written_bytes(writes) / writes as f64
            } else {
                scenario.workload.write_bytes as f64
            };
            bandwidth.wire_bytes_per_write_byte =
                Some(bandwidth.reported_wire_bytes as f64 / (applied * mean));
        }
        bandwidth.mesh_peers = self.mesh_peers();
        bandwidth
    }

    /// The bytes of this number of writes, including those at fixed times.
    fn written_bytes(&self, writes: u64) -> f64 {
        let (count, fixed_bytes) = self.scenario.fixed_writes();
        let random = writes.saturating_sub(count as u64);
        random as f64 * self.scenario.workload.write_bytes as f64 + fixed_bytes as f64
    }

    /// The mean size of a mesh at the end of the phase. `None` if the protocol has no meshes.
    fn mesh_peers(&self) -> Option<f64> {
        let mut all = Meshes::default();
        for meshes in self.after.1.nodes.iter().filter_map(|node| node.meshes) {
            all.count += meshes.count;
            all.peers += meshes.peers;
        }
        (all.count > 0).then(|| all.peers as f64 / all.count as f64)
    }

    /// Copies of a write beyond the first, per node that applied it. If a message can carry several writes, the receivers count the
    /// copies, and otherwise the senders.
    fn duplicates(&self, ledger: &Ledger, applied: u64) -> Option<f64> {
        let is_single = self.scenario.node.traits.sends_single_writes;
        let copies = if is_single { ledger.messages[Cause::Delta.index()] } else { ledger.writes_received };
        let is_counted = applied > 0 && (is_single || copies > 0);
        is_counted.then(|| (copies as f64 / applied as f64 - 1.0).max(0.0))
    }

    /// Adds the messages of each tenth of the phase to its writes.
    pub(crate) fn add_messages(&self, over_time: &mut [WritesAt]) {
        let length_us = micros(self.scenario.phases.measure) / BATCHES as u64;
        for (index, part) in (0..).zip(&self.parts) {
            let tenth = index * length_us..(index + 1) * length_us;
            let of_tenth = |writes: &WritesAt| tenth.contains(&writes.from_us);
            let writes: u64 = over_time.iter().filter(|at| of_tenth(at)).map(|at| at.writes).sum();
            let control: u64 = CONTROL.iter().map(|cause| part.ledger.messages[cause.index()]).sum();
            let duplicates = self.duplicates(&part.ledger, part.applied);
            for at in over_time.iter_mut().filter(|at| of_tenth(at)) {
                at.control_messages_per_write = Some(control as f64 / writes as f64);
                at.duplicates_per_write = duplicates;
            }
        }
    }

    /// The time in the measured phase after which no node sent anything. `None` if that was less than 10 s before its end.
    pub(crate) fn silent_since(&self) -> Option<Duration> {
        let length = (self.after.0 - self.before.0) / self.parts.len().max(1) as u32;
        let silent = self.parts.iter().rev().take_while(|part| part.ledger.packets == 0).count();
        let begins = length * (self.parts.len() - silent) as u32;
        (length * silent as u32 >= SILENCE_MIN && silent < self.parts.len()).then_some(begins)
    }

    /// The parts of the phase that no fault disturbs, and their length in seconds. `None` if they are too short.
    fn undisturbed(&self, faults: &[FaultReport]) -> Option<(Vec<&Part>, f64)> {
        // An interrupted run has fewer parts.
        let length_us = self.scenario.phases.measure.as_secs_f64() * 1e6 / BATCHES as f64;
        let mut parts = Vec::new();
        for (index, part) in self.parts.iter().enumerate() {
            let [begin, end] = [index, index + 1].map(|edge| edge as f64 * length_us);
            let is_disturbed = faults.iter().any(|fault| {
                // Nodes also repair lost writes. Some protocols never do, and then the views decide alone.
                let healed_us = fault.healed_us.map(|healed| healed.max(fault.agreed_us.unwrap_or_default()));
                let over = fault.until_us.zip(healed_us).map(|(until, healed)| until as f64 + healed as f64);
                (fault.at_us as f64) < end && over.is_none_or(|over| over > begin)
            });
            if !is_disturbed {
                parts.push(part);
            }
        }
        let seconds = length_us / 1e6 * parts.len() as f64;
        (seconds >= UNDISTURBED_SECONDS_MIN).then_some((parts, seconds))
    }

    /// The standard errors of rates, and the contribution of each part of the phase. `joined` is the number of nodes that joined.
    pub(crate) fn errors(&self, joined: u64) -> (BTreeMap<String, f64>, Vec<f64>) {
        let (ip, node_seconds) = (self.scenario.network.ip, self.live_seconds.iter().sum());
        let is_steady = joined == 0 || joins_evenly(self.scenario);
        let errors =
            if is_steady { bandwidth_errors(&self.parts, node_seconds, ip) } else { BTreeMap::new() };
        // If the scenario fixes the times of joins, all of its runs have the same bursts in the same parts.
        let has_same_bursts = is_steady || self.scenario.workload.joins_per_second == 0.0;
        (errors, if has_same_bursts { wire_parts(&self.parts, node_seconds, ip) } else { Vec::new() })
    }

    /// How much another seed can change the rates.
    pub(crate) fn seed_differences(&self, false_suspicions: u64) -> BTreeMap<String, f64> {
        // The bursts of faults and joins are the same with every seed, and would look like noise.
        if changes_traffic(self.scenario) {
            return BTreeMap::new();
        }
        let error = error_of_count(false_suspicions);
        seed_differences(&self.ledgers, &self.live_seconds, &self.parts, error, self.scenario.network.ip)
    }

    /// The traffic of each node, by its number.
    pub(crate) fn of_nodes(&self) -> Vec<NodeTraffic> {
        let zones = Zones::of_scenario(self.scenario);
        let mut nodes = Vec::with_capacity(self.ledgers.len());
        for ((id, ledger), &up_seconds) in (0..).map(NodeId).zip(&self.ledgers).zip(&self.live_seconds) {
            nodes.push(NodeTraffic {
                zone: zones.name(id).map(str::to_owned),
                up_seconds,
                sent_wire_bytes: ledger.wire_bytes(self.scenario.network.ip),
                received_wire_bytes: ledger.wire_bytes_received,
            });
        }
        nodes
    }

    /// Fills in the traffic of each agent's nodes.
    pub(crate) fn of_agents(&self, mut fleet: Fleet) -> Fleet {
        let ip = self.scenario.network.ip;
        for agent in &mut fleet.agents {
            let nodes = agent.first_node as usize..(agent.first_node + agent.nodes) as usize;
            let own = self.ledgers.get(nodes).unwrap_or_default();
            agent.wire_bytes = own.iter().map(|ledger| ledger.wire_bytes(ip)).sum();
            agent.handed_over_wire_bytes = own.iter().map(|ledger| ledger.kernel_bytes(ip)).sum();
        }
        fleet
    }

    /// The relative change from the first half of the phase to the second, if nothing but crashes can cause it.
    pub(crate) fn drift(&self) -> Option<f64> {
        let is_expected = !self.scenario.faults.is_empty() || changes_traffic(self.scenario);
        drift(&self.parts, self.scenario.network.ip).filter(|_| !is_expected)
    }

    /// The cause of most handshakes. `None` if faults other than crashes, or joins, cause new connections.
    pub(crate) fn handshaking(&self, transport: &Transport, failures: u64) -> Option<Handshaking> {
        if changes_traffic(self.scenario) {
            return None;
        }
        let (dials, failed) = (transport.dials, transport.handshakes_failed);
        let half = self.half.as_ref().unwrap_or(&self.before.1);
        let first = handshakes(&since(&half.nodes, &self.before.1.nodes));
        let second = handshakes(&since(&self.after.1.nodes, &half.nodes));
        Some(if failures > 0 && failed as f64 >= dials as f64 * DIALS_TO_THE_DEAD {
            Handshaking::ToTheDead { dials, failed }
        } else if second < first * MEETING_FALL || self.keeps_new_connections(dials.saturating_sub(failed)) {
            Handshaking::FirstContacts
        } else {
            Handshaking::Repeated
        })
    }

    /// Whether most of the `opened` connections were still open at the end, and nodes have room for one to each member. Handshakes then
    /// end when all pairs are connected.
    fn keeps_new_connections(&self, opened: u64) -> bool {
        let nodes = self.scenario.nodes_ever();
        // Both ends of a connection count it.
        let open = |census: &Census| census.nodes.iter().map(|node| node.links_up as u64).sum::<u64>() / 2;
        let kept = open(&self.after.1).saturating_sub(open(&self.before.1));
        connections_kept(nodes) + 1 >= nodes && 2 * kept > opened
    }

    /// Packets that these nodes received but did not send to each other.
    pub(crate) fn strange_packets(&self) -> u64 {
        let mut total = Ledger::default();
        self.ledgers.iter().for_each(|ledger| total.add(ledger));
        let arrived_at_most = (total.packets + total.copied_packets).saturating_sub(total.lost_packets);
        total.packets_received.saturating_sub(arrived_at_most)
    }

    /// Checks whether the modelled network is too slow for the probe timeout, and whether that had an effect. An
    /// effect means that most probes needed indirect probes, or that live nodes were suspected. Protocols that
    /// probe random members first open a connection, which takes another round trip.
    pub(crate) fn probe_timeout_too_short(&self, false_suspicions: u64) -> Option<ProbeTimeoutTooShort> {
        let (round_trip, timeout) =
            (2 * self.scenario.latency_max(), self.scenario.node.traits.probe_timeout?);
        let [probes, indirect] = [Cause::Probe, Cause::Indirect].map(|cause| self.messages(cause));
        let of_strangers = round_trip < timeout;
        // Heartbeats get no answers, so their protocols have no probe timeout.
        if probes == 0
            || of_strangers
                && (2 * round_trip < timeout || handshakes(&self.ledgers) < HANDSHAKES_OF_STRANGERS)
        {
            return None;
        }
        let answered = if of_strangers { 2 * round_trip } else { round_trip };
        (false_suspicions > 0 || indirect > probes / 2).then(|| ProbeTimeoutTooShort {
            round_trip_us: micros(answered),
            timeout_us: micros(timeout),
            of_strangers,
        })
    }
}

pub(crate) fn since(later: &[NodeCensus], earlier: &[NodeCensus]) -> Vec<Ledger> {
    later.iter().zip(earlier).map(|(later, earlier)| later.ledger.since(&earlier.ledger)).collect()
}

/// The bytes that the kernel counted between two censuses, or the reason why there is no such count.
fn kernel_wire_bytes(before: &Census, after: &Census, real_time: bool) -> Result<u64, String> {
    let (Some(before), Some(after)) = (&before.interface, &after.interface) else {
        let why = if real_time {
            "the kernel has no counter for these nodes alone"
        } else {
            "simulated nodes use no kernel"
        };
        return Err(why.to_owned());
    };
    match &after.others {
        None => Ok(after.wire_bytes.saturating_sub(before.wire_bytes)),
        Some(others) => Err(format!(
            "{others} may have used the nodes' interface too; run rumormill in its own network namespace to get this count"
        )),
    }
}

/// Whether joins, leaves or faults can change the traffic during the measured phase. Crashes do not count.
fn changes_traffic(scenario: &Scenario) -> bool {
    let has_turnover = !scenario.plan.joins.is_empty() || !scenario.plan.leaves.is_empty();
    has_turnover || scenario.faults.iter().any(|fault| !matches!(fault.kind, FaultKind::Crash))
}

/// Whether nodes join in each part of the measured phase. Otherwise, a few initial transfers to new nodes can
/// dominate the traffic, and its standard error is not reliable.
fn joins_evenly(scenario: &Scenario) -> bool {
    let joins = scenario.workload.joins_per_second * scenario.phases.measure.as_secs_f64();
    joins >= BATCHES as f64 && scenario.faults.iter().all(|fault| fault.kind != FaultKind::JoinStorm)
}

/// The share of handshakes in all QUIC bytes.
fn handshakes(ledgers: &[Ledger]) -> f64 {
    let handshakes: u64 = ledgers.iter().map(|ledger| ledger.handshake_bytes).sum();
    let all: u64 = ledgers.iter().map(|ledger| ledger.quic_bytes).sum();
    handshakes as f64 / all.max(1) as f64
}

/// The relative change of the wire bytes from the first half of the measured phase to the second. `None` if the change is
/// within three standard errors, because writes come at random times.
fn drift(parts: &[Part], ip: IpVersion) -> Option<f64> {
    if parts.len() < 4 {
        // One value per half has no standard error.
        return None;
    }
    let bytes: Vec<f64> = parts.iter().map(|part| part.ledger.wire_bytes(ip) as f64).collect();
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let [(before, before_error), (after, after_error)] = [first, second].map(mean);
    let change = after - before;
    let is_significant = change.abs() > 3.0 * before_error.hypot(after_error);
    (is_significant && before > 0.0).then(|| change / before)
}

/// Direct liveness checks per protocol period, for the whole cluster.
pub(crate) fn checks_per_period(ledgers: &[Ledger], measured_seconds: f64, period: Duration) -> f64 {
    let checks: u64 = ledgers.iter().map(|ledger| ledger.checks).sum();
    let periods = measured_seconds / period.as_secs_f64();
    if periods > 0.0 { checks as f64 / periods } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Interface;

    #[test]
    fn the_kernel_counts_for_this_cluster_only_when_nobody_else_used_its_interface() {
        let census = |wire_bytes, others: Option<&str>| {
            let interface = Interface { wire_bytes, packets: 1, others: others.map(str::to_owned) };
            Census { interface: Some(interface), ..Census::default() }
        };
        assert_eq!(kernel_wire_bytes(&census(100, None), &census(350, None), true), Ok(250));
        let why = kernel_wire_bytes(&census(100, None), &census(350, Some("2 sockets")), true);
        assert!(why.is_err_and(|why| why.starts_with("2 sockets may have used the nodes' interface too")));
        let none = Census::default();
        assert!(kernel_wire_bytes(&none, &none, false).is_err_and(|why| why.contains("no kernel")));
    }

    #[test]
    fn the_checks_of_all_nodes_are_counted_together_by_the_protocol_period() {
        let checks = |checks| Ledger { checks, ..Ledger::default() };
        // Two nodes that check once in each of 20 periods, and one that is down.
        let ledgers = [checks(20), checks(20), checks(0)];
        assert_eq!(checks_per_period(&ledgers, 10.0, Duration::from_millis(500)), 2.0);
        assert_eq!(checks_per_period(&ledgers, 0.0, Duration::from_millis(500)), 0.0);
    }

    #[test]
    fn drift_is_a_change_that_exceeds_the_noise() {
        let parts = |bytes: [u64; 8]| {
            bytes.map(|quic_bytes| Part {
                ledger: Ledger { quic_bytes, ..Ledger::default() },
                ..Part::default()
            })
        };
        let drift_of = |bytes| drift(&parts(bytes), IpVersion::V4);
        let grown = drift_of([100, 102, 98, 100, 150, 152, 148, 150]);
        assert!(grown.is_some_and(|drift| (drift - 0.5).abs() < 1e-9), "{grown:?}");
        assert_eq!(drift_of([100, 400, 0, 100, 150, 0, 600, 150]), None);
        assert_eq!((drift_of([0; 8]), drift(&[], IpVersion::V4)), (None, None));
    }
}
