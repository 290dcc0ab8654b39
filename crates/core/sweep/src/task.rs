//! Measures several runs, at the same time if possible.

use std::time::{Duration, Instant};

use humantime::format_duration;
use rumormill_harness::Progress;
use rumormill_metrics::{Record, RunResult};
use rumormill_session::{Experiment, Failure, Observer, room_for};

use super::Campaign;
use crate::{
    files::{RunDirectory, logs},
    monitor::Monitor,
    parallel,
};

/// A run to measure.
pub(super) struct Task<'a> {
    /// The number of the run in the campaign, from 0.
    pub(super) number: usize,
    /// The directory of the run, relative to that of the campaign. Empty if there is only one run.
    pub(super) directory: &'a str,
    pub(super) experiment: Experiment,
}

impl Campaign<'_> {
    /// Measures these runs, several variants at the same time if possible. Their directories are below `home`. Calls `finish` for each
    /// result.
    pub(super) fn measure_all(
        &self,
        tasks: &[Task<'_>],
        monitor: &mut Monitor,
        home: &RunDirectory,
        mut finish: impl FnMut(&Task<'_>, RunResult, Vec<Record>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for task in tasks {
            logs::forget_new(&home.path().join(task.directory))?;
        }
        let jobs = self.jobs(tasks);
        let single: Option<Vec<_>> = tasks.iter().map(|task| task.experiment.on_one_thread()).collect();
        let Some(single) = single.filter(|_| jobs > 1) else {
            return self.measure_in_turn(tasks, monitor, home, finish);
        };
        parallel::measure(&single, jobs, self.registry, monitor, |monitor, index, result, records| {
            let (task, is_finished) = (&tasks[index], result.is_finished());
            finish(task, result, records)?;
            if is_finished && tasks.len() > 1 {
                monitor.say(&format!("finished {}{}", task.directory, in_words(monitor.left)));
            }
            Ok(())
        })
    }

    /// Measures one run after the other.
    fn measure_in_turn(
        &self,
        tasks: &[Task<'_>],
        monitor: &mut Monitor,
        home: &RunDirectory,
        mut finish: impl FnMut(&Task<'_>, RunResult, Vec<Record>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let begun = Instant::now();
        let all: f64 = tasks.iter().map(|task| task.experiment.weight()).sum();
        let mut done = 0.0;
        for (index, task) in tasks.iter().enumerate() {
            if monitor.interrupted() {
                break;
            }
            if tasks.len() > 1 {
                let left = Duration::try_from_secs_f64(begun.elapsed().as_secs_f64() * (all - done) / done);
                let run = format!("run {} of {}, {}", index + 1, tasks.len(), task.directory);
                monitor.say(&(run + &in_words(left.ok())));
            }
            done += task.experiment.weight();
            monitor.directory = home.path().join(task.directory);
            let watched = monitor.live.as_ref().map(|live| live.over(&task.experiment));
            let ran = watched.as_ref().unwrap_or(&task.experiment).run(self.registry, monitor);
            if let Some(live) = &mut monitor.live {
                live.end(ran.is_ok())?;
            }
            let (result, records) = ran?;
            finish(task, result, records)?;
        }
        Ok(())
    }

    /// The number of variants that run at the same time.
    fn jobs(&self, tasks: &[Task<'_>]) -> usize {
        // The page shows one run.
        if self.options.watch.watch.is_some() {
            return 1;
        }
        let variants: Vec<_> = tasks.iter().flat_map(|task| &task.experiment.variants).collect();
        if let Some(jobs) = self.options.jobs {
            return variants.len().min(usize::from(jobs));
        }
        let variants_at_once = variants.len();
        let (mut threads_alone, mut memory_bytes) = (1, 1.0f64);
        for variant in variants {
            threads_alone = threads_alone.max(variant.world.threads_alone(&variant.scenario));
            memory_bytes = memory_bytes.max(variant.world.memory_needed(variant, self.registry));
        }
        let jobs = variants_at_once.min(room_for(memory_bytes));
        // A few large variants are faster one after the other, each with all cores.
        if jobs < threads_alone { 1 } else { jobs }
    }
}

/// The remaining time as the end of a sentence.
fn in_words(left: Option<Duration>) -> String {
    left.map_or_else(String::new, |left| {
        format!(", about {} left in all", format_duration(Duration::from_secs(left.as_secs())))
    })
}
