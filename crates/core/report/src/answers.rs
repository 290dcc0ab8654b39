//! The answers to the questions of a scenario: what gossip costs, how fast failures and writes are known, what nodes
//! believed by mistake, and how long they recovered. The terminal and `result.md` begin with them as sentences, and
//! `report.html` and charts show them with charts.

mod content;
mod false_deaths;
mod missed;
mod overload;
mod questions;
mod runs;

use rumormill_metrics::{
    Anomaly, AnomalyKind, Basis, Family, MetricSpec, MetricValue, Record, RunResult, VariantResult,
    VerdictStatus, bandwidth::WIRE,
};

use crate::{
    Conditions, Header, Index,
    chart::variant_colours,
    chart_bar::{Bar, bar},
    metrics::{
        LOWER_BOUND_MARK, SLOW_WRITES, busiest_node_rate, has_slow_writes, is_mostly_handshakes, plus_minus,
        share_of_handshakes,
    },
    purposes::purposes,
    story::duration,
    study::{Study, ratio},
};
pub use content::damage_sentence;
use false_deaths::false_deaths;
use overload::overload;
use questions::{
    DETECTION, OTHERS, PARTITION, RECOVERY, RESIDUE, RUMOR, SHORT_PARTITION, START, Times, WRITES,
};
use rumormill_protocol::{Unit, text::list, units};
use rumormill_scenario::FaultKind;
pub(crate) use runs::index_header;

const BANDWIDTH: &str = "Bandwidth";

/// The answer to one question.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    pub(crate) question: &'static str,
    /// The main value as text. If variants differ, it is a range.
    pub(crate) value: String,
    /// Continues the value in words.
    pub(crate) meaning: String,
    /// The answer without a chart, as a sentence without a full stop. `None` if it is not worth one.
    pub(crate) sentence: Option<String>,
    pub(crate) shown: Shown,
}

/// The chart of an answer.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Shown {
    /// A chart would contain only the main value.
    Nothing,
    Bars(Vec<Bar>),
    /// The traffic of the only variant over time.
    Traffic,
}

impl Answer {
    /// The value in large letters. `None` if bars compare variants, because a range over competitors answers nothing.
    pub(crate) fn headline(&self) -> Option<&str> {
        match &self.shown {
            Shown::Bars(bars) if bars.iter().any(|bar| bar.colour.is_some()) => None,
            _ => Some(&self.value),
        }
    }

    /// Whether one of the three histograms shows the same.
    pub(crate) fn has_histogram(&self) -> bool {
        [BANDWIDTH, WRITES.question, DETECTION.question].contains(&self.question)
    }
}

/// The worst thing that happened in a run, as a sentence. `None` if nothing went wrong.
pub fn worst_anomaly_sentence(result: &RunResult) -> Option<String> {
    if let Some(sentence) = leading_sentence(result) {
        return Some(format!("{sentence}."));
    }
    let anomalies = result.variants.iter().filter_map(|variant| {
        let worst = variant.anomalies.first().filter(|anomaly| anomaly.is_bad())?;
        Some((worst, &variant.name))
    });
    let (worst, name) = anomalies.min_by_key(|(anomaly, _)| anomaly.kind)?;
    let name = if result.variants.len() > 1 { format!("{name}: ") } else { String::new() };
    Some(format!("{name}{worst}."))
}

/// The sentence about false deaths, or about a cluster that has not healed.
/// `None` if the result has several variants, or if something worse happened.
fn leading_sentence(result: &RunResult) -> Option<String> {
    let [only] = &result.variants[..] else { return None };
    let deaths = only.detection.deaths_in_reach?;
    let worst = only.anomalies.first();
    let is_worst = match deaths.nodes {
        0 => missed::ends_too_early(only) && !worst.is_some_and(Anomaly::is_bad),
        _ => worst.is_none_or(|anomaly| anomaly.kind >= AnomalyKind::Split),
    };
    if !is_worst || !result.verdict.status.is_valid() {
        return None;
    }
    let answer = if deaths.nodes > deaths.lasting { false_deaths } else { recovery };
    answer(&result.variants)?.sentence
}

/// All findings as sentences: damaged data, overload, the bandwidth ratio, the worst anomaly, and the other answers.
/// Metrics that are not valid give no answers.
pub(crate) fn in_words(result: &RunResult) -> String {
    let ratio = if result.verdict.trusts(Basis::Bytes) {
        ratio::answer(&Study::new(&Index::of_result(result)))
    } else {
        None
    };
    let others = all_answers(result, ratio.is_some());
    let sentences =
        [damage_sentence(result), overload(result), ratio, worst_anomaly_sentence(result), Some(others)];
    sentences.into_iter().flatten().filter(|sentence| !sentence.is_empty()).collect::<Vec<_>>().join(" ")
}

