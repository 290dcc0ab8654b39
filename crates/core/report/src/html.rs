//! `report.html`: a single file without scripts or network access. It has styles for light and dark mode, for
//! narrow pages and for paper.
//!
//! Each metric in a table has its path in `result.json` as attribute (`data-variant`, `data-path`,
//! `data-value`). The complete result is embedded as `#result`. All texts are escaped.

mod environment;
mod matrix;
mod tables;
mod verdict;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use rumormill_metrics::{Record, RunResult, VariantResult, convergence, detection, load};
use rumormill_protocol::is_hidden;

pub(crate) use matrix::write as matrix;

use crate::{
    Distribution,
    answers::{answers, damage, strong_colour_meaning, without_worst, worst},
    chart::{self, Chart, Svg},
    comparison::{facts, settings},
    differences::differences,
    epidemic,
    metrics::{MARK, key_metrics, sections},
    notes::omissions,
    story::story,
    strategies::explanations,
    zones,
};

/// The colours of the page, for light mode, dark mode and paper.
pub(crate) const COLOURS: &str = include_str!("html/colours.css");
/// The style sheet of charts.
pub(crate) const CHARTS: &str = include_str!("html/charts.css");
const STYLE: &str = include_str!("html/style.css");

/// Width of the three large charts on a wide page, in CSS pixels.
const LARGE_WIDTH: f64 = 1_080.0;

/// The beginning of each page. It tells the pages of this program from other files.
pub(crate) const BEGINNING: &str = concat!(
    r#"<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">"#,
    r#"<meta name="viewport" content="width=device-width, initial-scale=1">"#,
    r#"<meta name="color-scheme" content="light dark">"#,
);

pub(crate) fn write(result: &RunResult, json: &str, records: &[Record]) -> String {
    let variants = &result.variants;
    let body = html! {
        (header(result))
        (verdict::verdict(result))
        (verdict::omissions(omissions(result)))
        (histograms(variants, records))
        (answer_section(result, records))
        (verdict::warnings(result))
        (comparison(result))
        (between_zones(result))
        (charts(variants, records))
        details id="laboratory" {
            summary { "All metrics, the machine and the scenario" }
            (section("All metrics", "metrics", tables::all(&sections(variants), variants)))
            (environment::environment(result))
            (scenario(result))
        }
        (footer(result))
    };
    page(&format!("{}: {}", result.scenario, result.tool), body, Some(json))
}

/// A complete page. `json` is the result that scripts can read from it.
pub fn page(title: &str, body: Markup, json: Option<&str>) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:";
                link rel="icon" href="data:,";
                title { (without_hidden(title)) }
                style { (PreEscaped(COLOURS)) (PreEscaped(CHARTS)) (PreEscaped(STYLE)) }
            }
            body {
                main { (PreEscaped(without_hidden(&body.into_string()))) }
                @if let Some(json) = json {
                    (embed_json(json))
                }
            }
        }
    };
    page.into_string() + "\n"
}

/// Replaces control characters and invisible ones by spaces. Line breaks stay.
fn without_hidden(text: &str) -> String {
    text.replace(|c: char| c != '\n' && is_hidden(c), " ")
}

fn header(result: &RunResult) -> Markup {
    html! {
        header {
            (headline(&result.scenario, &story(result)))
            @if let Some(damage) = damage(result) {
                p class="worst" { strong { (damage) } }
            }
            @if let Some(worst) = worst(result) {
                p class="worst" {
                    strong { (worst) }
                    " This command tells why: " code { "rumormill explain" } " with the directory of this page."
                }
            }
            p id="answer" { (without_worst(result).trim_end()) }
            (strategies(result))
        }
    }
}

/// The title of a page, and the sentence below it.
pub(crate) fn headline(title: &str, sentence: &str) -> Markup {
    html! {
        h1 { (title) }
        p class="headline" { (sentence) }
    }
}

