#!/usr/bin/env python3
"""Measures how scheduler lag and packet loss affect real nodes' bandwidth, to calibrate the verdict.

    scripts/byte-limits.py [--lag-ms N,...] [--loss FRACTION,...]

Each row runs the four variants of `rumormill compare` with 50 nodes and no crashes, and compares their
bandwidth with a quiet run. To cause lag, the script repeatedly suspends the process as a busy machine would.
Loss comes from the modeled network, which nodes can't distinguish from kernel drops. A row takes a minute.
RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import time

PROGRAM = os.environ.get("RUMORMILL", "target/release/rumormill")
VARIANTS = ["full", "digest", "delta", "delta-tree"]
# How long the process runs between suspensions.
RUNS_SECONDS = 0.02


def measure(variant, lag_ms, loss):
    """Returns the result of one variant."""
    with tempfile.TemporaryDirectory() as home:
        settings = ["--set", "fault=[]", "--set", "phases.cool_down=0s", "--set", f"network.loss={loss}"]
        command = [
            PROGRAM, "compare", "--preset", "compare", "--workload", "services", "--clock", "real", "--quiet",
            "--nodes", "50", "--seconds", "30", *settings, "--sync", variant, "--out", home,
        ]  # fmt: skip
        run = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        try:
            while lag_ms and run.poll() is None:
                run.send_signal(signal.SIGSTOP)
                time.sleep(lag_ms / 1e3)
                run.send_signal(signal.SIGCONT)
                time.sleep(RUNS_SECONDS)
            run.wait()
        finally:
            run.kill()

        [result] = pathlib.Path(home).glob("*/result.json")
        return json.loads(result.read_text())["variants"][0]


def bandwidth(variant):
    return variant["bandwidth"]["wire_bytes_per_node_per_second"]["mean"]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--lag-ms", default="25,50,100,200")
    parser.add_argument("--loss", default="0.003,0.01,0.03")
    parser.add_argument("--rows-at-once", type=int, default=os.cpu_count(), help="[one per core]")
    options = parser.parse_args()

    rows = [
        (0, 0.0),
        *[(int(lag), 0.0) for lag in options.lag_ms.split(",") if lag],
        *[(0, float(loss)) for loss in options.loss.split(",") if loss],
    ]
    with concurrent.futures.ThreadPoolExecutor(options.rows_at_once * len(VARIANTS)) as pool:
        runs = [[pool.submit(measure, variant, *row) for variant in VARIANTS] for row in rows]
    quiet, *others = [[run.result() for run in row] for row in runs]

    print(f"| lag (p99) | loss | {' | '.join(VARIANTS)} |\n|--:|--:|--:|--:|--:|--:|")
    for (_, loss), variants in zip(rows[1:], others):
        lag_ms = max(variant["scheduler_lag_us"]["p99"] for variant in variants) / 1e3
        changes = [
            f"{100 * (bandwidth(variant) / bandwidth(baseline) - 1):+.1f}%"
            for variant, baseline in zip(variants, quiet)
        ]
        print(f"| {lag_ms:.0f} ms | {100 * loss:g}% | {' | '.join(changes)} |")


if __name__ == "__main__":
    main()
