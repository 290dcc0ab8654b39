//! Chart layout for the HTML report.

use maud::{Markup, PreEscaped, html};

use crate::chart::{Chart, Drawing, Size};

/// The width of the content on a wide page, in CSS pixels.
const PAGE_WIDTH: f64 = 1_080.0;
const CHART_GAP: f64 = 30.0;
/// The minimum height of a full-width chart that grows with its content.
const STACKED_HEIGHT: f64 = 130.0;

/// Lays out charts side by side, skipping those without data.
pub fn chart_grid(drawings: &[Drawing<'_>]) -> Markup {
    let drawings: Vec<_> = drawings.iter().filter(|draw| draw(Size::SMALL).is_some()).collect();
    let columns = if drawings.len() == 4 { 2 } else { drawings.len().clamp(1, 3) };
    let width = (PAGE_WIDTH + CHART_GAP) / columns as f64 - CHART_GAP;
    let wide = Size { width, height: 170.0 + width / 5.0 };

    html! {
        @if !drawings.is_empty() {
            div.charts style={ "--columns: " (columns) } {
                @for drawing in drawings { (figure(drawing, wide)) }
            }
        }
    }
}

pub(super) fn full_width(draw: &dyn Fn(Size) -> Option<Chart>) -> Markup {
    figure(draw, Size { width: PAGE_WIDTH, height: STACKED_HEIGHT })
}

/// Renders a wide and a narrow version, so that CSS can show whichever fits.
fn figure(draw: &dyn Fn(Size) -> Option<Chart>, size: Size) -> Markup {
    let narrow_size = Size { height: size.height.min(Size::SMALL.height), ..Size::SMALL };
    let Some((wide, narrow)) = draw(size).zip(draw(narrow_size)) else { return Markup::default() };
    html! {
        figure data-chart=(wide.kind) {
            h3 { (wide.title) }
            @for (class, chart) in [("wide", &wide), ("narrow", &narrow)] {
                div class=(class) {
                    div.legend {
                        @for (color, name) in &chart.legend {
                            button data-color=(color) aria-pressed="true" { span.swatch.(color) {} (name) }
                        }
                    }
                    // The chart has already escaped its text.
                    (PreEscaped(chart.svg.finish(&chart.title)))
                    p.note { (chart.captions.join(" ")) }
                }
            }
        }
    }
}
