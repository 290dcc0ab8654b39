#!/usr/bin/env python3
"""Compares failovers of real Redis or Valkey servers with simulated ones.

  scripts/compare-failovers.py redis-server --timeout 2
  scripts/compare-failovers.py valkey-server --timeout 2 --nodes 24 --dead 5
  scripts/compare-failovers.py valkey-server --host up

Each run starts a cluster in network namespaces, cuts the network of some primaries, and ends them. With `--host up`, their network stays.
The logs of the others tell when a replica takes over, and when nodes refuse queries. Needs root, and about half a minute for each run.
RUMORMILL names the binary. Otherwise target/release/rumormill runs.
"""

import argparse
import datetime
import json
import os
import pathlib
import random
import re
import statistics
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
BINARY = os.environ.get("RUMORMILL", str(ROOT / "target/release/rumormill"))
# Time until replicas have their data and pings have their usual rhythm.
SETTLES_SECONDS = 15
# A failover that takes longer ends the script.
LONGEST_SECONDS = 300
LINE = re.compile(r"\d+:\w (\d+ \w+ \d+ [\d:.]+) . (.*)")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("server", help="redis-server 7.2 or valkey-server 9.1, with a path if necessary")
    parser.add_argument("--nodes", type=int, default=6, help="half of them are primaries")
    parser.add_argument("--dead", type=int, default=1, help="number of primaries that fail")
    parser.add_argument("--timeout", type=float, default=15, help="cluster-node-timeout in seconds")
    parser.add_argument("--host", choices=["down", "up"], default="down", help="a host that is up refuses connections")
    parser.add_argument("--runs", type=int, default=10)
    args = parser.parse_args()
    protocol = "valkey" if "valkey" in pathlib.Path(args.server).name else "redis"
    print("| | without a primary, median | slowest shard | all queries refused | runs |\n|---|---:|---:|---:|---:|")
    for side, runs in [("real", real(args)), ("simulated", simulated(args, protocol))]:
        served, slowest, refused = zip(*runs)
        print(f"| {side} | {shown(served)} | {shown(slowest)} | {shown(refused)} | {len(served)} |", flush=True)


def shown(times):
    """The median, and the range of all runs."""
    return f"{statistics.median(times):.2f} s ({min(times):.2f} to {max(times):.2f})"


def simulated(args, protocol):
    """For each run, the median and the longest time without a primary, and the time in which all queries were refused."""
    fault = f'fault=[{{at = "5s", kind = "crash", nodes = "0-{args.dead - 1}", host = "{args.host}"}}]'
    settings = [f"node.node_timeout={args.timeout}s", "phases.measure=30s", "phases.cool_down=5m", fault]
    for seed in range(1, args.runs + 1):
        with tempfile.TemporaryDirectory() as folder:
            command = [BINARY, "run", "--preset", "crash", "--on", "sim", "--protocol", protocol, "--nodes", str(args.nodes)]
            command += ["--seed", str(seed), "--out", f"{folder}/run"]
            command += [part for setting in settings for part in ("--set", setting)]
            subprocess.run(command, check=True, capture_output=True)
            result = json.loads(pathlib.Path(folder, "run/result.json").read_text())
        shards = result["variants"][0]["shards"]
        times = [shards["unserved_us"]["p50"], shards["unserved_us"]["max"], shards["refused_us"]["max"]]
        yield [time_us / 1e6 for time_us in times]


def real(args):
    """The same for real servers."""
    for _ in range(args.runs):
        cluster = Cluster(args)
        try:
            cluster.start(args)
            yield cluster.fail(args.dead, args.host)
        finally:
            cluster.end()


