//! The answers of many runs.

use rumormill_metrics::{
    MetricSpec,
    Statistic::P50,
    bandwidth::WIRE,
    content::{DIVERGED, LOST_KEYS},
    convergence::UNCONVERGED,
    detection::{FALSE_DEATHS, UNDETECTED},
    shards,
};
use rumormill_protocol::units;

use super::{
    NOTICED_US,
    questions::{DETECTION, OTHERS, PARTITION, RECOVERY, REFUSED, Times, WRITES},
};
use crate::{
    Index,
    estimates::{VariantRuns, cells},
    strategies,
};

const UNSERVED: MetricSpec = shards::UNSERVED.at(P50);

/// Summarises many runs. Diverged nodes and lost keys come first.
pub(crate) fn summarise_index(index: &Index) -> String {
    let rows: Vec<_> = cells(index).into_iter().flatten().collect();
    let mut findings = Vec::new();
    for (metric, finding) in [(DIVERGED, "the data of nodes has diverged"), (LOST_KEYS, "keys are lost")] {
        let runs = rows.iter().flat_map(|row| &row.runs);
        let counts: Vec<f64> = runs.filter_map(|(_, run)| run.metric_value(&metric.path())).collect();
        let damaged = counts.iter().filter(|count| **count > 0.0).count();
        if damaged > 0 {
            findings.push(format!("{finding} in {damaged} of {} checked runs", counts.len()));
        }
    }
    let summary = summarise_runs(index);
    if findings.is_empty() { summary } else { format!("At the end, {}. {summary}", findings.join(", and ")) }
}

/// Tells what happened or the range of costs, and then how many runs are valid. If some are not, this comes first.
fn summarise_runs(index: &Index) -> String {
    let finished = index.runs.iter().filter_map(|run| run.verdict);
    let valid = finished.filter(|status| status.is_valid()).count();
    let runs = format!("{valid} of {} runs are valid.", index.runs.len());
    let mut rows: Vec<_> = cells(index).into_iter().flatten().filter(VariantRuns::is_valid).collect();
    let answer = match &rows[..] {
        [] => return runs,
        [only] => repetition_sentences(only),
        _ => {
            rows.retain(|row| row.estimate(&WIRE.path()).is_some());
            strategies::answer_of_repetitions(&rows).unwrap_or_else(|| costs(&rows))
        }
    };
    match answer.as_str() {
        "" => runs,
        _ if valid < index.runs.len() => format!("{runs} {answer}"),
        _ => format!("{answer} {runs}"),
    }
}

/// Sentences about the repetitions of one scenario.
fn repetition_sentences(row: &VariantRuns<'_>) -> String {
    let mut sentences = Vec::new();
    let deaths: Vec<f64> =
        row.runs.iter().filter_map(|(_, run)| run.metric_value(&FALSE_DEATHS.path())).collect();
    let with_deaths = deaths.iter().filter(|deaths| **deaths > 0.0).count();
    if with_deaths > 0 {
        let mean = mean_deaths(deaths.iter().sum::<f64>() / deaths.len() as f64);
        let runs = deaths.len();
        sentences.push(format!(
            "Live nodes were declared dead in {with_deaths} of {runs} runs, {mean} nodes per run on average."
        ));
    }
    sentences.extend(time_sentence(row, &REFUSED, NOTICED_US));
    sentences.extend(mean_sentence(row, WIRE, "Each node sends {}"));
    sentences.extend(mean_sentence(row, DETECTION.main(), DETECTION.sentence));
    sentences.extend(
        runs_with(row, UNDETECTED).map(|runs| format!("Some node missed a dead one in {runs} runs.")),
    );
    sentences.extend(time_sentence(row, &PARTITION, 0.0));
    sentences.extend(time_sentence(row, &RECOVERY, 0.0));
    sentences.extend(mean_sentence(row, WRITES.main(), WRITES.sentence));
    sentences.extend(
        runs_with(row, UNCONVERGED)
            .map(|runs| format!("Some node lacked a write at the end of {runs} runs.")),
    );
    for question in &OTHERS {
        let is_outage = question.main().path() == UNSERVED.path();
        let outage = if is_outage { outage(row) } else { None };
        sentences.extend(outage.or_else(|| time_sentence(row, question, 0.0)));
    }
    sentences.join(" ")
}

