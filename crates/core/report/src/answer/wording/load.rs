//! Sentences about load tests.

use rumormill_results::{
    Bottleneck, LimitCause, LoadResult, Summary,
    format::{time, writes_per_second},
    text::list,
};

/// With more tests, a title names only the extremes.
const MAX_NAMED_TESTS: usize = 3;

/// The title, if the tests have rates that can be taken at face value.
pub(super) fn answer(summary: &Summary, nodes: &str) -> Option<String> {
    match summary.load_tests() {
        all if all.iter().all(|test| test.sustained == 0.0) => {
            Some(format!("No write rate passes on {nodes} nodes"))
        }
        all if all.iter().any(|test| test.sustained > 0.0 && !test.is_comparable) => None,
        [test] => {
            let limit = match (&test.cause, test.limited_by) {
                (Some(LimitCause::Resource { resource, .. }), _) => format!(", limited by the {resource}"),
                (_, Bottleneck::None | Bottleneck::Unknown) => String::new(),
                (_, other) => format!(", limited by the {other}"),
            };
            let duration = time(summary.reported_step(test)?.cluster()?.measured_seconds);
            Some(format!("{nodes} nodes sustain {} for {duration}{limit}", sustained(test)))
        }
        all => {
            let parameters = summary.parameters();
            let name = |test: &LoadResult| {
                let settings = Vec::from_iter(parameters.iter().map(|axis| axis.phrase(&test.point)));
                let with = if settings.is_empty() { "" } else { " with " };
                format!("{}{with}{}", test.variant, list(&settings))
            };
            if all.len() <= MAX_NAMED_TESTS && parameters.len() <= 1 {
                let claims = all.iter().map(|test| match test.sustained {
                    0.0 => format!("no rate passes for {}", name(test)),
                    _ => format!("{} sustains {}", name(test), sustained(test)),
                });
                return Some(format!("At {nodes} nodes, {}", list(&Vec::from_iter(claims))));
            }

            let by_rate =
                |left: &&LoadResult, right: &&LoadResult| left.sustained.total_cmp(&right.sustained);
            let [low, high] = [all.iter().min_by(by_rate)?, all.iter().max_by(by_rate)?];
            let [low, high] = [low, high].map(|test| format!("{} for {}", sustained(test), name(test)));
            Some(format!("The {} tests range from {low} to {high}", all.len()))
        }
    }
}

fn sustained(test: &LoadResult) -> String {
    if test.sustained == 0.0 {
        return "no passing rate".to_owned();
    }
    let bound = if test.is_lower_bound() { "at least " } else { "" };
    format!("{bound}{}", writes_per_second(test.sustained))
}

/// The margin and the bottleneck of a single test.
pub(super) fn remark(test: &LoadResult) -> Option<String> {
    let mut text = format!("Bottleneck of {}: {}.", test.variant, test.show_bottleneck()?);
    if test.confirmed && test.highest_passing > test.sustained {
        let highest = writes_per_second(test.highest_passing);
        text += &format!(" The sustained rate leaves a margin below {highest}, the highest that passed.");
    }
    Some(text)
}
