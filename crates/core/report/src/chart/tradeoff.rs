use rumormill_protocol::units;

use super::{
    Chart,
    frame::{Axis, Frame, bytes, plain, time},
    scale::Scale,
    svg::Anchor,
};
use crate::{
    outcome::deaths,
    tradeoff::{Candidate, Per, Tradeoff},
};

/// Side of a marked point.
const POINT: f64 = 10.0;

/// A chart of the costs of other settings, over the time of detection. The current and the proposed ones have a filled square with their name.
pub(crate) fn tradeoff(page: &Tradeoff) -> Chart {
    let (title, name, label): (_, _, fn(f64) -> String) = match page.per {
        Per::Hour => ("Faster detection costs bytes", "sent per node and second", bytes),
        Per::Failover => ("Faster failovers cost bytes", "sent per node and second", bytes),
        Per::Incident => ("Slower detection avoids false deaths", "false deaths per incident", plain),
    };
    let cost = |candidate: &Candidate| match page.per {
        Per::Hour | Per::Failover => candidate.wire_bytes_per_second,
        Per::Incident => candidate.false_deaths,
    };
    let times: Vec<f64> = page.tried.iter().map(|candidate| candidate.detection_seconds).collect();
    let costs: Vec<f64> = page.tried.iter().map(cost).collect();
    let name_of_time = match page.per {
        Per::Failover => "longest time without a primary",
        Per::Hour | Per::Incident => "time until all nodes know of a dead node",
    };
    let x = Axis { scale: scale(&times), label: time, name: name_of_time };
    let y = Axis { scale: scale(&costs), label, name };
    let mut frame = Frame::new(&x, &y);
    frame.path("line s0", page.tried.iter().map(|candidate| (candidate.detection_seconds, cost(candidate))));
    for candidate in &page.tried {
        let at = frame.to_pixels((candidate.detection_seconds, cost(candidate)));
        let values =
            [units::bytes_per_second(candidate.wire_bytes_per_second), deaths(candidate.false_deaths)];
        let title = format!("{}: {} per node, {} false deaths", candidate.settings, values[0], values[1]);
        let Some(role) = candidate.role else {
            frame.svg.dot("dot s0", at, &title, "");
            continue;
        };
        frame.svg.rect("point", (at.0 - POINT / 2.0, at.1 - POINT / 2.0), (POINT, POINT), &title);
        frame.svg.text("label", Anchor::Start, (at.0 + 10.0, at.1 - 8.0), role.name());
    }
    Chart {
        kind: "tradeoff",
        title: title.to_owned(),
        caption: "Each point is a row of the table.".to_owned(),
        legend: Vec::new(),
        svg: frame.svg,
    }
}

fn scale(values: &[f64]) -> Scale {
    let smallest = values.iter().copied().fold(f64::INFINITY, f64::min);
    // The names of points need room above them.
    Scale::fitting(smallest, values.iter().copied().fold(0.0, f64::max) * 1.3, 5.0)
}
