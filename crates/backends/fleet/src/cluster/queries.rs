//! Queries that all agents answer at the same instant. Measurement queries are sent far in advance, so that
//! they survive an outage of the control connection.

use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

use rumormill_coordinator::{
    Cluster, CounterSnapshot, DeliveryBatch, MAX_OUTAGE, MeasurementSchedule, ProgressSample, RemoteCluster,
};
use rumormill_protocol::{Error, Time};
use tracing::info;

use super::{
    FleetCluster,
    connection::invalid_response,
    link::{AgentHandle, PendingResponse},
};
use crate::message::{AgentRequest, Query, QueryId, QueryResponse};

/// Boot samples are scheduled only this far ahead, because the boot can finish at any time.
const BOOT_SAMPLE_LEAD: Duration = Duration::from_secs(1);

/// Progress sampling interval until the first warm-up.
const BOOT_SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
const SECOND: Duration = Duration::from_secs(1);

/// Sampling delays the nodes, so the interval grows by this much for each node on an agent.
const SAMPLE_PAUSE_PER_NODE: Duration = Duration::from_micros(500);

/// How often to check for reports. Actions queued in between are sent as one batch.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The reason may come from an untrusted host, so it is truncated.
const MAX_REASON_CHARACTERS: usize = 500;

/// What a query's responses are for.
#[derive(PartialEq, Eq)]
pub(super) enum QueryPurpose {
    ProgressSample,
    /// The runner will ask for this once the cluster has advanced to the query's time.
    Run(Query),
}

/// Schedules progress samples at multiples of an interval, which is shorter during boot.
pub(super) struct SampleTimes {
    every: Duration,
    has_boot_samples: bool,
    /// The latest `arrival` passed to [`take`](Self::take).
    taken_at: Option<Time>,
}

impl SampleTimes {
    pub(super) fn new(nodes_per_agent: usize) -> Self {
        let pause_min = SAMPLE_PAUSE_PER_NODE * nodes_per_agent as u32;
        Self {
            every: SECOND * pause_min.as_secs_f64().ceil().max(1.0) as u32,
            has_boot_samples: pause_min <= BOOT_SAMPLE_INTERVAL,
            taken_at: None,
        }
    }

