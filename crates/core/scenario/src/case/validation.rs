//! The steps that turn settings into a [`Case`].

use rumormill_protocol::{Error, Features};

use super::{fidelity, rules, validated::Case, writers};
use crate::{FaultPlan, Fidelity, Mode, Scenario};

impl Case {
    /// Validates complete settings, and plans their writers, faults and churn.
    pub(crate) fn new(scenario: Scenario, skipped: Features) -> Result<Self, Error> {
        rules::check(&scenario)?;
        let mode = Mode::of(&scenario)?;
        let writers = writers::select(&scenario)?;
        let plan = FaultPlan::new(&scenario, writers::protected(&scenario, &writers))?;

        let case = Self::unchecked(scenario, plan, skipped, mode, writers);
        rules::check_planned(&case)?;

        // The choice depends on the plan. Record it, so that saved runs and derived cases keep it.
        if mode.is_simulated() && case.run.fidelity == Fidelity::Auto {
            return case.with_default_fidelity(fidelity::choose(&[&case], false));
        }
        Ok(case)
    }
}
