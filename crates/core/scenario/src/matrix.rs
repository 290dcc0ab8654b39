//! Parameter sweeps: expands `[matrix]` into one scenario per combination of values.

use toml::{Table, Value};

use crate::{
    Protocols, Scenario, ScenarioBuilder, ScenarioError,
    builder::join,
    keys, regions, trace, window,
    workload::{named, rate, sizes},
};

/// The maximum number of values per key.
const VALUES_MAX: usize = 100;

const POINTS_MAX: usize = 1_000;

/// Limit on sweep points × repetitions.
const RUNS_MAX: u64 = 10_000;

/// Keys that may be derived from others, and so can differ between points without being swept.
const DERIVED: [&str; 7] = [
    window::KEY,
    "phases.warm_up",
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    sizes::KEYS_PER_NODE,
    sizes::STATE_KEY.path,
    rate::KEY,
];

/// A swept key and its values.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Axis {
    key: String,
    values: Vec<Value>,
}

/// An expanded parameter sweep. A scenario without `[matrix]` has a single point.
#[derive(Clone, Debug, PartialEq)]
pub struct Matrix {
    /// The sweep points, with the last key varying fastest. Never empty.
    pub points: Vec<MatrixPoint>,
    /// The number of runs per point, if set explicitly.
    pub repetitions: Option<u64>,
    matrix: Table,
    /// The explicit values of the [`DERIVED`] keys.
    given: [Option<Value>; DERIVED.len()],
    /// Whether each point runs several protocols.
    compares_protocols: bool,
}

/// One combination of values in a matrix.
#[derive(Clone, Debug, PartialEq)]
pub struct MatrixPoint {
    /// The swept keys and their values at this point. Empty without a sweep.
    pub values: Vec<(String, String)>,
    /// The scenario with the seed of the first repetition.
    pub scenario: Scenario,
}

impl Axis {
    /// Whether this axis sweeps `key`, treating `fault.nodes` and `fault.1.nodes` as equal.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        self.key == key || in_list(&self.key).is_some_and(|axis_key| Some(axis_key) == in_list(key))
    }

    /// Whether a table contains this key.
    pub(crate) fn is_in(&self, table: &Table) -> bool {
        if let Some((list, index, name)) = in_list(&self.key) {
            let tables = table.get(list).and_then(Value::as_array);
            return tables.and_then(|tables| tables.get(index)?.get(name)).is_some();
        }
        let mut path = self.key.split('.');
        let first = path.next().and_then(|name| table.get(name));
        path.try_fold(first, |at, name| Some(at?.get(name))).flatten().is_some()
    }

    /// The protocols, if this key is `protocol`.
    pub(crate) fn protocols(&self) -> Option<Vec<String>> {
        let names = self.values.iter().filter_map(Value::as_str).map(str::to_owned);
        (self.key == "protocol").then(|| names.collect())
    }
}

impl MatrixPoint {
    /// The name, such as `cluster.nodes=100, node.fanout=3`. Empty without a matrix.
    pub fn name(&self) -> String {
        let pairs: Vec<_> = self.values.iter().map(|(key, value)| format!("{key}={value}")).collect();
        pairs.join(", ")
    }
}

impl Matrix {
    /// Adds an axis back to the saved scenario without changing the points. This is the inverse of
    /// [`ScenarioBuilder::take_axis`].
    pub fn restore_axis(&mut self, key: &str, values: &[&str]) {
        self.matrix.insert(key.to_owned(), values.to_vec().into());
    }

    /// Serializes just the `[matrix]` table. Empty without a sweep.
    pub fn axes_toml(&self) -> String {
        if self.matrix.is_empty() { String::new() } else { format!("\n[matrix]\n{}", self.matrix) }
    }

