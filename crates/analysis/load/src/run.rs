//! Measures and saves the steps of all variants.

use rumormill_coordinator::{Registry, Variant};
use rumormill_protocol::{Error, ErrorKind};
use rumormill_results::{
    Invocation, LoadStep, Report, Run, Statistic, StepPurpose, Summary, SummaryBuilder, Unit, metric,
    units::{pluralize, write_rate, writes_per_second},
};
use rumormill_sweep::{Destination, Draft, KeyColumns, Outcome, SweepProgress};

use crate::{
    LoadTest,
    conclusion::conclude,
    state::allow_for_latency,
    variant_test::{Trial, VariantTest},
};

/// The keys that a step adds to the point of its test.
const STEP_KEY: &str = "step";
const RATE_KEY: &str = "workload.writes_per_second";

/// Runs the test of each variant, one step at a time. `scenario_toml` reproduces them.
///
/// # Errors
/// If no step has finished. Later errors are part of the outcome, so that finished steps aren't lost.
pub fn measure_and_save(
    test: &LoadTest<'_>,
    scenario_toml: &str,
    invocation: Invocation,
    destination: &Destination,
    registry: &Registry,
    progress: &mut dyn SweepProgress,
) -> Result<Outcome, Error> {
    let name = &test.variants[0].case.name;
    let tests: Vec<_> =
        test.variants.iter().map(|variant| VariantTest::new(test, variant, registry)).collect();
    let mut keys = KeyColumns::new(tests.iter().map(|test| test.point));
    keys.add(STEP_KEY, false);
    keys.add(RATE_KEY, true);

    let mut session = Session {
        tests,
        steps: Vec::new(),
        builder: SummaryBuilder::new(name, invocation, []),
        draft: destination.begin(scenario_toml, &[], keys)?,
        destination,
        registry,
        progress,
        followed: None,
        failure: None,
    };

    let count = session.tests.len();
    session.progress.notify(&format!("{name}: {}", pluralize(count as u64, "load test", "load tests")));
    session.progress.update_summary(&session.summary());
    for index in 0..count {
        while session.tests[index].light_load.next.is_some() && session.advance(index) {}
    }
    share_light_loads(&mut session.tests);
    for index in 0..count {
        session.progress.set_next_run_end((index + 1) as f64 / count as f64);
        while session.advance(index) {}
    }
    session.progress.clear();

    let report = Report { summary: session.summary(), ..Report::default() };
    if report.summary.runs.iter().all(|run| run.verdict.is_none()) {
        return Err(session.failure.unwrap_or_else(Error::interrupted));
    }
    let is_complete = session.tests.iter().all(|test| !test.verdict().unfinished);
    Ok(session.draft.finish(report, session.builder.histograms(), is_complete, session.failure))
}

/// Gives all variants that face the same conditions the convergence limit and the state that the slowest one needs, so
/// that their rates are comparable.
fn share_light_loads(tests: &mut [VariantTest<'_>]) {
    let light_loads: Vec<_> =
        tests.iter().map(|test| (test.point.without_node_settings(), test.light_load)).collect();
    for test in tests {
        let own = test.point.without_node_settings();
        for (_, light_load) in light_loads.iter().filter(|(point, _)| point.agrees_with(&own)) {
            if let Some(limit) = light_load.limit_seconds {
                test.light_load.raise_limit(limit);
            }
            if let Some(state) = &mut test.plan.growing_state
                && let Some(latency) = light_load.latency.filter(|_| light_load.has_kept_up)
            {
                allow_for_latency(state, latency);
            }
        }
    }
}

/// The load tests in progress.
struct Session<'a> {
    tests: Vec<VariantTest<'a>>,
    /// One entry per row of `builder`.
    steps: Vec<LoadStep>,
    builder: SummaryBuilder,
    draft: Draft<'a>,
    destination: &'a Destination,
    registry: &'a Registry,
    progress: &'a mut dyn SweepProgress,
    /// The test whose steps the live page shows as one timeline.
    followed: Option<usize>,
    failure: Option<Error>,
}

