#!/usr/bin/env python3
"""Runs `rumormill node` processes through one fault case, in a network namespace of their own.

Needs root and nftables. Some cases need faketime or strace. RUMORMILL names the program
[target/release/rumormill]. Exits with code 1 if the case fails.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import fcntl
import glob
import itertools
import os
import random
import resource
import shutil
import signal
import socket
import subprocess
import sys
import time

from node_process import Cluster, Failure, Node, require

EXPIRE_SECONDS = 15
MAX_KEYS = 65_536
CASES = {}


def case(function):
    CASES[function.__name__] = function
    return function


def sh(command):
    subprocess.run(command, shell=True, check=True)


def ip(slot):
    return f"127.0.0.{slot + 10}"


def drop(source, target, percent=100):
    some = f"numgen random mod 100 < {percent}" if percent < 100 else ""
    sh(f"nft 'add rule ip faults input ip saddr {ip(source)} ip daddr {ip(target)} {some} drop'")


def cut(left, right):
    for one, other in itertools.product(left, right):
        drop(one, other)
        drop(other, one)


def heal():
    sh("nft flush chain ip faults input")


def fake_time(offset):
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]
    return ["env", f"LD_PRELOAD={library}", f"FAKETIME={offset}", "FAKETIME_DONT_FAKE_MONOTONIC=1"]


class Lab(Cluster):
    """A cluster whose nodes occupy numbered slots, which fix their addresses and directories."""

    def __init__(self, args):
        super().__init__(f"--set=node.expire_after={EXPIRE_SECONDS}s")
        self.args = args
        # The last acknowledged value of each (owner, key), or None if it must be absent.
        self.expected = {}

    def __getitem__(self, slot):
        return self.nodes[slot]

    def launch(self, slot, seeds, *options, id=None, listen=None, sync=None, prefix=()):
        joins = [f"--join={ip(seed)}:7001" for seed in seeds if seed != slot]
        options = [*joins, "--sync", sync or self.args.sync, *options, *self.options]
        address, http = listen or f"{ip(slot)}:7001", f"127.0.0.1:{8000 + slot}"
        self.nodes[slot] = Node(self.home, id or slot, address, http, options, prefix, f"n{slot}")
        return self[slot]

    def join(self, slot, *options, **named):
        self.wait_for(f"node {slot} to be ready", self.launch(slot, *options, **named).is_ready)

    def rejoin(self, slot):
        self.join(slot, list(self.nodes))

    def form(self, count=3):
        """Starts a cluster in which every node has written the key `a`."""
        self.join(1, [], "--new-cluster")
        for slot in range(2, count + 1):
            self.join(slot, [1])
        for slot in self.nodes:
            self.put(slot, "a")
        self.settle()

    def put(self, slot, key, size=12):
        value = os.urandom(size // 2).hex()
        self[slot].put(key, value)
        self.expected[self[slot].id, key] = value

    def delete(self, slot, key):
        status, body = self[slot].request("DELETE", f"/kv/{key}")
        require(status in (204, 404), f"node {slot} answered a DELETE with {status}: {body}")
        if status == 204:
            self.expected[self[slot].id, key] = None

    def wipe(self, slot):
        self[slot].kill()
        shutil.rmtree(self[slot].data_dir)

    def settle(self):
        """Heals the network, and checks that all nodes get every acknowledged write."""
        heal()
        self.wait_for_members()
        self.wait_for_replicas(self.expected)

    def log(self, slot):
        return self[slot].log_file.read_text() if self[slot].log_file.exists() else ""

    def expect_log(self, slot, text):
        self.wait_for(f"node {slot} to log `{text}`", lambda: text in self.log(slot))

    def expect_exit(self, slot, text):
        self[slot].stopped = True
        self.expect_log(slot, text)
        require(self[slot].process.wait(10) > 0, f"node {slot} should have failed")

    def expect_refusal(self, slot, text, seeds=None):
        """Starts a node, which must exit with code 2 and this text. Returns its error."""
        before = len(self.log(slot))
        node = self.launch(slot, self.nodes if seeds is None else seeds)
        node.stopped = True
        try:
            code = node.process.wait(30)
        except subprocess.TimeoutExpired:
            raise Failure(f"node {slot} should have been refused") from None
        node.log_reader.join()
        error = self.log(slot)[before:]
        require(code == 2 and text in error, f"expected `{text}` and code 2, got {code}: {error}")
        return error

    def restore(self, slot, saved):
        shutil.rmtree(self[slot].data_dir)
        saved.rename(self[slot].data_dir)

    def keys_of(self, slot, held_by):
        return {key: value for key, value in self[held_by].replica().items() if key[0] == slot}

    def wait_for_expiry(self, slot, held_by):
        self.wait_for(f"the keys of node {slot} to expire", lambda: not self.keys_of(slot, held_by))

    def expect_rejection(self, slot, status, text=""):
        answer = self[slot].request("PUT", "/kv/rejected", "x")
        require(answer[0] == status and text in answer[1], f"expected {status}, got {answer}")
        self.expected[slot, "rejected"] = None

    def pipeline(self, slot, requests):
        """Sends (method, key) pairs, and counts the statuses. Many connections share the disk's syncs."""
        parts = [requests[first : first + 2000] for first in range(0, len(requests), 2000)]
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            return sum(pool.map(lambda part: self.send_in_order(slot, part), parts), collections.Counter())

    def send_in_order(self, slot, requests):
        statuses = collections.Counter()
        with socket.create_connection(("127.0.0.1", 8000 + slot), timeout=30) as connection:
            for first in range(0, len(requests), 200):
                batch, received = requests[first : first + 200], b""
                rest = "HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
                connection.sendall("".join(f"{method} /kv/{key} {rest}" for method, key in batch).encode())
                while received.count(b"\r\n\r\n") < len(batch):
                    require(more := connection.recv(1 << 20), "the node closed the connection")
                    received += more
                statuses.update(int(part[:3]) for part in received.split(b"HTTP/1.1 ")[1:])
        return statuses


