//! Questions that all agents answer at the same time of the run. Those of a measurement leave seconds ahead.

use std::{thread, time::Duration};

use rumormill_harness::{Cluster, ClusterError, CounterSnapshot, RemoteCluster, Timetable};
use rumormill_protocol::Time;

use super::{
    FleetCluster,
    connection::ConnectionError,
    link::{AgentLink, Received, Stream},
};
use crate::message::{Answer, OrderId, Question};

/// The questions of a timetable leave this long ahead. An agent would give up a coordinator that stops for so long.
const TIMETABLE_LEAD: Duration = Duration::from_secs(10);

/// Looks are ordered this long ahead, in addition to the latency.
const LOOK_LEAD: Duration = Duration::from_secs(1);

/// The intervals between two looks: until the first warm-up, and from then on.
const BOOT_LOOK_EVERY: Duration = Duration::from_millis(200);
const SECOND: Duration = Duration::from_secs(1);

/// Reading the state of nodes delays them. So the interval between two looks is at least this time for each node of an agent.
const LOOK_PAUSE_PER_NODE: Duration = Duration::from_micros(500);

/// The pause between two checks for reports. The actions of this time leave in one message.
const POLL_EVERY: Duration = Duration::from_millis(20);

/// The use of an order's answers.
#[derive(PartialEq, Eq)]
pub(super) enum Purpose {
    /// They become the next look.
    Look,
    /// The runner asks this question when the cluster has advanced to its time.
    Reading(Question),
}

/// The times of the looks. They are the multiples of an interval.
pub(super) struct LookTimes {
    every: Duration,
    pause_min: Duration,
    last: Time,
}

impl LookTimes {
    pub(super) fn new(nodes_per_agent: usize) -> Self {
        Self {
            every: BOOT_LOOK_EVERY,
            pause_min: LOOK_PAUSE_PER_NODE * nodes_per_agent as u32,
            last: Time::ZERO,
        }
    }

    /// Returns the next time after `now`, if it is not later than `until`.
    fn pop(&mut self, now: Time, until: Time) -> Option<Time> {
        let every = if self.pause_min <= self.every {
            self.every
        } else {
            SECOND * self.pause_min.as_secs_f64().ceil() as u32
        };
        let every_ns = every.as_nanos() as u64;
        let next = Time((self.last.max(now).nanos() / every_ns + 1) * every_ns);
        if next > until {
            return None;
        }
        self.last = next;
        Some(next)
    }
}

impl RemoteCluster for FleetCluster {
    fn clock(&self) -> Time {
        let drift_ns = self
            .reference_offset_ns
            .map_or(0, |offset_ns| self.agents[0].pinged_offset_ns.saturating_sub(offset_ns));
        Time(self.own_clock_ns().saturating_add_signed(drift_ns))
    }

    fn latency(&self) -> Duration {
        self.latency
    }

    fn order(&mut self, timetable: &Timetable) {
        let measured = &timetable.measured;
        let mut planned = vec![(measured.start, Question::Snapshot), (measured.start, Question::BeginLoad)];
        let second_ends =
            (1..).map(|seconds| measured.start + SECOND * seconds).take_while(|&end| end < measured.end);
        planned.extend(second_ends.map(|end| (end, Question::SentBytes(timetable.ip))));
        planned.extend(timetable.part_ends.iter().map(|&end| (end, Question::Snapshot)));
        planned.push((measured.end, Question::Load));
        planned.sort_by_key(|(at, _)| *at);
        self.planned = planned.into();
        self.started_at = timetable.start;
        self.look_times.every = SECOND;
    }

    fn poll_reports(&mut self, until: Time) -> Result<bool, ClusterError> {
        self.send_due();
        let own_clock_ns = self.own_clock_ns();
        let mut is_complete = true;
        for number in 0..self.agents.len() {
            let link = &mut self.agents[number];
            if link.lost {
                continue;
            }
            match link.receive_until(until, own_clock_ns, self.reference_offset_ns, &self.wait_policy) {
                Ok(has_reported) => is_complete &= has_reported,
                Err(error) => self.lose(number, &error),
            }
        }
        self.failure()?;
        if !is_complete {
            thread::sleep(POLL_EVERY);
        }
        Ok(is_complete)
    }

    fn looked_at(&self) -> Time {
        self.look.as_ref().map_or(self.now, |(at, _)| *at)
    }
}

