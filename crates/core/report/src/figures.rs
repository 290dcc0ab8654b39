//! Selects the figures for the tables of one result, and formats them.

use rumormill_metrics::{
    Family, Figure, FigureSpec, Item, Level, Section, SpreadResult,
    Statistic::{Max, P50, P90, P99, P999},
    Summary, VariantResult, bandwidth, convergence, detection,
};
use rumormill_protocol::Unreported;

/// Marks a figure that is not valid.
pub const MARK: &str = " !";

/// Marks a lower bound, because the run ended before the event.
pub(crate) const LONGER: &str = "> ";

/// The longest time until all nodes knew of a dead node.
const SLOWEST: FigureSpec = detection::ALL_DEAD.at(Max);

/// The longest times until half and 99 % of the nodes knew of a dead node. They replace the medians if there were few failures.
const SLOWEST_SHARES: [FigureSpec; 2] = [detection::HALF_DEAD.at(Max), detection::MOST_DEAD.at(Max)];

/// The lowest share of nodes that writes reached. Only outages need a row.
const OUTAGE: FigureSpec = convergence::LOWEST_RELIABILITY;

/// Parts of all false deaths, which have their own row.
const OF_FALSE_DEATHS: [FigureSpec; 3] = [
    detection::FALSE_DEATHS_OF_HEALTHY,
    detection::FALSE_POSITIVES_BY_MAJORITY,
    detection::FALSE_POSITIVE_OBSERVERS_MAX,
];

/// Further main figures in a comparison of full state with deltas.
const OF_STRATEGIES: [FigureSpec; 4] =
    [bandwidth::PER_SECOND.at(P99), bandwidth::CLUSTER, bandwidth::ZSTD_SAVED, SLOW_WRITES];

/// A figure shows how much it can differ with another seed, if this is more than this share.
const SMALL_DIFFERENCE: f64 = 0.05;

/// Explains ± behind the figure of a single run.
pub(crate) const PLUS_MINUS: &str =
    "± shows how much another seed can change a figure (95 % confidence). --repetitions 5 shows the mean.";

/// The share by which another seed can change a figure, such as ` ±12 %`. Empty if it is small or unknown.
pub(crate) fn plus_minus(share: Option<f64>) -> String {
    match share.filter(|&share| share > SMALL_DIFFERENCE) {
        Some(share) if share >= 1.0 => " ±100 % or more".to_owned(),
        Some(share) => format!(" ±{:.0} %", (share * 100.0).ceil()),
        None => String::new(),
    }
}

/// If 1 % of the writes take this many times as long as the median, the median alone would mislead.
const UNEVEN: f64 = 10.0;

/// The busiest node has its own row and words, if it sends this many times the mean.
const BUSY: f64 = 5.0;

/// The bytes of the busiest node per second, if it sends much more than the others.
pub(crate) fn busiest(variant: &VariantResult) -> Option<f64> {
    let SpreadResult { mean, max, .. } = variant.bandwidth.wire_bytes_per_node_per_second;
    (max > BUSY * mean).then_some(max)
}

/// The time until 99 % of the writes have reached all nodes.
pub(crate) const SLOW_WRITES: FigureSpec = convergence::T100.at(P99);

/// Whether a few writes took much longer than the others.
pub(crate) fn has_slow_writes(variant: &VariantResult) -> bool {
    let Summary { p50, p99, .. } = variant.convergence.t100_us.including_missing();
    p99 as f64 > UNEVEN * p50 as f64
}

/// Formats a figure. A variant without the figure has a dash.
pub(crate) fn shown(variant: &VariantResult, figure: &Figure) -> String {
    if figure.is_unreported(variant) {
        let is_blind = figure.family == Family::Detection && variant.lacks(Unreported::Deaths);
        return if is_blind { "does not detect" } else { "not reported" }.to_owned();
    }
    let Some(measured) = figure.get(variant) else { return "–".to_owned() };
    let bound = if measured.is_bound { LONGER } else { "" };
    let mark = if variant.verdict.trusts(figure.basis) { "" } else { MARK };
    format!("{bound}{}{mark}", figure.unit.show(measured.value))
}

/// All figures by section. Results with few failures show the times of each failure instead of percentiles.
pub(crate) fn sections(variants: &[VariantResult]) -> Vec<Section> {
    let mut sections = rumormill_metrics::sections(variants);
    let are_few = sections.iter().flat_map(|section| &section.figures).any(is_of_one_failure);
    for section in &mut sections {
        section.figures.retain(|figure| {
            let is_percentile = matches!(figure.statistic, Some(P50 | P90 | P99 | P999));
            figure.level >= Level::Full && !(are_few && figure.family == Family::Detection && is_percentile)
        });
    }
    sections
}

fn is_of_one_failure(figure: &Figure) -> bool {
    figure.item == Some(Item::Failure)
}

fn is_among(figure: &Figure, rows: &[FigureSpec]) -> bool {
    rows.iter().any(|row| figure.is(*row))
}

/// The main figures. Figures about writes, failures and false deaths are left out if there were none.
pub(crate) fn key_figures(variants: &[VariantResult]) -> Vec<Figure> {
    let mut figures: Vec<_> = sections(variants).into_iter().flat_map(|section| section.figures).collect();
    let are_few = figures.iter().any(is_of_one_failure);
    if variants.len() > 1 {
        figures.retain(|figure| !is_of_one_failure(figure));
    }
    for figure in &mut figures {
        if are_few && (is_among(figure, &SLOWEST_SHARES) || figure.is(SLOWEST)) {
            figure.level = Level::Main;
            if variants.iter().all(|variant| variant.detection.failures <= 1) {
                figure.label = figure.label.replace(", max", "");
            }
        }
    }
    // The first sentence of a result quotes these rows.
    for figure in &mut figures {
        let is_quoted = if figure.cause() == Some("quic-handshake") {
            is_mostly_handshakes(variants)
        } else if figure.is(bandwidth::BUSIEST_NODE) {
            matches!(variants, [only] if busiest(only).is_some())
        } else {
            is_among(figure, &OF_STRATEGIES) && variants.iter().any(|variant| variant.replication.is_some())
        };
        if is_quoted {
            figure.level = Level::Main;
        }
    }
    if let ([only], Some(slow)) = (variants, figures.iter_mut().find(|figure| figure.is(SLOW_WRITES)))
        && has_slow_writes(only)
    {
        slow.level = Level::Main;
    }
    if !variants.iter().any(|variant| variant.convergence.has_outage()) {
        figures.retain(|figure| !figure.is(OUTAGE));
    }
    let no_false_deaths = variants.iter().all(|variant| variant.detection.false_positives == 0);
    figures.retain(|figure| {
        let is_main = figure.level >= Level::Main || figure.level == Level::Subject;
        let has_cases = variants.iter().any(|variant| figure.cases(variant).is_none_or(|cases| cases > 0.0));
        is_main && has_cases && !(no_false_deaths && is_among(figure, &OF_FALSE_DEATHS))
    });
    figures
}

/// The largest share of bytes that set up connections in any variant.
pub(crate) fn share_of_handshakes(variants: &[VariantResult]) -> f64 {
    variants.iter().map(|variant| variant.bandwidth.handshake_share()).fold(0.0, f64::max)
}

/// Whether most bytes of a variant set up connections. A system with permanent connections or with UDP does not have this
/// cost.
pub(crate) fn is_mostly_handshakes(variants: &[VariantResult]) -> bool {
    share_of_handshakes(variants) > 0.5
}
