#!/usr/bin/env python3
"""Prints the tables in bench-results/enes/README.md: our full-to-delta ratio vs. Enes et al. (ICDE 2019).

RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import csv
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
import tomllib

ROOT = pathlib.Path(__file__).resolve().parent.parent
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
SCENARIO = ROOT / "bench-results/enes/scenario.toml"
CLUSTER = tomllib.loads(SCENARIO.read_text())["cluster"]
NODES, KEYS_PER_NODE = CLUSTER["nodes"], CLUSTER["keys_per_node"]
SEEDS = range(1, 6)
THEIR_LINKS = 30
# Percentage of keys: writes per node per second, which they round up, and the entries that a node sent per
# second with state-based sync and with BP+RR. The README gives the source.
THEIR_RUNS = {
    10: (7, 3982.0, 329.1),
    30: (21, 3986.7, 973.6),
    60: (41, 4000.0, 1892.4),
    100: (67, 4000.0, 3070.0),
}


def main():
    argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    ).parse_args()
    columns = [
        [tables(writes, state / delta, seed) for seed in SEEDS]
        for writes, state, delta in THEIR_RUNS.values()
    ]
    for title, rows in columns[0][0].items():
        print(f"| {title} | {' | '.join(f'{percent}%' for percent in THEIR_RUNS)} |")
        print("|---|" + "--:|" * len(columns))
        for row in rows:
            print(f"| {row} | {' | '.join(cell([run[title][row] for run in runs]) for runs in columns)} |")
        print()


def cell(values):
    mean, deviation = statistics.mean(values), statistics.stdev(values)
    digits = 1 if mean >= 10 else 2
    return f"{mean:.{digits}f}" + (f" ±{deviation:.{digits}f}" if round(deviation, digits) else "")


def measure(writes, seed):
    """Returns the bandwidth metrics of the three strategies, and the number of links."""
    with tempfile.TemporaryDirectory() as home:
        out = pathlib.Path(home, "result")
        options = [
            "--sync", "full,delta-push,delta", "--rate", f"{writes}/node", "--seed", str(seed), "--out", out,
        ]  # fmt: skip
        output = subprocess.check_output(
            [PROGRAM, "compare", SCENARIO, *options, "--repetitions", "1", "--quiet", "--json"]
        )
        runs = [out / run["directory"] for run in json.loads(output)["runs"]]
        series = [
            row for run in runs for row in csv.DictReader((run / "series.csv").read_text().splitlines())
        ]
        links = statistics.mean(int(row["links"]) for row in series if row["phase"] == "measure")
        variants = [json.loads((run / "result.json").read_text())["variants"][0] for run in runs]
    if any(variant["verdict"]["status"] != "valid" for variant in variants):
        raise SystemExit(
            f"error: the run with {writes} writes per node per second and seed {seed} is not valid"
        )
    return [variant["bandwidth"] for variant in variants], links


def wire(bandwidth):
    return bandwidth["wire_bytes_per_node_per_second"]["mean"]


def overhead(bandwidth, category):
    return wire(bandwidth) / bandwidth["by_category_bytes_per_node_per_second"][category]


def flooded_copies(links):
    """Under BP+RR, the writer sends to all its neighbors, and every other node to all but one."""
    return 2 * links - (NODES - 1)


def tables(writes, their_ratio, seed):
    (full, push, delta), links = measure(writes, seed)
    copies = (NODES - 1) * (1 + push["duplicates_per_write"])
    distinct_keys = KEYS_PER_NODE * (1 - (1 - 1 / KEYS_PER_NODE) ** writes)
    factors = {
        "× push-pull (calculated)": 2,
        "× topology (calculated)": links
        / flooded_copies(links)
        / (THEIR_LINKS / flooded_copies(THEIR_LINKS)),
        "× repeated keys (calculated)": writes / distinct_keys,
        "× duplicate suppression (measured)": flooded_copies(links) / copies,
        "× headers and control traffic (measured)": overhead(full, "full-state") / overhead(push, "delta"),
    }
    expected = their_ratio
    for factor in factors.values():
        expected *= factor
    ratio = wire(full) / wire(push)
    return {
        "Keys written per second": {
            "**Enes et al., state-based / BP+RR**": their_ratio,
            **factors,
            "= expected": expected,
            "**`full` / `delta-push`**": ratio,
            "residual (measured / expected)": ratio / expected,
            "`full` / `delta`": wire(full) / wire(delta),
        },
        "Counts": {
            "links": links,
            "copies of a value, `delta-push`": copies,
            "copies of a value, `delta`": (NODES - 1) * (1 + delta["duplicates_per_write"]),
        },
    }


if __name__ == "__main__":
    main()
