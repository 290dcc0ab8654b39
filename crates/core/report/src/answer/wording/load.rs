//! Sentences about load tests.

use itertools::Itertools;
use rumormill_results::{
    Bottleneck, LimitCause, LoadResult, Row, Summary, metric,
    text::list,
    units::{short_bits, time, write_rate, writes_per_second},
};

use super::phrases::gossip;
use crate::format::range;

/// With more tests, a title names only the extremes.
const MAX_NAMED_TESTS: usize = 3;

/// The title, if the tests have rates that can be taken at face value.
pub(super) fn answer(summary: &Summary, nodes: &str) -> Option<String> {
    let sentences = [Some(rates(summary, nodes)?), plateau(summary), growing_state(summary)];
    Some(sentences.into_iter().flatten().join(". "))
}

fn rates(summary: &Summary, nodes: &str) -> Option<String> {
    match summary.load_tests() {
        all if all.iter().all(|test| test.sustained == 0.0) => {
            Some(format!("No write rate passes on {nodes} nodes"))
        }
        all if all.iter().any(|test| test.sustained > 0.0 && !test.is_comparable) => None,
        [test] => {
            let limit = match (&test.cause, test.limited_by) {
                (Some(LimitCause::Resource { resource, .. }), _) => format!(", limited by the {resource}"),
                (Some(LimitCause::Network { host, link, .. }), _) => {
                    format!(", limited by the {link} of {host}")
                }
                (_, Bottleneck::None | Bottleneck::Unknown) => String::new(),
                (_, other) => format!(", limited by the {other}"),
            };
            let duration = time(summary.reported_step(test)?.cluster()?.measured_seconds);
            Some(format!("{nodes} nodes sustain {} for {duration}{limit}", sustained(test)))
        }
        all if all.len() <= MAX_NAMED_TESTS && summary.parameters().len() <= 1 => {
            let on_links =
                summary.limiting_link_rate().map(|rate| format!("On {} links", short_bits(rate as f64)));
            let setting = on_links.unwrap_or(format!("At {nodes} nodes"));
            Some(format!("{setting}, {}", ranking(summary)))
        }
        all => {
            let by_rate =
                |left: &&LoadResult, right: &&LoadResult| left.sustained.total_cmp(&right.sustained);
            let [low, high] = [all.iter().min_by(by_rate)?, all.iter().max_by(by_rate)?];
            let [low, high] =
                [low, high].map(|test| format!("{} for {}", sustained(test), name(summary, test)));
            Some(format!("The {} tests range from {low} to {high}", all.len()))
        }
    }
}

/// `delta gossip sustains 600 writes/s, and full-state gossip 4`.
fn ranking(summary: &Summary) -> String {
    let mut tests = Vec::from_iter(summary.load_tests());
    tests.sort_by(|left, right| right.sustained.total_cmp(&left.sustained));

    let mut text = String::new();
    for (index, test) in tests.iter().enumerate() {
        let name = name(summary, test);
        text += match index {
            0 => "",
            _ if index + 1 == tests.len() => ", and ",
            _ => ", ",
        };
        text += &match (index, test.sustained) {
            (_, 0.0) => format!("no rate passes for {name}"),
            (0, _) => format!("{name} sustains {}", sustained(test)),
            // The number of a setting would run into that of the rate.
            _ if !summary.parameters().is_empty() => format!("{name} sustains {}", sustained(test)),
            (_, rate) => format!("{name} {}{}", bound(test), write_rate(rate)),
        };
    }
    text
}

/// `delta gossip`, or in a sweep `memberlist with 30 nodes`.
fn name(summary: &Summary, test: &LoadResult) -> String {
    let is_strategy = summary.reported_step(test).and_then(Row::strategy) == Some(&test.variant);
    let variant = if is_strategy { gossip(&test.variant) } else { test.variant.clone() };

    let settings = Vec::from_iter(summary.parameters().iter().map(|axis| axis.phrase(&test.point)));
    if settings.is_empty() { variant } else { format!("{variant} with {}", list(&settings)) }
}

const fn bound(test: &LoadResult) -> &'static str {
    if test.is_lower_bound() { "at least " } else { "" }
}

fn sustained(test: &LoadResult) -> String {
    if test.sustained == 0.0 {
        return "no passing rate".to_owned();
    }
    format!("{}{}", bound(test), writes_per_second(test.sustained))
}

/// The bottleneck, the margin and the efficiency of a single test.
pub(super) fn remark(test: &LoadResult) -> Option<String> {
    let mut text = format!("Bottleneck of {}: {}.", test.variant, test.show_bottleneck()?);
    if test.confirmed && test.highest_passing > test.sustained {
        let highest = writes_per_second(test.highest_passing);
        text += &format!(" The sustained rate leaves a margin below {highest}, the highest that passed.");
    }
    if let Some(peak) = test.peak_deliveries_per_cpu {
        text += &format!(
            " The nodes peaked at {} deliveries per CPU-second.",
            metric::DELIVERIES_PER_CPU.unit.show(peak)
        );
    }
    Some(text)
}

/// Names the tests that ended because more writes add no traffic.
fn plateau(summary: &Summary) -> Option<String> {
    let all = summary.load_tests();
    let tests = all.iter().filter(|test| test.cause == Some(LimitCause::Plateau)).collect_vec();
    let whose = match tests.len() {
        0 => return None,
        count if count == all.len() => String::new(),
        count if count <= MAX_NAMED_TESTS => {
            format!(" for {}", list(&tests.iter().map(|test| name(summary, test)).collect_vec()))
        }
        count => format!(" in {count} of them"),
    };
    Some(format!("Traffic stops growing there{whose}, because further writes only overwrite each other"))
}

/// The rule for the state, which decides what a protocol sustains if it resends that.
fn growing_state(summary: &Summary) -> Option<String> {
    let states = summary.load_tests().iter().filter_map(|test| test.growing_state);
    let interval = range(states.map(|state| state.rewrite_seconds), time)?;
    Some(format!("The state grows with the rate, so that each key is rewritten every {interval}"))
}
