#!/usr/bin/env python3
"""Times every preset, strategy, protocol, fault and command, to find those that cost more than they should.

    scripts/survey.py                                  all rows, in about 40 CPU-minutes
    scripts/survey.py --base OLD --nodes 300 --only ^fault   some rows, next to another version

It prints a tab-separated row for each command and size:

    cpu_s        the CPU time of the command and its children. A short command counts its best of several runs
    peak_mb      its peak memory
    x_calm       the CPU time for each node and second, relative to a calm `delta` run of the same size
    x_packet     the same for each packet. A row that is only high in x_calm simulates more traffic
    x_base       the CPU time relative to --base
    same_events  whether --base has the same event hashes, which an optimization must not change

The rows "api-" use the Rust API, and the rows "http-" count the CPU time of three standalone nodes. Only
compare rows of one invocation. RUMORMILL names the program. Without it, the script builds one.
"""

import argparse
import contextlib
import http.client
import json
import os
import pathlib
import re
import resource
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from survey_cases import commands, write_inputs

ROOT = pathlib.Path(__file__).resolve().parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release"
# A command is repeated until it has taken about this much CPU time.
REPEAT_SECONDS = 3
MAX_RUNS = 5
STANDALONE_NODES = 3
# The method, path, value size in bytes and number of requests of each row.
HTTP_ROWS = {
    "http-put": ("PUT", "/kv/k{}", 128, 10_000),
    "http-put-one-key": ("PUT", "/kv/k", 128, 10_000),
    "http-put-50kB": ("PUT", "/kv/k", 50_000, 2_000),
    "http-get": ("GET", "/kv/1/k", 128, 10_000),
    "http-get-50kB": ("GET", "/kv/1/k", 50_000, 10_000),
    "http-members": ("GET", "/members", 128, 10_000),
}


@dataclass
class Cost:
    cpu_seconds: float = 0
    peak_bytes: int = 0
    node_seconds: float = 0
    packets: float = 0
    event_hashes: list[str] = field(default_factory=list)
    note: str = ""

    def wait_for(self, child: subprocess.Popen[bytes]) -> None:
        _, status, usage = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
        self.cpu_seconds += usage.ru_utime + usage.ru_stime
        self.peak_bytes = max(self.peak_bytes, usage.ru_maxrss * 1024)
        if child.returncode:
            self.note = "over the limit" if child.returncode < 0 else f"exit {child.returncode}"


@dataclass
class Row:
    name: str
    nodes: int
    # Measures a program in a working directory.
    measure: Callable[[str, pathlib.Path], Cost]
    group: str = ""


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--base", metavar="PROGRAM", help="another version to compare with")
    parser.add_argument("--only", default="", metavar="REGEX", help="the names of the rows")
    parser.add_argument("--nodes", default="170,1300", help="the simulated cluster sizes [170,1300]")
    parser.add_argument("--limit", type=int, default=120, help="CPU seconds for each command [120]")
    options = parser.parse_args()

    if "RUMORMILL" not in os.environ:
        build("--bin", "rumormill")
    programs = [os.environ.get("RUMORMILL", str(TARGET / "rumormill")), *filter(None, [options.base])]
    programs = [os.path.abspath(shutil.which(program) or program) for program in programs]
    sizes = [int(size) for size in options.nodes.split(",")]

    print(
        "name", "nodes", "cpu_s", "peak_mb", "x_calm", "x_packet", "x_base", "same_events", "note", sep="\t"
    )
    calm_costs: dict[tuple[str, int], Cost] = {}
    with tempfile.TemporaryDirectory() as temporary:
        directory = pathlib.Path(temporary)
        write_inputs(directory, sizes)
        for row in rows(sizes, options.limit):
            if not re.search(options.only, row.name):
                continue
            # The Rust API is that of this tree.
            cost, *bases = best_costs(
                row, programs[:1] if row.name.startswith("api-") else programs, directory
            )

            if row.name.endswith("calm"):
                calm_costs[row.group, row.nodes] = cost
            calm = calm_costs.get((row.group, row.nodes), Cost())
            print(
                row.name,
                row.nodes or "",
                f"{cost.cpu_seconds:.2f}",
                cost.peak_bytes // 1_000_000,
                ratio(cost.cpu_seconds * calm.node_seconds, calm.cpu_seconds * cost.node_seconds),
                ratio(cost.cpu_seconds * calm.packets, calm.cpu_seconds * cost.packets),
                "".join(ratio(cost.cpu_seconds, base.cpu_seconds) for base in bases),
                "".join(str(cost.event_hashes == base.event_hashes) for base in bases if base.event_hashes),
                cost.note,
                sep="\t",
                flush=True,
            )


def build(*target: str) -> None:
    subprocess.run(["cargo", "build", "--release", "--quiet", *target], cwd=ROOT, check=True)


def ratio(value: float, reference: float) -> str:
    return f"{value / reference:.2f}" if value and reference else ""


