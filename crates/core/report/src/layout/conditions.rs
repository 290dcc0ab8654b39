//! Describes the benchmark conditions. Quantities that differ between rows, zones or groups appear as ranges.

use std::iter;

use itertools::Itertools;
use rumormill_results::{
    Conditions, Network, Row, Summary, SummaryKind, metric,
    text::{capitalize, list},
    units::{self, age, short_bits, short_bytes, short_number, short_percent, time},
};
use rumormill_scenario::{MAX_REAL_FULL_STATE_NODES, PRESET_AGE, PlannedFault, Setting, key, presets};

use super::{Fact, load};
use crate::format::{cluster_sizes, range};

/// Further settings are only counted, since the scenario file lists them all.
const MAX_SETTINGS: usize = 6;

/// Handshakes are worth mentioning above this share of the traffic.
const COSTLY_HANDSHAKES_FRACTION: f64 = 0.5;

pub(super) fn describe(summary: &Summary) -> Vec<Fact> {
    let clusters = summary.conditions();
    let rows = summary.checked_rows();
    let strategies =
        summary.rows.iter().filter(|row| row.setup.is_some()).map(Row::strategy).unique().collect_vec();
    let strategy = if let [only] = strategies[..] { only } else { None };
    let mut facts = cluster_facts(&clusters, strategy, zstd_savings(&rows));

    let ages = clusters.iter().filter_map(|cluster| cluster.workload.age_seconds);
    if let Some(age) = range(ages, age).filter(|_| depends_on_age(summary)) {
        facts.push(Fact::new("history", format!("cluster age {age}")));
    }
    facts.extend(missing_state(&rows).into_iter().map(|text| Fact::new("caveat", text)));
    facts.extend(
        resent_writes(&rows).into_iter().chain(handshakes(&rows)).map(|text| Fact::new("caveat", text)),
    );
    if summary.is_simulated_by_default {
        let reason = format!(
            "simulated above {MAX_REAL_FULL_STATE_NODES} nodes, where full is too slow on real ones; \
             pass --on local to run them anyway"
        );
        facts.push(Fact::new("backend", reason));
    }

    if !summary.is_load_test() {
        facts.extend(runs(summary).map(|text| Fact::new("runs", text)));
        facts.extend(untimed_outages(&summary.rows).map(|text| Fact::new("crashes", text)));
    } else {
        facts.extend(load::state_rule(summary).map(|text| Fact::new("state", text)));
        facts.push(Fact::new("to pass", load::criteria(summary)));
    }
    facts
}

/// The write rate, the state and the kind of nodes, as a sentence.
pub(super) fn setting(summary: &Summary) -> String {
    let clusters = summary.conditions();
    let Some(nodes) = cluster_sizes(&clusters) else { return String::new() };
    let kinds = clusters.iter().map(|cluster| kind_of_nodes(cluster)[0]).unique().join(" or ");
    let state = state(&clusters).map(|size| format!(", each with {size} of state")).unwrap_or_default();
    match total_rate(&clusters) {
        Some(rate) => format!("{rate} on {nodes} {kinds} nodes{state}."),
        None => format!("{nodes} idle {kinds} nodes{state}."),
    }
}

/// Names the variants that have less state than those that they are compared with.
fn missing_state(rows: &[&Row]) -> Vec<String> {
    let workloads = rows.iter().filter(|row| !row.has_state() && rows.iter().any(|other| other.has_state()));
    let phrases = workloads.filter_map(|row| {
        let workload = &row.cluster()?.workload;
        let last_values = workload.age_seconds.filter(|_| workload.resent_writes.is_none());
        Some((last_values.map(age), row.variant.clone()))
    });

    let groups = phrases.unique().into_group_map().into_iter().sorted();
    let describe = |(age, names): (Option<String>, Vec<String>)| match age {
        Some(age) => {
            format!("only the keys written in a cluster.age of {age} are state for {}", list(&names))
        }
        None => format!("no state to replicate for {}", list(&names)),
    };
    groups.map(describe).collect()
}

