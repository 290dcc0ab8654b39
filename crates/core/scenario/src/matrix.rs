//! Creates many scenarios from one file: one for each combination of values in the matrix. Each can be
//! repeated.

use toml::{Table, Value};

use crate::{
    Protocols, Scenario, ScenarioBuilder, ScenarioError,
    builder::join,
    epidemic, keys, regions, trace, window,
    workload::{named, rate, sizes},
};

/// The maximum number of values per key.
const VALUES_MAX: usize = 100;

/// The maximum number of cells in a matrix.
const POINTS_MAX: usize = 1_000;

/// The maximum number of runs: cells × repetitions.
const RUNS_MAX: u64 = 10_000;

/// The keys whose values in a cell can follow from other keys.
const DERIVED: [&str; 7] = [
    window::KEY,
    "phases.warm_up",
    sizes::VALUE_BYTES,
    sizes::WRITE_BYTES,
    sizes::KEYS_PER_NODE,
    sizes::STATE_KEY.path,
    rate::KEY,
];

/// A key of the matrix with its values.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Axis {
    key: String,
    values: Vec<Value>,
}

/// All scenarios of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Matrix {
    /// The cells, at least one. The last key of the matrix changes fastest.
    pub points: Vec<MatrixPoint>,
    /// The runs per cell, each with a different seed, if the user has set their number.
    pub repetitions: Option<u64>,
    matrix: Table,
    /// The values that the user has set for [`DERIVED`].
    given: [Option<Value>; DERIVED.len()],
    /// Whether each cell is measured with several protocols.
    compares_protocols: bool,
}

/// One combination of values in a matrix.
#[derive(Clone, Debug, PartialEq)]
pub struct MatrixPoint {
    /// The keys of the matrix with their values. Empty without a matrix.
    pub values: Vec<(String, String)>,
    /// The scenario with the seed of the first repetition.
    pub scenario: Scenario,
}

impl Axis {
    /// Whether this is the axis of a key. `fault.nodes` and `fault.1.nodes` are the same.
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

    /// Whether this key can turn a cell into the simulation of an epidemic.
    pub(crate) fn makes_epidemics(&self) -> bool {
        self.key == epidemic::SPREAD_KEY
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
    /// Records that every cell runs with each of these values, so that the saved scenario repeats all of them.
    /// This is the inverse of [`ScenarioBuilder::take_list`].
    pub fn restore_list(&mut self, key: &str, values: &[&str]) {
        self.matrix.insert(key.to_owned(), values.to_vec().into());
    }

    /// The table `[matrix]` of a scenario file. Empty without one.
    pub fn lists_toml(&self) -> String {
        if self.matrix.is_empty() { String::new() } else { format!("\n[matrix]\n{}", self.matrix) }
    }

    /// The scenario file that repeats all runs.
    pub fn to_toml(&self) -> String {
        let first = &self.points[0].scenario;
        // With several presets or protocols, nodes have different values in `[node]`.
        let differ = self.compares_protocols
            || self.matrix.keys().any(|key| key.starts_with("node.") || key == "protocol");
        let mut text = if differ { first.to_common_toml() } else { first.to_toml() };
        if let [.., Some(per_node @ Value::String(_))] = &self.given {
            // The rate stays that of a node, so the file fits other sizes too.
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
        if !self.matrix.is_empty() {
            self.restore_given(&mut table);
            table.insert("matrix".to_owned(), Value::Table(self.matrix.clone()));
        }
        toml::to_string(&table)
            .expect("a scenario contains only tables, texts and numbers that TOML supports")
    }

    /// Replaces the values that the first cell has derived with those of the user. Each cell then derives its own ones.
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
        return Err(ScenarioError::invalid_value("matrix", &matrix, WANTED.to_owned()));
    };
    let mut added = Vec::new();
    add_axes(&mut added, "", table, protocols)?;
    axes.retain(|axis| !added.iter().any(|other| other.has_key(&axis.key)));
    axes.append(&mut added);
    axes.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(())
}

const WANTED: &str = "a table of lists such as {\"node.fanout\" = [2, 3]}";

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
            let problem = format!("repeats {}", axis.key);
            return Err(ScenarioError::InMatrix { key, problem, fix: "name it once".into() });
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
        let fix = match key.as_str() {
            "seed" | "repetitions" => "set repetitions = 5 at the top level to use different seeds",
            "on" => "use compare --backends",
            regions::KEY => "use topology, or one scenario for each file",
            key if key == named::KEY.path => "use one command for each workload",
            _ => "leave it out",
        };
        return Err(ScenarioError::InMatrix { key: shown, problem: "cannot vary".into(), fix: fix.into() });
    }
    let list = match value {
        Value::Array(list) if (1..=VALUES_MAX).contains(&list.len()) => list,
        value => {
            let wanted = format!(
                "a list of 1 to {VALUES_MAX} values, each {}",
                keys::expected_text(&path_without_index(&key), protocols)
            );
            return Err(ScenarioError::invalid_value(&shown, &value, wanted));
        }
    };
    let mut values: Vec<Value> = Vec::with_capacity(list.len());
    for value in list {
        let value = keys::accept(&path_without_index(&key), &shown, value, protocols)?;
        if value.is_array() {
            // Names of cells separate their values by commas.
            let problem = format!("has the list {value} as a value");
            let fix = "give counts, percentages or ranges";
            return Err(ScenarioError::InMatrix { key: shown, problem, fix: fix.into() });
        }
        if values.contains(&value) {
            let problem = format!("has {value} twice");
            return Err(ScenarioError::InMatrix { key: shown, problem, fix: "name it once".into() });
        }
        values.push(value);
    }
    Ok(Axis { key, values })
}

