//! `result.md`: a result as a Markdown table for a pull request comment.

use rumormill_metrics::{Metric, RunResult, VariantResult};

use crate::{
    answers::in_words,
    comparison::{facts, machine, settings},
    markup::escape,
    metrics::{format_cell, key_metrics, sections},
    notes::{consequence, merged_sentences, omissions},
    stages,
    strategies::explanations,
    table::Table,
};

pub(crate) fn write(result: &RunResult) -> String {
    let variants = &result.variants;
    let mut text = format!("### {}: {}\n\n", escape(&result.tool), escape(&result.scenario));
    text += &format!("{}\n\n", escape(&in_words(result)));
    text += &format!("{}. ", escape(&facts(result).join(", ")));
    let status = result.verdict.status;
    text += &if status.is_valid() {
        "Verdict: **valid**.\n\n".to_owned()
    } else {
        format!("Verdict: **{status}**. {}\n\n", consequence(status))
    };
    for sentence in omissions(result) {
        text += &format!("{}\n\n", escape(sentence));
    }
    text += &limits(variants);
    for line in settings(result).into_iter().chain(crate::workload::sentence(result)) {
        text += &format!("{}\n\n", escape(&line));
    }
    let notes =
        [&result.verdict.reasons, &result.verdict.warnings].map(|all| merged_sentences(all, variants));
    for sentence in notes.iter().flatten() {
        text += &format!("- {}\n", escape(sentence));
    }
    if notes.iter().any(|all| !all.is_empty()) {
        text.push('\n');
    }
    text += &table("", &key_metrics(variants), variants);
    text.extend(stages::table(result).map(|table| format!("\n{}", table.markdown(""))));
    for (name, explanation) in explanations(result) {
        text += &format!("\n- {}: {}\n", escape(name), escape(&explanation));
    }
    text += "\n<details><summary>All metrics</summary>\n";
    for section in sections(variants) {
        text += &format!("\n{}", table(section.title, &section.metrics, variants));
    }
    text + &format!("\n{}\n\n</details>\n", escape(&machine(&result.environment)))
}

/// A list of the limits of `--require`. Empty without limits.
fn limits(variants: &[VariantResult]) -> String {
    let mut items = String::new();
    for variant in variants {
        let name = escape(&variant.name);
        for limit in &variant.limits {
            items += &match &limit.problem {
                Some(problem) => format!("- **Broken** by {name}: {}\n", escape(problem)),
                None => format!("- Kept by {name}: {}\n", escape(&limit.limit)),
            };
        }
    }
    let are_kept = variants.iter().flat_map(|variant| &variant.limits).all(|limit| limit.kept);
    match (items.is_empty(), are_kept) {
        (true, _) => items,
        (false, true) => format!("Limits: **kept**.\n\n{items}\n"),
        (false, false) => format!("Limits: **broken**.\n\n{items}\n"),
    }
}

fn table(title: &str, metrics: &[Metric], variants: &[VariantResult]) -> String {
    let mut table = Table::new(variants.iter().map(|variant| variant.name.clone()).collect());
    for metric in metrics {
        table.row(
            metric.label.clone(),
            variants.iter().map(|variant| format_cell(variant, metric, variants)).collect(),
        );
    }
    table.markdown(title)
}
