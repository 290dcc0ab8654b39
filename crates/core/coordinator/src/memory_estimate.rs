//! Estimates the peak memory of a run, for simulated and real nodes alike.
//!
//! The constants are measurements, and the estimate is usually within a factor of two. A
//! [`MemoryWatch`](crate::MemoryWatch) covers the rest.

use std::time::Duration;

use rumormill_protocol::{Error, Footprint, NodeSet};
use rumormill_results::units;
use rumormill_scenario::{Boot, Case, FaultKind, Mode, PlannedFault};

use crate::describe_size;

/// Memory of a process without nodes.
const SIMULATOR_BYTES: f64 = 35e6;
const REAL_PROCESS_BYTES: f64 = 20e6;
/// What a process with real nodes adds for the load generator, compression and histograms once there are writes.
const BUSY_PROCESS_BYTES: f64 = 40e6;

/// Memory of a real node without connections, and what it adds for stream buffers once there are writes.
const REAL_NODE_BYTES: f64 = 35e3;
const REAL_WRITING_BYTES: f64 = 28e3;

/// While nodes join, neighbors change quickly and their connections linger. A joining node and the members that
/// it displaces each hold about this many extra sets of connections.
const JOIN_CONNECTION_SETS: f64 = 2.0;

/// Additional memory of a simulated node in a cluster with writes.
const WRITING_BYTES: f64 = 7e3;
/// What the crash round adds to that, and at most to the whole cluster, since the number of crashes is limited.
const CRASH_ROUND_BYTES: f64 = 12e3;
const MAX_CRASH_ROUND_BYTES: f64 = 300e6;
/// Additional memory with faults or churn, after which nodes replace their neighbors and catch up.
const RECOVERING_BYTES: f64 = 35e3;
/// What it adds if one of its neighbors fails or joins, mostly for the streams to unreachable peers. With packets,
/// it also holds this many more sets of connections.
const DISTURBED_BYTES: f64 = 130e3;
const DISTURBED_CONNECTION_SETS: f64 = 1.0;

/// Memory of the state and address of a member that our node didn't have in a warm boot.
const LEARNED_MEMBER_BYTES: f64 = 18.0;
/// Memory of a restarted member's new address and log at each node, and of what the recorder keeps about that pair.
const RESTARTED_MEMBER_BYTES: f64 = 25.0;
/// A crash takes this fraction of a partition's memory for each suspect, because nobody refutes it.
const CRASH_FRACTION: f64 = 0.6;

/// Unlike the simulator, real nodes can't pause while their events are recorded. Memory of those events and their
/// packets, for each member that a node sees change in a fault, and for each that it meets in a boot.
const REAL_CHANGED_MEMBER_BYTES: f64 = 600.0;
const REAL_BOOT_MEMBER_BYTES: f64 = 46.0;

/// Memory per delivery while its write is spreading, and roughly how long that lasts.
const DELIVERY_BYTES: f64 = 40.0;
const DELIVERY_KEPT_SECONDS: f64 = 10.0;

/// Memory per node for each applied write in its log, the same once writers have restarted, and the most writes that
/// the log holds.
const APPLIED_BYTES: f64 = 10.0;
const RESTARTED_APPLIED_BYTES: f64 = 14.0;
const MAX_APPLIED: f64 = 8_192.0;

/// A node's table of writers takes a byte per member, or this many per write while there are few.
const WRITER_TABLE_BYTES_PER_WRITE: f64 = 16.0;

/// Memory of a stored write on top of its value.
const ENTRY_BYTES: f64 = 120.0;
/// Roughly how long an overwritten value occupies memory, from being scheduled until no node needs it.
const VALUE_KEPT_SECONDS: f64 = 1.0;

/// Nodes that are cut off for this long have all suspected each other.
const TIME_TO_SUSPECT_ALL: Duration = Duration::from_secs(10);

/// Estimates the peak memory of all of a run's `processes` together, in bytes.
pub fn memory_bytes(case: &Case, footprint: &Footprint, processes: usize) -> f64 {
    memory_bytes_at_size(case, footprint, processes, case.total_nodes())
}

