//! Records how far a rumor has spread over time.

/// The percentages of informed nodes at which a [`Trajectory`] records the time.
pub const MILESTONES_PERCENT: [u32; 4] = [50, 90, 99, 100];

/// Maximum length of `by_round` in a [`Trajectory`]. The other fields also cover later rounds.
const ROUNDS_MAX: usize = 1_000;

/// The result of one repetition. Times are in rounds since the source learned the rumor. With synchronous
/// rounds, nodes that learn it in the first round do so at time 1.
#[derive(Clone, Debug, PartialEq)]
pub struct Trajectory {
    /// The times at which [`MILESTONES_PERCENT`] of all nodes knew the rumor, including the source. `None` if
    /// that was not reached.
    pub reached: [Option<f64>; MILESTONES_PERCENT.len()],
    /// Number of nodes that knew the rumor at the end, including the source.
    pub informed_nodes: u32,
    /// Number of nodes that knew the rumor after 0, 1, 2, … rounds, until the last arrival. Covers at most
    /// 1,000 rounds.
    pub by_round: Vec<u32>,
    /// Copies of the rumor sent until the last arrival. With synchronous rounds, this includes the whole last
    /// round.
    pub copies_until_last: u64,
    /// Copies of the rumor sent until the end.
    pub copies: u64,
    /// Mean time at which nodes learned the rumor. 0 if no node did.
    pub mean_arrival: f64,
    /// Time at which the last node learned the rumor. 0 if no node did.
    pub last_arrival: f64,
}

/// Records arrivals during an epidemic.
pub(crate) struct Arrivals {
    /// Number of nodes for each milestone.
    wanted: [u32; MILESTONES_PERCENT.len()],
    reached: [Option<f64>; MILESTONES_PERCENT.len()],
    informed_nodes: u32,
    by_round: Vec<u32>,
    copies_until_last: u64,
    sum: f64,
    last: f64,
}

impl Arrivals {
    pub(crate) fn new(nodes: u32) -> Self {
        Self {
            wanted: MILESTONES_PERCENT.map(|percent| fraction(nodes, percent)),
            reached: [None; MILESTONES_PERCENT.len()],
            informed_nodes: 0,
            by_round: Vec::new(),
            copies_until_last: 0,
            sum: 0.0,
            last: 0.0,
        }
    }

    /// Records that `count` more nodes know the rumor at this time. `copies` is the number of copies sent so
    /// far.
    pub(crate) fn record_arrivals(&mut self, now: f64, count: u32, copies: u64) {
        let round = now.ceil() as usize;
        while self.by_round.len() < ROUNDS_MAX.min(round + 1) {
            self.by_round.push(self.informed_nodes);
        }

        self.informed_nodes += count;
        if let Some(known) = self.by_round.get_mut(round) {
            *known = self.informed_nodes;
        }

        self.copies_until_last = copies;
        self.sum += now * f64::from(count);
        self.last = now;

        for (reached, &wanted) in self.reached.iter_mut().zip(&self.wanted) {
            if self.informed_nodes >= wanted {
                reached.get_or_insert(now);
            }
        }
    }

    pub(crate) fn into_trajectory(self, copies: u64) -> Trajectory {
        Trajectory {
            reached: self.reached,
            informed_nodes: self.informed_nodes,
            by_round: self.by_round,
            copies_until_last: self.copies_until_last,
            copies,
            // The source knew the rumor from the start, so the mean leaves it out.
            mean_arrival: self.sum / f64::from((self.informed_nodes - 1).max(1)),
            last_arrival: self.last,
        }
    }
}

/// Returns `percent` percent of `nodes`, rounded up.
pub(crate) fn fraction(nodes: u32, percent: u32) -> u32 {
    (u64::from(nodes) * u64::from(percent)).div_ceil(100) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milestones_are_rounded_up_to_whole_nodes() {
        let mut arrivals = Arrivals::new(7);
        arrivals.record_arrivals(0.0, 1, 0);
        arrivals.record_arrivals(1.0, 2, 3);
        arrivals.record_arrivals(2.0, 1, 6);
        arrivals.record_arrivals(3.5, 2, 10);

        let trajectory = arrivals.into_trajectory(17);
        // Of 7 nodes, 50% rounds up to 4 and 90% to 7.
        assert_eq!(trajectory.reached, [Some(2.0), None, None, None]);
        assert_eq!((trajectory.informed_nodes, trajectory.copies_until_last, trajectory.copies), (6, 10, 17));
        assert_eq!((trajectory.mean_arrival, trajectory.last_arrival), (11.0 / 5.0, 3.5));
        assert_eq!(trajectory.by_round, [1, 3, 4, 4, 6]);
    }
}
