//! Puts the result of a run together.

use std::{collections::BTreeMap, time::Duration};

use rumormill_metrics::{
    Concern, ConcernKind, Conditions, Detection, FaultReport, Fleet, Gap, Histograms, Leaderless, Learning,
    Metric, RealTime, Recording, Split, Turnover, Variant, alarm_errors, judge,
};
use rumormill_protocol::{Cause, NodeId, Time};
use rumormill_scenario::{FaultKind, PlannedFault, Scenario};

use super::{Formed, Measured, Run};
use crate::{
    Census, ClusterError, Phase,
    boot::is_member,
    machine::{longest_stall, merged},
    recorder::{Recorder, has_partial_views, micros},
    traffic::{Traffic, checks_per_period, since},
};

/// The shortest lease in which an election can finish, in network latencies. Half of the lease must cover two
/// broadcasts through the cluster and their answers.
const LEASE_LATENCIES: u32 = 40;

impl Run<'_> {
    /// Creates the result. An interrupted run ends its measured phase now. If the interruption came before
    /// the measured phase, that phase is empty.
    pub(super) fn into_variant(
        mut self,
        [name, protocol]: [&str; 2],
        formed: Formed,
        mut measured: Measured,
        is_interrupted: bool,
    ) -> Result<(Variant, Recording), ClusterError> {
        self.drain();
        self.stop_load(&mut measured);
        let end = self.census()?;
        self.recorder.finish(end.0);
        let before = measured.before.unwrap_or_else(|| end.clone());
        let after = measured.after.unwrap_or_else(|| end.clone());
        let ip = self.scenario.network.ip;
        let mut histograms = Histograms::default();
        let sent_bytes_per_second = measured.samples.map(|mut samples| {
            let last_second = samples.second().start..after.0.min(samples.second().end);
            samples.end_second(&after.1.sent_wire_bytes(ip), &self.recorder.live_seconds(last_second));
            histograms.keep(Metric::Bandwidth, samples.into_histogram())
        });
        let traffic = Traffic {
            scenario: self.scenario,
            ledgers: since(&after.1.nodes, &before.1.nodes),
            live_seconds: self.recorder.live_seconds(before.0..after.0),
            parts: measured.parts,
            before,
            half: measured.half,
            after,
        };
        let negative_latencies = self.recorder.negative_latencies();
        let fleet = self.cluster.fleet().map(|fleet| Fleet { negative_latencies, ..fleet });
        let mut variant = Variant {
            name: name.to_owned(),
            protocol: protocol.to_owned(),
            boot: formed.boot,
            load: measured.load_report,
            fleet: fleet.map(|fleet| traffic.of_agents(fleet)),
            ..self.figures(&traffic, &end, &mut histograms)
        };
        variant.bandwidth.sent_bytes_per_second = sent_bytes_per_second.unwrap_or_default();
        let conditions = Conditions {
            interrupted: is_interrupted,
            steady: formed.is_steady,
            ..self.conditions(&variant, &traffic, &end.1)
        };
        variant.verdict = judge(&variant, &conditions);
        let series = self.ticker.into_series();
        Ok((
            variant,
            Recording { histograms, series, opinions: self.recorder.opinions, nodes: traffic.of_nodes() },
        ))
    }

    /// The figures of a run that ended with the census `end`.
    fn figures(
        &self,
        traffic: &Traffic<'_>,
        (end_at, end): &(Time, Census),
        kept: &mut Histograms,
    ) -> Variant {
        let has_partial_views = has_partial_views(self.scenario, &*self.cluster);
        let (recorder, traits) = (&self.recorder, &self.scenario.node.traits);
        let (before, after) = (&traffic.before.1, &traffic.after.1);
        let mut errors = BTreeMap::new();
        let mut convergence = recorder.convergence(*end_at, kept, &mut errors);
        traffic.add_messages(&mut convergence.over_time);
        if self.cluster.equipment().reports_losses {
            [convergence.disappeared, convergence.disappeared_of_healthy] = recorder.disappeared().map(Some);
        }
        let detection = recorder.detection(*end_at, kept, &mut errors);
        let staleness = recorder.staleness(traffic.after.0, &mut errors);
        let (turnover, faults) = (recorder.turnover(*end_at), recorder.faults());
        let election = traits.election_lease.map(|_| recorder.election());
        let any_led = recorder.any_led(traffic.after.0);
        errors.extend(alarm_errors(&traffic.parts));
        let (of_rates, wire_parts) = traffic.errors(turnover.joined);
        errors.extend(of_rates);
        if traits.shares_paths && traffic.has(Cause::Announce) {
            // All writes of the run share the same tree paths, so the spread between writes underestimates
            // the error.
            errors.retain(|path, _| !path.starts_with("convergence."));
        }
        let unreported = self.cluster.equipment().unreported.into_iter().flat_map(Gap::of_unreported);
        let mut unsupported: Vec<_> = unreported.collect();
        if has_partial_views {
            unsupported.extend(Gap::of_partial_views());
        }
        let (consensus, shards) = (recorder.consensus(*end_at), recorder.shards(*end_at));
        Variant {
            follows: traits.follows.map(str::to_owned),
            hides: traits.hides.map(str::to_owned),
            ip: self.scenario.network.ip,
            nodes: self.scenario.cluster.nodes as u64,
            measured_seconds: traffic.seconds(),
            bandwidth: traffic.bandwidth(self.cluster.equipment().real_time, &faults, convergence.writes),
            seed_differences: traffic.seed_differences(detection.false_suspicions),
            convergence,
            staleness,
            conflicts: recorder.conflicts(),
            // Some protocols send nothing between two writes.
            concerns: concerns(has_partial_views || traits.is_silent_without_writes, traffic, recorder),
            detection: Detection {
                partition_50_us: FaultReport::longest(&faults, is_partition, |fault| fault.noticed_50_us),
                partition_99_us: FaultReport::longest(&faults, is_partition, |fault| fault.noticed_99_us),
                partition_us: FaultReport::longest(&faults, is_partition, |fault| fault.noticed_us),
                no_false_death_us: FaultReport::longest(&faults, FaultReport::has_ended, |fault| {
                    fault.no_false_death_us
                }),
                recovery_95_us: FaultReport::longest(&faults, FaultReport::has_ended, |fault| {
                    fault.healed_95_us
                }),
                recovery_99_us: FaultReport::longest(&faults, FaultReport::has_ended, |fault| {
                    fault.healed_99_us
                }),
                recovery_us: FaultReport::recovery_us(&faults),
                at_least: FaultReport::recovery_at_least(&faults, micros(*end_at - traffic.before.0)),
                ..detection
            },
            turnover,
            membership: recorder.membership(),
            faults,
            // Not every protocol elects leaders or agrees on values, even if the scenario sets it.
            election: election.filter(|_| any_led || traffic.has(Cause::Election)),
            consensus: consensus.filter(|found| found.settled > 0 || traffic.has(Cause::Consensus)),
            shards,
            checks_per_period: checks_per_period(&traffic.ledgers, traffic.seconds(), traits.period),
            scheduler_lag_us: kept.keep(Metric::SchedulerLag, after.lag.since(&before.lag)),
            queues: self.queues.depths(before, after),
            transport: traffic.transport(),
            standard_errors: errors,
            wire_parts,
            event_hash: end.event_hash.clone(),
            packet_hash: end.packet_hash.clone(),
            unsupported,
            ..Variant::default()
        }
    }

    /// The observations beside the figures that decide the verdict.
    fn conditions(&self, variant: &Variant, traffic: &Traffic<'_>, end: &Census) -> Conditions {
        let (scenario, recorder) = (self.scenario, &self.recorder);
        let is_leaderless = variant.election.is_some() && !recorder.any_led(traffic.after.0);
        let several_led_at = recorder.first_several_led().map_or(Duration::MAX, |at| at - traffic.before.0);
        let stall = |among: fn(Phase) -> bool| longest_stall(&end.stalls, self.ticker.timeline(), among);
        // Faults begin in the order of the plan.
        let began = &scenario.plan.faults[..variant.faults.len()];
        Conditions {
            booted: variant.boot.nodes_up.max(complete(&traffic.before.1, scenario)),
            lost: lost(recorder, end),
            held_up: began.iter().any(|fault| fault.kind.holds_up()),
            cut_off: began.iter().any(|fault| fault.kind.cuts_off()),
            writes_asked: scenario.has_writes(),
            can_be_silent: !scenario.has_writes()
                && (has_partial_views(self.scenario, &*self.cluster)
                    || scenario.node.traits.is_silent_without_writes),
            writes_due: self.writes_due,
            refusal: recorder.refusal(),
            leaderless: is_leaderless.then(|| leaderless(scenario, &traffic.after.1, &variant.turnover)),
            two_leaders: split(
                began,
                &variant.turnover,
                several_led_at.saturating_add(scenario.phases.head_start),
            ),
            // Agreement on values does not depend on clocks, so clock skew cannot explain it.
            acted_on_two: Split { skewed: false, ..split(began, &variant.turnover, Duration::MAX) },
            drift: traffic.drift(),
            handshakes: traffic.handshaking(&variant.transport, variant.detection.failures),
            may_lose_writes: scenario.node.traits.may_lose_writes,
            probe_timeout_too_short: traffic.probe_timeout_too_short(variant.detection.false_suspicions),
            learning: self.learning(),
            replaced_seeds: scenario.replaced_seeds(),
            real_time: self.cluster.equipment().real_time.then(|| RealTime {
                boot_stall: stall(|phase| phase < Phase::WarmUp),
                stall: stall(|phase| phase >= Phase::WarmUp),
                stall_effects: recorder.stall_effects(&merged(end.stalls.clone())),
                strange_packets: traffic.strange_packets(),
            }),
            ..Conditions::default()
        }
    }

    /// Whether the first crash came while the failure detector may still have been learning. The age of the
    /// cluster counts from the warm-up, because nodes join during the boot.
    fn learning(&self) -> Option<Learning> {
        let traits = &self.scenario.node.traits;
        let needed = traits.learning;
        let warm_up = self.ticker.timeline().iter().find(|(phase, _)| *phase == Phase::WarmUp)?.1;
        let age = self.recorder.first_crash()? - warm_up;
        (age < needed).then(|| Learning {
            age_us: micros(age),
            needed_us: micros(needed),
            is_assumed: traits.learning_is_assumed,
        })
    }
}

