//! The `steady_after` key of a recipe.
//!
//! A [recipe](crate::Recipe) is a TOML file that describes how to run a third-party program as a node.

use std::{collections::BTreeMap, time::Duration};

use rumormill_protocol::{Error, parse_duration, subject::WarmUp};
use serde::Deserialize;

const MAX_TIME: Duration = Duration::from_secs(3_600);

/// Time until all of a node's periodic traffic has started, optionally by cluster size.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "RawSteadyAfter")]
pub struct SteadyAfter {
    /// Keyed by the largest cluster size that each duration applies to.
    times: BTreeMap<usize, Duration>,
}

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "invalid value for `steady_after`, \
         expected a duration such as \"2m\", or a table such as { 32 = \"1m\", 64 = \"90s\" }"
)]
enum RawSteadyAfter {
    Always(String),
    BySize(BTreeMap<String, String>),
}

impl TryFrom<RawSteadyAfter> for SteadyAfter {
    type Error = Error;

    fn try_from(given: RawSteadyAfter) -> Result<Self, Error> {
        let given = match given {
            RawSteadyAfter::Always(time) => BTreeMap::from([(usize::MAX.to_string(), time)]),
            RawSteadyAfter::BySize(times) => times,
        };

        let mut times = BTreeMap::new();
        for (nodes, time) in given {
            let size = nodes.parse().ok().ok_or_else(|| {
                Error::input(format!("invalid cluster size `{nodes}` in `steady_after`, expected an integer"))
            })?;
            let parsed = parse_duration(&time).ok().filter(|time| *time <= MAX_TIME);
            let parsed = parsed.ok_or_else(|| {
                Error::input(format!(
                    "invalid value `{time}` for `steady_after`, \
                     expected a duration of at most 1h, such as \"2m\""
                ))
            })?;
            times.insert(size, parsed);
        }

        Ok(Self { times })
    }
}

impl WarmUp for SteadyAfter {
    /// Sizes beyond the table use its last entry.
    fn warm_up(&self, nodes: usize, _writes_per_second: f64) -> Duration {
        let fitting = self.times.range(nodes..).next().or_else(|| self.times.last_key_value());
        fitting.map_or(Duration::ZERO, |(_, time)| *time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recipe::Recipe;

    fn parse(steady_after: &str) -> Result<SteadyAfter, String> {
        let text = format!("start = 'a'\nready = 'up'\nsteady_after = {steady_after}");
        let recipe = Recipe::parse(&text).map_err(|error| format!("{error:#}"))?;
        Ok(recipe.steady_after.expect("`steady_after` should be set"))
    }

    /// memberlist waits for a random time of up to one interval, and then for one interval. Above 32 nodes,
    /// each doubling adds an interval.
    #[test]
    fn memberlist_is_steady_after_the_first_full_exchange_of_each_node() {
        let seconds = |program: &str, nodes: usize| {
            let (_, recipe) = Recipe::load(program).expect("built in");
            recipe.steady_after.expect("`steady_after` should be set").warm_up(nodes, 0.0).as_secs()
        };
        assert_eq!(
            [3, 32, 33, 64, 100, 1_000].map(|nodes| seconds("serf", nodes)),
            [60, 60, 90, 90, 120, 210]
        );
        for program in ["nomad", "alertmanager"] {
            assert_eq!([20, 50, 100].map(|nodes| seconds(program, nodes)), [120, 180, 240]);
        }
    }

    #[test]
    fn errors_name_the_invalid_value_and_keep_their_hint() {
        assert_eq!(parse("'90s'").map(|steady| steady.warm_up(500, 0.0)), Ok(Duration::from_secs(90)));
        for (mistake, problem) in
            [("60", "`steady_after`"), ("'soon'", "`soon`"), ("'2h'", "`2h`"), ("{ few = '1m' }", "`few`")]
        {
            let found = parse(mistake).expect_err("input should be rejected");
            assert!(found.contains(problem), "{found}");
            assert!(found.contains(", "), "{found}");
        }
    }
}
