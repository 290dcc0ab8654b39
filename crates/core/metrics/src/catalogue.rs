//! The catalogue of figures. Each number that people compare stands here once, and all tables and files read it from here.
//!
//! A new figure needs a field in `result/` and a line in [`catalogue`]. It then appears in each table of its level.

use std::{collections::BTreeMap, sync::LazyLock};

use rumormill_protocol::{Unit, units};

use crate::{
    Basis, Better, Detection, FailureTimes, FaultReport, Figure, Level, Rounds, Section, Summary, Variant,
    figure::{Field, Measured, Number},
    is_cause,
};

/// Tables and comparisons leave out a cause below this share of the wire bytes of every variant.
const SMALL_SHARE: f64 = 0.005;

/// Maximum number of failures that the main table lists one by one.
const FAILURES_LISTED: usize = 5;

/// Maximum number of faults that have figures. Later faults have none.
const FAULTS_MAX: usize = 40;

pub(crate) const BY_CAUSE: &str = "bandwidth.by_cause_bytes_per_node_per_second.";
/// Prefix of the short names of bytes by cause, as in `bandwidth-for-delta`.
const OF_CAUSE: &str = "bandwidth-for-";
pub(crate) const WIRE: &str = "bandwidth.wire_bytes_per_node_per_second.mean";
pub(crate) const TCP: &str = "bandwidth.tcp_bytes_per_node_per_second";
pub(crate) const PACKETS: &str = "bandwidth.packets_per_node_per_second";
pub(crate) const FALSE_SUSPICIONS: &str = "detection.false_suspicions";
pub(crate) const FALSE_POSITIVES: &str = "detection.false_positives";
pub(crate) const FALSE_DEATHS_OF_HEALTHY: &str = "detection.false_deaths_of_healthy";

impl Figure {
    /// The figure with this short name or path. The name of a median can end in `-p50`. The path of a cause is also valid if only another
    /// version has the cause.
    pub fn find(name_or_path: &str) -> Option<Self> {
        let is_meant = |one: &&Self| {
            let is_median =
                one.path.ends_with(".p50") && name_or_path.strip_suffix("-p50") == Some(&one.name);
            one.path == name_or_path || one.name == name_or_path || is_median
        };
        if let Some(known) = figures().iter().find(is_meant) {
            return Some(known.clone());
        }
        let of_name = name_or_path.strip_prefix(OF_CAUSE).filter(|cause| is_cause(cause));
        Some(of_cause(name_or_path.strip_prefix(BY_CAUSE).or(of_name)?, 1.0))
    }
}

/// The figures that do not depend on a result: all but those of causes, single failures and faults.
pub fn figures() -> &'static [Figure] {
    static FIGURES: LazyLock<Vec<Figure>> =
        LazyLock::new(|| catalogue(&[]).into_iter().flat_map(|section| section.figures).collect());
    &FIGURES
}

/// The same figures as [`figures`], by section.
pub fn all_sections() -> Vec<Section> {
    let mut sections = catalogue(&[]);
    sections.retain(|section| !section.figures.is_empty());
    sections
}

/// The path of the bytes that are sent for a cause.
pub fn cause_path(cause: &str) -> String {
    format!("{BY_CAUSE}{cause}")
}

/// The causes with at least 0.5 % of the wire bytes of a variant, the largest first.
pub fn causes(variants: &[Variant]) -> Vec<String> {
    let large = shares(variants).into_iter().take_while(|&(_, share)| share >= SMALL_SHARE);
    large.map(|(cause, _)| cause.to_owned()).collect()
}

/// Each cause with its largest share of the wire bytes of any variant. The largest share comes first.
fn shares(variants: &[Variant]) -> Vec<(&str, f64)> {
    let mut shares = BTreeMap::<&str, f64>::new();
    for Variant { bandwidth, .. } in variants {
        let wire = bandwidth.wire_bytes_per_node_per_second.mean;
        let wire = if wire > 0.0 { wire } else { f64::INFINITY };
        for (cause, bytes) in &bandwidth.by_cause_bytes_per_node_per_second {
            let largest = shares.entry(cause).or_default();
            *largest = largest.max(bytes.abs() / wire);
        }
    }
    let mut shares: Vec<_> = shares.into_iter().collect();
    shares.sort_by(|one, two| two.1.total_cmp(&one.1));
    shares
}

