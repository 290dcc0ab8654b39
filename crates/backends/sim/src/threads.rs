//! Runs a task on all shards at once.
//!
//! A shard is a thread and the subset of nodes that it runs.

use std::{panic::resume_unwind, thread, time::Duration};

use rumormill_coordinator::thread_cpu_time;

/// Calls `task` with each shard and its index, using this thread for the first and a helper thread for
/// each of the rest. Returns the results in order, and the helpers' total CPU time.
pub(crate) fn for_each_shard_in_parallel<S: Send, T: Send>(
    shards: &mut [S],
    task: impl Fn(usize, &mut S) -> T + Sync,
) -> (Vec<T>, Duration) {
    let (first, others) = shards.split_first_mut().expect("a cluster has a shard");
    let task = &task;
    thread::scope(|scope| {
        let mut helpers = Vec::new();
        for (number, shard) in (1..).zip(others) {
            helpers.push(scope.spawn(move || (task(number, shard), thread_cpu_time())));
        }

        let mut results = vec![task(0, first)];
        let mut helper_cpu_time = Duration::ZERO;
        for helper in helpers {
            let (result, cpu_time) = helper.join().unwrap_or_else(|panic| resume_unwind(panic));
            results.push(result);
            helper_cpu_time += cpu_time;
        }
        (results, helper_cpu_time)
    })
}
