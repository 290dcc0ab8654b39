#!/usr/bin/env python3
"""Measures how often `rumormill diff` raises a false alarm, and how often it catches a real regression.

Both sides of each comparison are default simulations with disjoint seeds. Exits with code 1 if more than 5%
of the unchanged pairs fail, or if a regression is caught in fewer than 90% of its pairs.

RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parents[1]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
UNCHANGED = [
    "",
    "--topology three-zones",
    "--topology aws-6",
    "--writers 1",
    "--set network.loss=1%",
    "--workload config",
    "--sync delta",
]
# The settings of `--sync full` that regress, and the metric that must show it.
REGRESSIONS = {
    "node.sync_interval=830ms": "bandwidth.wire_bytes_per_node_per_second.mean",
    "node.sync_interval=1500ms": "convergence.reach_all_us.mean",
}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--pairs", type=int, default=25, help="unchanged pairs per scenario [25]")
    parser.add_argument("--regressions", type=int, default=20, help="pairs per regression [20]")
    parser.add_argument("--nodes", default="100", help="cluster size [100]")
    parser.add_argument("--seed", type=int, default=1, help="first seed [1]")
    parser.add_argument(
        "--also", action="append", default=[], metavar="OPTIONS", help="the options of another scenario"
    )
    args = parser.parse_args()

    with tempfile.TemporaryDirectory() as home, ThreadPoolExecutor(os.cpu_count()) as pool:
        seeds = itertools.count(args.seed)

        def results(options, count):
            line = ["--nodes", args.nodes, *options.split()]
            return list(pool.map(lambda seed: simulate(line, seed, home), itertools.islice(seeds, count)))

        alarms = []
        for options in UNCHANGED + args.also:
            # Each result is the new side of one pair and the old side of the next.
            chain = results(options, args.pairs + 1)
            found = list(pool.map(regressions, chain, chain[1:]))
            alarms += map(bool, found)
            metrics = dict(Counter(itertools.chain(*found))) or ""
            print(
                f"{options or 'default'}: {sum(map(bool, found))} false alarms "
                f"in {len(found)} pairs {metrics}",
                flush=True,
            )

        caught = []
        old_results = results("--sync full", args.regressions)
        for setting, metric in REGRESSIONS.items():
            new_results = results(f"--sync full --set {setting}", args.regressions)
            caught.append(sum(metric in found for found in pool.map(regressions, old_results, new_results)))
            print(f"{setting}: caught in {caught[-1]} of {args.regressions} pairs", flush=True)

    print(f"{sum(alarms)} false alarms in {len(alarms)} pairs")
    return int(sum(alarms) > 0.05 * len(alarms) or min(caught) < 0.9 * args.regressions)


def simulate(options, seed, home):
    out = pathlib.Path(home, str(seed))
    line = [
        PROGRAM, "run", *options, "--on", "sim", "--jobs", "1", "--seed", str(seed), "--quiet", "--out", out,
    ]  # fmt: skip
    subprocess.run(line, check=True, stdout=subprocess.DEVNULL)
    return out


def regressions(old, new):
    """The paths of the metrics that fail the comparison."""
    done = subprocess.run([PROGRAM, "diff", old, new, "--json"], capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1):
        sys.exit(f"diff exited with code {done.returncode}: {done.stdout}{done.stderr}")

    diff = json.loads(done.stdout)["diff"]
    worse = [row for row in diff["rows"] if row["finding"] == "worse"]
    return [row["metric"] for row in worse + diff["vanished"]]


if __name__ == "__main__":
    sys.exit(main())