/// The figures that at least one of these variants has. Faults are always included, because charts refer to
/// them by number.
pub fn sections(variants: &[Variant]) -> Vec<Section> {
    let mut sections = catalogue(variants);
    for section in &mut sections {
        section.figures.retain(|figure| {
            figure.path.starts_with("faults.") || variants.iter().any(|variant| figure.get(variant).is_some())
        });
    }
    sections.retain(|section| !section.figures.is_empty());
    sections
}

/// The path of a field in a variant of `result.json`, and a function that reads the field. A `?` follows a block that may be missing.
macro_rules! field {
    ($block:ident? $(.$key:ident)+) => {
        (concat!(stringify!($block) $(, ".", stringify!($key))+), |of| Some(&of.$block.as_ref()?$(.$key)+))
    };
    ($block:ident $(.$key:ident)*) => {
        (concat!(stringify!($block) $(, ".", stringify!($key))*), |of| Some(&of.$block$(.$key)*))
    };
}

/// All figures, with those of the causes, failures and faults of these variants.
#[rustfmt::skip]
fn catalogue(variants: &[Variant]) -> Vec<Section> {
    use {Better::{Higher, Lower, Neither}, Level::{Compared, Exported, Full, Listed, Main, Matrix, Subject}};
    use Unit::{Bytes, Count, Micros, Plain, Precise, Rate, Seconds, Share};
    // With a warm boot, all nodes know each other from the start.
    let joins = if variants.iter().any(|variant| variant.boot.mode == "join") { Subject } else { Full };
    vec![
        section_of(Basis::Bytes, "Bandwidth, sent per node and second", [
            one(field!(bandwidth.wire_bytes_per_node_per_second.mean), "bandwidth", "Bandwidth (sent per node), mean", Rate, Lower, Matrix),
            one(field!(bandwidth.undisturbed_wire_bytes_per_node_per_second), "bandwidth-undisturbed", "Bandwidth without faults, mean", Rate, Lower, Subject),
            one(field!(bandwidth.tcp_bytes_per_node_per_second), "tcp", "Sent over TCP, the rest over UDP", Rate, Lower, Main),
            one(field!(bandwidth.wire_bytes_per_node_per_second.p50), "bandwidth-node-p50", "Bandwidth (sent per node), p50 of nodes", Rate, Lower, Full),
            one(field!(bandwidth.wire_bytes_per_node_per_second.p99), "bandwidth-node-p99", "Bandwidth (sent per node), p99 of nodes", Rate, Lower, Main),
            one(field!(bandwidth.wire_bytes_per_node_per_second.max), "bandwidth-node-max", "Bandwidth (sent per node), max of nodes", Rate, Lower, Full),
            percentiles(field!(bandwidth.sent_bytes_per_second), "bandwidth-p50", "bandwidth", "Bandwidth of a node in one second", Rate, [Listed, Listed]),
            one(field!(bandwidth.cluster_wire_bytes_per_second), "bandwidth-cluster", "Bandwidth of the whole cluster", Rate, Lower, Full),
            one(field!(bandwidth.zstd_saved_share), "zstd-saved", "Bandwidth that zstd saves", Share, Higher, Full),
            one(field!(bandwidth.packets_per_node_per_second), "packets", "IP packets per node and second", Plain, Lower, Matrix),
            one(field!(bandwidth.messages_per_node_per_second), "messages", "Messages per node and second", Plain, Lower, Listed),
            one(field!(bandwidth.copies_per_write), "write-copies", "Copies of a write for each node", Precise, Lower, Main),
            one(field!(bandwidth.mesh_peers), "mesh", "Peers in the mesh of a node, mean", Precise, Neither, Matrix),
            one(field!(bandwidth.duplicates_per_write), "duplicates", "Copies of a write for each node, beyond the first", Precise, Lower, Listed),
            one(field!(bandwidth.control_messages_per_write), "control", "Messages per write that carry no write", Plain, Lower, Listed),
            one(("bandwidth.wire_bytes_per_write_byte", |of| of.bandwidth.wire_bytes_per_write_byte.as_ref()), "write-multiple", "Sent per node for a write, as a multiple of its size", Precise, Lower, Main),
            one(field!(bandwidth.reported_wire_bytes), "bandwidth-total", "Sent by all nodes in the measured phase", Bytes, Lower, Full),
            one(field!(bandwidth.across_zones_wire_bytes), "bandwidth-across", "Sent to other zones in the measured phase, all nodes", Bytes, Lower, Main),
            one(field!(bandwidth.across_zones_cost_per_month), "cost-across", "Monthly cost between zones, in your currency", Precise, Lower, Matrix),
            one(field!(bandwidth.across_zones_cost), "cost-across-phase", "Cost between zones in the measured phase, in your currency", Precise, Lower, Subject),
            one(field!(bandwidth.kernel_wire_bytes), "kernel-total", "Sent by all nodes in the measured phase, as the kernel counted", Bytes, Neither, Full),
            one(field!(transport.messages_dropped), "dropped", "Messages dropped", Count, Lower, Full),
            one(field!(checks_per_period), "checks", "Liveness checks per period, whole cluster", Plain, Neither, Full),
        ]),
        section_of(Basis::Bytes, "The same bytes by layer", [
            one(field!(bandwidth.layers_bytes_per_node_per_second.payload), "payload", "Messages", Rate, Lower, Full),
            one(field!(bandwidth.layers_bytes_per_node_per_second.quic), "quic", "With headers of QUIC or TCP", Rate, Lower, Full),
            one(field!(bandwidth.layers_bytes_per_node_per_second.wire), "layer-wire", "With UDP and IP headers", Rate, Lower, Full),
        ]),
        section_of(Basis::Bytes, "The same bytes by cause", [shares(variants).into_iter().map(|(cause, share)| of_cause(cause, share)).collect()]),
        section("Convergence of writes", [
            with_basis(Basis::Facts, one(field!(convergence.writes), "writes", "Writes", Count, Neither, Main)),
            times(field!(convergence.pairs_us), "delivery", "Delivery (one node has a write)", [Main, Main]),
            mean_delivery(),
            one(field!(convergence.reliability), "reliability", "Share of live nodes that a write reaches", Share, Higher, Listed),
            one(field!(convergence.lowest_reliability), "reliability-lowest", "Share of live nodes that a write reaches, lowest in any fiftieth", Share, Higher, Subject),
            times(field!(convergence.t50_us), "convergence-50", "A write reaches 50 % of the nodes", [Compared, Full]),
            times(field!(convergence.t90_us), "convergence-90", "A write reaches 90 % of the nodes", [Full, Full]),
            times(field!(convergence.t95_us), "convergence-95", "A write reaches 95 % of the nodes", [Listed, Listed]),
            times(field!(convergence.t99_us), "convergence-99", "A write reaches 99 % of the nodes", [Compared, Full]),
            times(field!(convergence.t100_us), "convergence", "Convergence (all nodes have a write)", [Matrix, Compared]),
            one(("convergence.last_hops", |of| of.convergence.last_hops.as_ref()), "hops", "Hops of the last delivery of a write, mean", Precise, Lower, Main),
            one(("convergence.last_times.distance_us", |of| Some(&of.convergence.last_times.as_ref()?.distance_us)), "last-distance", "Last delivery of a write: latency of the paths, mean", Micros, Lower, Full),
            one(("convergence.last_times.links_us", |of| Some(&of.convergence.last_times.as_ref()?.links_us)), "last-links", "Last delivery of a write: limited uplinks and downlinks, mean", Micros, Lower, Full),
            one(("convergence.last_times.windows_us", |of| Some(&of.convergence.last_times.as_ref()?.windows_us)), "last-windows", "Last delivery of a write: TCP's windows, mean", Micros, Lower, Full),
            one(("convergence.last_times.losses_us", |of| Some(&of.convergence.last_times.as_ref()?.losses_us)), "last-losses", "Last delivery of a write: lost packets, mean", Micros, Lower, Full),
            one(("convergence.last_times.nodes_us", |of| Some(&of.convergence.last_times.as_ref()?.nodes_us)), "last-nodes", "Last delivery of a write: in the nodes, mean", Micros, Lower, Full),
            one(field!(convergence.unconverged_writes), "missing", "Writes that some node lacked at the end", Count, Lower, Matrix),
            one(field!(convergence.missed_by_new_nodes), "missing-new", "Writes that new nodes missed, each node counted", Count, Lower, Main),
            one(field!(convergence.disappeared), "disappeared", "Writes that disappeared again, each node counted", Count, Lower, Main),
            one(field!(convergence.disappeared_of_healthy), "disappeared-healthy", "The same, without writers and nodes with a fault", Count, Lower, Full),
            one(field!(convergence.refused_writes), "refused", "Writes that nodes refused", Count, Lower, Full),
            one(field!(convergence.unmade_writes), "unmade", "Writes that were never made", Count, Lower, Compared),
            one(field!(staleness?.share), "stale", "Stale reads", Share, Lower, Main),
        ]),
        section("Messages that wait for gossip", [
            one(field!(queues?.members.mean), "queue-members", "Waiting messages about members, mean", Precise, Lower, Full),
            one(field!(queues?.members.max), "queue-members-max", "Waiting messages about members, max", Count, Lower, Full),
            one(field!(queues?.intents.mean), "queue-intents", "Waiting joins and leaves, mean", Precise, Lower, Full),
            one(field!(queues?.intents.max), "queue-intents-max", "Waiting joins and leaves, max", Count, Lower, Full),
            one(field!(queues?.writes.mean), "queue-writes", "Waiting writes, mean", Precise, Lower, Full),
            one(field!(queues?.writes.max), "queue-writes-max", "Waiting writes, max", Count, Lower, Full),
            one(field!(queues?.dropped), "queue-dropped", "Messages dropped from long queues", Count, Lower, Full),
            one(field!(queues?.warnings), "queue-warnings", "Log lines about long queues, all nodes", Count, Lower, Full),
        ]),
        section("Detection of failures", [
            with_basis(Basis::Facts, one(field!(detection.failures), "failures", "Dead nodes", Count, Neither, Main)),
            times(field!(detection.first_suspect_us), "first-suspect", "First node suspects it", [Compared, Full]),
            times(field!(detection.first_dead_us), "first-dead", "First node declares it dead", [Main, Full]),
            times(field!(detection.half_dead_us), "detection-50", "Half of the nodes know that it is dead", [Subject, Full]),
            times(field!(detection.most_dead_us), "detection-99", "99 % of the nodes know that it is dead", [Subject, Full]),
            times(field!(detection.all_dead_us), "detection", "Detection (all nodes know of a death)", [Matrix, Full]),
            times(field!(detection.pairs_us), "detection-one", "Detection by one node", [Compared, Compared]),
            failures(variants),
            one(field!(detection.undetected), "unnoticed", "Dead nodes that some node missed", Count, Lower, Matrix),
            one(field!(detection.partition_50_us), "partition-50", "Half of the views show a partition", Micros, Lower, Subject),
            one(field!(detection.partition_99_us), "partition-99", "99 % of the views show a partition", Micros, Lower, Subject),
            one(field!(detection.partition_us), "partition", "All nodes know of a partition", Micros, Lower, Subject),
            one(field!(detection.false_suspicions), "false-suspect", "False suspicions of live nodes", Count, Lower, Main),
            one(field!(detection.false_positives), "false-dead", "False deaths of live nodes", Count, Lower, Matrix),
            one(field!(detection.false_positives_by_several), "false-dead-several", "False deaths of live nodes by several nodes", Count, Lower, Full),
            one(field!(detection.false_positives_by_tenth), "false-dead-tenth", "False deaths of live nodes by more than 10 % of the nodes", Count, Lower, Full),
            one(field!(detection.false_positives_by_majority), "false-dead-majority", "False deaths of live nodes by a majority", Count, Lower, Subject),
            one(field!(detection.false_positive_observers_max), "false-dead-observers", "Nodes that believed the same false death, max", Count, Lower, Subject),
            one(("detection.deaths_in_reach.nodes", |of| Some(&of.detection.deaths_in_reach.as_ref()?.nodes)), "false-dead-in-reach", "False deaths of live nodes, as in the first sentence", Count, Lower, Listed),
            one(field!(detection.false_deaths_of_healthy), "false-dead-healthy", "False deaths of nodes without a fault, each observer counted", Count, Lower, Main),
            one(field!(detection.false_deaths_per_outage), "false-dead-per-outage", "False deaths of healthy nodes per outage", Plain, Lower, Subject),
            one(field!(detection.recovery_95_us), "recovery-95", "Recovery of 95 % of the views", Micros, Lower, Subject),
            one(field!(detection.recovery_99_us), "recovery-99", "Recovery of 99 % of the views", Micros, Lower, Subject),
            one(field!(detection.recovery_us), "recovery-100", "Recovery of all views", Micros, Lower, Subject),
            recovery("recovery", "Recovery after the end of a fault"),
            one(field!(detection.false_positives_per_node_hour), "false-dead-rate", "False deaths of live nodes, per node and hour", Plain, Lower, Full),
            one(field!(detection.false_dead_pairs), "false-dead-pairs", "Live nodes declared dead, each observer counted", Count, Lower, Full),
            one(field!(detection.false_dead_pairs_at_healthy), "false-dead-pairs-healthy", "The same, observers without a fault", Count, Lower, Full),
            one(field!(detection.false_deaths_of_healthy_at_healthy), "false-dead-both-healthy", "The same, at observers without a fault", Count, Lower, Full),
        ]),
        section("Faults, and the time from their end until they healed", [faults(variants)]),
        section("Nodes that came and went", [
            one(("turnover.joined", |of| (of.turnover.joined + of.turnover.left > 0).then_some(&of.turnover.joined)), "joined", "Nodes that joined", Count, Neither, Subject),
            one(("turnover.left", |of| (of.turnover.joined + of.turnover.left > 0).then_some(&of.turnover.left)), "left", "Nodes that left", Count, Neither, Subject),
            one(("turnover.restarts", |of| (of.turnover.restarts > 0).then_some(&of.turnover.restarts)), "restarts", "Restarts", Count, Neither, Full),
            one(("turnover.restarts_declared_dead", |of| (of.turnover.restarts > 0).then_some(&of.turnover.restarts_declared_dead)), "restarts-dead", "Restarted nodes that were declared dead", Count, Neither, Main),
            times(field!(turnover.restart_dead_us), "restart-dead", "A restarted node was declared dead after", [Main, Main]),
            described(outages(times(field!(turnover.restart_missing_us), "restart-missing", "A restarted node was missing for", [Matrix, Main]))),
            times(field!(turnover.known_us), "join-known", "All nodes know a new node", [Main, Full]),
            times(field!(turnover.knows_us), "join-knows", "A new node knows all nodes", [Main, Full]),
            times(field!(turnover.data_us), "data", "A new or restarted node has all data", [Main, Main]),
            times(field!(turnover.missed_us), "leave-known", "All nodes know that a node left", [Main, Full]),
        ]),
        section("What nodes believed at the end, in pairs", [
            one(field!(membership.alive_pairs), "pairs-right", "Live, and believed to be alive", Count, Higher, Full),
            one(field!(membership.suspect_pairs), "pairs-suspected", "Live, and suspected", Count, Lower, Full),
            one(field!(membership.wrongly_gone_pairs), "pairs-gone", "Live, and believed to be dead or gone", Count, Lower, Full),
            one(field!(membership.unknown_pairs), "pairs-unknown", "Live, and not known", Count, Lower, Full),
            one(field!(membership.phantom_pairs), "pairs-phantom", "Gone, and believed to be alive", Count, Lower, Full),
            one(field!(membership.old_life_pairs), "pairs-outdated", "Restarted, and not known to be", Count, Lower, Full),
        ]),
        section("Election", [
            one(field!(election?.elections), "elections", "Elections", Count, Neither, Subject),
            times(field!(election?.agreement_us), "leader-known", "All nodes follow a new leader", [Subject, Full]),
            one(field!(election?.without_leader_us), "leaderless", "Time without a leader", Micros, Lower, Subject),
            one(field!(election?.two_leaders_us), "two-leaders", "Time with two leaders", Micros, Lower, Subject),
            one(field!(election?.not_following), "not-following", "Nodes that did not follow the leader at the end", Count, Lower, Full),
        ]),
        section("Shards", [
            one(field!(shards?.failovers), "failovers", "Failovers", Count, Neither, Main),
            outages(times(field!(shards?.unserved_us), "unserved", "A shard without a primary is served again", [Matrix, Main])),
            times(field!(shards?.recovery_us), "recovery-shards", "First suspicion until all shards are served", [Main, Full]),
            one(field!(shards?.unserved_at_end), "unserved-at-end", "Shards without a primary at the end", Count, Lower, Matrix),
            outage(field!(shards?.refused_us), "queries-refused", "All queries were refused for", Matrix),
            outage(field!(shards?.lost_writes_us), "lost-writes", "A cut-off primary accepted writes that are lost, for", Main),
            one(field!(shards?.shards), "shards", "Shards", Count, Neither, Full),
        ]),
        section("Consensus", [
            one(field!(consensus?.proposals), "proposals", "Slots (numbered decisions) with proposals", Count, Neither, Subject),
            one(field!(consensus?.settled), "settled", "Slots that all nodes settled", Count, Higher, Main),
            times(field!(consensus?.agreement_us), "agree", "All nodes act on a value", [Subject, Full]),
            times(field!(consensus?.first_us), "agree-first", "First node acts on a value", [Full, Full]),
            one(field!(consensus?.acted_on_two), "acted-on-two", "Slots in which nodes acted on different values", Count, Lower, Full),
        ]),
        section("Conflicts on shared keys", [
            one(field!(conflicts?.writes), "shared-writes", "Writes to shared keys", Count, Neither, Full),
            one(field!(conflicts?.concurrent_pairs), "conflicts", "Pairs of concurrent writes to a shared key", Count, Neither, Subject),
            one(field!(conflicts?.reported_pairs), "conflicts-reported", "Pairs reported as a conflict", Count, Neither, Full),
            one(field!(conflicts?.missed_pairs), "conflicts-missed", "Pairs that no node reported as a conflict", Count, Lower, Subject),
            one(field!(conflicts?.invented_pairs), "conflicts-invented", "Conflicts reported between writes in sequence", Count, Lower, Full),
        ]),
        section("Epidemic, in rounds", [
            rounds(field!(epidemic?.rounds_to_50), "rounds-50", "Rounds until half knew, mean", Matrix),
            rounds(field!(epidemic?.rounds_to_90), "rounds-90", "Rounds until 90 % knew, mean", Full),
            rounds(field!(epidemic?.rounds_to_99), "rounds-99", "Rounds until 99 % knew, mean", Matrix),
            rounds(field!(epidemic?.rounds_to_100), "rounds", "Rounds until all knew, mean", Matrix),
            one(field!(epidemic?.rounds_to_100.reached), "reached", "Repetitions in which all knew", Count, Neither, Full),
            one(field!(epidemic?.complete), "complete", "Share of repetitions in which all knew", Share, Higher, Matrix),
            rounds(field!(epidemic?.rounds_to_learn), "delay", "Rounds until a node knew, mean over nodes", Matrix),
            rounds(field!(epidemic?.rounds_to_last), "delay-last", "Rounds until the last informed node knew", Matrix),
            one(field!(epidemic?.repetitions), "repetitions", "Repetitions", Count, Neither, Full),
            one(field!(epidemic?.copies_per_node), "copies", "Copies per node until the last node knew", Precise, Lower, Matrix),
            one(field!(epidemic?.traffic), "traffic", "Copies per node in all", Precise, Lower, Matrix),
            one(field!(epidemic?.residue), "residue", "Share that never knew", Precise, Lower, Matrix),
        ]),
        section("Boot", [
            one(field!(boot.seconds), "boot", "All nodes are up after their start", Seconds, Lower, joins),
            times(field!(boot.know_all_us), "boot-known", "A node knows all nodes after its start", [joins, Full]),
            one(field!(boot.nodes_up), "boot-nodes", "Nodes up", Count, Higher, Full),
            one(field!(boot.wire_bytes_per_node), "boot-bytes", "Sent per node until all are up", Bytes, Lower, joins),
            one(field!(boot.settle_seconds), "settle", "Traffic is steady", Seconds, Lower, Full),
        ]),
        section_of(Basis::Facts, "This machine", [
            times(field!(scheduler_lag_us), "lag", "Nodes woken late by", [Exported, Full]),
            one(field!(measured_seconds), "measured", "Measured", Seconds, Neither, Full),
            one(("wall_seconds", |of| Some(&of.load.wall_seconds)), "wall", "Measured, on the wall clock", Seconds, Neither, Full),
            one(("cpu_seconds", |of| Some(&of.load.cpu_seconds)), "cpu", "CPU time", Seconds, Lower, Compared),
            one(("machine_busy_share", |of| Some(&of.load.machine_busy_share)), "busy", "Cores busy", Share, Neither, Full),
            one(("foreign_share", |of| Some(&of.load.foreign_share)), "foreign", "Cores busy with other programs", Share, Neither, Full),
            one(("peak_rss_bytes", |of| Some(&of.load.peak_rss_bytes)), "memory", "Peak memory", Bytes, Lower, Compared),
        ]),
    ]
}

