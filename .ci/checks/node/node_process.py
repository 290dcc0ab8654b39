"""Starts `rumormill node` processes and talks to them."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAM = ROOT / os.environ.get("RUMORMILL", "target/release/rumormill")


class Failure(Exception):
    """A node misbehaved."""


def require(condition, message):
    if not condition:
        raise Failure(message)


class Node:
    """One process. A restart creates a new `Node` with the same ID and data directory."""

    def __init__(self, home, id, address, http, options, prefix=(), name=None):
        self.id, self.address, self.http = id, address, http
        self.data_dir = home / (name or f"n{id}")
        self.log_file = self.data_dir.with_suffix(".log")
        self.stopped = False
        # These come from the log. `changes` holds (monotonic time, member ID, state, generation).
        self.generation = None
        self.changes = []

        command = [
            *prefix, PROGRAM, "node", "--id", str(id), "--listen", address, "--http", http,
            "--data-dir", self.data_dir, "--key-file", home / "cluster.key", *options,
        ]  # fmt: skip
        self.process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        self.log_reader = threading.Thread(target=self._read_log)
        self.log_reader.start()

    def _read_log(self):
        with self.process.stderr as lines, self.log_file.open("a", buffering=1) as log:
            for line in lines:
                log.write(line)
                if found := re.search(r"started id=\d+ generation=(\d+)", line):
                    self.generation = int(found[1])
                elif found := re.search(r"node (\d+) is (\w+) generation=(\d+)", line):
                    self.changes.append((time.monotonic(), int(found[1]), found[2], int(found[3])))

    def logged(self, other, state):
        """When this node first logged that state for the other node's generation, or None."""
        wanted = [other.id, state, other.generation]
        return next((at for at, *change in self.changes if change == wanted), None)

    def request(self, method, path, body=None):
        """Returns the status and the body."""
        with contextlib.closing(http.client.HTTPConnection(self.http, timeout=30)) as connection:
            connection.request(method, path, body and body.encode())
            response = connection.getresponse()
            return response.status, response.read().decode()

    def is_ready(self):
        try:
            return self.request("GET", "/health")[0] == 200
        except ConnectionError:
            return False

    def put(self, key, value):
        status, body = self.request("PUT", f"/kv/{key}", value)
        require(status == 204, f"node {self.id} answered a PUT with {status}: {body}")

    def replica(self):
        """All values, by (owner, key)."""
        return {(row["node"], row["key"]): row["value"] for row in json.loads(self.request("GET", "/kv")[1])}

    def alive(self):
        """The addresses of the members that this node lists as alive, by ID. Empty during startup."""
        try:
            members = json.loads(self.request("GET", "/members")[1])
        except ConnectionRefusedError:
            return {}
        return {member["id"]: member["address"] for member in members if member["state"] == "alive"}

    def cpu_seconds(self):
        threads = pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    def rss_bytes(self, field="VmRSS"):
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(rf"{field}:\s*(\d+)", status)[1]) * 1024

    def kill(self):
        self._stop(signal.SIGKILL, -signal.SIGKILL)

    def leave(self):
        self._stop(signal.SIGTERM, 0)

    def _stop(self, how, expected_code):
        self.stopped = True
        self.process.send_signal(how)
        code = self.process.wait(20)
        require(code == expected_code, f"node {self.id} exited with code {code} after {how.name}")


class Cluster:
    """A context manager that kills its nodes on exit, and prints the end of their logs after a failure."""

    def __init__(self, *options):
        self.options = options
        self.directory = tempfile.TemporaryDirectory(prefix="rumormill-node-")
        self.home = pathlib.Path(self.directory.name)
        # The latest process of each ID.
        self.nodes = {}

    def __enter__(self):
        return self

    def __exit__(self, _type, error, _traceback):
        for node in self.nodes.values():
            node.stopped = True
            node.process.kill()
            node.process.wait()
            node.log_reader.join()
        if isinstance(error, Exception):
            for log in sorted(self.home.glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-40:], sep="\n", file=sys.stderr)
        self.directory.cleanup()

    def start(self, id, address, http, seeds):
        """Starts a node that joins through the seed nodes, or creates the cluster if there are none."""
        join = [f"--join={seed.address}" for seed in seeds] or ["--new-cluster"]
        node = self.nodes[id] = Node(self.home, id, address, http, [*join, *self.options])
        if not seeds:
            self.wait_for("the first node to start", node.alive)
        return node

    def running(self):
        """The nodes that we haven't stopped. Fails if one of them has exited."""
        nodes = [node for node in self.nodes.values() if not node.stopped]
        for node in nodes:
            code = node.process.poll()
            require(code is None, f"node {node.id} exited unexpectedly with code {code}")
        return nodes

    def wait_for(self, what, condition, seconds=60):
        deadline = time.monotonic() + seconds
        while self.running() and not condition():
            require(time.monotonic() < deadline, f"timed out after {seconds} s waiting for {what}")
            time.sleep(0.2)

    def wait_for_members(self):
        nodes = self.running()
        addresses = {node.id: node.address for node in nodes}
        self.wait_for("correct member lists", lambda: all(node.alive() == addresses for node in nodes))
        self.wait_for("all nodes to be ready", lambda: all(node.is_ready() for node in nodes))

    def wait_for_replicas(self, expected):
        """Waits for equal replicas that have the expected values by (owner, key), with None for deleted."""
        wrong = []

        def converged():
            replicas = {node.id: node.replica() for node in self.running()}
            wrong.clear()
            for key in sorted(set(expected).union(*replicas.values())):
                values = {id: replica.get(key) for id, replica in replicas.items()}
                if key in expected:
                    values["expected"] = expected[key]
                if len(set(values.values())) > 1:
                    wrong.append(f"{key}: {values}")
            return not wrong

        try:
            self.wait_for("the replicas to converge", converged)
        except Failure as failure:
            raise Failure("\n".join([f"{failure}; {len(wrong)} keys differ", *wrong[:10]])) from None
