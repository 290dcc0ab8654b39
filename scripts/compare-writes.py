#!/usr/bin/env python3
"""Compares the bytes of a write in real Redis, Valkey and Alertmanager with the simulated ones.

  scripts/compare-writes.py > bench-results/writes/bytes.csv
  scripts/compare-writes.py --redis /opt/redis-7.2/bin/redis-server

The bytes of a write are the IP packets of all nodes, minus those of an idle cluster. Each cluster runs in a network namespace of its own.
Nodes use IPv4 and clients use IPv6, so the kernel's counter for IPv4 has only the traffic between nodes. Needs root, and about 3 minutes.
RUMORMILL names the binary. Otherwise target/release/rumormill runs.
"""

import argparse
import concurrent.futures
import ctypes
import http.client
import json
import os
import pathlib
import random
import re
import socket
import string
import subprocess
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
BINARY = os.environ.get("RUMORMILL", str(ROOT / "target/release/rumormill"))
SCENARIOS = ROOT / "bench-results/writes"
WRITE_BYTES = (100, 1_000, 10_000)
# The length of the measured phase. It is that of the scenarios, like the nodes and the rate of each product.
MEASURE_SECONDS = 30
# Time until all nodes know each other, and until the last write has left all queues.
SETTLE_SECONDS, DRAIN_SECONDS = 20, 2
CLIENT_PORT = 7000
CLONE_NEWNET = 0x40000000


