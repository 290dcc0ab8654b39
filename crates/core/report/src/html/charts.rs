//! Chart layout for the HTML report.

use maud::{Markup, PreEscaped, html};

use super::section;
use crate::chart::{Chart, Drawing, Size, Svg};

/// Width of the large charts on a wide page, in CSS pixels.
const LARGE_WIDTH: f64 = 1_080.0;

const CHART_GAP: f64 = 30.0;

/// Minimum height of a histogram.
const HISTOGRAM_HEIGHT: f64 = 200.0;

/// Lays out charts in a full-width grid.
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

/// Stacks full-width histograms vertically.
pub(super) fn histograms(drawings: &[Drawing<'_>]) -> Markup {
    let size = Size { width: LARGE_WIDTH, height: HISTOGRAM_HEIGHT };
    html! { div id="histograms" { @for drawing in drawings { (large_figure(drawing, size)) } } }
}

/// Renders a wide and a narrow version, so that CSS can show whichever fits.
fn large_figure(draw: &Drawing<'_>, size: Size) -> Markup {
    let narrow_size = Size { height: size.height.min(Size::SMALL.height), ..Size::SMALL };
    let Some((wide, narrow)) = draw(size).zip(draw(narrow_size)) else { return Markup::default() };
    html! {
        figure data-chart=(wide.kind) {
            h3 { (wide.title) }
            @for (class, chart) in [("wide", &wide), ("narrow", &narrow)] {
                div class=(class) { (inline_svg(&chart.svg, &chart.title)) (legend(&chart.legend)) }
            }
            figcaption { p { (wide.captions.join(" ")) } }
        }
    }
}

/// A section with charts. Empty if there are none.
pub(super) fn chart_section(title: &str, id: &str, charts: impl Iterator<Item = Chart>) -> Markup {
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

/// A chart with its caption and legend.
fn figure(chart: &Chart) -> Markup {
    html! {
        figure data-chart=(chart.kind) {
            figcaption {
                h3 { (chart.title) }
                @if !chart.captions.is_empty() {
                    p { (chart.captions.join(" ")) }
                }
            }
            (legend(&chart.legend))
            (inline_svg(&chart.svg, &chart.title))
        }
    }
}

/// Embeds a chart. [`Svg`] has already escaped its text.
fn inline_svg(svg: &Svg, label: &str) -> Markup {
    PreEscaped(svg.finish(label))
}

fn legend(entries: &[(String, String)]) -> Markup {
    html! {
        @if !entries.is_empty() {
            ul class="legend" {
                @for (color, description) in entries {
                    li { (swatch(color)) (description) }
                }
            }
        }
    }
}

/// A small square in the color of a CSS class.
fn swatch(color: &str) -> Markup {
    html! { span class={ "swatch " (color) } {} }
}