    /// Serializes a scenario file that reproduces the whole sweep.
    pub fn to_toml(&self) -> String {
        let first = &self.points[0].scenario;
        // The `[node]` defaults depend on the protocol and preset, so omit them if those can vary.
        let differ = self.compares_protocols
            || self.matrix.keys().any(|key| key.starts_with("node.") || key == "protocol");
        let mut text = if differ { first.to_common_toml() } else { first.to_toml() };

        if let [.., Some(per_node @ Value::String(_))] = &self.given {
            // Keep the rate in per-node form so that it still scales with the cluster size.
            let line = |rate: &Value| format!("\nwrites_per_second = {rate}\n");
            text = text.replacen(&line(&first.workload.writes_per_second.into()), &line(per_node), 1);
        }
        if self.matrix.is_empty() && self.repetitions.is_none() {
            return text;
        }

        let mut table: Table = toml::from_str(&text).expect("printed by to_toml");
        if let Some(repetitions) = self.repetitions {
            table.insert("repetitions".to_owned(), Value::Integer(repetitions as i64));
        }
        if self.points.iter().any(|point| point.scenario.run.on != first.run.on) {
            // The command chose a backend for each point, and will choose the same ones again.
            table.remove("on");
            table.remove("clock");
        }
        if !self.matrix.is_empty() {
            self.restore_given(&mut table);
            table.insert("matrix".to_owned(), Value::Table(self.matrix.clone()));
        }

        toml::to_string(&table).expect("a scenario is representable as TOML")
    }

    /// Replaces the first point's derived values with the explicit ones, so that each point derives its own
    /// when the file is loaded.
    fn restore_given(&self, scenario: &mut Table) {
        for (path, given) in DERIVED.into_iter().zip(&self.given) {
            let (table, key) = path.split_once('.').expect("each of these keys is in a table");
            let Some(Value::Table(table)) = scenario.get_mut(table) else { continue };
            table.remove(key);
            table.extend(given.clone().map(|value| (key.to_owned(), value)));
        }
    }
}

/// Adds the keys of a `[matrix]` table. A key can be a quoted dotted path, a nested table, or the last part
/// of a path if that is unique.
pub(crate) fn merge(axes: &mut Vec<Axis>, matrix: Value, protocols: &Protocols) -> Result<(), ScenarioError> {
    let Value::Table(table) = matrix else {
        return Err(ScenarioError::invalid_value("matrix", &matrix, EXPECTED.to_owned()));
    };

    let mut added = Vec::new();
    add_axes(&mut added, "", table, protocols)?;
    axes.retain(|axis| !added.iter().any(|other| other.has_key(&axis.key)));
    axes.append(&mut added);
    axes.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(())
}

const EXPECTED: &str = "a table of lists such as {\"node.fanout\" = [2, 3]}";

fn add_axes(
    added: &mut Vec<Axis>,
    prefix: &str,
    table: Table,
    protocols: &Protocols,
) -> Result<(), ScenarioError> {
    for (name, value) in table {
        let path = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
        if let Value::Table(inner) = value {
            add_axes(added, &path, inner, protocols)?;
            continue;
        }

        let axis = axis(&path, join("matrix", &path), value, protocols)?;
        if added.iter().any(|other| other.has_key(&axis.key)) {
            let key = join("matrix", &path);
            let problem = format!("is a duplicate of `{}`", axis.key);
            return Err(ScenarioError::InMatrix { key, problem, hint: "list each key only once".into() });
        }
        added.push(axis);
    }
    Ok(())
}

/// Checks one key's list of values. Errors call the key `shown`.
pub(crate) fn axis(
    path: &str,
    shown: String,
    value: Value,
    protocols: &Protocols,
) -> Result<Axis, ScenarioError> {
    let key = key(path, shown.clone(), protocols)?;
    if [
        "name",
        "seed",
        "repetitions",
        "on",
        crate::thresholds::KEY,
        regions::KEY,
        trace::KEY,
        named::KEY.path,
    ]
    .contains(&key.as_str())
    {
        let hint = match key.as_str() {
            "seed" | "repetitions" => "to run several seeds, set `repetitions` to a single number such as 5",
            "on" => "use `compare --backends`",
            regions::KEY => "sweep `topology` instead, or use a separate scenario for each file",
            key if key == named::KEY.path => "run a separate command for each workload",
            _ => "set it to a single value",
        };
        return Err(ScenarioError::InMatrix {
            key: shown,
            problem: "cannot be swept".into(),
            hint: hint.into(),
        });
    }

    let list = match value {
        Value::Array(list) if (1..=VALUES_MAX).contains(&list.len()) => list,
        value => {
            let expected = format!(
                "a list of 1 to {VALUES_MAX} values, each {}",
                keys::expected_text(&path_without_index(&key), protocols)
            );
            return Err(ScenarioError::invalid_value(&shown, &value, expected));
        }
    };

    let mut values: Vec<Value> = Vec::with_capacity(list.len());
    for value in list {
        let value = keys::accept(&path_without_index(&key), &shown, value, protocols)?;
        if value.is_array() {
            // Commas in a value would make point names ambiguous.
            let problem = format!("contains the nested list {value}");
            let hint = "use counts, percentages or ranges instead";
            return Err(ScenarioError::InMatrix { key: shown, problem, hint: hint.into() });
        }
        if values.contains(&value) {
            let problem = format!("contains {value} twice");
            return Err(ScenarioError::InMatrix { key: shown, problem, hint: "remove the duplicate".into() });
        }
        values.push(value);
    }

    Ok(Axis { key, values })
}

