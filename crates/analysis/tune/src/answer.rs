//! The answer of `tune` as text.

use std::fmt;

use rumormill_protocol::{Product, text::paragraph, units};
use rumormill_report::{Candidate, Role};
use rumormill_scenario::import::{SettingsChange, nothing_in, shown};

use crate::{
    choice::Choice,
    formula::Expected,
    options::Limits,
    search::{BestChoice, SteadySearch},
};

/// The slowest settings in the table, relative to the limit. So a reader sees what a looser limit saves.
const SLOWEST_SHOWN: f64 = 1.5;

/// The page shows slower settings only if they send at most this share of the bytes.
const CHEAPER_BYTES_SHARE: f64 = 0.95;

pub(crate) struct SteadyAnswer<'a, 'search> {
    pub(crate) product: Option<&'static Product>,
    /// The product and the limits that it can keep, if it has no setting for the requested ones. The found settings are then those that its
    /// authors could choose.
    pub(crate) fixed: Option<(&'static Product, String)>,
    pub(crate) search: &'a SteadySearch<'search>,
    pub(crate) found: &'a BestChoice,
    /// The changed settings, with the lines of the configuration file.
    pub(crate) change: &'a SettingsChange,
}

impl fmt::Display for SteadyAnswer<'_, '_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&paragraph("", &self.headline()))?;
        let changes = self.found.choice.changes(self.search.current);
        let mut before = self.search.current;
        for change in &changes {
            let values = format!("{} → {}", shown(change.before), shown(change.after));
            let effect = self.effect(before, change.reached);
            writeln!(out, "  {:<16} {values:<16} {effect}", change.name)?;
            before = change.reached;
        }
        out.write_str(&self.table())?;
        out.write_str(&paragraph("", &self.evidence()))?;
        let SettingsChange { lines, place, .. } = self.change;
        if lines.is_empty() { Ok(()) } else { write!(out, "\nLines for {place}:\n{lines}") }
    }
}

impl SteadyAnswer<'_, '_> {
    /// The answer in one or two sentences.
    pub(crate) fn headline(&self) -> String {
        let changes = self.found.choice.changes(self.search.current).len();
        let settings = match changes {
            0 => "Keep your settings.".to_owned(),
            1 => "Change one setting.".to_owned(),
            _ => format!("Change {changes} settings."),
        };
        if let Some((product, reachable)) = self.fixed.as_ref().filter(|_| self.found.keeps_limits) {
            return format!(
                "{} keeps both limits. These limits can be kept:{reachable}. The following settings would keep yours, but only the \
                 authors of {} can change them.",
                nothing_in(product),
                product.title
            );
        }
        if !self.found.keeps_limits {
            let why = match self.product.filter(|_| self.search.alternatives.is_empty()) {
                Some(product) => format!("{} has no setting that helps.", product.title),
                None => {
                    format!("None of the {} tested settings keep both limits.", self.search.formula.tests())
                }
            };
            return format!("{why} These limits can be kept:{}.", self.reachable());
        }
        if self.is_fragile() {
            return format!(
                "{settings} They keep the limits, but break earlier than the current ones if your network gets worse."
            );
        }
        settings
    }

    /// Whether the current settings have less than half as many false deaths if conditions are twice as bad.
    fn is_fragile(&self) -> bool {
        let BestChoice { harder: Some(then), harder_now: Some(now), .. } = self.found else { return false };
        now.false_deaths_per_hour() * 2.0 < then.certain_deaths_per_hour()
    }

    /// The limits that the best settings keep, as options.
    pub(crate) fn reachable(&self) -> String {
        let expected = self.search.formula.expect(self.found.choice);
        let mut options = String::new();
        if expected.detection_max > self.search.limits.detection_seconds {
            options += &format!(" --detect-within {}s", (expected.detection_max * 1.02 * 2.0).ceil() / 2.0);
        }
        let deaths = self.metrics(self.found.choice).false_deaths.max(expected.false_deaths * 2.0);
        if deaths > self.search.limits.false_deaths {
            options += &format!(" --false-deaths-per-hour {}", (deaths * 10.0).ceil() / 10.0);
        }
        options
    }

    /// The metrics of settings: simulated, or expected if they were not simulated.
    fn metrics(&self, choice: Choice) -> Expected {
        let expected = self.search.formula.expect(choice);
        let Some(measured) = self.search.formula.measured_result(choice) else { return expected };
        Expected {
            wire: measured.wire(),
            detection: measured.detection(0.99),
            false_deaths: measured.false_deaths_per_hour(),
            ..expected
        }
    }

    /// The effect of one change.
    fn effect(&self, before: Choice, after: Choice) -> String {
        let old = self.search.formula.uncorrected(before);
        let new = self.search.formula.uncorrected(after);
        let mut effects = Vec::new();
        let bytes = (new.wire / old.wire - 1.0) * 100.0;
        if bytes.abs() >= 0.5 {
            effects.push(format!("{bytes:+.0} % bytes"));
        }
        let seconds = new.detection - old.detection;
        if seconds.abs() >= 0.05 {
            effects.push(format!("{seconds:+.1} s detection"));
        }
        let most = old.false_deaths.max(new.false_deaths);
        let least = old.false_deaths.min(new.false_deaths);
        if most > 0.1 && most > 2.0 * least {
            let old = units::significant(old.false_deaths);
            let new = units::significant(new.false_deaths);
            effects.push(format!("{old} → {new} false deaths per hour"));
        }
        effects.join(", ").replace('-', "−")
    }

