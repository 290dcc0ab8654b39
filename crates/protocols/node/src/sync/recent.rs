//! Tracks which part of the log is recent enough to gossip.

use std::collections::VecDeque;

use rumormill_protocol::Time;

use crate::context::Context;

/// Number of buckets in the window. A write may stop being forwarded up to one bucket early.
const BUCKETS: u32 = 32;

/// A sliding time window over the log, covering the writes that are still hot rumors (Demers et al., PODC
/// 1987, section 1.4, "blind" with a counter).
#[derive(Debug, Default)]
pub(crate) struct RumorWindow {
    /// `(time, log length)` checkpoints, oldest first. Holds at most `BUCKETS + 1`.
    marks: VecDeque<(Time, u64)>,
}

impl RumorWindow {
    /// Records that the log has length `position` at `now`, and drops marks older than `since`.
    pub(crate) fn record_position(&mut self, now: Time, since: Time, position: u64) {
        while self.marks.front().is_some_and(|(at, _)| *at < since) {
            self.marks.pop_front();
        }
        match self.marks.back_mut() {
            // There was no write after the last mark, so move that mark instead of adding one.
            Some((at, marked)) if *marked == position => *at = now,
            Some((at, _)) if now.since(*at) < now.since(since) / BUCKETS => {}
            _ => self.marks.push_back((now, position)),
        }
    }

    /// The position of the first write that was applied at `since` or later, in a log that ends at `end`.
    pub(crate) fn first_position_since(&self, since: Time, end: u64) -> u64 {
        self.marks.iter().find(|(at, _)| *at >= since).map_or(end, |(_, position)| *position)
    }
}

/// The time this many gossip rounds ago.
pub(super) fn rounds_ago(cx: &Context, rounds: usize) -> Time {
    Time(cx.now.nanos().saturating_sub((cx.config.gossip_interval * rounds as u32).as_nanos() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: u64 = 3_200;

    /// Writes at irregular intervals, with occasional long pauses.
    #[test]
    fn window_is_accurate_to_one_bucket() {
        let mut recent = RumorWindow::default();
        let mut applied = Vec::new();
        let mut now = 10_000;
        for step in 0..5_000u64 {
            now += [1, 7, 40, 0][step as usize % 4] + if step % 600 == 0 { 2 * WINDOW } else { 0 };
            let since = Time(now - WINDOW);
            recent.record_position(Time(now), since, applied.len() as u64);
            if step % 3 > 0 {
                applied.push(now);
            }

            let begin = recent.first_position_since(since, applied.len() as u64) as usize;
            assert!(applied[begin..].iter().all(|at| *at >= since.0));
            let cutoff = since.0 + WINDOW / u64::from(BUCKETS);
            assert!(applied[..begin].iter().all(|at| *at < cutoff), "at {now}");
            assert!(recent.marks.len() <= BUCKETS as usize + 1);
        }
    }
}
