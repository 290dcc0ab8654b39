//! Expands `[matrix]` into one case per combination of values.

pub(super) mod axis;

use itertools::Itertools;
use rumormill_protocol::{Error, SubjectKind, secret::redact_value};
use toml::{Table, Value};

use crate::{
    Case, DeclaredProtocol, ScenarioBuilder,
    builder::{key, matrix::axis::Axis, sizes::two_state_sizes_error},
    case::fidelity,
    catalog,
    settings::{
        limits::MAX_RUNS,
        secrets::without_secrets,
        sizes,
        syntax::{paths, write_rate},
    },
};

const PROTOCOL: &str = key::PROTOCOL.path;

const SYNC: &str = key::SYNC.path;

/// All cases of a command. A scenario without `[matrix]` has a single one.
#[derive(Clone, Debug)]
pub struct Matrix {
    /// The cases, with the protocol and then the strategy varying fastest. Never empty.
    pub cases: Vec<Case>,
    /// For each case, the values of the axes that apply to it. The protocol and the strategy are left out, because
    /// they name its variant.
    pub points: Vec<Vec<(String, String)>>,
    /// The settings that all cases share, before they were adapted to their subjects.
    shared: Table,
    layers: ScenarioBuilder,
    /// See [`ScenarioBuilder::expect_saturation`].
    saturates: bool,
}

impl ScenarioBuilder {
    /// Expands the matrix. `prepare` may add a command's defaults to each case.
    ///
    /// # Errors
    /// If the matrix is too large, or any case is invalid.
    pub fn into_matrix(mut self, prepare: impl Fn(&mut Self) -> Result<(), Error>) -> Result<Matrix, Error> {
        // Clamp before expanding, so that the saved scenario has the size that was used.
        self.clamp_default_size()?;
        if self.has_default_size && self.is_swept(sizes::VALUE_BYTES) {
            self.remove(sizes::WRITE_BYTES);
        }
        if self.is_swept(sizes::STATE_BYTES) && self.is_swept(sizes::KEYS_PER_NODE) {
            return Err(two_state_sizes_error());
        }

        self.expanded_axes = std::mem::take(&mut self.axes);
        self.expanded_axes.sort_by_key(|axis| (axis.key == SYNC, axis.key == PROTOCOL, axis.key.clone()));

        let mut matrix = Matrix {
            cases: Vec::new(),
            points: Vec::new(),
            shared: Table::new(),
            layers: self.clone(),
            saturates: false,
        };
        for number in 0..self.combination_count()? {
            self.add_case(&mut matrix, number, &prepare)?;
        }
        matrix.share_fidelity()?;
        Ok(matrix)
    }

    /// Whether a key is an axis of the matrix.
    pub fn is_swept(&self, key: &str) -> bool {
        self.axes.iter().any(|axis| axis.has_key(key))
    }

    /// The first swept key, if there is one.
    pub fn first_axis(&self) -> Option<&str> {
        Some(&self.axes.first()?.key)
    }

    fn combination_count(&self) -> Result<usize, Error> {
        let lengths = self.expanded_axes.iter().map(|axis| axis.values.len());
        let count = lengths.clone().fold(1, usize::saturating_mul);
        if count > Matrix::MAX_CASES {
            let product = lengths.map(|length| length.to_string()).join(" × ");
            let problem = format!("expands to {product} cases (the maximum is {})", Matrix::MAX_CASES);
            return Err(Error::conflict("matrix", problem, "sweep fewer values"));
        }

        let repetitions = self.get("repetitions").and_then(Value::as_integer).map_or(1, i64::unsigned_abs);
        if count as u64 * repetitions > MAX_RUNS as u64 {
            let problem = format!(
                "is {repetitions}, which results in {count} × {repetitions} runs (the maximum is {MAX_RUNS})"
            );
            return Err(Error::conflict("repetitions", problem, "lower it, or sweep fewer values"));
        }
        Ok(count)
    }

