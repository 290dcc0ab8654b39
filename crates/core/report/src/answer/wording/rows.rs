//! Sentences about one row, or about the variants of one point.

use rumormill_results::{
    Headline, Metric, RatioMetric, Row, Statistic, Summary, Unit, metric, text::capitalize, units,
};
use rumormill_scenario::FaultKind;

use super::phrases::{amount, circumstances, in_one_run, is_cluster_size, nodes, settings, span, subject};
use crate::{
    answer::{Change, Figure, figure::STEADY_NOISE, healthy_rows, is_clear_winner},
    format::ratio,
};

/// A larger saving would round to 100%.
const MAX_FACTOR_AS_PERCENT: f64 = 500.0;

pub(super) fn single(summary: &Summary, figure: &Figure<'_>) -> String {
    let name = long_name(summary, figure.row);
    let claim = match (figure.metric, action(figure.metric)) {
        (metric::BANDWIDTH, _) => format!("{name} sends an average of {} per node", amount(figure)),
        (metric, Some(action)) if metric.statistic == Some(Statistic::P50) => {
            format!("{name} {action} in a median of {}", amount(figure))
        }
        (_, Some(action)) => format!("{name} {action} in {}", amount(figure)),
        (metric, None) => format!("{} is {} for {name}", metric.noun(), amount(figure)),
    };
    format!("{}, {claim}", circumstances(figure.row))
}

pub(super) fn event(summary: &Summary, figure: &Figure<'_>) -> String {
    let row = figure.row;
    let has_only_crashes =
        row.cluster().is_some_and(|cluster| cluster.faults.keys().eq([FaultKind::Crash.name()]));
    match (figure.metric, Figure::of(row, metric::CATCH_UP_BYTES)) {
        (metric::ELECTION_LATENCY, _) if has_only_crashes && summary.rows.len() == 1 => {
            format!(
                "After the leader crashes, {} elect a new one in a median of {}",
                nodes(row),
                amount(figure)
            )
        }
        (metric::CONVERGENCE_P99, _) => match spike_recovery(row) {
            Some(recovery) => format!("{}, which {recovery}", single(summary, figure)),
            None => single(summary, figure),
        },
        (metric::CATCH_UP, Some(traffic)) => {
            format!("{}, for {} per node", single(summary, figure), amount(&traffic))
        }
        _ => single(summary, figure),
    }
}

/// The slowest recovery from a spike of writes. Only the first run has stages.
fn spike_recovery(row: &Row) -> Option<String> {
    let spikes = row.stages.iter().filter(|stage| stage.is_spike && stage.metrics.count(metric::WRITES) > 0);
    let times: Option<Vec<_>> = spikes.map(|stage| stage.metrics.exact(metric::BACKLOG_RECOVERY)).collect();
    let outcome = match times {
        Some(times) => format!("recovers in {}", Unit::Seconds.show(times.into_iter().reduce(f64::max)?)),
        None => "never recovers".to_owned(),
    };
    Some(if row.samples.runs > 1 { format!("{outcome} in the first run") } else { outcome })
}

/// What a cluster does in the time that a metric measures.
fn action(metric: Metric) -> Option<&'static str> {
    Some(match metric {
        metric::CONVERGENCE => "converges",
        metric::DETECTION => "detects a crash",
        metric::CATCH_UP => "catches up",
        metric::RECOVERY => "restores its membership",
        metric::JOIN_PROPAGATION => "spreads a join",
        metric::LEAVE_PROPAGATION => "spreads a leave",
        metric::ELECTION_LATENCY => "elects a new leader",
        metric::DECISION => "reaches a decision",
        metric::BOOT => "forms the cluster",
        _ => return None,
    })
}

fn long_name(summary: &Summary, row: &Row) -> String {
    let name = if row.strategy() == Some(&row.variant) { gossip(&row.variant) } else { row.variant.clone() };
    let mut parameters = summary.parameters();
    parameters.retain(|axis| !is_cluster_size(axis));
    name + &settings(row, &parameters)
}

pub(super) fn gossip(strategy: &str) -> String {
    format!("{} gossip", if strategy == "full" { "full-state" } else { strategy })
}

pub(super) fn full_against_delta(summary: &Summary, headline: &Headline) -> Option<String> {
    let row = summary.rows.iter().find(|row| row.variant == headline.baseline)?;
    let [subject, baseline] = [&headline.subject, &headline.baseline].map(|name| gossip(name));
    let ratio = if headline.ratio.max(headline.ratio.recip()) > STEADY_NOISE {
        ratio(headline.ratio)
    } else {
        "about".to_owned()
    };
    Some(format!("{}, {subject} sends {ratio} as much as {baseline}{}", circumstances(row), purpose(summary)))
}

