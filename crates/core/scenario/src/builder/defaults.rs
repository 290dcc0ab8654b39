//! The defaults that depend on other keys. Those that never change are on the fields in `settings`.

use std::time::Duration;

use crate::{
    BackendKind, Boot, Clock, Phases, Scenario, ScenarioBuilder, Trace,
    builder::key,
    settings::{
        network::SIMULATED_LATENCY,
        syntax::{
            seeds::{self, Seeds},
            write_rate,
        },
    },
};

impl ScenarioBuilder {
    /// Applies the defaults that follow directly from the keys that the layers set.
    pub(super) fn apply_dependent_defaults(&self, scenario: &mut Scenario) {
        let is_unset = |path| self.get(path).is_none();
        if let Some(shortest) = self.shortest_warm_up.filter(|_| !self.sets_warm_up()) {
            scenario.phases.warm_up = shortest;
        }

        if is_unset("clock") && matches!(scenario.run.on, BackendKind::Fleet | BackendKind::Programs) {
            scenario.run.clock = Clock::Real;
        }
        // Real nodes that are compared with virtual time need the same network.
        let has_virtual_time = scenario.run.clock == Clock::Stepped
            || self.includes(key::CLOCK, Clock::Stepped)
            || self.includes(key::ON, BackendKind::Sim);
        if is_unset("network.latency") && has_virtual_time {
            scenario.network.latency = SIMULATED_LATENCY;
        }

        if is_unset(write_rate::KEY) && !scenario.writes.is_empty() {
            scenario.workload.writes_per_second = 0.0;
        }
        if is_unset("phases.crash_round") {
            scenario.phases.crash_round = scenario.has_crash_round_by_default();
        }

        let cluster = &mut scenario.cluster;
        if is_unset(seeds::KEY) && cluster.boot == Boot::Join {
            cluster.seeds = Seeds::Count(cluster.seeds.count().min(cluster.nodes - 1));
        }
    }

    /// Sets the length from which the default warm-up grows.
    pub const fn set_shortest_warm_up(&mut self, shortest: Duration) {
        self.shortest_warm_up = Some(shortest);
    }

    /// Declares that the command raises the write rate up to a limit, which takes much more work than the scenario.
    pub const fn expect_saturation(&mut self) {
        self.saturates = true;
    }

    /// Whether a layer or a trace sets the warm-up.
    pub(super) fn sets_warm_up(&self) -> bool {
        self.get(key::WARM_UP.path).is_some() || self.trace().is_some_and(Trace::is_workload)
    }

    /// The warm-up that the subject needs. Unless a layer sets it, it lasts until the traffic of writes is steady,
    /// and has room for the faults that start in it.
    pub(super) fn warm_up(&self, scenario: &Scenario) -> Duration {
        // Whatever is compared with a slow starter waits as long, to keep the comparison fair.
        let idle = self.subjects().into_iter().filter_map(|subject| subject.warm_up.idle);
        let idle = idle.map(|estimate| estimate.warm_up(scenario.cluster.nodes, 0.0));
        let shortest = idle.fold(scenario.phases.warm_up, Duration::max);
        if self.sets_warm_up() {
            return shortest;
        }

        let mut needed = scenario.time_until_steady();
        let burst_interval = scenario.workload.burst_interval;
        if !burst_interval.is_zero() {
            // Round up to whole burst intervals, so that warm-up bursts match the measured ones.
            needed = burst_interval.mul_f64(needed.div_duration_f64(burst_interval).ceil());
        }
        needed.min(Phases::MAX_AUTO_WARM_UP).max(shortest).max(scenario.phases.fault_lead_time)
    }
}

#[cfg(test)]
mod tests {
    use crate::testing;

    #[test]
    fn the_default_warm_up_covers_the_lead_time_of_faults() {
        let mut builder = testing::builder();
        builder.set("phases.fault_lead_time=90s").expect("a valid key");
        assert_eq!(builder.finish().expect("a valid scenario").phases.warm_up.as_secs(), 90);
    }

    /// Agents and saved scenarios get the warm-up as an explicit key, so it must not change the verdict.
    #[test]
    fn the_limit_on_writes_includes_the_default_warm_up() {
        let mut builder = testing::builder();
        let text = "workload = { hot_keys = 2, writes_per_second = 400 }\nphases.measure = \"35s\"";
        builder.overlay(text).expect("valid keys");
        builder.set("node.sync=delta").expect("a valid key");
        assert!(builder.clone().finish().is_ok());

        builder.set("node.sync_interval=20s").expect("a valid key");
        let error = builder.finish().expect_err("too many writes");
        assert!(error.message.contains("limits the run to"), "{}", error.message);
    }

    #[test]
    fn each_point_derives_its_own_window_also_from_the_saved_scenario() {
        for (list, expected) in [
            ("nodes = [10, 10000]", &[35, 35][..]),
            ("\"workload.writes_per_second\" = [0, 0.01, 1, 1000]", &[35, 100, 70, 35]),
            ("sync_interval = [\"1500ms\", \"1m\", \"1h\"]", &[35, 60, 300]),
            ("burst_interval = [\"5s\", \"20s\"]", &[35, 40]),
        ] {
            let mut text =
                format!("phases.measure = \"auto\"\nworkload.writes_per_second = 10\n[matrix]\n{list}");
            for _ in 0..2 {
                let mut builder = testing::builder();
                builder.overlay(&text).expect("valid keys");
                let matrix = builder.into_matrix(|_| Ok(())).expect("a valid scenario");
                let seconds: Vec<_> =
                    matrix.cases.iter().map(|point| point.phases.measure.as_secs()).collect();
                assert_eq!(seconds, expected, "{text}");
                text = matrix.to_toml();
            }
        }
    }
}