# Generations and IDs


@case
def lostdir(lab):
    lab.form()
    lab.wipe(1)
    lab.rejoin(1)
    lab.put(1, "b")


@case
def staleseed(lab, has_left=False):
    """Node 1 loses its directory, and only reaches a peer that missed its last restart."""
    lab.form()
    if has_left:
        lab[1].leave()
    else:
        lab[1].kill()
    cut([3], [1, 2])
    lab.rejoin(1)
    lab.put(1, "b")
    lab.put(1, "c")
    lab.wait_for("node 2 to get the writes", lambda: (1, "c") in lab[2].replica())
    if has_left:
        lab.wait_for("node 3 to expire node 1", lambda: (1, "a") not in lab[3].replica())

    lab.wipe(1)
    lab[2].process.send_signal(signal.SIGSTOP)
    heal()
    lab.rejoin(1)
    lab.put(1, "b")
    lab.put(1, "d")
    lab[2].process.send_signal(signal.SIGCONT)


@case
def staleexpiry(lab):
    staleseed(lab, has_left=True)


@case
def wrongdir(lab):
    """Node 1 starts once with an empty directory, after its keys have expired and while a seed is down."""
    lab.form()
    lab[1].leave()
    lab[3].leave()
    lab.wait_for_expiry(1, held_by=2)
    real = lab[1].data_dir.rename(lab.home / "real")
    lab.rejoin(1)
    lab[1].leave()

    lab.restore(1, real)
    lab.expect_refusal(1, "--trust-data-dir")
    lab.join(1, lab.nodes, "--trust-data-dir")
    lab.rejoin(3)


def restore_backup(lab, stop, restarts):
    """Gives node 1 a directory from before it deleted `a`."""
    lab.form()
    saved = shutil.copytree(lab[1].data_dir, lab.home / "saved")
    for _ in range(restarts):
        lab[1].kill()
        lab.rejoin(1)
    lab.delete(1, "a")
    lab.put(1, "b")
    lab.settle()
    stop(lab[1])
    if stop is Node.leave:
        lab.wait_for_expiry(1, held_by=2)
        lab.expected[1, "b"] = None
    lab.restore(1, saved)