/// Strips the list index, so `fault.2.nodes` becomes `fault.nodes`.
fn path_without_index(key: &str) -> String {
    in_list(key).map_or_else(|| key.to_owned(), |(list, _, name)| format!("{list}.{name}"))
}

/// Like [`keys::in_list`], but with a 0-based index that defaults to the first entry.
fn in_list(key: &str) -> Option<(&'static str, usize, &str)> {
    let (list, number, name) = keys::in_list(key)?;
    Some((list, number.unwrap_or(1).saturating_sub(1), name))
}

/// Resolves a possibly abbreviated key, such as `nodes`, to its full path.
fn key(path: &str, shown: String, protocols: &Protocols) -> Result<String, ScenarioError> {
    if keys::is_key(&path_without_index(path), protocols) {
        return Ok(path.to_owned());
    }

    let mut candidates = keys::paths(protocols);
    candidates.retain(|key| {
        keys::in_list(key).is_none() && key.rsplit_once('.').is_some_and(|(_, last)| last == path)
    });
    // Keys such as `zones.nodes` are documented but can't be swept.
    candidates.retain(|key| keys::is_key(key, protocols));
    candidates.sort();
    candidates.dedup();

    match candidates.as_slice() {
        [] => Err(keys::unknown_key_error(shown, keys::nearest(path, protocols))),
        [only] => Ok(only.clone()),
        [first, second, ..] => Err(ScenarioError::InMatrix {
            key: shown,
            problem: format!("is ambiguous between `{first}` and `{second}`"),
            hint: "use the full dotted path, in quotes".into(),
        }),
    }
}

impl ScenarioBuilder {
    /// Removes an axis and returns its string values, so that the caller can compare them as variants at each
    /// point.
    pub fn take_axis(&mut self, key: &str) -> Vec<String> {
        let Some(position) = self.axes.iter().position(|axis| axis.has_key(key)) else { return Vec::new() };
        self.axes.remove(position).values.iter().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    /// Expands the parameter sweep into one scenario per point.
    ///
    /// # Errors
    /// If the sweep is too large, or any point is invalid.
    pub fn into_matrix(mut self) -> Result<Matrix, ScenarioError> {
        let repetitions = self.take_repetitions();

        // Clamp before expanding, so that every protocol in the sweep gets the same write size.
        self.clamp_default_size()?;
        if self.has_default_size && self.axes.iter().any(|axis| axis.has_key(sizes::VALUE_BYTES)) {
            self.remove(sizes::WRITE_BYTES);
        }

        // As in a comparison, `[node]` may contain settings that only some of the protocols support.
        if let Some(protocols) = self.axes.iter().find_map(Axis::protocols) {
            self.compared_protocols = protocols;
        }

        let given = DERIVED.map(|path| self.get(path).cloned());
        let axes = std::mem::take(&mut self.axes);
        let count = axes.iter().map(|axis| axis.values.len()).try_fold(1, usize::checked_mul);
        let Some(count) = count.filter(|count| *count <= POINTS_MAX) else {
            let lengths: Vec<_> = axes.iter().map(|axis| axis.values.len().to_string()).collect();
            return Err(ScenarioError::InMatrix {
                key: "matrix".into(),
                problem: format!(
                    "expands to {} sweep points (the maximum is {POINTS_MAX})",
                    lengths.join(" × ")
                ),
                hint: "sweep fewer values".into(),
            });
        };

        if let Some(repetitions) = repetitions
            && count as u64 * repetitions > RUNS_MAX
        {
            return Err(ScenarioError::InMatrix {
                key: "repetitions".into(),
                problem: format!(
                    "is {repetitions}, which results in {count} × {repetitions} runs (the maximum is \
                     {RUNS_MAX})"
                ),
                hint: "lower it, or sweep fewer values".into(),
            });
        }

        let points =
            (0..count).map(|number| self.point(&axes, number, repetitions)).collect::<Result<_, _>>()?;
        let matrix = axes.into_iter().map(|axis| (axis.key, Value::Array(axis.values))).collect();
        Ok(Matrix {
            points,
            repetitions,
            matrix,
            given,
            compares_protocols: self.compared_protocols.len() > 1,
        })
    }

    /// Builds the point at index `number`, with the last axis varying fastest.
    fn point(
        &self,
        axes: &[Axis],
        mut number: usize,
        repetitions: Option<u64>,
    ) -> Result<MatrixPoint, ScenarioError> {
        let mut builder = self.clone();
        let mut values = Vec::with_capacity(axes.len());
        for axis in axes.iter().rev() {
            let value = &axis.values[number % axis.values.len()];
            number /= axis.values.len();
            builder.set_value(&axis.key, value.clone())?;
            let shown = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            values.push((axis.key.clone(), shown));
        }
        values.reverse();

        match builder.finish().and_then(|scenario| check_repetitions(scenario, repetitions)) {
            Ok(scenario) => Ok(MatrixPoint { values, scenario }),
            Err(error) if values.is_empty() => Err(error),
            Err(error) => {
                let point: Vec<_> = values.iter().map(|(key, value)| format!("{key}={value}")).collect();
                Err(ScenarioError::AtPoint { point: point.join(", "), error: Box::new(error) })
            }
        }
    }
}

/// Plans every repetition up front, because churn may run out of nodes with only some seeds.
fn check_repetitions(scenario: Scenario, repetitions: Option<u64>) -> Result<Scenario, ScenarioError> {
    for number in 1..repetitions.unwrap_or_else(|| scenario.default_repetitions()) {
        scenario.repetition(number)?;
    }
    Ok(scenario)
}

#[cfg(test)]
mod tests {
    use expect_test::{expect, expect_file};