/// What the traffic of a ratio is for.
pub(super) const fn purpose(summary: &Summary) -> &'static str {
    match summary.ratio_metric {
        RatioMetric::Bandwidth => "",
        RatioMetric::CatchUpBytes => " to catch up",
    }
}

pub(super) fn lead(summary: &Summary, lead: &Change<'_>, traffic: Option<&Change<'_>>) -> String {
    let noun = summary.ratio_metric.metric().bare_noun();
    let price = match traffic {
        Some(traffic) if traffic.is_rise() => format!(", for {} the {noun}", ratio(traffic.factor())),
        Some(traffic) => format!(", with {} less {noun}", saving(traffic)),
        None => String::new(),
    };

    let rows = healthy_rows(summary).len();
    let name = &lead.to.row.variant;
    let rank = match (lead.metric(), action(lead.metric())) {
        _ if rows <= 2 || !is_clear_winner(summary, lead.to.row, lead.metric()) => String::new(),
        (_, Some(_)) => format!(" is the fastest of {rows}: it"),
        (metric::BANDWIDTH, _) => format!(" is the cheapest of {rows}: it"),
        _ => String::new(),
    };
    let mut other = lead.from.row.variant.clone();
    if rows > 2 && is_clear_winner(summary, lead.from.row, summary.ratio_metric.metric()) {
        other += " (the cheapest)";
    }
    format!("{name}{rank} {}{price}", lead.predicate(Some(&other)))
}

/// How much smaller the lower value is.
pub(super) fn saving(change: &Change<'_>) -> String {
    let factor = change.factor();
    if factor > MAX_FACTOR_AS_PERCENT { ratio(factor) } else { units::percent(1.0 - factor.recip()) }
}

impl Change<'_> {
    /// Compares two variants, as in `delta sends 97.9% less than full, but converges 2.00× later`.
    pub fn sentence(&self, opposite: Option<&Self>) -> String {
        let contrast = opposite.map(|other| format!(", but {}", other.predicate(None))).unwrap_or_default();
        format!("{} {}{contrast}", self.to.row.variant, self.predicate(Some(&self.from.row.variant)))
    }

    /// What the second row does, compared with the first one, whose name may be understood.
    fn predicate(&self, other: Option<&str>) -> String {
        let factor = ratio(self.factor());
        let (claim, link) = match (self.metric(), action(self.metric()), self.is_rise()) {
            (metric::BANDWIDTH, _, false) => (format!("sends {} less", saving(self)), "than"),
            (metric::BANDWIDTH, _, true) => (format!("sends {factor} as much"), "as"),
            (_, Some(action), false) => (format!("{action} {factor} sooner"), "than"),
            (_, Some(action), true) => (format!("{action} {factor} later"), "than"),
            (metric, None, _) => {
                (format!("has a {} of {} vs. {}", metric.noun(), amount(&self.to), amount(&self.from)), "for")
            }
        };
        match other {
            Some(other) => format!("{claim} {link} {other}"),
            None => claim,
        }
    }
}

pub(super) fn range(summary: &Summary, extremes @ [low, high]: &[Figure<'_>; 2]) -> String {
    let is_contest = low.metric.is_latency() || low.metric == summary.ratio_metric.metric();
    let mut claim = spread(summary, extremes);
    if is_contest && low.is_tied_with(high) && summary.rows.iter().all(|row| row.metrics.has(low.metric)) {
        claim += &format!(", with no clear winner{}", in_one_run(summary));
    }
    if summary.is_sweep() { capitalize(&claim) } else { format!("{}, {claim}", circumstances(low.row)) }
}

/// The lowest and the highest value. Names their rows only if they really differ.
pub(super) fn spread(summary: &Summary, extremes @ [low, high]: &[Figure<'_>; 2]) -> String {
    let noun = low.metric.noun();
    let are_comparable =
        extremes.iter().all(|figure| Figure::comparable(figure.row, figure.metric).is_some());
    if are_comparable && !low.is_tied_with(high) {
        let [low, high] =
            [low, high].map(|figure| format!("{} for {}", amount(figure), subject(summary, figure.row)));
        format!("{noun} ranges from {low} to {high}")
    } else if low.metric.is_error_count() {
        format!("each row has {} {}", span(extremes), low.metric.bare_noun())
    } else {
        format!("{noun} is {}", span(extremes))
    }
}
