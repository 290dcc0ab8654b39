//! The values of the writes during a run.

use rumormill_protocol::{Key, NodeId, Random, Value};
use rumormill_results::Run;
use rumormill_scenario::Case;

use super::{change::Changes, deletes::DeletableKeys, sample::Sample, values::ValueSource};
use crate::step::ScheduledStep;

/// Supplies values for writes after boot. The sequence continues from the initial values, and across
/// measurements on the same cluster.
pub(crate) struct WrittenValues<'a> {
    source: ValueSource<'a>,
    next_number: u64,
    changes: Option<Changes<'a>>,
    pub(super) deletable: DeletableKeys,
}

impl<'a> WrittenValues<'a> {
    pub(crate) fn new(case: &'a Case) -> Self {
        let next_number = case.owner_count() as u64 * case.cluster.keys_per_node as u64;
        let changes = (case.workload.change < 1.0).then(|| Changes::new(case));
        Self { source: ValueSource::new(case), next_number, changes, deletable: DeletableKeys::default() }
    }

    /// Puts a new or altered value, which is `bytes` long unless it comes from a file.
    pub(super) fn generate(
        &mut self,
        writer: NodeId,
        key: Key,
        random: &mut Random,
        bytes: usize,
    ) -> ScheduledStep {
        let new = self.source.value(self.next_number, random, bytes);
        let altered = self.changes.as_mut().and_then(|changes| changes.alter(writer, &key, bytes));
        self.next_number += u64::from(altered.is_none());
        self.write(writer, key, altered.or(Some(new)))
    }

    /// Puts this value, or deletes the key if there is none.
    pub(super) fn write(&mut self, writer: NodeId, key: Key, value: Option<Value>) -> ScheduledStep {
        if let Some(changes) = &mut self.changes {
            changes.record(writer, &key, value.as_ref());
        }
        ScheduledStep::Write { writer, key, value }
    }

    /// Describes the values in a finished run's result, and warns if there were too few values or keys.
    pub(crate) fn report(&self, case: &Case, run: &mut Run) {
        run.conditions.workload.changed_fraction = self.changes.as_ref().and_then(Changes::fraction);
        run.verdict.extend(self.deletable.problem());

        let ValueSource::File(file) = self.source else { return };
        let sample = Sample::new(file.cycle(), self.next_number as usize);
        let problem = sample.and_then(|sample| sample.problem(case, run));

        if run.conditions.workload.values.is_empty() {
            return;
        }
        run.conditions.workload.value_file = Some(file.stats());
        if let Some((error, problem)) = problem {
            run.details.repeated_values_error = error;
            run.verdict.add(problem);
        }
    }
}
