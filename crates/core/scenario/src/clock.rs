//! The `clock` key. Nodes outside the simulator run on either the wall clock or the stepped clock, a virtual
//! clock that advances only when all nodes are idle.

use rumormill_protocol::{Error, choices};

use crate::Scenario;

choices! {
    /// The clock that drives real nodes.
    pub enum Clock {
        /// Wall-clock time. Latencies include the machine's scheduling delays.
        Real = "real",
        /// Virtual time that advances only when all nodes are idle. Latencies come from the network model.
        Stepped = "stepped",
    }
}

impl Scenario {
    /// The clock that drives the nodes, or `None` in a simulation.
    pub fn clock(&self) -> Option<Clock> {
        (!self.run.on.has_virtual_time()).then_some(self.run.clock)
    }

    /// Checks that the backend and network support the selected clock.
    ///
    /// # Errors
    /// If the stepped clock is combined with out-of-process nodes or a zero-latency link.
    pub fn check_clock(&self) -> Result<(), Error> {
        if self.clock() != Some(Clock::Stepped) {
            return Ok(());
        }

        if self.run.on.needs_real_time() {
            let problem =
                "is \"stepped\", but external programs and remote hosts only support real time".to_owned();
            return Err(Error::conflict("clock", problem, "use `--clock real`"));
        }

        if self.latency_min().is_zero() {
            let key =
                if self.network.latency.is_zero() { "network.latency" } else { "network.between.latency" };
            let problem = "is 0, but the stepped clock uses the lowest latency as its step size".to_owned();
            return Err(Error::conflict(key, problem, "set a nonzero latency, or use `--clock real`"));
        }

        Ok(())
    }
}