fn section<const N: usize>(title: &'static str, figures: [Vec<Figure>; N]) -> Section {
    Section { title, figures: figures.concat() }
}

/// A section whose figures are not based on times.
fn section_of<const N: usize>(basis: Basis, title: &'static str, figures: [Vec<Figure>; N]) -> Section {
    Section { title, figures: with_basis(basis, figures.concat()) }
}

fn with_basis(basis: Basis, mut figures: Vec<Figure>) -> Vec<Figure> {
    figures.iter_mut().for_each(|figure| figure.basis = basis);
    figures
}

fn one<N: Number>(
    (path, field): Field<N>,
    name: &str,
    label: &str,
    unit: Unit,
    better: Better,
    level: Level,
) -> Vec<Figure> {
    vec![Figure::new(path, name, label, (unit, better, level), move |of| field(of)?.measured())]
}

/// The percentiles of times. The short name alone means the median.
fn times(field: Field<Summary>, name: &str, label: &str, levels: [Level; 2]) -> Vec<Figure> {
    percentiles(field, name, name, label, Unit::Micros, levels)
}

/// The percentiles of a [`Summary`], with the levels of the median and of the 99th percentile. `median` is the short name of the median,
/// and those of the others begin with `name`.
fn percentiles(
    (path, summary): Field<Summary>,
    median: &str,
    name: &str,
    label: &str,
    unit: Unit,
    [p50, p99]: [Level; 2],
) -> Vec<Figure> {
    let mut figures = Vec::new();
    for (key, level) in [
        ("p50", p50),
        ("p90", Level::Exported),
        ("p99", p99),
        ("p999", Level::Exported),
        ("max", Level::Full),
    ] {
        let name = if key == "p50" { median.to_owned() } else { format!("{name}-{key}") };
        let read = move |of: &Variant| percentile(summary(of)?, key);
        figures.push(Figure::new(
            &format!("{path}.{key}"),
            &name,
            &format!("{label}, {key}"),
            (unit, Better::Lower, level),
            read,
        ));
    }
    figures
}

