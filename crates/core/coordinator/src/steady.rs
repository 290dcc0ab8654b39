//! Waits for a freshly booted cluster's traffic to level off.

use std::time::Duration;

use rumormill_protocol::MessageCategory;
use rumormill_scenario::Case;

use crate::{Cluster, TimedEvent, progress::ticker::Ticker, stop::Abort};

/// The shortest window for comparing traffic.
const MIN_WINDOW: Duration = Duration::from_secs(1);

/// After this many windows the run continues, even if traffic is not steady.
const MAX_WINDOWS: usize = 15;

/// Largest relative difference between two consecutive windows of steady traffic.
const MAX_CHANGE: f64 = 0.1;

/// Per-node traffic below this in a window is treated as zero. It is less than one probe packet.
const TINY_BYTES_PER_NODE: usize = 60;

/// Interval at which interruption is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Waits for steady traffic. If it is still changing in the measured phase, the result reports drift.
pub(crate) fn wait_until_steady(
    case: &Case,
    cluster: &mut dyn Cluster,
    ticker: &mut Ticker<'_>,
    record: &mut dyn FnMut(TimedEvent),
) -> Result<(), Abort> {
    let window = MIN_WINDOW.max(2 * case.subject().period);
    let tiny = (cluster.nodes() * TINY_BYTES_PER_NODE) as u64;
    let mut sent = sent_bytes(case, cluster)?;
    let mut last = None;

    for _ in 0..MAX_WINDOWS {
        let elapsed = run_idle(cluster, ticker, window, record)?;
        let total = sent_bytes(case, cluster)?;
        let window_bytes = (total.saturating_sub(sent) as f64 * window.div_duration_f64(elapsed)) as u64;
        sent = total;

        if let Some(before) = last.replace(window_bytes)
            && (relative_change(before, window_bytes) <= MAX_CHANGE || before.max(window_bytes) < tiny)
        {
            break;
        }
    }
    Ok(())
}

/// Runs the cluster without actions until its sample time has advanced by at least `time`, and returns the
/// actual amount. Events are passed to `record`.
pub(crate) fn run_idle(
    cluster: &mut dyn Cluster,
    ticker: &mut Ticker<'_>,
    time: Duration,
    record: &mut dyn FnMut(TimedEvent),
) -> Result<Duration, Abort> {
    let began = cluster.sample_time();
    let end = began + time;
    while cluster.sample_time() < end {
        ticker.check_interruption()?;
        let now = cluster.now();
        // A remote cluster's next sample may fall after `end`.
        let until = if now < end || cluster.remote().is_none() {
            (now + CHECK_INTERVAL).min(end)
        } else {
            now + CHECK_INTERVAL
        };
        ticker.advance_recording(cluster, until, &mut |events| events.into_iter().for_each(&mut *record))?;
        cluster.drain(record);

        let now = cluster.sample_time();
        if ticker.is_due(now) {
            let sample = ticker.take_timed_sample(cluster)?;
            ticker.tick(now, &sample, None);
        }
    }

    Ok(cluster.sample_time() - began)
}

/// The traffic that should level off. Full syncs are too rare for that, so then we count the other messages.
fn sent_bytes(case: &Case, cluster: &mut dyn Cluster) -> Result<u64, Abort> {
    let sent = cluster.sample_progress()?.sent;
    if case.subject().gossip.full_sync_interval.is_some() {
        return Ok(sent.compressed.iter().sum::<u64>() - sent.compressed[MessageCategory::FullState.index()]);
    }
    Ok(sent.wire_bytes(case.network.ip))
}

/// The difference between two windows, as a fraction of the larger.
fn relative_change(before: u64, after: u64) -> f64 {
    let larger = before.max(after);
    if larger == 0 { 0.0 } else { before.abs_diff(after) as f64 / larger as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_change_is_relative_to_the_larger_window() {
        assert_eq!(
            [
                relative_change(90, 100),
                relative_change(100, 90),
                relative_change(0, 5),
                relative_change(0, 0)
            ],
            [0.1, 0.1, 1.0, 0.0]
        );
    }
}
