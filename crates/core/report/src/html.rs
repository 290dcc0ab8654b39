//! `report.html`: a single file without scripts or network access. It has styles for light and dark mode, for
//! narrow pages and for paper.
//!
//! Each metric in a table has its path in `result.json` as attribute (`data-variant`, `data-path`,
//! `data-value`). The complete result is embedded as `#result`. All texts are escaped.

mod environment;
mod matrix;
mod tables;
mod verdict;

use rumormill_metrics::{Record, RunResult, VariantResult, convergence, detection, load};

pub(crate) use matrix::write as matrix;

use crate::{
    Distribution,
    answers::{answers, strong_colour, without_worst, worst},
    chart,
    chart::{Chart, escape},
    comparison::{facts, settings},
    differences::differences,
    epidemic,
    metrics::{key_metrics, sections},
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

pub(crate) fn write(result: &RunResult, json: &str, records: &[Record]) -> String {
    let variants = &result.variants;
    let laboratory = [
        section_of("All metrics", "figures", &tables::all(&sections(variants), variants)),
        environment::environment(result),
        scenario(result),
    ];
    let body = [
        header(result),
        verdict::verdict(result),
        histograms(variants, records),
        answered(result, records),
        verdict::warnings(result),
        comparison(result),
        between_zones(result),
        charts(variants, records),
        format!(
            "<details id=\"laboratory\">\n<summary>All metrics, the machine and the scenario</summary>\n{}</details>\n",
            laboratory.concat()
        ),
        footer(result),
    ];
    let title = format!("{}: {}", result.scenario, result.tool);
    page(&title, &body.concat(), &embedded(json))
}

/// The beginning of each page.
pub(crate) const HEAD: &str = "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" \
                               content=\"width=device-width, initial-scale=1\">\n<meta name=\"color-scheme\" content=\"light dark\">\n";

/// A page without an embedded result.
pub(crate) fn simple_page(title: &str, body: &str) -> String {
    page(title, body, "")
}

/// A complete page. `after` is inserted below the visible part.
fn page(title: &str, body: &str, after: &str) -> String {
    format!(
        "{HEAD}\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'; img-src data:\">\n\
         <link rel=\"icon\" href=\"data:,\">\n\
         <title>{}</title>\n<style>\n{COLOURS}{CHARTS}{STYLE}</style>\n</head>\n<body>\n<main>\n{body}</main>\n{after}</body>\n</html>\n",
        escape(title)
    )
}

fn header(result: &RunResult) -> String {
    let worst = worst(result).map_or_else(String::new, |worst| {
        format!(
            "<p class=\"worst\"><strong>{}</strong> This command tells why: <code>rumormill explain</code> with the directory of this page.</p>\n",
            escape(&worst)
        )
    });
    let answer = format!("<p id=\"answer\">{}</p>\n", escape_lines(&without_worst(result)).trim_end());
    head(&result.scenario, &story(result), &[]) + &worst + &answer + &strategies(result) + "</header>\n"
}

/// The colour of each way to share state, and what its nodes send. Empty for other results.
fn strategies(result: &RunResult) -> String {
    let mut items = String::new();
    for (index, (name, explanation)) in explanations(result).into_iter().enumerate() {
        let swatch = format!("<span class=\"swatch {}\"></span>", chart::colour(index));
        items += &format!("<li>{swatch}<span><strong>{}</strong> {explanation}.</span></li>", escape(name));
    }
    if items.is_empty() { items } else { format!("<ul class=\"legend variants\">{items}</ul>\n") }
}

/// The three large charts. Each is drawn twice, and the style sheet shows the one that fits the page.
fn histograms(variants: &[VariantResult], records: &[Record]) -> String {
    let mut metrics = String::new();
    for distribution in Distribution::ALL {
        let drawn = |width| chart::distribution(distribution, variants, records, width);
        let (Some(wide), Some(narrow)) = (drawn(LARGE_WIDTH), drawn(chart::WIDTH)) else { continue };
        metrics += &format!(
            "<figure data-chart=\"{}\">\n<figcaption><h2>{}</h2><p>{}</p></figcaption>\n<div class=\"wide\">{}</div>\n\
             <div class=\"narrow\">{}</div>\n</figure>\n",
            wide.kind,
            wide.title,
            wide.caption,
            wide.picture.finish(&wide.title),
            narrow.picture.finish(&wide.title)
        );
    }
    if metrics.is_empty() { metrics } else { format!("<section id=\"histograms\">\n{metrics}</section>\n") }
}

/// The answer to each question of the scenario, with a chart. A comparison leaves out those that the histograms answer.
fn answered(result: &RunResult, records: &[Record]) -> String {
    let mut rows = String::new();
    let mut answers = answers(result, records);
    let has_histograms = records.iter().any(|record| Distribution::Bandwidth.histogram(record).is_some());
    if result.variants.len() > 1 && has_histograms {
        answers.retain(|answer| !answer.has_histogram());
    }
    let colour = strong_colour(&answers);
    for answer in answers {
        let headline = answer
            .headline()
            .map_or_else(String::new, |metric| format!("<p class=\"figure\">{}</p>\n", escape(metric)));
        let picture = chart::answer(&answer, result, records).map_or_else(String::new, |picture| {
            format!("<figure data-chart=\"answer\">\n{}\n</figure>\n", picture.finish(answer.question))
        });
        rows += &format!(
            "<div class=\"answer\">\n<div>\n<h2>{}</h2>\n{headline}<p>{}</p>\n</div>\n{picture}</div>\n",
            answer.question,
            escape(&answer.meaning)
        );
    }
    if !colour.is_empty() {
        rows += &format!("<p class=\"note\">{colour}</p>\n");
    }
    if rows.is_empty() { rows } else { format!("<section id=\"answers\">\n{rows}</section>\n") }
}

/// The beginning of the page's header.
fn head(scenario: &str, headline: &str, facts: &[String]) -> String {
    let [scenario, headline] = [scenario, headline].map(escape);
    format!("<header>\n<h1>{scenario}</h1>\n<p class=\"headline\">{headline}</p>\n{}", list(facts))
}

fn list(facts: &[String]) -> String {
    let items: String = facts.iter().map(|fact| format!("<li>{}</li>", escape(fact))).collect();
    if items.is_empty() { items } else { format!("<ul class=\"facts\">{items}</ul>\n") }
}

/// The facts about the run, the settings that differ from the defaults, and the complete scenario in a collapsed section.
fn scenario(result: &RunResult) -> String {
    let settings = settings(result).map(|settings| format!("<p class=\"note\">{}</p>\n", escape(&settings)));
    let whole = result.scenario_toml.as_ref().map(|text| {
        let text = escape_lines(text);
        format!("<details>\n<summary>The whole scenario</summary>\n<pre class=\"scroll\">{text}</pre>\n</details>\n")
    });
    let mut facts = facts(result);
    facts.push(result.tool.clone());
    let inside: String = [Some(list(&facts)), settings, whole].into_iter().flatten().collect();
    section_of("Scenario", "scenario", &inside)
}

fn comparison(result: &RunResult) -> String {
    let variants = &result.variants;
    let mut inside = tables::key(&key_metrics(variants), variants);
    if variants.iter().any(|variant| !variant.verdict.status.is_valid()) {
        inside += "<p class=\"note\">A ! marks metrics that are not valid. They say nothing about the protocol.</p>\n";
    }
    if variants.len() > chart::VARIANTS_MAX {
        let most = chart::VARIANTS_MAX;
        inside += &format!("<p class=\"note\">Charts show the first {most} variants; tables show all.</p>\n");
    }
    let differences = differences(result);
    if !differences.is_empty() {
        inside += &format!("<pre class=\"scroll\">{}</pre>\n", escape_lines(&differences));
    }
    let title = if variants.len() > 1 { "Comparison" } else { "Key metrics" };
    section_of(title, "comparison", &inside)
}

/// The section with heat maps of zones. Empty without zones.
fn between_zones(result: &RunResult) -> String {
    let maps = zones::html(result);
    if maps.is_empty() { maps } else { section_of("Zones", "zones", &maps) }
}

/// All charts, grouped by subject.
fn charts(variants: &[VariantResult], records: &[Record]) -> String {
    let [writes, all_nodes, failures, lag] =
        [convergence::DELIVERY, convergence::T100, detection::PAIRS, load::SCHEDULER_LAG]
            .map(|metric| chart::percentiles(metric, variants, records));
    let over_time =
        chart::timelines(variants, records).into_iter().chain(chart::causes_over_time(variants, records));
    [
        (
            "Bandwidth",
            "bytes",
            vec![chart::totals(variants), chart::by_cause(variants), chart::by_layer(variants)],
        ),
        (
            "Convergence and detection",
            "convergence",
            vec![
                chart::rounds(variants, records),
                chart::convergence(variants, records),
                writes,
                all_nodes,
                failures,
            ],
        ),
        ("Over time", "time", over_time.map(Some).chain([lag]).collect()),
    ]
    .map(|(title, id, charts)| section(title, id, charts.iter().flatten()))
    .concat()
}

/// A section with charts. Empty if there are none.
fn section<'a>(title: &str, id: &str, charts: impl Iterator<Item = &'a Chart>) -> String {
    let metrics: String = charts.map(metric).collect();
    if metrics.is_empty() {
        return metrics;
    }
    section_of(title, id, &format!("<div class=\"charts\">\n{metrics}</div>\n"))
}