/// The mistakes of the cluster, the worst first.
fn concerns(can_be_silent: bool, traffic: &Traffic<'_>, recorder: &Recorder) -> Vec<Concern> {
    let mut concerns = recorder.concerns();
    if let Some(since) = traffic.silent_since().filter(|_| !can_be_silent) {
        let nodes = traffic.after.1.nodes.iter().filter(|node| !node.crashed).count() as u64;
        let at_us = micros(since) as i64;
        concerns
            .insert(0, Concern { kind: ConcernKind::Silence, at_us, node: 0, first: 0, nodes, write: None });
    }
    concerns
}

fn is_partition(fault: &FaultReport) -> bool {
    fault.kind == FaultKind::Partition
}

/// Nodes that ended without a fault.
fn lost(recorder: &Recorder, end: &Census) -> u64 {
    let ended = end.nodes.iter().enumerate().filter(|(_, node)| node.crashed);
    ended.filter(|&(number, _)| recorder.is_up(NodeId(number as u32))).count() as u64
}

/// The reason why no node leads at the end of the measured phase. Nodes that joined late vote too.
fn leaderless(scenario: &Scenario, end: &Census, turnover: &Turnover) -> Leaderless {
    let lease = scenario.node.traits.election_lease.unwrap_or_default();
    let needed = LEASE_LATENCIES * scenario.latency_max();
    let members = (scenario.cluster.nodes as u64 + turnover.joined).saturating_sub(turnover.left);
    let up = members.saturating_sub(end.nodes.iter().filter(|node| node.crashed).count() as u64);
    if lease < needed {
        Leaderless::ShortLease { lease_us: micros(lease), needed_us: micros(needed) }
    } else if 2 * up <= members {
        Leaderless::NoMajority { up, members }
    } else {
        Leaderless::Unexplained
    }
}

