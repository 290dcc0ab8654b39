//! Turns the merged layers into a [`Case`].

use rumormill_protocol::{Error, Features, SubjectKind};

use crate::{
    BackendKind, Case, Fault, Scenario, ScenarioBuilder,
    builder::{groups, key, stages, write_rate, zones},
    case::{rules, support},
    settings::node::PRESET,
    settings::secrets::reject_placeholders,
    settings::syntax::paths::invalid_value,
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
    pub(super) fn resolve(&self, mut scenario: Scenario) -> Result<Case, Error> {
        let validate = |scenario, skipped| {
            rules::check_totals(&scenario)?;
            Case::new(scenario, skipped)
        };

        let mut skipped = Features::empty();
        if scenario.subject().kind == SubjectKind::Program {
            scenario.run.on = BackendKind::Programs;
            skipped = validate(scenario.clone(), skipped)?.unsupported();
            support::remove(&mut scenario, skipped);
        }
        scenario.phases.warm_up = self.warm_up(&scenario);

        let case = validate(scenario, skipped)?;
        write_rate::check_growth(&case, self.get(key::WRITES_PER_SECOND.path))?;
        Ok(case)
    }

    /// The settings as the user would write them out in full.
    pub(super) fn settings(&mut self) -> Result<Scenario, Error> {
        self.clamp_default_size()?;
        let mut scenario: Scenario = self.explicit.clone().try_into().expect("every key was checked");
        scenario.workload.values = self.values();
        scenario.writes.sort_by_key(|write| write.at);
        scenario.faults.iter_mut().for_each(Fault::resolve);
        self.apply_dependent_defaults(&mut scenario);
        self.resolve_trace(&mut scenario)?;

        let protocol = self.protocols.find(&scenario.protocol)?;
        reject_placeholders("node", &scenario.node.explicit)?;
        scenario.node = protocol.settings(&scenario.node.explicit)?;
        for group in &mut scenario.groups {
            reject_placeholders("group.node", &group.set)?;
            groups::resolve(group, &scenario.node, protocol)?;
        }

        // Order matters: the automatic duration depends on the write rate, and stages override it.
        write_rate::resolve(&mut scenario, self.get(key::WRITES_PER_SECOND.path))?;
        stages::resolve(&mut scenario)?;
        if scenario.phases.measure.is_zero() {
            scenario.phases.measure = scenario.auto_window();
        }
        zones::resolve(&mut scenario)?;

        self.reject_unsupported_keys(&scenario)?;
        self.complete_sizes(&mut scenario)?;
        Ok(scenario)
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
                let problem = match &names[..] {
                    [others @ .., last] if others.len() > 1 => {
                        format!("is not supported by {} or {last}", others.join(", "))
                    }
                    _ => format!("is not supported by {}", names.join(" or ")),
                };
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