def choose_cluster(lab, slot):
    lab[slot].data_dir.rename(lab.home / f"old-{os.urandom(4).hex()}")
    lab.rejoin(slot)


@case
def backup(lab):
    """A supervisor restarts the node more often than the backup has missed generations."""
    restore_backup(lab, Node.leave, restarts=3)
    for _ in range(8):
        lab.expect_refusal(1, "out of date")
    choose_cluster(lab, 1)


@case
def backupcut(lab):
    """Starts that reach no peer don't make a backup look current."""
    restore_backup(lab, Node.leave, restarts=1)
    cut([1], [2, 3])
    for _ in range(3):
        node = lab.launch(1, lab.nodes)
        lab.wait_for("node 1 to start", lambda node=node: node.generation is not None)
        node.kill()
    heal()
    lab.expect_refusal(1, "out of date")
    choose_cluster(lab, 1)


@case
def backupnoseeds(lab, stop=Node.kill):
    """The node has no seeds to ask, so it only learns the truth when its peers find it."""
    restore_backup(lab, stop, restarts=1)
    lab.launch(1, [])
    lab.expect_exit(1, "already run")
    lab.expect_refusal(1, "out of date", seeds=[])
    choose_cluster(lab, 1)


@case
def backupexpired(lab):
    backupnoseeds(lab, Node.leave)


@case
def duplicate(lab):
    lab.form()
    lab.launch(4, [1], id=2)
    lab.expect_exit(2, "higher generation")


@case
def twins(lab):
    """Two new nodes with one ID join through different seeds at the same time."""
    lab.form(2)
    cut([1, 3], [2, 4])
    both = [lab.launch(3, [1]), lab.launch(4, [2], id=3)]
    lab.wait_for("the twins to be ready", lambda: all(twin.is_ready() for twin in both))
    for twin in both:
        twin.stopped = True
    heal()
    lab.wait_for("a twin to exit", lambda: any(twin.process.poll() for twin in both))
    lab.wait_for("its error", lambda: "no other node has this `--id`" in lab.log(3) + lab.log(4))
    for twin in both:
        twin.process.kill()


@case
def clone(lab):
    """A copy of a running node's directory starts at another address. Only the copy may exit."""
    lab.form()
    shutil.copytree(lab[2].data_dir, lab.home / "n4")
    lab[2].kill()
    lab.rejoin(2)
    lab.settle()
    # Otherwise its seeds would tell the copy that it is out of date.
    cut([4], [1, 2, 3])
    lab.launch(4, [1, 3], id=2)
    lab.expect_log(4, "started")
    heal()
    lab.expect_exit(4, "duplicate")
    time.sleep(15)
    lab.put(2, "b")


@case
def alllost(lab):
    lab.form()
    lab.expected.clear()
    for slot in lab.nodes:
        lab.wipe(slot)
    for slot in lab.nodes:
        lab.launch(slot, [1, 2, 3])
    lab.expect_log(1, "--new-cluster")
    lab.expect_rejection(1, 503)

    lab[1].kill()
    lab.join(1, [2, 3], "--new-cluster")
    lab.put(1, "b")


# Restarts and leaves


@case
def kill9(lab):
    lab.form()
    lab[1].kill()
    lab.expect_log(2, "node 1 is dead")
    lab.rejoin(1)
    lab.put(1, "b")


@case
def fastrolling(lab, keys=20):
    lab.form()
    for slot, key in itertools.product(lab.nodes, range(keys)):
        lab.put(slot, f"k{key}", 60_000)
    lab.settle()
    for slot in lab.nodes:
        lab[slot].leave()
        lab.rejoin(slot)


@case
def checkedrolling(lab):
    fastrolling(lab, keys=100)


@case
def rolling(lab):
    fastrolling(lab, keys=0)
    time.sleep(EXPIRE_SECONDS + 5)