/// Checks that a run fits in `usable_bytes` of memory.
///
/// # Errors
/// Returns [`Error::input`] if it doesn't, with an estimate of how many nodes would fit.
pub fn check_memory(
    case: &Case,
    footprint: &Footprint,
    processes: usize,
    usable_bytes: f64,
) -> Result<(), Error> {
    let needed_bytes = memory_bytes(case, footprint, processes);
    if needed_bytes <= usable_bytes {
        return Ok(());
    }

    // Search for the largest cluster that fits, and round it down to two significant digits.
    let mut fits = 0;
    let mut too_many = case.total_nodes();
    while too_many - fits > 1 {
        let middle = usize::midpoint(fits, too_many);
        if memory_bytes_at_size(case, footprint, processes, middle) <= usable_bytes {
            fits = middle;
        } else {
            too_many = middle;
        }
    }
    fits -= fits % 10usize.pow(fits.checked_ilog10().unwrap_or(0).saturating_sub(1));

    let problem = format!(
        "{}, which needs about {} of memory, but only {} is usable (about {fits} nodes fit)",
        describe_size(case),
        units::bytes(needed_bytes),
        units::bytes(usable_bytes),
    );
    Err(Error::input(problem)
        .hint("lower `cluster.nodes`, the state size or the write rate, or free some memory")
        .hint("`run`, `compare` and `load` skip this check with `--force`"))
}

/// Scales the scenario, including its state and its faults, to a cluster of `nodes`.
fn memory_bytes_at_size(case: &Case, footprint: &Footprint, processes: usize, nodes: usize) -> f64 {
    let scale = nodes as f64 / case.total_nodes() as f64;
    let per_process = process_bytes(case) + scale * case.state_memory_bytes() + written_bytes(case, nodes);

    let turnover = Turnover::of(case);
    let per_node = node_bytes(case, footprint, &turnover, nodes)
        + write_tracking_bytes(case, &turnover, nodes)
        + case.changed_keys_per_node() * footprint.changed_key_bytes;
    let per_pair = footprint.member_bytes + membership_bytes_per_pair(case, footprint, &turnover);

    processes as f64 * per_process + nodes as f64 * per_node + (nodes as f64).powi(2) * per_pair
}

/// The fractions of all nodes that something happens to at any time, since a rolling restart consists of many faults.
struct Turnover {
    joining: f64,
    restarting: f64,
    /// These stop for good.
    departing: f64,
    /// These join, also in the boot, or suffer any fault that disconnects them.
    disturbed: f64,
}

impl Turnover {
    fn of(case: &Case) -> Self {
        let total = case.total_nodes() as f64;
        let fraction = |is_included: fn(&PlannedFault) -> bool| {
            let faults = case.plan().faults.iter().filter(|fault| is_included(fault));
            faults.flat_map(|fault| fault.nodes.iter().copied()).collect::<NodeSet>().count() as f64 / total
        };

        let joining = 1.0 - case.cluster.nodes as f64 / total;
        let disconnected = fraction(|fault| fault.kind.stops_nodes() || cuts_off(fault));
        Self {
            joining,
            restarting: fraction(PlannedFault::restarts),
            departing: fraction(|fault| fault.kind.stops_nodes() && !fault.restarts()),
            disturbed: if case.cluster.boot == Boot::Join { 1.0 } else { (joining + disconnected).min(1.0) },
        }
    }

    /// The nodes that start with neither members nor data after the boot.
    fn empty(&self) -> f64 {
        (self.joining + self.restarting).min(1.0)
    }
}

fn process_bytes(case: &Case) -> f64 {
    match (case.mode().is_simulated(), case.has_writes()) {
        (true, _) => SIMULATOR_BYTES,
        (false, false) => REAL_PROCESS_BYTES,
        (false, true) => REAL_PROCESS_BYTES + BUSY_PROCESS_BYTES,
    }
}

/// A node with its connections.
fn node_bytes(case: &Case, footprint: &Footprint, turnover: &Turnover, nodes: usize) -> f64 {
    if case.mode().is_simulated() {
        let disturbed = 1.0 - (1.0 - turnover.disturbed).powf(footprint.connections as f64);
        let idle = if case.mode() == Mode::Packets {
            footprint.quic_node_bytes * (1.0 + DISTURBED_CONNECTION_SETS * disturbed)
        } else {
            footprint.node_bytes
        };
        let writing = if case.has_writes() { WRITING_BYTES } else { 0.0 };
        let crash_round = if case.phases.crash_round {
            CRASH_ROUND_BYTES.min(MAX_CRASH_ROUND_BYTES / nodes as f64)
        } else {
            0.0
        };
        return idle
            + disturbed * DISTURBED_BYTES
            + if case.is_stable() { writing + crash_round } else { RECOVERING_BYTES };
    }

    let warm_nodes = if case.cluster.boot == Boot::Join { 0 } else { case.cluster.nodes };
    let joining_fraction = 1.0 - warm_nodes as f64 / case.total_nodes() as f64;
    let connection_sets = 1.0 + JOIN_CONNECTION_SETS * (2.0 * joining_fraction).min(1.0);
    let connections = connection_sets * footprint.connections.min(nodes.saturating_sub(1)) as f64;

    let writing = if case.has_writes() { REAL_WRITING_BYTES } else { 0.0 };
    REAL_NODE_BYTES + writing + connections * Footprint::CONNECTION_BYTES
}