impl FleetCluster {
    /// Sends the waiting actions, and the questions that have to leave now.
    fn send_due(&mut self) {
        self.agents.iter_mut().for_each(AgentLink::flush);
        let clock = self.clock();
        let arrival = clock + self.latency;
        let count = self.planned.partition_point(|(at, _)| *at <= arrival + TIMETABLE_LEAD);
        for (at, question) in self.planned.drain(..count).collect::<Vec<_>>() {
            let id = self.send_order(at, Some(Stream::Timetable), &question);
            self.orders.insert(id, Purpose::Reading(question));
        }
        while let Some(at) = self.look_times.pop(arrival, arrival + LOOK_LEAD) {
            let id = self.send_order(at, Some(Stream::Looks), &Question::Snapshot);
            self.orders.insert(id, Purpose::Look);
        }
    }

    /// Without a stream, the agents answer immediately.
    fn send_order(&mut self, at: Time, stream: Option<Stream>, question: &Question) -> OrderId {
        self.orders_sent += 1;
        let id = OrderId { at, number: self.orders_sent };
        for link in self.agents.iter_mut().filter(|link| !link.lost) {
            link.ask(id, stream, question.clone());
        }
        id
    }

    /// Takes the looks until now, and forgets older readings. Only an interrupted run leaves such readings.
    pub(super) fn pass_orders(&mut self) {
        let is_over = |id: &OrderId, purpose: &Purpose| {
            id.at < self.now || id.at == self.now && *purpose == Purpose::Look
        };
        let until_now = self.orders.iter().take_while(|(id, _)| id.at <= self.now);
        let over: Vec<_> =
            until_now.filter(|(id, purpose)| is_over(id, purpose)).map(|(id, _)| *id).collect();
        for id in over {
            if self.orders.remove(&id) == Some(Purpose::Look) {
                let parts = self.take_snapshots(id);
                self.look = Some((id.at, self.sum_up(parts).into()));
            } else {
                for link in &mut self.agents {
                    link.answers.remove(&id);
                }
            }
        }
    }

    /// Returns the order of this question for the present time, after all its answers have arrived. If there is none, the agents get the
    /// question now, and the cluster advances to the time at which it leaves.
    pub(super) fn await_answers(&mut self, question: Question) -> Result<OrderId, ClusterError> {
        let mut until_now = self.orders.iter().take_while(|(id, _)| id.at <= self.now);
        let ordered =
            until_now.find(|(_, purpose)| matches!(purpose, Purpose::Reading(asked) if *asked == question));
        if let Some(id) = ordered.map(|(id, _)| *id) {
            self.orders.remove(&id);
            return Ok(id);
        }
        self.send_due();
        let id = self.send_order(self.clock().max(self.now), None, &question);
        self.advance_to(id.at)?;
        Ok(id)
    }

    /// The answer of each agent, as `read` understands it. It is `None` for a lost agent. An agent is lost if `read` refuses its answer.
    pub(super) fn ask<T>(
        &mut self,
        question: Question,
        read: impl Fn(&mut AgentLink, Answer) -> Option<T>,
    ) -> Result<Vec<Option<T>>, ClusterError> {
        let id = self.await_answers(question)?;
        let values = self.take_answers(id, |link, received| match received {
            Received::Other(answer) => read(link, answer),
            Received::Snapshot(_) => None,
        });
        self.failure().map(|()| values)
    }

    /// The snapshot of each agent. A lost agent keeps its last one.
    pub(super) fn take_snapshots(&mut self, id: OrderId) -> Vec<CounterSnapshot> {
        let parts = self.take_answers(id, |_, received| match received {
            Received::Snapshot(snapshot) => Some(*snapshot),
            Received::Other(_) => None,
        });
        let by_agent = self.agents.iter().zip(parts);
        by_agent
            .map(|(link, part)| link.in_run_time(part.unwrap_or_else(|| link.snapshot.last.clone())))
            .collect()
    }

    fn take_answers<T>(
        &mut self,
        id: OrderId,
        read: impl Fn(&mut AgentLink, Received) -> Option<T>,
    ) -> Vec<Option<T>> {
        let mut values = Vec::new();
        for number in 0..self.agents.len() {
            let link = &mut self.agents[number];
            let value =
                link.answers.remove(&id).filter(|_| !link.lost).and_then(|received| read(link, received));
            if value.is_none() {
                self.lose(number, &ConnectionError::InvalidAnswer);
            }
            values.push(value);
        }
        values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looks_come_at_whole_multiples_and_less_often_for_many_nodes() {
        let at = |ms| Time::ZERO + Duration::from_millis(ms);
        let times = |nodes| {
            let mut times = LookTimes::new(nodes);
            std::iter::from_fn(|| times.pop(at(4_450), at(5_000))).collect::<Vec<_>>()
        };
        assert_eq!(times(100), [at(4_600), at(4_800), at(5_000)]);
        assert_eq!(times(10_000), [at(5_000)]);
    }
}