/// The answer of one run with its conditions.
pub(crate) fn result_header(result: &RunResult) -> Header {
    Header::new(&in_words(result), Conditions::of_result(result).to_string())
}

/// The answers as sentences. With `has_ratio`, a table shows bandwidth, convergence and detection.
/// These then get a sentence only if an event had not happened when the run ended.
fn all_answers(result: &RunResult, has_ratio: bool) -> String {
    let mut answers = answers(result, &[]);
    let is_in_table = |answer: &Answer| {
        let is_complete =
            |topic: &Times| result.variants.iter().all(|variant| topic.unfinished(variant).is_none());
        answer.question == BANDWIDTH
            || [&WRITES, &DETECTION]
                .iter()
                .any(|topic| topic.question == answer.question && is_complete(topic))
    };
    answers.retain(|answer| !(has_ratio && is_in_table(answer)));
    let doubt = match result.verdict.status {
        VerdictStatus::Valid => None,
        VerdictStatus::Saturated if result.verdict.trusts(Basis::Bytes) => {
            answers.retain(|answer| answer.question == BANDWIDTH);
            let which = if result.verdict.machine_delay_us.is_some() { "short" } else { "the" };
            let cause = if result.verdict.machine_delay_us == Some(0) {
                "The clocks of the hosts are too uncertain"
            } else {
                "This machine was too busy"
            };
            Some(format!("{cause}, so {which} times are not valid."))
        }
        VerdictStatus::Saturated => {
            return "This machine was too slow for the run. The metrics are not valid.".to_owned();
        }
        VerdictStatus::Invalid => return "The run is incomplete. The metrics are not valid.".to_owned(),
    };
    let first = leading_sentence(result);
    let sentences = answers.into_iter().filter_map(|answer| answer.sentence);
    let sentences =
        sentences.filter(|sentence| Some(sentence) != first.as_ref()).map(|sentence| sentence + ".");
    sentences.chain(doubt).collect::<Vec<_>>().join(" ")
}

/// The answers that this result has. Without records, the bandwidth has no chart over time.
pub(crate) fn answers(result: &RunResult, records: &[Record]) -> Vec<Answer> {
    let variants = &result.variants;
    if variants.iter().any(|variant| variant.epidemic.is_some()) {
        let mut epidemics = variants.iter().filter_map(|variant| variant.epidemic.as_ref());
        let reaches_all = epidemics.all(|epidemic| epidemic.rounds_to_100.reached == epidemic.repetitions);
        return time_answer(if reaches_all { &RUMOR } else { &RESIDUE }, variants).into_iter().collect();
    }
    let start = if variants.iter().all(is_about_the_start) { time_answer(&START, variants) } else { None };
    let mut answers = vec![
        bandwidth_answer(variants, records),
        start,
        detection(variants),
        partition(variants),
        false_deaths(variants),
        recovery(variants),
        writes_answer(variants),
    ];
    answers.extend(OTHERS.iter().map(|question| time_answer(question, variants)));
    let mut answers: Vec<_> = answers.into_iter().flatten().collect();
    if variants.len() > 1 {
        for answer in &mut answers {
            colour_by_variant(answer, variants);
        }
    }
    answers
}

/// Gives each bar the colour of its variant. No bar is marked as the best one, because one run cannot exclude chance.
fn colour_by_variant(answer: &mut Answer, variants: &[VariantResult]) {
    if let Shown::Bars(bars) = &mut answer.shown {
        for bar in bars {
            bar.colour = variants
                .iter()
                .position(|variant| variant.name == bar.name)
                .map(|at| variant_colours(variants)[at]);
        }
    }
}

fn detection(variants: &[VariantResult]) -> Option<Answer> {
    let mut answer = time_answer(&DETECTION, variants)?;
    if !answer.meaning.starts_with(DETECTION.meaning) {
        return Some(answer);
    }
    match variants.iter().map(|variant| variant.detection.each.len()).max() {
        Some(0) => answer.meaning.insert_str(DETECTION.meaning.len(), " (median)"),
        Some(cases @ 2..) => {
            let slowest = format!(", in the slowest of {cases} cases");
            answer.meaning.insert_str(DETECTION.meaning.len(), &slowest);
        }
        _ => {}
    }
    Some(answer)
}

