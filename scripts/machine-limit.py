#!/usr/bin/env python3
"""Measures how close real nodes come to this machine's limit, and prints a Markdown table.

    scripts/machine-limit.py --out DIR                  three runs per row, in about 30 minutes
    scripts/machine-limit.py --out DIR --largest 10000  also searches for the largest idle cluster

Run it on a quiet machine. The limit comes from benches/benches/floor, which is measured right before each
run. Measurements are cached in DIR/measurements.json, so a second call only takes the missing ones. RUMORMILL
names the program. Without it, the script builds one.
"""

import argparse
import json
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
IDLE_NODES = 10_000
LOADED_NODES = [100, 1_000]
SIZE_STEP = 2_500
# The p99 scheduler lag that the largest cluster must stay below.
MAX_LAG_US = 20_000
# The file descriptors that a process needs besides the sockets of its nodes.
SPARE_DESCRIPTORS = 100


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--out", type=pathlib.Path, required=True, metavar="DIR")
    parser.add_argument("--runs", type=int, default=3, help="runs for each row [3]")
    parser.add_argument("--base", metavar="PROGRAM", help="another version to compare with --largest")
    parser.add_argument("--largest", type=int, metavar="NODES", help="the first size to try")
    parser.add_argument(
        "--base-largest", type=int, metavar="NODES", help="the first size for --base [--largest]"
    )
    options = parser.parse_args()

    if "RUMORMILL" not in os.environ:
        subprocess.run(["cargo", "build", "--release", "--quiet", "-p", "rumormill"], cwd=ROOT, check=True)
    program = os.environ.get("RUMORMILL", ROOT / "target/release/rumormill")
    cache = Cache(options.out / "measurements.json")
    runs = range(1, options.runs + 1)

    rows = []
    for nodes in LOADED_NODES:
        loads = [cache.get(f"load {nodes}, run {run}", load, program, nodes, run) for run in runs]
        rows.append(
            ratios(
                f"1 kB deliveries per CPU-second, {nodes:,} nodes",
                loads,
                "deliveries_per_cpu_second",
                "floor",
                ",.0f",
            )
        )
    idles = [cache.get(f"idle {IDLE_NODES}, run {run}", idle_with_floor, program, run) for run in runs]
    rows.append(ratios(f"cores used by {IDLE_NODES:,} idle nodes", idles, "cores", "floor", ".2f"))
    if options.largest:
        sizes = {"nodes": largest(cache, "size", program, options.largest)}
        if options.base:
            sizes["base"] = largest(cache, "base size", options.base, options.base_largest or options.largest)
        rows.append(
            ratios(
                f"largest idle cluster with a lag below {MAX_LAG_US // 1000} ms (p99)",
                [sizes],
                "nodes",
                "base",
                ",",
            )
        )

    costs = cache.get("coordinator", coordinator, program)
    rows.append(
        [
            "coordinator: deliveries per CPU-second, 100 nodes",
            f"{costs['events_per_cpu_second']:,.0f}",
            "",
            "",
        ]
    )
    rows.append(
        [
            "coordinator: idle nodes per core",
            f"{costs['idle_nodes_per_core']:,.0f}",
            "",
            "",
        ]
    )

    print(f"{idles[0]['machine']}\n\n| | rumormill | compared with | ratio |\n|---|--:|--:|--:|")
    for row in rows:
        print(f"| {' | '.join(row)} |")


class Cache:
    """Named measurements, cached in a JSON file."""

    def __init__(self, path):
        self.path = path
        self.all = json.loads(path.read_text()) if path.exists() else {}

    def get(self, name, measure, *arguments):
        if name not in self.all:
            self.all[name] = measure(*arguments)
            print(f"{name}: {self.all[name]}", file=sys.stderr)
            self.path.parent.mkdir(parents=True, exist_ok=True)
            self.path.write_text(json.dumps(self.all, indent=2) + "\n")
        return self.all[name]


def ratios(title, runs, key, reference, number_format):
    """The cells of a row. Each has one number for each run."""
    own = " / ".join(format(run[key], number_format) for run in runs)
    if not all(run.get(reference) for run in runs):
        return [title, own, "", ""]
    others = " / ".join(format(run[reference], number_format) for run in runs)
    return [
        title,
        own,
        f"{reference}: {others}",
        " / ".join(f"{run[key] / run[reference]:.2f}" for run in runs),
    ]


def floor_seconds(benchmark):
    """The CPU time per iteration of a floor benchmark."""
    with tempfile.TemporaryDirectory() as home:
        command = [
            "cargo", "bench", "--quiet", "--bench", "floor", "--", "--quiet", "--noplot",
            "--warm-up-time", "0.5", "--measurement-time", "4", benchmark,
        ]  # fmt: skip
        subprocess.run(
            command,
            cwd=ROOT,
            env=os.environ | {"CRITERION_HOME": home},
            stdout=subprocess.DEVNULL,
            check=True,
        )
        [estimates] = pathlib.Path(home).glob("**/new/estimates.json")
        return json.loads(estimates.read_text())["median"]["point_estimate"] / 1e9