/// Says what a log of earlier writes costs, because its length is a choice that the protocol leaves to its users.
fn resent_writes(rows: &[&Row]) -> Option<String> {
    let count = |row: &Row| row.cluster()?.workload.resent_writes;
    let rows: Vec<_> = rows.iter().copied().filter(|row| count(row).is_some()).collect();
    let writes = counted(rows.iter().filter_map(|row| count(row)), "write", "writes")?;
    let share = range(rows.iter().filter_map(|row| share_of(row, "members")), whole_percent)?;
    let names = list(&rows.iter().map(|row| row.variant.clone()).unique().collect_vec());
    Some(format!(
        "{share} of the bandwidth of {names} is push/pull, which resends the last {writes}; that history \
         is the application's choice, not the protocol's"
    ))
}

/// Names the variants whose traffic would be much lower over plain UDP.
fn handshakes(rows: &[&Row]) -> Option<String> {
    let costly = rows.iter().filter_map(|row| {
        Some((row, share_of(row, "quic-handshake").filter(|share| *share > COSTLY_HANDSHAKES_FRACTION)?))
    });
    let share = range(costly.clone().map(|(_, share)| share), whole_percent)?;
    let names = list(&costly.map(|(row, _)| row.variant.clone()).unique().collect_vec());
    Some(format!("{share} of the bandwidth of {names} is QUIC handshakes"))
}

fn share_of(row: &Row, message_type: &'static str) -> Option<f64> {
    let total = row.metrics.number(metric::BANDWIDTH).filter(|total| *total > 0.0)?;
    Some(row.metrics.number(metric::BANDWIDTH_FOR.of_type(message_type))? / total)
}

fn whole_percent(fraction: f64) -> String {
    format!("{:.0}%", 100.0 * fraction)
}

fn zstd_savings(rows: &[&Row]) -> Option<String> {
    let saved = rows.iter().filter_map(|row| row.metrics.exact(metric::ZSTD_SAVED));
    let percentages = saved.map(|fraction| (100.0 * fraction).round() as i64).unique().collect_vec();
    let limit = if percentages.len() > 1 { "up to " } else { "" };
    Some(format!("zstd saves {limit}{}%", percentages.iter().max()?))
}

/// Whether `cluster.age` matters because whole digests are sent, or the user rather than a preset has set it.
fn depends_on_age(summary: &Summary) -> bool {
    let is_built_in = summary.is_load_test() || presets().any(|preset| preset == summary.scenario);
    let mut ages = summary.rows.iter().filter_map(|row| row.cluster()?.workload.age_seconds);
    let is_preset_age = is_built_in && ages.all(|age| age == PRESET_AGE.as_secs_f64());
    let mut settings = summary.rows.iter().flat_map(|row| &row.setup).flat_map(|setup| &setup.settings);
    summary.rows.iter().any(|row| row.strategy() == Some("digest"))
        || !is_preset_age && settings.any(|setting| setting.key == key::AGE.path)
}