/// How long live nodes were considered dead after a fault. `None` if there were none.
fn recovery(variants: &[VariantResult]) -> Option<Answer> {
    let is_needed = variants.iter().any(|variant| variant.detection.no_false_death_us != Some(0));
    // An earlier fault can have healed, while a partition lasts until the end.
    let is_cut =
        |only: &VariantResult| only.membership.wrongly_gone_pairs > 0 && RECOVERY.unfinished(only).is_none();
    if !is_needed || VariantResult::only(variants).is_some_and(is_cut) {
        return None;
    }
    time_answer(&RECOVERY, variants)
}

fn partition(variants: &[VariantResult]) -> Option<Answer> {
    let all_know = variants.iter().all(|variant| variant.detection.partition_us.is_some());
    time_answer(if all_know { &PARTITION } else { &SHORT_PARTITION }, variants)
}

fn writes_answer(variants: &[VariantResult]) -> Option<Answer> {
    let mut answer = time_answer(&WRITES, variants)?;
    if variants.iter().any(|variant| WRITES.unfinished(variant).is_some()) {
        return Some(answer);
    }
    if variants.iter().all(|variant| variant.convergence.writes == 1) {
        "until the write has reached all nodes".clone_into(&mut answer.meaning);
    }
    if let Some(only) = VariantResult::only(variants)
        && has_slow_writes(only)
        && WRITES.slowest_of_few(only).is_none()
        && let Some(p99) = measured_value(only, SLOW_WRITES).filter(|(_, p99)| !p99.is_bound)
    {
        answer.sentence = Some(format!(
            "Half of the writes reach all nodes within {}, and 99 % within {}",
            answer.value,
            text(p99)
        ));
    }
    Some(answer)
}

fn is_about_the_start(variant: &VariantResult) -> bool {
    variant.boot.mode == "join" && variant.convergence.writes == 0 && variant.faults.is_empty()
}

fn measured_value(variant: &VariantResult, row: MetricSpec) -> Option<(Unit, MetricValue)> {
    // With few failures, tables have the longest time instead of the median.
    let metric = row.metric();
    let has_few_failures = metric.family == Family::Detection && !variant.detection.each.is_empty();
    let metric = if has_few_failures { metric.maximum().unwrap_or(&metric) } else { &metric };
    Some((metric.unit, metric.get(variant)?))
}

/// A bar for a metric. Times have one unit, so that bars can be compared.
fn metric_bar(name: &str, (unit, measured): (Unit, MetricValue)) -> Bar {
    let value = if unit == Unit::Seconds { measured.value * 1e6 } else { measured.value };
    bar(name, value, text((unit, measured)))
}

fn text((unit, measured): (Unit, MetricValue)) -> String {
    format!("{}{}", if measured.is_bound { LOWER_BOUND_MARK } else { "" }, unit.show(measured.value))
}

/// Answers a question about times. A time that is only a lower bound never stands in a sentence about an event that happened.
fn time_answer(question: &Times, variants: &[VariantResult]) -> Option<Answer> {
    let main = question.main();
    let mut bars = Vec::new();
    let mut happened = Vec::new();
    let mut unfinished = Vec::new();
    for variant in variants {
        let found = measured_value(variant, main);
        bars.extend(found.map(|found| metric_bar(&variant.name, found)));
        if let Some(sentence) = question.unfinished(variant) {
            let is_named = variants.len() == 1 || sentence.starts_with(&variant.name);
            unfinished.push(if is_named { sentence } else { format!("{}: {sentence}", variant.name) });
        } else if let Some(found) = found.filter(|(_, found)| !found.is_bound) {
            happened.push(metric_bar(&variant.name, found));
        }
    }
    let mut sentences = Vec::new();
    if let Some(value) = range(&happened) {
        let names: Vec<_> = happened.iter().map(|bar| bar.name.clone()).collect();
        let with =
            if names.len() < variants.len() { format!(" with {}", list(&names)) } else { String::new() };
        let slowest = VariantResult::only(variants).and_then(|only| question.slowest_of_few(only));
        sentences.push(slowest.unwrap_or_else(|| question.sentence.replace("{}", &value) + &with));
    }
    sentences.extend(unfinished.iter().cloned());
    if sentences.is_empty() {
        return None;
    }
    let sentence = Some(sentences.join(". "));
    let unfinished = unfinished.join(". ");
    let Some(value) = range(&bars) else {
        let question = question.question;
        let value = "never".to_owned();
        return Some(Answer { question, value, meaning: unfinished, sentence, shown: Shown::Nothing });
    };
    let mut meaning = question.meaning.to_owned();
    if let Some(only) = VariantResult::only(variants) {
        bars.clear();
        for &(name, row) in question.steps {
            bars.extend(measured_value(only, row).map(|found| metric_bar(name, found)));
        }
        if let Some((sentence, row)) = question.also
            && let Some(also) = measured_value(only, row).filter(|(_, also)| !also.is_bound)
            && text(also) != value
        {
            meaning += &format!(". {}", sentence.replace("{}", &text(also)));
        }
        bars.last_mut()?.is_main = true;
    } else if bars.len() < variants.len() {
        let names: Vec<_> = bars.iter().map(|bar| bar.name.clone()).collect();
        let have = if names.len() == 1 { "has" } else { "have" };
        meaning += &format!(". Only {} {have} this metric", list(&names));
    }
    if happened.is_empty() && value.starts_with(LOWER_BOUND_MARK) {
        meaning = unfinished;
    } else if !unfinished.is_empty() {
        meaning += &format!(". {unfinished}");
    }
    Some(Answer { question: question.question, value, meaning, sentence, shown: bars_if_informative(bars) })
}