/// The colour of each way to share state, and what its nodes send. Empty for other results.
fn strategies(result: &RunResult) -> Markup {
    let explanations = explanations(result);
    html! {
        @if !explanations.is_empty() {
            ul class="legend variants" {
                @for (index, (name, explanation)) in explanations.iter().enumerate() {
                    li {
                        (swatch(&chart::colour(index)))
                        span { strong { (name) } " " (explanation) "." }
                    }
                }
            }
        }
    }
}

/// The section with the three large charts. Empty without samples.
fn histograms(variants: &[VariantResult], records: &[Record]) -> Markup {
    let figures: Vec<_> = Distribution::ALL
        .into_iter()
        .filter_map(|distribution| histogram(distribution, variants, records))
        .collect();
    html! {
        @if !figures.is_empty() {
            section id="histograms" {
                @for figure in &figures { (figure) }
            }
        }
    }
}

/// A large chart. It is drawn twice, and the style sheet shows the one that fits the page.
fn histogram(distribution: Distribution, variants: &[VariantResult], records: &[Record]) -> Option<Markup> {
    let wide = chart::distribution(distribution, variants, records, LARGE_WIDTH)?;
    let narrow = chart::distribution(distribution, variants, records, chart::WIDTH)?;
    Some(html! {
        figure data-chart=(wide.kind) {
            figcaption {
                h2 { (wide.title) }
                p { (wide.caption) }
            }
            div class="wide" { (inline_svg(&wide.svg, &wide.title)) }
            div class="narrow" { (inline_svg(&narrow.svg, &wide.title)) }
        }
    })
}

/// The answer to each question of the scenario, with a chart. A comparison leaves out those that the histograms answer.
fn answer_section(result: &RunResult, records: &[Record]) -> Markup {
    let mut answers = answers(result, records);
    let has_histograms = records.iter().any(|record| Distribution::Bandwidth.histogram(record).is_some());
    if result.variants.len() > 1 && has_histograms {
        answers.retain(|answer| !answer.has_histogram());
    }
    if answers.is_empty() {
        return Markup::default();
    }
    let colour = strong_colour_meaning(&answers);
    html! {
        section id="answers" {
            @for answer in &answers {
                div class="answer" {
                    div {
                        h2 { (answer.question) }
                        @if let Some(headline) = answer.headline() {
                            p class="metric" { (headline) }
                        }
                        p { (answer.meaning) }
                    }
                    @if let Some(svg) = chart::answer(answer, result, records) {
                        figure data-chart="answer" { (inline_svg(&svg, answer.question)) }
                    }
                }
            }
            @if !colour.is_empty() {
                p class="note" { (colour) }
            }
        }
    }
}

fn fact_list(facts: &[String]) -> Markup {
    html! {
        ul class="facts" {
            @for fact in facts { li { (fact) } }
        }
    }
}

/// The facts about the run, the settings that differ from the defaults, and the complete scenario in a collapsed section.
fn scenario(result: &RunResult) -> Markup {
    let mut facts = facts(result);
    facts.push(result.tool.clone());
    let content = html! {
        (fact_list(&facts))
        @for line in settings(result).into_iter().chain(crate::workload::sentence(result)) {
            p class="note" { (line) }
        }
        @if let Some(text) = &result.scenario_toml {
            details {
                summary { "The whole scenario" }
                (preformatted(text))
            }
        }
    };
    section("Scenario", "scenario", content)
}

fn comparison(result: &RunResult) -> Markup {
    let variants = &result.variants;
    let content = html! {
        (tables::key(&key_metrics(variants), variants))
        @if variants.iter().any(|variant| !variant.verdict.status.is_valid()) {
            p class="note" { "A ! marks metrics that are not valid. They say nothing about the protocol." }
        }
        @if variants.len() > chart::VARIANTS_MAX {
            p class="note" { "Charts show the first " (chart::VARIANTS_MAX) " variants; tables show all." }
        }
        (preformatted(&differences(result)))
    };
    let title = if variants.len() > 1 { "Comparison" } else { "Key metrics" };
    section(title, "comparison", content)
}

/// The section with heat maps of zones. Empty without zones.
fn between_zones(result: &RunResult) -> Markup {
    let maps = zones::heat_maps(result);
    if maps.0.is_empty() { maps } else { section("Zones", "zones", maps) }
}

