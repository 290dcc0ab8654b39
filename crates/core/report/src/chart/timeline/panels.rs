//! What each panel of the timeline plots, and on which scale.

use rumormill_results::{Metric, SampledRate, SeriesInterval, Unit, metric};

use super::DrawnTrack;
use crate::scale::Scale;

/// A panel switches to a log scale if its peak is this many times some track's median.
const LOG_SCALE_RATIO: f64 = 25.0;
/// A log scale ends this many times below the lowest median, so that near-zero samples don't squash it.
const LOG_SCALE_DEPTH: f64 = 10.0;
const TALL: f64 = 96.0;
const MEDIUM: f64 = 70.0;
const SHORT: f64 = 44.0;

pub(super) struct Panel {
    pub(super) title: &'static str,
    pub(super) unit: Unit,
    pub(super) height: f64,
    pub(super) signals: &'static [Signal],
    /// Whether a metric's thresholds belong in this panel.
    pub(super) shows: fn(Metric) -> bool,
    pub(super) role: Role,
}

/// What sets a panel apart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Plain,
    /// Its gaps are labeled.
    Latency,
    /// Its peak is labeled.
    Bandwidth,
    /// It only appears if something disturbs the cluster.
    Staleness,
}

/// One line per track.
pub(super) struct Signal {
    pub(super) name: &'static str,
    /// The CSS class.
    pub(super) style: &'static str,
    pub(super) read: ReadSignal,
    /// What follows a value in the tooltip.
    pub(super) note: fn(&SeriesInterval) -> Option<String>,
}

type ReadSignal = fn(&SeriesInterval) -> Option<SampledRate>;

pub(super) const PANELS: [Panel; 8] = [
    Panel {
        shows: |metric| matches!(metric, metric::OFFERED | metric::DELIVERED),
        ..panel(
            "Writes/s",
            Unit::Plain,
            TALL,
            &[
                dashed("offered", |at| at.offered_per_second),
                solid("delivered", |at| Some(at.delivered_per_second)),
            ],
        )
    },
    Panel {
        shows: |metric| metric.base() == metric::CONVERGENCE,
        role: Role::Latency,
        ..panel(
            "Convergence",
            Unit::Seconds,
            TALL,
            &[
                dashed("p50", |at| at.convergence_p50_us.map(seconds)),
                solid("p99", |at| at.convergence_p99_us.map(seconds)),
            ],
        )
    },
    Panel {
        role: Role::Staleness,
        ..panel(
            "Outstanding deliveries",
            Unit::Plain,
            MEDIUM,
            &[solid("outstanding", |at| at.outstanding.map(exact))],
        )
    },
    Panel {
        shows: Metric::is_node_bandwidth,
        role: Role::Bandwidth,
        ..panel(
            "Bandwidth",
            Unit::Rate,
            TALL,
            &[
                solid("mean", |at| Some(at.wire_bytes_per_node_per_second)),
                Signal {
                    name: "1 s peak",
                    style: "thin",
                    read: |at| Some(at.peak?.bytes_per_second.into()),
                    note: |at| Some(format!(" (n{})", at.peak?.node)),
                },
            ],
        )
    },
    panel("Live nodes", Unit::Count, SHORT, &[solid("live", |at| Some(exact(at.nodes_up)))]),
    panel("Suspected nodes", Unit::Count, SHORT, &[solid("suspected", |at| at.suspected_nodes.map(exact))]),
    panel(
        "CPU of the busiest host",
        Unit::Fraction,
        SHORT,
        &[solid("CPU", |at| at.cpu_fraction.map(Into::into))],
    ),
    panel(
        "Peak memory of the harness",
        Unit::Bytes,
        SHORT,
        &[solid("memory", |at| at.peak_rss_bytes.map(exact))],
    ),
];

const fn panel(title: &'static str, unit: Unit, height: f64, signals: &'static [Signal]) -> Panel {
    Panel { title, unit, height, signals, shows: |_| false, role: Role::Plain }
}

const fn solid(name: &'static str, read: ReadSignal) -> Signal {
    Signal { name, style: "solid", read, note: |_| None }
}

const fn dashed(name: &'static str, read: ReadSignal) -> Signal {
    Signal { name, style: "dashed", read, note: |_| None }
}

fn seconds(us: u64) -> SampledRate {
    (us as f64 / 1e6).into()
}

fn exact(count: u64) -> SampledRate {
    (count as f64).into()
}

impl Panel {
    pub(super) fn values(&self, track: &DrawnTrack<'_>) -> impl Iterator<Item = SampledRate> + Clone {
        self.signals.iter().flat_map(|signal| track.intervals.iter().filter_map(signal.read))
    }

    /// The signals that these tracks have. Older results lack some.
    pub(super) fn signals_in(&self, tracks: &[DrawnTrack<'_>]) -> impl Iterator<Item = &'static Signal> {
        let intervals = tracks.iter().flat_map(|track| &track.intervals);
        self.signals.iter().filter(move |signal| intervals.clone().any(|at| (signal.read)(at).is_some()))
    }

    /// Fits a scale to the tracks and thresholds. Returns `None` if the panel has nothing to show.
    pub(super) fn scale(
        &self,
        tracks: &[DrawnTrack<'_>],
        thresholds: impl Iterator<Item = f64>,
    ) -> Option<Scale> {
        let mut extremes = Vec::new();
        let mut medians = Vec::new();
        for track in tracks {
            let values = self.values(track);
            extremes.extend(values.clone().flat_map(|value| [value.min, value.max]));

            let mut means: Vec<_> = values.map(|value| value.mean).filter(|&mean| mean > 0.0).collect();
            means.sort_by(f64::total_cmp);
            medians.extend(means.get(means.len() / 2).copied());
        }

        // That nobody was suspected is worth showing, unlike the write rate of an idle cluster.
        if extremes.is_empty() || medians.is_empty() && self.unit != Unit::Count {
            return None;
        }
        for threshold in thresholds.filter(|&value| value > 0.0) {
            extremes.push(threshold);
            medians.push(threshold);
        }

        let highest = extremes.iter().copied().fold(0.0, f64::max);
        if self.unit == Unit::Count {
            // One crash among thousands of nodes would be invisible on an axis from zero.
            let top = highest.max(1.0);
            return Some(Scale::Linear(extremes.into_iter().fold(top - 1.0, f64::min), top));
        }

        let median = medians.into_iter().fold(highest, f64::min);
        if self.height < TALL || highest < LOG_SCALE_RATIO * median {
            return Some(Scale::up_to(highest));
        }
        let lowest = extremes.into_iter().filter(|&value| value > 0.0).fold(highest, f64::min);
        Some(Scale::Log(0.6 * lowest.max(median / LOG_SCALE_DEPTH), 1.3 * highest))
    }

    pub(super) fn ticks(&self, scale: Scale) -> Vec<f64> {
        if self.unit == Unit::Count {
            return vec![scale.value(0.0), scale.value(1.0)];
        }
        scale.ticks(if self.height < TALL { 3 } else { 5 })
    }
}
