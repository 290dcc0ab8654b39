//! Two results as one study, whose variants are `old` and `new`. It gives a comparison its conditions, charts and files.

use maud::html;
use rumormill_metrics::{Record, RunResult, VariantResult};
use rumormill_report::{Export, Index, IndexEntry, MergedHistograms, html::section, is_record_of};

use crate::{Comparison, text};

impl Comparison {
    /// The page and the other files. `records` has the histograms of the runs of both sides, in any order.
    pub fn exports(&self, records: &[Record]) -> Vec<Export> {
        let mut index = self.index();
        index
            .conditions
            .get_or_insert_default()
            .add_settings(self.lists().into_iter().flat_map(|(_, lines)| lines));
        let mut merged = MergedHistograms::default();
        if index.has_one_scenario() {
            for (_, run) in &self.runs() {
                let record_of = |variant: &VariantResult| {
                    records.iter().find(|record| is_record_of(record, variant)).cloned()
                };
                merged.add(
                    &index,
                    run,
                    &run.variants
                        .iter()
                        .map(|variant| record_of(variant).unwrap_or_default())
                        .collect::<Vec<_>>(),
                );
            }
        }
        let tables = html! {
            @for (heading, lines) in self.lists() {
                h3 { (heading) }
                ul { @for line in lines { li { (line) } } }
            }
            @for (position, (name, table)) in self.tables().iter().enumerate() {
                (section(name, &format!("metrics-{position}"), table.html()))
            }
            @for note in text::notes(self) { p.note { (note) } }
        };
        index.exports_with(&merged, Some(tables))
    }

    pub(crate) fn index(&self) -> Index {
        let answer = format!("{} {}", self.finding(), self.conclusion_in_words());
        let mut index = Index {
            scenario: "diff".to_owned(),
            repetitions: 1,
            diff_answer: Some(answer),
            ..Index::default()
        };
        for (position, (entry, run)) in self.runs().into_iter().enumerate() {
            index.runs.push(entry);
            index.add(position, &run);
        }
        index
    }

    /// The runs of both sides. The name of each variant has its side.
    fn runs(&self) -> Vec<(IndexEntry, RunResult)> {
        let mut runs = Vec::new();
        for (side, cells) in [("old", &self.sides.old), ("new", &self.sides.new)] {
            for cell in cells {
                for (repetition, mut run) in (1..).zip(cell.runs.iter().cloned()) {
                    let has_several = run.variants.len() > 1;
                    for variant in &mut run.variants {
                        variant.name =
                            if has_several { format!("{side} {}", variant.name) } else { side.to_owned() };
                        variant.limits.clear();
                    }
                    let name = if cells.len() > 1 { cell.name.clone() } else { String::new() };
                    runs.push((
                        IndexEntry::new(format!("{side}-{}", runs.len() + 1), name, repetition, run.seed),
                        run,
                    ));
                }
            }
        }
        runs
    }
}
