//! The answer of a study with limits and lists of `node.*`: the cheapest settings that keep all limits.

use std::fmt;

use rumormill_metrics::{LimitResult, bandwidth::WIRE};
use rumormill_protocol::units;
use serde::Serialize;

use super::{Study, group_by, map::Cheapest};
use crate::{Index, estimates::VariantRuns, junit::Suite};

/// The search for one variant with one combination of the other lists.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Choice {
    /// The variant and the values of the other lists, such as `delta, 100 nodes`.
    pub case: String,
    /// `None` if no settings keep all limits in all their runs.
    pub cheapest: Option<ChosenSettings>,
}

/// The settings with the lowest bandwidth among those that keep all limits.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ChosenSettings {
    /// Keys with values, such as `node.fanout=3`.
    pub settings: Vec<String>,
    /// Bytes that a node sends per second.
    pub bandwidth: f64,
    /// The number of other settings that keep all limits, and whose higher bandwidth chance explains.
    pub ties: usize,
}

impl fmt::Display for ChosenSettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} with {} per node",
            self.settings.join(", "),
            units::bytes_per_second(self.bandwidth)
        )?;
        if self.ties > 0 { write!(out, ", in a tie with {} more", self.ties) } else { Ok(()) }
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cheapest {
            Some(cheapest) => write!(out, "{}: {cheapest}", self.case),
            None => write!(out, "{}: no settings keep all limits", self.case),
        }
    }
}

/// The cheapest settings of each case. Empty without limits, without a list of `node.*`, and until all runs have finished.
pub fn choices(index: &Index) -> Vec<Choice> {
    let study = Study::new(index);
    let searched: Vec<_> = study.parameters.iter().filter(|parameter| parameter.is_of_nodes()).collect();
    let is_finished =
        index.runs.iter().all(|run| run.verdict.is_some()) && study.rows().any(VariantRuns::is_valid);
    if !is_finished || searched.is_empty() || study.rows().all(|row| row.limits().next().is_none()) {
        return Vec::new();
    }
    let settings =
        |row: &VariantRuns<'_>| searched.iter().map(|parameter| parameter.setting_in(row.cell())).collect();
    let choose = |rows: Vec<_>| {
        let Cheapest { rows, .. } =
            Cheapest::among(rows.into_iter().filter(|row: &&VariantRuns<'_>| row.keeps_limits()))?;
        Some(ChosenSettings {
            settings: settings(rows[0]),
            bandwidth: rows[0].mean(WIRE)?,
            ties: rows.len() - 1,
        })
    };
    let cases = group_by(study.rows(), |row| study.name(row, &searched));
    cases.into_iter().map(|(case, rows)| Choice { case, cheapest: choose(rows) }).collect()
}

impl Choice {
    /// Whether the case has settings, and its words, for a [`Checklist`](super::limits::Checklist).
    pub fn item(&self) -> (bool, String) {
        (self.cheapest.is_some(), self.to_string())
    }

    /// The case as a test.
    pub fn suite(&self, scenario: &str) -> Suite {
        let limit = LimitResult::new(&"some settings keep all limits", self.problem());
        Suite { name: format!("{scenario}/{}", self.case), limits: vec![limit], error: None }
    }

    /// The sentence about a case without settings.
    pub fn problem(&self) -> Option<String> {
        self.cheapest.is_none().then(|| format!("No settings keep all limits with {}.", self.case))
    }

    /// The first sentence of a search. `None` without cases.
    pub fn answer(choices: &[Self]) -> Option<String> {
        match choices {
            [] => None,
            [Self { cheapest: Some(only), .. }] => {
                Some(format!("The cheapest settings that keep all limits are {only}."))
            }
            [_] => Some("No settings keep all limits.".to_owned()),
            all => {
                let found = all.iter().filter(|choice| choice.cheapest.is_some()).count();
                Some(format!("{found} of {} cases have settings that keep all limits.", all.len()))
            }
        }
    }
}
