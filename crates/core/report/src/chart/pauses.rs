//! The pauses that nodes survive and the detection of a crash, on one axis of time.

use super::{
    frame::seconds,
    plain::{FONTS, inline_styles},
    scale::Scale,
    svg::{Anchor, Svg, text_width},
};

const TITLE: &str = "The longest pause that a node survives, and the detection of a crash";

const WIDTH: f64 = 800.0;
const MARGIN: f64 = 28.0;
/// The room for the title and the legend.
const HEADER_HEIGHT: f64 = 92.0;
const ROW_HEIGHT: f64 = 21.0;
const BAR_HEIGHT: f64 = 11.0;
/// The room between a name and its bar.
const GAP: f64 = 10.0;
/// Distance from the middle of a row to the baseline of its text.
const BASELINE_OFFSET: f64 = 4.5;
const TICKS: usize = 8;

/// The libraries at one size of the cluster.
#[derive(Clone, Debug)]
pub struct PauseGroup {
    /// The heading of the rows, such as "100 nodes".
    pub title: String,
    /// The libraries, in any order.
    pub rows: Vec<PauseRow>,
}

/// The times of one library.
#[derive(Clone, Debug)]
pub struct PauseRow {
    /// The name of the library.
    pub name: String,
    /// The longest pause that all paused nodes survive.
    pub all_survive_seconds: f64,
    /// The longest pause that at least half of them survive.
    pub half_survive_seconds: f64,
    /// The time until all nodes know of a crash.
    pub detection_seconds: f64,
}

/// The groups as one SVG file. In each group, the fastest detection comes first. `None` without any row.
pub fn pause_chart(groups: &[PauseGroup]) -> Option<String> {
    let groups: Vec<_> = groups.iter().filter(|group| !group.rows.is_empty()).collect();
    let rows = || groups.iter().flat_map(|group| &group.rows);
    let longest_seconds =
        rows().map(|row| row.detection_seconds.max(row.half_survive_seconds)).reduce(f64::max)?;
    let left = MARGIN + rows().map(|row| text_width(&row.name)).fold(0.0, f64::max) + GAP;
    let axis = TimeAxis { scale: Scale::up_to(longest_seconds), left };
    // Each group has a row for its title, and one for the labels of the axis.
    let height = HEADER_HEIGHT + ROW_HEIGHT * (rows().count() + 2 * groups.len()) as f64 + MARGIN;
    let mut svg = Svg::new(WIDTH, height);
    svg.background("card");
    svg.text("title", Anchor::Start, (MARGIN, MARGIN + 16.0), TITLE);
    legend(&mut svg, HEADER_HEIGHT - ROW_HEIGHT);
    let mut top = HEADER_HEIGHT;
    for group in &groups {
        svg.text("label", Anchor::Start, (MARGIN, top + ROW_HEIGHT - 4.0), &group.title);
        top += ROW_HEIGHT;
        let ticks = axis.scale.ticks(TICKS).into_iter().map(|tick| (axis.x(tick), seconds(tick)));
        svg.axis(ticks, (top, top + ROW_HEIGHT * group.rows.len() as f64));
        let mut sorted: Vec<_> = group.rows.iter().collect();
        sorted.sort_by(|left, right| left.detection_seconds.total_cmp(&right.detection_seconds));
        for row in sorted {
            axis.draw(&mut svg, row, top + ROW_HEIGHT / 2.0);
            top += ROW_HEIGHT;
        }
        top += ROW_HEIGHT;
    }
    Some(inline_styles(&svg.finish_alone(TITLE, FONTS)))
}

struct TimeAxis {
    scale: Scale,
    left: f64,
}

impl TimeAxis {
    fn x(&self, seconds: f64) -> f64 {
        self.left + self.scale.position(seconds) * (WIDTH - MARGIN - self.left)
    }

    /// Draws a row with its middle at `y`.
    fn draw(&self, svg: &mut Svg, row: &PauseRow, y: f64) {
        svg.text("words", Anchor::End, (self.left - GAP, y + BASELINE_OFFSET), &row.name);
        for (class, seconds) in [("bar", row.half_survive_seconds), ("main", row.all_survive_seconds)] {
            let size = (self.x(seconds) - self.left, BAR_HEIGHT);
            svg.rect(
                class,
                (self.left, y - BAR_HEIGHT / 2.0),
                size,
                &format!("{}: {seconds:.2} s", row.name),
            );
        }
        let detection = (self.x(row.detection_seconds), y);
        svg.line("interval", (self.x(row.half_survive_seconds), y), detection);
        svg.dot("spot s1", detection, &format!("{}: {:.1} s", row.name, row.detection_seconds), "");
    }
}

/// Draws the legend with its middle at `y`.
fn legend(svg: &mut Svg, y: f64) {
    let mut x = MARGIN;
    for (class, meaning) in [("main", "all paused nodes survive"), ("bar", "at least half of them survive")] {
        svg.rect(class, (x, y - BAR_HEIGHT / 2.0), (2.0 * BAR_HEIGHT, BAR_HEIGHT), "");
        x += 2.0 * BAR_HEIGHT + GAP;
        svg.text("words", Anchor::Start, (x, y + BASELINE_OFFSET), meaning);
        x += text_width(meaning);
    }
    svg.dot("spot s1", (x + GAP, y), "detection", "");
    svg.text("words", Anchor::Start, (x + 2.0 * GAP, y + BASELINE_OFFSET), "all nodes know of a crash");
}
