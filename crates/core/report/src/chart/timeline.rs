//! The timeline: stacked panels that share one time axis, with a line per run.

mod marks;
mod panels;

use itertools::Itertools;
use rumormill_results::{
    FaultReport, Metrics, Peak, Phase, Report, RowCharts, Run, SampledRate, SeriesInterval, Summary,
    Threshold, Unit, downsample,
    units::{NO_VALUE, short_number},
};
use serde_json::json;

use self::{
    marks::Marks,
    panels::{PANELS, Panel, Role, Signal},
};
use super::{
    Chart, LegendEntry, MAX_VARIANTS, Size, color, colors,
    svg::{Anchor, BOLD, Svg, text_width, truncate},
};
use crate::{format::moment, scale::Scale};

/// Space for the y-axis labels.
const LEFT: f64 = 66.0;
const TITLE_HEIGHT: f64 = 26.0;
/// Space above the bandwidth panel, for the name of the node that peaked.
const PEAK_LABEL_HEIGHT: f64 = 12.0;
const AXIS_HEIGHT: f64 = 20.0;
/// Approximate spacing between time labels.
const TICK_SPACING: f64 = 70.0;
/// A long run is downsampled until its points are about this far apart.
const POINT_SPACING: f64 = 3.0;
/// A line continues across this many intervals without a value, which are common at low write rates.
const MAX_BRIDGED_INTERVALS: usize = 2;
/// Writes have stalled if none converges for this many times their usual latency.
const STALL_FACTOR: f64 = 1.5;
/// The number of line widths in the stylesheet.
const DEPTHS: usize = 4;

/// One run's history. All times are relative to the start of its measured phase.
#[derive(Clone, Debug, Default)]
pub struct Track {
    /// The variant, which determines the color.
    pub variant: String,
    /// The name in the legend.
    pub label: String,
    /// The time series.
    pub intervals: Vec<SeriesInterval>,
    /// The faults. Those that begin after the series ends aren't drawn.
    pub faults: Vec<FaultReport>,
    /// When each stage begins.
    pub stage_starts_seconds: Vec<f64>,
    /// The exact duration of the measured phase, once it is known.
    pub measured_seconds: Option<f64>,
    /// Whether the nodes joined through a seed. Otherwise their boot says nothing about the protocol.
    pub has_joined: bool,
    /// The highest second of the measured phase, whose time a long series no longer has.
    pub peak: Option<Peak>,
    /// The metrics of a watched run that has finished.
    pub measured: Option<Metrics>,
}

impl Track {
    fn new(run: &Run) -> Self {
        Self {
            variant: run.labels.variant.clone(),
            label: run.labels.variant.clone(),
            intervals: run.recording.series.clone(),
            faults: run.details.faults.clone(),
            stage_starts_seconds: run.details.stages.iter().map(|stage| stage.start_seconds).collect(),
            measured_seconds: Some(run.conditions.measured_seconds),
            has_joined: run.details.has_joined,
            peak: run.details.evidence.peak,
            measured: None,
        }
    }

    /// The intervals worth showing, which start with the warm-up once there is one.
    fn shown_intervals(&self) -> &[SeriesInterval] {
        let startup = [Phase::Boot, Phase::Settle].map(Phase::name);
        let first = self.intervals.iter().position(|interval| !startup.contains(&interval.phase.as_str()));
        &self.intervals[first.filter(|_| !self.has_joined).unwrap_or(0)..]
    }
}

/// The runs to overlay, and the thresholds to mark.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// Only the first 16 are drawn.
    pub tracks: Vec<Track>,
    /// Those on a metric without a panel are ignored.
    pub thresholds: Vec<Threshold>,
    /// Which run is shown, if there are several.
    pub subtitle: String,
    /// Whether the scenario has faults, churn, stages or a trace.
    pub is_eventful: bool,
}

/// A track at the chart's resolution.
struct DrawnTrack<'a> {
    track: &'a Track,
    color: usize,
    /// From 0 for the topmost track to less than [`DEPTHS`].
    depth: usize,
    intervals: Vec<SeriesInterval>,
}

/// Maps seconds to horizontal positions.
#[derive(Clone, Copy)]
struct TimeAxis {
    from_seconds: f64,
    to_seconds: f64,
    right: f64,
}

impl Timeline {
    /// The first seed of each row, or the chosen run of the only row.
    pub(crate) fn new(report: &Report) -> Self {
        let summary = &report.summary;
        if summary.rows.len() == 1
            && let Some(RowCharts { run: Some(run), choice, .. }) = report.row_charts.get(&0)
        {
            return Self::of_runs(summary, [run], choice.clone());
        }

        let has_other_seeds = summary.rows.iter().any(|row| row.samples.runs > 1);
        Self::of_runs(summary, &report.first_runs, if has_other_seeds { "first seed" } else { "" }.to_owned())
    }

