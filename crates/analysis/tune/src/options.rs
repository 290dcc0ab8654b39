//! The options of a search, and the limits that follow from them.

use std::{path::Path, time::Duration};

use rumormill_harness::{Error, Registry};
use rumormill_scenario::ScenarioBuilder;
use rumormill_sweep::files::NewDirectory;

/// The longest time for `--detect-within`.
const DETECTION_MAX: Duration = Duration::from_secs(600);

/// A request for better settings.
pub struct Tune<'a> {
    /// The protocols.
    pub registry: &'a Registry,
    /// The scenario with the current settings, in virtual time.
    pub builder: ScenarioBuilder,
    /// Each node stops for this time once an hour, besides the faults of the scenario.
    pub pause: Option<Duration>,
    /// The limit for the time until all nodes know of a dead node, at most 600 s. Only a search for Redis or Valkey can do without it.
    pub detect_within: Option<Duration>,
    /// The limit for live nodes that are declared dead per hour, in the whole cluster. `None` means 1.
    pub false_deaths_per_hour: Option<f64>,
    /// The same for each run, if a fault happens once. `None` means 0.1.
    pub false_deaths_per_incident: Option<f64>,
    /// An empty directory for the report. `None` means a new one under `runs/`.
    pub out: Option<&'a Path>,
    /// The commit of the measuring program, for the kept results.
    pub commit: &'a str,
}

/// The limits that settings must keep.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// In seconds.
    pub(crate) detection_seconds: f64,
    /// Per hour or per incident.
    pub(crate) false_deaths: f64,
}

impl Limits {
    pub(crate) fn are_kept(self, detection: f64, false_deaths: f64) -> bool {
        detection <= self.detection_seconds && false_deaths <= self.false_deaths
    }
}

impl Tune<'_> {
    /// Locks the directory for the report.
    pub(crate) fn claim_directory(&self) -> Result<NewDirectory, Error> {
        NewDirectory::claim(self.out, "tune")
    }

    /// The limits, whose false deaths count per hour or per incident.
    pub(crate) fn limits(&self, is_incident: bool) -> Result<Limits, Error> {
        let Some(detect_within) = self.detect_within else {
            return Err(Error::BadInput("--detect-within is missing: give a time such as 20s".into()));
        };
        let per_hour = self.false_deaths_per_hour;
        let (option, false_deaths) = match is_incident {
            true => ("--false-deaths-per-incident", self.false_deaths_per_incident.unwrap_or(0.1)),
            false => ("--false-deaths-per-hour", per_hour.unwrap_or(1.0)),
        };
        let problem = if is_incident && per_hour.is_some() {
            format!("--false-deaths-per-hour: the scenario has a fault that happens once, so use {option}")
        } else if detect_within.is_zero() {
            "--detect-within 0s: give a time above 0, such as 10s".to_owned()
        } else if detect_within > DETECTION_MAX {
            format!("--detect-within: give at most {}s", DETECTION_MAX.as_secs())
        } else if !(0.0..f64::INFINITY).contains(&false_deaths) {
            format!("{option} {false_deaths}: give a number from 0, such as 1")
        } else {
            return Ok(Limits { detection_seconds: detect_within.as_secs_f64(), false_deaths });
        };
        Err(Error::BadInput(problem))
    }
}
