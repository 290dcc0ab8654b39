//! One page about an incident, with the results of two settings.

use rumormill_metrics::RunResult;
use rumormill_protocol::units;
use rumormill_scenario::import::SettingsChange;

use super::{
    answer::{WIDTH, bars},
    standalone::{ChartSection, page},
    svg::{Anchor, Svg},
};
use crate::{
    IncidentOutcome,
    before_after::before_after,
    chart_bar::{Bar, bar},
    outcome::deaths,
};

/// Height of a line of a configuration file.
const LINE: f64 = 19.0;

/// Both results of an incident as one SVG file, with the changed settings. `None` without results.
pub fn before_after_chart(
    before: &[RunResult],
    after: &[RunResult],
    change: &SettingsChange,
) -> Option<String> {
    let mut words = before_after(before, after, change);
    let outcome_before = IncidentOutcome::from_results(before);
    let then = IncidentOutcome::from_results(after);
    let mut sections = Vec::new();
    if !change.values.is_empty() {
        words.insert_str(0, &format!("Set {}. ", change.settings()));
        sections.push(ChartSection {
            question: "Change",
            value: Some(change.settings()),
            meaning: change.replaced(),
            svg: Some(code(change)),
        });
    }
    let false_deaths = [&outcome_before, &then].map(IncidentOutcome::deaths_per_run);
    let meaning = change.in_words("live nodes declared dead per case");
    sections.push(comparison_section("False deaths", &meaning, false_deaths, deaths));
    if outcome_before.has_detected_all() && then.has_detected_all() {
        let meaning = change.in_words("until all nodes know of a dead node");
        sections.push(comparison_section(
            "Price",
            &meaning,
            [outcome_before.detection_seconds, then.detection_seconds],
            units::seconds,
        ));
    }
    // A smaller difference can be chance.
    if let Some(outcome_before) = outcome_before.quiet
        && let Some(then) = then.quiet
        && (outcome_before.low > then.high || then.low > outcome_before.high)
    {
        let error = (outcome_before.high / outcome_before.mean).max(then.high / then.mean) - 1.0;
        let meaning = change.in_words(&format!("sent per node without faults, ±{:.0} %", error * 100.0));
        sections.push(comparison_section(
            "Bandwidth",
            &meaning,
            [outcome_before.mean, then.mean],
            units::bytes_per_second,
        ));
    }
    Some(page(after.first()?, &words, None, &sections, "", &words))
}

/// A metric with both settings.
fn comparison_section(
    question: &'static str,
    meaning: &str,
    [now, then]: [f64; 2],
    show: fn(f64) -> String,
) -> ChartSection {
    let mut both: Vec<Bar> = vec![bar("now", now, show(now)), bar("with the change", then, show(then))];
    both[1].is_main = true;
    ChartSection {
        question,
        value: Some(format!("{} → {}", show(now), show(then))),
        meaning: meaning.to_owned(),
        svg: Some(bars(WIDTH, &both)),
    }
}

/// The lines that make the change, below the name of their file, and how to apply them.
fn code(change: &SettingsChange) -> Svg {
    let lines = change.lines.lines().count();
    let mut svg = Svg::new(WIDTH, LINE * (2 + lines) as f64);
    svg.text("step", Anchor::Start, (0.0, LINE * (1 + lines) as f64 + 14.0), &change.applied);
    svg.text("step", Anchor::Start, (0.0, 11.0), &format!("Lines for {}:", change.place));
    for (number, line) in (1..).zip(change.lines.lines()) {
        svg.text("code", Anchor::Start, (0.0, LINE * f64::from(number) + 14.0), line);
    }
    svg
}
