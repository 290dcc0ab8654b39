//! The line below the title.

use itertools::Itertools;
use rumormill_results::{
    Row, metric,
    units::{self, write_rate},
};

use super::{
    load,
    phrases::{amount, axis_noun},
};
use crate::answer::{Answer, Figure, View};

/// Fewer superseded or late writes than this fraction aren't worth mentioning.
const NOTICEABLE_FRACTION: f64 = 0.05;

impl Answer<'_> {
    /// A sentence or two that put the title in perspective. May be empty.
    pub(crate) fn remark(&self) -> String {
        self.context().into_iter().chain(self.superseded()).join(" ")
    }

    fn context(&self) -> Option<String> {
        let summary = self.summary;
        match (summary.load_tests(), &summary.rows[..], self.view()) {
            ([test], ..) => load::remark(test),
            ([_, ..], ..) => None,
            (_, [row], _) => {
                let cluster = amount(&Figure::of(row, metric::BANDWIDTH_CLUSTER)?);
                Some(format!("The whole cluster sends {cluster}.{}", shortfall(row).unwrap_or_default()))
            }
            (.., View::Choices(axis)) if axis.is_node_setting() => {
                let is_virtual = summary.conditions().iter().all(|cluster| !cluster.is_real_time());
                is_virtual.then(|| format!("Virtual time leaves out the CPU cost of {}.", axis_noun(&axis)))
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