    /// A table with the metrics of the current and the best settings, and the limits.
    fn table(&self) -> String {
        let current_metrics = self.metrics(self.search.current);
        let then = self.metrics(self.found.choice);
        let Limits { detection_seconds: detection, false_deaths } = self.search.limits;
        let mut text = format!("\n{:<36}{:>13}{:>13}{:>10}\n", "", "now", "then", "limit");
        let before = units::bytes_per_second(current_metrics.wire);
        let after = units::bytes_per_second(then.wire);
        text += &format!("{:<36}{before:>13}{after:>13}\n", "sent per node");
        let before = units::seconds(current_metrics.detection);
        let after = units::seconds(then.detection);
        let limit = units::seconds(detection);
        text += &format!("{:<36}{before:>13}{after:>13}{limit:>10}\n", "all nodes know of a dead node, p99");
        let before = self.deaths(self.search.current);
        let after = self.deaths(self.found.choice);
        let limit = units::significant(false_deaths);
        text += &format!("{:<36}{before:>13}{after:>13}{limit:>10}\n\n", "live nodes declared dead per hour");
        text
    }

    /// The number of false deaths per hour. A single one says little about the rate, so it is shown with the simulated time.
    fn deaths(&self, choice: Choice) -> String {
        match self.search.formula.measured_result(choice) {
            Some(measured) if measured.false_deaths == 1 => {
                format!("1 in {} h", units::significant(measured.hours()))
            }
            _ => units::significant(self.metrics(choice).false_deaths),
        }
    }

    /// The runs behind the answer, and what happens in worse conditions.
    fn evidence(&self) -> String {
        let Some(measured) = self.search.formula.measured_result(self.found.choice) else {
            return "These settings were not simulated yet. Their metrics are estimates.".to_owned();
        };
        let mut text = format!(
            "Simulated: {} crashes and {} hours. The effects of single changes are estimates.",
            units::count(measured.detections.count()),
            units::significant(measured.hours()),
        );
        let p99 = units::seconds(measured.detection(0.99));
        let most = units::seconds(self.search.formula.expect(self.found.choice).detection_max);
        if p99 != most {
            text += &format!(" The p99 of other hours can differ by chance, up to {most}.");
        }
        let Some(harder) = &self.found.harder else { return text };
        text += " If stops last twice as long and twice as many packets are lost, ";
        let mut broken = Vec::new();
        let detection = harder.detection(0.99);
        if detection > self.search.limits.detection_seconds {
            broken.push(format!("a detection takes {} (p99)", units::seconds(detection)));
        }
        let deaths = harder.certain_deaths_per_hour();
        if deaths > self.search.limits.false_deaths {
            broken.push(format!("{} live nodes are declared dead per hour", units::significant(deaths)));
        }
        text +=
            &if broken.is_empty() { "the limits are kept as well".to_owned() } else { broken.join(", and ") };
        text += ".";
        if let Some(now) = &self.found.harder_now {
            let deaths = units::significant(now.false_deaths_per_hour());
            text += &format!(" With the current settings, {deaths} are declared dead per hour then.");
        }
        if let Some(safer) = self.found.safer {
            let words = safer.words(self.search.current);
            let wire = units::bytes_per_second(self.search.formula.expect(safer).wire);
            text +=
                &format!(" These settings keep the limits even then, for about {wire} per node: {words}.");
        }
        text
    }

    /// The settings for the page, fastest first: the current and the recommended ones, and those that are cheaper than all faster ones.
    /// All of them keep the limit for false deaths, except perhaps the current ones.
    pub(crate) fn tradeoff(&self) -> Vec<Candidate> {
        let SteadySearch { formula, limits, current, alternatives, .. } = self.search;
        let mut all = vec![(self.metrics(*current), *current)];
        for &choice in alternatives {
            all.push((self.metrics(choice), choice));
        }
        all.sort_by(|(left, _), (right, _)| left.detection.total_cmp(&right.detection));
        let mut cheapest = f64::INFINITY;
        let mut tried = Vec::new();
        for (Expected { wire, detection, false_deaths, .. }, choice) in all {
            let role = match choice {
                _ if choice == self.found.choice => Some(Role::Proposed),
                _ if choice == *current => Some(Role::Now),
                _ => None,
            };
            let is_best = false_deaths <= limits.false_deaths
                && detection <= limits.detection_seconds * SLOWEST_SHOWN
                && wire < cheapest * CHEAPER_BYTES_SHARE;
            if is_best {
                cheapest = wire;
            }
            if is_best || role.is_some() {
                tried.push(Candidate {
                    settings: choice.words(*current),
                    detection_seconds: detection,
                    wire_bytes_per_second: wire,
                    false_deaths,
                    is_estimate: formula.measured_result(choice).is_none(),
                    role,
                });
            }
        }
        tried
    }
}
