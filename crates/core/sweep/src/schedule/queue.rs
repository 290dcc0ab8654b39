//! Decides which runs share the machine, and how many threads each gets.

use rumormill_coordinator::{Resources, SPARE_DESCRIPTORS, cores};

/// The size of the default ephemeral port range (RFC 6335), which macOS uses.
const DYNAMIC_PORTS: u64 = 16_384;

/// The fraction of time that a run's threads spend working rather than waiting for each other.
const THREAD_EFFICIENCY: f64 = 0.8;

/// The resources that runs occupy in this process.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResourceDemand {
    pub(super) threads: usize,
    pub(super) memory_bytes: f64,
    /// UDP sockets, each of which takes a file descriptor and a port.
    pub(super) sockets: u64,
}

/// A run that can share the machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Job {
    pub(super) position: usize,
    /// Once the job has started, `threads` is the number it was assigned.
    pub(super) demand: ResourceDemand,
    /// Its cost relative to other jobs, above 0.
    pub(super) cost: f64,
    /// Whether it repeats another job with a later seed.
    pub(super) is_repeat: bool,
}

/// The resources available to all runs together. `jobs` overrides the core count.
pub(super) fn limits(jobs: Option<usize>) -> ResourceDemand {
    let machine = Resources::current();
    let descriptors = machine.descriptors.unwrap_or(u64::MAX).saturating_sub(SPARE_DESCRIPTORS);
    ResourceDemand {
        threads: jobs.unwrap_or_else(cores),
        memory_bytes: machine.usable_memory_bytes(),
        sockets: descriptors.min(machine.ports.unwrap_or(DYNAMIC_PORTS)),
    }
}

/// Starts the longest job that fits, which keeps the last one short (Graham 1969, "Bounds on multiprocessing
/// timing anomalies"). Every row's first seed precedes the repeats, so that the user soon has a figure for each.
pub(super) struct Queue {
    limits: ResourceDemand,
    /// In order of preference.
    waiting: Vec<Job>,
    /// The oldest first.
    running: Vec<Job>,
}

impl Queue {
    pub(super) fn new(mut waiting: Vec<Job>, limits: ResourceDemand) -> Self {
        waiting.sort_by(|left, right| {
            left.is_repeat.cmp(&right.is_repeat).then(right.cost.total_cmp(&left.cost))
        });

        // The cheapest row gives the first figure. It comes second, or it would deny the longest job a thread.
        let first_seeds = waiting.partition_point(|job| !job.is_repeat);
        if first_seeds > 1 {
            waiting[1..first_seeds].rotate_right(1);
        }
        Self { limits, waiting, running: Vec::new() }
    }

    /// Starts a job if one fits. On an idle machine any job does, because its backend has already accepted
    /// it.
    pub(super) fn start_next(&mut self) -> Option<Job> {
        let free = self.free();
        if free.threads == 0 {
            return None;
        }

        let fits =
            |job: &Job| job.demand.memory_bytes <= free.memory_bytes && job.demand.sockets <= free.sockets;
        let index = self.waiting.iter().position(|job| self.running.is_empty() || fits(job))?;
        let threads = self.threads_for(&self.waiting[index]).min(free.threads);

        let mut job = self.waiting.remove(index);
        job.demand.threads = threads;
        self.running.push(job);
        Some(job)
    }

    pub(super) fn finish(&mut self, position: usize) {
        self.running.retain(|job| job.position != position);
    }

    /// Drops the waiting jobs that must no longer start.
    pub(super) fn retain(&mut self, may_start: impl Fn(usize) -> bool) {
        self.waiting.retain(|job| may_start(job.position));
    }

    pub(super) fn oldest(&self) -> Option<usize> {
        Some(self.running.first()?.position)
    }

    fn free(&self) -> ResourceDemand {
        let mut free = self.limits;
        for Job { demand, .. } in &self.running {
            free.threads -= demand.threads;
            free.memory_bytes -= demand.memory_bytes;
            free.sockets = free.sockets.saturating_sub(demand.sockets);
        }
        free
    }

