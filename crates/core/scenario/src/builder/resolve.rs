//! Turns the merged layers into a [`Case`], filling in the defaults that depend on other keys.

use rumormill_protocol::{Error, SubjectKind};

use crate::{
    BackendKind, Boot, Case, Clock, Fault, Scenario, ScenarioBuilder, key,
    paths::invalid_value,
    protocols::PRESET,
    rules,
    seeds::{self, Seeds},
    settings::network::SIMULATED_LATENCY,
    workload::rate,
};

impl ScenarioBuilder {
    /// Resolves the combined layers, ignoring `[matrix]`.
    ///
    /// # Errors
    /// If two settings contradict each other.
    pub fn finish(mut self) -> Result<Case, Error> {
        let scenario = self.settings()?;
        self.resolve(scenario)
    }

    /// Validates complete settings, and adapts them to their subject.
    pub(crate) fn resolve(&self, mut scenario: Scenario) -> Result<Case, Error> {
        rules::check_totals(&scenario)?;
        let mut case = if scenario.subject().kind == SubjectKind::Program {
            scenario.run.on = BackendKind::Programs;
            Case::new(scenario)?.without_unsupported()?
        } else {
            Case::new(scenario)?
        };

        case.check_per_node_rate(self.get(rate::KEY))?;
        case.scenario.phases.warm_up = self.warm_up(&case);
        Ok(case)
    }

    /// The settings as the user would write them out in full.
    pub(crate) fn settings(&mut self) -> Result<Scenario, Error> {
        self.clamp_default_size()?;
        let mut scenario: Scenario = self.explicit.clone().try_into().expect("every key was checked");
        scenario.workload.values = self.values();
        scenario.writes.sort_by_key(|write| write.at);
        scenario.faults.iter_mut().for_each(Fault::resolve);
        self.apply_dependent_defaults(&mut scenario);
        self.resolve_trace(&mut scenario)?;

        let protocol = self.protocols.find(&scenario.protocol)?;
        scenario.node = protocol.settings(&scenario.node.explicit)?;
        for group in &mut scenario.groups {
            group.resolve(&scenario.node, protocol)?;
        }

        // Order matters: the automatic duration depends on the write rate, and stages override it.
        scenario.resolve_rate(self.get(rate::KEY))?;
        scenario.resolve_stages()?;
        if scenario.phases.measure.is_zero() {
            scenario.phases.measure = scenario.auto_window();
        }
        scenario.resolve_zones()?;

        self.reject_unsupported_keys(&scenario)?;
        self.complete_sizes(&mut scenario)?;
        Ok(scenario)
    }

    fn apply_dependent_defaults(&self, scenario: &mut Scenario) {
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

        if is_unset(rate::KEY) && !scenario.writes.is_empty() {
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

    /// Rejects node settings and presets that no protocol of the matrix supports.
    fn reject_unsupported_keys(&self, scenario: &Scenario) -> Result<(), Error> {
        let names = self.protocol_names();
        let protocols = names.iter().map(|name| self.protocols.find(name)).collect::<Result<Vec<_>, _>>()?;
        let groups = scenario.groups.iter().map(|group| ("group.node", &group.set));

        for (prefix, table) in [("node", &scenario.node.explicit)].into_iter().chain(groups) {
            if let Some(preset) = table.get(PRESET)
                && let Some(key) = protocols.iter().find_map(|protocol| protocol.key(PRESET))
                && protocols.iter().all(|protocol| protocol.preset(preset).is_none())
            {
                return Err(invalid_value(&key.path, preset, &key.takes));
            }

            if let Some(name) = table.keys().find(|name| protocols.iter().all(|own| !own.accepts_key(name))) {
                let problem = format!("is not supported by {}", names.join(" or "));
                let hint = match &Vec::from_iter(protocols[0].key_names())[..] {
                    [] => "remove it".to_owned(),
                    known => format!("remove it, or use one of: {}", known.join(", ")),
                };
                return Err(Error::conflict(&format!("{prefix}.{name}"), problem, hint));
            }
        }
        Ok(())
    }
}
