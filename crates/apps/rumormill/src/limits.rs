//! Generates the table of limits in the documentation. Set `UPDATE_EXPECT=1` to update it.

use rumormill_protocol::{MAX_KEY_BYTES, MAX_ZONES, format_count, settings::DAY};
use rumormill_scenario::{Matrix, ValueFile, limits::*};
use rumormill_sweep::files::confined;
use rumormill_text::{MAX_COLUMNS, MAX_CONFIG_BYTES, MAX_ROW_BYTES};

use crate::backends::fleet::MAX_AGENTS;

const PAGE: &str = include_str!("../../../../docs/reference/files.md");
const HEADER: &str = "| What | At most |\n|---|--:|\n";

#[test]
fn the_documented_limits_are_those_of_the_code() {
    let count = |count: usize| format_count(count as u64);
    let mebibytes = |bytes: usize| format!("{} MiB", count(bytes >> 20));
    let rows = [
        ("A scenario, latency matrix, recipe, host list or pod template", mebibytes(MAX_CONFIG_BYTES)),
        ("A file of a result or baseline", mebibytes(confined::MAX_FILE_BYTES)),
        ("Nodes", count(MAX_NODES)),
        ("Nodes that join during a run", count(MAX_JOINING_NODES as usize)),
        ("Zones or regions", count(MAX_ZONES)),
        ("Hosts or agents", count(MAX_AGENTS)),
        ("Faults, or a trace's crashes, leaves and joins", count(MAX_FAULTS)),
        ("Keys per node", count(MAX_KEYS_PER_NODE)),
        ("A key, or the name of a trace's node", format!("{MAX_KEY_BYTES} B")),
        ("A value", mebibytes(MAX_WRITE_BYTES)),
        ("The state of a cluster", mebibytes(MAX_STATE_BYTES)),
        ("Values of a swept key", count(MAX_SWEPT_VALUES)),
        ("Cases of a sweep", count(Matrix::MAX_CASES)),
        ("Runs, which are cases × repetitions", count(MAX_RUNS)),
        ("A `--values` file, or the keys and initial values of a trace", mebibytes(ValueFile::MAX_BYTES)),
        ("Values in such a file, or keys in a trace", count(ValueFile::MAX_COUNT)),
        ("A row of a trace", mebibytes(MAX_ROW_BYTES)),
        ("Cells in a row", count(MAX_COLUMNS)),
        ("A trace's writes in one second", count(MAX_WRITES_IN_A_SECOND)),
        ("The measured part of a trace", format!("{} h", DAY / 3_600_000)),
    ];

    let (before, _) = PAGE.split_once(HEADER).expect("the page ends with the table");
    let table = rows.map(|(what, limit)| format!("| {what} | {limit} |\n")).concat();
    expect_test::expect_file!["../../../../docs/reference/files.md"]
        .assert_eq(&format!("{before}{HEADER}{table}"));
}
