#!/usr/bin/env python3
"""Measures the memberlist model and the real software in the scenarios of bench-results/memberlist.

    scripts/compare-memberlist.py model   the model, in both experiments (2 minutes)
    scripts/compare-memberlist.py go      false positives of the Go library, in virtual time (8 minutes)
    scripts/compare-memberlist.py serf    100 Serf agents (needs serf, root, a quiet machine and 30 minutes)

Each replaces its own rows in agents.csv and runs.csv. RUMORMILL names the program [target/release/rumormill].
"""

import argparse
import csv
import itertools
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterable

ROOT = pathlib.Path(__file__).resolve().parents[1]
SCENARIOS = ROOT / "bench-results/memberlist"
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")
SERF_MODEL = ["--protocol=memberlist", "--set=node.preset=serf", "--on=sim"]

BLOCKED_MS = [16384, 32768]
# The parts of Lifeguard that are on, as SuspicionMaxTimeoutMult and AwarenessMaxMultiplier.
CONFIGS = {"swim": (1, 1), "probe": (1, 8), "suspicion": (6, 1), "all": (6, 8)}

type Row = dict[str, object]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("side", choices=["model", "go", "serf"])
    parser.add_argument("--runs", type=int, default=5, help="runs of each scenario [5]")
    parser.add_argument("--out", type=pathlib.Path, default=SCENARIOS, help="the directory of the tables")
    args = parser.parse_args()

    seeds = range(1, args.runs + 1)
    cells = list(itertools.product(seeds, BLOCKED_MS, CONFIGS))
    if args.side == "model":
        save(args.out / "agents.csv", "simulated", (agents(seed, *SERF_MODEL) for seed in seeds))
        save(args.out / "runs.csv", "simulated", (blocked_model(*cell) for cell in cells))
    elif args.side == "go":
        save(args.out / "runs.csv", "go", (blocked_library(ms, config) for _, ms, config in cells))
    else:
        save(args.out / "agents.csv", "agents", (agents(seed, "--program=serf") for seed in seeds))


def agents(seed: int, *options: str) -> Row:
    idle, events = (measure(scenario, seed, *options) for scenario in ("idle", "events"))
    return {
        "seed": seed,
        "idle_bytes_per_second": round(idle["bandwidth-mean"], 1),
        "known_to_all_ms": round(1e3 * events["detection-mean"]),
        "event_at_all_ms": round(1e3 * events["convergence-mean"]),
    }


def blocked_model(seed: int, blocked_ms: int, config: str) -> Row:
    suspicion, awareness = CONFIGS[config]
    fault = (
        f'at = "0s", kind = "block", nodes = 32, for = "{blocked_ms}ms", every = "{blocked_ms + 1}ms", '
        'repeat_for = "120s", timing = "synchronized", drain_per_packet = "50us"'
    )
    metrics = measure(
        "lifeguard",
        seed,
        "--on=sim",
        f"--set=node.suspicion_max_timeout_mult={suspicion}",
        f"--set=node.awareness_max_multiplier={awareness}",
        f"--set=fault=[{{ {fault} }}]",
    )
    return {"config": config, "duration_ms": blocked_ms, "fp": int(metrics["false-positives-healthy"])}


def blocked_library(blocked_ms: int, config: str) -> Row:
    command = ["go", "test", "-timeout=1h", "-args", f"-configs={config}", f"-durations-ms={blocked_ms}"]
    output = subprocess.check_output(command, cwd=SCENARIOS, env={"GOGC": "400", **os.environ}, text=True)
    [line] = [line for line in output.splitlines() if line.startswith(f"{config},")]
    *_, false_positives, _ = line.split(",")
    return {"config": config, "duration_ms": blocked_ms, "fp": int(false_positives)}


def measure(scenario: str, seed: int, *options: str) -> dict[str, float]:
    """The metrics of one run, which must be valid."""
    with tempfile.TemporaryDirectory() as home:
        command = [
            str(PROGRAM),
            "run",
            f"{SCENARIOS / scenario}.toml",
            f"--seed={seed}",
            "--runs=1",
            *options,
        ]
        done = subprocess.run([*command, "--json", "--quiet"], cwd=home, stdout=subprocess.PIPE, check=False)
    if done.returncode:
        sys.exit(f"compare-memberlist: {' '.join(command)} exited with code {done.returncode}")
    return dict(json.loads(done.stdout)["rows"][0]["metrics"])


def save(path: pathlib.Path, side: str, measured: Iterable[Row]) -> None:
    """Replaces the rows of one side, once all of them are measured."""
    rows = [{"side": side, **row} for row in measured]
    saved = csv.DictReader(path.read_text().splitlines() if path.exists() else [])
    others = [row for row in saved if row["side"] != side]
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, list(rows[0]), extrasaction="ignore", lineterminator="\n")
        writer.writeheader()
        writer.writerows([*others, *rows])


if __name__ == "__main__":
    main()
