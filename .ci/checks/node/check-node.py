#!/usr/bin/env python3
"""Checks `rumormill node` as separate processes.

  flood     a node endures random UDP packets, unfinished handshakes and HTTP load (needs aioquic and wrk)
  guide     the commands under "Start a cluster" in docs/guide/node.md work (needs curl)
  peer      examples/python-peer joins, writes a value and rejects a wrong key (needs aioquic and curl)

RUMORMILL names the program [target/release/rumormill]. Exits with code 1 if the check fails.
"""

import argparse
import asyncio
import collections
import concurrent.futures
import contextlib
import importlib.util
import itertools
import os
import random
import re
import runpy
import shlex
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from node_process import PROGRAM, ROOT, Cluster, Failure, require

# Each run has its own loopback address, so concurrent runs can't take the port of a node that is down.
HOST = socket.inet_ntoa((0x7F40_0000 + os.getpid()).to_bytes(4))
ADDRESSES = (f"{HOST}:{port}" for port in itertools.count(17_000))
PEER = ROOT / "examples/python-peer/peer.py"

# Each holds a slot for 3 s, so this is more than twice what it takes to fill all 256.
HANDSHAKES_PER_SECOND = 200
RANDOM_PACKETS_PER_HANDSHAKE = 10
MAX_RSS_MB = 200
# Allowed growth from the second to the last quarter of the flood. Tables fill up during the first.
MAX_RSS_GROWTH = 0.1
WRK_SCRIPT = """
function delay() return 20 end
function request()
    local key, kind = math.random(200), math.random(100)
    if kind <= 40 then return wrk.format("PUT", "/kv/k" .. key, nil, string.rep(math.random(1e9), 20)) end
    if kind <= 90 then return wrk.format("GET", "/kv/1/k" .. key) end
    return wrk.format("GET", kind < 100 and "/members" or "/kv")
end
"""


def send_packets(node):
    """Floods the gossip port until the node is stopped, and returns packet counts."""
    from aioquic.quic.configuration import QuicConfiguration
    from aioquic.quic.connection import QuicConnection

    configuration = QuicConfiguration(alpn_protocols=["rumormill/2"], max_datagram_frame_size=1200)
    target = HOST, int(node.address.split(":")[1])
    counts, due = collections.Counter(), time.monotonic()
    with socket.socket(type=socket.SOCK_DGRAM) as noise, socket.socket(type=socket.SOCK_DGRAM) as dialer:
        while not node.stopped:
            connection = QuicConnection(configuration=configuration)
            connection.connect(target, now=0)
            for initial, _ in connection.datagrams_to_send(now=0):
                dialer.sendto(initial, target)
            for _ in range(RANDOM_PACKETS_PER_HANDSHAKE):
                # A genuine prefix gets a packet past the first checks of the header.
                prefix = initial[: random.choice([0, 0, 6, 26])]
                noise.sendto(prefix + random.randbytes(random.randrange(1500)), target)
            counts.update({"handshakes": 1, "random packets": RANDOM_PACKETS_PER_HANDSHAKE})
            with contextlib.suppress(BlockingIOError):
                while reply := dialer.recv(2048, socket.MSG_DONTWAIT):
                    # Refusals and Retry packets are short.
                    counts["handshake replies" if len(reply) > 500 else "short replies"] += 1
            due += 1 / HANDSHAKES_PER_SECOND
            time.sleep(max(0, due - time.monotonic()))
    return counts


def flood(seconds):
    if not (shutil.which("wrk") and importlib.util.find_spec("aioquic")):
        print("NOT RUN: flooding a node: wrk or aioquic is missing")
        return

    with concurrent.futures.ThreadPoolExecutor() as pool, Cluster() as cluster:
        target = cluster.start(1, next(ADDRESSES), next(ADDRESSES), [])
        peer = cluster.start(2, next(ADDRESSES), next(ADDRESSES), [target])
        cluster.wait_for_members()
        for key in range(1, 201):
            target.put(f"k{key}", "initial")
        log(f"RSS before the flood: {target.rss_bytes() / 1e6:.1f} MB")

        def watch_quarter():
            samples = []
            for _ in range(20):
                time.sleep(seconds / 80)
                for node in cluster.running():
                    require(not node.logged(target, "dead"), f"node {node.id} declared the target dead")
                samples.append(target.rss_bytes() / 1e6)
            log(f"RSS: median {statistics.median(samples):.1f} MB, maximum {max(samples):.1f} MB")
            return statistics.median(samples)

        script = cluster.home / "requests.lua"
        script.write_text(WRK_SCRIPT)
        packets = pool.submit(send_packets, target)
        command = ["wrk", "-t1", "-c16", "-d24h", "--timeout=10s", "-s", script, f"http://{target.http}"]
        with background(command, stdout=subprocess.PIPE, text=True) as wrk:
            _, early = watch_quarter(), watch_quarter()
            began = time.monotonic()
            newcomer = cluster.start(3, next(ADDRESSES), next(ADDRESSES), [target])
            cluster.wait_for_members()
            newcomer.put("joined", "yes")
            cluster.wait_for("the new node's write", lambda: (3, "joined") in target.replica())
            log(f"a new node joined through the target and wrote in {time.monotonic() - began:.1f} s")
            _, late = watch_quarter(), watch_quarter()
            wrk.send_signal(signal.SIGINT)
            report = wrk.communicate()[0]

        target.put("survived", "yes")
        cluster.wait_for_replicas({(1, "survived"): "yes", (3, "joined"): "yes"})
        peak = target.rss_bytes("VmHWM") / 1e6
        log(f"peak RSS {peak:.1f} MB, CPU time {target.cpu_seconds():.0f} s\n{report}")
        target.leave()
        counts = packets.result()
        log(", ".join(f"{count:,} {kind}" for kind, count in counts.items()))

        require(peer.logged(target, "alive"), "the peer's log has no membership changes")
        require(counts["handshake replies"], "no handshake got under way, so the flood proves nothing")
        require(wrk.returncode == 0 and not re.search("Non-2xx|Socket errors", report), "requests failed")
        require(peak <= MAX_RSS_MB, f"RSS exceeded {MAX_RSS_MB} MB")
        require(late <= early * (1 + MAX_RSS_GROWTH), f"RSS grew from {early:.1f} to {late:.1f} MB")
    log(f"ok: the node survived a flood of {seconds} s")


