//! The line below the title.

use itertools::Itertools;
use rumormill_results::{Row, format::write_rate, metric, units};

use super::{
    load,
    phrases::{amount, axis_noun},
    sweeps::alternatives,
};
use crate::answer::{Answer, Figure, Finding, compared_latencies};

/// Fewer superseded or late writes than this fraction aren't worth mentioning.
const NOTICEABLE_FRACTION: f64 = 0.05;

impl Answer<'_> {
    /// A sentence or two that put the title in perspective. May be empty.
    pub(crate) fn remark(&self) -> String {
        self.context().into_iter().chain(self.superseded()).join(" ")
    }

    fn context(&self) -> Option<String> {
        let summary = self.summary;
        match (&self.finding, summary.load_tests(), &summary.rows[..]) {
            (_, [test], _) => load::remark(test),
            (_, [_, ..], _) => load::assumption(summary),
            (_, _, [row]) => {
                let cluster = amount(&Figure::of(row, metric::BANDWIDTH_CLUSTER)?);
                let busiest = amount(&Figure::of(row, metric::BANDWIDTH_NODE_MAX)?);
                let shortfall = shortfall(row).unwrap_or_default();
                Some(format!(
                    "The whole cluster sends {cluster}, and its busiest node averages {busiest}.{shortfall}"
                ))
            }
            (Finding::Ratio(headline), ..) => Some(format!(
                "{} of the state changes per second.",
                units::percent(headline.changed_fraction_per_second)
            )),
            (Finding::Effect { axis, .. }, ..) if !axis.is_numeric() && self.moves_only_bandwidth() => {
                let latencies = compared_latencies(summary);
                let ignores_cpu = axis.is_node_setting()
                    && summary.conditions().iter().all(|cluster| !cluster.is_real_time());
                let caveat = if ignores_cpu { ", but virtual time leaves out its CPU cost" } else { "" };
                (!latencies.is_empty()).then(|| {
                    format!(
                        "The choice of {} has no clear effect on {}{caveat}.",
                        axis_noun(axis),
                        alternatives(&latencies)
                    )
                })
            }
            _ => None,
        }
    }

    /// `None` if a threshold already shows the figure.
    fn superseded(&self) -> Option<String> {
        let rows = self.summary.checked_rows();
        let fraction = rows.iter().map(|row| row.metrics.or_zero(metric::SUPERSEDED)).fold(0.0, f64::max);
        let limit = if rows.len() > 1 { "Up to " } else { "" };
        (fraction > NOTICEABLE_FRACTION && !self.limited_metrics().contains(&metric::SUPERSEDED))
            .then(|| format!("{limit}{} of writes are superseded.", units::percent(fraction)))
    }
}

/// The delivered write rate, if it is noticeably lower than the offered one and the title doesn't say so.
fn shortfall(row: &Row) -> Option<String> {
    let delivered = row.metrics.exact(metric::DELIVERED)?;
    let offered = row.metrics.exact(metric::OFFERED)?;
    (delivered < offered * (1.0 - NOTICEABLE_FRACTION) && !row.is_overloaded())
        .then(|| format!(" It delivers {} of {} writes/s.", write_rate(delivered), write_rate(offered)))
}