/// The path of a key without the number of a fault or write.
fn path_without_index(key: &str) -> String {
    in_list(key).map_or_else(|| key.to_owned(), |(list, _, name)| format!("{list}.{name}"))
}

/// The list to which a key belongs, such as `fault`, the position of the table there, and the name of the
/// key. `None` for other keys.
fn in_list(key: &str) -> Option<(&'static str, usize, &str)> {
    let (list, number, name) = keys::in_list(key)?;
    Some((list, number.unwrap_or(1).saturating_sub(1), name))
}

/// The key that a path of the matrix refers to.
fn key(path: &str, shown: String, protocols: &Protocols) -> Result<String, ScenarioError> {
    if keys::is_key(&path_without_index(path), protocols) {
        return Ok(path.to_owned());
    }
    let mut fitting = keys::paths(protocols);
    fitting.retain(|key| {
        keys::in_list(key).is_none() && key.rsplit_once('.').is_some_and(|(_, last)| last == path)
    });
    // Excludes keys inside lists, such as `zones.nodes`. A matrix cannot change them.
    fitting.retain(|key| keys::is_key(key, protocols));
    fitting.sort();
    fitting.dedup();
    match fitting.as_slice() {
        [] => Err(keys::unknown_key_error(shown, keys::nearest(path, protocols))),
        [only] => Ok(only.clone()),
        [first, second, ..] => Err(ScenarioError::InMatrix {
            key: shown,
            problem: format!("may mean {first} or {second}"),
            fix: "give the whole path in quotes".into(),
        }),
    }
}

