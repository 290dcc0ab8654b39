//! Decides which value each setting gets, and explains each name that it does not use.

use rumormill_protocol::{Notation, Product, ProductKey, SettingValue};
use rumormill_scenario::DeclaredProtocol;
use serde_json::Value as Json;
use toml::Value;

use crate::{
    ConfigError, ConfigFile,
    candidate::{Candidate, Findings, Location, Status},
    mentions,
    readers::Reader,
    report::{Outcome, Report, Warning},
    scan::Origin,
    template,
    value::{BadValue, Effect, Reading, ValueReader},
    writing::UserConfig,
};

/// The settings that the files give.
pub(crate) struct Decision {
    /// The names in `[node]`, with their values.
    pub(crate) values: Vec<(&'static str, Value)>,
    pub(crate) user_config: UserConfig,
    pub(crate) report: Report,
}

/// The input of a decision.
pub(crate) struct Decider<'a> {
    pub(crate) product: &'static Product,
    pub(crate) protocol: &'a DeclaredProtocol,
    /// The preset that the scenario names.
    pub(crate) preset: Option<&'a str>,
    pub(crate) files: &'a [ConfigFile],
}

/// The value that a setting has so far, and the line that gives it.
struct Winner {
    setting: &'static str,
    value: Value,
    location: Location,
}

