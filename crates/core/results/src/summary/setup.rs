//! What a summary keeps of its runs' inputs, so that `diff` can compare it without them.

use rumormill_scenario::{Setting, explicit_settings};
use serde::{Deserialize, Serialize};

use crate::{Labels, Origin, Row, Run, RunEntry, StrategyInfo, VerdictStatus, redact_setting};

/// The inputs that the runs of a row share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// See [`Run::method_version`].
    pub method_version: u32,
    /// The name of the protocol.
    pub protocol: String,
    /// The sync strategy, if the protocol offers a choice.
    pub strategy: Option<String>,
    /// Whether nodes may have had to catch up, but the protocol can't report it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_catch_up_unreported: bool,
    /// See [`Origin::public_settings`].
    pub settings: Vec<Setting>,
}

impl Setup {
    pub(super) fn new(run: &Run) -> Self {
        Self {
            method_version: run.method_version,
            protocol: run.labels.protocol.clone(),
            strategy: run.details.strategy.as_ref().map(|strategy| strategy.name.clone()),
            is_catch_up_unreported: run.details.is_catch_up_unreported,
            settings: run.origin.public_settings(),
        }
    }
}

impl Origin {
    /// Whether it has a scenario file. A run that was restored from a summary doesn't.
    pub const fn is_complete(&self) -> bool {
        !self.scenario_toml.is_empty()
    }

    /// The [`explicit_settings`], without secrets and private paths.
    pub fn public_settings(&self) -> Vec<Setting> {
        if !self.is_complete() {
            return self.changed_settings.clone();
        }
        let settings = explicit_settings(&self.scenario_toml, &self.changed_settings);
        settings.iter().map(redact_setting).collect()
    }
}

impl Row {
    /// Restores what the summary knows of one of this row's runs, which excludes histograms and details. Returns
    /// `None` if the row has no result.
    pub fn restore_run(&self, entry: &RunEntry) -> Option<Run> {
        let setup = self.setup.clone()?;
        let mut run = Run {
            method_version: setup.method_version,
            seed: entry.seed,
            labels: Labels {
                variant: self.variant.clone(),
                protocol: setup.protocol,
                point: self.point.clone(),
                ..Labels::default()
            },
            // A row has more metrics than its entries.
            metrics: if self.samples.runs == 1 { self.metrics.clone() } else { entry.metrics.clone() },
            conditions: self.conditions.clone()?,
            origin: Origin { changed_settings: setup.settings, ..Origin::default() },
            ..Run::default()
        };

        run.verdict.status = entry.verdict.unwrap_or(VerdictStatus::Invalid);
        run.verdict.warnings.clone_from(&entry.warnings);
        run.details.strategy = setup.strategy.map(|name| StrategyInfo { name, ..StrategyInfo::default() });
        run.details.not_checked = self.not_checked;
        run.details.is_catch_up_unreported = setup.is_catch_up_unreported;
        Some(run)
    }
}