/// The answer to a question about times, if their mean is above `least_us`. If runs ended before the event, it counts these runs.
fn time_sentence(row: &VariantRuns<'_>, question: &Times, least_us: f64) -> Option<String> {
    let path = question.main().path();
    let estimate = row.estimate(&path).filter(|estimate| estimate.interval.mean > least_us)?;
    if !estimate.is_bound {
        return mean_sentence(row, question.main(), question.sentence);
    }
    let unfinished = row.runs.iter().filter(|(_, run)| run.bounds.contains(&path));
    let waits: Vec<f64> = unfinished.filter_map(|(_, run)| run.metric_value(&path)).collect();
    let shortest = units::duration_us(waits.iter().copied().reduce(f64::min)? as u64);
    let sentence = match question.unfinished {
        Some(sentence) => sentence.replace("{}", &shortest),
        None => question.sentence.replace("{}", &format!("more than {shortest}")),
    };
    Some(format!("{sentence}, in {} of {} runs.", waits.len(), row.runs.len()))
}

/// A sentence with the mean of a metric in place of `{}`. `None` if the mean is only a lower bound.
fn mean_sentence(row: &VariantRuns<'_>, metric: MetricSpec, sentence: &str) -> Option<String> {
    let metric = metric.metric();
    let estimate = row.estimate(&metric.path).filter(|estimate| !estimate.is_bound)?;
    Some(sentence.replace("{}", &estimate.shown(metric.unit)) + ".")
}

/// The runs in which a count is above 0, such as `2 of 5`. `None` if there are none.
fn runs_with(row: &VariantRuns<'_>, count: MetricSpec) -> Option<String> {
    let counts: Vec<f64> = row.runs.iter().filter_map(|(_, run)| run.metric_value(&count.path())).collect();
    let above_zero = counts.iter().filter(|count| **count > 0.0).count();
    (above_zero > 0).then(|| format!("{above_zero} of {}", counts.len()))
}

/// How long shards had no primary. The worst run counts, because users of the shard then have no service.
fn outage(row: &VariantRuns<'_>) -> Option<String> {
    let usual = row.estimate(&UNSERVED.path()).filter(|usual| !usual.is_bound)?;
    let worst = row.worst(&UNSERVED.metric()).filter(|worst| !worst.is_bound)?;
    let usual = units::duration_us(usual.interval.mean as u64);
    let worst = units::duration_us(worst.max as u64);
    Some(format!(
        "A shard without a primary is served again after {usual}, and after {worst} in the worst case."
    ))
}

/// The cheapest and the most expensive of several settings or protocols.
fn costs(rows: &[VariantRuns<'_>]) -> String {
    let Some(cheapest) = rows.iter().min_by(|a, b| mean_bandwidth(a).total_cmp(&mean_bandwidth(b))) else {
        return String::new();
    };
    let dearest =
        rows.iter().max_by(|a, b| mean_bandwidth(a).total_cmp(&mean_bandwidth(b))).unwrap_or(cheapest);
    let least = units::bytes_per_second(mean_bandwidth(cheapest));
    let most = units::bytes_per_second(mean_bandwidth(dearest));
    format!("Each node sends {least} ({}) to {most} ({}).", cheapest.name(), dearest.name())
}

fn mean_bandwidth(row: &VariantRuns<'_>) -> f64 {
    row.estimate(&WIRE.path()).map_or(0.0, |wire| wire.interval.mean)
}

/// A mean number of false deaths with few digits, because it depends on chance.
fn mean_deaths(number: f64) -> String {
    let text = if number < 1.0 { format!("{number:.2}") } else { format!("{number:.1}") };
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
