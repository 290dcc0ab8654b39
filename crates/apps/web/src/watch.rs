use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use rumormill_harness::{Action, Cluster, LiveStatus, Observer, Phase, TimedEvent, Variant};
use rumormill_protocol::{NodeId, Time};
use rumormill_scenario::Scenario;
use serde::Serialize;

use crate::{
    changes::{PageUpdate, PageUpdates, UpdateKind, milliseconds},
    outline::Outline,
};

/// Events of real nodes can arrive this much later than they happened.
const EVENT_DELAY_MAX: Duration = Duration::from_millis(500);

/// Collects the changes of a cluster for a page. The run does not notice it.
#[derive(Clone, Default)]
pub struct Watch {
    watched: Arc<Mutex<Watched>>,
}

/// The cluster that runs now.
#[derive(Default)]
struct Watched {
    changes: PageUpdates,
    now: Time,
    /// How much later events can arrive.
    lateness: Duration,
    /// Set until the page has it.
    outline: Option<Outline>,
}

/// The next part of a run.
#[derive(Debug, Serialize)]
pub struct Part {
    /// The scenario of a run that has just begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outline: Option<Outline>,
    /// The time since the run began, in milliseconds. There will be no more changes before it.
    until: u32,
    /// The changes since the last part, in the order of time.
    pub(crate) changes: Vec<PageUpdate>,
}

impl Watch {
    /// Watches the clusters of this variant.
    pub fn follow(&self, variant: &mut Variant) {
        variant.observers.push(Arc::new(self.clone()));
    }

    fn lock(&self) -> MutexGuard<'_, Watched> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the begin of a phase.
    pub fn phase(&self, phase: Phase) {
        if phase == Phase::Measure {
            let mut watched = self.lock();
            let now = watched.now;
            watched.changes.record_run_change(now, UpdateKind::Measured, 0);
        }
    }

    /// Returns what happened since the last call.
    pub fn tick(&self, snapshot: &LiveStatus) -> Part {
        let mut watched = self.lock();
        let now = watched.now;
        watched.changes.record_run_change(
            now,
            UpdateKind::Traffic,
            snapshot.wire_bytes_per_node_per_second as u32,
        );
        let until = earlier(now, watched.lateness);
        watched.take_part(until)
    }

    /// Returns the rest of a run that has ended.
    pub fn rest(&self) -> Part {
        let mut watched = self.lock();
        let now = watched.now;
        watched.take_part(now)
    }
}

impl Watched {
    fn take_part(&mut self, until: Time) -> Part {
        let changes = self.changes.take(until);
        Part { outline: self.outline.take(), until: milliseconds(until), changes }
    }
}

fn earlier(time: Time, by: Duration) -> Time {
    Time::ZERO + (time - Time::ZERO).saturating_sub(by)
}

impl Observer for Watch {
    fn launched(&self, scenario: &Scenario, cluster: &mut dyn Cluster) {
        let lateness = if cluster.capabilities().is_real_time() { EVENT_DELAY_MAX } else { Duration::ZERO };
        let outline = Some(Outline::new(scenario));
        *self.lock() = Watched { outline, lateness, ..Watched::default() };
    }

    fn on_action(&self, at: Time, node: NodeId, action: &Action) {
        self.lock().changes.record_action(at, node, action);
    }

    fn on_event(&self, event: &TimedEvent) {
        self.lock().changes.record_event(event);
    }

    fn advanced(&self, now: Time, _cluster: &mut dyn Cluster) {
        let mut watched = self.lock();
        watched.now = now;
        let until = earlier(now, watched.lateness);
        watched.changes.settle(until);
    }
}