@case
def emptypeer(lab):
    """A rolling restart continues after node 1 became ready, but stayed empty, during a partition."""
    lab.form()
    for slot, key in itertools.product(lab.nodes, range(30)):
        lab.put(slot, f"k{key}", 60_000)
    lab.settle()

    cut([1], [2, 3])
    for slot in lab.nodes:
        lab[slot].kill()
        lab.rejoin(slot)
        lab.put(slot, "b")
        heal()


@case
def allrestart(lab):
    lab.form()
    for node in lab.running():
        node.kill()
    for slot in lab.nodes:
        lab.launch(slot, [1, 2, 3])
    lab.settle()
    for slot in lab.nodes:
        lab.put(slot, "b")


@case
def uparrow(lab, stop=Node.leave, seconds=1):
    """Restarts the first node with the command that started it, so its peers have to find it."""
    if seconds < EXPIRE_SECONDS:
        lab.options = []
    lab.form()
    stop(lab[1])
    time.sleep(seconds)
    lab.join(1, [], "--new-cluster")
    lab.put(1, "b")


@case
def uparrow9(lab):
    uparrow(lab, Node.kill)


@case
def uparrowlate(lab):
    uparrow(lab, seconds=EXPIRE_SECONDS + 5)


@case
def moved(lab):
    lab.form()
    for slot in (2, 3):
        lab[slot].kill()
        lab[slot].data_dir.rename(lab.home / f"n{slot + 5}")
    for slot in (2, 3):
        lab.join(slot + 5, [1], id=slot)
    lab.put(7, "b")


@case
def earlyleave(lab):
    lab.form()
    lab[1].leave()
    for slot in (2, 3):
        lab.expect_log(slot, "node 1 has left")


@case
def missedleave(lab):
    lab.form()
    cut([3], [1, 2])
    lab[1].leave()
    time.sleep(EXPIRE_SECONDS + 5)
    lab.expected[1, "a"] = None


@case
def missedrejoin(lab):
    lab.form()
    lab[1].leave()
    cut([3], [1, 2])
    lab.rejoin(1)
    time.sleep(EXPIRE_SECONDS + 5)


@case
def leavecut(lab):
    lab.form()
    cut([1], [2, 3])
    lab[1].leave()


@case
def deleteisolated(lab):
    lab.form()
    cut([1], [2, 3])
    lab[1].kill()
    lab.rejoin(1)
    lab.put(1, "b")
    lab.delete(1, "a")


# Networks and clocks


@case
def pause(lab):
    lab.form()
    lab[3].process.send_signal(signal.SIGSTOP)
    lab.put(1, "b")
    lab.delete(2, "a")
    time.sleep(90)
    lab[3].process.send_signal(signal.SIGCONT)
    lab.put(3, "b")


@case
def partition(lab):
    lab.form(5)
    cut([1, 2], [3, 4, 5])
    time.sleep(20)
    for slot in lab.nodes:
        lab.put(slot, "b")
        lab.delete(slot, "a")
    time.sleep(60)


@case
def oneway(lab):
    lab.form(4)
    drop(1, 2)
    drop(3, 4, percent=40)
    time.sleep(5)
    for slot in lab.nodes:
        lab.put(slot, "b")
    lab.wait_for_replicas(lab.expected)
    time.sleep(40)


@case
def deaf(lab):
    lab.form(4)
    for slot in (1, 2, 3):
        drop(slot, 4)
    lab.put(4, "b")
    time.sleep(45)


@case
def skew(lab):
    lab.form(2)
    for slot, offset in [(3, "+1d"), (4, "-365d"), (5, "+10m")]:
        lab.join(slot, [1], prefix=fake_time(offset))
        lab.put(slot, "a")
    lab.settle()
    lab[2].kill()
    for slot in (1, 3, 4, 5):
        lab.expect_log(slot, "node 2 is dead")


@case
def epoch(lab):
    lab.form(2)
    lab.launch(3, [1], prefix=fake_time("@1970-01-02 00:00:00"))
    lab.expect_log(3, "clock")
    lab.expect_rejection(3, 503)
    lab[3].kill()


