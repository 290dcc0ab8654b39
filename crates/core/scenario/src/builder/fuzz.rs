//! Feeds the builder random layers. Set `PROPTEST_CASES` for a longer campaign.

use proptest::{
    prelude::*,
    sample::{Index, select},
    test_runner::RngSeed,
};

use crate::{ScenarioBuilder, changed_settings, keys, settings::built_in::presets, testing, unused_keys};

/// Values at the edges of each syntax, and values with the wrong shape.
const VALUES: &str = r#"0; 1; 2; 7; 64; -1; 0.5; 1e308; nan; 9223372036854775807; true; 1979-05-27;
    ""; "é"; "0s"; "1ms"; "3s"; "1day";
    "0%"; "50%"; "100%"; "1kB"; "1/node"; "1/0s"; "1kbit"; "none"; "auto"; "leader"; "0-3";
    "zone:a"; "foca"; "memberlist"; "a.toml"; "1,a,joins\n"; "ms,a,b\na,,1\n"; []; [0, 1]; [[0], [1]];
    ["a", "b"]; [{}]; {}; {sim = {}}; {nodes = [3]}; [{at = "1s"}]; [{name = "a", nodes = "100%"}];
    [{nodes = 1, node = {fanout = 2}}]; [{zones = ["a", "a"], loss = 1}]"#;

/// A key or its table, with one or two values.
fn settings() -> impl Strategy<Value = (String, Vec<String>)> {
    select(keys(&testing::protocols())).prop_flat_map(|key| {
        let table = key.table().map_or("matrix", |table| &table.path).to_owned();
        let indexed = key.path.replace('.', ".2.");
        let path = prop_oneof![8 => Just(key.path.clone()), 1 => Just(table), 1 => Just(indexed)];
        let edges = Vec::from_iter(VALUES.split(';').map(|value| value.trim().to_owned()));
        let mut likely = Vec::from_iter(key.values.iter().map(|(name, _)| format!("{name:?}")));
        likely.extend(key.default.into_iter().chain(["1", "'3s'"].map(str::to_owned)));
        (path, prop::collection::vec(prop_oneof![select(edges), select(likely)], 1..3))
    })
}

fn config() -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_matrix_is_rejected_or_prints_a_file_with_the_same_cases(
        name in select(Vec::from_iter(presets::presets())),
        settings in prop::collection::vec(settings(), 1..16),
    ) {
        let mut builder = testing::preset(name);
        for (path, values) in settings {
            let mut next = builder.clone();
            let applied = match &values[..] {
                [only] => next.set(&format!("{path}={only}")),
                several => next.overlay(&format!("matrix.'{path}' = [{}]", several.join(", "))),
            };
            if applied.is_ok() {
                builder = next;
            }
        }
        let Ok(matrix) = builder.into_matrix(|_| Ok(())) else { return Ok(()) };

        let protocols = testing::protocols();
        changed_settings(&matrix.cases[0], &protocols);
        unused_keys(&matrix.cases[0], &protocols, PartialEq::eq);

        let text = matrix.to_toml();
        prop_assume!(!text.contains("a.toml"), "a file can't list programs");
        let mut reloaded = ScenarioBuilder::new(protocols);
        reloaded.overlay(&text)?;
        prop_assert!(reloaded.into_matrix(|_| Ok(()))?.cases == matrix.cases, "{text}");
    }

    #[test]
    fn a_damaged_file_never_panics(
        (_, text) in select(Vec::from_iter(presets::all().copied())),
        edits in prop::collection::vec((any::<Index>(), r#"[\[\]{}=.,"'#\n0-9a-z%é-]{0,2}"#), 1..4),
    ) {
        let lines = text.split_inclusive('\n').filter(|line| !line.starts_with('#'));
        let mut letters: Vec<_> = lines.flat_map(str::chars).map(String::from).collect();
        for (index, replacement) in edits {
            *index.get_mut(&mut letters) = replacement;
        }

        let mut builder = testing::builder();
        let _ = builder.overlay(&letters.concat()).and_then(|()| builder.finish());
    }
}