pub(crate) fn section_of(title: &str, id: &str, inside: &str) -> String {
    format!("<section id=\"{id}\">\n<h2>{}</h2>\n{inside}</section>\n", escape(title))
}

pub(crate) fn metric(chart: &Chart) -> String {
    let Chart { kind, title, caption, legend: entries, picture } = chart;
    let caption = if caption.is_empty() { String::new() } else { format!("<p>{}</p>", escape(caption)) };
    format!(
        "<figure data-chart=\"{kind}\">\n<figcaption><h3>{}</h3>{caption}</figcaption>\n{}{}\n</figure>\n",
        escape(title),
        legend(entries),
        picture.finish(title)
    )
}

fn legend(entries: &[(String, String)]) -> String {
    let entries: String = entries
        .iter()
        .map(|(class, what)| format!("<li><span class=\"swatch {class}\"></span>{}</li>", escape(what)))
        .collect();
    if entries.is_empty() { entries } else { format!("<ul class=\"legend\">{entries}</ul>\n") }
}

fn footer(result: &RunResult) -> String {
    let formulas = epidemic::formulas(result);
    let formulas = if formulas.is_empty() {
        formulas
    } else {
        format!("<pre class=\"scroll\">{}</pre>\n", escape_lines(&formulas))
    };
    format!(
        "<footer>\n{formulas}<p>Times have 3 significant digits. Each byte counts once, at its sender. docs/design/METHOD.md of rumormill \
         explains how each metric is measured. <code>rumormill report DIR</code> creates this page again from result.json and the \
         files beside it.</p>\n</footer>\n"
    )
}

/// The result as embedded JSON. Escapes keep it from ending the script element.
fn embedded(json: &str) -> String {
    let json = json.trim_end().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026");
    format!("<script type=\"application/json\" id=\"result\">{json}</script>\n")
}

pub(crate) fn escape_lines(text: &str) -> String {
    text.lines().map(|line| escape(line) + "\n").collect()
}