/// Finds faults that can explain two leaders, or two values for one slot. Faults that began after `at` do not count. `at` counts
/// from the same time as those of the faults.
fn split(faults: &[PlannedFault], turnover: &Turnover, at: Duration) -> Split {
    let mut split = Split::default();
    for fault in faults.iter().filter(|fault| fault.at <= at) {
        split.skewed |= fault.kind.concerns_clocks();
        split.grew_apart |= turnover.joined > 0 && fault.kind.divides();
    }
    split
}

/// Number of nodes of the boot that are up, have joined the cluster and have all wanted connections.
fn complete(census: &Census, scenario: &Scenario) -> u64 {
    let (nodes, traits) = (scenario.cluster.nodes, &scenario.node.traits);
    let of_boot = census.nodes.iter().take(nodes).filter(|node| node.links_pending == 0 && !node.crashed);
    of_boot.filter(|node| is_member(traits, node.alive, nodes)).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeCensus;

    #[test]
    fn nodes_that_joined_late_vote_until_they_leave() {
        let mut draft = crate::testing::draft();
        draft.set("cluster.nodes=4").expect("a valid setting");
        let mut scenario = draft.finish().expect("a valid scenario");
        scenario.node.traits.election_lease = Some(Duration::from_secs(60));
        let reason = |crashed: usize, joined, left| {
            let mut end = Census { nodes: vec![NodeCensus::default(); 8], ..Census::default() };
            end.nodes[..crashed].iter_mut().for_each(|node| node.crashed = true);
            leaderless(&scenario, &end, &Turnover { joined, left, ..Turnover::default() })
        };
        assert_eq!(reason(1, 4, 4), Leaderless::Unexplained);
        assert_eq!(reason(2, 4, 4), Leaderless::NoMajority { up: 2, members: 4 });
        assert_eq!(reason(2, 4, 3), Leaderless::Unexplained);
    }
}