/// Times without service. The table of several runs also shows the longest one.
fn outages(mut figures: Vec<Figure>) -> Vec<Figure> {
    figures
        .iter_mut()
        .filter(|figure| figure.path.ends_with(".max"))
        .for_each(|figure| figure.level = Level::Listed);
    figures
}

/// Times without service of which a run usually has one. The table of several runs also shows the longest one.
fn outage((path, summary): Field<Summary>, name: &str, label: &str, level: Level) -> Vec<Figure> {
    let (longest, label_of_longest) = (format!("{name}-max"), format!("{label}, longest"));
    let both = [("p50", name, label, level), ("max", &longest, &label_of_longest, Level::Listed)];
    let of_one = both.map(|(key, name, label, level)| {
        let kind = (Unit::Micros, Better::Lower, level);
        Figure::new(&format!("{path}.{key}"), name, label, kind, move |of| percentile(summary(of)?, key))
    });
    of_one.into()
}

/// The same figures without a direction of improvement. Comparisons leave them out.
fn described(mut figures: Vec<Figure>) -> Vec<Figure> {
    figures.iter_mut().for_each(|figure| figure.better = Better::Neither);
    figures
}

/// The mean time until a write reached a node. Missing deliveries would make it longer.
fn mean_delivery() -> Vec<Figure> {
    let kind = (Unit::Micros, Better::Lower, Level::Listed);
    let (path, label) = ("convergence.pairs_us.mean", "Delivery (one node has a write), mean");
    vec![Figure::new(path, "delivery-mean", label, kind, |of| {
        let Summary { count, mean, at_least, .. } = of.convergence.pairs_us;
        let mean = Measured { value: mean as f64, is_bound: at_least.is_some(), is_of_all: false };
        (count > 0).then_some(mean)
    })]
}