@case
def ipv6(lab):
    lab.join(1, [], "--new-cluster", listen="[::1]:7001")
    lab.join(2, [], "--join=[::1]:7001", listen="[::1]:7002")
    lab.put(2, "a")


@case
def dns(lab):
    hosts = lab.home / "hosts"
    hosts.touch()
    sh(f"mount --bind {hosts} /etc/hosts")
    lab.form(1)
    lab.launch(2, [], "--join=seeds.test:7001")
    lab.expect_log(2, "can't join")
    hosts.write_text("".join(f"{ip(slot)} seeds.test\n" for slot in (89, 1, 2)))


@case
def garbage(lab):
    lab.form()
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for _ in range(60_000):
            head = random.choice([b"", b"\xc0\x00\x00\x00\x01\x08", b"\x40"])
            sender.sendto(head + os.urandom(random.choice([0, 20, 1200, 3000])), (ip(1), 7001))
            time.sleep(0.0002)
    lab.join(4, [1])
    lab.put(1, "b")


# Configuration


@case
def wrongkey(lab):
    lab.form(2)
    (lab.home / "cluster.key").write_text("ab" * 32)
    lab.launch(3, [1])
    lab.expect_log(3, "wrong cluster key")
    lab.expect_rejection(3, 503)
    lab[3].kill()


@case
def baddirs(lab):
    lab.form(2)
    directory = lab.home / "n3"
    directory.mkdir()
    for options, fill, error in [
        ("ro", "true", "Read-only"),
        ("size=4k", "head -c 4096 /dev/zero >full", "No space"),
        ("rw", "echo junk >node-3.generation", "invalid generation"),
    ]:
        sh(f"mount -t tmpfs -o {options} none {directory} && cd {directory} && {fill}")
        lab.launch(3, [1])
        lab.expect_exit(3, error)
        sh(f"umount {directory}")


@case
def fulldisk(lab):
    """A write that does not fit has no effect, even after a restart, and later ones succeed."""
    directory = lab.home / "n3"
    directory.mkdir()
    sh(f"mount -t tmpfs -o size=8m none {directory}")
    lab.form()
    sh(f"cat /dev/zero >{directory}/filler || true")

    for count in itertools.count():
        value = os.urandom(30_000).hex()
        status, body = lab[3].request("PUT", f"/kv/k{count}", value)
        lab.expected[3, f"k{count}"] = value if status == 204 else None
        if status != 204:
            break
    require(status == 507 and "no storage space" in body, f"expected 507, got {status}: {body}")
    require(lab[3].request("PUT", "/kv/a", value)[0] == 507, "the disk should still be full")
    lab.put(1, "b")
    lab.settle()

    (directory / "filler").unlink()
    lab.put(3, "b", 60_000)
    lab[3].kill()
    lab.rejoin(3)
    lab.settle()
    sh(f"umount --lazy {directory}")


@case
def failedundo(lab):
    """If a commit and its undo both fail, the response doesn't claim that the write has no effect."""
    lab.form(1)
    inject = ["-e", "trace=fdatasync", "-e", "inject=fdatasync:error=EIO:when=2+"]
    command = ["strace", "-f", "-o", lab.home / "trace", "-p", str(lab[1].process.pid), *inject]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
        require("attached" in tracer.stderr.readline(), "strace failed")
        status, body = lab[1].request("PUT", "/kv/a", "unknown")
        lab[1].kill()
    require(status == 500 and "unknown" in body, f"expected 500, got {status}: {body}")

    lab.join(1, [])
    require(lab[1].replica()[1, "a"] in (lab.expected[1, "a"], "unknown"), "the key was lost")
    lab.put(1, "a")


@case
def mismatch(lab):
    lab.form(1)
    for slot, sync in enumerate(["delta", "full", "merkle", "iblt", "digest", "rumor", "delta-push"], 2):
        lab.join(slot, [1], sync=sync)
    time.sleep(20)
    for slot in lab.nodes:
        lab.put(slot, "b")