    /// Adds the combination with this number, unless it collapses into an earlier one.
    fn add_case(
        &self,
        matrix: &mut Matrix,
        mut number: usize,
        prepare: impl Fn(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut builder = self.clone();
        let mut choices = Vec::new();
        for axis in self.expanded_axes.iter().rev() {
            let index = number % axis.values.len();
            number /= axis.values.len();
            builder.set_value(&axis.key, axis.values[index].clone())?;
            choices.push((axis, index));
        }

        let mut point = Vec::new();
        for (axis, index) in choices.into_iter().rev() {
            if !builder.lacks(&axis.key) {
                point.push((axis.key.clone(), paths::unquoted(&axis.values[index])));
            } else if index > 0 {
                return Ok(());
            } else if axis.key != "on" {
                builder.remove(&axis.key);
            }
        }
        if builder.lacks("fidelity") {
            builder.remove("fidelity");
        }

        let case = prepare(&mut builder)
            .and_then(|()| matrix.resolve(builder))
            .map_err(|error| at_point(&point, error))?;
        let has_strategy = self.protocols.find(&case.protocol)?.has_sync_strategies();
        point.retain(|(key, _)| key != PROTOCOL && !(key == SYNC && has_strategy));
        matrix.points.push(point);
        matrix.cases.push(case);
        Ok(())
    }

    /// Whether a key applies to other cases of the matrix, but not to this one.
    fn lacks(&self, key: &str) -> bool {
        let (deciding_key, has_key): (_, &dyn Fn(&str) -> bool) = match key {
            "fidelity" => ("on", &|backend| backend == "sim"),
            "clock" => ("on", &|backend| backend != "sim"),
            _ => (PROTOCOL, &|name| self.protocols.find(name).is_ok_and(|protocol| has_key(protocol, key))),
        };
        self.get(deciding_key).and_then(Value::as_str).is_some_and(|own| !has_key(own))
            && self.values_of(deciding_key).iter().any(|other| has_key(other))
    }
}

fn has_key(protocol: &DeclaredProtocol, key: &str) -> bool {
    match catalog::node_setting(key) {
        Some(_) if key == SYNC => protocol.has_sync_strategies(),
        Some(name) => protocol.accepts_key(name),
        // Programs have their own backend.
        None => key != "on" || protocol.kind != SubjectKind::Program,
    }
}

fn at_point(point: &[(String, String)], error: Error) -> Error {
    // An error that depends on the variant names it, unless it is about a setting of that protocol.
    let is_setting = error.key.as_deref().and_then(catalog::node_setting).is_some();
    let mut pairs = point
        .iter()
        .filter(|(key, _)| key != SYNC && (key != PROTOCOL || is_setting))
        .map(|(key, value)| format!("{key}={}", redact_value(key, value)));
    let point = pairs.join(", ");
    if point.is_empty() { error } else { error.context(format!("at sweep point {point}")) }
}

impl Matrix {
    /// The maximum number of combinations.
    pub const MAX_CASES: usize = 1_000;

    /// Makes `auto` stand for the same fidelity in all cases.
    fn share_fidelity(&mut self) -> Result<(), Error> {
        let is_open = |case: &Case| case.has_default_fidelity() && case.uses_quic();
        let chosen =
            fidelity::choose(&self.cases.iter().filter(|case| is_open(case)).collect_vec(), self.saturates);
        for case in self.cases.iter_mut().filter(|case| is_open(case) && case.run.fidelity != chosen) {
            *case = case.with_default_fidelity(chosen)?;
        }
        Ok(())
    }

    fn resolve(&mut self, mut builder: ScenarioBuilder) -> Result<Case, Error> {
        self.saturates = builder.saturates;
        let scenario = builder.settings()?;
        let mut table = scenario.to_table();
        if !builder.sets_warm_up() {
            paths::take(&mut table, key::WARM_UP.path);
        }
        if self.cases.is_empty() {
            self.shared = table;
        } else {
            keep_shared(&mut self.shared, &table);
            // Spelled-out defaults would override a swept `node.preset`.
            self.shared.remove("node");
        }

        // Plan every repetition up front, because churn may run out of nodes with only some seeds.
        let case = builder.resolve(scenario)?;
        for number in 1..case.repetition_count() {
            case.repetition(number)?;
        }
        Ok(case)
    }