/// A percentile that includes events which had not happened when the run ended.
fn percentile(times: &Summary, key: &str) -> Option<Measured> {
    let Summary { count, p50, p90, p99, p999, max, at_least, .. } = times.of_all();
    let time = match key {
        "p50" => p50,
        "p90" => p90,
        "p99" => p99,
        "p999" => p999,
        _ => max,
    };
    let measured =
        Measured { value: time as f64, is_bound: times.is_bound(time), is_of_all: at_least.is_some() };
    (count > 0 || at_least.is_some()).then_some(measured)
}

/// The time from the end of a fault until no live node was considered dead. If the run ended first, it is a lower bound.
fn recovery(name: &str, label: &str) -> Vec<Figure> {
    let kind = (Unit::Micros, Better::Lower, Level::Matrix);
    vec![Figure::new("detection.no_false_death_us", name, label, kind, |of| {
        let Detection { no_false_death_us, at_least, .. } = &of.detection;
        match at_least {
            // A live node that is considered dead at the end keeps the views from healing.
            Some(all) if no_false_death_us.is_none() => {
                Some(Measured { value: all.recovery_us as f64, is_bound: true, is_of_all: true })
            }
            _ => no_false_death_us.measured(),
        }
    })]
}

/// The mean number of rounds until an event.
fn rounds((path, rounds): Field<Rounds>, name: &str, label: &str, level: Level) -> Vec<Figure> {
    let kind = (Unit::Precise, Better::Lower, level);
    vec![Figure::new(&format!("{path}.mean"), name, label, kind, move |of| {
        rounds(of).filter(|all| all.reached > 0)?.mean.measured()
    })]
}

