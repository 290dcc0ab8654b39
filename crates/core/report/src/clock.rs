//! The words for the clock of real nodes.

use rumormill_metrics::RunResult;
use rumormill_scenario::Clock;

/// The clock of the real nodes of a result. All variants with real nodes have the same one.
pub(crate) fn of(result: &RunResult) -> Option<Clock> {
    result.variants.iter().find_map(|variant| variant.clock)
}

/// The name of a clock in a title.
pub(crate) const fn name(clock: Clock) -> &'static str {
    match clock {
        Clock::Real => "real time",
        Clock::Stepped => "stepped clock",
    }
}

/// The sentence that explains a clock.
pub(crate) const fn meaning(clock: Clock) -> &'static str {
    match clock {
        Clock::Real => "The nodes ran in real time, so the times include the delays of their machines.",
        Clock::Stepped => {
            "With the stepped clock, the times come from the network model, as if each node had its own fast machine."
        }
    }
}
