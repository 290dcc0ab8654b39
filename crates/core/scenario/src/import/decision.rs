//! Decides which value each setting gets, and explains each name that it does not use.

use rumormill_protocol::{Notation, Product, ProductKey, SettingValue};
use serde_json::Value as Json;
use toml::Value;

use super::{
    ConfigFile, ImportError,
    candidate::{Candidate, Findings, Location, Status},
    readers::Reader,
    report::{Imported, Outcome},
    scan::Origin,
    template,
    value::{BadValue, Effect, Reading, ValueReader},
    writing::UserConfig,
};
use crate::DeclaredProtocol;

/// An unknown key that differs from a known one in at most this many letters is probably misspelled.
const TYPO_LETTERS_MAX: usize = 3;

/// The settings that the files give.
pub(super) struct Decision {
    /// The names in `[node]`, with their values.
    pub(super) values: Vec<(&'static str, Value)>,
    pub(super) user_config: UserConfig,
    pub(super) report: Imported,
}

/// The input of a decision.
pub(super) struct Decider<'a> {
    pub(super) product: &'static Product,
    pub(super) protocol: &'a DeclaredProtocol,
    /// The preset that the scenario names.
    pub(super) preset: Option<&'a str>,
    pub(super) files: &'a [ConfigFile],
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
    pub(super) fn decide(&self, mut findings: Findings) -> Result<Decision, ImportError> {
        let mut report = Imported::new(self.product, self.files);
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
        let region = self.region(&findings).filter(|_| winners.iter().any(|winner| winner.setting == "name"));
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
                    self.keep(candidate, &findings, &mut user_config);
                }
                Status::Unknown => report.add(Outcome::Unused, *location, self.explain_unknown(candidate)?),
                Status::Rejected(reason) => {
                    report.add(Outcome::Unused, *location, format!("{name} {reason}"));
                }
            }
        }
        self.report_mentions(&findings, &used_variables, &mut report);
        used_variables.sort();
        used_variables.dedup();
        for name in used_variables.iter().filter(|name| findings.variables.is_ambiguous(name)) {
            report.warnings.push(format!(
                "The files give {name} different values, and rumormill takes the last one. Use --set if the product gets another."
            ));
        }
        report.warnings.append(&mut findings.warnings);
        let values = winners.into_iter().map(|winner| (winner.setting, winner.value)).collect();
        Ok(Decision { values, user_config, report })
    }

    fn error(&self, location: Location, problem: String) -> ImportError {
        ImportError::at_line(&self.files[location.file], location.line, problem)
    }

    /// Reads the candidates of one key, of which the last one counts. Returns the readings that apply.
    fn decide_key(
        &self,
        key: &'static ProductKey,
        findings: &Findings,
        winners: &mut Vec<Winner>,
        report: &mut Imported,
    ) -> Result<Vec<Reading>, ImportError> {
        let is_of_key = |candidate: &&Candidate| candidate.is_simulated() && candidate.path == key.path;
        let candidates: Vec<_> = findings.candidates.iter().filter(is_of_key).collect();
        let mut readings = Vec::new();
        let Some(last) = candidates.last() else { return Ok(readings) };
        if let Some(preset) = key.preset.filter(|_| !key.applies(self.product.preset(self.preset))) {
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

    /// Keeps a value that the model lacks for the lines that rumormill prints.
    fn keep(&self, candidate: &Candidate, findings: &Findings, user_config: &mut UserConfig) {
        let Some((path, default)) = self.product.required.iter().find(|(path, _)| *path == candidate.path)
        else {
            let is_in_section = Reader::of(self.product).in_section(&candidate.path).is_some();
            user_config.has_other_keys |= is_in_section && matches!(candidate.origin, Origin::Key(_));
            return;
        };
        let Some(text) = candidate.text() else { return };
        let text = findings.variables.expand(text).map_or_else(|_| text.to_owned(), |expanded| expanded.text);
        let typed = text.parse().ok().filter(|_| !matches!(default, SettingValue::Name(_)));
        user_config.required.insert(path, typed.unwrap_or(Json::String(text)));
    }

    /// The remark about an unknown key in a section for gossip.
    fn explain_unknown(&self, candidate: &Candidate) -> Result<String, ImportError> {
        let Candidate { location, name, path, .. } = candidate;
        let title = self.product.title;
        let paths = self.product.keys.iter().map(|key| key.path);
        if Reader::of(self.product).refuses_unknown {
            let table = path.split_inclusive('.').next().unwrap_or_default().to_lowercase();
            let known: Vec<_> = paths.filter_map(|known| known.strip_prefix(&table)).collect();
            let problem =
                format!("{title} has no setting {name}: remove it, or use one of {}", known.join(", "));
            return Err(self.error(*location, problem));
        }
        let nearest = paths.min_by_key(|known| strsim::osa_distance(known, path));
        let meant = nearest.filter(|known| strsim::osa_distance(known, path) <= TYPO_LETTERS_MAX);
        let hint = meant.map(|meant| format!(": did you mean {meant}?")).unwrap_or_default();
        Ok(format!("{name} is no setting of {title} that rumormill knows{hint}"))
    }

    /// Reports each name of a setting that no candidate explains.
    fn report_mentions(&self, findings: &Findings, used_variables: &[String], report: &mut Imported) {
        let title = self.product.title;
        for (file, found) in findings.files.iter().enumerate() {
            for word in found.words.unexplained(self.product, Reader::of(self.product)) {
                let reason = match &found.scan {
                    None => "is in a file that does not count in a directory".to_owned(),
                    Some(_) if used_variables.contains(&word.text) => continue,
                    Some(scan) if scan.templates.iter().any(|lines| lines.contains(word.line)) => {
                        format!("is in a template: {}", template::ADVICE)
                    }
                    Some(_) => {
                        format!("is in no place that rumormill reads for {title}: use --set if it applies")
                    }
                };
                report.add(
                    Outcome::Unused,
                    Location { file, line: word.line },
                    format!("{} {reason}", word.text),
                );
            }
            for &line in found.scan.iter().flat_map(|scan| &scan.encoded_lines) {
                report.add(
                    Outcome::Unused,
                    Location { file, line },
                    "a file in Base64: decode it first".to_owned(),
                );
            }
        }
    }
}
