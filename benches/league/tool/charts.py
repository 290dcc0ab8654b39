"""Combines the saved runs of all entries into a summary, which `rumormill report` plots."""

import collections
import json
import pathlib
import re
import statistics
import tempfile
import tomllib

from . import programs, results, scenarios
from .entries import DEFAULT

# Each plot's scenario, x metric, y metric and title.
PLOTS = {
    "crash": ("crash", "bandwidth-mean", "detection-p50", "Detection latency vs. idle bandwidth"),
    "pauses-several": (
        "pauses",
        "false-positives-multi-observer",
        "detection-p50",
        "Detection latency vs. false positives shared by several nodes",
    ),
    "pauses": (
        "pauses",
        "false-positives",
        "detection-p50",
        "All false positives, including brief ones at a node that resumes from a pause",
    ),
    **{
        name: (name, "bandwidth-mean", "convergence-p50", f"Convergence latency vs. bandwidth: {name}")
        for name in scenarios.WORKLOADS
    },
    "restarts": (
        "restarts",
        "bandwidth-mean",
        "convergence-p99",
        "p99 convergence latency vs. bandwidth during a rolling restart",
    ),
}
# A setting has a hollow mark unless these metrics are 0.
MUST_BE_ZERO = ["undelivered", "undetected"]
# The units of a resolved scenario, in seconds and in bits per second.
FACTORS = {
    "us": 1e-6,
    "ms": 1e-3,
    "s": 1,
    "m": 60,
    "h": 3600,
    "bit": 1,
    "kbit": 10**3,
    "mbit": 10**6,
    "gbit": 10**9,
}


def draw(plot, entries):
    """Renders a plot as SVG."""
    scenario, x, y, title = PLOTS[plot]
    with tempfile.TemporaryDirectory() as home:
        pathlib.Path(home, "summary.json").write_text(json.dumps(summary(scenario, entries)))
        file = pathlib.Path(home, "plot.svg")
        programs.output(
            plot, [programs.rumormill(), "report", home, "--plot", file, "--x", x, "--y", y, "--title", title]
        )
        return file.read_text()


def summary(scenario, entries):
    """The parts of summary.json that a plot needs. Each entry is a variant."""
    command = [programs.rumormill(), "run", scenarios.file(scenario), "--on=sim", "--print"]
    resolved = tomllib.loads(programs.output(scenario, command))

    rows = [
        row(point, runs, resolved)
        for entry in entries
        for point in entry.points([scenario])
        for loss in scenarios.losses(scenario)
        if (runs := [run for run in results.read(point) if run.loss == loss])
    ]

    codes = sorted({code for row in rows for code in row["warnings"]})
    warnings = [
        {"code": code, "invalidates": False, "text": "", "text_varies": False, "rows": []} for code in codes
    ]
    thresholds = [
        {
            "threshold": f"{name} <= 0",
            "passed": not any(row["metrics"].get(name) for row in rows),
            "checks": [],
        }
        for name in MUST_BE_ZERO
        if name in scenarios.ALL[scenario]
    ]
    return {
        "schema_version": 5,
        "scenario": scenario,
        "thresholds": thresholds,
        "warnings": warnings,
        "rows": rows,
    }


def row(point, runs, resolved):
    """Averages the seeds. rumormill would sum error counts, but the plots must match the league's tables."""
    values = collections.defaultdict(list)
    for run in runs:
        for name, value in run.metrics.items():
            values[name].append(value / 1e6 if scenarios.METRICS[name] == "us" else value)

    loss = runs[0].loss
    # rumormill draws a ring around a row without node settings. It would only label those of a sweep.
    settings = [] if point.setting == DEFAULT else [f"node.setting={point.setting}"]
    return {
        "variant": point.entry.name,
        "point": {"network.loss": loss},
        "status": "FAIL" if any(run.metrics.get(name) for run in runs for name in MUST_BE_ZERO) else "PASS",
        "warnings": sorted({code for run in runs for code in run.warnings}),
        "conditions": conditions(resolved, loss) | {"settings": settings},
        "samples": {"runs": len(runs)},
        "metrics": {name: statistics.mean(numbers) for name, numbers in values.items()},
        "stddev": {name: statistics.stdev(numbers) for name, numbers in values.items() if len(numbers) > 1},
        "lower_bounds": sorted({name for run in runs for name in run.bounds}),
    }


def conditions(resolved, loss):
    """What all entries have in common, which excludes the fidelity and the initial state."""
    network, workload = resolved["network"], resolved["workload"]
    writes = {key: workload[key] for key in ("writes_per_second", "values", "write_bytes")}
    if isinstance(workload["writers"], int):
        writes["writers"] = workload["writers"]

    faults = collections.Counter()
    for fault in resolved.get("fault", []):
        nodes = fault["nodes"]
        faults[fault["kind"]] += nodes if isinstance(nodes, int) else len(nodes)

    return {
        "kind": "cluster",
        "backend": "sim",
        "nodes": resolved["cluster"]["nodes"],
        "network": {
            "latency_seconds": [quantity(network["latency"])],
            "jitter_seconds": [quantity(network["jitter"])],
            "loss": [loss],
            "up_bits_per_second": [quantity(network["rate"])],
            "down_bits_per_second": [quantity(network["downlink_rate"])],
        },
        "workload": writes if workload["writes_per_second"] else {},
        "measured_seconds": quantity(resolved["phases"]["measure"]),
        "faults": faults,
    }


def quantity(text):
    """Parses a duration such as `1m 31s` or a link rate such as `100mbit`. An unlimited rate is `None`."""
    if text == "none":
        return None
    return sum(int(number) * FACTORS[unit] for number, unit in re.findall(r"([\d.]+)([a-z]+)", text))
