//! Chooses the search that fits a scenario.

use rumormill_harness::Error;
use rumormill_models::{CassandraSettings, MemberlistSettings, ValkeySettings};
use rumormill_report::Per;
use rumormill_scenario::Scenario;
use rumormill_sweep::SweepProgress;

use crate::{Recommendation, Tune, failover, incident, steady, threshold};

/// Whether the protocol of a scenario has the probes and suspicions of memberlist, which [`Tune::run`] can change.
pub fn tunes_suspicions(scenario: &Scenario) -> bool {
    scenario.node.is::<MemberlistSettings>()
}

impl Tune<'_> {
    /// Searches for the best settings.
    ///
    /// # Errors
    /// If the scenario or a limit cannot be tuned, if a simulation fails, or if the user interrupts the search.
    pub fn run(&self, progress: &mut dyn SweepProgress) -> Result<Recommendation, Error> {
        let cells = self.builder.clone().into_matrix()?.cells;
        if cells.len() > 1 {
            return Err(Error::BadInput(
                "the scenario has a [matrix], and tune takes one scenario: leave it out".into(),
            ));
        }
        let scenario = &cells[0].scenario;
        if scenario.epidemic.is_some() {
            let problem = "spread makes the scenario an epidemic, and tune is for clusters: use run";
            return Err(Error::BadInput(problem.into()));
        }
        if scenario.node.is::<ValkeySettings>() {
            return failover::recommend(self, progress);
        }
        let is_cassandra = scenario.node.is::<CassandraSettings>();
        if !tunes_suspicions(scenario) && !is_cassandra {
            let protocol = &scenario.protocol;
            return Err(Error::BadInput(format!(
                "protocol is {protocol}, and tune supports only products that use memberlist, Cassandra, Redis and Valkey: add --protocol consul, swarm, loki, cassandra or redis"
            )));
        }
        let is_incident = self.false_deaths_per_incident.is_some() || incident::is_incident(scenario);
        let limits = self.limits(is_incident)?;
        if is_incident && self.pause.is_some() {
            let problem = "--stress pause: the scenario has a fault that happens once, so give the pause as a [[fault]]";
            return Err(Error::BadInput(problem.into()));
        }
        if is_cassandra {
            let per = if is_incident { Per::Incident } else { Per::Hour };
            return threshold::recommend(self, limits, per, progress);
        }
        if is_incident {
            return incident::recommend(self, limits, progress);
        }
        steady::recommend(self, limits, scenario.run.seed, progress)
    }
}