/// Says which outages have no detection latency, or that there were none to time.
fn untimed_outages(rows: &[Row]) -> Option<String> {
    let mut parts = Vec::new();
    if rows.iter().any(omits_detection) {
        parts.push("none, so detection wasn't measured (see phases.crash_round)".to_owned());
    }

    let samples = rows.iter().map(|row| row.samples).filter(|samples| samples.runs > 0);
    let short =
        counted(samples.clone().map(|samples| samples.short_restarts), "restart was", "restarts were");
    let limit = time(PlannedFault::MIN_LONG_RESTART.as_secs_f64());
    parts.extend(short.map(|short| format!("{short} too short to time (under {limit})")));

    let early = counted(samples.clone().map(|samples| samples.early_crashes), "crash", "crashes");
    parts.extend(early.map(|early| format!("{early} came too soon after a join or restart to time")));
    let dead = counted(samples.map(|samples| samples.already_dead_crashes), "node was", "nodes were");
    parts.extend(
        dead.map(|dead| format!("{dead} considered dead before crashing, which leaves nothing to time")),
    );
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// Whether the nodes report crashes, but the scenario has neither its own nor a crash round.
fn omits_detection(row: &Row) -> bool {
    row.cluster().is_some_and(|cluster| cluster.omits_crash_round)
        && row.metrics.number(metric::FAILURES) == Some(0.0)
        && row.samples.early_crashes + row.samples.already_dead_crashes == 0
}

/// The cluster, network and workload of these rows, plus their faults, common settings and models if they
/// have any.
pub fn describe_clusters(clusters: &[&Conditions]) -> Vec<Fact> {
    cluster_facts(clusters, None, None)
}

/// `strategy` is the sync strategy, if all clusters have the same.
fn cluster_facts(clusters: &[&Conditions], strategy: Option<&str>, savings: Option<String>) -> Vec<Fact> {
    if clusters.is_empty() {
        return Vec::new();
    }
    let mut kinds = clusters.iter().copied().map(kind_of_nodes).unique().filter_map(|kind| {
        nodes(&Vec::from_iter(clusters.iter().copied().filter(|cluster| kind_of_nodes(cluster) == kind)))
    });
    let programs = clusters.iter().filter_map(|cluster| cluster.program.clone()).unique().collect_vec();
    let models = clusters.iter().filter_map(|cluster| cluster.model_of.clone()).unique().collect_vec();

    let mut facts = vec![
        Fact::new("cluster", kinds.join("; ")),
        Fact::new("network", network(clusters)),
        Fact::new("workload", workload(clusters, savings)),
        Fact::new("gossip", gossip(clusters, strategy)),
        Fact::new("values", value_files(clusters)),
        Fact::new("trace", clusters.iter().copied().filter_map(trace).unique().join("; ")),
        Fact::new("events", faults(clusters)),
        Fact::new("settings", common_settings(clusters.iter().map(|cluster| &cluster.settings))),
        Fact::new("program", programs.join(", ")),
        Fact::new("model of", models.join(", ")),
    ];

    let caveats = clusters.iter().filter_map(|cluster| cluster.limitations.as_ref()).unique().collect_vec();
    for &caveat in &caveats {
        // A row that combines two features has the limitations of both.
        if !caveats.iter().any(|&other| other != caveat && other.contains(caveat)) {
            facts.push(Fact::new("caveat", caveat));
        }
    }
    let others = clusters.iter().flat_map(|cluster| &cluster.caveats).unique().collect_vec();
    facts.extend(others.into_iter().map(|text| Fact::new("caveat", text)));
    if clusters.iter().any(|cluster| cluster.is_nondeterministic) {
        facts.push(Fact::new("caveat", "the library isn't deterministic, so a rerun can give other figures"));
    }
    facts.extend(omitted_recovery(clusters).map(|text| Fact::new("caveat", text)));
    if clusters.iter().filter_map(|cluster| cluster.trace.as_ref()).any(|trace| trace.lacks_snapshot) {
        facts.push(Fact::new("caveat", "the trace has no snapshot, so only the keys it wrote are counted"));
    }
    facts.retain(|fact| !fact.text.is_empty());
    facts
}

/// Says that the measured phase ends too early to show what the faults cost.
fn omitted_recovery(clusters: &[&Conditions]) -> Option<String> {
    let margins = clusters
        .iter()
        .filter_map(|cluster| Some(cluster.measured_seconds - cluster.late_fault_end_seconds?));
    let margin_seconds = margins.reduce(f64::min)?.round();
    let when = match margin_seconds {
        ..0.0 => format!("{} before the last fault does, so bandwidth omits", time(-margin_seconds)),
        0.0 => "with the last fault, so bandwidth omits".to_owned(),
        _ => format!("{} after the last fault, so bandwidth may omit part of", time(margin_seconds)),
    };
    Some(format!("the measurement ends {when} the recovery"))
}

/// The nodes, the writes and the network in one line, with anything that is modeled although it looks real.
pub(super) fn brief(summary: &Summary) -> String {
    let clusters = summary.conditions();
    let mut parts = vec![network(&clusters)];
    let stepped = clusters.iter().find(|cluster| !cluster.is_simulated() && !cluster.is_real_time());
    parts.extend(stepped.map(|cluster| kind_of_nodes(cluster)[1].to_owned()));
    let models = clusters.iter().filter_map(|cluster| cluster.model_of.as_ref());
    parts.extend(models.unique().map(|original| format!("model of {original}")));
    format!("{} {}.", setting(summary), capitalize(&parts.join("; ")))
}

/// An adjective for the nodes, and how their figures come about.
fn kind_of_nodes(cluster: &Conditions) -> [&'static str; 2] {
    if cluster.is_simulated() {
        ["simulated", "bytes and latency modeled"]
    } else if cluster.is_real_time() {
        ["real", "measured in real time"]
    } else {
        ["real", "bytes measured, latency modeled"]
    }
}

/// Describes clusters with the same kind of nodes.
fn nodes(clusters: &[&Conditions]) -> Option<String> {
    let [kind, method] = kind_of_nodes(clusters.first()?);
    let mut text = format!("{} {kind} nodes", cluster_sizes(clusters)?);
    let agents = counted(clusters.iter().map(|cluster| cluster.agents), "agent", "agents");
    text.extend(agents.map(|agents| format!(" on {agents}")));
    text.extend(state(clusters).map(|size| format!(" with {size} each")));

    let fidelities = clusters.iter().filter_map(|cluster| cluster.fidelity.as_deref()).unique().collect_vec();
    if fidelities.contains(&"quic") {
        text += &format!(", {} fidelity", fidelities.join(" or "));
    }
    Some(format!("{text} ({method})"))
}

fn gossip(clusters: &[&Conditions], strategy: Option<&str>) -> String {
    let all = clusters.iter().map(|cluster| cluster.gossip);
    let peers = all.clone().filter_map(|gossip| gossip.reached_peers.or(Some(gossip.fanout? as f64)));
    let noun = if peers.clone().all(|peers| peers == 1.0) { "peer" } else { "peers" };
    let peers = range(peers, |peers| peers.to_string());
    let interval = range(all.clone().filter_map(|gossip| gossip.interval_seconds), time);
    let suspicion = range(all.filter_map(|gossip| gossip.suspicion_seconds), time);

    let mut parts =
        Vec::from_iter(peers.zip(interval).map(|(peers, time)| format!("{peers} {noun} every {time}")));
    parts.extend(suspicion.map(|time| format!("suspicion timeout {time}")));
    match strategy {
        Some(strategy) if !parts.is_empty() => format!("{strategy}, {}", parts.join("; ")),
        _ => parts.join("; "),
    }
}

fn network(clusters: &[&Conditions]) -> String {
    let networks: Vec<&Network> = clusters.iter().map(|cluster| &cluster.network).collect();
    let all =
        |field: fn(&Network) -> &Vec<f64>| networks.iter().flat_map(move |network| field(network)).copied();

    let mut parts = Vec::new();
    let real_time = clusters.iter().filter(|cluster| cluster.is_real_time());
    let real = real_time
        .map(|cluster| if cluster.has_hosts() { "real network" } else { "loopback" })
        .unique()
        .collect_vec();
    parts.extend(real.iter().map(ToString::to_string));
    parts.extend(
        nonzero_range(networks.iter().map(|network| network.zones as f64), short_number)
            .map(|zones| zones + " zones"),
    );

    // In real time, the model only adds to whatever the real network does.
    let added = if real.is_empty() { "" } else { "added " };
    let latency = nonzero_range(all(|network| &network.latency_seconds), time);
    parts.push(format!("{} {added}latency", latency.as_deref().unwrap_or("no")));
    parts
        .extend(nonzero_range(all(|network| &network.jitter_seconds), time).map(|jitter| jitter + " jitter"));
    let loss = nonzero_range(all(|network| &network.loss), short_percent);
    parts.push(format!("{} {added}loss", loss.as_deref().unwrap_or("no")));

    let up = link_rates(networks.iter().flat_map(|network| &network.up_bits_per_second));
    let down = link_rates(networks.iter().flat_map(|network| &network.down_bits_per_second));
    if up.is_none() && down.is_none() {
        parts.push(if real.is_empty() { "unlimited bandwidth" } else { "no rate limit" }.to_owned());
    }
    parts.extend(up.map(|rate| rate + " up"));
    parts.extend(down.map(|rate| rate + " down"));
    parts.join(", ")
}

/// `None` if all links are unlimited.
fn link_rates<'a>(mut rates: impl Iterator<Item = &'a Option<u64>> + Clone) -> Option<String> {
    let limited = range(rates.clone().flatten().map(|rate| *rate as f64), short_bits)?;
    Some(if rates.any(Option::is_none) { limited + " or unlimited" } else { limited })
}