/// What a node, and the recorder on its behalf, keeps about the writes.
fn write_tracking_bytes(case: &Case, turnover: &Turnover, nodes: usize) -> f64 {
    let spreading = case.random_write_count().min(case.peak_writes_per_second() * DELIVERY_KEPT_SECONDS);
    let applied_bytes = if turnover.restarting > 0.0 { RESTARTED_APPLIED_BYTES } else { APPLIED_BYTES };
    let bytes_with = |fetched_fraction: f64| {
        let fetched = fetched_fraction * case.stored_data().keys as f64;
        let applied = case.random_write_count() + case.fixed_writes().count as f64 + fetched;
        applied.min(MAX_APPLIED) * applied_bytes + (applied * WRITER_TABLE_BYTES_PER_WRITE).min(nodes as f64)
    };

    // An empty node fetches all keys, and the others those of the new nodes.
    let empty = if case.cluster.boot == Boot::Join { 1.0 } else { turnover.empty() };
    spreading * DELIVERY_BYTES + empty * bytes_with(1.0) + (1.0 - empty) * bytes_with(turnover.joining)
}

/// The written values in one process: the latest of each key, and those in flight. They add to the initial state,
/// which is never freed.
fn written_bytes(case: &Case, nodes: usize) -> f64 {
    let fixed = case.fixed_writes();
    let writes = case.random_write_count() + fixed.count as f64;
    let bytes = case.random_write_count() * case.workload.write_bytes as f64 + fixed.bytes as f64;
    let bytes_per_write = ENTRY_BYTES + bytes / writes.max(1.0);

    // Each node decodes its own copy of a value from packets, and only the sync strategies deduplicate them.
    let is_shared = case.mode() == Mode::Messages || case.subject().gossip.sync.is_some();
    let copies = if is_shared { 1.0 } else { nodes as f64 };

    let latest = writes.min(case.stored_data().keys as f64);
    let in_flight = case.peak_writes_per_second() * VALUE_KEPT_SECONDS;
    (latest * copies + in_flight) * bytes_per_write
}

/// The memory that changes of membership take at their peak, averaged over all ordered pairs of nodes.
fn membership_bytes_per_pair(case: &Case, footprint: &Footprint, turnover: &Turnover) -> f64 {
    let is_real = !case.mode().is_simulated();
    let changed_bytes =
        footprint.changed_member_bytes + if is_real { REAL_CHANGED_MEMBER_BYTES } else { 0.0 };
    let boot = if is_real && case.cluster.boot == Boot::Join { REAL_BOOT_MEMBER_BYTES } else { 0.0 };

    // Empty nodes learn of all members, and the others learn of them.
    let learning = |empty: f64| empty * (2.0 - empty);
    let crashed = turnover.departing * (1.0 - turnover.departing) * CRASH_FRACTION;

    // Our node spreads news of members as it arrives, so it only piles up among real nodes.
    let queues_joins = is_real || case.subject().gossip.sync.is_none();
    let changing = case.plan().faults.iter().map(|fault| {
        let affected = fault.nodes.len() as f64 / case.total_nodes() as f64;
        if cuts_off(fault) {
            let suspected =
                fault.duration.map_or(1.0, |duration| duration.div_duration_f64(TIME_TO_SUSPECT_ALL));
            2.0 * affected * (1.0 - affected) * suspected.min(1.0)
        } else if queues_joins && (fault.restarts() || fault.kind == FaultKind::JoinStorm) {
            learning(affected)
        } else if fault.restarts() {
            affected * (1.0 - affected) * CRASH_FRACTION
        } else {
            0.0
        }
    });
    boot + learning(turnover.empty()) * LEARNED_MEMBER_BYTES
        + turnover.restarting * RESTARTED_MEMBER_BYTES
        + changing.fold(crashed, f64::max) * changed_bytes
}

/// Whether the nodes keep running, but can't reach the others.
fn cuts_off(fault: &PlannedFault) -> bool {
    fault.kind.is_partition() || fault.kind.suspends_nodes()
}