    use super::*;
    use crate::testing;

    fn expand(text: &str) -> Result<Matrix, ScenarioError> {
        let mut builder = testing::builder();
        builder.overlay(text)?;
        builder.into_matrix()
    }

    fn rejection(text: &str) -> ScenarioError {
        expand(text).expect_err("an invalid scenario")
    }

    #[test]
    fn every_combination_is_a_point_and_the_last_key_changes_fastest() {
        let text = "repetitions = 2\n[matrix]\nnodes = [10, 20]\n\"node.sync\" = [\"full\", \"delta\"]";
        let matrix = expand(text).expect("a matrix");

        let names: Vec<_> = matrix.points.iter().map(MatrixPoint::name).collect();
        assert_eq!(
            names,
            [
                "cluster.nodes=10, node.sync=full",
                "cluster.nodes=10, node.sync=delta",
                "cluster.nodes=20, node.sync=full",
                "cluster.nodes=20, node.sync=delta",
            ]
        );
        assert_eq!(matrix.points[2].scenario.cluster.nodes, 20);
        assert_eq!(matrix.repetitions, Some(2));
    }

    #[test]
    fn a_printed_matrix_gives_the_same_points() {
        for text in [
            "seed = 7",
            "repetitions = 3",
            "node.sync = \"full\"\n[matrix]\npeers = [\"sticky\", \"uniform\"]\n[matrix.network]\nloss \
             = [0, 0.1]",
            "[node]\nfanout = 2\n[matrix]\n\"node.preset\" = [\"lan\", \"memberlist-lan\"]",
            "[matrix]\n\"node.protocol_period\" = [\"2s\", \"200ms\"]",
            "[node]\nprobe_timeout = \"100ms\"\n[matrix]\n\"node.protocol_period\" = [\"200ms\", \"2s\"]",
            "[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\n[matrix]\n\"fault.nodes\" = [2, \"10%\"]",
        ] {
            let matrix = expand(text).expect("a matrix");
            let mut reloaded = testing::builder();
            reloaded.overlay(&matrix.to_toml()).expect("printed by to_toml");
            assert_eq!(reloaded.into_matrix().map(|reloaded| reloaded.points), Ok(matrix.points), "{text}");
        }
    }

    #[test]
    fn a_comparison_keeps_the_settings_of_all_its_protocols() {
        let mut builder = testing::builder();
        builder.compare(&["rumormill", "memberlist"].map(str::to_owned)).expect("two protocols");
        builder.set("node.probe_interval=5s").expect("a setting of memberlist");
        builder.set("node.preset=consul").expect("a preset of memberlist");
        let text = builder.into_matrix().expect("a valid scenario").to_toml();
        assert!(text.contains("probe_interval = \"5s\""), "{text}");
        assert!(text.contains("preset = \"consul\""), "{text}");
    }

