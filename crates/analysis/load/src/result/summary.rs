//! The sustained rates of all variants and cells: the finding, the table, the limits and `summary.csv`.

use rumormill_protocol::units;
use rumormill_report::{
    Checklist, Choice, ChosenSettings, Curve, Header, LOWER_BOUND_MARK, Parameter, Table,
    estimates::{BANDWIDTH_NOISE_SHARE, Estimate},
    summary,
};

use super::{LoadResult, LoadStep, StepTime, VariantLoad, rate, writes_per_second};

/// The search narrows a rate to this share.
const RESOLUTION_SHARE: f64 = 0.1;

impl LoadResult {
    /// The finding with its conditions.
    pub fn header(&self) -> Header {
        let conditions = format!("{}, limit: {}", self.conditions, self.limits.join(" and "));
        let answer = match &self.variants[..] {
            [only] => return Header { finding: split_answer(only).0, remarks: String::new(), conditions },
            _ if !self.finished => "The test ended early.".to_owned(),
            _ => Choice::answer(&self.choices())
                .or_else(|| self.curve())
                .or_else(|| self.extremes())
                .unwrap_or_default(),
        };
        Header::new(&answer, conditions)
    }

    /// The answer of each variant, without the finding.
    pub(super) fn answers(&self) -> Vec<String> {
        match &self.variants[..] {
            [only] => vec![split_answer(only).1],
            several => several.iter().map(|variant| self.sentence_about(variant, &variant.answer)).collect(),
        }
    }

    /// The variants whose test has ended.
    pub(super) fn answered_variants(&self) -> impl Iterator<Item = &VariantLoad> {
        self.variants.iter().filter(|variant| self.finished || variant.confirmed)
    }

    /// The cheapest settings of each case. Empty without a list of `node.*`, or if no limit can exclude settings.
    pub fn choices(&self) -> Vec<Choice> {
        let (searched, others): (Vec<_>, Vec<_>) =
            self.parameters().into_iter().partition(Parameter::is_of_nodes);
        if !self.finished
            || searched.is_empty()
            || self.variants.iter().all(|variant| variant.limits.is_empty() && variant.keeps_limits())
        {
            return Vec::new();
        }
        let mut choices: Vec<Choice> = Vec::new();
        for case in self.variants.iter().map(|variant| self.name_among(variant, &others)) {
            if choices.iter().all(|known| known.case != case) {
                let kept: Vec<_> = self
                    .variants
                    .iter()
                    .filter(|variant| variant.keeps_limits() && self.name_among(variant, &others) == case)
                    .collect();
                choices.push(Choice { case, cheapest: cheapest(&kept, &searched) });
            }
        }
        choices
    }

    pub(super) fn parameters(&self) -> Vec<Parameter> {
        Parameter::of_cells(self.variants.iter().map(|variant| variant.cell.as_str()))
    }

    /// The words that tell a variant in its cell from the others.
    pub fn name(&self, variant: &VariantLoad) -> String {
        self.name_among(variant, &self.parameters())
    }

    pub(super) fn name_among(&self, variant: &VariantLoad, parameters: &[Parameter]) -> String {
        let is_named = parameters.is_empty()
            || self.variants.iter().any(|other| other.cell == variant.cell && other.name != variant.name);
        let values = parameters.iter().map(|parameter| parameter.phrase(parameter.value_in(&variant.cell)));
        let mut parts = if is_named { vec![variant.name.clone()] } else { Vec::new() };
        parts.extend(values);
        parts.join(", ")
    }

    /// The growth of the sustained rate, if the test has one list of numbers.
    fn curve(&self) -> Option<String> {
        let parameters = self.parameters();
        if parameters.len() != 1 {
            return None;
        }
        let parameter = Parameter::axis(&parameters)?;
        let show = &|rate: &Estimate| {
            format!(
                "{}{}",
                if rate.is_bound { LOWER_BOUND_MARK } else { "" },
                writes_per_second(rate.interval.mean)
            )
        };
        Curve {
            parameter,
            lines: self.lines(parameter),
            subject: "the sustained rate",
            show,
            noise_share: RESOLUTION_SHARE,
        }
        .answer()
    }

    fn extremes(&self) -> Option<String> {
        let mut all: Vec<_> = self.variants.iter().collect();
        all.sort_by(|left, right| {
            left.sustained_writes_per_second.total_cmp(&right.sustained_writes_per_second)
        });
        let [least, most] = [all.first()?, all.last()?]
            .map(|variant| format!("{} with {}", variant.sustained(), self.name(variant)));
        Some(format!("The cluster sustains {most}, and {least}."))
    }

