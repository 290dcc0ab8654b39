//! Runs a task on all shards at once.

use std::{panic::resume_unwind, thread, time::Duration};

use rumormill_harness::thread_cpu_time;

/// Calls `task` with each shard and its number: for the first on this thread, and for each other on a helper.
/// Returns the answers in order, and the CPU time of the helpers.
pub(crate) fn on_threads<S: Send, T: Send>(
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

        let mut answers = vec![task(0, first)];
        let mut helper_cpu_time = Duration::ZERO;
        for helper in helpers {
            let (answer, cpu_time) = helper.join().unwrap_or_else(|panic| resume_unwind(panic));
            answers.push(answer);
            helper_cpu_time += cpu_time;
        }
        (answers, helper_cpu_time)
    })
}
