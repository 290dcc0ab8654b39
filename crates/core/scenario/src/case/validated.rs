//! The [`Case`] type. Its fields are private to this file, so nothing can change a case after validation.

use rumormill_protocol::{Error, Features, NodeId};

use crate::{FaultPlan, Fidelity, Mode, Scenario};

/// Complete and validated settings, with everything that follows from them. It dereferences to its [`Scenario`] for
/// reading only, so to change a setting, [derive](Self::derive) another case.
///
/// ```compile_fail,E0594
/// fn reseed(case: &mut rumormill_scenario::Case) {
///     case.run.seed = 2;
/// }
/// ```
#[derive(Clone, Debug, derive_more::Deref)]
pub struct Case {
    #[deref]
    scenario: Scenario,
    plan: FaultPlan,
    skipped: Features,
    mode: Mode,
    has_default_fidelity: bool,
    writers: Vec<NodeId>,
}

impl Case {
    /// Only for [`Case::new`], which checks it.
    pub(super) const fn unchecked(
        scenario: Scenario,
        plan: FaultPlan,
        skipped: Features,
        mode: Mode,
        writers: Vec<NodeId>,
    ) -> Self {
        Self { scenario, plan, skipped, mode, has_default_fidelity: false, writers }
    }

    /// Returns the case with what `auto` stands for.
    pub(crate) fn with_default_fidelity(&self, fidelity: Fidelity) -> Result<Self, Error> {
        Ok(Self { has_default_fidelity: true, ..self.derive(|scenario| scenario.run.fidelity = fidelity)? })
    }

    /// Whether the nodes are simulated at a fidelity that `auto` chose.
    pub const fn has_default_fidelity(&self) -> bool {
        self.has_default_fidelity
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
        let keeps_fidelity = scenario.run.fidelity == self.run.fidelity;
        let mut case = Self::new(scenario, self.skipped)?;
        case.has_default_fidelity |= self.has_default_fidelity && keeps_fidelity;
        Ok(case)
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

impl PartialEq for Case {
    /// Compares the settings, whether they were set explicitly or not.
    fn eq(&self, other: &Self) -> bool {
        (&self.scenario, self.skipped) == (&other.scenario, other.skipped)
    }
}
