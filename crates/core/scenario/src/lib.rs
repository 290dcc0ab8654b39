//! Scenario configuration: the cluster, network, workload and faults of a benchmark.
//!
//! [`ScenarioBuilder`] layers presets, TOML files and `key=value` overrides, validating each key as it goes.
//! [`ScenarioBuilder::finish`] then resolves those settings, a [`Scenario`], into an immutable [`Case`].
//! [`ScenarioBuilder::into_matrix`] does the same for each point of a parameter sweep.
//!
//! Each protocol declares its own `[node]` settings and is registered in [`Protocols`].

mod builder;
mod case;
mod crash_round;
mod differences;
mod drain;
mod fault;
mod fidelity;
mod group;
mod history;
pub mod key;
mod keys;
pub mod limits;
mod matrix;
mod mode;
mod name;
mod node_selector;
mod paths;
mod plan;
mod planned_fault;
mod preset;
mod protocols;
mod rate;
mod recurrence;
mod regions;
mod rules;
mod seeds;
mod selection;
mod settings;
mod size;
mod stages;
mod support;
mod table;
#[cfg(test)]
mod testing;
mod topology;
mod trace;
mod unused_keys;
mod warm_up;
mod window;
mod workload;
mod writes;
mod zones;

pub use builder::{ReadText, ScenarioBuilder};
pub use case::Case;
pub use differences::{
    KeyDifference, Setting, changed_settings, differences, explicit_differences, explicit_settings,
};
pub use fault::{Direction, Fault, FaultKind, FaultSettings, HostState, RecurrenceTiming, RestartAddress};
pub use fidelity::{Fidelity, MAX_AUTO_QUIC_NODES};
pub use group::Group;
pub use keys::{ScenarioKey, Shape, fixed_unit, keys, node_unit, schema::json_schema, search::search};
pub use limits::{MAX_KEYS_PER_NODE, MAX_REAL_FULL_STATE_NODES};
pub use matrix::Matrix;
pub use mode::{BackendKind, Clock, Mode};
pub use node_selector::NodeSelector;
pub use paths::shortened;
pub use plan::FaultPlan;
pub use planned_fault::PlannedFault;
pub use preset::{PRESET_AGE, PRESETS, description, presets};
pub use protocols::{DeclaredProtocol, ProtocolSettings, Protocols, RUMORMILL};
pub use rate::{ParseRateError, Rate};
pub use recurrence::Recurrence;
pub use seeds::Seeds;
pub use settings::{
    Phases, RunSettings, Scenario,
    cluster::{Boot, ClusterSettings, Owners, TYPICAL_CPU_PER_PACKET},
    network::{CongestionControl, NetworkSettings},
    workload::{MAX_WRITES_PER_SECOND, MeasuredNodes, WorkloadSettings},
};
pub use stages::WriteStage;
pub use topology::topologies;
pub use trace::{
    MembershipChange, Trace, TraceNode, TraceOutline, TraceValue, TraceWindow, TraceWrite, WriteSource,
};
pub use unused_keys::{is_used, unused_keys};
pub use workload::{
    sizes::StoredData,
    values::{ValueFile, Values},
    writers::Writers,
};
pub use writes::{FixedWrites, WriteTotals, Writer};
pub use zones::{NetworkPath, Zone, ZoneLink};