    /// Returns the sample times to request now, given that requests reach the agents at `arrival`.
    fn take(&mut self, arrival: Time) -> BTreeSet<Time> {
        let multiples = |every: Duration, lead: Duration| {
            let every_ns = every.as_nanos() as u64;
            let after = self.taken_at.map_or(arrival, |at| arrival.max(at + lead));
            (after.nanos() / every_ns + 1..=(arrival + lead).nanos() / every_ns)
                .map(move |number| Time(number * every_ns))
        };

        let mut times: BTreeSet<_> = multiples(self.every, MAX_OUTAGE).collect();
        if self.has_boot_samples {
            times.extend(
                multiples(BOOT_SAMPLE_INTERVAL, BOOT_SAMPLE_LEAD)
                    .filter(|at| (*at - Time::ZERO).subsec_nanos() > 0),
            );
        }

        self.taken_at = self.taken_at.max(Some(arrival));
        times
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

    fn schedule_queries(&mut self, measurement_schedule: &MeasurementSchedule) {
        let measured = &measurement_schedule.measured;
        let mut planned = vec![(measured.start, Query::Snapshot), (measured.start, Query::BeginUsage)];
        let second_ends =
            (1..).map(|seconds| measured.start + SECOND * seconds).take_while(|&end| end < measured.end);
        planned.extend(second_ends.map(|end| (end, Query::SentBytes(measurement_schedule.ip))));
        planned.extend(measurement_schedule.part_ends.iter().map(|&end| (end, Query::Snapshot)));
        planned.push((measured.end, Query::EndUsage));
        planned.sort_by_key(|(at, _)| *at);
        self.planned = planned.into();

        self.started_at = measurement_schedule.start;
        // Forget the rough initial clock estimates, which no measurement uses.
        self.agents.iter_mut().for_each(|link| link.uncertainty_ns_max = 0);
        self.sample_times.has_boot_samples = false;
    }

    fn begin_lag(&mut self) {
        for link in &mut self.agents {
            link.lag_at_start = Some(link.lag.clone());
        }
    }

    fn await_connections(&mut self) {
        let begun = Instant::now();
        let sent_ns = self.own_clock_ns();
        self.agents.iter().for_each(|link| link.connection.send_request(AgentRequest::Ping(Some(sent_ns))));

        // If an agent doesn't respond, the next poll marks it as lost.
        while !self.has_lost_agent()
            && begun.elapsed() < self.wait_policy.response_timeout()
            && self.agents.iter().any(|link| link.connection.awaits_pong(sent_ns, &self.wait_policy))
        {
            self.send_due();
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn has_lost_agent(&self) -> bool {
        self.agents.iter().any(|link| link.result.lost)
    }

    fn poll_reports(&mut self, until: Time) -> bool {
        if self.has_lost_agent() {
            return true;
        }

        self.send_due();
        let own_clock_ns = self.own_clock_ns();
        let mut is_complete = true;
        for number in 0..self.agents.len() {
            let link = &mut self.agents[number];
            match link.receive_until(until, own_clock_ns, self.reference_offset_ns, &self.wait_policy) {
                Ok(has_reported) => is_complete &= has_reported,
                Err(error) => self.mark_lost(number, &error),
            }
        }

        if !is_complete {
            let begun = Instant::now();
            thread::sleep(POLL_INTERVAL);
            self.slept += begun.elapsed();
        }
        is_complete
    }

    fn drain_batches(&mut self) -> Vec<DeliveryBatch> {
        self.agents.iter_mut().flat_map(|link| link.events.drain_batches(self.now)).collect()
    }

    fn sampled_at(&self) -> Time {
        self.sample.as_ref().map_or(self.now, |(at, _)| *at)
    }
}

impl FleetCluster {
    /// Sends queued actions and the queries that have entered the scheduling window.
    fn send_due(&mut self) {
        self.agents.iter_mut().for_each(AgentHandle::flush);

        let clock = self.clock();
        let arrival = clock + self.latency;
        let count = self.planned.partition_point(|(at, _)| *at <= arrival + MAX_OUTAGE);
        for (at, query) in self.planned.drain(..count).collect::<Vec<_>>() {
            let id = self.send_query(Some(at), &query);
            self.pending_queries.insert(id, QueryPurpose::Run(query));
        }

        for at in self.sample_times.take(arrival) {
            let id = self.send_query(Some(at), &Query::ProgressSample);
            self.pending_queries.insert(id, QueryPurpose::ProgressSample);
        }
    }

    /// Sends a query to all agents. If `due` is `None`, they respond immediately.
    fn send_query(&mut self, due: Option<Time>, query: &Query) -> QueryId {
        self.queries_sent += 1;
        let id = QueryId { at: due.unwrap_or_else(|| self.clock().max(self.now)), number: self.queries_sent };
        for link in &mut self.agents {
            link.ask(id, due, query.clone());
        }
        id
    }

    /// Consumes the progress samples up to now and discards stale readings, which only an interrupted run
    /// leaves behind.
    pub(super) fn retire_queries(&mut self) {
        let is_over = |id: &QueryId, purpose: &QueryPurpose| {
            id.at < self.now || id.at == self.now && *purpose == QueryPurpose::ProgressSample
        };
        let until_now = self.pending_queries.iter().take_while(|(id, _)| id.at <= self.now);
        let over: Vec<_> =
            until_now.filter(|(id, purpose)| is_over(id, purpose)).map(|(id, _)| *id).collect();

        for id in over {
            let is_missed = self.agents.iter().any(|link| {
                matches!(link.responses.get(&id), Some(PendingResponse::Other(QueryResponse::MissedSample)))
            });
            if self.pending_queries.remove(&id) == Some(QueryPurpose::ProgressSample) && !is_missed {
                let parts = self.take_snapshots(id);
                self.sample = Some((
                    id.at,
                    ProgressSample {
                        busiest_host: self.busiest_host(),
                        ..self.merge_snapshots(parts).into()
                    },
                ));
            } else {
                for link in &mut self.agents {
                    link.responses.remove(&id);
                }
            }
        }
    }

    /// Returns the ID of `query` for the current time once all responses have arrived.
    ///
    /// If the query wasn't scheduled, this sends it now and advances the cluster to the send time.
    pub(super) fn await_responses(&mut self, query: Query) -> Result<QueryId, Error> {
        let mut until_now = self.pending_queries.iter().take_while(|(id, _)| id.at <= self.now);
        let scheduled =
            until_now.find(|(_, purpose)| matches!(purpose, QueryPurpose::Run(asked) if *asked == query));
        if let Some(id) = scheduled.map(|(id, _)| *id) {
            self.pending_queries.remove(&id);
            return Ok(id);
        }

        self.send_due();
        let id = self.send_query(None, &query);
        self.advance_to(id.at)?;
        Ok(id)
    }

    /// Returns each agent's response as parsed by `read`, or all `None` if an agent has already been lost. An
    /// agent is marked as lost if `read` rejects its response.
    pub(super) fn ask<T>(
        &mut self,
        query: Query,
        read: impl Fn(&mut AgentHandle, QueryResponse) -> Option<T>,
    ) -> Result<Vec<Option<T>>, Error> {
        let id = self.await_responses(query)?;
        let values = self.take_responses(id, |link, received| match received {
            PendingResponse::Other(response) => read(link, response),
            PendingResponse::Snapshot(_) => None,
        });
        Ok(values)
    }

    /// Returns each agent's snapshot, or the previous ones if any agent has been lost.
    pub(super) fn take_snapshots(&mut self, id: QueryId) -> Vec<CounterSnapshot> {
        self.take_responses(id, |link, received| {
            let PendingResponse::Snapshot(response) = received else { return None };
            let (snapshot, usage) = *response;
            link.current_snapshot = snapshot;
            link.recent_usage = usage.unwrap_or(link.recent_usage);
            Some(())
        });
        self.agents.iter().map(|link| link.in_run_time(link.current_snapshot.clone())).collect()
    }

    fn take_responses<T>(
        &mut self,
        id: QueryId,
        read: impl Fn(&mut AgentHandle, PendingResponse) -> Option<T>,
    ) -> Vec<Option<T>> {
        if self.has_lost_agent() {
            return self.agents.iter().map(|_| None).collect();
        }

        let mut values = Vec::new();
        for number in 0..self.agents.len() {
            let link = &mut self.agents[number];
            let value = link.responses.remove(&id).and_then(|received| read(link, received));
            if value.is_none() {
                self.mark_lost(number, &invalid_response());
            }
            values.push(value);
        }
        values
    }
}

impl FleetCluster {
    /// Marks an agent as lost and disconnects it for good.
    pub(super) fn mark_lost(&mut self, number: usize, error: &Error) {
        let link = &mut self.agents[number];
        info!(error.message, "lost {}", link.name);
        link.result.lost = true;
        link.result.lost_at_us = Some(link.reported_until.micros());

        // The reason is quoted in the middle of a warning, where a hint would be out of place.
        link.result.lost_reason = Some(error.message.chars().take(MAX_REASON_CHARACTERS).collect());

        link.connection.end();
        link.connection.disconnect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_aligned_and_less_frequent_for_many_nodes() {
        let at = |ms| Time::ZERO + Duration::from_millis(ms);
        let times =
            |nodes| SampleTimes::new(nodes).take(at(4_450)).range(..=at(5_000)).copied().collect::<Vec<_>>();
        assert_eq!(times(100), [at(4_600), at(4_800), at(5_000)]);
        assert_eq!(times(10_000), [at(5_000)]);
    }
}
