//! The observer that streams a run to the live page.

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

/// Collects a cluster's updates for the page without affecting the run.
#[derive(Clone, Default)]
pub struct Watch {
    watched: Arc<Mutex<Watched>>,
}

/// State of the cluster that is currently running.
#[derive(Default)]
struct Watched {
    changes: PageUpdates,
    now: Time,
    /// How much later events can arrive.
    lateness: Duration,
    /// Sent with the first part.
    outline: Option<Outline>,
}

/// A batch of updates for the page.
#[derive(Debug, Serialize)]
pub struct Part {
    /// Present only in a run's first part.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outline: Option<Outline>,
    /// Run time in milliseconds up to which the updates are complete.
    until: u32,
    /// Updates since the previous part, in chronological order.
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

    /// Records the start of a phase.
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

    /// Returns the remaining updates after the run has ended.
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
    fn on_launch(&self, scenario: &Scenario, cluster: &mut dyn Cluster) {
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

    fn on_advance(&self, now: Time, _cluster: &mut dyn Cluster) {
        let mut watched = self.lock();
        watched.now = now;
        let until = earlier(now, watched.lateness);
        watched.changes.settle(until);
    }
}
