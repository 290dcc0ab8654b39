//! What a summary keeps of its runs' inputs, so that `diff` can compare it without them.

use rumormill_scenario::{Setting, explicit_settings};
use serde::{Deserialize, Serialize};

use crate::{Origin, Run, redact_setting};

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
    /// The [`explicit_settings`], without secrets and private paths.
    pub fn public_settings(&self) -> Vec<Setting> {
        let settings = explicit_settings(&self.scenario_toml, &self.changed_settings);
        settings.iter().map(redact_setting).collect()
    }
}
