#!/usr/bin/env python3
"""Reproduces the experiment from the Lifeguard paper (arXiv 1707.00788, section 5) in the simulator.

  cargo build --release -p rumormill
  scripts/lifeguard-table.py runs/lifeguard

Runs bench-results/lifeguard/scenario.toml with the five configurations, and with several numbers of blocked
members (C), durations (D) and intervals (I). Adds up the metrics as the paper does, and writes table.json and
points.csv into the directory. Runs that are already in points.csv are not repeated.
"""

import argparse
import concurrent.futures
import csv
import itertools
import json
import os
import pathlib
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
CONFIGURATIONS = ["off", "probe", "suspicion", "buddy", "all"]
METRICS = ["fp", "fp_healthy", "messages", "udp_bytes", "payload_bytes"]
COLUMNS = ["config", "blocked", "duration_ms", "interval_ms", *METRICS]

# The paper's values in percent of SWIM: false positives, false positives at healthy members, messages, and
# bytes of UDP payload.
PAPER = {
    "off": (100, 100, 100, 100),
    "probe": (67.7, 32.9, 98.5, 90.0),
    "suspicion": (3.0, 6.7, 111.3, 106.5),
    "buddy": (94.1, 44.6, 100.1, 99.0),
    "all": (1.5, 1.9, 110.6, 98.0),
}


def arguments():
    def numbers(text):
        return [int(number) for number in text.split(",")]

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--blocked", type=numbers, default=[1, 8, 16, 24, 32])
    parser.add_argument("--durations-ms", type=numbers, default=[128 << at for at in range(9)])
    parser.add_argument("--intervals-ms", type=numbers, default=[4**at for at in range(8)])
    parser.add_argument(
        "--drain-us", type=int, default=50, help="time for an unblocked member to read one packet"
    )
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--binary", default=str(ROOT / "target/release/rumormill"))
    return parser.parse_args()


def run(options, config, blocked, duration, interval):
    fault = (
        f'fault=[{{at = "0s", kind = "block", nodes = {blocked}, for = "{duration}ms", '
        f'every = "{duration + interval}ms", repeat_for = "120s", timing = "synchronized", '
        f'drain_per_packet = "{options.drain_us}us"}}]'
    )
    command = [
        options.binary, "run", str(ROOT / "bench-results/lifeguard/scenario.toml"), "--on=sim",
        "--fidelity=message",
        "--repetitions", "1", "--quiet", "--seed", str(options.seed),
        # All connections exist before the first block, because the members in the paper need none.
        "--set", "phases.warm_up=300s", "--set", f"node.lifeguard={config}", "--set", fault,
    ]  # fmt: skip

    with tempfile.TemporaryDirectory() as out:
        # Invalid results count too, so the exit code is ignored.
        subprocess.run([*command, "--out", out], stdout=subprocess.DEVNULL, check=False)
        [result] = pathlib.Path(out).glob("*/result.json")
        [variant] = json.loads(result.read_text())["variants"]

    detection, bandwidth = variant["detection"], variant["bandwidth"]
    node_seconds = variant["nodes"] * variant["measured_seconds"]
    layers = bandwidth["layers_bytes_per_node_per_second"]
    return {
        "config": config,
        "blocked": blocked,
        "duration_ms": duration,
        "interval_ms": interval,
        "fp": detection["false_positives_of_healthy"],
        "fp_healthy": detection["false_positives_of_healthy_at_healthy"],
        "messages": round(bandwidth["messages_per_node_per_second"] * node_seconds),
        "udp_bytes": round(layers["quic"] * node_seconds),
        "payload_bytes": round(layers["payload"] * node_seconds),
    }


def known_points(path):
    if not path.exists():
        return []
    with path.open() as file:
        return [
            {name: row[name] if name == "config" else int(row[name]) for name in COLUMNS}
            for row in csv.DictReader(file)
        ]


def table(points):
    sums = {
        config: [sum(point[name] for point in points if point["config"] == config) for name in METRICS]
        for config in CONFIGURATIONS
    }
    rows = {}
    for config in CONFIGURATIONS:
        percent = [
            round(100 * own / swim, 1) if swim else None for own, swim in zip(sums[config], sums["off"])
        ]
        rows[config] = {
            **dict(zip(METRICS, sums[config])),
            "percent_of_swim": percent,
            "paper_percent": PAPER[config],
        }
    return rows


def main():
    options = arguments()
    options.directory.mkdir(parents=True, exist_ok=True)
    path = options.directory / "points.csv"
    points = known_points(path)
    have = {
        (point["config"], point["blocked"], point["duration_ms"], point["interval_ms"]) for point in points
    }

    with path.open("a", newline="") as file:
        writer = csv.DictWriter(file, COLUMNS)
        if not points:
            writer.writeheader()
        grid = itertools.product(options.durations_ms, options.intervals_ms, options.blocked, CONFIGURATIONS)
        wanted = [(config, blocked, duration, interval) for duration, interval, blocked, config in grid]
        wanted = [point for point in wanted if point not in have]
        # Each thread waits for one process. There is one thread per core.
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as workers:
            for point in workers.map(lambda point: run(options, *point), wanted):
                points.append(point)
                writer.writerow(point)
                file.flush()

    rows = table(points)
    (options.directory / "table.json").write_text(json.dumps(rows, indent=1) + "\n")
    for config, row in rows.items():
        print(
            f"{config:10}",
            row["fp"],
            row["fp_healthy"],
            row["percent_of_swim"],
            "paper",
            row["paper_percent"],
        )


if __name__ == "__main__":
    main()
