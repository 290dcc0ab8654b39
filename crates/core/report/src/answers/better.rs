//! Which of two versions of a library is better.

use rumormill_metrics::{CountedMetric, RunResult, VariantResult, VersionAnswer, growths};
use rumormill_protocol::text::list;

use crate::versions::labels;

/// The smallest improvement that is named although chance could explain it, as a share of the old value.
const LARGE_IMPROVEMENT_SHARE: f64 = 0.5;

/// Whether a result compares two libraries, or two versions of one.
pub fn has_two_libraries(result: &RunResult) -> bool {
    result.variants.len() == 2 && result.variants.iter().all(VariantResult::is_library)
}

/// Says which of two versions of a library is better, and whether chance explains it. `None` if the results compare anything else.
pub fn better(results: &[RunResult]) -> Option<String> {
    let first = results.first().filter(|first| has_two_libraries(first))?;
    let side = |number: usize| -> Vec<RunResult> {
        let both = results.iter().filter(|result| result.variants.len() == 2);
        both.map(|result| RunResult { variants: vec![result.variants[number].clone()], ..result.clone() })
            .collect()
    };
    let growths = growths(&CountedMetric::new(&[], &[]), &side(0), &side(1), 1);
    if growths.iter().all(|growth| growth.answer == VersionAnswer::NotMeasured) {
        return None;
    }
    let better = labels(&growths, VersionAnswer::Better);
    let worse = labels(&growths, VersionAnswer::Worse);
    let old = &first.variants[0].name;
    let new = &first.variants[1].name;
    // Look for large improvements that are not statistically significant.
    let unsure =
        growths.iter().filter(|growth| matches!(growth.answer, VersionAnswer::Fine | VersionAnswer::Open));
    let unsure: Vec<_> = unsure
        .filter(|growth| growth.growth.is_some_and(|growth| growth < -LARGE_IMPROVEMENT_SHARE))
        .map(|growth| format!("\"{}\"", growth.metric.label))
        .collect();
    let mut sentence = match (better.is_empty(), worse.is_empty()) {
        (false, true) => {
            format!("{new} is better than {old} in {}. Chance does not explain this.", list(&better))
        }
        (true, false) => {
            format!("{new} is worse than {old} in {}. Chance does not explain this.", list(&worse))
        }
        (false, false) => format!(
            "{new} is better than {old} in {}, and worse in {}. Chance does not explain this.",
            list(&better),
            list(&worse)
        ),
        (true, true)
            if !unsure.is_empty() || growths.iter().any(|growth| growth.answer == VersionAnswer::Open) =>
        {
            format!(
                "Chance can explain all differences between {old} and {new}. More runs may show more, such as with --set repetitions=10."
            )
        }
        (true, true) => format!("{new} is as good as {old}. Chance can explain all differences."),
    };
    if !unsure.is_empty() {
        sentence += &format!(" {new} may be much better in {}.", list(&unsure));
    }
    Some(sentence)
}