fn workload(clusters: &[&Conditions], savings: Option<String>) -> String {
    let workloads = clusters.iter().map(|cluster| &cluster.workload);
    let mut parts = Vec::new();

    parts.push(write_rate(clusters).unwrap_or_else(|| "no writes".to_owned()));
    parts.extend(counted(workloads.clone().filter_map(|workload| workload.writers), "writer", "writers"));

    let kinds = workloads
        .clone()
        .filter_map(|workload| match workload.values.as_str() {
            "json" => Some("JSON values"),
            "random" => Some("random values"),
            "file" => Some("values from a file"),
            "trace" => Some("recorded values"),
            _ => None,
        })
        .unique()
        .collect_vec();
    if !kinds.is_empty() {
        let size = range(workloads.clone().filter_map(|workload| workload.write_bytes), short_bytes);
        parts.push(size.map(|size| size + " ").unwrap_or_default() + &kinds.join(" or "));
    }
    if workloads.clone().any(|workload| workload.changed_fraction.is_some()) {
        let changed =
            range(workloads.map(|workload| workload.changed_fraction.unwrap_or(1.0)), units::percent);
        parts.extend(changed.map(|fraction| format!("{fraction} changed per overwrite")));
    }
    parts.join(", ") + &savings.map(|savings| format!("; {savings}")).unwrap_or_default()
}