impl Session<'_> {
    /// Runs the next step of a test, and returns whether there was one.
    fn advance(&mut self, index: usize) -> bool {
        let test = &self.tests[index];
        let is_stopped = test.has_failed || self.progress.interrupted();
        let Some(trial) = test.next_trial().filter(|_| !is_stopped) else {
            return false;
        };

        match self.measure(index, &trial) {
            Ok(()) => return true,
            Err(error) if error.is_interrupted() => {}
            Err(error) => {
                self.tests[index].has_failed = true;
                self.failure.get_or_insert(error);
            }
        }
        false
    }

    fn measure(&mut self, index: usize, trial: &Trial) -> Result<(), Error> {
        let variant = self.tests[index].variant_for(trial)?;
        let label = self.announce(index, trial);
        if let Err(shortage) = variant.backend.check_capacity(&variant) {
            return self.record_oversized(index, trial, &label, shortage);
        }

        let row = self.add_row(index, &variant, trial.step.rate)?;
        let measured = variant.measure_with_origin(self.registry, self.progress);
        let run = match measured.inspect_err(|_| self.builder.add_failure(row)) {
            // Only an agent knows whether its host is large enough.
            Err(shortage) if shortage.kind == ErrorKind::Input => {
                return self.record_oversized(index, trial, &label, shortage);
            }
            other => other?,
        };
        self.builder.add(row, &run);

        let ending = if run.is_out_of_memory() {
            let shortage = Error::failed("the step was about to run out of memory")
                .hint("free some memory, or use fewer nodes or smaller values");
            self.record_oversized(index, trial, &label, shortage)
        } else {
            self.steps[row] = self.tests[index].record(index, trial, &run);
            self.progress.notify(&format!("{label}: {}", describe(&self.steps[row], &run)));

            let reasons: Vec<_> = run.verdict.reasons().map(|reason| reason.text.as_str()).collect();
            if run.has_lost_host() { Err(Error::failed(reasons.join(" "))) } else { Ok(()) }
        };

        let summary = self.summary();
        self.progress.update_summary(&summary);
        self.draft.checkpoint(&summary)?;
        self.draft.save_run(&summary, row, run)?;

        self.progress.check_interruption()?;
        ending
    }

    fn record_oversized(
        &mut self,
        index: usize,
        trial: &Trial,
        label: &str,
        shortage: Error,
    ) -> Result<(), Error> {
        self.progress.notify(&format!("{label}: doesn't fit ({})", shortage.message));
        self.tests[index].record_oversized(trial, shortage)
    }

    /// Shows that a step begins, and returns its label.
    fn announce(&mut self, index: usize, trial: &Trial) -> String {
        let VariantTest { variant, point, .. } = self.tests[index];
        let name = point.row_name(&variant.name);
        if self.followed.replace(index) != Some(index) {
            self.progress.begin_run(&variant.name, &name);
            if let Some(rate) = variant.backend.recordable_writes_per_second(&variant.case) {
                self.progress.notify(&format!(
                    "{name}: the coordinator can record at most about {}",
                    writes_per_second(rate)
                ));
            }
        }

        let resource = trial.scaled_resource.map(|resource| format!(" with {resource}")).unwrap_or_default();
        let label = format!("{name}{resource} at {}", writes_per_second(trial.step.rate));
        self.progress.begin(&label, 1, 1);
        label
    }

    /// Plans the row and the directory of a step, and returns its index.
    fn add_row(&mut self, test: usize, variant: &Variant, rate: f64) -> Result<usize, Error> {
        let row = self.steps.len();
        let own = [(STEP_KEY, (row + 1).to_string()), (RATE_KEY, rate.to_string())];
        let point = self.tests[test].point.pairs().chain(own).collect();
        self.builder.plan([(point, variant.name.clone(), variant.case.run.seed)]);
        self.steps.push(LoadStep { test, rate, purpose: StepPurpose::Discarded, ..LoadStep::default() });

        let outline = self.builder.outline();
        self.destination.reserve(outline, [(&outline.runs[row], variant)])?;
        self.progress.set_directory(&self.draft.prepare(&outline.runs[row])?);
        Ok(row)
    }

    fn summary(&self) -> Summary {
        let mut summary = self.builder.summary();
        conclude(&mut summary, &self.steps, &self.tests);
        summary
    }
}

fn describe(step: &LoadStep, run: &Run) -> String {
    let p99 = run.metrics.get(metric::CONVERGENCE.at(Statistic::P99));
    let p99 = p99.map(|p99| format!(", p99 {}", p99.show(Unit::Seconds))).unwrap_or_default();
    let outcome = match step.purpose {
        StepPurpose::Discarded => "invalid",
        // The thresholds don't apply to such a step, so it hasn't necessarily met them.
        StepPurpose::LightLoad if step.has_passed() => "calibration",
        _ if step.has_passed() => "pass",
        _ => "fail",
    };
    format!("{} delivered{p99}, {outcome}", write_rate(run.metrics.or_zero(metric::DELIVERED)))
}
