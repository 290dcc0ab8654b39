#!/usr/bin/env python3
"""Compares the simulated memberlist with the real one.

  agents      100 Serf agents (needs the serf package, root, a quiet machine and 35 minutes)
  lifeguard   the Go library in virtual time (needs Go 1.25, golang-github-hashicorp-memberlist-dev
              and 8 minutes)

Each comparison prints means ± the standard deviation across runs. After its last run, it replaces its table
in bench-results/memberlist. RUMORMILL names the binary. Otherwise target/release/rumormill runs.
"""

import argparse
import csv
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
SAVED = ROOT / "bench-results/memberlist"
SIMULATED = ["--on", "sim", "--threads", "1"]
SERF_MODEL = ["--protocol", "memberlist", "--set", "node.preset=serf", "--on", "sim"]
BINARY = os.environ.get("RUMORMILL", str(ROOT / "target/release/rumormill"))


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("comparison", choices=["agents", "lifeguard"])
    parser.add_argument("--runs", type=int, default=5, help="runs on each side [5]")
    parser.add_argument(
        "--first-seed", type=int, default=1, help="append runs to the saved ones, starting at this seed"
    )
    args = parser.parse_args()

    seeds = range(args.first_seed, args.first_seed + args.runs)
    path = SAVED / {"agents": "agents.csv", "lifeguard": "runs.csv"}[args.comparison]
    rows = read(path) if args.first_seed > 1 else []

    for row in {"agents": agents, "lifeguard": lifeguard}[args.comparison](seeds):
        rows.append(row)
        print(*row.values(), sep=",", file=sys.stderr)

    write(path, rows)
    table(rows)


def agents(seeds):
    """The same scenarios on real agents and on simulated ones."""
    for seed in seeds:
        for side, where in [("agents", ["--program", "serf"]), ("simulated", SERF_MODEL)]:
            idle = measure(SAVED / "idle.toml", seed, *where)
            events = measure(SAVED / "events.toml", seed, *where)
            detection, convergence = events["detection"], events["convergence"]
            yield {
                "side": side,
                "seed": seed,
                "verdict": " ".join(sorted({run["verdict"]["status"] for run in (idle, events)})),
                "idle_bytes_per_second": round(
                    idle["bandwidth"]["wire_bytes_per_node_per_second"]["mean"], 1
                ),
                "crashes": detection["failures"],
                "first_dead_ms": detection["first_dead_us"]["mean"] // 1000,
                "known_to_all_ms": detection["all_dead_us"]["mean"] // 1000,
                "events": convergence["writes"],
                "event_at_all_ms": convergence["reach_all_us"]["mean"] // 1000,
            }


def lifeguard(seeds):
    """False positives if 32 of 128 members are blocked, in the Go library and in the simulation."""
    configs = {"swim": (1, 1), "probe": (1, 8), "suspicion": (6, 1), "all": (6, 8)}
    columns = ["side", "config", "blocked", "duration_ms", "interval_ms", "fp", "fp_healthy"]
    for seed in seeds:
        for duration in [16384, 32768]:
            for config, (suspicion, awareness) in configs.items():
                fault = (
                    f'fault = [{{at = "0s", kind = "block", nodes = 32, for = "{duration}ms", '
                    f'every = "{duration + 1}ms", repeat_for = "120s", timing = "synchronized", '
                    'drain_per_packet = "50us"}]'
                )
                settings = [
                    f"node.suspicion_max_timeout_mult={suspicion}",
                    f"node.awareness_max_multiplier={awareness}",
                    fault,
                ]
                options = [word for setting in settings for word in ("--set", setting)]
                detection = measure(SAVED / "lifeguard.toml", seed, *SIMULATED, *options)["detection"]
                false_positives = (
                    detection["false_positives_of_healthy"],
                    detection["false_positives_of_healthy_at_healthy"],
                )
                yield dict(zip(columns, ["simulated", config, 32, duration, 1, *false_positives]))
                yield dict(zip(columns, ["go", *run_go(config, duration)]))


def run_go(config, duration):
    """The columns of one run of the Go library. Debian's package has its source."""
    # Without a module, Go falls back to the timers of version 1.20, which `testing/synctest` rejects.
    environment = {
        "GO111MODULE": "off",
        "GOPATH": "/usr/share/gocode",
        "GOGC": "400",
        **os.environ,
        "GODEBUG": "asynctimerchan=0",
    }
    command = ["go", "test", "-timeout", "1h", "-args", "-configs", config, "-durations-ms", str(duration)]
    done = subprocess.run(command, cwd=SAVED, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(f"{done.stdout}compare-memberlist: {' '.join(command)} exited with code {done.returncode}")
    [line] = [line for line in done.stdout.splitlines() if line.startswith(config + ",")]
    return line.split(",")


def measure(scenario, seed, *options):
    """The metrics of one run."""
    with tempfile.TemporaryDirectory() as out:
        command = [
            BINARY, "run", str(scenario), *options, "--seed", str(seed), "--repetitions", "1", "--quiet",
            "--overwrite", "--out", out,
        ]  # fmt: skip
        done = subprocess.run(command, stdout=subprocess.DEVNULL, check=False)
        # Blocked nodes can invalidate the result (exit code 3), which is expected here.
        if done.returncode not in (0, 3):
            sys.exit(f"compare-memberlist: {' '.join(command)} exited with code {done.returncode}")
        [result] = pathlib.Path(out).glob("*/result.json")
        return json.loads(result.read_text())["variants"][0]


def read(path):
    with path.open() as file:
        return list(csv.DictReader(file))


def write(path, rows):
    with path.open("w", newline="") as file:
        writer = csv.DictWriter(file, rows[0], lineterminator="\n")
        writer.writeheader()
        writer.writerows(rows)


def table(rows):
    """The mean of each metric with its standard deviation, for each kind of run."""
    names = [name for name in ("side", "verdict", "config", "duration_ms") if name in rows[0]]
    metrics = [name for name in rows[0] if name not in (*names, "seed", "blocked", "interval_ms")]
    print(*names, "runs", *metrics, sep=" | ")
    for kind in sorted({tuple(str(row[name]) for name in names) for row in rows}):
        alike = [row for row in rows if tuple(str(row[name]) for name in names) == kind]
        print(
            *kind, len(alike), *(spread([float(row[name]) for row in alike]) for name in metrics), sep=" | "
        )


def spread(values):
    if len(values) < 2:
        return f"{values[0]:.1f}"
    return f"{statistics.mean(values):.1f} ± {statistics.stdev(values):.1f}"


if __name__ == "__main__":
    main()
