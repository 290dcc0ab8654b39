//! Selects the figures for the tables of one result, and formats them.

use rumormill_metrics::{Figure, Level, Section, Spread, Summary, Variant, cause_path};

/// Marks a figure that is not valid.
pub const MARK: &str = " !";

/// Marks a lower bound, because the run ended before the event.
pub(crate) const LONGER: &str = "> ";

/// The longest time until all nodes knew of a dead node.
const SLOWEST: &str = "detection.all_dead_us.max";

/// The longest times until half and 99 % of the nodes knew of a dead node. They replace the medians if there were few failures.
const SLOWEST_SHARES: [&str; 2] = ["detection.half_dead_us.max", "detection.most_dead_us.max"];

/// The lowest share of nodes that writes reached. Only outages need a row.
const OUTAGE: &str = "convergence.lowest_reliability";

/// Parts of all false deaths, which have their own row.
const OF_FALSE_DEATHS: [&str; 3] = [
    "detection.false_deaths_of_healthy",
    "detection.false_positives_by_majority",
    "detection.false_positive_observers_max",
];

/// Further main figures in a comparison of full state with deltas.
const OF_STRATEGIES: [&str; 4] = [
    "bandwidth.sent_bytes_per_second.p99",
    "bandwidth.cluster_wire_bytes_per_second",
    "bandwidth.zstd_saved_share",
    SLOW_WRITES,
];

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
pub(crate) fn busiest(variant: &Variant) -> Option<f64> {
    let Spread { mean, max, .. } = variant.bandwidth.wire_bytes_per_node_per_second;
    (max > BUSY * mean).then_some(max)
}

/// The bytes of the busiest node.
const BUSIEST: &str = "bandwidth.wire_bytes_per_node_per_second.max";

/// The time until 99 % of the writes have reached all nodes.
pub(crate) const SLOW_WRITES: &str = "convergence.t100_us.p99";

/// Whether a few writes took much longer than the others.
pub(crate) fn has_slow_writes(variant: &Variant) -> bool {
    let Summary { p50, p99, .. } = variant.convergence.t100_us.of_all();
    p99 as f64 > UNEVEN * p50 as f64
}

/// Formats a figure. A variant without the figure has a dash.
pub(crate) fn shown(variant: &Variant, figure: &Figure) -> String {
    if variant.lacks(&figure.path) {
        let is_blind = figure.path.starts_with("detection.") && variant.lacks("detection");
        return if is_blind { "does not detect" } else { "not reported" }.to_owned();
    }
    let Some(measured) = figure.get(variant) else { return "–".to_owned() };
    let bound = if measured.is_bound { LONGER } else { "" };
    let mark = if variant.verdict.trusts(figure.basis) { "" } else { MARK };
    format!("{bound}{}{mark}", figure.unit.show(measured.value))
}

/// All figures by section. Results with few failures show the times of each failure instead of percentiles.
pub(crate) fn sections(variants: &[Variant]) -> Vec<Section> {
    let mut sections = rumormill_metrics::sections(variants);
    let are_few = sections.iter().flat_map(|section| &section.figures).any(is_of_one_failure);
    for section in &mut sections {
        section.figures.retain(|Figure { path, level, .. }| {
            let is_percentile = path.starts_with("detection.") && path.contains("_us.p");
            *level >= Level::Full && !(are_few && is_percentile)
        });
    }
    sections
}

fn is_of_one_failure(figure: &Figure) -> bool {
    figure.path.starts_with("detection.each.")
}

/// The main figures. Figures about writes, failures and false deaths are left out if there were none.
pub(crate) fn key_figures(variants: &[Variant]) -> Vec<Figure> {
    let mut figures: Vec<_> = sections(variants).into_iter().flat_map(|section| section.figures).collect();
    let are_few = figures.iter().any(is_of_one_failure);
    if variants.len() > 1 {
        figures.retain(|figure| !is_of_one_failure(figure));
    }
    for figure in &mut figures {
        if are_few && (SLOWEST_SHARES.contains(&figure.path.as_str()) || figure.path == SLOWEST) {
            figure.level = Level::Main;
            if variants.iter().all(|variant| variant.detection.failures <= 1) {
                figure.label = figure.label.replace(", max", "");
            }
        }
    }
    // The first sentence of a result quotes these rows.
    let handshakes = cause_path("quic-handshake");
    for figure in &mut figures {
        let is_quoted = match figure.path.as_str() {
            path if path == handshakes => is_mostly_handshakes(variants),
            BUSIEST => matches!(variants, [only] if busiest(only).is_some()),
            path if OF_STRATEGIES.contains(&path) => {
                variants.iter().any(|variant| variant.replication.is_some())
            }
            _ => false,
        };
        if is_quoted {
            figure.level = Level::Main;
        }
    }
    if let ([only], Some(slow)) = (variants, figures.iter_mut().find(|figure| figure.path == SLOW_WRITES))
        && has_slow_writes(only)
    {
        slow.level = Level::Main;
    }
    if !variants.iter().any(|variant| variant.convergence.has_outage()) {
        figures.retain(|figure| figure.path != OUTAGE);
    }
    let no_false_deaths = variants.iter().all(|variant| variant.detection.false_positives == 0);
    figures.retain(|figure| {
        let is_main = figure.level >= Level::Main || figure.level == Level::Subject;
        let has_cases = variants.iter().any(|variant| figure.cases(variant).is_none_or(|cases| cases > 0.0));
        is_main && has_cases && !(no_false_deaths && OF_FALSE_DEATHS.contains(&figure.path.as_str()))
    });
    figures
}

/// The largest share of bytes that set up connections in any variant.
pub(crate) fn share_of_handshakes(variants: &[Variant]) -> f64 {
    variants.iter().map(|variant| variant.bandwidth.handshake_share()).fold(0.0, f64::max)
}

/// Whether most bytes of a variant set up connections. A system with permanent connections or with UDP does not have this
/// cost.
pub(crate) fn is_mostly_handshakes(variants: &[Variant]) -> bool {
    share_of_handshakes(variants) > 0.5
}
