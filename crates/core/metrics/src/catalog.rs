//! The catalogue of metrics. Each number that people compare has one row, and all tables and files read it from there.
//!
//! The rows are in the module of their family, such as [`detection`].
//! This module lists the families, and finds metrics by their texts.

use std::sync::LazyLock;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use crate::{
    Item, Metric, Section, Statistic, VariantResult, bandwidth, boot, churn, conflicts, consensus, content,
    convergence, detection, election, epidemic, fault, membership, queues, throughput, usage, utilization,
    workload,
};

/// All metrics, with those of the causes, failures and faults of these variants.
fn catalog(variants: &[VariantResult]) -> Vec<Section> {
    vec![
        bandwidth::section(),
        bandwidth::by_layer(),
        bandwidth::by_cause(variants),
        convergence::section(),
        throughput::section(),
        queues::section(),
        detection::section(variants),
        fault::section(variants),
        churn::section(),
        membership::section(),
        content::section(),
        election::section(),
        consensus::section(),
        conflicts::section(),
        epidemic::section(),
        workload::section(),
        boot::section(),
        utilization::section(),
        usage::section(variants),
    ]
}

/// The metrics that do not depend on a result: all but those of causes, single failures and faults.
pub fn metrics() -> &'static [Metric] {
    static METRICS: LazyLock<Vec<Metric>> =
        LazyLock::new(|| catalog(&[]).into_iter().flat_map(|section| section.metrics).collect());
    &METRICS
}

/// The same metrics as [`metrics`], by section.
pub fn all_sections() -> Vec<Section> {
    let mut sections = catalog(&[]);
    sections.retain(|section| !section.metrics.is_empty());
    sections
}

/// The metrics that at least one of these variants has. Faults are always included, because charts refer to
/// them by number.
pub fn sections(variants: &[VariantResult]) -> Vec<Section> {
    let mut sections = catalog(variants);
    for section in &mut sections {
        section.metrics.retain(|metric| {
            metric.item == Some(Item::Fault) || variants.iter().any(|variant| metric.get(variant).is_some())
        });
    }
    sections.retain(|section| !section.metrics.is_empty());
    sections
}

impl Metric {
    /// The metric with this short name or path, for texts from users and files. The name of a median can end in `-p50`.
    /// The path of a cause is also valid if only another version has the cause.
    pub fn find(name_or_path: &str) -> Option<Self> {
        let is_meant = |metric: &&Self| {
            let is_median = metric.statistic == Some(Statistic::P50)
                && name_or_path.strip_suffix("-p50") == Some(&metric.name);
            metric.path == name_or_path || metric.name == name_or_path || is_median
        };
        if let Some(known) = metrics().iter().find(is_meant) {
            return Some(known.clone());
        }
        let cause_in_name =
            name_or_path.strip_prefix(bandwidth::CAUSE_PREFIX).filter(|cause| bandwidth::is_cause(cause));
        let cause_in_path = name_or_path.strip_prefix(&bandwidth::cause_path(""));
        Some(bandwidth::for_cause(cause_in_path.or(cause_in_name)?, 1.0))
    }

    /// The maximum of the samples whose median this metric is. `None` for other metrics.
    pub fn maximum(&self) -> Option<&'static Self> {
        if self.statistic != Some(Statistic::P50) {
            return None;
        }
        metrics().iter().find(|other| other.field == self.field && other.statistic == Some(Statistic::Max))
    }
}

/// Files contain the path of a metric.
impl Serialize for Metric {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.path)
    }
}

impl<'de> Deserialize<'de> for Metric {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let path = String::deserialize(deserializer)?;
        Self::find(&path).ok_or_else(|| D::Error::custom(format!("there is no metric {path}")))
    }
}
