#!/usr/bin/env python3
"""Checks that the saved results in bench-results/ still describe the program.

    .ci/checks/replay-results.py [NAME...]

For each variant of each simulated result, this replays the first seed of its smallest cluster, and compares
the event hash and the bandwidth. Clusters of more than 1,000 nodes are skipped. It also runs the README's
first command on real nodes, and compares the table.

RUMORMILL names the program [target/release/rumormill]. Exits with code 1 if a result is outdated.
"""

import concurrent.futures
import dataclasses
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import tomllib

import results
from scenario_file import toml

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
SAVED = ROOT / "bench-results"
NODES_MAX = 1_000
README_RESULT = "compare"
README_METRICS = ["bandwidth", "convergence", "convergence-p99", "detection"]
# Stepped runs usually repeat exactly, but real sockets don't guarantee it.
README_TOLERANCE = 0.005


def measure(arguments, scenario=None):
    """Runs the program, and returns its summary."""
    with tempfile.TemporaryDirectory() as home:
        if scenario:
            pathlib.Path(home, "scenario.toml").write_text(scenario)
        command = [PROGRAM, *arguments, "--quiet", "--out", "result"]
        done = subprocess.run(command, cwd=home, capture_output=True, text=True, check=False)
        if done.returncode not in (0, 1):
            sys.exit(f"rumormill {' '.join(arguments)} exited with code {done.returncode}: {done.stderr}")
        return results.summary(pathlib.Path(home, "result"))


@dataclasses.dataclass
class SavedRun:
    """A simulation, and what it measured."""

    label: str
    scenario: str
    options: list
    event_hash: str
    metrics: dict


def runs_of_summary(directory):
    """Yields one run per simulated variant of a summary that was saved with its scenario."""
    summary = results.summary(directory)
    scenario = tomllib.loads((directory / "scenario.toml").read_text())
    matrix = scenario.pop("matrix", {})

    smallest = {}
    for row in sorted(summary["rows"], key=lambda row: row["conditions"]["nodes"]):
        if row["conditions"]["backend"] == "sim" and row["conditions"]["nodes"] <= NODES_MAX:
            smallest.setdefault(row["variant"], row)

    for variant, row in smallest.items():
        run = next(
            run for run in summary["runs"] if (run["variant"], run["point"]) == (variant, row["point"])
        )
        options = [
            "--seed",
            str(run["seed"]),
            *(f"--set={key}={value}" for key, value in run["point"].items()),
        ]
        options += ["--on", "sim", "--fidelity", row["conditions"]["fidelity"], "--repetitions", "1"]
        if "node.sync" in matrix:
            options += ["--sync", variant]

        metrics = {"bandwidth": run["metrics"]["bandwidth"]}
        yield SavedRun(run["directory"], toml(scenario), options, run["event_hash"], metrics)


def runs_of_result(file):
    """Yields the run in a result.json, if it is a small simulation of a built-in protocol."""
    result = results.read_json(file)
    [variant] = result["variants"]
    if variant["backend"] == "sim" and variant["nodes"] <= NODES_MAX and variant["protocol"] != "library":
        metrics = {"bandwidth": variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"]}
        options = ["--on", "sim", "--repetitions", "1"]
        yield SavedRun(file.parent.name, result["scenario_toml"], options, variant["event_hash"], metrics)


def saved_runs(name):
    if (SAVED / name / "summary.json").exists():
        yield from runs_of_summary(SAVED / name)
    elif name == "papers":
        for directory in sorted((SAVED / name).iterdir()):
            yield from runs_of_summary(directory)
    else:
        for file in sorted((SAVED / name).glob("**/result.json")):
            yield from runs_of_result(file)


def replay(saved):
    """Repeats one run, and yields what has changed."""
    [run] = measure(["run", "scenario.toml", *saved.options], saved.scenario)["runs"]
    if run["event_hash"] != saved.event_hash:
        yield f"{saved.label} has the event hash {run['event_hash']} instead of {saved.event_hash}"
    for metric, expected in saved.metrics.items():
        yield from difference(saved.label, metric, run, expected, 1e-9)


def rerun_readme():
    """Runs the default comparison on real nodes, and yields what has changed."""
    saved, measured = results.summary(SAVED / README_RESULT)["rows"], measure(["compare"])["rows"]
    for old, new in zip(saved, measured, strict=True):
        for metric in README_METRICS:
            yield from difference(old["variant"], metric, new, old["metrics"][metric], README_TOLERANCE)


def difference(label, metric, measured, expected, tolerance):
    found = measured["metrics"].get(metric, math.nan)
    if not math.isclose(found, expected, rel_tol=tolerance):
        yield f"{label} has a {metric} of {found:.6g} instead of {expected:.6g}"


def main():
    names = sys.argv[1:] or sorted(path.name for path in SAVED.iterdir() if path.is_dir())
    checks = [(README_RESULT, rerun_readme())] if README_RESULT in names else []
    for name in names:
        checks += [(name, replay(run)) for run in saved_runs(name)]

    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        changes = pool.map(list, [check for _, check in checks])
        outdated = [(name, change) for (name, _), found in zip(checks, changes) for change in found]

    for name, change in outdated:
        print(f"{name}: {change}")
    print(f"{len(checks)} runs of {len({name for name, _ in checks})} saved results repeated")
    if outdated:
        print("Run scripts/regenerate-results.sh", *sorted({name for name, _ in outdated}))
    return 1 if outdated else 0


if __name__ == "__main__":
    sys.exit(main())