    fn of_runs<'a>(summary: &Summary, runs: impl IntoIterator<Item = &'a Run>, subtitle: String) -> Self {
        Self {
            tracks: runs.into_iter().map(Track::new).collect(),
            thresholds: summary.parsed_thresholds(),
            subtitle,
            is_eventful: summary.changes_over_time(),
        }
    }

    /// Draws the panels that have data, growing taller than `size` if needed.
    pub(crate) fn draw(&self, size: Size) -> Option<Chart> {
        let axis = TimeAxis::spanning(&self.tracks, size.width)?;
        let resolution_seconds = (axis.to_seconds - axis.from_seconds) * POINT_SPACING / (axis.right - LEFT);

        let mut tracks = Vec::new();
        let numbers = colors(self.tracks.iter().take(MAX_VARIANTS).map(|track| track.variant.as_str()));
        for (track, number) in
            self.tracks.iter().zip(numbers).filter(|(track, _)| !track.intervals.is_empty())
        {
            let intervals = downsample(track.shown_intervals(), resolution_seconds);
            let depth = (self.tracks.len() - 1 - tracks.len()) * DEPTHS / self.tracks.len().max(DEPTHS);
            tracks.push(DrawnTrack { track, color: number, depth, intervals });
        }

        let marks = Marks::new(&tracks, axis);
        let mut parts = vec![marks.header(&tracks)];
        let mut signals = Vec::new();
        let mut lasts = tracks.iter().filter_map(|drawn| drawn.track.intervals.last());
        let is_eventful = self.is_eventful || lasts.any(|last| last.outstanding > Some(0));
        for panel in PANELS.iter().filter(|panel| is_eventful || panel.role != Role::Staleness) {
            if let Some(svg) = self.draw_panel(panel, &tracks, &marks, axis) {
                parts.push(svg);
                signals.extend(panel.signals_in(&tracks).map(|signal| (signal, panel.unit)));
            }
        }

        let legend = tracks.iter().map(|drawn| LegendEntry {
            color: drawn.color,
            style: "solid",
            name: drawn.track.label.clone(),
        });
        let mut svg = Svg::stack(&parts);
        svg.metadata(&readings(&tracks, &signals, axis));
        Some(Chart {
            kind: "timeline",
            title: "Timeline".to_owned(),
            subtitle: self.subtitle.clone(),
            captions: captions(&tracks, is_eventful),
            legend: if self.tracks.len() > 1 { legend.collect() } else { Vec::new() },
            svg,
        })
    }

    fn draw_panel(
        &self,
        panel: &Panel,
        tracks: &[DrawnTrack<'_>],
        marks: &Marks,
        axis: TimeAxis,
    ) -> Option<Svg> {
        let thresholds = self.thresholds.iter().filter(|threshold| (panel.shows)(threshold.metric()));
        let mut thresholds: Vec<_> =
            thresholds.filter_map(|threshold| Some((threshold.value()?, threshold.to_string()))).collect();
        thresholds.sort_by(|left, right| left.0.total_cmp(&right.0));

        let scale = panel.scale(tracks, thresholds.iter().map(|(value, _)| *value))?;
        let top = if panel.role == Role::Bandwidth { TITLE_HEIGHT + PEAK_LABEL_HEIGHT } else { TITLE_HEIGHT };
        let bottom = top + panel.height;
        let y = |value: f64| bottom - scale.position(value) * panel.height;

        let mut svg = Svg::new(axis.right, bottom + AXIS_HEIGHT);
        draw_title(&mut svg, panel, tracks, scale);
        svg.axis(axis.ticks(), (top, bottom));
        for tick in panel.ticks(scale) {
            svg.line("grid", (LEFT, y(tick)), (axis.right, y(tick)));
            svg.text("tick", Anchor::End, (LEFT - 6.0, y(tick) + 4.0), &panel.unit.show_short(tick));
        }
        svg.line("grid", (LEFT, bottom), (axis.right, bottom));
        marks.draw(&mut svg, top, bottom);

        for track in tracks {
            for signal in panel.signals {
                draw_signal(&mut svg, track, signal, axis, &y);
            }
        }
        match panel.role {
            Role::Latency => label_stalls(&mut svg, tracks, axis),
            Role::Bandwidth => label_peak(&mut svg, tracks, axis, &y),
            Role::Staleness | Role::Plain => {}
        }

        let mut free_above = f64::INFINITY;
        for (value, text) in thresholds {
            svg.line("fault", (LEFT, y(value)), (axis.right, y(value)));
            let baseline = (y(value) - 4.0).max(top + 24.0);
            if baseline < free_above {
                svg.text("fault-label", Anchor::End, (axis.right - 4.0, baseline), &text);
                free_above = baseline - 12.0;
            }
        }
        Some(svg)
    }
}