class Cluster:
    def __init__(self, args):
        self.nodes, self.primaries = args.nodes, args.nodes // 2
        self.name, self.folder = f"failover{os.getpid()}", tempfile.TemporaryDirectory()
        self.servers = []

    def start(self, args):
        ip(f"netns add {self.name}", f"-n {self.name} link add bridge type bridge", f"-n {self.name} link set bridge up")
        for node in range(self.nodes):
            self.connect(node)
        for node in range(self.nodes):
            home = pathlib.Path(self.folder.name, str(node))
            home.mkdir()
            (home / "nodes.conf").write_text(self.members(node))
            options = {"cluster-enabled": "yes", "protected-mode": "no", "save": "", "dir": home, "logfile": home / "log"}
            options["cluster-node-timeout"] = int(args.timeout * 1_000)
            command = ["ip", "netns", "exec", f"{self.name}-{node}", args.server]
            command += [str(part) for key, value in options.items() for part in (f"--{key}", value)]
            self.servers.append(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        time.sleep(SETTLES_SECONDS + random.random() * args.timeout)

    def connect(self, node):
        """Gives a node its own network. A host that is gone keeps its address, so that it is silent instead of unreachable."""
        own = f"{self.name}-{node}"
        ip(
            f"netns add {own}",
            f"link add node{node} netns {self.name} type veth peer name eth0 netns {own}",
            f"-n {self.name} link set node{node} master bridge up",
            f"-n {own} link set lo up",
            f"-n {own} link set eth0 address {hardware(node)} up",
            f"-n {own} address add {address(node)}/24 dev eth0",
            *(
                f"-n {own} neighbour replace {address(other)} lladdr {hardware(other)} dev eth0 nud permanent"
                for other in range(self.nodes)
                if other != node
            ),
        )

    def members(self, me):
        """The file nodes.conf. Each node knows all others from the start."""
        lines = []
        for node in range(self.nodes):
            shard = node % self.primaries
            first, end = (16384 * edge // self.primaries for edge in (shard, shard + 1))
            role = f"master - 0 0 {shard + 1} connected {first}-{end - 1}"
            if node >= self.primaries:
                role = f"slave {shard + 1:040x} 0 0 {shard + 1} connected"
            myself = "myself," if node == me else ""
            lines.append(f"{node + 1:040x} {address(node)}:6379@16379,,shard-id={shard + 1:040x} {myself}{role}\n")
        return "".join(lines) + f"vars currentEpoch {self.primaries} lastVoteEpoch 0\n"

    def fail(self, dead, host):
        began = time.time()
        if host == "down":
            ip(*(f"-n {self.name} link set node{node} down" for node in range(dead)))
        for server in self.servers[:dead]:
            server.kill()
        while time.time() < began + LONGEST_SECONDS:
            time.sleep(1)
            served, refused = self.outage(began, dead)
            if len(served) == dead and refused is not None:
                return statistics.median(served), max(served), refused
        sys.exit(f"some shards had no primary for {LONGEST_SECONDS} s")

    def outage(self, began, dead):
        """When each replica took over, and how long no primary answered queries. `None` if this goes on."""
        served, changes = [], []
        for node in range(dead, self.nodes):
            answers, is_primary = True, node < self.primaries
            for line in pathlib.Path(self.folder.name, str(node), "log").read_text(errors="replace").splitlines():
                found = LINE.match(line)
                at = found and datetime.datetime.strptime(found[1], "%d %b %Y %H:%M:%S.%f").timestamp() - began
                if not found or at < 0:
                    continue
                before = answers and is_primary
                if "Failover election won" in found[2]:
                    is_primary = True
                    served.append(at)
                elif "Cluster state changed" in found[2]:
                    answers = found[2].endswith("ok")
                changes.append((at, (answers and is_primary) - before))
        refused, since, answering = 0, None, self.primaries - dead
        for at, change in sorted(changes):
            answering += change
            if answering == 0 and since is None:
                since = at
            elif answering > 0 and since is not None:
                refused, since = refused + at - since, None
        return served, refused if since is None else None

    def end(self):
        for server in self.servers:
            server.kill()
            server.wait()
        # Some do not exist if the start failed.
        for name in (self.name, *(f"{self.name}-{node}" for node in range(self.nodes))):
            subprocess.run(["ip", "netns", "delete", name], stderr=subprocess.DEVNULL, check=False)
        self.folder.cleanup()


def ip(*commands):
    subprocess.run(" && ".join(f"ip {command}" for command in commands), shell=True, check=True)


def address(node):
    return f"10.78.0.{node + 1}"


def hardware(node):
    return f"02:00:00:00:00:{node + 1:02x}"


if __name__ == "__main__":
    main()