# Quotas and HTTP clients


@case
def sessions(lab):
    """Tombstones don't fill the quota, before or after a restart."""
    lab.form(2)
    requests = [(method, f"s{key}") for key in range(66_000) for method in ("PUT", "DELETE")]
    require(set(lab.pipeline(1, requests)) == {204}, "generation 0 ran out of keys")
    before = lab[1].cpu_seconds()
    lab.settle()

    lab[1].kill()
    lab.rejoin(1)
    for prefix in "tuv":
        statuses = lab.pipeline(1, [(method, prefix + key) for method, key in requests])
        require(set(statuses) == {204}, "generation 1 ran out of keys")
    print(f"CPU time: {before:.1f} s in generation 0, {lab[1].cpu_seconds():.1f} s in generation 1")
    lab.put(1, "s0")


@case
def quota(lab):
    """A node that has all of its keys writes as cheaply as before, and makes room once most are deleted."""

    def overwrite_seconds():
        before = lab[1].cpu_seconds()
        require(set(lab.pipeline(1, requests[:4000])) == {204}, "an overwrite failed")
        return lab[1].cpu_seconds() - before

    lab.form(2)
    requests = [("PUT", f"k{key}") for key in range(MAX_KEYS - 1)]
    lab.pipeline(1, requests[:-500])
    below = overwrite_seconds()
    lab.pipeline(1, requests[-500:])
    full = overwrite_seconds()
    print(f"CPU time: {below:.2f} s below the quota, {full:.2f} s at it")
    require(full < 5 * below, "writes became expensive")

    deletes = [("DELETE", key) for _, key in requests]
    lab.pipeline(1, deletes[:300])
    lab.expect_rejection(1, 507, "tombstones")
    lab.pipeline(1, deletes[300:-16_000])
    lab.put(1, "b")


@case
def big(lab):
    lab.form()
    lab.delete(1, "a")
    for count in range(1500):
        lab.put(1, f"k{count % 128}", 65_536)
    lab.expect_rejection(1, 507, "8 MiB")


@case
def slowhttp(lab, keys=0, requests=(b"", b"GET /kv HT")):
    """Over 1,000 clients send the start of a request and then stall."""
    lab.form(1)
    lab.pipeline(1, [("PUT", f"k{key}") for key in range(keys)])
    lab.join(2, [1], prefix=["prlimit", "--nofile=1024:1024"])

    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
    with contextlib.ExitStack() as clients:
        for request in itertools.islice(itertools.cycle(requests), 1100):
            client = clients.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
            client.connect(("127.0.0.1", 8002))
            client.sendall(request)

        began = time.monotonic()
        lab.put(2, "b")
        seconds, peak_mb = time.monotonic() - began, lab[2].rss_bytes("VmHWM") / 1e6
    print(f"answered after {seconds:.1f} s, with a peak of {peak_mb:.0f} MB")
    require(peak_mb < 150, "the node used too much memory")
    require("is dead" not in lab.log(1), "the node stopped gossiping")


@case
def many(lab):
    slowhttp(lab, MAX_KEYS, [b"GET /kv HTTP/1.1\r\nHost: localhost\r\n\r\n"])


@case
def slowbody(lab):
    head = b"PUT /kv/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 65536\r\n\r\n"
    slowhttp(lab, requests=[head + bytes(65_000)])


# Everything at once