/// The least and the largest value as text. `None` without bars.
fn range(bars: &[Bar]) -> Option<String> {
    let least = bars.iter().min_by(|a, b| a.value.total_cmp(&b.value))?;
    let most = bars.iter().max_by(|a, b| a.value.total_cmp(&b.value))?;
    Some(if least.text == most.text {
        least.text.clone()
    } else {
        format!("{} to {}", least.text, most.text)
    })
}

/// The meaning of the strong colour. Empty if no bar has it.
pub(crate) fn strong_colour_meaning(answers: &[Answer]) -> &'static str {
    let is_strong =
        |answer: &Answer| matches!(&answer.shown, Shown::Bars(bars) if bars.iter().any(|bar| bar.is_main));
    if answers.iter().any(is_strong) { "Dark bars: the numbers on the left." } else { "" }
}

/// Leaves out a chart whose bars are all the same.
fn bars_if_informative(bars: Vec<Bar>) -> Shown {
    let differ = bars.iter().any(|bar| bar.text != bars[0].text);
    if differ { Shown::Bars(bars) } else { Shown::Nothing }
}

fn bandwidth_answer(variants: &[VariantResult], records: &[Record]) -> Option<Answer> {
    // An interrupted run may have measured nothing.
    if variants.iter().all(|variant| variant.wire_rate() == 0.0 && variant.measured_seconds == 0.0) {
        return None;
    }
    let bars: Vec<Bar> = variants
        .iter()
        .map(|variant| bar(&variant.name, variant.wire_rate(), units::bytes_per_second(variant.wire_rate())))
        .collect();
    let mut value = range(&bars)?;
    let mut meaning = "sent per node".to_owned();
    let named: Vec<_> = bars.iter().map(|bar| format!("{} with {}", bar.text, bar.name)).collect();
    let mut sent = list(&named);
    let mut shown = bars_if_informative(bars);
    if let Some(only) = VariantResult::only(variants) {
        value += &plus_minus(only.seed_differences.get(&WIRE.path()).copied());
        sent.clone_from(&value);
        if let Some(rate) = only.bandwidth.undisturbed_wire_bytes_per_node_per_second {
            meaning += &format!(" without faults, and {value} with them");
            value = units::bytes_per_second(rate);
            sent = format!("{value} without faults, and {sent} with them");
        }
        if let Some(cost) = only.bandwidth.across_zones_cost_per_month {
            let cost = units::precise(cost);
            meaning += &format!(
                ". Traffic between zones costs {cost} per month for the whole cluster, in your currency"
            );
        } else if let Some(cost) = only.bandwidth.across_zones_cost {
            let time = duration(only.measured_seconds);
            meaning += &format!(
                ". Traffic between zones cost {} for these {time}, in your currency",
                units::precise(cost)
            );
        }
        let changes = only.faults.iter().any(|fault| fault.kind != FaultKind::Crash)
            && records.first().is_some_and(|record| record.spans.len() > 2);
        shown = if changes { Shown::Traffic } else { bars_if_informative(purposes(only)) };
    }
    let mut sentence = format!("Each node sends {sent}");
    if let Some(only) = VariantResult::only(variants)
        && let Some(most) = busiest_node_rate(only)
    {
        let most = format!(", but the busiest one sends {}", units::bytes_per_second(most));
        meaning += &most;
        sentence += &most;
    }
    if is_mostly_handshakes(variants) {
        let share = units::percent(share_of_handshakes(variants));
        let set_up = format!(". {share} of these bytes set up connections (quic-handshake)");
        meaning += &set_up;
        sentence += &set_up;
    }
    Some(Answer { question: BANDWIDTH, value, meaning, sentence: Some(sentence), shown })
}