class Redis:
    """Six primaries of Redis or Valkey. A write is a PUBLISH."""

    nodes = 6
    # Random pings have 2.6 kB each, so few short writes would get lost among them.
    writes_per_second = 40

    def __init__(self, program):
        self.program = program

    def command(self, node, home):
        options = {"port": CLIENT_PORT + node, "bind": "127.0.0.1 ::1", "cluster-enabled": "yes", "dir": home}
        return [self.program, *(part for key, value in options.items() for part in (f"--{key}", *str(value).split()))]

    def join(self):
        for node in range(self.nodes):
            first, end = (16384 * edge // self.nodes for edge in (node, node + 1))
            self.ask(node, f"CLUSTER ADDSLOTSRANGE {first} {end - 1}")
            self.ask(node, f"CLUSTER MEET 127.0.0.1 {CLIENT_PORT}")

    def write(self, node, size):
        self.ask(node, f"PUBLISH k0 {letters(size)}")

    def ask(self, node, command):
        with socket.create_connection(("::1", CLIENT_PORT + node)) as client:
            client.sendall(f"{command}\r\n".encode())
            answer = client.recv(1_000)
        if answer.startswith(b"-"):
            raise RuntimeError(answer.decode())


class Alertmanager:
    """Three peers. A write is a silence, and its comment fills the entry up to the size of the write."""

    nodes = 3
    writes_per_second = 5
    # The identifier, the matcher, the author and the four times of an entry.
    ENTRY_BYTES_MIN = 99

    def __init__(self, program):
        self.program = program

    def command(self, node, home):
        (home / "am.yml").write_text("route: { receiver: none }\nreceivers: [ { name: none } ]\n")
        options = {
            "config.file": home / "am.yml",
            "storage.path": home,
            "web.listen-address": f"[::1]:{CLIENT_PORT + node}",
            "cluster.listen-address": f"127.0.0.1:{9094 + node}",
            "cluster.peer": "127.0.0.1:9094",
            # A push/pull has all earlier writes, so its bytes depend on the age of the cluster.
            "cluster.pushpull-interval": "24h",
        }
        return [self.program, *(f"--{key}={value}" for key, value in options.items())]

    def join(self):
        """Peers join by themselves."""

    def write(self, node, size):
        silence = {
            "matchers": [{"name": "a", "value": "b", "isRegex": False}],
            "startsAt": "2100-01-01T00:00:00Z",
            "endsAt": "2100-01-02T00:00:00Z",
            "createdBy": "c",
            "comment": letters(size - self.ENTRY_BYTES_MIN),
        }
        client = http.client.HTTPConnection("::1", CLIENT_PORT + node)
        client.request("POST", "/api/v2/silences", json.dumps(silence), {"Content-Type": "application/json"})
        answer = client.getresponse()
        if answer.status != 200:
            raise RuntimeError(answer.read().decode())
        client.close()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--redis", default="redis-server", help="Redis 7.2")
    parser.add_argument("--valkey", default="valkey-server", help="Valkey 8 or later")
    parser.add_argument("--alertmanager", default="prometheus-alertmanager", help="Alertmanager 0.25 or later")
    args = parser.parse_args()
    products = {"redis": Redis(args.redis), "valkey": Redis(args.valkey), "alertmanager": Alertmanager(args.alertmanager)}
    with concurrent.futures.ThreadPoolExecutor(len(products)) as pool:
        measured = list(pool.map(real, products.values()))
    print("protocol,version,nodes,write_bytes,real_bytes,simulated_bytes")
    for (name, product), real_bytes in zip(products.items(), measured):
        idle = simulated(name, "workload.writes_per_second=0")
        for size in WRITE_BYTES:
            loaded = simulated(name, f"workload.write_bytes={size}")
            simulated_bytes = (sent_bytes(loaded) - sent_bytes(idle)) / loaded["convergence"]["writes"]
            print(f"{name},{version(product)},{product.nodes},{size},{real_bytes[size]:.0f},{simulated_bytes:.0f}")


def version(product):
    text = subprocess.run([product.program, "--version"], check=True, capture_output=True, text=True).stdout
    return re.search(r"\d+\.\d+\.\d+", text)[0]


def simulated(name, setting):
    with tempfile.TemporaryDirectory() as folder:
        command = [BINARY, "run", SCENARIOS / f"{name}.toml", "--set", setting, "--quiet", "--json", "--out", f"{folder}/run"]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["variants"][0]


def sent_bytes(variant):
    return variant["bandwidth"]["cluster_wire_bytes_per_second"] * variant["measured_seconds"]


def real(product):
    """The bytes of a write for each size. The calling thread moves into a new network namespace."""
    enter_namespace()
    servers = []
    with tempfile.TemporaryDirectory() as folder:
        try:
            for node in range(product.nodes):
                home = pathlib.Path(folder, str(node))
                home.mkdir()
                servers.append(subprocess.Popen(product.command(node, home), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            time.sleep(SETTLE_SECONDS / 4)
            product.join()
            time.sleep(SETTLE_SECONDS)
            idle = measure(product, None)
            return {size: (measure(product, size) - idle) / (product.writes_per_second * MEASURE_SECONDS) for size in WRITE_BYTES}
        finally:
            for server in servers:
                server.kill()
                server.wait()


def enter_namespace():
    """Its loopback device has the packets of Ethernet, and the kernel counts each of them."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "no network namespace")
    subprocess.run("ip link set lo mtu 1500 gso_max_segs 1 up".split(), check=True)


def measure(product, size):
    """The bytes that all nodes send in one measured phase. Random nodes write at random times. Without a size, nobody writes."""
    before, began = ipv4_bytes(), time.monotonic()
    writes = product.writes_per_second * MEASURE_SECONDS if size else 0
    for at in sorted(random.uniform(0, MEASURE_SECONDS) for _ in range(writes)):
        time.sleep(max(0, began + at - time.monotonic()))
        product.write(random.randrange(product.nodes), size)
    time.sleep(max(0, began + MEASURE_SECONDS + DRAIN_SECONDS - time.monotonic()))
    return ipv4_bytes() - before


def ipv4_bytes():
    lines = pathlib.Path("/proc/thread-self/net/netstat").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("IpExt:"))
    return int(values[names.index("OutOctets")])


def letters(count):
    return "".join(random.choices(string.ascii_letters + string.digits, k=count))


if __name__ == "__main__":
    main()