def check_exit_code(command, code):
    """A run can be saturated (exit code 3)."""
    if code not in (0, 3):
        sys.exit(f"machine-limit: {' '.join(map(str, command))} exited with code {code}")


def rumormill(program, file_name, *arguments):
    """Runs a command, and reads the one JSON file with this name from its results."""
    with tempfile.TemporaryDirectory() as home:
        command = [program, *map(str, arguments), "--quiet", "--out", f"{home}/result"]
        check_exit_code(command, subprocess.run(command, stdout=subprocess.DEVNULL).returncode)
        [file] = pathlib.Path(home).rglob(file_name)
        return json.loads(file.read_text())


def load(program, nodes, seed):
    floor = (nodes - 1) / floor_seconds(f"write to {nodes} nodes")
    summary = rumormill(program, "summary.json", "load", "--nodes", nodes, "--seed", seed)
    [variant] = summary["load"]
    rate = variant["sustained"]
    if rate == 0:
        sys.exit(f"machine-limit: {nodes} nodes sustain no rate (bottleneck: {variant['limited_by']})")
    step = summary["rows"][variant["row"]]
    return {
        "writes_per_second": rate,
        "deliveries_per_cpu_second": step["metrics"]["deliveries-per-cpu"],
        "floor": floor,
    }


def idle(program, nodes, seed=1):
    descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    processes = (
        []
        if nodes + SPARE_DESCRIPTORS <= descriptors
        else ["--processes", -(-nodes // (descriptors - SPARE_DESCRIPTORS))]
    )
    options = ["--nodes", nodes, "--set", "phases.measure=15s", "--seed", seed, "--force", *processes]
    options += ["--sync", "delta-tree", "--values", "random"]
    result = rumormill(program, "result.json", "run", "--clock", "real", "--preset", "idle", *options)
    machine, usage, metrics = result["origin"]["machine"], result["details"]["usage"], result["metrics"]
    return {
        "machine": f"{machine['cpu_model']}, {machine['cores']} cores",
        "verdict": result["verdict"],
        "cores": usage["cpu_seconds"] / usage["wall_seconds"],
        "lag_p99_us": round(metrics["lag-p99"] * 1e6),
        "peak_rss_bytes": metrics["harness-memory"],
    }


def idle_with_floor(program, seed):
    """Measures an idle cluster, along with the floor's CPU usage."""
    floor = floor_seconds(f"probe among {IDLE_NODES} nodes") * IDLE_NODES
    measured = idle(program, IDLE_NODES, seed) | {"floor": floor}
    return measured


def coordinator(program):
    """The work of the coordinator alone, while two agents run the nodes."""
    nodes, rate, seconds = 100, 1_000, 10
    loaded, _ = coordinator_seconds(
        program, nodes, seconds, "--rate", rate, "--set", "workload.write_bytes=64"
    )
    idle_nodes = 2_000
    idle_cpu, idle_wall = coordinator_seconds(program, idle_nodes, seconds)
    return {
        "events_per_cpu_second": nodes * rate * seconds / loaded,
        "idle_nodes_per_core": idle_nodes * idle_wall / idle_cpu,
    }


def coordinator_seconds(program, nodes, seconds, *options):
    """Returns the coordinator's own CPU time and the wall time of a run without warm-up."""
    arguments = [
        "run", "--clock", "real", "--preset", "idle", "--nodes", nodes, "--duration", f"{seconds}s",
        "--sync", "delta-tree", "--values", "random",
        "--set", "phases.warm_up=0s", *options,
    ]  # fmt: skip
    with tempfile.TemporaryDirectory() as home:
        command = [
            program, *map(str, arguments), "--processes", "2", "--force", "--quiet",
            "--out", f"{home}/result",
        ]  # fmt: skip
        began = time.monotonic()
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            # An exited process keeps its CPU times in /proc until it is reaped.
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
            user_ticks, system_ticks = (
                pathlib.Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
            )
    check_exit_code(command, process.returncode)
    return (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK"), time.monotonic() - began


def largest(cache, name, program, first):
    """The largest cluster size with acceptable lag, searching up or down from `first`."""

    def fits(nodes):
        run = cache.get(f"{name} {nodes}", idle, program, nodes)
        return run["verdict"] == "valid" and run["lag_p99_us"] < MAX_LAG_US

    nodes = first
    while nodes > 0 and not fits(nodes):
        nodes -= SIZE_STEP
    while fits(nodes + SIZE_STEP):
        nodes += SIZE_STEP
    return nodes


if __name__ == "__main__":
    main()
