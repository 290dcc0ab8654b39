//! The limits of `--require`: those that each step has to keep, and those for the answer.

use std::fmt;

use rumormill_harness::Error;
use rumormill_metrics::{Family, Limit};
use rumormill_protocol::{Unit, parse_number, parse_share};

/// The limit of a step, unless the user limits the time of writes.
const DEFAULT_LIMIT: &str = "convergence-p99 <= 1s";

/// The name of the answer in a limit.
const SUSTAINED: &str = "sustained";

/// The limits of a load test.
#[derive(Clone, Debug)]
pub struct LoadLimits {
    /// The limits that a step has to keep. Never empty.
    pub step: Vec<Limit>,
    /// The limits of the sustained rate.
    pub sustained: Vec<SustainedLimit>,
}

impl LoadLimits {
    /// Parses the values of `--require`.
    ///
    /// # Errors
    /// If a text is no limit, or needs a second result.
    pub fn parse(texts: &[String]) -> Result<Self, Error> {
        let mut limits = Self { step: Vec::new(), sustained: Vec::new() };
        for text in texts {
            if text.trim_start().starts_with(SUSTAINED) {
                limits.sustained.push(SustainedLimit::parse(text, false)?);
            } else {
                let limit = Limit::parse(text, false);
                limits
                    .step
                    .push(limit.map_err(|error| Error::BadInput(format!("--require \"{text}\" {error}")))?);
            }
        }
        if !limits
            .step
            .iter()
            .any(|limit| limit.metric().family == Family::Convergence && limit.metric().unit == Unit::Micros)
        {
            limits.step.push(Limit::parse(DEFAULT_LIMIT, false).expect("the default is valid"));
        }
        Ok(limits)
    }
}

/// A lower limit of the sustained rate, such as `sustained >= 200` or `sustained >= -10%`.
#[derive(Clone, Debug)]
pub struct SustainedLimit {
    bound: RateBound,
    /// Whether a rate that equals the bound breaks the limit.
    is_strict: bool,
    text: String,
}

#[derive(Clone, Copy, Debug)]
enum RateBound {
    WritesPerSecond(f64),
    /// The change from an earlier result: -0.1 means 10 % less.
    Change(f64),
}

impl SustainedLimit {
    /// Parses a limit. A change such as `-10%` is allowed only if `compares` is set.
    ///
    /// # Errors
    /// If the text has another form.
    pub fn parse(text: &str, compares: bool) -> Result<Self, Error> {
        Self::read(text.trim(), compares).ok_or_else(|| {
            let or_change = if compares { " or 'sustained >= -10%'" } else { "" };
            Error::BadInput(format!(
                "--require \"{text}\": give the lowest rate, such as 'sustained >= 200'{or_change}"
            ))
        })
    }

    fn read(text: &str, compares: bool) -> Option<Self> {
        let rest = text.strip_prefix(SUSTAINED)?.trim_start().strip_prefix('>')?;
        let value = rest.trim_start_matches('=').trim();
        let bound = if compares && value.starts_with(['+', '-']) {
            RateBound::Change(parse_share(value).ok()?)
        } else {
            let number = value.trim_end_matches("/s").trim_end_matches("writes").trim_end();
            RateBound::WritesPerSecond(parse_number(number).ok().filter(|rate| *rate >= 0.0)?)
        };
        Some(Self { bound, is_strict: !rest.starts_with('='), text: text.to_owned() })
    }

    /// Whether a rate keeps the limit. `old_rate` is that of an earlier result, and only a limit of a change uses it.
    pub fn is_kept(&self, rate: f64, old_rate: f64) -> bool {
        let least = match self.bound {
            RateBound::WritesPerSecond(least) => least,
            RateBound::Change(change) => old_rate + old_rate * change,
        };
        if self.is_strict { rate > least } else { rate >= least }
    }
}

/// The limit as the user wrote it.
impl fmt::Display for SustainedLimit {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_of_the_rate_leaves_the_default_limit_of_steps() {
        let limits = LoadLimits::parse(&["sustained >= 1,200 writes/s".to_owned()]).expect("a valid limit");
        assert_eq!(limits.step[0].to_string(), DEFAULT_LIMIT);
        assert!(limits.sustained[0].is_kept(1_200.0, 0.0) && !limits.sustained[0].is_kept(1_100.0, 0.0));
    }

    #[test]
    fn only_a_comparison_can_limit_a_change() {
        let limit = SustainedLimit::parse("sustained >= -10%", true).expect("a valid limit");
        assert!(limit.is_kept(90.0, 100.0) && !limit.is_kept(89.0, 100.0));
        assert!(SustainedLimit::parse("sustained >= -10%", false).is_err());
        assert!(SustainedLimit::parse("sustained <= 200", false).is_err());
    }
}
