//! The report of a load test.

use maud::html;
use rumormill_report::html::{figure, page, section};

use super::{LoadResult, chart::load_charts};

impl LoadResult {
    /// The page with the answers, the charts and the steps.
    pub(super) fn page(&self) -> String {
        let title = format!("Load test: {}", self.scenario);
        let rows = self.rows();
        let charts = html! { div.charts { @for chart in load_charts(self) { (figure(&chart)) } } };
        let steps = html! {
            div.scroll {
                table.cells {
                    thead { tr { @for title in &rows[0] { th scope="col" { (title) } } } }
                    @for row in &rows[1..] { tr { @for cell in row { td { (cell) } } } }
                }
            }
            p.note { (self.legend()) }
        };
        let body = html! {
            header {
                h1 { (title) }
                @for answer in self.answers() { p.headline { (answer) } }
                @for note in self.notes.iter().chain(&self.variant_notes()) { p { (note) } }
            }
            (section("Latency and bandwidth", "charts", charts))
            (section("Steps", "steps", steps))
            p.note { (self.tool) ", seed " (self.seed) ". Settings: " (self.changed_settings.join(", ")) }
        };
        page(&title, body, None)
    }
}
