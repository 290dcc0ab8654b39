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
use rumormill_metrics::{Record, RunResult, VariantResult, convergence, detection, usage};
use rumormill_protocol::is_hidden;

pub(crate) use matrix::write as matrix;

use crate::{
    Checklist, Detail, Distribution, Header, Index,
    answers::{answers, result_header, strong_colour_meaning, worst_anomaly_sentence},
    chart::{self, Chart, Drawing, Size, Svg},
    comparison::{facts, settings},
    differences::differences,
    epidemic,
    metrics::{MARK, key_metrics, sections},
    notes::omissions,
    stages,
    story::story,
    strategies::explanations,
    study::{Study, limits},
    zones,
};

/// The colours of the page, for light mode, dark mode and paper.
pub(crate) const COLOURS: &str = include_str!("html/colours.css");
/// The style sheet of charts.
pub(crate) const CHARTS: &str = include_str!("html/charts.css");
const STYLE: &str = include_str!("html/style.css");

/// Width of the large charts on a wide page, in CSS pixels.
const LARGE_WIDTH: f64 = 1_080.0;
const CHART_GAP: f64 = 30.0;
/// Least height of a histogram.
const HISTOGRAM_HEIGHT: f64 = 200.0;

/// The beginning of each page. It tells the pages of this program from other files.
pub(crate) const BEGINNING: &str = concat!(
    r#"<!DOCTYPE html><html lang="en"><head><meta charset="utf-8">"#,
    r#"<meta name="viewport" content="width=device-width, initial-scale=1">"#,
    r#"<meta name="color-scheme" content="light dark">"#,
);

pub(crate) fn write(result: &RunResult, json: &str, records: &[Record]) -> String {
    let variants = &result.variants;
    let index = Index::of_result(result);
    let study = Study::new(&index);
    let body = html! {
        @if worst_anomaly_sentence(result).is_some() {
            p class="worst" {
                "This command tells what went wrong: " code { "rumormill explain" }
                " with the directory of this page."
            }
        }
        (strategies(result))
        (verdict::verdict(result))
        (verdict::omissions(omissions(result)))
        (checklist(&limits::checklist(&study)))
        (large_charts(&chart::main_charts(&study)))
        @if study.has_variants() { (matrix::table(&study)) }
        @if let Some(table) = stages::table(result) {
            (section("Stages", "stages", html! { (table.html()) p.note { (stages::LEGEND) } }))
        }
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
    page(&result_header(result), body, Some(json))
}

/// A complete page, whose title is the finding. `json` is the result that scripts can read from it.
pub fn page(header: &Header, body: Markup, json: Option<&str>) -> String {
    let title = header.title();
    let body = html! {
        header {
            h1 { (title) }
            p id="conditions" { (header.conditions) }
            p id="answer" { (header.remarks) }
        }
        (body)
    };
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

/// The block of limits. Empty without any.
pub fn checklist(list: &Checklist) -> Markup {
    html! {
        @if !list.items.is_empty() {
            section id="limits" {
                h3 { (list.heading) }
                @for (is_kept, words) in &list.items {
                    p { span.kept[*is_kept].mark[!is_kept] { (limits::sign(*is_kept)) } " " (words) }
                }
            }
        }
    }
}

/// The colour of each way to share state, and what its nodes send. Empty for other results.
fn strategies(result: &RunResult) -> Markup {
    let explanations = explanations(result);
    html! {
        @if explanations.len() > 1 && explanations.len() == result.variants.len() {
            ul class="legend variants" {
                @for ((name, explanation), index) in explanations.iter().zip(chart::variant_colours(&result.variants)) {
                    li {
                        (swatch(&chart::colour(index)))
                        span { strong { (name) } " " (explanation) "." }
                    }
                }
            }
        }
    }
}

/// The three histograms.
fn histograms(variants: &[VariantResult], records: &[Record]) -> Markup {
    let wide = Size { width: LARGE_WIDTH, height: HISTOGRAM_HEIGHT };
    html! {
        div id="histograms" {
            @for drawing in chart::histogram_charts(variants, records) {
                (large_figure(&drawing, wide))
            }
        }
    }
}

/// Charts that fill the width of the page together.
pub fn large_charts(drawings: &[Drawing<'_>]) -> Markup {
    let drawings: Vec<_> = drawings.iter().filter(|draw| draw(Size::SMALL).is_some()).collect();
    let columns = if drawings.len() == 4 { 2 } else { drawings.len().clamp(1, 3) };
    let width = (LARGE_WIDTH + CHART_GAP) / columns as f64 - CHART_GAP;
    let wide = Size { width, height: 170.0 + width / 5.0 };
    html! {
        @if !drawings.is_empty() {
            div.large style={ "--columns: " (columns) } {
                @for drawing in drawings { (large_figure(drawing, wide)) }
            }
        }
    }
}

/// A chart that is drawn twice. The style sheet shows the one that fits the page.
fn large_figure(draw: &Drawing<'_>, size: Size) -> Markup {
    let narrow_size = Size { height: size.height.min(Size::SMALL.height), ..Size::SMALL };
    let Some((wide, narrow)) = draw(size).zip(draw(narrow_size)) else { return Markup::default() };
    html! {
        figure data-chart=(wide.kind) {
            h3 { (wide.title) }
            @for (class, chart) in [("wide", &wide), ("narrow", &narrow)] {
                div class=(class) { (inline_svg(&chart.svg, &chart.title)) (legend(&chart.legend)) }
            }
            figcaption { p { (wide.caption) } }
        }
    }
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
    facts.extend([result.scenario.clone(), result.tool.clone()]);
    let content = html! {
        p { (story(result)) }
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
        (preformatted(&differences(result, Detail::Full)))
    };
    section("Key metrics", "comparison", content)
}

/// The section with heat maps of zones. Empty without zones.
fn between_zones(result: &RunResult) -> Markup {
    let maps = zones::heat_maps(result);
    if maps.0.is_empty() { maps } else { section("Zones", "zones", maps) }
}

/// All charts, grouped by subject.
fn charts(variants: &[VariantResult], records: &[Record]) -> Markup {
    let bandwidth = [chart::by_cause(variants), chart::by_layer(variants)];
    let times = [
        chart::convergence(variants, records),
        chart::percentiles(convergence::DELIVERY, variants, records),
        chart::percentiles(convergence::T100, variants, records),
        chart::percentiles(detection::PAIRS, variants, records),
    ];
    let over_time = chart::timelines(variants, records)
        .into_iter()
        .chain(chart::causes_over_time(variants, records))
        .chain(chart::percentiles(usage::SCHEDULER_LAG, variants, records));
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
fn figure(chart: &Chart) -> Markup {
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
                "docs/design/method.md of rumormill explains how each metric is measured. "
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
        let page = page(&Header::new("a\u{1b}b", String::new()), preformatted("c\u{202e}d\n<e>"), None);
        assert!(page.starts_with(BEGINNING), "{page}");
        assert!(page.contains("<title>a b</title>"), "{page}");
        assert!(page.contains("<pre class=\"scroll\">c d\n&lt;e&gt;\n</pre>"), "{page}");
    }
}
