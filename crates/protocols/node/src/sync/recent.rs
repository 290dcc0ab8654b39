use std::collections::VecDeque;

use rumormill_protocol::Time;

use crate::node::Context;

/// The number of parts of the time window, with one mark each. The node can stop passing on a write up to one part too early.
const PARTS: u32 = 32;

/// The writes that a node passes on to everyone: those that it applied recently
/// (rumor mongering; Demers and others, PODC 1987, section 1.4, blind and counting).
#[derive(Debug, Default)]
pub(crate) struct RumorWindow {
    /// Ascending times and the length of the log then. At most one for each part of the window, and one more.
    marks: VecDeque<(Time, u64)>,
}

impl RumorWindow {
    /// The next writes come at `position` of the log. Forgets marks from before `since`.
    pub(crate) fn record_position(&mut self, now: Time, since: Time, position: u64) {
        while self.marks.front().is_some_and(|(at, _)| *at < since) {
            self.marks.pop_front();
        }
        match self.marks.back_mut() {
            // There was no write after the last mark, so move that mark instead of adding one.
            Some((at, marked)) if *marked == position => *at = now,
            Some((at, _)) if now.since(*at) < now.since(since) / PARTS => {}
            _ => self.marks.push_back((now, position)),
        }
    }

    /// The position of the first write that was applied at `since` or later, in a log that ends at `end`.
    pub(crate) fn begin(&self, since: Time, end: u64) -> u64 {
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

    /// Writes at many times, with long gaps now and then.
    #[test]
    fn the_recent_writes_are_those_of_the_window_except_for_one_part_of_it() {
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
            let begin = recent.begin(since, applied.len() as u64) as usize;
            assert!(applied[begin..].iter().all(|at| *at >= since.0));
            let sure = since.0 + WINDOW / u64::from(PARTS);
            assert!(applied[..begin].iter().all(|at| *at < sure), "at {now}");
            assert!(recent.marks.len() <= PARTS as usize + 1);
        }
    }
}