    /// Leaves a default out of [`to_toml`](Self::to_toml), because the command varies it from run to run.
    pub fn omit_default(&mut self, path: &str) {
        paths::take(&mut self.shared, path);
    }

    /// Serializes a scenario file that reproduces all cases: the resolved values that they share, and the
    /// other keys as they were written. Secrets are left out.
    pub fn to_toml(&self) -> String {
        let mut shared = self.shared.clone();
        // Keep the rate in per-node form so that it still scales with the cluster size.
        if self.layers.get(write_rate::KEY).is_some_and(write_rate::is_per_node) {
            paths::take(&mut shared, write_rate::KEY);
        }

        let mut file = self.layers.explicit.clone();
        if paths::get(&shared, sizes::KEYS_PER_NODE).is_some() {
            paths::take(&mut file, sizes::STATE_BYTES);
        }
        paths::merge(&mut file, shared);

        let mut matrix = Table::new();
        let is_command = |name: &Value| {
            self.layers
                .protocols
                .find(&paths::unquoted(name))
                .is_ok_and(|protocol| protocol.kind != SubjectKind::Linked)
        };
        for Axis { key, values } in &self.layers.expanded_axes {
            // Only the command line can list programs and libraries. Naming one makes a bare rerun fail.
            match values.iter().find(|name| key == PROTOCOL && is_command(name)) {
                Some(first) => file.insert(key.clone(), first.clone()),
                None => matrix.insert(key.clone(), values.clone().into()),
            };
        }
        file.extend((!matrix.is_empty()).then(|| ("matrix".to_owned(), matrix.into())));
        without_secrets(file.to_string())
    }
}

/// Removes the keys that have another value in `other`.
fn keep_shared(table: &mut Table, other: &Table) {
    table.retain(|name, value| match (value, other.get(name)) {
        (Value::Table(table), Some(Value::Table(other))) => {
            keep_shared(table, other);
            true
        }
        (value, other) => Some(&*value) == other,
    });
}

#[cfg(test)]
mod tests {
    use expect_test::{expect, expect_file};

    use super::*;
    use crate::testing;

    fn expand(text: &str) -> Result<Matrix, Error> {
        let mut builder = testing::builder();
        builder.overlay(text)?;
        builder.into_matrix(|_| Ok(()))
    }

    fn rejection(text: &str) -> Error {
        expand(text).expect_err("an invalid scenario")
    }

    #[test]
    fn every_combination_is_a_point_and_the_last_key_changes_fastest() {
        let text = "repetitions = 2\n[matrix]\nnodes = [10, 20]\n\"node.sync\" = [\"full\", \"delta\"]";
        let matrix = expand(text).expect("a matrix");

        let names: Vec<_> = matrix
            .cases
            .iter()
            .zip(&matrix.points)
            .map(|(case, point)| {
                format!("{}, node.sync={}", testing::name(point), paths::unquoted(&case.node.values["sync"]))
            })
            .collect();
        assert_eq!(
            names,
            [
                "cluster.nodes=10, node.sync=full",
                "cluster.nodes=10, node.sync=delta",
                "cluster.nodes=20, node.sync=full",
                "cluster.nodes=20, node.sync=delta",
            ]
        );
        assert_eq!(matrix.cases[2].cluster.nodes, 20);
        assert_eq!(matrix.cases[0].repetitions, Some(2));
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
            assert_eq!(
                reloaded.into_matrix(|_| Ok(())).map(|reloaded| reloaded.cases),
                Ok(matrix.cases),
                "{text}"
            );
        }
    }