/// All charts, grouped by subject.
fn charts(variants: &[VariantResult], records: &[Record]) -> Markup {
    let bandwidth = [chart::totals(variants), chart::by_cause(variants), chart::by_layer(variants)];
    let times = [
        chart::rounds(variants, records),
        chart::convergence(variants, records),
        chart::percentiles(convergence::DELIVERY, variants, records),
        chart::percentiles(convergence::T100, variants, records),
        chart::percentiles(detection::PAIRS, variants, records),
    ];
    let over_time = chart::timelines(variants, records)
        .into_iter()
        .chain(chart::causes_over_time(variants, records))
        .chain(chart::percentiles(load::SCHEDULER_LAG, variants, records));
    html! {
        (chart_section("Bandwidth", "bytes", bandwidth.into_iter().flatten()))
        (chart_section("Convergence and detection", "convergence", times.into_iter().flatten()))
        (chart_section("Over time", "time", over_time))
    }
}

/// A section with charts. Empty if there are none.
fn chart_section(title: &str, id: &str, charts: impl Iterator<Item = Chart>) -> Markup {
    let charts: Vec<_> = charts.collect();
    if charts.is_empty() { Markup::default() } else { section(title, id, chart_grid(&charts)) }
}

fn chart_grid(charts: &[Chart]) -> Markup {
    html! {
        div class="charts" {
            @for chart in charts { (figure(chart)) }
        }
    }
}

/// A part of a page with a heading. `id` is the target of links to it.
pub fn section(title: &str, id: &str, content: Markup) -> Markup {
    html! {
        section id=(id) {
            h2 { (title) }
            (content)
        }
    }
}

/// A chart with its caption and legend.
pub fn figure(chart: &Chart) -> Markup {
    html! {
        figure data-chart=(chart.kind) {
            figcaption {
                h3 { (chart.title) }
                @if !chart.caption.is_empty() {
                    p { (chart.caption) }
                }
            }
            (legend(&chart.legend))
            (inline_svg(&chart.svg, &chart.title))
        }
    }
}

/// A chart as a part of a page. [`Svg`] has already escaped its texts.
fn inline_svg(svg: &Svg, label: &str) -> Markup {
    PreEscaped(svg.finish(label))
}

fn legend(entries: &[(String, String)]) -> Markup {
    html! {
        @if !entries.is_empty() {
            ul class="legend" {
                @for (colour, meaning) in entries {
                    li { (swatch(colour)) (meaning) }
                }
            }
        }
    }
}

/// A small square in the colour of a CSS class.
fn swatch(colour: &str) -> Markup {
    html! { span class={ "swatch " (colour) } {} }
}

/// The mark of a metric that is not valid.
fn invalid_mark() -> Markup {
    html! { span class="mark" { (MARK) } }
}

/// A text with its line breaks. Empty for an empty text.
pub(crate) fn preformatted(text: &str) -> Markup {
    html! {
        @if !text.is_empty() {
            pre class="scroll" {
                @for line in text.lines() { (line) "\n" }
            }
        }
    }
}

fn footer(result: &RunResult) -> Markup {
    html! {
        footer {
            (preformatted(&epidemic::formulas(result)))
            p {
                "Times have 3 significant digits. Each byte counts once, at its sender. "
                "docs/design/METHOD.md of rumormill explains how each metric is measured. "
                code { "rumormill report DIR" }
                " creates this page again from result.json and the files beside it."
            }
        }
    }
}

/// The result as embedded JSON. Escapes keep it from ending the script element.
fn embed_json(json: &str) -> Markup {
    let json = json.trim_end().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026");
    html! { script type="application/json" id="result" { (PreEscaped(json)) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_the_known_beginning_and_no_hidden_characters() {
        let page = page("a\u{1b}b", preformatted("c\u{202e}d\n<e>"), None);
        assert!(page.starts_with(BEGINNING), "{page}");
        assert!(page.contains("<title>a b</title>"), "{page}");
        assert!(page.contains("<pre class=\"scroll\">c d\n&lt;e&gt;\n</pre>"), "{page}");
    }
}
