use rumormill_metrics::{Metric, Section, VariantResult};

use crate::{
    chart::escape,
    metrics::{MARK, shown},
};

/// A table with metrics in rows and one column per variant. Each cell has the path of its metric in
/// `result.json`.
pub(super) fn key(metrics: &[Metric], variants: &[VariantResult]) -> String {
    table("key", variants, &format!("<tbody>\n{}</tbody>\n", rows(metrics, variants)))
}

/// A table like that of [`key`], with a heading for each section.
pub(super) fn all(sections: &[Section], variants: &[VariantResult]) -> String {
    let bodies: String = sections
        .iter()
        .map(|section| {
            format!(
                "<tbody>\n<tr><th scope=\"rowgroup\" colspan=\"{}\">{}</th></tr>\n{}</tbody>\n",
                variants.len() + 1,
                escape(section.title),
                rows(&section.metrics, variants)
            )
        })
        .collect();
    table("all", variants, &bodies)
}

fn table(class: &str, variants: &[VariantResult], bodies: &str) -> String {
    let names: String =
        variants.iter().map(|variant| format!("<th scope=\"col\">{}</th>", escape(&variant.name))).collect();
    format!(
        "<div class=\"scroll\"><table class=\"{class}\">\n<thead><tr><td></td>{names}</tr></thead>\n{bodies}</table></div>\n"
    )
}

fn rows(metrics: &[Metric], variants: &[VariantResult]) -> String {
    let mut rows = String::new();
    for metric in metrics {
        let cells: String =
            (0..).zip(variants).map(|(index, variant)| cell(metric, index, variant)).collect();
        rows += &format!("<tr><th scope=\"row\">{}</th>{cells}</tr>\n", escape(&metric.label));
    }
    rows
}

fn cell(metric: &Metric, index: usize, variant: &VariantResult) -> String {
    let text = escape(&shown(variant, metric)).replace(MARK, "<span class=\"mark\"> !</span>");
    let Some(measured) = metric.get(variant) else { return format!("<td>{text}</td>") };
    let path = if measured.is_of_all { metric.path_of_all() } else { metric.path.clone() };
    let path = escape(&path);
    let unit = format!("{:?}", metric.unit).to_lowercase();
    let value = measured.value;
    format!(
        "<td data-variant=\"{index}\" data-path=\"{path}\" data-unit=\"{unit}\" data-value=\"{value}\">{text}</td>"
    )
}
