//! The answers of many runs.

use rumormill_metrics::{
    MetricSpec,
    bandwidth::WIRE,
    content::{DIVERGED, LOST_KEYS},
    convergence::UNCONVERGED,
    detection::{FALSE_DEATHS, UNDETECTED},
};
use rumormill_protocol::units;

use super::questions::{DETECTION, OTHERS, PARTITION, RECOVERY, Times, WRITES};
use crate::{
    Header, Index,
    estimates::VariantRuns,
    study::{
        Shape, Study,
        choice::{Choice, choices},
        curve, map, ratio,
    },
};

/// The answer of many runs with their conditions.
pub(crate) fn index_header(index: &Index) -> Header {
    let mut conditions = Vec::from_iter(index.conditions.as_ref().map(ToString::to_string));
    if index.repetitions > 1 {
        conditions.push(format!("{} seeds", index.repetitions));
    }
    let answer = index.diff_answer.clone().unwrap_or_else(|| summarise(&Study::new(index)));
    Header::new(&answer, conditions.join(", "))
}

/// Damaged data comes first, and so does the number of valid runs if some are not.
fn summarise(study: &Study<'_>) -> String {
    let runs = &study.index.runs;
    let valid = runs.iter().filter_map(|run| run.verdict).filter(|status| status.is_valid()).count();
    let mut sentences = vec![Choice::answer(&choices(study.index)).or_else(|| answer(study))];
    sentences
        .insert(usize::from(valid == runs.len()), Some(format!("{valid} of {} runs are valid.", runs.len())));
    let damage =
        findings(study, &[(DIVERGED, "the data of nodes has diverged"), (LOST_KEYS, "keys are lost")]);
    sentences.insert(0, damage.map(|damage| format!("At the end, {damage}.")));
    let failures = [
        (FALSE_DEATHS, "live nodes were declared dead"),
        (UNCONVERGED, "some node lacked a write"),
        (UNDETECTED, "some node missed a dead one"),
    ];
    if study.rows().count() > 1 {
        sentences.push(findings(study, &failures).map(|failures| format!("But {failures}.")));
    }
    let missing = study.cells.iter().filter(|rows| rows.is_empty()).count();
    sentences.push(
        (missing > 0).then(|| format!("{missing} of {} cells have no finished run.", study.cells.len())),
    );
    sentences.into_iter().flatten().filter(|sentence| !sentence.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Counts the runs in which each of these metrics is above 0, or names their variants. `None` if there are none.
fn findings(study: &Study<'_>, metrics: &[(MetricSpec, &str)]) -> Option<String> {
    let mut findings = Vec::new();
    for (metric, finding) in metrics {
        let runs = study.rows().flat_map(|row| &row.runs);
        let counts: Vec<f64> = runs.filter_map(|(_, run)| run.metric_value(&metric.path())).collect();
        let hits = counts.iter().filter(|count| **count > 0.0).count();
        if hits > 0 && study.has_variants() {
            let mut names = study.variants();
            let has_hit = |row: &VariantRuns<'_>| runs_with(row, *metric).is_some();
            names.retain(|name| study.rows().any(|row| row.variant == *name && has_hit(row)));
            findings.push(format!("{finding} with {}", names.join(", ")));
        } else if hits > 0 {
            findings.push(format!("{finding} in {hits} of {} checked runs", counts.len()));
        }
    }
    (!findings.is_empty()).then(|| findings.join(", and "))
}

fn answer(study: &Study<'_>) -> Option<String> {
    if let [only] = &study.rows().collect::<Vec<_>>()[..] {
        return only.is_valid().then(|| repetition_sentences(only));
    }
    let answer = match study.shape() {
        Shape::Ratio => ratio::answer(study),
        Shape::Curve(parameter) => curve::answer(study, parameter),
        Shape::Map(_) | Shape::Table if study.has_variants() => map::answer(study),
        Shape::Map(_) | Shape::Table => None,
    };
    answer.or_else(|| extremes(study))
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
    sentences.extend(mean_sentence(row, WIRE, "Each node sends {}"));
    sentences.extend(mean_sentence(row, DETECTION.main(), DETECTION.sentence));
    sentences.extend(
        runs_with(row, UNDETECTED).map(|runs| format!("Some node missed a dead one in {runs} runs.")),
    );
    sentences.extend(time_sentence(row, &PARTITION));
    sentences.extend(time_sentence(row, &RECOVERY));
    sentences.extend(mean_sentence(row, WRITES.main(), WRITES.sentence));
    sentences.extend(
        runs_with(row, UNCONVERGED)
            .map(|runs| format!("Some node lacked a write at the end of {runs} runs.")),
    );
    for question in &OTHERS {
        sentences.extend(time_sentence(row, question));
    }
    sentences.join(" ")
}

/// The answer to a question about times, if their mean is above zero. If runs ended before the event, it counts these runs.
fn time_sentence(row: &VariantRuns<'_>, question: &Times) -> Option<String> {
    let path = question.main().path();
    let estimate = row.estimate(&path).filter(|estimate| estimate.interval.mean > 0.0)?;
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

/// The rows with the lowest and the highest value of the main metric.
fn extremes(study: &Study<'_>) -> Option<String> {
    let metric = &study.metric;
    let mut rows: Vec<_> = study.rows().filter_map(|row| Some((row, row.valid_estimate(metric)?))).collect();
    rows.sort_by(|(_, left), (_, right)| left.interval.mean.total_cmp(&right.interval.mean));
    let [least, most] = [rows.first()?, rows.last()?]
        .map(|(row, value)| format!("{} ({})", value.shown(metric.unit), study.name(row, &[])));
    let start = if metric.is(WIRE) { "Each node sends".to_owned() } else { format!("{}:", metric.label) };
    Some(format!("{start} {least} to {most}."))
}

/// A mean number of false deaths with few digits, because it depends on chance.
fn mean_deaths(number: f64) -> String {
    let text = if number < 1.0 { format!("{number:.2}") } else { format!("{number:.1}") };
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}