def guide():
    if not shutil.which("curl"):
        print("NOT RUN: the node guide: curl is missing")
        return

    page = (ROOT / "docs/guide/node.md").read_text(encoding="utf-8")
    section = page.partition("\n## Start a cluster\n")[2].partition("\n## ")[0]
    code = "".join(re.findall(r"^```sh\b.*?\n(.*?)^```", section, re.MULTILINE | re.DOTALL))
    lines = [line for line in code.replace("\\\n", "").splitlines() if line and not line.startswith("#")]
    require({line.split()[0] for line in lines} == {"rumormill", "curl"}, "expected rumormill and curl lines")

    with tempfile.TemporaryDirectory() as home, contextlib.ExitStack() as terminals:
        nodes = []
        for line in lines:
            log(line)
            if line.startswith("curl"):
                run_curl(line, home)
                continue
            command = [PROGRAM, *shlex.split(line, comments=True)[1:]]
            nodes.append(terminals.enter_context(background(command, cwd=home)))
            # While the reader opens the next terminal, the first node creates the key file.
            time.sleep(2)
        require(all(node.poll() is None for node in nodes), "a node exited")
    log(f"ok: {len(lines)} commands work as documented")


def peer():
    if not (shutil.which("curl") and all(map(importlib.util.find_spec, ["aioquic", "zstandard"]))):
        print("NOT RUN: the Python peer: curl, aioquic or zstandard is missing")
        return

    with Cluster() as cluster:
        seed = cluster.start(1, next(ADDRESSES), next(ADDRESSES), [])
        reader = cluster.start(2, next(ADDRESSES), next(ADDRESSES), [seed])
        cluster.wait_for_members()

        options = ["--id", "9", "--key-file", cluster.home / "cluster.key", "--join", seed.address]
        with background([sys.executable, PEER, *options, "color", "green"]):
            cluster.wait_for("the peer to join", lambda: 9 in reader.alive())
            run_curl(f"curl {reader.http}/kv/9/color # green", cluster.home)

        asyncio.run(wrong_key(cluster, seed))
        require(10 not in seed.alive(), "the peer joined with a wrong key")
    log("ok: the Python peer joined, wrote a value and rejected a wrong key")


async def wrong_key(cluster, seed):
    """A real node rejects the peer too, so a mock that accepts any client tests the peer's own verifier."""
    from aioquic.asyncio import QuicConnectionProtocol, serve
    from aioquic.quic.events import StreamDataReceived

    secret = os.urandom(32)
    other_key = cluster.home / "other.key"
    other_key.write_text(secret.hex())

    async def join(address, key_file):
        options = ["--id", "10", "--key-file", key_file, "--join", address, "color", "red"]
        command = [sys.executable, PEER, *options]
        with background(command, stderr=subprocess.PIPE, text=True) as process:
            return (await asyncio.to_thread(process.communicate, timeout=60))[1], process.returncode

    async def require_rejection(address, key_file):
        errors, code = await join(address, key_file)
        require(not received, "the peer sent data to a node whose certificate is from another key")
        is_clear = "not issued by the key in --key-file" in errors and "Traceback" not in errors
        require(code == 1 and is_clear, f"with a wrong key, the peer exited with code {code}: {errors}")

    class Mock(QuicConnectionProtocol):
        def quic_event_received(self, event):
            if isinstance(event, StreamDataReceived):
                received.append(event.data)
                self.close()

    received = []
    configuration = runpy.run_path(PEER)["quic_configuration"](1, secret)
    configuration.is_client, configuration.certificate_verifier = False, None
    async with await serve(HOST, 0, configuration=configuration, create_protocol=Mock) as mock:
        address = f"{HOST}:{mock.get_extra_info('sockname')[1]}"
        await require_rejection(address, cluster.home / "cluster.key")
        await require_rejection(seed.address, other_key)
        await join(address, other_key)
        require(received, "the mock received nothing even with its own key, so it proves nothing")


def run_curl(line, home):
    """Retries the command until it succeeds and its output starts with the text of its comment."""
    command, _, expected = line.partition(" # ")
    script = f'curl() {{ command curl -sS --fail-with-body --noproxy "*" -m 15 "$@"; }}; {command}'
    deadline = time.monotonic() + 60
    while True:
        run = subprocess.run(["sh", "-c", script], cwd=home, capture_output=True, text=True)
        if run.returncode == 0 and run.stdout.startswith(expected.strip()):
            return
        require(time.monotonic() < deadline, f"`{line}` printed: {run.stdout}{run.stderr}")
        time.sleep(0.2)


@contextlib.contextmanager
def background(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def log(message):
    print(time.strftime("%T", time.gmtime()), message, flush=True)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    checks = parser.add_subparsers(dest="check", required=True)
    checks.add_parser("flood").add_argument("--seconds", type=int, default=600)
    checks.add_parser("guide")
    checks.add_parser("peer")
    options = vars(parser.parse_args())

    try:
        {"flood": flood, "guide": guide, "peer": peer}[options.pop("check")](**options)
    except Failure as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    main()
