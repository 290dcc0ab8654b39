//! Matches what a case asks of its nodes with what the subject supports.

use rumormill_protocol::{Error, Features, Observations, Subject, Transport};

use crate::{Case, FaultKind, Mode, PlannedFault, ProtocolSettings, RUMORMILL, Scenario, Trace};

/// What a fault asks of its nodes.
const fn feature_of(kind: FaultKind) -> Features {
    match kind {
        FaultKind::JoinStorm => Features::JOINS,
        FaultKind::Leave => Features::LEAVES,
        FaultKind::Crash => Features::CRASHES,
        FaultKind::Block => Features::BLOCK_FAULTS,
        _ if kind.affects_clocks() => Features::CLOCK_FAULTS,
        _ => Features::empty(),
    }
}

impl Case {
    /// What the case needs but the subject lacks.
    pub fn unsupported(&self) -> Features {
        let workload = &self.workload;
        let has_traced_deletes = self.traced_workload().is_some_and(|trace| trace.outline.has_deletes);
        let uses = [
            (Features::WRITES, self.has_writes()),
            (Features::SHARED_KEYS, workload.hot_keys > 0),
            (Features::DELETES, workload.delete_fraction > 0.0 || has_traced_deletes),
            (Features::PROPOSALS, workload.proposals_per_second > 0.0),
            (Features::JOINS, !self.plan().joins.is_empty()),
            (Features::LEAVES, !self.plan().leaves.is_empty()),
        ];

        let of_workload = uses.into_iter().filter_map(|(feature, is_used)| is_used.then_some(feature));
        let of_faults = self.plan().faults.iter().map(|fault| feature_of(fault.kind));
        Features::from_iter(of_workload.chain(of_faults)) - self.subject().supports
    }

    /// Checks that the subject can run the case. Two things pass although it can't: random deletes, which count as
    /// rejected writes, and proposals if one of the `compared` cases supports them.
    ///
    /// # Errors
    /// Names what is unsupported.
    pub fn check_support<'a>(&self, mut compared: impl Iterator<Item = &'a Self>) -> Result<(), Error> {
        let Subject { name, transport, supports, .. } = self.subject();
        let mode = self.mode();
        let mut unsupported = self.unsupported();
        if self.traced_workload().is_none() {
            unsupported -= Features::DELETES;
        }

        let finds_addresses =
            *transport == Some(Transport::Quic) || supports.contains(Features::ADDRESS_CHANGES);
        let has_packets = *transport == Some(Transport::UdpAndTcp) || mode != Mode::Messages;
        Err(if let Some((feature, _)) = (unsupported - Features::PROPOSALS).iter_names().next() {
            self.unsupported_error(&feature.to_lowercase().replace('_', " "))
        } else if self.plan().faults.iter().any(PlannedFault::changes_address)
            && !(mode.is_simulated() && finds_addresses)
        {
            let problem = format!("is \"new\", but {name} cannot change addresses on `{}`", mode.backend());
            let hint =
                format!("simulate {RUMORMILL} or memberlist, as in `run --on sim --protocol memberlist`");
            Error::conflict("fault.address", problem, hint)
        } else if self.faults.iter().any(|fault| fault.kind == FaultKind::Filter) && !has_packets {
            let problem = format!("is \"filter\", but {name} has no packets to filter at message fidelity");
            Error::conflict("fault.kind", problem, "set `fidelity` to \"quic\"")
        } else if unsupported.contains(Features::PROPOSALS)
            && !compared.any(|other| other.subject().supports.contains(Features::PROPOSALS))
        {
            let problem = format!(
                "is {}, but consensus is not supported by {name}",
                self.workload.proposals_per_second
            );
            let hint = format!("use `--protocol {RUMORMILL}`, or remove the key");
            Error::conflict("workload.proposals_per_second", problem, hint)
        } else {
            return Ok(());
        })
    }

    /// The error for `events` that the subject can't perform.
    pub fn unsupported_error(&self, events: &str) -> Error {
        let source = if self.workload.trace.is_some() { "trace" } else { "scenario" };
        Error::input(format!("the {source} has {events}, which {} doesn't support", self.subject().name))
            .hint(format!("remove them from the {source}"))
    }
}

/// Removes what a program doesn't support, so that it can still be compared on the rest. The events of a trace stay,
/// because they depend on each other.
pub(crate) fn remove(scenario: &mut Scenario, features: Features) {
    let Scenario { workload, node: ProtocolSettings { subject, .. }, .. } = scenario;
    if features.contains(Features::WRITES) && !workload.trace.as_ref().is_some_and(Trace::is_workload) {
        workload.writes_per_second = 0.0;
        scenario.stages.clear();
        scenario.writes.clear();
        subject.reports -= Observations::WRITES;
    }
    if features.contains(Features::SHARED_KEYS) {
        workload.hot_keys = 0;
    }
    if features.intersects(Features::JOINS | Features::LEAVES) {
        subject.reports -= Observations::CHURN;
    }

    for (feature, amount) in [
        (Features::DELETES, &mut workload.delete_fraction),
        (Features::PROPOSALS, &mut workload.proposals_per_second),
        (Features::JOINS, &mut workload.joins_per_second),
        (Features::LEAVES, &mut workload.leaves_per_second),
    ] {
        if features.contains(feature) {
            *amount = 0.0;
        }
    }
    scenario.faults.retain(|fault| !features.intersects(feature_of(fault.kind)));
    scenario.phases.crash_round &= subject.supports.contains(Features::CRASHES);
}