@case
def campaign(lab):
    """Random kills, pauses, partitions and lost directories lose only the writes that the guide allows."""
    rng, slots = random.Random(lab.args.seed), [1, 2, 3, 4, 5]
    # What each paused node held when it was paused.
    paused, wiped, excused = {}, set(), []
    lab.form(len(slots))

    def resume():
        for slot in paused:
            lab[slot].process.send_signal(signal.SIGCONT)
        paused.clear()

    def excuse_last_copies(victim):
        replicas = {slot: paused[slot] if slot in paused else lab[slot].replica() for slot in slots}
        own = replicas.pop(victim)
        for key, value in list(lab.expected.items()):
            copies = [replica.get(key) == value for replica in replicas.values()]
            # A node that lacks a key may not have its tombstone either.
            if own.get(key) == value and not (any(copies) if value else all(copies)):
                excused.append(lab.expected.pop(key))

    for step in range(1, lab.args.steps + 1):
        for slot in slots:
            if slot not in paused and lab[slot].is_ready():
                lab.put(slot, f"step{step}")
                rng.choice([lab.put, lab.delete])(slot, f"k{rng.randrange(5)}")

        slot = rng.choice([slot for slot in slots if slot not in paused])
        fault = rng.choice(["kill", "kill", "wipe", "pause", "resume", "partition", "heal"])
        print(f"step {step}: {fault} {slot}", flush=True)
        if fault in ("kill", "wipe"):
            # The guide makes no promise if a node skips generations twice without its peers knowing.
            if fault == "wipe" and slot not in wiped and len(wiped) < len(slots) - 1:
                excuse_last_copies(slot)
                wiped.add(slot)
                lab.wipe(slot)
            else:
                # A node that has lost its directory depends on its peers until it has adopted its keys.
                if wiped:
                    excuse_last_copies(slot)
                lab[slot].kill()
            starts = lab.log(slot).count("serving HTTP")
            lab.launch(slot, slots)
            while lab.running() and lab.log(slot).count("serving HTTP") == starts:
                time.sleep(0.01)
        elif fault == "pause" and len(paused) < 2:
            paused[slot] = lab[slot].replica()
            lab[slot].process.send_signal(signal.SIGSTOP)
        elif fault == "partition":
            side = {slot, rng.choice(slots)}
            heal()
            cut(side, set(slots) - side)
        elif fault == "heal":
            heal()
        else:
            resume()
        time.sleep(rng.choice([0, 0.2, 1, 4]))

        if step % 25 == 0 or step == lab.args.steps:
            resume()
            lab.settle()
            wiped.clear()
    print(f"checked {len(lab.expected)} keys; {len(excused)} writes may have lost their last copy")


@case
def durable(lab):
    """With their directories intact, nodes keep every acknowledged write however they stop."""
    rng, slots = random.Random(lab.args.seed), [1, 2, 3]
    lab.form(len(slots))
    for step in range(1, lab.args.steps + 1):
        victims = rng.sample(slots, rng.choice([1, 1, 1, 1, 2, 2, 3]))
        if rng.random() < 0.3:
            cut(victims, set(slots) - set(victims))
        for _ in range(rng.randrange(1, 30)):
            rng.choice([lab.put, lab.put, lab.delete])(rng.choice(slots), f"k{rng.randrange(8)}")

        stops = [rng.choice([Node.kill, Node.kill, Node.leave]) for _ in victims]
        print(f"step {step}:", *(f"{stop.__name__} {slot}" for stop, slot in zip(stops, victims)), flush=True)
        for stop, slot in zip(stops, victims):
            stop(lab[slot])
        time.sleep(EXPIRE_SECONDS + 1 if rng.random() < 0.04 else 0)
        heal()
        for slot in victims:
            lab.launch(slot, slots)
        lab.wait_for("all nodes to be ready", lambda: all(node.is_ready() for node in lab.running()))

        for slot in slots:
            own = {key: value for key, value in lab[slot].replica().items() if key[0] == slot}
            expected = {key: value for key, value in lab.expected.items() if key[0] == slot and value}
            require(own == expected, f"node {slot} has {own} instead of {expected}")
        if step % 5 == 0:
            lab.settle()


