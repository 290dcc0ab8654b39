//! Chooses the clock for nodes that are not simulated: the wall clock, or the stepped clock, a virtual clock
//! that advances only when all nodes are idle.
//!
//! All runs of a command share one clock, which is recorded in the saved scenario.

use rumormill_harness::Error;
use rumormill_scenario::{Clock, Scenario, ScenarioBuilder};

use crate::options::BackendOptions;

/// Which clocks a command supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockPolicy {
    /// Defaults to the stepped clock, but allows either.
    PreferStepped,
    /// Requires the wall clock. The string names the responsible command or option in error messages.
    RequireWallClock(&'static str),
}

/// Sets the `clock` key unless the user already has. Set `has_unsimulated_variant` for a comparison such as
/// `--backends sim,local`, where one variant needs a clock even though the shared scenario selects the
/// simulator.
///
/// # Errors
/// If the requested clock isn't supported.
pub(crate) fn choose(
    rule: ClockPolicy,
    has_unsimulated_variant: bool,
    builder: &mut ScenarioBuilder,
    options: &BackendOptions,
) -> Result<(), Error> {
    let matrix = builder.clone().into_matrix()?;
    let scenarios = matrix.points.iter().map(|point| &point.scenario);
    let unsimulated: Vec<_> =
        scenarios.filter(|scenario| has_unsimulated_variant || scenario.clock().is_some()).collect();
    let Some(first) = unsimulated.first() else {
        let problem = "`--clock` only applies to real nodes, not to simulations\n\
            hint: remove `--clock`, or use `--on local`";
        return if options.clock.is_some() { Err(Error::BadInput(problem.into())) } else { Ok(()) };
    };

    let rule = if options.processes.is_some_and(|processes| processes > 1) {
        ClockPolicy::RequireWallClock("`--processes`")
    } else if unsimulated.iter().any(|scenario| scenario.run.on.needs_real_time()) {
        ClockPolicy::RequireWallClock("this backend")
    } else {
        rule
    };
    if first.has_explicit_clock {
        return check_explicit(rule, &unsimulated);
    }

    let clock = match rule {
        ClockPolicy::RequireWallClock(_) => Clock::Real,
        ClockPolicy::PreferStepped => Clock::Stepped,
    };
    Ok(builder.set(&format!("clock={clock}"))?)
}

fn check_explicit(rule: ClockPolicy, scenarios: &[&Scenario]) -> Result<(), Error> {
    let has = |clock| scenarios.iter().any(|scenario| scenario.run.clock == clock);
    let problem = match rule {
        _ if !has(Clock::Stepped) => return Ok(()),
        ClockPolicy::RequireWallClock(cause) => {
            format!("{cause} doesn't support the stepped clock\nhint: use `--clock real`")
        }
        _ if has(Clock::Real) => "cannot sweep over `matrix.clock`, because all runs share one clock\n\
            hint: run the command once for each `--clock`"
            .to_owned(),
        _ => return Ok(()),
    };
    Err(Error::BadInput(problem))
}