impl ScenarioBuilder {
    /// Removes a key from the matrix and returns its names, for a caller that compares them within each cell.
    pub fn take_list(&mut self, key: &str) -> Vec<String> {
        let Some(position) = self.axes.iter().position(|axis| axis.has_key(key)) else { return Vec::new() };
        self.axes.remove(position).values.iter().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    /// Creates all scenarios of the matrix. [`ScenarioBuilder::finish`] ignores the matrix.
    ///
    /// # Errors
    /// If there are too many cells, or if settings of a cell contradict each other.
    pub fn into_matrix(mut self) -> Result<Matrix, ScenarioError> {
        let repetitions = self.take_repetitions();
        // All cells of a matrix have equal writes, also if their protocols differ.
        self.clamp_default_size()?;
        if self.has_default_size && self.axes.iter().any(|axis| axis.has_key(sizes::VALUE_BYTES)) {
            self.remove(sizes::WRITE_BYTES);
        }
        // As in a comparison, `[node]` may have settings that only some of the protocols know.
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
                problem: format!("makes {} cells, over the limit of {POINTS_MAX}", lengths.join(" × ")),
                fix: "give fewer values".into(),
            });
        };
        if let Some(repetitions) = repetitions
            && count as u64 * repetitions > RUNS_MAX
        {
            return Err(ScenarioError::InMatrix {
                key: "repetitions".into(),
                problem: format!(
                    "is {repetitions}, which gives {count} × {repetitions} runs, over the limit of {RUNS_MAX}"
                ),
                fix: "lower it, or give the matrix fewer values".into(),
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

    /// The cell with this number. The last axis changes fastest.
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

/// Checks all repetitions of a scenario, because another seed can make more nodes leave than are available.
fn check_repetitions(scenario: Scenario, repetitions: Option<u64>) -> Result<Scenario, ScenarioError> {
    for number in 1..repetitions.unwrap_or_else(|| scenario.default_repetitions()) {
        scenario.repetition(number)?;
    }
    Ok(scenario)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn series(text: &str) -> Result<Matrix, ScenarioError> {
        let mut builder = testing::builder();
        builder.overlay(text)?;
        builder.into_matrix()
    }

    fn rejection(text: &str) -> String {
        series(text).expect_err("a refusal").to_string()
    }

    #[test]
    fn every_combination_is_a_cell_and_the_last_key_changes_fastest() {
        let text = "repetitions = 2\n[matrix]\nnodes = [10, 20]\n\"node.sync\" = [\"full\", \"delta\"]";
        let series = series(text).expect("a matrix");
        let names: Vec<_> = series.points.iter().map(MatrixPoint::name).collect();
        assert_eq!(
            names,
            [
                "cluster.nodes=10, node.sync=full",
                "cluster.nodes=10, node.sync=delta",
                "cluster.nodes=20, node.sync=full",
                "cluster.nodes=20, node.sync=delta",
            ]
        );
        assert_eq!(series.points[2].scenario.cluster.nodes, 20);
        assert_eq!(series.repetitions, Some(2));
    }

    #[test]
    fn a_printed_matrix_gives_the_same_cells() {
        for text in [
            "seed = 7",
            "repetitions = 3",
            "node.sync = \"full\"\n[matrix]\npeers = [\"sticky\", \"uniform\"]\n[matrix.network]\nloss = [0, 0.1]",
            "[node]\nfanout = 2\n[matrix]\n\"node.preset\" = [\"lan\", \"memberlist-lan\"]",
            "[matrix]\n\"node.protocol_period\" = [\"2s\", \"200ms\"]",
            "[node]\nprobe_timeout = \"100ms\"\n[matrix]\n\"node.protocol_period\" = [\"200ms\", \"2s\"]",
            "spread = \"push\"\n[matrix]\nspread = [\"push\", \"pull\"]",
            "[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\n[matrix]\n\"fault.nodes\" = [2, \"10%\"]",
        ] {
            let series = series(text).expect("a matrix");
            let mut again = testing::builder();
            again.overlay(&series.to_toml()).expect("printed by to_toml");
            assert_eq!(again.into_matrix().map(|again| again.points), Ok(series.points), "{text}");
        }
    }

    #[test]
    fn a_comparison_keeps_the_settings_of_all_its_protocols() {
        let mut builder = testing::builder();
        builder.compare(&["rumormill", "memberlist"].map(str::to_owned)).expect("two protocols");
        builder.set("node.probe_interval=5s").expect("a setting of memberlist");
        builder.set("node.preset=consul").expect("a preset of memberlist");
        let text = builder.into_matrix().expect("a valid scenario").to_toml();
        assert!(text.contains("probe_interval = \"5s\"") && text.contains("preset = \"consul\""), "{text}");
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
        let series = series(&format!("{faults}{matrix}")).expect("a matrix");
        let faults = series.points.iter().map(|point| &point.scenario.faults);
        let varied: Vec<_> = faults.map(|faults| (faults[0].at.as_secs(), faults[1].settings.loss)).collect();
        assert_eq!(varied, [(3, 0.2), (3, 0.5)]);
        assert_eq!(series.points[1].name(), "fault.1.at=3s, fault.2.loss=0.5");
    }

    #[test]
    fn repetitions_have_different_seeds_and_cells_the_same() {
        let series = series("seed = 5\nrepetitions = 3\n[matrix]\nnodes = [10, 20]").expect("a matrix");
        let seeds =
            |point: usize| [0, 1, 2].map(|number| series.points[point].scenario.seed_of_repetition(number));
        assert_eq!(seeds(0), seeds(1));
        assert_eq!(seeds(0)[0], 5);
        assert!(seeds(0)[1] != seeds(0)[2] && seeds(0).iter().all(|seed| *seed <= i64::MAX as u64));
    }

    #[test]
    fn all_repetitions_are_checked_before_the_first_run() {
        let text = "seed = 3\n[cluster]\nnodes = 10\n[workload]\nleaves_per_second = 0.235\n";
        assert!(
            series(&format!("repetitions = 1\n{text}")).is_ok(),
            "an eighth node leaves only with one seed in twenty"
        );
        assert!(
            rejection(&format!("repetitions = 200\n{text}")).contains("workload.leaves_per_second is 0.235")
        );
    }

    #[test]
    fn errors_in_a_matrix_name_the_key() {
        for (text, parts) in [
            ("[matrix]\nnodse = [1]", &["matrix.nodse", "cluster.nodes"][..]),
            ("[matrix]\nnodes = 5", &["matrix.nodes is 5", "a list of 1 to 100 values", "a whole number"]),
            ("[matrix]\nnodes = []", &["matrix.nodes is []"]),
            ("[matrix]\nnodes = [1]", &["matrix.nodes is 1"]),
            ("[matrix]\nnodes = [10, 10]", &["matrix.nodes has 10 twice"]),
            ("[matrix]\nseed = [1, 2]", &["matrix.seed", "repetitions"]),
            ("[matrix]\n\"fault.at\" = [\"1s\"]", &["fault.at changes the only fault, but there are 0"]),
            ("[matrix]\n\"fault.nodes\" = [[1, 2]]", &["the list [1, 2]"]),
            ("[matrix]\n\"fault.2.nodse\" = [1]", &["fault.nodes"]),
            ("[matrix]\nnodes = [20]\n\"cluster.nodes\" = [30]", &["matrix.", "repeats cluster.nodes"]),
            ("matrix = 3", &["matrix is 3"]),
            ("repetitions = 0", &["repetitions is 0"]),
            ("repetitions = 20000", &["repetitions is 20000", "over the limit of 10000"]),
            (
                "[matrix]\nprobe_timeout = [\"10ms\", \"2s\"]",
                &["node.probe_timeout=2s", "node.probe_timeout is 2s"],
            ),
        ] {
            let rejection = rejection(text);
            assert!(parts.iter().all(|part| rejection.contains(part)), "{rejection} lacks one of {parts:?}");
        }
        let many: Vec<_> = (10..50).map(|n| n.to_string()).collect();
        let many = many.join(",");
        let text = format!("[matrix]\nnodes = [{many}]\nfanout_ = 1")
            .replace("fanout_ = 1", &format!("\"node.fanout\" = [{many}]"));
        assert!(rejection(&text).contains("makes 40 × 40 cells, over the limit of 1000"));
    }
}
