//! Describes a program to the core, based on its recipe.

use std::{sync::Arc, time::Duration};

use rumormill_protocol::{
    Declaration, Error, Features, Observations, Settings, Subject, SubjectKind,
    subject::{Detector, Membership, State, WarmUps},
};
use rumormill_scenario::{Case, limits::MAX_WRITE_BYTES};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Recipe;

/// Warm-up assumed for adaptive failure detectors. chitchat needs this long at its default interval.
const MAX_LEARNING_TIME: Duration = Duration::from_secs(120);

/// A program only has the keys of its recipe.
#[derive(Serialize, Deserialize, JsonSchema)]
struct ProgramSettings {}

impl Settings for ProgramSettings {
    /// Assumes the typical probe interval of one second.
    fn subject(&self) -> Subject {
        Subject {
            kind: SubjectKind::Program,
            period: Duration::from_secs(1),
            membership: Membership { leave_time: Subject::ASSUMED_LEAVE_TIME, ..Membership::default() },
            ..Subject::default()
        }
    }
}

/// Declares the program whose recipe `protocol` names.
///
/// # Errors
/// Fails if the recipe cannot be read.
pub fn declaration(protocol: &str) -> Result<Declaration, Error> {
    let (name, recipe) = Recipe::load(protocol)?;
    Ok(declare(protocol, name, recipe))
}

pub(crate) fn declare(protocol: &str, name: String, recipe: Recipe) -> Declaration {
    let text_keys = recipe.node.iter().map(|(key, default)| (key.clone(), Some(default.clone()))).collect();
    let mut declaration =
        Declaration::new::<ProgramSettings>(protocol, move |subject| describe(&name, &recipe, subject));
    declaration.text_keys = text_keys;
    declaration
}

fn describe(name: &str, recipe: &Recipe, subject: Subject) -> Subject {
    let events = &recipe.events;
    let mut supports = Features::empty();
    supports.set(Features::WRITES, recipe.write.is_some() && events.value.is_some());
    supports.set(Features::JOINS, events.alive.is_some() && recipe.view.is_none());
    supports.set(Features::LEAVES, recipe.leave.is_some() && events.left.is_some());
    // A run waits until all nodes have reported a crash.
    supports.set(Features::CRASHES, events.dead.is_some());

    // The switch sees only UDP and TCP packets.
    let mut reports = subject.reports - Observations::MESSAGES - Observations::MESSAGE_DETAILS;
    reports.set(Observations::SUSPICIONS, events.suspect.is_some());
    reports.set(Observations::DEATHS, events.dead.is_some());

    Subject {
        name: name.to_owned(),
        supports,
        reports,
        detector: Detector {
            warm_up: if recipe.fixed_detector == Some(true) { Duration::ZERO } else { MAX_LEARNING_TIME },
            warm_up_is_assumed: recipe.fixed_detector.is_none(),
            ..Detector::default()
        },
        // The recipe enforces the actual size limit.
        state: State {
            writes_are_events: !recipe.keeps_state,
            write_bytes_max: Some(MAX_WRITE_BYTES),
            ..State::default()
        },
        warm_up: WarmUps {
            idle: recipe.steady_after.clone().map(|times| Arc::new(times) as _),
            ..WarmUps::default()
        },
        ..subject
    }
}

/// Names what a case had to do without.
pub(crate) fn skipped_features(case: &Case) -> Vec<&'static str> {
    let skips = |features| case.skipped().intersects(features);
    let features = [
        (skips(Features::WRITES), "writes"),
        (skips(Features::SHARED_KEYS | Features::DELETES), "shared keys and deletes"),
        (skips(Features::PROPOSALS), "proposals"),
        (skips(Features::JOINS), "late joins"),
        (skips(Features::LEAVES), "graceful leaves"),
        (skips(Features::CLOCK_FAULTS), "clock faults"),
        (skips(Features::BLOCK_FAULTS), "block faults"),
    ];
    features.into_iter().filter_map(|(is_missing, name)| is_missing.then_some(name)).collect()
}
