//! Scenario configuration: the cluster, network, workload and faults of a benchmark.
//!
//! [`ScenarioBuilder`] layers presets, TOML files and `key=value` overrides, validating each key as it goes.
//! [`ScenarioBuilder::finish`] then resolves those settings, a [`Scenario`], into an immutable [`Case`], which has
//! everything that one run needs.
//! [`ScenarioBuilder::into_matrix`] does the same for each point of a parameter sweep.
//!
//! The crate has four folders, and each uses only the earlier ones:
//!
//! | Folder | Subject | What to add there |
//! |---|---|---|
//! | `settings` | What a file can say | A key, as a field of its table. A kind of fault, in `fault/kind.rs` |
//! | `catalog` | The keys and protocols that exist | Nothing, because it derives them from the types |
//! | `case` | Validation, and what follows from the settings | A rule that spans keys, in `rules.rs` |
//! | `builder` | From layers to a case | A default that depends on other keys, in `defaults.rs` |
//!
//! Each protocol declares its own `[node]` settings in its own crate. The coordinator's registry adds it to
//! [`Protocols`].

// What a file can say.
mod settings;

pub use settings::{
    Scenario,
    built_in::{
        description,
        presets::{PRESET_AGE, PRESETS, presets},
        topologies::topologies,
    },
    cluster::{Boot, ClusterSettings, Owners, TYPICAL_CPU_PER_PACKET},
    fault::{Direction, Fault, FaultKind, FaultSettings, HostState, RecurrenceTiming, RestartAddress},
    group::Group,
    limits::{self, MAX_KEYS_PER_NODE, MAX_REAL_FULL_STATE_NODES, MAX_WRITES_PER_SECOND},
    network::{CongestionControl, NetworkSettings},
    node::{ProtocolSettings, RUMORMILL},
    phases::Phases,
    run::{BackendKind, Clock, Fidelity, RunSettings},
    secrets::without_secrets,
    stages::WriteStage,
    syntax::{
        link_rate::{ParseRateError, Rate},
        node_selector::NodeSelector,
        paths::shortened,
        seeds::Seeds,
        values::{ValueFile, Values},
        writers::Writers,
    },
    trace::{
        MembershipChange, StoredData, Trace, TraceNode, TraceOutline, TraceValue, TraceWindow, TraceWrite,
        WriteSource,
    },
    workload::{MeasuredNodes, WorkloadSettings},
    write_totals::WriteTotals,
    writes::{FixedWrites, Writer},
    zones::{NetworkPath, Zone, ZoneLink},
};

// The keys and protocols that exist.
mod catalog;

pub use catalog::{
    ScenarioKey, Shape, fixed_unit, keys, node_unit,
    protocols::{DeclaredProtocol, Protocols},
    schema::json_schema,
    search::search,
};

// Validated settings, and what follows from them.
mod case;

pub use case::{
    differences::{
        KeyDifference, Setting, changed_settings, differences, explicit_differences, explicit_settings,
    },
    mode::Mode,
    plan::{FaultPlan, planned_fault::PlannedFault, recurrence::Recurrence},
    unused_keys::{is_used, unused_keys},
    validated::Case,
};

// From layers to a case.
mod builder;

pub use builder::{ReadText, ScenarioBuilder, key, matrix::Matrix};

#[cfg(test)]
mod testing;