    /// A row for each variant and cell, with the values at its sustained rate.
    pub(super) fn table(&self) -> Table {
        let mut table = Table::new(
            ["sustained", "breaks between", "ratio to the highest", "p99", "bandwidth", "bottleneck"]
                .map(str::to_owned)
                .into(),
        );
        let highest =
            self.variants.iter().map(|variant| variant.sustained_writes_per_second).fold(0.0, f64::max);
        for variant in self.answered_variants() {
            let step = sustained_step(variant);
            let cells = [
                Some(variant.sustained()),
                variant.breaks_between.map(|ends| ends.map(rate).join(" and ")),
                step.map(|step| units::significant(step.offered_per_second / highest)),
                step.and_then(|step| step.convergence_p99).map(|time| time.to_string()),
                step.map(|step| units::bytes_per_second(step.bandwidth_bytes_per_second)),
                Some(format!("{:?}", variant.limited_by).to_lowercase()),
            ];
            table.row(self.name(variant), cells.map(|cell| cell.unwrap_or_else(|| "–".to_owned())).into());
        }
        table
    }

    /// The limits of the sustained rate.
    pub(super) fn checklist(&self) -> Checklist {
        let mut items: Vec<_> = self.choices().iter().map(Choice::item).collect();
        if !items.is_empty() {
            return Checklist {
                heading: "The cheapest settings that keep all limits, at the highest rate that they share"
                    .to_owned(),
                items,
            };
        }
        for variant in self.answered_variants() {
            let words =
                |limit: &str| self.sentence_about(variant, &format!("{limit}: {}", variant.sustained()));
            items.extend(variant.limits.iter().map(|result| (result.kept, words(&result.limit))));
        }
        Checklist { heading: "Limits".to_owned(), items }
    }

    /// The text of `summary.csv`.
    pub(super) fn summary_csv(&self) -> String {
        let seconds =
            |time: Option<StepTime>| Some(time.filter(|time| !time.is_lower_bound)?.us as f64 / 1e6);
        let mut rows = Vec::new();
        for variant in self.answered_variants() {
            let at_rate = sustained_step(variant).map(|step| {
                [
                    Some(step.bandwidth_bytes_per_second),
                    seconds(step.convergence_p50),
                    seconds(step.convergence_p99),
                    Some(step.skipped_share),
                ]
            });
            let values = [Some(variant.sustained_writes_per_second)]
                .into_iter()
                .chain(at_rate.unwrap_or_default())
                .collect();
            rows.push(summary::Row { cell: &variant.cell, variant: &variant.name, values });
        }
        summary::table(&["sustained", "bandwidth", "convergence", "convergence-p99", "skipped"], &rows)
    }
}

/// The sentences with the rate and its edge, and the rest of the answer.
fn split_answer(variant: &VariantLoad) -> (String, String) {
    let mut sentences = variant.answer.split_inclusive(". ");
    let finding: String = sentences
        .by_ref()
        .take(if variant.confirmed && variant.breaks_between.is_some() { 2 } else { 1 })
        .collect();
    (finding.trim_end().to_owned(), sentences.collect())
}

/// The variant with the lowest bandwidth at the highest rate that all have kept. Without such a rate, it is the first rate.
fn cheapest(variants: &[&VariantLoad], searched: &[Parameter]) -> Option<ChosenSettings> {
    let rates = variants.first()?.steps.iter().map(|step| step.offered_per_second);
    let is_shared =
        |rate: &f64| variants.iter().all(|variant| step_at(variant, *rate).is_some_and(|step| step.kept));
    let rate = rates.clone().filter(is_shared).reduce(f64::max).or_else(|| rates.clone().next())?;
    let costs = variants
        .iter()
        .filter_map(|variant| Some((variant, step_at(variant, rate)?.bandwidth_bytes_per_second)));
    let (best, bandwidth) = costs.clone().min_by(|left, right| left.1.total_cmp(&right.1))?;
    let ties = costs
        .filter(|(_, other)| *other <= bandwidth * (1.0 + BANDWIDTH_NOISE_SHARE))
        .count()
        .saturating_sub(1);
    Some(ChosenSettings {
        settings: searched.iter().map(|parameter| parameter.setting_in(&best.cell)).collect(),
        bandwidth,
        ties,
    })
}

fn step_at(variant: &VariantLoad, rate: f64) -> Option<&LoadStep> {
    variant.steps_by_rate().into_iter().find(|step| step.offered_per_second == rate)
}

fn sustained_step(variant: &VariantLoad) -> Option<&LoadStep> {
    step_at(variant, variant.sustained_writes_per_second)
}