    /// Separate runs use cores better than the threads of one run, so a job gets several only if it would
    /// otherwise outlast the rest of the batch, or if it leaves too little room for others to use the cores.
    fn threads_for(&self, job: &Job) -> usize {
        let cores = self.limits.threads as f64;
        let total_cost: f64 = self.waiting.iter().chain(&self.running).map(|job| job.cost).sum();
        let fair_share = cores * (job.cost / total_cost);
        let for_time = fair_share.floor().max((fair_share * THREAD_EFFICIENCY).ceil());

        let by_memory = self.limits.memory_bytes / job.demand.memory_bytes;
        let by_sockets = self.limits.sockets as f64 / job.demand.sockets as f64;
        let for_capacity = cores / by_memory.min(by_sockets).floor().max(1.0);

        (for_time.max(for_capacity) as usize).clamp(1, job.demand.threads)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: ResourceDemand = ResourceDemand { threads: 8, memory_bytes: 16e9, sockets: 1_000 };
    const SMALL: ResourceDemand = ResourceDemand { threads: 1, memory_bytes: 1e6, sockets: 0 };

    fn queue(jobs: &[(f64, ResourceDemand)]) -> Queue {
        let jobs = jobs.iter().enumerate().map(|(position, &(cost, demand))| Job {
            position,
            demand,
            cost,
            is_repeat: true,
        });
        Queue::new(jobs.collect(), MACHINE)
    }

    /// The positions and threads of the jobs that start now.
    fn start(queue: &mut Queue) -> Vec<(usize, usize)> {
        std::iter::from_fn(|| queue.start_next()).map(|job| (job.position, job.demand.threads)).collect()
    }

    #[test]
    fn the_longest_jobs_fill_all_cores() {
        let jobs: Vec<_> = (1..=10).map(|cost| (f64::from(cost), SMALL)).collect();
        let mut queue = queue(&jobs);
        assert_eq!(start(&mut queue), [9, 8, 7, 6, 5, 4, 3, 2].map(|position| (position, 1)));

        queue.finish(5);
        assert_eq!(start(&mut queue), [(1, 1)]);
    }

    #[test]
    fn first_seeds_come_first_with_a_cheap_one_early() {
        let costs = [9.0, 3.0, 1.0].repeat(2).into_iter().enumerate();
        let jobs =
            costs.map(|(position, cost)| Job { position, demand: SMALL, cost, is_repeat: position >= 3 });
        assert_eq!(
            start(&mut Queue::new(jobs.collect(), MACHINE)),
            [0, 2, 1, 3, 4, 5].map(|position| (position, 1))
        );
    }

    #[test]
    fn small_jobs_pass_those_that_wait_for_memory_or_sockets() {
        for large in [ResourceDemand { memory_bytes: 9e9, ..SMALL }, ResourceDemand { sockets: 600, ..SMALL }]
        {
            let mut queue = queue(&[(3.0, large), (2.0, large), (1.0, SMALL)]);
            assert_eq!(start(&mut queue), [(0, 1), (2, 1)]);

            queue.finish(0);
            assert_eq!(start(&mut queue), [(1, 1)]);
        }
    }

    #[test]
    fn a_job_gets_the_cores_that_others_cannot_use() {
        let wide = ResourceDemand { threads: 8, ..SMALL };
        let oversized = ResourceDemand { memory_bytes: 20e9, ..wide };

        assert_eq!(start(&mut queue(&[(0.3, wide)])), [(0, 8)]);
        assert_eq!(start(&mut queue(&[(1.0, wide); 2])), [(0, 4), (1, 4)]);
        assert_eq!(start(&mut queue(&[(1.0, oversized); 20])), [(0, 8)]);
        assert_eq!(start(&mut queue(&[(1.0, wide); 20])).len(), 8);
    }
}
