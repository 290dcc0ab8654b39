//! Recovery metrics for each injected fault.

mod collector;

use rumormill_protocol::{Unit::Micros, units};
use rumormill_scenario::FaultKind;
use serde::{Deserialize, Serialize};

use crate::{
    Better::Neither,
    Item,
    Level::Full,
    MeasurementKind, Metric, MetricGroup, RecoveryLowerBound, Section, VariantResult,
    field::Readable,
    metric_spec::{ItemSpec, MetricDefaults},
};

pub(crate) use collector::RecoveryCollector;

/// A scenario fault, and how long its effects lasted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultReport {
    /// Kind of the fault, as in the scenario.
    #[cfg_attr(test, schemars(with = "String"))]
    pub kind: FaultKind,
    /// Number of affected nodes.
    pub nodes: u64,
    /// Start, relative to the beginning of the measured phase. Negative if the fault began before it.
    pub at_us: i64,
    /// End, relative to the beginning of the measured phase. Absent if the fault does not end.
    pub until_us: Option<i64>,
    /// How long it lasted at each node. Absent if it does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
    /// For a partition: the number of its nodes that others declared dead before its end.
    pub declared_dead: u64,
    /// For a partition: time from its start until all separated pairs of nodes considered each other
    /// dead. Absent if that was not reached, or if the partition separates only two groups of several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_us: Option<u64>,
    /// Time from the end of the fault until no live node considered another live node dead. 0 if none did
    /// after the end. Absent if one still did when the run ended, or if the fault does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub false_positives_cleared_us: Option<u64>,
    /// Time from the end of the fault until no live node suspected another live node or considered it dead.
    /// Absent if that was not reached, or if the fault does not end.
    ///
    /// For a `join_storm`, the time runs from its beginning until the new nodes and the earlier nodes knew
    /// each other.
    pub healed_us: Option<u64>,
    /// Time from the end of the fault until all nodes had the writes that they should have received before
    /// its end. Absent if that was not reached, or if the fault does not end.
    pub converged_us: Option<u64>,
}

impl FaultReport {
    /// Whether the fault ended.
    pub const fn has_ended(&self) -> bool {
        self.until_us.is_some()
    }

    /// The longest `healed_us` of the faults that ended. `None` if there are none, or if one has not healed.
    pub fn recovery_us(faults: &[Self]) -> Option<u64> {
        Self::longest(faults, Self::has_ended, |fault| fault.healed_us)
    }

    /// The maximum `time` over the faults selected by `counts`, or `None` if there are none or any has no
    /// such time.
    pub fn longest(
        faults: &[Self],
        counts: fn(&Self) -> bool,
        time: fn(&Self) -> Option<u64>,
    ) -> Option<u64> {
        faults.iter().filter(|fault| counts(fault)).map(time).collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// A lower bound of the recovery time. `None` if all faults that ended have healed. The run ended
    /// `end_us` after the beginning of the measured phase.
    pub fn recovery_lower_bound(faults: &[Self], end_us: u64) -> Option<RecoveryLowerBound> {
        let unhealed = faults.iter().filter(|fault| fault.healed_us.is_none());
        let ends = unhealed.filter_map(|fault| fault.until_us);
        let recovery_us = ends.map(|until| end_us.saturating_add_signed(until.saturating_neg())).max()?;
        Some(RecoveryLowerBound { recovery_us })
    }
}

const DEFAULTS: MetricDefaults = MetricDefaults::new(MetricGroup::Faults, MeasurementKind::Times);

/// This group's metrics, in display order.
pub(crate) fn section(variants: &[VariantResult]) -> Section {
    Section::new("Membership recovery by fault").with(each_fault(variants))
}

/// Only this many faults get a metric of their own.
const FAULTS_MAX: usize = 40;

/// One metric for each of the first faults.
fn each_fault(variants: &[VariantResult]) -> Vec<Metric> {
    let all = variants.iter().map(|variant| &variant.faults).max_by_key(|all| all.len());
    let mut metrics = Vec::new();
    for (index, fault) in all.into_iter().flatten().take(FAULTS_MAX).enumerate() {
        let FaultReport { kind, nodes, at_us, until_us, .. } = fault;
        let until = until_us.map_or_else(String::new, |until| format!(" to {}", format_offset(until)));
        let at = format_offset(*at_us);
        let noun = if *nodes == 1 { "node" } else { "nodes" };
        let spec = ItemSpec {
            item: Item::Fault,
            field: "faults",
            key: format!("{index}.healed_us"),
            name: String::new(),
            label: format!("{}: recovery from {kind} of {nodes} {noun}, {at}{until}", index + 1),
            unit: Micros,
            better: Neither,
            level: Full,
        };
        metrics.push(spec.metric(DEFAULTS, move |variant| variant.faults.get(index)?.healed_us.read(None)));
    }
    metrics
}

/// A time relative to the start of the measured phase.
fn format_offset(us: i64) -> String {
    let sign = if us < 0 { "−" } else { "" };
    sign.to_owned() + &units::duration_us(us.unsigned_abs())
}