def rows(sizes: list[int], limit: int) -> Iterator[Row]:
    for command in commands():
        for nodes in [round(command.scale * size) for size in sizes] if command.scale else [0]:
            arguments = shlex.split(command.arguments.format(nodes=nodes, root=ROOT))
            yield Row(
                command.name, nodes, partial(time_command, command.name, arguments, limit), command.group
            )
    for preset in ("writes", "crash", "partition"):
        for nodes in sizes:
            arguments = ["simulate", preset, f"cluster.nodes={nodes}"]
            yield Row(f"api-{preset}", nodes, partial(time_example, arguments, limit))
    for keys in (1_000, 30_000):
        yield Row(f"api-follow-{keys}", 2, partial(time_example, ["follow", str(keys)], limit))
    for name, request in HTTP_ROWS.items():
        yield Row(name, STANDALONE_NODES, partial(time_http, *request))


def best_costs(row: Row, programs: list[str], directory: pathlib.Path) -> list[Cost]:
    """Measures the programs in turns, so that a busy moment doesn't favor one."""
    best = [row.measure(program, directory) for program in programs]
    for _ in range(1, min(MAX_RUNS, round(REPEAT_SECONDS / max(best[0].cpu_seconds, 0.001)))):
        again = [row.measure(program, directory) for program in programs]
        best = [min(pair, key=lambda cost: cost.cpu_seconds) for pair in zip(best, again)]
    return best


def time_process(command: list[str], limit: int, directory: pathlib.Path) -> Cost:
    cost = Cost()
    child = subprocess.Popen(
        command,
        cwd=directory,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (limit, limit)),
    )
    cost.wait_for(child)
    return cost


def time_command(name: str, arguments: list[str], limit: int, program: str, directory: pathlib.Path) -> Cost:
    out = directory / name
    shutil.rmtree(out, ignore_errors=True)
    saves = arguments[0] in ("run", "compare", "load", "hunt") and "--dry-run" not in arguments
    cost = time_process([program, *arguments, *(["--out", name] if saves else [])], limit, directory)

    for path in sorted(out.glob("**/result.json")):
        run = json.loads(path.read_text())
        node_seconds = run["details"]["observed_node_seconds"]
        cost.node_seconds += node_seconds
        cost.packets += node_seconds * run["metrics"].get("packets", 0)
        cost.event_hashes += filter(None, [run.get("event_hash")])
    return cost


def time_example(arguments: list[str], limit: int, _: str, directory: pathlib.Path) -> Cost:
    build("--example", arguments[0])
    return time_process([str(TARGET / "examples" / arguments[0]), *arguments[1:]], limit, directory)


def time_http(method: str, path: str, size: int, count: int, program: str, directory: pathlib.Path) -> Cost:
    cost = Cost()
    with standalone_cluster(program, directory, cost) as first:
        request(first, "PUT", "/kv/k", os.urandom(size))
        for number in range(count):
            body = os.urandom(size) if method == "PUT" else None
            status = request(first, method, path.format(number), body)
            if status >= 300:
                cost.note = f"status {status}"
    return cost


@contextlib.contextmanager
def standalone_cluster(
    program: str, directory: pathlib.Path, cost: Cost
) -> Iterator[http.client.HTTPConnection]:
    """Yields a connection to the first node. Afterward, stops the nodes and adds their usage to `cost`."""
    with tempfile.TemporaryDirectory(dir=directory) as home, contextlib.ExitStack() as stack:
        gossip = [f"127.0.0.1:{free_port(socket.SOCK_DGRAM)}" for _ in range(STANDALONE_NODES)]
        connections = []
        for number, address in enumerate(gossip, 1):
            api = f"127.0.0.1:{free_port(socket.SOCK_STREAM)}"
            options = f"--id {number} --listen {address} --http {api} --data-dir n{number} --key-file key"
            options += f" --join {gossip[0]}" if number > 1 else " --new-cluster"
            child = subprocess.Popen([program, "node", *options.split()], cwd=home, stderr=subprocess.DEVNULL)
            stack.callback(cost.wait_for, child)
            stack.callback(os.kill, child.pid, signal.SIGTERM)

            connections.append(stack.enter_context(contextlib.closing(http.client.HTTPConnection(api))))
            wait_until_ready(connections[-1])
        yield connections[0]


def wait_until_ready(connection: http.client.HTTPConnection) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            if request(connection, "GET", "/health", None) == 200:
                return
        connection.close()
        time.sleep(0.05)
    raise TimeoutError("a standalone node did not become ready")


def request(connection: http.client.HTTPConnection, method: str, path: str, body: bytes | None) -> int:
    connection.request(method, path, body)
    response = connection.getresponse()
    response.read()
    return response.status


def free_port(kind: socket.SocketKind) -> int:
    with socket.socket(type=kind) as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


if __name__ == "__main__":
    main()
