//! Runs the presets and the files in `tests/scenarios/` in every backend that they name, with few nodes and
//! short phases.

use std::{fs, path::Path};

use toml::{Table, Value};

use crate::support::output;

const NODES: i64 = 12;

/// Duration of the measured phase for real nodes.
const SECONDS_LOCAL: f64 = 3.0;

/// The name and contents of each scenario file that lists its backends.
fn files() -> Vec<(String, String)> {
    let mut files = Vec::new();
    for directory in ["../../core/scenario/presets", "../../../examples", "tests/scenarios"] {
        for entry in
            fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(directory)).expect("the path exists")
        {
            let path = entry.expect("an entry").path();
            let text = fs::read_to_string(&path).unwrap_or_default();
            if !text.contains("\n# Backends: ") {
                continue;
            }
            let name = path.file_stem().expect("a name").to_string_lossy().into_owned();
            files.push((name, text));
        }
    }
    files
}

/// The backends in a file's comment `# Backends: sim, local.`
fn backends(text: &str) -> Vec<String> {
    let line =
        text.lines().find_map(|line| line.strip_prefix("# Backends: ")).expect("a `Backends:` comment");
    line.trim_end_matches('.').split(", ").map(str::to_owned).collect()
}

fn seconds(value: &Value) -> f64 {
    humantime::parse_duration(value.as_str().expect("a duration")).expect("a duration").as_secs_f64()
}

/// The same scenario with a dozen nodes, unless a fault names groups of nodes. All durations are multiplied
/// by `time_scale`.
fn shrunk(text: &str, time_scale: f64) -> String {
    let mut table: Table = toml::from_str(text).expect("TOML");
    let scaled =
        |value: &Value| Value::String(format!("{}ms", (seconds(value) * time_scale * 1e3).max(1.0) as u64));
    let nodes = table
        .get("cluster")
        .and_then(|cluster| cluster.get("nodes"))
        .and_then(Value::as_integer)
        .unwrap_or(100);
    let faults = table.get("fault").and_then(Value::as_array);
    let has_groups = faults.into_iter().flatten().any(|fault| fault.get("between").is_some());
    let wanted = if has_groups { nodes } else { NODES };
    let fewer = |value: &Value| match value {
        Value::Integer(count) => Value::Integer((count * wanted / nodes).max(1)),
        other => other.clone(),
    };

    for fault in table.get_mut("fault").and_then(Value::as_array_mut).into_iter().flatten() {
        let fault = fault.as_table_mut().expect("a fault is a table");
        for key in ["at", "over", "for", "every", "repeat_for"] {
            if let Some(value) = fault.get_mut(key) {
                *value = scaled(value);
            }
        }
        if let Some(affected) = fault.get_mut("nodes") {
            *affected = fewer(affected);
        }
    }

    for stage in table.get_mut("stage").and_then(Value::as_array_mut).into_iter().flatten() {
        stage["duration"] = scaled(&stage["duration"]);
    }

    let section = |table: &mut Table, name: &str| {
        table
            .entry(name)
            .or_insert_with(|| Value::Table(Table::new()))
            .as_table_mut()
            .expect("a table")
            .clone()
    };
    let mut workload = section(&mut table, "workload");
    for rate in ["joins_per_second", "leaves_per_second"] {
        if let Some(cluster_rate) = workload.get(rate).and_then(Value::as_float) {
            // Keep the number of joins and leaves per node over the whole run.
            workload.insert(rate.into(), (cluster_rate * NODES as f64 / nodes as f64 / time_scale).into());
        }
    }
    table.insert("workload".into(), workload.into());

    let mut cluster = section(&mut table, "cluster");
    cluster.insert("nodes".into(), Value::Integer(wanted));
    table.insert("cluster".into(), cluster.into());

    let mut phases = section(&mut table, "phases");
    let measure = phases.get("measure").map_or(30.0, seconds) * time_scale;
    phases.insert("measure".into(), format!("{}ms", (measure * 1e3) as u64).into());
    phases.insert("warm_up".into(), "500ms".into());
    phases.insert("cool_down".into(), "1s".into());
    table.insert("phases".into(), phases.into());

    if let Some(matrix) = table.get_mut("matrix").and_then(Value::as_table_mut) {
        if let Some(nodes) = matrix.get_mut("nodes") {
            *nodes = vec![Value::Integer(NODES)].into();
        }
        table.insert("repetitions".into(), Value::Integer(1));
    }
    toml::to_string(&table).expect("it was TOML")
}

#[test]
#[ignore = "slow: runs every scenario file"]
fn each_scenario_file_runs_in_its_backends() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let mut runs = Vec::new();
    for (name, text) in files() {
        for backend in backends(&text) {
            let measure = toml::from_str::<Table>(&text)
                .expect("TOML")
                .get("phases")
                .and_then(|phases| phases.get("measure").map(seconds))
                .unwrap_or(30.0);
            let time_scale = if backend == "local" { SECONDS_LOCAL / measure } else { 1.0 };
            let file = format!("{name}-{backend}.toml");
            fs::write(dir.join(&file), shrunk(&text, time_scale)).expect("writable");
            runs.push((file, backend));
        }
    }
    assert!(runs.len() >= 20, "{runs:?}");

    for (file, backend) in runs {
        let clock = if backend == "local" { "--clock stepped" } else { "" };
        let run = output(
            dir,
            &format!("run {file} --on {backend} {clock} --quiet --out {}", file.replace(".toml", "")),
        );
        assert!(run.status.success(), "{file}: {run:?}");
    }
}
