use rumormill_metrics::{Figure, Section, VariantResult};

use crate::{
    chart::escape,
    figures::{MARK, shown},
};

/// A table with figures in rows and one column per variant. Each cell has the path of its figure in
/// `result.json`.
pub(super) fn key(figures: &[Figure], variants: &[VariantResult]) -> String {
    table("key", variants, &format!("<tbody>\n{}</tbody>\n", rows(figures, variants)))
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
                rows(&section.figures, variants)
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

fn rows(figures: &[Figure], variants: &[VariantResult]) -> String {
    let mut rows = String::new();
    for figure in figures {
        let cells: String =
            (0..).zip(variants).map(|(index, variant)| cell(figure, index, variant)).collect();
        rows += &format!("<tr><th scope=\"row\">{}</th>{cells}</tr>\n", escape(&figure.label));
    }
    rows
}

fn cell(figure: &Figure, index: usize, variant: &VariantResult) -> String {
    let text = escape(&shown(variant, figure)).replace(MARK, "<span class=\"mark\"> !</span>");
    let Some(measured) = figure.get(variant) else { return format!("<td>{text}</td>") };
    let path = if measured.is_of_all { figure.path_of_all() } else { figure.path.clone() };
    let (path, unit, value) = (escape(&path), format!("{:?}", figure.unit).to_lowercase(), measured.value);
    format!(
        "<td data-variant=\"{index}\" data-path=\"{path}\" data-unit=\"{unit}\" data-value=\"{value}\">{text}</td>"
    )
}