@case
def slips(lab):
    """An operator's slips lose no acknowledged write and revive no key, unless the operator chooses that."""
    rng, slots = random.Random(lab.args.seed), [1, 2, 3]
    lab.options = ["--set=node.expire_after=2s"]
    lab.form(len(slots))

    def write(slot):
        for _ in range(rng.randrange(1, 10)):
            rng.choice([lab.put, lab.put, lab.delete])(slot, f"k{rng.randrange(8)}")
        lab.settle()

    def stop(slot, peer):
        if rng.random() < 0.6:
            lab[slot].kill()
        else:
            lab[slot].leave()
            lab.wait_for_expiry(slot, held_by=peer)

    def crash_in_a_loop(slot):
        for _ in range(rng.randrange(4)):
            node = lab.launch(slot, slots)
            time.sleep(rng.uniform(0, 0.1))
            node.stopped = True
            node.process.kill()
            node.process.wait()

    def choose(slot, peer, stored):
        """Restarts with an outdated directory that has the `stored` values, and then follows a hint."""
        crash_in_a_loop(slot)
        for attempt in range(rng.randrange(1, 6)):
            if attempt > 0 and rng.random() < 0.3:
                cut([slot], set(slots) - {slot})
            lab.expect_refusal(slot, "out of date")
            heal()

        held = lab.keys_of(slot, held_by=peer)
        lab.expected.update({key: held.get(key) for key in lab.expected if key[0] == slot})
        if rng.random() < 0.5:
            choose_cluster(lab, slot)
            return
        # The directory may or may not have a record of a key's deletion, except for the last one.
        for key in held.keys() - stored.keys():
            if key[1].startswith("k"):
                lab.expected.pop(key, None)
        lab.expected.update(stored)
        lab.join(slot, slots, "--trust-data-dir")

    for step in range(1, lab.args.steps + 1):
        slot, peer, other = rng.sample(slots, 3)
        slip = rng.choice(["wrong directory", "backup", "locked file", "crash loop"])
        print(f"step {step}: {slip} {slot}", flush=True)
        write(slot)
        lab.put(slot, "gone")
        lab.delete(slot, "gone")
        stored = lab.keys_of(slot, held_by=slot) | {(slot, "gone"): None}
        stop(slot, peer)
        lacks_seed = rng.random() < 0.15
        if lacks_seed:
            lab[other].kill()

        if slip == "locked file":
            with open(lab[slot].data_dir / f"node-{slot}.keys", "rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH)
                for _ in range(rng.randrange(1, 4)):
                    require("damaged" not in lab.expect_refusal(slot, "already open"), "the file is intact")
            lab.rejoin(slot)
        elif slip == "crash loop":
            crash_in_a_loop(slot)
            lab.rejoin(slot)
        else:
            saved = shutil.copytree(lab[slot].data_dir, lab.home / "saved")
            if slip == "wrong directory":
                shutil.rmtree(lab[slot].data_dir)
                # For now, the node only has what its peers have.
                lab.expected.update(dict.fromkeys(stored) | lab.keys_of(slot, held_by=peer))
            for restart in range(rng.choice([1, 1, 2, 3])):
                lab.rejoin(slot)
                if rng.random() < 0.8:
                    lab.put(slot, f"new{step}.{restart}")
                    lab.put(slot, "gone")
                    write(slot)
                lab.settle()
                stop(slot, peer)
            lab.restore(slot, saved)
            choose(slot, peer, stored)

        if lacks_seed:
            lab.rejoin(other)
        lab.settle()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    task = parser.add_mutually_exclusive_group(required=True)
    task.add_argument("case", nargs="?", choices=CASES)
    task.add_argument("--list", action="store_true", help="print the names of all cases")
    parser.add_argument("--sync", default="delta-tree")
    parser.add_argument("--steps", type=int, default=200, help="length of a campaign")
    parser.add_argument("--seed", type=int, default=1, help="seed of a campaign")
    parser.add_argument("--unshared", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.list:
        print(*CASES, sep="\n")
        return
    if not args.unshared:
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv, "--unshared"])

    sh("ip link set lo up")
    sh("nft 'add table ip faults; add chain ip faults input { type filter hook input priority 0; }'")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(f"error: {args.case} was terminated"))
    try:
        with Lab(args) as lab:
            CASES[args.case](lab)
            lab.settle()
    except Failure as failure:
        sys.exit(f"error: {args.case}: {failure}")
    print(f"ok: {args.case}")


if __name__ == "__main__":
    main()
