//! The [`Case`] type. Its fields are private to this file, so nothing can change a case after validation.

use std::ops::Deref;

use rumormill_protocol::{Error, Features, NodeId};

use crate::{
    FaultPlan, Fidelity, Mode, Scenario,
    case::{rules, writers},
};

/// Complete and validated settings, with everything that follows from them. It dereferences to its [`Scenario`] for
/// reading only, so to change a setting, [derive](Self::derive) another case.
///
/// ```compile_fail,E0594
/// fn reseed(case: &mut rumormill_scenario::Case) {
///     case.run.seed = 2;
/// }
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    scenario: Scenario,
    plan: FaultPlan,
    skipped: Features,
    mode: Mode,
    writers: Vec<NodeId>,
}

impl Case {
    /// Validates complete settings, and plans their writers, faults and churn.
    pub(crate) fn new(scenario: Scenario, skipped: Features) -> Result<Self, Error> {
        rules::check(&scenario)?;
        let mode = Mode::of(&scenario)?;
        let writers = writers::select(&scenario)?;
        let plan = FaultPlan::new(&scenario, writers::protected(&scenario, &writers))?;

        let case = Self { scenario, plan, skipped, mode, writers };
        rules::check_planned(&case)?;

        // The choice depends on the plan. Record it, so that saved runs and derived cases keep it.
        if mode.is_simulated() && case.run.fidelity == Fidelity::Auto {
            return case.derive(|scenario| scenario.run.fidelity = case.auto_fidelity());
        }
        Ok(case)
    }

    /// The nodes that this case ends with, under settings that have no faults or churn.
    pub(super) fn without_events(&self, scenario: Scenario) -> Self {
        let plan =
            FaultPlan { seeds: self.plan.seeds.clone(), nodes: self.plan.nodes, ..FaultPlan::default() };
        Self { scenario, plan, writers: self.writers.clone(), ..*self }
    }

    /// Returns a case with other settings. Defaults that this one has resolved don't adapt to the change.
    ///
    /// # Errors
    /// If the changed settings are invalid.
    pub fn derive(&self, change: impl FnOnce(&mut Scenario)) -> Result<Self, Error> {
        let mut scenario = self.scenario.clone();
        change(&mut scenario);
        Self::new(scenario, self.skipped)
    }

    /// How the nodes run.
    pub const fn mode(&self) -> Mode {
        self.mode
    }

    /// The schedule of faults and churn.
    pub const fn plan(&self) -> &FaultPlan {
        &self.plan
    }

    /// The writers in the initial cluster, sorted.
    pub fn writers(&self) -> &[NodeId] {
        &self.writers
    }

    /// What was removed from the settings, because the program under test doesn't support it.
    pub const fn skipped(&self) -> Features {
        self.skipped
    }

    /// The total node count, including nodes that join later.
    pub const fn total_nodes(&self) -> usize {
        self.plan.nodes
    }

    /// Maps each node ID to an index into [`zones`](Scenario::zones). Empty without zones.
    ///
    /// Zones are interleaved, which spreads the seed nodes across them. Nodes that join later are distributed
    /// in the same proportions.
    pub fn zone_of_nodes(&self) -> Vec<u8> {
        self.zone_of_first(self.total_nodes())
    }
}

impl Deref for Case {
    type Target = Scenario;

    #[inline]
    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}