/// The bytes for a cause. Tables leave out a cause with a small share.
fn of_cause(cause: &str, share: f64) -> Figure {
    let level = if share < SMALL_SHARE { Level::Exported } else { Level::Compared };
    let (path, name, label) = (cause_path(cause), format!("{OF_CAUSE}{cause}"), format!("Sent for {cause}"));
    let cause = cause.to_owned();
    let mut figure = Figure::new(&path, &name, &label, (Unit::Rate, Better::Lower, level), move |of| {
        of.bandwidth.by_cause_bytes_per_node_per_second.get(&cause)?.measured()
    });
    figure.basis = Basis::Bytes;
    figure
}

/// The times of single failures. Results have them if there are too few failures for percentiles.
fn failures(variants: &[Variant]) -> Vec<Figure> {
    let all = variants.iter().map(|variant| &variant.detection.each).max_by_key(|all| all.len());
    let all = all.map_or(&[][..], Vec::as_slice);
    let main = if (2..=FAILURES_LISTED).contains(&all.len()) { Level::Main } else { Level::Full };
    let mut figures = Vec::new();
    for (index, FailureTimes { node, .. }) in all.iter().enumerate() {
        for (key, label, level) in [
            ("first_suspect_us", format!("First node suspects node {node}"), Level::Full),
            ("first_dead_us", format!("First node declares node {node} dead"), Level::Full),
            ("all_dead_us", format!("All nodes know that node {node} is dead"), main),
        ] {
            let (path, kind) =
                (format!("detection.each.{index}.{key}"), (Unit::Micros, Better::Neither, level));
            figures.push(Figure::new(&path, "", &label, kind, move |of| {
                let FailureTimes { first_suspect_us, first_dead_us, all_dead_us, .. } =
                    of.detection.each.get(index)?;
                match key {
                    "first_suspect_us" => first_suspect_us.measured(),
                    "first_dead_us" => first_dead_us.measured(),
                    _ => all_dead_us.measured(),
                }
            }));
        }
    }
    figures
}

/// A time relative to the start of the measured phase.
fn moment(us: i64) -> String {
    let sign = if us < 0 { "−" } else { "" };
    sign.to_owned() + &units::duration_us(us.unsigned_abs())
}

/// One figure for each of the first faults. Charts mark a fault with its number.
fn faults(variants: &[Variant]) -> Vec<Figure> {
    let all = variants.iter().map(|variant| &variant.faults).max_by_key(|all| all.len());
    let mut figures = Vec::new();
    for (index, fault) in all.into_iter().flatten().take(FAULTS_MAX).enumerate() {
        let FaultReport { kind, nodes, at_us, until_us, .. } = fault;
        let until = until_us.map_or_else(String::new, |until| format!(" to {}", moment(until)));
        let label = format!("{}: {kind} of {nodes} nodes, {}{until}", index + 1, moment(*at_us));
        let (path, kind) =
            (format!("faults.{index}.healed_us"), (Unit::Micros, Better::Neither, Level::Full));
        figures
            .push(Figure::new(&path, "", &label, kind, move |of| of.faults.get(index)?.healed_us.measured()));
    }
    figures
}
