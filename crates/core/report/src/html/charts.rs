//! Places charts on the page.

use maud::{Html, html};

use crate::chart::{Chart, Drawing, Size, Timeline, color};

/// The width inside one of `abreast` cards on a wide page, in CSS pixels. The lengths are those of `style.css`.
pub(super) fn card_width(abreast: usize) -> f64 {
    const PAGE_WIDTH: f64 = 1_120.0;
    const GAP: f64 = 14.0;
    const PADDING: f64 = 21.0;
    (PAGE_WIDTH + GAP) / abreast as f64 - GAP - 2.0 * PADDING
}

/// Lays out charts in cards side by side, skipping those without data.
pub(super) fn chart_grid(drawings: &[Drawing<'_>]) -> Html {
    let drawings: Vec<_> = drawings.iter().filter(|draw| draw(Size::SMALL).is_some()).collect();
    let abreast = if drawings.len() == 4 { 2 } else { drawings.len().clamp(1, 3) };
    let size = Size { width: card_width(abreast), height: 270.0 };
    html! {
        @for group in drawings.chunks(abreast) { div.cards { @for draw in group { (chart_card(draw, size)) } } }
    }
}

/// A card with a chart, or nothing if it has no data.
pub(super) fn chart_card(draw: &dyn Fn(Size) -> Option<Chart>, size: Size) -> Html {
    let Some((wide, narrow)) = draw(size).zip(draw(size.narrow())) else { return Html::default() };
    html! { figure.card data-chart=(wide.kind) { (titled(&wide, &narrow)) } }
}

pub(super) fn titled(wide: &Chart, narrow: &Chart) -> Html {
    html! { (heading(&wide.title, &wide.subtitle)) (versions(wide, narrow)) }
}

pub(super) fn heading(title: &str, subtitle: &str) -> Html {
    html! { h2 { (title) " " small { (subtitle) } } }
}

/// Includes a wide and a narrow version of a chart if they differ, so that CSS can show whichever fits.
pub(super) fn versions(wide: &Chart, narrow: &Chart) -> Html {
    let [wide, narrow] = [wide, narrow].map(|chart| drawing(chart).into_string());
    if wide == narrow {
        return html! { div { (Html::from_already_escaped(wide)) } };
    }
    html! { div.wide { (Html::from_already_escaped(wide)) } div.narrow { (Html::from_already_escaped(narrow)) } }
}

fn drawing(chart: &Chart) -> Html {
    html! {
        div.legend {
            @for entry in &chart.legend {
                @let class = color(entry.color);
                button data-color=(class) aria-pressed="true" { span.swatch.(class) {} (entry.name) }
            }
        }
        // The chart has already escaped its text.
        (Html::from_already_escaped(chart.svg.finish(&chart.title)))
        p.note { (chart.captions.join(" ")) }
    }
}

pub(super) fn timeline(timeline: &Timeline) -> Html {
    chart_card(&|size| timeline.draw(size), Size { width: card_width(1), height: 0.0 })
}