    #[test]
    fn a_later_single_value_replaces_the_values_of_the_matrix() {
        let mut builder = testing::builder();
        builder.overlay("[matrix]\nnodes = [10, 20]\n\"node.fanout\" = [2, 3]").expect("a matrix");
        builder.set("cluster.nodes=50").expect("a valid size");
        let names = |builder: &ScenarioBuilder| -> Vec<String> {
            builder.clone().into_matrix().expect("a matrix").points.iter().map(MatrixPoint::name).collect()
        };
        assert_eq!(names(&builder), ["node.fanout=2", "node.fanout=3"]);
        builder.set("node.fanout=4").expect("a valid fanout");
        assert_eq!(names(&builder), [""]);
    }

    #[test]
    fn a_matrix_varies_one_of_several_faults() {
        let faults = "[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\n\
                      [[fault]]\nat = \"2s\"\nkind = \"loss\"\nnodes = 3\nfor = \"5s\"\nloss = 0.1\n";
        let matrix = "[matrix]\n\"fault.2.loss\" = [0.2, 0.5]\n\"fault.1.at\" = [\"3s\"]";
        let matrix = expand(&format!("{faults}{matrix}")).expect("a matrix");
        let faults = matrix.points.iter().map(|point| &point.scenario.faults);
        let varied: Vec<_> = faults.map(|faults| (faults[0].at.as_secs(), faults[1].settings.loss)).collect();
        assert_eq!(varied, [(3, 0.2), (3, 0.5)]);
        assert_eq!(matrix.points[1].name(), "fault.1.at=3s, fault.2.loss=0.5");
    }

    #[test]
    fn seeds_vary_by_repetition_but_not_by_sweep_point() {
        let matrix = expand("seed = 5\nrepetitions = 3\n[matrix]\nnodes = [10, 20]").expect("a matrix");
        let seeds =
            |point: usize| [0, 1, 2].map(|number| matrix.points[point].scenario.seed_of_repetition(number));
        assert_eq!(seeds(0), seeds(1));
        assert_eq!(seeds(0)[0], 5);
        assert!(seeds(0)[1] != seeds(0)[2]);
        assert!(seeds(0).iter().all(|seed| *seed <= i64::MAX as u64));
    }

    #[test]
    fn all_repetitions_are_checked_before_the_first_run() {
        let text = "seed = 3\n[cluster]\nnodes = 10\n[workload]\nleaves_per_second = 0.235\n";
        assert!(
            expand(&format!("repetitions = 1\n{text}")).is_ok(),
            "an eighth node leaves only with one seed in twenty"
        );
        let error = rejection(&format!("repetitions = 200\n{text}"));
        assert_eq!(testing::conflict_key(&error), "workload.leaves_per_second");
    }

    #[test]
    fn errors_in_a_matrix_name_the_key() {
        let cases = [
            "[matrix]\nnodse = [1]",
            "[matrix]\nnodes = 5",
            "[matrix]\nnodes = []",
            "[matrix]\nnodes = [1]",
            "[matrix]\nnodes = [10, 10]",
            "[matrix]\nseed = [1, 2]",
            "[matrix]\n\"fault.at\" = [\"1s\"]",
            "[matrix]\n\"fault.nodes\" = [[1, 2]]",
            "[matrix]\n\"fault.2.nodse\" = [1]",
            "[matrix]\nnodes = [20]\n\"cluster.nodes\" = [30]",
            "matrix = 3",
            "repetitions = 0",
            "repetitions = 20000",
            "[matrix]\nprobe_timeout = [\"10ms\", \"2s\"]",
        ];

        let errors = testing::errors(cases, rejection);
        expect_file!["snapshots/matrix.txt"].assert_eq(&errors);

        let many: Vec<_> = (10..50).map(|n| n.to_string()).collect();
        let many = many.join(",");
        let text = format!("[matrix]\nnodes = [{many}]\nfanout_ = 1")
            .replace("fanout_ = 1", &format!("\"node.fanout\" = [{many}]"));
        expect![[r#"
            `matrix` expands to 40 × 40 sweep points (the maximum is 1000)
            hint: sweep fewer values"#]]
        .assert_eq(&rejection(&text).to_string());
    }
}
