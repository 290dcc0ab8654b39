//! Chooses the clock of real nodes. All runs of one command have the same one, and its kept scenario names it.

use rumormill_harness::Error;
use rumormill_scenario::{Clock, Scenario, ScenarioBuilder};

use crate::options::BackendOptions;

/// The rule by which a command chooses the clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockRule {
    /// The stepped clock, unless the user names the other one.
    Stepped,
    /// Always real time, because of the named command or option.
    Real(&'static str),
}

/// Sets the key `clock` if it is missing. `has_real_variant` is true if a variant has real nodes,
/// whatever backend the scenario names.
///
/// # Errors
/// If the nodes cannot have the clock that the user names.
pub(crate) fn choose(
    rule: ClockRule,
    has_real_variant: bool,
    builder: &mut ScenarioBuilder,
    options: &BackendOptions,
) -> Result<(), Error> {
    let matrix = builder.clone().into_matrix()?;
    let scenarios = matrix.points.iter().map(|point| &point.scenario);
    let real: Vec<_> = scenarios
        .filter(|scenario| scenario.epidemic.is_none() && has_real_variant || scenario.clock().is_some())
        .collect();
    let Some(first) = real.first() else {
        let problem = "--clock is an option of real nodes, and a simulation has virtual time: leave it out, or add --on local";
        return if options.clock.is_some() { Err(Error::BadInput(problem.into())) } else { Ok(()) };
    };
    let rule = if options.processes.is_some_and(|processes| processes > 1) {
        ClockRule::Real("--processes")
    } else if real.iter().any(|scenario| scenario.run.on.needs_real_time()) {
        ClockRule::Real("this backend")
    } else {
        rule
    };
    if first.has_explicit_clock {
        return check_named(rule, &real);
    }
    let clock = match rule {
        ClockRule::Real(_) => Clock::Real,
        ClockRule::Stepped => Clock::Stepped,
    };
    Ok(builder.set(&format!("clock={clock}"))?)
}

fn check_named(rule: ClockRule, scenarios: &[&Scenario]) -> Result<(), Error> {
    let has = |clock| scenarios.iter().any(|scenario| scenario.run.clock == clock);
    let problem = match rule {
        _ if !has(Clock::Stepped) => return Ok(()),
        ClockRule::Real(cause) => {
            format!("clock is \"stepped\", but {cause} always uses real time: use --clock real")
        }
        _ if has(Clock::Real) => "matrix.clock has both clocks, but all runs of one command have the same: \
            repeat the command with --clock"
            .to_owned(),
        _ => return Ok(()),
    };
    Err(Error::BadInput(problem))
}
