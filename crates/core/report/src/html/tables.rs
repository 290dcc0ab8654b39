use maud::{Markup, html};
use rumormill_metrics::{Metric, Section, VariantResult};

use super::invalid_mark;
use crate::metrics::{INTERVAL, MARK, format_cell, is_comparison};

/// A table with metrics in rows and one column per variant. Each cell has the path of its metric in
/// `result.json`.
pub(super) fn key(metrics: &[Metric], variants: &[VariantResult]) -> Markup {
    html! {
        (table("key", variants, html! { tbody { (rows(metrics, variants)) } }))
        @if is_comparison(variants) && variants.iter().any(|variant| !variant.intervals.is_empty()) {
            p class="note" { (INTERVAL) }
        }
    }
}

/// A table like that of [`key`], with a heading for each section.
pub(super) fn all(sections: &[Section], variants: &[VariantResult]) -> Markup {
    let bodies = html! {
        @for section in sections {
            tbody {
                tr { th scope="rowgroup" colspan=(variants.len() + 1) { (section.title) } }
                (rows(&section.metrics, variants))
            }
        }
    };
    table("all", variants, bodies)
}

fn table(class: &str, variants: &[VariantResult], bodies: Markup) -> Markup {
    html! {
        div class="scroll" {
            table class=(class) {
                thead {
                    tr {
                        td {}
                        @for variant in variants { th scope="col" { (variant.name) } }
                    }
                }
                (bodies)
            }
        }
    }
}

fn rows(metrics: &[Metric], variants: &[VariantResult]) -> Markup {
    html! {
        @for metric in metrics {
            tr {
                th scope="row" { (metric.label) }
                @for index in 0..variants.len() { (cell(metric, index, variants)) }
            }
        }
    }
}

fn cell(metric: &Metric, index: usize, variants: &[VariantResult]) -> Markup {
    let variant = &variants[index];
    let text = with_marks(&format_cell(variant, metric, variants));
    let Some(measured) = metric.get(variant) else { return html! { td { (text) } } };
    let path = if measured.includes_missing { metric.path_including_missing() } else { metric.path.clone() };
    let unit = format!("{:?}", metric.unit).to_lowercase();
    html! {
        td data-variant=(index) data-path=(path) data-unit=(unit) data-value=(measured.value) { (text) }
    }
}

/// A text in which each [`MARK`] is highlighted.
fn with_marks(text: &str) -> Markup {
    html! {
        @for (index, part) in text.split(MARK).enumerate() {
            @if index > 0 { (invalid_mark()) }
            (part)
        }
    }
}
