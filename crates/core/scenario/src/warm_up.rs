//! Chooses a warm-up that suits the subject.

use std::time::Duration;

use crate::{Phases, Scenario, ScenarioBuilder, Trace, key};

impl ScenarioBuilder {
    /// Lets a warm-up that no layer sets grow from `shortest` until the traffic of writes is steady.
    pub const fn adapt_warm_up(&mut self, shortest: Duration) {
        self.shortest_warm_up = Some(shortest);
    }

    /// Whether a layer or a trace sets the warm-up.
    pub(crate) fn sets_warm_up(&self) -> bool {
        self.get(key::WARM_UP.path).is_some() || self.trace().is_some_and(Trace::is_workload)
    }

    pub(crate) fn warm_up(&self, scenario: &Scenario) -> Duration {
        // Whatever is compared with a slow starter waits as long, to keep the comparison fair.
        let idle = self.subjects().into_iter().filter_map(|subject| subject.warm_up.idle);
        let idle = idle.map(|estimate| estimate.warm_up(scenario.cluster.nodes, 0.0));
        let shortest = idle.fold(scenario.phases.warm_up, Duration::max);
        if self.sets_warm_up() || self.shortest_warm_up.is_none() {
            return shortest;
        }

        let mut needed = scenario.time_until_steady();
        let burst_interval = scenario.workload.burst_interval;
        if !burst_interval.is_zero() {
            // Round up to whole burst intervals, so that warm-up bursts match the measured ones.
            needed = burst_interval.mul_f64(needed.div_duration_f64(burst_interval).ceil());
        }
        needed.min(Phases::MAX_AUTO_WARM_UP).max(shortest)
    }
}

impl Scenario {
    /// The time from the start of the writes until traffic and stale reads are steady.
    pub fn time_until_steady(&self) -> Duration {
        let rate = self.workload.writes_per_second;
        // Without writes, there is nothing to wait for.
        if self.peak_writes_per_second() * self.phases.measure.as_secs_f64() < 0.5 || rate == 0.0 {
            return Duration::ZERO;
        }

        let estimates = self.subjects().filter_map(|subject| subject.warm_up.writes.as_ref());
        estimates.map(|estimate| estimate.warm_up(self.cluster.nodes, rate)).max().unwrap_or_default()
    }
}