impl TimeAxis {
    fn spanning(tracks: &[Track], right: f64) -> Option<Self> {
        let intervals = tracks.iter().flat_map(Track::shown_intervals);
        let from_seconds = intervals.clone().map(start_seconds).reduce(f64::min)?;
        let to_seconds = intervals.map(|interval| interval.time_seconds).fold(from_seconds + 1.0, f64::max);
        Some(Self { from_seconds, to_seconds, right })
    }

    fn x(self, seconds: f64) -> f64 {
        LEFT + Scale::Linear(self.from_seconds, self.to_seconds).position(seconds) * (self.right - LEFT)
    }

    fn ticks(self) -> impl Iterator<Item = (f64, String)> {
        let (unit_seconds, unit) = match self.to_seconds - self.from_seconds {
            ..600.0 => (1.0, "s"),
            ..14_400.0 => (60.0, "min"),
            _ => (3_600.0, "h"),
        };
        let scale = Scale::Linear(self.from_seconds / unit_seconds, self.to_seconds / unit_seconds);
        let ticks = scale.ticks((self.right / TICK_SPACING) as usize + 1).into_iter();
        ticks.map(move |tick| (self.x(tick * unit_seconds), format!("{} {unit}", short_number(tick))))
    }
}

fn start_seconds(interval: &SeriesInterval) -> f64 {
    interval.time_seconds - interval.seconds
}

