#!/usr/bin/env python3
"""Compares twenty `rumormill node` processes with the harness: bandwidth, detection latency, CPU and memory.

Both run the `services` workload with the same values. That workload preloads day-old write counters, which
new processes don't have, so the harness also runs with `cluster.age=0s`. Exits with code 1 if bandwidth
differs from either harness figure by more than 10%, or median detection latency by more than 25%.

Takes about eight minutes, and needs `unshare`, `ip` and IPv6. RUMORMILL names the program
[target/release/rumormill].
"""

import argparse
import concurrent.futures
import json
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import time

from node_process import PROGRAM, Cluster

STRATEGIES = ["full", "digest", "delta", "delta-tree"]
IDS = [*range(101, 111), *range(201, 211)]
KEYS = [f"k{number}" for number in range(8)]
WRITES_PER_SECOND = 10
WARM_UP_SECONDS = 40
MEASURE_SECONDS = 90
# Each round crashes two nodes, as one run of the harness does.
CRASH_ROUNDS = 10
BANDWIDTH_TOLERANCE = 0.1
DETECTION_TOLERANCE = 0.25
IN_NAMESPACE = ["unshare", "-Urn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]


def values():
    """Service records of 128 B, enough that no run repeats one."""
    rng = random.Random(1)
    for _ in range(5_000):
        yield (
            f'{{"id":"{rng.randbytes(6).hex()}","service":"{rng.choice(["auth", "cart", "mail", "shop"])}",'
            f'"address":"10.0.{rng.randrange(100, 256)}.{rng.randrange(100, 256)}:8080","zone":"eu-west-1a",'
            f'"status":"serving","seen":{1_790_000_000_000 + rng.randrange(10**8)}}}'
        )


def sent_bytes():
    """IPv4 bytes sent in this namespace, with headers. That is only gossip, because HTTP uses IPv6."""
    lines = pathlib.Path("/proc/net/netstat").read_text().splitlines()
    names, counts = (line.split() for line in lines if line.startswith("IpExt:"))
    return int(counts[names.index("OutOctets")])


def measure_processes(sync):
    cluster, rng, unused_values, written = Cluster("--sync", sync), random.Random(1), values(), {}

    def start(id):
        cluster.start(id, f"127.0.0.1:{7000 + id}", f"[::1]:{8000 + id}", cluster.running()[:3])

    def write(id, key):
        written[id, key] = next(unused_values)
        cluster.nodes[id].put(key, written[id, key])

    def write_for(seconds):
        began = time.monotonic()
        for at in sorted(rng.uniform(0, seconds) for _ in range(seconds * WRITES_PER_SECOND)):
            time.sleep(max(0, began + at - time.monotonic()))
            write(rng.choice(IDS), rng.choice(KEYS))
        time.sleep(max(0, began + seconds - time.monotonic()))

    def counters():
        return time.monotonic(), sent_bytes(), sum(node.cpu_seconds() for node in cluster.running())

    def crash_round():
        """Returns the median latency over all observers, by nearest rank as in the harness."""
        victims, killed_at = rng.sample(cluster.running()[3:], 2), time.monotonic()
        for victim in victims:
            victim.kill()
        pairs = [(node, victim) for node in cluster.running() for victim in victims]
        cluster.wait_for("detection", lambda: all(node.logged(victim, "dead") for node, victim in pairs))
        for victim in victims:
            start(victim.id)
        cluster.wait_for_members()
        time.sleep(5)
        return statistics.median_low(node.logged(victim, "dead") - killed_at for node, victim in pairs)

    with cluster:
        for id in IDS:
            start(id)
            time.sleep(rng.uniform(0, 2))
        cluster.wait_for_members()
        for id in IDS:
            for key in KEYS:
                write(id, key)
        write_for(WARM_UP_SECONDS)

        before = counters()
        write_for(MEASURE_SECONDS)
        seconds, sent, cpu = (end - begin for begin, end in zip(before, counters()))
        rss = statistics.mean(node.rss_bytes() for node in cluster.running())
        cluster.wait_for_replicas(written)
        return {
            "bandwidth": sent / seconds / len(IDS),
            "detection": statistics.mean(crash_round() for _ in range(CRASH_ROUNDS)),
            "cpu_us": 1e6 * cpu / seconds / len(IDS),
            "rss_mb": rss / 1e6,
        }


def measure_in_namespace(sync):
    return json.loads(subprocess.check_output([*IN_NAMESPACE, sys.executable, __file__, "--inside", sync]))


def run_harness(sync, *settings):
    with tempfile.TemporaryDirectory() as home:
        pathlib.Path(home, "values.jsonl").write_text("\n".join(values()))
        command = [
            PROGRAM, "run", "--workload", "services", "--values", "values.jsonl", "--sync", sync,
            "--nodes", len(IDS), "--rate", WRITES_PER_SECOND, "--duration", f"{MEASURE_SECONDS}s",
            "--set", f"cluster.keys_per_node={len(KEYS)}", "--set", f"phases.warm_up={WARM_UP_SECONDS}s",
            "--set", "phases.crash_rounds=1", *(f"--set={setting}" for setting in settings),
            "--clock", "stepped", "--repetitions", 1, "--quiet", "--out", "out",
        ]  # fmt: skip
        subprocess.run(map(str, command), cwd=home, stdout=subprocess.DEVNULL, check=True)
        [result] = pathlib.Path(home).glob("out/*/result.json")
        metrics = json.loads(result.read_text())["metrics"]
    return {
        "bandwidth": metrics["bandwidth"],
        "detection": metrics["detection-per-observer"],
        "cpu_us": metrics["cpu-per-node"] * 1e6,
        "rss_mb": metrics["harness-memory"] / 1e6 / len(IDS),
    }


def measure_harness(sync, *settings):
    """Means over several seeds. Each has its own process, because parallel runs would share the RSS."""
    runs = [run_harness(sync, f"seed={seed + 1}", *settings) for seed in range(CRASH_ROUNDS)]
    return {metric: statistics.mean(run[metric] for run in runs) for metric in runs[0]}


def print_table(title, metric, spec, processes, baselines, tolerance=None):
    """Returns whether the processes are within the tolerance of every baseline."""

    def print_row(label, figures, spec):
        print(f"| {label} | {' | '.join(format(figure, spec) for figure in figures)} |")

    print_row(title, STRATEGIES, "")
    print("|---|" + "--:|" * len(STRATEGIES))
    print_row("separate processes", [run[metric] for run in processes], spec)
    passed = True
    for label, runs in baselines.items():
        print_row(label, [run[metric] for run in runs], spec)
        if tolerance:
            differences = [ours[metric] / theirs[metric] - 1 for ours, theirs in zip(processes, runs)]
            print_row(f"processes vs. {label}", differences, "+.1%")
            passed &= max(map(abs, differences)) <= tolerance
    print()
    return passed


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--inside", help=argparse.SUPPRESS)
    if sync := parser.parse_args().inside:
        print(json.dumps(measure_processes(sync)))
        return
    if subprocess.run([*IN_NAMESPACE, "grep", "-q", "lo", "/proc/net/if_inet6"]).returncode:
        print("NOT RUN: the cost of a node: cannot create a network namespace with IPv6")
        return

    harness = {"harness": [measure_harness(sync) for sync in STRATEGIES]}
    new = {"harness with `cluster.age=0s`": [measure_harness(sync, "cluster.age=0s") for sync in STRATEGIES]}
    with concurrent.futures.ThreadPoolExecutor(len(STRATEGIES)) as pool:
        processes = list(pool.map(measure_in_namespace, STRATEGIES))

    passed = [
        print_table("B/s per node", "bandwidth", ",.0f", processes, harness | new, BANDWIDTH_TOLERANCE),
        print_table("Median detection (s)", "detection", ".1f", processes, harness, DETECTION_TOLERANCE),
    ]
    print_table("CPU per node (µs/s)", "cpu_us", ",.0f", processes, harness)
    print_table("RSS per node (MB)", "rss_mb", ".1f", processes, harness)
    if not all(passed):
        sys.exit(
            f"error: bandwidth must be within {BANDWIDTH_TOLERANCE:.0%} of the harness, "
            f"and detection latency within {DETECTION_TOLERANCE:.0%}"
        )


if __name__ == "__main__":
    main()
