//! The report of a load test.

use maud::html;
use rumormill_report::html::{checklist, large_charts, page, section};

use super::LoadResult;

impl LoadResult {
    /// The page with the answers, the charts and the steps.
    pub(super) fn page(&self) -> String {
        let rows = self.rows();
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
            @for answer in self.answers() { p { (answer) } }
            @for note in self.notes.iter().chain(&self.variant_notes()) { p.note { (note) } }
            (checklist(&self.checklist()))
            (large_charts(&self.curve_chart()))
            @if self.variants.len() > 1 { (self.table().html()) }
            (large_charts(&self.step_charts()))
            (section("Steps", "steps", steps))
            p.note { (self.tool) ", seed " (self.seed) ". Settings: " (self.changed_settings.join(", ")) }
        };
        page(&self.header(), body, None)
    }
}