    #[test]
    fn a_comparison_keeps_the_settings_of_all_its_protocols() {
        let mut builder = testing::builder();
        builder.set_axis("protocol", &["rumormill", "memberlist"]).expect("two protocols");
        builder.set("node.probe_interval=5s").expect("a setting of memberlist");
        builder.set("node.preset=consul").expect("a preset of memberlist");
        let text = builder.into_matrix(|_| Ok(())).expect("a valid scenario").to_toml();
        assert!(text.contains("probe_interval = \"5s\""), "{text}");
        assert!(text.contains("preset = \"consul\""), "{text}");
    }

    #[test]
    fn a_later_single_value_replaces_the_values_of_the_matrix() {
        let mut builder = testing::builder();
        builder.overlay("[matrix]\nnodes = [10, 20]\n\"node.fanout\" = [2, 3]").expect("a matrix");
        builder.set("cluster.nodes=50").expect("a valid size");
        let names = |builder: &ScenarioBuilder| -> Vec<String> {
            builder
                .clone()
                .into_matrix(|_| Ok(()))
                .expect("a matrix")
                .points
                .iter()
                .map(|point| testing::name(point))
                .collect()
        };
        assert_eq!(names(&builder), ["node.fanout=2", "node.fanout=3"]);
        builder.set("node.fanout=4").expect("a valid fanout");
        assert_eq!(names(&builder), [""]);
    }

    #[test]
    fn a_later_key_count_replaces_a_sweep_of_the_state_size() {
        let mut builder = testing::builder();
        builder.set_axis("cluster.state_bytes", &["1kB", "2kB"]).expect("valid sizes");
        builder.set("cluster.keys_per_node=4").expect("a valid count");
        let cases = builder.into_matrix(|_| Ok(())).expect("a matrix").cases;
        assert_eq!(Vec::from_iter(cases.iter().map(|case| case.cluster.keys_per_node)), [4]);
    }

    #[test]
    fn a_matrix_varies_one_of_several_faults() {
        let faults = "[[fault]]\nat = \"1s\"\nkind = \"crash\"\nnodes = 1\n\
                      [[fault]]\nat = \"2s\"\nkind = \"loss\"\nnodes = 3\nfor = \"5s\"\nloss = 0.1\n";
        let matrix = "[matrix]\n\"fault.2.loss\" = [0.2, 0.5]\n\"fault.1.at\" = [\"3s\"]";
        let matrix = expand(&format!("{faults}{matrix}")).expect("a matrix");
        let faults = matrix.cases.iter().map(|point| &point.faults);
        let varied: Vec<_> = faults.map(|faults| (faults[0].at.as_secs(), faults[1].settings.loss)).collect();
        assert_eq!(varied, [(3, 0.2), (3, 0.5)]);
        assert_eq!(testing::name(&matrix.points[1]), "fault.1.at=3s, fault.2.loss=0.5");
    }

    #[test]
    fn seeds_vary_by_repetition_but_not_by_sweep_point() {
        let matrix = expand("seed = 5\nrepetitions = 3\n[matrix]\nnodes = [10, 20]").expect("a matrix");
        let seeds = |point: usize| [0, 1, 2].map(|number| matrix.cases[point].seed_of_repetition(number));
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
            "repetitions = 6000\n[matrix]\nnodes = [10, 20]",
            "[matrix]\nprobe_timeout = [\"10ms\", \"2s\"]",
        ];

        let errors = testing::errors(cases, rejection);
        expect_file!["snapshots/matrix.txt"].assert_eq(&errors);

        let many: Vec<_> = (10..50).map(|n| n.to_string()).collect();
        let many = many.join(",");
        let text = format!("[matrix]\nnodes = [{many}]\nfanout_ = 1")
            .replace("fanout_ = 1", &format!("\"node.fanout\" = [{many}]"));
        expect![[r#"
            `matrix` expands to 40 × 40 cases (the maximum is 1000)
            hint: sweep fewer values"#]]
        .assert_eq(&rejection(&text).to_string());
    }
}