/// The lowest and the highest cluster-wide write rate.
fn rates(cluster: &Conditions) -> [f64; 2] {
    cluster.workload.rate_range.unwrap_or([cluster.workload.writes_per_second; 2])
}

/// The cluster-wide rate with its unit, or `None` without writes.
fn total_rate(clusters: &[&Conditions]) -> Option<String> {
    let rate = nonzero_range(clusters.iter().copied().flat_map(rates), short_number)?;
    let noun = if rate == "1" { "write" } else { "writes" };
    Some(format!("{rate} {noun}/s"))
}

/// The cluster-wide rate and each writer's part of it, or `None` without writes.
fn write_rate(clusters: &[&Conditions]) -> Option<String> {
    let total = total_rate(clusters)?;
    let per_writer = clusters.iter().flat_map(|cluster| {
        let workload = &cluster.workload;
        let writers = workload.live_writers.unwrap_or(workload.writers.unwrap_or(cluster.nodes) as f64);
        rates(cluster).map(|rate| if writers > 0.0 { rate / writers } else { 0.0 })
    });

    let has_readers = clusters.iter().any(|cluster| cluster.workload.writers.is_some());
    let noun = if has_readers { "writer" } else { "node" };
    let live =
        if clusters.iter().any(|cluster| cluster.workload.live_writers.is_some()) { "live " } else { "" };
    Some(format!("{total} ({} per {live}{noun})", range(per_writer, frequency)?))
}

/// Formats a rate per second, minute or hour, as in `6/min`.
fn frequency(per_second: f64) -> String {
    let (seconds, unit) = match per_second {
        0.0 => return "0".to_owned(),
        0.995.. => (1.0, "s"),
        _ if per_second * 60.0 >= 0.995 => (60.0, "min"),
        _ => (3_600.0, "h"),
    };
    let rounded = format!("{:.2e}", per_second * seconds).parse().unwrap_or_default();
    format!("{}/{unit}", short_number(rounded))
}

/// The size of each node's own data.
fn state(clusters: &[&Conditions]) -> Option<String> {
    nonzero_range(
        clusters.iter().map(|cluster| cluster.workload.state_bytes_per_node.unwrap_or(0.0)),
        short_bytes,
    )
}

fn value_files(clusters: &[&Conditions]) -> String {
    let files = clusters.iter().filter_map(|cluster| cluster.workload.value_file);
    let descriptions = files.map(|file| {
        let count = units::count(file.count);
        let size = short_bytes(file.mean_bytes);
        format!("{count} read, mean size {size}, compression ratio {:.1}× (zstd)", file.compression_ratio)
    });
    descriptions.unique().join("; ")
}

