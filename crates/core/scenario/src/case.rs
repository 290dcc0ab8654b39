//! A scenario that is ready to run.

use std::ops::Deref;

use rumormill_protocol::{Error, Features, NodeId};

use crate::{FaultPlan, Fidelity, Mode, Scenario, rules};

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
    pub(crate) scenario: Scenario,
    pub(crate) plan: FaultPlan,
    pub(crate) skipped: Features,
    mode: Mode,
    writers: Vec<NodeId>,
}

impl Case {
    /// Validates complete settings, and plans their writers, faults and churn.
    pub(crate) fn new(scenario: Scenario) -> Result<Self, Error> {
        rules::check(&scenario)?;
        let mut case = Self {
            mode: Mode::of(&scenario)?,
            writers: scenario.select_writers()?,
            plan: FaultPlan::default(),
            skipped: Features::empty(),
            scenario,
        };
        case.plan = FaultPlan::new(&case)?;
        rules::check_planned(&case)?;

        // Record the choice, so that saved runs and derived cases keep it.
        if case.mode.is_simulated() && case.run.fidelity == Fidelity::Auto {
            case.scenario.run.fidelity = case.auto_fidelity();
            case.mode = Mode::of(&case)?;
        }
        Ok(case)
    }

    /// Returns a case with other settings. Defaults that this one has resolved don't adapt to the change.
    ///
    /// # Errors
    /// If the changed settings are invalid.
    pub fn derive(&self, change: impl FnOnce(&mut Scenario)) -> Result<Self, Error> {
        let mut scenario = self.scenario.clone();
        change(&mut scenario);
        Ok(Self { skipped: self.skipped, ..Self::new(scenario)? })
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
}

impl Deref for Case {
    type Target = Scenario;

    #[inline]
    fn deref(&self) -> &Scenario {
        &self.scenario
    }
}
