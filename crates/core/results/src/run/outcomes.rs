//! How each write and each outage ended. Every one has exactly one outcome, so none is left out unnoticed.

use std::collections::BTreeMap;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;

/// What became of a write of the measured phase.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum WriteOutcome {
    /// Every receiver got it, or a write that superseded it.
    Delivered,
    /// Some receiver never got it, although the protocol could have delivered it.
    Undelivered,
    /// Every node that held it went down before passing it on.
    Lost,
    /// It was still spreading when the run was cut off.
    InFlight,
    /// Its writer isn't one of `workload.measured_nodes`.
    Unmeasured,
    /// Its writer refused it.
    Rejected,
    /// Its writer went down or stalled before issuing it.
    Unissued,
    /// Its writer had yet to issue it when the run was cut off.
    Pending,
    /// The load generator fell behind and skipped it.
    Dropped,
}

/// What came of a node going down. A restart that is long enough to time counts as a crash.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "snake_case")]
pub enum OutageOutcome {
    /// Every observer declared the node dead.
    Detected,
    /// The node was still down at the end, and some observer didn't consider it dead.
    Undetected,
    /// The node came back before every observer had noticed.
    Returned,
    /// The observers went down first or don't report failures, or the run was cut off.
    Unobserved,
    /// The node crashed before every observer knew that it was up, which gives no latency.
    TooEarly,
    /// Every observer considered the node dead before it crashed, which gives no latency.
    AlreadyDead,
    /// The restart was too short to time.
    TooShort,
    /// The node left gracefully.
    Left,
}

/// How often each outcome occurred, omitting those that didn't.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, SmartDefault)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(transparent)]
pub struct OutcomeCounts<T: Ord>(BTreeMap<T, u64>);

impl<T: Ord + Copy> OutcomeCounts<T> {
    /// Counts `count` more of an outcome.
    pub fn add(&mut self, outcome: T, count: u64) {
        if count > 0 {
            *self.0.entry(outcome).or_default() += count;
        }
    }

    /// Adds all counts of `other`.
    pub fn merge(&mut self, other: &Self) {
        for (&outcome, &count) in &other.0 {
            self.add(outcome, count);
        }
    }

    /// How often an outcome occurred.
    pub fn count(&self, outcome: T) -> u64 {
        self.0.get(&outcome).copied().unwrap_or(0)
    }

    /// The sum over all outcomes.
    pub fn total(&self) -> u64 {
        self.0.values().sum()
    }
}
