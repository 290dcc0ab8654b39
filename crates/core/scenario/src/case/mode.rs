//! How the nodes run: the valid combinations of `on`, `clock` and `fidelity`.

use rumormill_protocol::Error;

use crate::{BackendKind, Clock, Fidelity, Scenario};

/// A valid combination of `on`, `clock` and `fidelity`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A simulation of whole messages.
    Messages,
    /// A simulation of QUIC packets.
    Packets,
    /// Real nodes on this machine, with the stepped clock.
    Stepped,
    /// Real nodes on this machine, in real time.
    RealTime,
    /// Real nodes on several hosts, in real time.
    Hosts,
    /// Unmodified programs on this machine, in real time.
    Programs,
}

impl Mode {
    /// Whether the nodes run in the simulator, without sockets.
    pub const fn is_simulated(self) -> bool {
        matches!(self, Self::Messages | Self::Packets)
    }

    /// Whether the nodes follow the wall clock, so that a busy machine delays them.
    pub const fn is_real_time(self) -> bool {
        matches!(self, Self::RealTime | Self::Hosts | Self::Programs)
    }

    /// The value of `on`.
    pub const fn backend(self) -> BackendKind {
        match self {
            Self::Messages | Self::Packets => BackendKind::Sim,
            Self::Stepped | Self::RealTime => BackendKind::Local,
            Self::Hosts => BackendKind::Fleet,
            Self::Programs => BackendKind::Programs,
        }
    }

    /// The value of `clock`, unless the nodes are simulated.
    pub fn clock(self) -> Option<Clock> {
        (!self.is_simulated()).then_some(if self.is_real_time() { Clock::Real } else { Clock::Stepped })
    }

    /// The value of `fidelity`, if the nodes are simulated.
    pub fn fidelity(self) -> Option<Fidelity> {
        self.is_simulated().then_some(if self == Self::Packets { Fidelity::Quic } else { Fidelity::Message })
    }

    /// Treats an automatic fidelity as `message`, because the choice depends on the fault plan.
    pub(crate) fn of(scenario: &Scenario) -> Result<Self, Error> {
        match (scenario.run.on, scenario.run.clock) {
            (BackendKind::Sim, _) if scenario.run.fidelity == Fidelity::Quic => Ok(Self::Packets),
            (BackendKind::Sim, _) => Ok(Self::Messages),
            (BackendKind::Local, Clock::Real) => Ok(Self::RealTime),
            (BackendKind::Fleet, Clock::Real) => Ok(Self::Hosts),
            (BackendKind::Programs, Clock::Real) => Ok(Self::Programs),
            (BackendKind::Local, Clock::Stepped) if scenario.latency_min().is_zero() => {
                let key = if scenario.network.latency.is_zero() {
                    "network.latency"
                } else {
                    "network.between.latency"
                };
                let problem = "is 0, but the stepped clock uses the lowest latency as its step size";
                Err(Error::conflict(key, problem, "set a nonzero latency, or use `--clock real`"))
            }
            (BackendKind::Local, Clock::Stepped) => Ok(Self::Stepped),
            (BackendKind::Fleet | BackendKind::Programs, Clock::Stepped) => {
                let problem = "is \"stepped\", but external programs and remote hosts only support real time";
                Err(Error::conflict("clock", problem, "use `--clock real`"))
            }
        }
    }
}