fn trace(cluster: &Conditions) -> Option<String> {
    let trace = cluster.trace.as_ref()?;
    let counts = [
        (trace.nodes, "node"),
        (trace.keys, "key"),
        (trace.writes, "write"),
        (trace.membership_events, "membership event"),
        (trace.skipped_deletes, "ineffective delete"),
        (trace.skipped_repeats, "skipped repeat"),
    ];
    let mut counts =
        counts.into_iter().filter_map(|(count, noun)| counted(iter::once(count), noun, &format!("{noun}s")));
    let mut text = counts.join(", ");
    if trace.seconds > 0.0 {
        text += &format!(" in {}", time(trace.seconds));
    }

    if trace.skipped_seconds > 0.0 {
        text += &format!(" after skipping {}", age(trace.skipped_seconds));
    }
    if let Some(keys) = counted(iter::once(trace.omitted_keys), "key", "keys") {
        text += &format!(", without {keys} of crashed nodes");
    }
    if !trace.ignored_columns.is_empty() {
        let noun = if trace.ignored_columns.len() == 1 { "column" } else { "columns" };
        text += &format!(", ignoring the {noun} {:?}", trace.ignored_columns.iter().format(" "));
    }
    if trace.starts_empty {
        text += ", starting empty";
    }
    if trace.warm_up_seconds > 0.0 {
        text += &format!(", the first {} as warm-up", time(trace.warm_up_seconds));
    } else if trace.writes > 0 {
        text += ", no warm-up";
    }

    let idle_seconds = cluster.idle_seconds();
    if trace.is_cut_short {
        text += ", cut short by the duration";
    } else if idle_seconds > 0.0 {
        text += &format!(", then idle for {} (phases.measure)", time(idle_seconds));
    }
    Some(text)
}

fn faults(clusters: &[&Conditions]) -> String {
    let mut parts = Vec::new();
    for kind in clusters.iter().flat_map(|cluster| cluster.faults.keys()).unique() {
        let counts = clusters.iter().map(|cluster| cluster.faults.get(kind).copied().unwrap_or(0));
        parts.push(
            counted(counts, "node", "nodes")
                .map_or_else(|| kind.clone(), |nodes| format!("{kind} ({nodes})")),
        );
    }
    parts.join(", ")
}

/// The settings that all rows share. Swept ones have a column instead.
fn common_settings<'a>(rows: impl Iterator<Item = &'a Vec<Setting>> + Clone) -> String {
    let mut common = rows.clone().next().cloned().unwrap_or_default();
    common.retain(|setting| rows.clone().all(|settings| settings.contains(setting)));

    let mut common: Vec<_> = common.into_iter().map(String::from).collect();
    if common.len() > MAX_SETTINGS {
        let more = common.split_off(MAX_SETTINGS).len();
        common.push(format!("and {more} more"));
    }
    common.join(", ")
}

/// The runs and samples behind each row.
fn runs(summary: &Summary) -> Option<String> {
    let rows = &summary.rows;
    let durations = rows.iter().filter_map(Row::cluster).map(|cluster| cluster.measured_seconds);
    if durations.clone().reduce(f64::max)? == 0.0 {
        return Some("stopped before measuring".to_owned());
    }

    let samples = rows.iter().map(|row| row.samples).filter(|samples| samples.runs > 0);
    let mut text = format!(
        "{} × {}",
        range(samples.clone().map(|samples| samples.runs as f64), short_number)?,
        range(durations, time)?
    );

    let writes = counted(samples.clone().map(|samples| samples.writes), "write", "writes");
    let crashes = counted(samples.clone().map(|samples| samples.crashes), "crash", "crashes");
    let crashes =
        crashes.map(|count| if summary.has_crashes() { count } else { format!("then {count} while idle") });
    let counts: Vec<_> = writes.into_iter().chain(crashes).collect();
    if rows.len() > 1 {
        text += " each";
    }
    if !counts.is_empty() {
        let follows_nothing =
            counts.len() == 1 && samples.clone().all(|samples| samples.writes == 0) && !summary.has_crashes();
        text += &format!("{} {}", if follows_nothing { "," } else { ":" }, counts.join(", "));
    }
    // The table of a diff has confidence intervals instead.
    if summary.kind != SummaryKind::Diff && rows.iter().any(|row| row.samples.runs > 1) {
        text += "; mean ± σ";
    }
    Some(text)
}

fn counted(counts: impl Iterator<Item = u64> + Clone, singular: &str, plural: &str) -> Option<String> {
    let noun = if counts.clone().all(|count| count == 1) { singular } else { plural };
    let counts = nonzero_range(counts.map(|count| count as f64), |count| units::count(count as u64))?;
    Some(format!("{counts} {noun}"))
}

fn nonzero_range(values: impl Iterator<Item = f64> + Clone, show: fn(f64) -> String) -> Option<String> {
    if values.clone().all(|value| value == 0.0) { None } else { range(values, show) }
}
