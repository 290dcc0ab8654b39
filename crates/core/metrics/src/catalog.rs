//! The catalog of all metrics, from which every table and export is generated.
//!
//! Each group, such as [`detection`], defines its own entries. This module collects them and looks them up
//! by name or path.

use std::sync::LazyLock;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use crate::{
    Item, Level, Metric, Section, Statistic, VariantResult, bandwidth, boot, catch_up, churn, conflicts,
    consensus, consistency, convergence, detection, election, fault, throughput, usage, utilization,
    workload,
};

/// All metrics, including the per-category and per-fault ones of `variants`.
fn catalog(variants: &[VariantResult]) -> Vec<Section> {
    vec![
        bandwidth::section(),
        bandwidth::by_category(variants),
        convergence::section(),
        throughput::section(),
        detection::section(),
        fault::section(variants),
        catch_up::section(),
        churn::section(),
        consistency::section(),
        election::section(),
        consensus::section(),
        conflicts::section(),
        workload::section(),
        boot::section(),
        utilization::section(),
        usage::section(variants),
    ]
}

/// The [`metrics`] of at least this level.
pub fn metrics_from(level: Level) -> impl Iterator<Item = &'static Metric> {
    metrics().iter().filter(move |metric| metric.level >= level)
}

/// All metrics except the per-category and per-fault ones, which depend on a result.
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

/// The metrics that at least one of these variants has. Faults are always included because charts refer to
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
    /// Looks up a metric by short name or path. The `-p50` suffix of a median is optional.
    ///
    /// Paths of unknown categories are accepted, since they may come from another version.
    pub fn find(name_or_path: &str) -> Option<Self> {
        let matches = |metric: &&Self| {
            let is_median = metric.statistic == Some(Statistic::P50)
                && name_or_path.strip_suffix("-p50") == Some(&metric.name);
            metric.path == name_or_path || metric.name == name_or_path || is_median
        };
        if let Some(known) = metrics().iter().find(matches) {
            return Some(known.clone());
        }

        let category_in_name = name_or_path
            .strip_prefix(bandwidth::CATEGORY_PREFIX)
            .filter(|category| bandwidth::is_category(category));
        let category_in_path = name_or_path.strip_prefix(&bandwidth::category_path(""));
        Some(bandwidth::for_category(category_in_path.or(category_in_name)?, 1.0))
    }

    /// If this metric is a median, returns the corresponding maximum.
    pub fn maximum(&self) -> Option<&'static Self> {
        if self.statistic != Some(Statistic::P50) {
            return None;
        }
        metrics().iter().find(|other| other.field == self.field && other.statistic == Some(Statistic::Max))
    }
}

/// A metric is serialized as its path.
impl Serialize for Metric {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.path)
    }
}

impl<'de> Deserialize<'de> for Metric {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let path = String::deserialize(deserializer)?;
        Self::find(&path).ok_or_else(|| D::Error::custom(format!("unknown metric `{path}`")))
    }
}
