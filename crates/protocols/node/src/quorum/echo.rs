use std::time::Duration;

use rumormill_protocol::{NodeId, Time};

use crate::util::PeerMap;

/// A sum of answers. It must not depend on their order.
pub(crate) trait Tally: Clone + Default + PartialEq {
    /// Adds the answer of other nodes.
    fn add(&mut self, other: &Self);
}

/// This node's part in a wave and its echo (Chang's echo algorithm, IEEE TSE 8(4), 1982; Segall's propagation of information with
/// feedback, IEEE IT 29(1), 1983).
///
/// A node passes the wave on to all peers except the first sender, its parent. When they have answered,
/// it answers its parent with the sum. So the wave finds a tree, along which the answers of the whole
/// cluster are added, and each node counts once. If a peer does not answer in time, the node reports without it,
/// and again when it knows more. A later report replaces the earlier one, so nothing counts twice.
#[derive(Debug)]
pub(crate) struct Echo<T> {
    /// The first sender of the wave. `None` at the node that started the wave.
    parent: Option<NodeId>,
    own: T,
    /// The receivers of the wave, and their answers.
    answers: PeerMap<Answer<T>>,
    /// The last report.
    reported: Option<T>,
    report_at: Option<Time>,
}

#[derive(Debug)]
enum Answer<T> {
    /// The node waits for it.
    Awaited,
    /// The node does not wait for it.
    Missing,
    Given(T),
}

impl<T: Tally> Echo<T> {
    /// A wave came from `parent` and goes to `peers`. The flag says whether the node waits for the peer's answer.
    pub(crate) fn new(parent: Option<NodeId>, own: T, peers: &[(NodeId, bool)], report_at: Time) -> Self {
        let mut answers = PeerMap::new();
        for &(peer, expected) in peers {
            answers.insert(peer, if expected { Answer::Awaited } else { Answer::Missing });
        }
        Self { parent, own, answers, reported: None, report_at: Some(report_at) }
    }

    /// A peer received the wave from another node and counts there.
    /// Returns false if this node did not send it the wave. The peer may then wait for an answer.
    pub(crate) fn record_duplicate(&mut self, peer: NodeId) -> bool {
        match self.answers.get_mut(peer) {
            Some(Answer::Given(_)) => true,
            Some(answer) => {
                *answer = Answer::Given(T::default());
                true
            }
            None => false,
        }
    }

    /// A peer answered. Ignores peers to which this node did not send the wave.
    pub(crate) fn record_answer(&mut self, now: Time, peer: NodeId, tally: T, report_delay: Duration) {
        let Some(answer) = self.answers.get_mut(peer) else { return };
        *answer = Answer::Given(tally);
        // After the first report, further answers are collected for the time `report_delay`, and reported together.
        self.report_at = self.report_at.or(Some(now + report_delay));
    }

    /// Whether anybody has answered.
    pub(crate) fn any_answered(&self) -> bool {
        self.answers.iter().any(|(_, answer)| matches!(answer, Answer::Given(_)))
    }

    /// The sum of all answers so far.
    pub(crate) fn total(&self) -> T {
        let mut total = self.own.clone();
        for (_, answer) in self.answers.iter() {
            if let Answer::Given(tally) = answer {
                total.add(tally);
            }
        }
        total
    }

    /// Returns the parent and the report for it, if all peers have answered or it is time. The report then counts as sent.
    pub(crate) fn poll_report(&mut self, now: Time) -> Option<(NodeId, T)> {
        let at = self.report_at?;
        let complete = !self.answers.iter().any(|(_, answer)| matches!(answer, Answer::Awaited));
        if !complete && now < at {
            return None;
        }
        self.report_at = None;
        let total = self.total();
        if self.reported.as_ref() == Some(&total) {
            return None;
        }
        self.reported = Some(total.clone());
        Some((self.parent?, total))
    }

    /// The time of the next [`poll_report`](Self::poll_report).
    pub(crate) const fn deadline(&self) -> Option<Time> {
        self.report_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, Default, PartialEq)]
    struct Sum(u32);

    impl Tally for Sum {
        fn add(&mut self, other: &Self) {
            self.0 += other.0;
        }
    }

    const REPORT_DELAY: Duration = Duration::from_nanos(10);

    fn echo(expected: &[u32], others: &[u32]) -> Echo<Sum> {
        let peers: Vec<(NodeId, bool)> = expected
            .iter()
            .map(|&peer| (NodeId(peer), true))
            .chain(others.iter().map(|&peer| (NodeId(peer), false)))
            .collect();
        Echo::new(Some(NodeId(99)), Sum(1), &peers, Time(100))
    }

    #[test]
    fn a_node_reports_when_all_its_peers_have_answered() {
        assert_eq!(echo(&[], &[7]).poll_report(Time(0)), Some((NodeId(99), Sum(1))));
        let mut echo = echo(&[1, 2, 3], &[7]);
        echo.record_answer(Time(1), NodeId(1), Sum(10), REPORT_DELAY);
        assert!(echo.record_duplicate(NodeId(2)), "it counts elsewhere");
        assert_eq!(echo.poll_report(Time(1)), None);
        echo.record_answer(Time(2), NodeId(3), Sum(20), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(2)), Some((NodeId(99), Sum(31))));
        assert_eq!((echo.poll_report(Time(200)), echo.deadline()), (None, None), "there is one report");
    }

    #[test]
    fn a_node_does_not_wait_forever_and_a_late_answer_leads_to_a_new_report() {
        let mut echo = echo(&[1, 2], &[7]);
        echo.record_answer(Time(1), NodeId(1), Sum(10), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(99)), None);
        assert_eq!(echo.poll_report(Time(100)), Some((NodeId(99), Sum(11))));
        echo.record_answer(Time(120), NodeId(1), Sum(12), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(121)), None, "more may come");
        echo.record_answer(Time(121), NodeId(7), Sum(5), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(130)), Some((NodeId(99), Sum(18))));
    }

    #[test]
    fn answers_of_other_nodes_do_not_count() {
        let mut echo = echo(&[1], &[]);
        echo.record_answer(Time(1), NodeId(5), Sum(1000), REPORT_DELAY);
        assert!(!echo.record_duplicate(NodeId(5)));
        echo.record_answer(Time(2), NodeId(1), Sum(1), REPORT_DELAY);
        assert_eq!(echo.poll_report(Time(2)), Some((NodeId(99), Sum(2))));
    }
}