/// Draws the title, followed by a key to the line styles and the scale.
fn draw_title(svg: &mut Svg, panel: &Panel, tracks: &[DrawnTrack<'_>], scale: Scale) {
    const BASELINE: f64 = 16.0;
    svg.text("label", Anchor::Start, (0.0, BASELINE), panel.title);

    let mut x = text_width(panel.title) * BOLD + 8.0;
    if panel.signals.len() > 1 {
        for signal in panel.signals_in(tracks) {
            svg.line(&format!("{} key", signal.style), (x, BASELINE - 4.0), (x + 16.0, BASELINE - 4.0));
            svg.text("tick", Anchor::Start, (x + 20.0, BASELINE), signal.name);
            x += text_width(signal.name) + 26.0;
        }
    }
    svg.text("tick", Anchor::Start, (x, BASELINE), scale.note().trim());
}

/// Draws a line through the means, over a band from the minima to the maxima if samples were merged.
fn draw_signal(
    svg: &mut Svg,
    track: &DrawnTrack<'_>,
    signal: &Signal,
    axis: TimeAxis,
    y: &dyn Fn(f64) -> f64,
) {
    let points = track.intervals.iter().enumerate();
    let points: Vec<_> = points
        .filter_map(|(index, interval)| {
            Some((index, axis.x(interval.time_seconds), (signal.read)(interval)?))
        })
        .collect();

    for segment in points.chunk_by(|left, right| right.0 - left.0 <= MAX_BRIDGED_INTERVALS + 1) {
        let line = |pick: fn(&SampledRate) -> f64| -> Vec<_> {
            segment.iter().map(|(_, x, value)| (*x, y(pick(value)))).collect()
        };
        let [low, mean, high] = [line(|value| value.min), line(|value| value.mean), line(|value| value.max)];

        if low != high {
            svg.area(&format!("band {}", color(track.color)), &high, &low);
        }
        match mean[..] {
            [only] => svg.circle(&format!("fill {}", color(track.color)), only, 3.5, ""),
            _ => svg.path(&format!("{} {} depth{}", signal.style, color(track.color), track.depth), &mean),
        }
    }
}

/// Labels the wide gaps in all latency lines during which writes were offered, so that an outage doesn't look
/// like missing data. Every write takes a while, so the first of a warm-up leave a gap in a healthy cluster too.
fn label_stalls(svg: &mut Svg, tracks: &[DrawnTrack<'_>], axis: TimeAxis) {
    const TEXT: &str = "no write converged";
    let mut intervals: Vec<_> = tracks.iter().flat_map(|track| &track.intervals).collect();
    intervals.sort_by(|left, right| left.time_seconds.total_cmp(&right.time_seconds));

    let latencies_us =
        intervals.iter().filter_map(|interval| interval.convergence_p99_us).sorted().collect_vec();
    let usual_seconds = latencies_us.get(latencies_us.len() / 2).map_or(0.0, |&us| us as f64 / 1e6);

    for gap in intervals.split(|interval| interval.convergence_p99_us.is_some()) {
        let first_write =
            gap.iter().find(|interval| interval.offered_per_second.is_some_and(|rate| rate.max > 0.0));
        let Some((first, last)) = first_write.zip(gap.last()) else { continue };
        let is_stall =
            last.time_seconds > 0.0 && last.time_seconds - first.time_seconds > STALL_FACTOR * usual_seconds;
        let [from, to] = [start_seconds(first), last.time_seconds].map(|seconds| axis.x(seconds));
        if is_stall && to - from > text_width(TEXT) {
            svg.text("tick", Anchor::Middle, (f64::midpoint(from, to), TITLE_HEIGHT + 11.0), TEXT);
        }
    }
}

/// Names the node that peaked, in the measured phase if there is one.
fn label_peak(svg: &mut Svg, tracks: &[DrawnTrack<'_>], axis: TimeAxis, y: &dyn Fn(f64) -> f64) {
    let peaks = tracks.iter().filter_map(|drawn| {
        let so_far = || Peak::highest(drawn.intervals.iter().filter_map(|interval| interval.peak));
        Some((drawn, drawn.track.peak.or_else(so_far)?))
    });
    let highest =
        peaks.max_by(|(_, left), (_, right)| left.bytes_per_second.total_cmp(&right.bytes_per_second));
    let Some((drawn, peak)) = highest.filter(|(_, peak)| peak.bytes_per_second > 0.0) else { return };

    let owner = if tracks.len() > 1 { format!("{}: ", drawn.track.variant) } else { String::new() };
    let rate = Unit::Rate.show(peak.bytes_per_second);
    let text = format!("{owner}n{} peaks at {rate} at {}", peak.node, moment(peak.at_seconds));
    let x = axis.x(peak.at_seconds);
    svg.circle(&format!("spot {}", color(drawn.color)), (x, y(peak.bytes_per_second)), 2.0, "");
    let position = (x, TITLE_HEIGHT + PEAK_LABEL_HEIGHT - 6.0);
    svg.text(
        &format!("peak-label {}", color(drawn.color)),
        Anchor::Middle,
        position,
        &truncate(&text, axis.right),
    );
}

/// The JSON behind the tooltip. Each of a track's rows is `[left x, right x, time, cells...]`, and
/// the first one that covers the pointer is shown.
fn readings(tracks: &[DrawnTrack<'_>], signals: &[(&Signal, Unit)], axis: TimeAxis) -> String {
    let row = |interval: &SeriesInterval| {
        let edges =
            [-1.0, 0.5].map(|side| json!(axis.x(interval.time_seconds + side * interval.seconds) as u32));
        let cells = signals.iter().map(|(signal, unit)| match (signal.read)(interval) {
            Some(SampledRate { mean, min, max }) if min < max => {
                format!("{} (max {})", unit.show(mean), unit.show(max))
            }
            Some(value) => unit.show(value.mean) + &(signal.note)(interval).unwrap_or_default(),
            None => NO_VALUE.to_owned(),
        });
        let texts = [moment(interval.time_seconds), interval.phase.clone()].into_iter().chain(cells);
        edges.into_iter().chain(texts.map(Into::into)).collect::<Vec<_>>()
    };

    let name = |(signal, unit): &(&Signal, Unit)| match (signal.name, unit) {
        ("mean", Unit::Rate) => "mean bandwidth",
        (name, _) => name,
    };
    let names: Vec<_> = ["phase"].into_iter().chain(signals.iter().map(name)).collect();
    let tracks = tracks.iter().map(|drawn| {
        let rows: Vec<_> = drawn.intervals.iter().map(row).collect();
        json!({ "label": drawn.track.label, "color": color(drawn.color), "rows": rows })
    });
    json!({ "names": names, "tracks": tracks.collect::<Vec<_>>() }).to_string()
}

fn captions(tracks: &[DrawnTrack<'_>], is_eventful: bool) -> Vec<String> {
    let mut captions = vec![
        "Time 0 is the start of the measured phase. A write's latency is plotted when it reaches its last \
         node, and one that has reached half of the nodes counts as half delivered. Suspected nodes include \
         those wrongly declared dead."
            .to_owned(),
    ];

    if is_eventful && tracks.iter().flat_map(|track| &track.intervals).any(|at| at.outstanding > Some(0)) {
        captions.push("A measured write is outstanding once for each node that still lacks it.".to_owned());
    }

    let mut rates = tracks
        .iter()
        .flat_map(|track| &track.intervals)
        .map(|interval| interval.wire_bytes_per_node_per_second);
    if rates.any(|rate| rate.min < rate.max) {
        captions.push(
            "Each point merges several samples. Rates show the mean inside a band from minimum to maximum, \
             and the other panels show the worst sample."
                .to_owned(),
        );
    }
    captions
}
