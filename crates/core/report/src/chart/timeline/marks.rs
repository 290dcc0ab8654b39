//! The phases, stages and faults on the timeline.

use rumormill_results::{
    FaultReport, Phase,
    units::{pluralize, time},
};
use rumormill_scenario::FaultKind;

use super::{DrawnTrack, LEFT, TimeAxis, start_seconds};
use crate::{
    chart::{
        color, group_by,
        svg::{Anchor, Svg, text_width, truncate},
    },
    format::moment,
};

/// The height of a phase strip or a row of labels.
const LANE_HEIGHT: f64 = 15.0;
/// Labels that don't fit in this many rows are omitted.
const MAX_LABEL_LANES: usize = 4;
/// More faults of one kind share a single label.
const MAX_LABELED_FAULTS: usize = 4;

/// The events of all tracks, from left to right.
pub(super) struct Marks {
    marks: Vec<Mark>,
    axis: TimeAxis,
}

/// A moment or a period, in whole pixels.
struct Mark {
    /// The CSS class: `fault`, `recovery` or `stage`.
    class: &'static str,
    left: f64,
    right: f64,
    label: String,
}

impl Marks {
    pub(super) fn new(tracks: &[DrawnTrack<'_>], axis: TimeAxis) -> Self {
        let mut all = Self { marks: Vec::new(), axis };
        for DrawnTrack { track, .. } in tracks {
            let owner = if tracks.len() > 1 { format!("{}: ", track.variant) } else { String::new() };
            for (_, faults) in group_by(&track.faults, |fault| fault.kind) {
                all.add_faults(&faults, &owner);
            }
            for (number, &at) in (1..).zip(&track.stage_starts_seconds) {
                all.add("stage", [at; 2], format!("stage {number}"));
            }

            for (before, after) in track.intervals.iter().zip(&track.intervals[1..]) {
                if after.phase == Phase::Crashes.name() && after.nodes_up < before.nodes_up {
                    let label = format!("crash of {}", nodes(before.nodes_up - after.nodes_up));
                    all.add("fault", [start_seconds(after); 2], label);
                }
            }
        }

        // Variants share their faults, and a rolling restart can have thousands.
        all.marks.sort_by(|one, other| one.left.total_cmp(&other.left).then(one.label.cmp(&other.label)));
        all.marks.dedup_by(|next, kept| next.left == kept.left && next.label == kept.label);
        all
    }

    /// Adds faults of one kind. `owner` prefixes the labels that only apply to this track.
    fn add_faults(&mut self, faults: &[&FaultReport], owner: &str) {
        let is_grouped = faults.len() > MAX_LABELED_FAULTS;
        for (index, fault) in faults.iter().enumerate() {
            let (period, mut label) = describe(fault);
            if is_grouped {
                label = if index == 0 {
                    format!("{label}, and {} more", faults.len() - 1)
                } else {
                    String::new()
                };
            }
            self.add("fault", period, label);

            if let Some(normal_us) = fault.back_to_normal_us().filter(|_| fault.has_ended())
                && (!is_grouped || index + 1 == faults.len())
            {
                let at = period[1] + normal_us as f64 / 1e6;
                // A run can end on recovery, up to a second after its last sample.
                let period = [at.min(self.axis.to_seconds); 2];
                self.add("recovery", period, format!("{owner}recovered at {}", moment(at)));
            }
        }
    }

    fn add(&mut self, class: &'static str, period_seconds: [f64; 2], label: String) {
        if period_seconds[0] <= self.axis.to_seconds {
            let [left, right] = period_seconds.map(|seconds| self.axis.x(seconds).round());
            self.marks.push(Mark { class, left, right, label });
        }
    }

    /// Draws each track's phases, which can end at different times, above the labels of the marks.
    pub(super) fn header(&self, tracks: &[DrawnTrack<'_>]) -> Svg {
        let width = self.axis.right;
        let mut lanes: Vec<(f64, Svg)> = Vec::new();
        let mut previous = "";
        for mark in self.marks.iter().filter(|mark| !mark.label.is_empty()) {
            let text = truncate(&mark.label, width);
            let left = mark.left.min(width - text_width(&text));
            let lane = lanes.iter().position(|(free_from, _)| left >= *free_from).unwrap_or(lanes.len());
            if lane == MAX_LABEL_LANES || std::mem::replace(&mut previous, &mark.label) == mark.label {
                continue;
            }

            if lane == lanes.len() {
                lanes.push((0.0, Svg::new(width, LANE_HEIGHT)));
            }
            let (free_from, svg) = &mut lanes[lane];
            svg.text(&format!("{}-label", mark.class), Anchor::Start, (left, LANE_HEIGHT - 1.0), &text);
            *free_from = left + text_width(&text);
        }

        let strips = tracks.iter().map(|track| self.phases(track));
        Svg::stack(&strips.chain(lanes.into_iter().map(|(_, svg)| svg)).collect::<Vec<_>>())
    }

    fn phases(&self, drawn: &DrawnTrack<'_>) -> Svg {
        let mut svg = Svg::new(self.axis.right, LANE_HEIGHT);
        let mut left = drawn.intervals.first().map_or(LEFT, |first| self.axis.x(start_seconds(first)));

        for phase in drawn.intervals.chunk_by(|one, next| one.phase == next.phase) {
            // Samples only locate the end of a phase to within a second.
            let last = &phase[phase.len() - 1];
            let (name, end_seconds) = match (last.phase.as_str(), drawn.track.measured_seconds) {
                (name @ "warm-up", Some(_)) => (name, 0.0),
                (name @ "measure", Some(seconds)) => (name, seconds),
                ("crashes", _) => ("crash round", last.time_seconds),
                (name, _) => (name, last.time_seconds),
            };

            let right = self.axis.x(end_seconds);
            let size = (right - left - 2.0, LANE_HEIGHT - 1.0);
            svg.rect(&format!("phase {}", color(drawn.color)), (left, 0.0), size, name);
            if size.0 > text_width(name) + 2.0 {
                svg.text("tick", Anchor::Middle, (left + size.0 / 2.0, LANE_HEIGHT - 4.0), name);
            }
            left = right;
        }
        svg
    }

    /// Draws the marks across a panel. Overlapping periods are shaded once.
    pub(super) fn draw(&self, svg: &mut Svg, top: f64, bottom: f64) {
        const MIN_LINE_SPACING: f64 = 4.0;
        let mut shaded_to = 0.0;
        let mut free_from = 0.0;
        for mark in &self.marks {
            let left = mark.left.max(shaded_to);
            if mark.right > left {
                svg.rect("fault-time", (left, top), (mark.right - left, bottom - top), "");
                shaded_to = mark.right;
            }
            if mark.left >= free_from {
                svg.line(mark.class, (mark.left, top), (mark.left, bottom));
                free_from = mark.left + MIN_LINE_SPACING;
            }
        }
    }
}

/// A fault's period in seconds, and its label.
fn describe(fault: &FaultReport) -> ([f64; 2], String) {
    let subject = match fault.kind {
        FaultKind::Loss => "packet loss on".to_owned(),
        FaultKind::Slow => "slowdown of".to_owned(),
        FaultKind::JoinStorm => "join of".to_owned(),
        kind => format!("{kind} of"),
    };
    let name = format!("{subject} {}", nodes(fault.nodes));
    let from = fault.at_us as f64 / 1e6;
    let duration = fault.duration_us.map(|us| us as f64 / 1e6);

    match fault.until_us.map(|us| us as f64 / 1e6) {
        Some(to) => {
            // A recurring fault lasts much longer than each of its occurrences.
            let each = duration.filter(|seconds| to - from > 1.5 * seconds + 1.0);
            let each = each.map(|seconds| format!(" ({} at a time)", time(seconds))).unwrap_or_default();
            ([from, to], format!("{name}, {} to {}{each}", moment(from), moment(to)))
        }
        None if matches!(
            fault.kind,
            FaultKind::Crash | FaultKind::Leave | FaultKind::JoinStorm | FaultKind::Rekey
        ) =>
        {
            ([from; 2], format!("{name} at {}", moment(from)))
        }
        None => ([from, f64::INFINITY], format!("{name} from {}", moment(from))),
    }
}

fn nodes(count: u64) -> String {
    pluralize(count, "node", "nodes")
}