impl Decider<'_> {
    /// # Errors
    /// If the product would refuse a value that counts, if the model cannot simulate it, or if the files do not have it.
    pub(crate) fn decide(&self, findings: Findings) -> Result<Decision, ConfigError> {
        let mut report = Report::new(self.product, self.files);
        let mut user_config = UserConfig::default();
        let mut winners = Vec::new();
        let mut used_variables = Vec::new();
        // A later key of a product wins over an earlier one with the same setting.
        for key in self.product.keys.iter().rev() {
            let readings = self.decide_key(key, &findings, &mut winners, &mut report)?;
            if readings.iter().any(|reading| matches!(reading.effect, Effect::Sets(_))) {
                user_config.add(
                    key,
                    findings.candidates.iter().any(|candidate| {
                        candidate.is_simulated()
                            && candidate.path == key.path
                            && candidate.origin == Origin::Option
                    }),
                );
            }
            used_variables.extend(readings.into_iter().flat_map(|reading| reading.variables));
        }
        let has_name = winners.iter().any(|winner| winner.setting == "name");
        let region = if has_name { self.region(&findings) } else { None };
        for candidate in &findings.candidates {
            let Candidate { location, name, .. } = candidate;
            match candidate.status {
                Status::Simulated | Status::Inactive => {}
                _ if region.is_some_and(|region| region.location == *location && region.name == *name) => {
                    report.add(
                        Outcome::Taken,
                        *location,
                        format!("{name} = {}", candidate.text().unwrap_or_default()),
                    );
                }
                Status::Unsimulated => {
                    report.add(Outcome::Unsimulated, *location, name.clone());
                    self.store_unsimulated(candidate, &findings, &mut user_config);
                }
                Status::Unknown | Status::Misplaced
                    if used_variables.iter().any(|variable| variable.name == *name) => {}
                Status::Unknown => report.add(Outcome::Unused, *location, self.explain_unknown(candidate)?),
                Status::Misplaced => {
                    let title = self.product.title;
                    let reason =
                        format!("is in no place that rumormill reads for {title}: use --set if it applies");
                    report.add(Outcome::Unused, *location, format!("{name} {reason}"));
                }
                Status::Rejected(reason) => {
                    report.add(Outcome::Unused, *location, format!("{name} {reason}"));
                }
            }
        }
        for variable in used_variables.into_iter().filter(|variable| variable.is_ambiguous) {
            report.warnings.insert(Warning::AmbiguousVariable(variable.name));
        }
        report.warnings.extend(findings.warning);
        let values = winners.into_iter().map(|winner| (winner.setting, winner.value)).collect();
        Ok(Decision { values, user_config, report })
    }

    fn error(&self, location: Location, problem: String) -> ConfigError {
        ConfigError::at_line(&self.files[location.file], location.line, problem)
    }

    /// Reads the candidates of one key, of which the last one counts. Returns the readings that apply.
    fn decide_key(
        &self,
        key: &'static ProductKey,
        findings: &Findings,
        winners: &mut Vec<Winner>,
        report: &mut Report,
    ) -> Result<Vec<Reading>, ConfigError> {
        let is_of_key = |candidate: &&Candidate| candidate.is_simulated() && candidate.path == key.path;
        let candidates: Vec<_> = findings.candidates.iter().filter(is_of_key).collect();
        let mut readings = Vec::new();
        let Some(last) = candidates.last() else { return Ok(readings) };
        if let Some(preset) = key.preset
            && !key.applies(self.product.preset(self.preset))
        {
            for Candidate { location, name, .. } in candidates {
                report.add(
                    Outcome::Unused,
                    *location,
                    format!("{name} applies only with --set node.preset={preset}"),
                );
            }
            return Ok(readings);
        }
        let reader = ValueReader {
            key,
            allowed: self
                .protocol
                .takes(key.setting)
                .expect("the keys of a product are settings of its protocol"),
            reader: Reader::of(self.product),
            variables: &findings.variables,
            region: self.region(findings).and_then(Candidate::text),
        };
        let winner = winners.iter().find(|winner| winner.setting == key.setting);
        let mut effect = winner.map(|winner| Effect::Sets(winner.value.clone()));
        let decisive = winner.map_or(last.location, |winner| winner.location);
        if effect.is_none() {
            let reading = reader.read(last);
            let reading = reading
                .map_err(|BadValue(problem)| self.error(decisive, format!("{} {problem}", last.name)))?;
            if let Effect::Sets(value) = &reading.effect {
                winners.push(Winner { setting: key.setting, value: value.clone(), location: decisive });
            }
            effect = Some(reading.effect);
        }
        for candidate in candidates {
            let Candidate { location, name, .. } = candidate;
            let Some(reading) =
                reader.read(candidate).ok().filter(|reading| Some(&reading.effect) == effect.as_ref())
            else {
                let other = report.describe(decisive, *location);
                report.add(Outcome::Unused, *location, format!("{name} gives way to {other}"));
                continue;
            };
            let outcome = if reading.effect == Effect::Unknown { Outcome::Unused } else { Outcome::Taken };
            report.add(outcome, *location, format!("{name} {}", reading.shown));
            readings.push(reading);
        }
        Ok(readings)
    }

    /// The candidate with the region that the product adds to names.
    fn region<'a>(&self, findings: &'a Findings) -> Option<&'a Candidate> {
        let Notation::Name { region: Some((path, _)), .. } = self.product.key("name", None)?.notation else {
            return None;
        };
        let last = findings.candidates.iter().rfind(|candidate| candidate.path == path)?;
        let is_plain = |text: &str| !text.is_empty() && !text.contains('$') && !template::has_mark(text);
        last.text().is_some_and(is_plain).then_some(last)
    }

    /// Stores a value that is not simulated, so that the printed configuration lines can repeat it.
    fn store_unsimulated(&self, candidate: &Candidate, findings: &Findings, user_config: &mut UserConfig) {
        let Some((path, default)) = self.product.required.iter().find(|(path, _)| *path == candidate.path)
        else {
            let is_in_section = Reader::of(self.product).in_section(&candidate.path).is_some();
            user_config.has_other_keys |= is_in_section && matches!(candidate.origin, Origin::Key(_));
            return;
        };
        let Some(text) = candidate.text() else { return };
        let text = findings
            .variables
            .expand(text, candidate.component)
            .map_or_else(|_| text.to_owned(), |expanded| expanded.text);
        let typed = if matches!(default, SettingValue::Name(_)) { None } else { text.parse().ok() };
        user_config.required.insert(path, typed.unwrap_or(Json::String(text)));
    }

    /// The remark about an unknown key.
    fn explain_unknown(&self, candidate: &Candidate) -> Result<String, ConfigError> {
        let Candidate { location, name, path, .. } = candidate;
        let title = self.product.title;
        let reader = Reader::of(self.product);
        if reader.refuses_unknown && reader.in_section(path).is_some() {
            let paths = self.product.keys.iter().map(|key| key.path);
            let table = path.split_inclusive('.').next().unwrap_or_default().to_lowercase();
            let known: Vec<_> = paths.filter_map(|known| known.strip_prefix(&table)).collect();
            let problem =
                format!("{title} has no setting {name}: remove it, or use one of {}", known.join(", "));
            return Err(self.error(*location, problem));
        }
        let meant = mentions::misspelled(self.product, path);
        let hint = meant.map(|meant| format!(": did you mean {meant}?")).unwrap_or_default();
        Ok(format!("{name} is no setting of {title} that rumormill knows{hint}"))
    }
}
