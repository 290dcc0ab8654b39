#!/usr/bin/env python3
"""Checks fleets on four test hosts of .ci/checks/fleet/hosts.sh.

usage: .ci/checks/fleet/check-hosts.py [--program RUMORMILL] [--seconds S] [--nodes N] CHECK...

The script needs root and iproute2. Depending on the check, it also needs sshd, nftables or Slurm.

Each check gets its own hosts, on a bridge with foreign traffic. The measuring checks run first and
sequentially, then the rest run concurrently. A check fails if byte counts are wrong, a fault goes undetected,
a process doesn't exit, or something is left behind. A result that is saturated because the machine was busy
still passes.
"""

import argparse
import concurrent.futures
import csv
import ctypes
import hashlib
import math
import os
import pathlib
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

import foreign_traffic

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import results

HERE = pathlib.Path(__file__).resolve().parent
HOSTS_SH, SLURM_SH = HERE / "hosts.sh", HERE / "slurm.sh"
DEMO = HERE.parents[2] / "examples" / "fleet-demo.toml"
HOSTS = 4
# The timeout for one check, on top of its measured phase.
MAX_CHECK_SECONDS = 280
# The idle timeout of the connection between coordinator and agent.
SILENCE_SECONDS = 90
# TCP takes 13 s to recover from an outage this long.
OUTAGE_SECONDS = 8
# Orphaned agents must exit within this time.
MAX_EXIT_SECONDS = 10
NODES_PER_HOST = 6
# A small cluster that detects failures within seconds.
# With the tree, latencies are short enough to reveal clock errors and delays.
SMALL = [
    "--preset", "idle", "--values", "random", "--sync", "delta-tree", "--nodes", str(HOSTS * NODES_PER_HOST),
    "--set", "node.protocol_period=500ms", "--set", "node.probe_timeout=200ms",
    "--set", "node.suspicion_max_mult=2", "--set", "phases.warm_up=1s",
]  # fmt: skip
# Each write takes several full-sized packets.
BURSTS = [
    "--rate", "5", "--seconds", "5", "--set", "workload.write_bytes=8000", "--set", "phases.cool_down=1s",
]  # fmt: skip
# The pause outlasts the run.
FAULTS = """cluster.nodes = 24
phases = { warm_up = "1s", measure = "30s", cool_down = "30s" }
workload = { values = "random", writes_per_second = 0 }
network = { loss = 0.05, duplicate = 0.02, latency = "10ms" }
fault = [
    { at = "1s", kind = "crash", nodes = 3 },
    { at = "1s", kind = "restart", nodes = 3, for = "2s" },
    { at = "2s", kind = "pause", nodes = 2, for = "1m" },
]"""
CLOCK_AHEAD_US = 250_000
# The agents' own test packets begin with these four bytes, and do not count.
UDP_COUNTER = """table ip count {
    chain out {
        type filter hook output priority 0
        ip protocol udp @th,64,32 != 0x00726d70 counter
    }
}"""
# A stateful firewall that only allows ssh.
FIREWALL = """table inet firewall {
    chain input {
        type filter hook input priority 0; policy drop
        ct state established accept
        iif lo accept
        tcp dport 22 accept
    }
}"""
# Far above any latency in a small cluster, even on a busy machine.
ROUND_TRIP_MS = 1_000
BOOT_ATTEMPTS = 4
STOP_SECONDS = 4.5
# Allows for reading the counter a few milliseconds into the phase.
MAX_BYTES_DIFFERENCE = 0.02
# The machine's clock may be adjusted by this much between the starts of two processes.
CLOCK_STEP_US = 2_000


class CheckFailed(Exception):
    """A failed check."""


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--program", default="target/release/rumormill", type=pathlib.Path)
    parser.add_argument(
        "--seconds", default=60, type=int, help="the measured phase of the checks ssh and slurm"
    )
    parser.add_argument("--nodes", default=200, type=int, help="the nodes of the checks ssh and slurm")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("checks", nargs="+", choices=sorted(CHECKS), metavar="CHECK", help=", ".join(CHECKS))
    args = parser.parse_args()
    if args.inside:
        inside(args)
        return 0

    args.program = args.program.resolve(strict=True)
    measure = [name for name in args.checks if name in MEASURING]
    wait = [name for name in args.checks if name not in MEASURING]
    passed = [outside(name, args) for name in measure]
    with concurrent.futures.ThreadPoolExecutor(max_workers=len(CHECKS)) as pool:
        passed += pool.map(lambda name: outside(name, args), wait)
    return 0 if all(passed) else 1


def outside(name, args):
    """Runs a check on new hosts, and prints its result. Fails if a host still exists afterwards."""
    own = [
        __file__, "--inside", "--program", args.program, "--seconds", str(args.seconds),
        "--nodes", str(args.nodes), name,
    ]  # fmt: skip
    command = [HOSTS_SH, "run", str(HOSTS), *([SLURM_SH] if name == "slurm" else []), *own]
    started_at = time.monotonic()
    limit = MAX_CHECK_SECONDS + (args.seconds if name in MEASURING else 0)

    # The child is in the same process group, so a signal to the group also ends the child.
    child = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        output, _ = child.communicate(timeout=limit)
    except subprocess.TimeoutExpired:
        # hosts.sh removes the hosts and their processes when it is terminated.
        child.terminate()
        output, _ = child.communicate(timeout=MAX_EXIT_SECONDS * 3)
        output += f"the check timed out after {limit} s\n"

    left = [namespace for namespace in namespaces() if namespace.split("-")[0] == f"rmh{child.pid}"]
    passed = child.returncode == 0 and not left
    took = time.monotonic() - started_at
    text = f"-- {name}: {'passed' if passed else 'FAILED'} in {took:.0f} s\n{output}"
    print(
        text + "".join(f"the namespace {namespace} still exists\n" for namespace in left), end="", flush=True
    )
    return passed


def namespaces():
    listed = subprocess.run(["ip", "netns", "list"], check=True, capture_output=True, text=True, timeout=10)
    return [line.split()[0] for line in listed.stdout.splitlines() if line.strip()]


def inside(args):
    os.chdir(os.environ["HOSTS_STATE"])
    foreign_traffic.start(addresses())
    for name in args.checks:
        try:
            CHECKS[name](args)
        except CheckFailed as error:
            sys.exit(f"check-hosts: {name}: {error}")


def ssh(args):
    """Runs the demonstration scenario through ssh. The nodes and the kernel must count the same bytes."""
    demo(args, ssh_options(args.program))


def slurm(args):
    """Runs the demonstration scenario with Slurm, and checks how many cores the agents get."""
    engine = ["--engine", "slurm", "--agents", str(HOSTS), "--agent-program", args.program]
    demo(args, engine)

    all_cores = len(os.sched_getaffinity(0))
    salloc = ["salloc", "--nodes", str(HOSTS)]
    idle = [
        "run",
        "--preset",
        "idle",
        "--nodes",
        "8",
        "--seconds",
        "1",
        "--set",
        "phases.warm_up=1s",
        *engine,
    ]
    # As in an interactive shell, the coordinator holds all cores of its node.
    in_step = [*salloc, "--exclusive", "srun", "--nodes=1", "--ntasks=1"]
    for prefix, cores in [
        ([], all_cores),
        ([*salloc, "--exclusive"], all_cores),
        (salloc, 1),
        (in_step, all_cores),
    ]:
        variant = Run(args, idle, prefix=prefix).measured()
        given = {agent["environment"]["cores"] for agent in variant["details"]["fleet"]["agents"]}
        expect(given == {cores}, f"{prefix} gave the agents {given} cores instead of {cores}")
        caveats = variant["conditions"].get("caveats", [])
        is_shared = any("of the host's" in caveat for caveat in caveats)
        expect(is_shared == (cores < os.cpu_count()), f"wrong caveats for {prefix}: {caveats}")


def demo(args, engine):
    for host in range(1, HOSTS + 1):
        nft(host, "-f", "-", rules=UDP_COUNTER)
    run = Run(
        args,
        ["run", DEMO, "--on", "fleet", "--seconds", str(args.seconds), "--nodes", str(args.nodes), *engine],
    )

    run.wait_for_phase("measure")
    before = udp_bytes()
    run.wait_for_phase("cool-down")
    after = udp_bytes()

    variant = run.measured()
    for agent in variant["details"]["fleet"]["agents"]:
        host = agent["address"]
        reported, counted = agent["submitted_wire_bytes"], after[host] - before[host]
        print(
            f"{host}: the nodes counted {reported} B, the kernel {counted} B ({counted / reported - 1:+.2%})"
        )
        expect(abs(counted / reported - 1) < MAX_BYTES_DIFFERENCE, f"the byte counts of {host} differ")

    metrics = variant["metrics"]
    expect(metrics["failures"] == 4, f"4 nodes should fail: {metrics}")
    expect(metrics["writes"] > 0, "there were no writes")
    if is_valid(variant):
        expect(metrics["undetected"] == 0, f"not all failures were detected: {metrics}")
        expect(metrics["undelivered"] == 0, f"some writes did not reach all nodes: {metrics}")
    wait_for_agents_to_exit(args)


def udp_bytes():
    """The UDP bytes that each host has sent according to its kernel, including IP headers."""
    counted = {}
    for host, address in enumerate(addresses(), 1):
        _, after = nft(host, "list", "table", "ip", "count").split(" bytes ")
        counted[address] = int(after.split()[0])
    return counted


def nft(host, *words, rules=None):
    command = ["ip", "netns", "exec", f"{os.environ['HOSTS_NAME']}-{host}", "nft", *words]
    return subprocess.run(command, input=rules, check=True, capture_output=True, text=True, timeout=10).stdout


def on_host(host, command):
    namespace = f"{os.environ['HOSTS_NAME']}-{host}"
    words = ["ip", "netns", "exec", namespace, *command.split()]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True, timeout=10).stdout


def drop_input(host, match):
    """Drops the incoming packets that match an nftables expression, until the table `lossy` is deleted."""
    chain = f"chain input {{ type filter hook input priority 0; {match} drop; }}"
    nft(host, "-f", "-", rules=f"table ip lossy {{ {chain}; }}")


def names_host(text, host):
    return re.search(rf"{re.escape(addresses()[host - 1])}\b", text) is not None


def partition(args):
    """Partitions the hosts in half. Every node must end up seeing its own side alive and the other dead.

    Agents can still reach the coordinator, so none may be lost. The result is invalid because the partition
    isn't part of the scenario.
    """
    options = [*SMALL, "--seconds", "25", "--set", "phases.cool_down=5s"]
    run = Run(args, ["run", *options, "--on", "fleet", *ssh_options(args.program)])
    run.wait_for_phase("measure")

    one, other = (", ".join(side) for side in (addresses()[: HOSTS // 2], addresses()[HOSTS // 2 :]))
    # These rules drop packets between the hosts. Packets to the head do not pass this chain.
    rules = f"""table bridge cut {{
        chain forward {{
            type filter hook forward priority 0; policy accept
            ip saddr {{ {one} }} ip daddr {{ {other} }} drop
            ip saddr {{ {other} }} ip daddr {{ {one} }} drop
        }}
    }}"""
    subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True, timeout=10)

    code, variant = run.wait()
    reasons = results.reasons(variant)
    expect(
        code == 3 and any(reason["code"] == "network-loss" for reason in reasons),
        f"exit code {code}, {reasons}",
    )

    metrics, membership = variant["metrics"], variant["details"]["membership"]
    side = HOSTS // 2 * NODES_PER_HOST
    print(f"{metrics['false-positives']} of {2 * side} nodes were declared dead; at the end {membership}")
    expect(membership["observers"] == 2 * side, f"some nodes are gone: {membership}")
    # Without further reasons, the machine was fast enough.
    if len(reasons) == 1:
        expect(metrics["false-positives"] >= 2 * side, f"not every node was declared dead: {metrics}")
        expect(
            membership["false_positive_entries"] == 2 * side * side,
            f"some nodes do not consider the other side dead: {membership}",
        )
        expect(
            membership["alive_entries"] == 2 * side * side,
            f"some nodes do not consider their own side alive: {membership}",
        )
    # If only one side declares the other one dead, there are at most side² such pairs.
    expect(
        membership["false_positive_entries"] > side * side,
        f"only one side declared the other one dead: {membership}",
    )
    expect(
        not any(agent["lost"] for agent in variant["details"]["fleet"]["agents"]),
        "an agent was lost, although it could reach the coordinator",
    )
    wait_for_agents_to_exit(args)


def link_down(args):
    """Takes a host's network interface down. Its agent must exit, and the result must identify it."""
    options = [*SMALL, "--seconds", "20", "--set", "phases.cool_down=5s"]
    run = Run(args, ["run", *options, "--on", "fleet", *ssh_options(args.program)])
    run.wait_for_phase("measure")
    time.sleep(1)

    expect(len(programs(args, 2)) == 1, "host 2 does not run exactly one agent")
    subprocess.run(["ip", "link", "set", "host2", "down"], check=True, timeout=10)
    down = time.monotonic()
    while programs(args, 2):
        expect(
            time.monotonic() < down + SILENCE_SECONDS + MAX_EXIT_SECONDS, "the agent on host 2 did not exit"
        )
        time.sleep(1)
    print(f"the agent on host 2 exited after {time.monotonic() - down:.1f} s")

    code, variant = run.wait()
    expect(code == 3 and variant["verdict"] == "invalid", f"exit code {code}, {variant['warnings']}")
    lost = [agent["address"] for agent in variant["details"]["fleet"]["agents"] if agent["lost"]]
    expect(lost == [addresses()[1]], f"the lost agents are {lost}")
    reasons = results.reasons(variant)
    expect(any(reason["code"] == "lost-host" for reason in reasons), f"the reasons are {reasons}")
    expect(variant["conditions"]["measured_seconds"] < 20, "the result covers a time after the loss")
    wait_for_agents_to_exit(args)


def agent_killed(args):
    """Kills an agent. The run must end with a result that names its host, and no process may be left."""
    run = Run(args, ["run", *SMALL, "--seconds", "60", "--on", "fleet", *ssh_options(args.program)])
    run.wait_for_phase("measure")

    victims = programs(args, 3)
    expect(len(victims) == 1, f"host 3 does not run exactly one agent: {victims}")
    os.kill(victims[0], signal.SIGKILL)
    killed = time.monotonic()

    code, variant = run.wait()
    print(f"the run ended {time.monotonic() - killed:.1f} s after the agent was killed")
    expect(code == 3, f"exit code {code}")
    reason = results.reasons(variant)[0]
    expect(reason["code"] == "lost-host", f"the verdict is {variant['warnings']}")
    expect(names_host(reason["text"], 3), f"the reason doesn't name host 3: {reason}")
    expect(time.monotonic() < killed + 15, "the run took too long to end")
    wait_for_agents_to_exit(args)


def coordinator_killed(args):
    """Kills the coordinator. All agents and their ssh processes must exit within 10 s."""
    run = Run(args, ["run", *SMALL, "--seconds", "60", *ssh_options()])
    run.wait_for_phase("measure")

    agents = [len(programs(args, number)) for number in range(1, HOSTS + 1)]
    expect(agents == [1] * HOSTS, f"the numbers of agents per host are {agents}")
    run.child.kill()
    killed = time.monotonic()
    run.child.wait(timeout=10)

    took = wait_for_agents_to_exit(args)
    print(f"all agents exited within {took:.1f} s after the coordinator was killed")
    while started := running("ssh", os.environ["HOSTS_NAME"]):
        expect(time.monotonic() < killed + MAX_EXIT_SECONDS + 2, f"ssh processes are left: {started}")
        time.sleep(0.1)


def clock(args):
    """Sets one host's clock 250 ms ahead. The measured offset must be within its stated uncertainty.

    Each host is its own zone, so without correction even the fastest write to that host would appear to take
    250 ms.
    """
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        run = pool.submit(with_clock_ahead, args)
        boot_times_us = []
        while not run.done():
            boot_times_us.append(boot_time_us())
            time.sleep(1)
    variant = run.result()
    fleet = variant["details"]["fleet"]

    # Each process reads the wall clock once, at launch. Some virtual machines step it every second.
    launch_seconds = math.ceil(fleet["agents"][0]["clock"][0]["at_us"] / 1e6) + 1
    windows = (boot_times_us[first : first + launch_seconds + 1] for first in range(len(boot_times_us)))
    stepped_us = max(CLOCK_STEP_US, *(max(window) - min(window) for window in windows))

    for agent in fleet["agents"]:
        truth_us = CLOCK_AHEAD_US if agent["address"] == addresses()[1] else 0
        for known in agent["clock"]:
            error_us = abs(known["offset_us"] - truth_us)
            expect(error_us <= known["uncertainty_us"] + stepped_us, f"{agent['address']}: {known}")

    uncertainty_us = fleet["time_uncertainty_us"]
    expect(uncertainty_us < CLOCK_AHEAD_US // 4, f"times are only accurate to {uncertainty_us} us")

    medians_us = {
        f"{start} to {end}": round(seconds * 1e6)
        for end, zone in variant["details"]["zones"].items()
        for start, seconds in zone["delivery_seconds"].items()
    }
    print(f"times are accurate to {uncertainty_us} us; median latencies between hosts in us: {medians_us}")
    expect(len(medians_us) == HOSTS**2, "some hosts did not get writes from all others")
    expect(max(medians_us.values()) < CLOCK_AHEAD_US // 2, "the clock offset is not corrected")


def boot_time_us():
    """The wall clock minus the monotonic clock, which changes only when the wall clock is stepped."""
    # Preemption between the two readings makes the difference too small.
    return max(time.time_ns() - time.monotonic_ns() for _ in range(3)) // 1_000


def with_clock_ahead(args):
    """Runs a scenario with many writes. The clock of the second host is ahead."""
    program = with_other_second_host(args, f'{args.program} "$@" --clock-ahead {CLOCK_AHEAD_US}us')
    zones = ", ".join(f'{{name="host{number}", nodes="{100 // HOSTS}%"}}' for number in range(1, HOSTS + 1))
    options = [
        *SMALL, "--set", "workload.writes_per_second=20", "--seconds", "10", "--set", "phases.cool_down=10s",
    ]  # fmt: skip
    options += ["--set", f"zones=[{zones}]", *ssh_options(program)]
    return Run(args, ["run", "--on", "fleet", *options]).measured()


def with_other_second_host(args, command):
    """Creates an agent wrapper that runs `command` on the second host and rumormill on the others."""
    program = pathlib.Path("agent").resolve()
    program.write_text(f"""#!/bin/sh
case $SSH_CONNECTION in *" {addresses()[1]} "*) exec {command} ;; esac
exec {args.program} "$@"
""")
    program.chmod(0o755)
    return program


def unprepared(args):
    """Runs compare and load on hosts that have only sshd. Each host must get one copy of the program."""
    small = [
        "--nodes", "12", "--set", "node.protocol_period=500ms", "--set", "node.probe_timeout=200ms",
        *ssh_options(),
    ]  # fmt: skip
    run = Run(
        args,
        [
            "compare", "--sync", "digest,delta-tree", "--duration", "2s", "--set", "node.sync_interval=200ms",
            *small,
        ],
    )  # fmt: skip
    expect(run.measured()["metrics"]["writes"] > 0, "there were no writes")
    uploads = sum("uploading rumormill" in line for line in run.stderr_lines)
    expect(uploads == 1, f"{uploads} variants uploaded the program")
    copies = list(pathlib.Path().glob("cache-*/rumormill-agent/*/*"))
    expect(len(copies) == HOSTS, f"expected one copy per host, found {copies}")

    run = Run(
        args,
        [
            "load", "--rate", "20", "--max-rate", "20", "--duration", "3s",
            "--threshold", "convergence-p50 <= 1m", *small,
        ],
        out="load",
    )  # fmt: skip
    code, _ = run.wait()
    expect(code in (0, 1), f"exit code {code}: {run.stderr_lines[-3:]}")
    steps = results.summary("load")["rows"]
    expect(any(step["metrics"]["delivered"] > 0 for step in steps), f"the steps are {steps}")
    wait_for_agents_to_exit(args)


def firewall(args):
    """Blocks everything but ssh. The run must fail before boot and suggest a rule that makes it work."""
    for host in range(1, HOSTS + 1):
        nft(host, "-f", "-", rules=FIREWALL)

    options = ["run", *SMALL, "--seconds", "2", *ssh_options(args.program)]
    run = Run(args, options)
    code, _ = run.wait()
    message = "\n".join(run.stderr_lines)
    print(message)
    expect(code == 5, f"exit code {code}")
    expect(names_host(message, 1) and names_host(message, 2), "the error doesn't name a blocked path")
    expect("12 of 12" in message, "the error doesn't count the blocked paths")
    expect("--ports 40000-50000" in message, "the error doesn't suggest a port range")

    for host in range(1, HOSTS + 1):
        nft(host, "add rule inet firewall input udp dport 40000-50000 accept")
    # The range begins inside the rule, but the nodes need more ports.
    code, _ = Run(args, [*options, "--ports", "49997-51000"]).wait()
    expect(code == 5, f"exit code {code} with ports outside the rule")

    # Each host gets a second network.
    for host in range(1, HOSTS + 1):
        subprocess.run(
            [
                "ip",
                "-n",
                f"{os.environ['HOSTS_NAME']}-{host}",
                "address",
                "add",
                f"10.78.0.{host}/24",
                "dev",
                "eth0",
            ],
            check=True,
            timeout=10,
        )
    variant = Run(args, [*options, "--ports", "40000-50000", "--interface", "10.78.0.0/16"]).measured()
    used = [agent["address"] for agent in variant["details"]["fleet"]["agents"]]
    expect(used == [f"10.78.0.{host}" for host in range(1, HOSTS + 1)], f"the nodes used {used}")


def loss(args):
    """Drops every fifth UDP packet to one host. The result must be invalid, and name the host."""
    run = Run(
        args, ["run", *SMALL, "--seconds", "10", "--set", "phases.cool_down=1s", *ssh_options(args.program)]
    )
    run.wait_for_phase("measure")
    drop_input(2, "iif eth0 ip protocol udp numgen random mod 5 0")

    code, variant = run.wait()
    fractions = [
        round(agent["loss"]["incoming"]["fraction"], 3) for agent in variant["details"]["fleet"]["agents"]
    ]
    reasons = results.reasons(variant)
    print(f"the hosts lost {fractions} of their incoming packets")
    expect(code == 3, f"exit code {code}")
    expect(
        any(reason["code"] == "network-loss" and names_host(reason["text"], 2) for reason in reasons),
        f"the reasons are {reasons}",
    )
    expect(max(fractions[0], *fractions[2:]) < 0.02 < fractions[1] < 0.35, "the loss rates are wrong")


def large_packets(args):
    """Drops UDP packets above 600 B to one host, once the preflight check has passed."""
    run = Run(args, ["run", *SMALL, *BURSTS, *ssh_options(args.program)])
    run.wait_for_phase("warm-up")
    drop_input(2, "iif eth0 udp length > 600")
    expect_loss(run, f"to {addresses()[1]} ")


def shallow_queue(args):
    """Gives one host a link that is fast enough on average, but drops bursts."""
    on_host(2, "tc qdisc add dev eth0 root tbf rate 20mbit burst 3000 limit 3000")
    run = Run(args, ["run", *SMALL, *BURSTS, *ssh_options(args.program)])
    expect_loss(run, f"from {addresses()[1]} ")


def full_link(args):
    """Limits each uplink to about 120 values per second. A load test must name one of them."""
    for host in range(1, HOSTS + 1):
        on_host(host, "tc qdisc add dev eth0 root tbf rate 1mbit burst 16kb latency 50ms")
    load = ["load", "--nodes", str(HOSTS), "--rate", "40", "--max-rate", "640", "--duration", "3s"]
    code, _ = Run(args, [*load, *ssh_options(args.program)], out="load").wait()
    test = results.summary("load")["load"][0]
    expect(code == 0 and test["limited_by"] == "link", f"exit code {code}: {test}")
    expect(test["cause"]["host"] in addresses(), f"the cause is {test['cause']}")


def expect_loss(run, where):
    code, variant = run.wait()
    expect(code == 3, f"exit code {code}: {run.stderr_lines[-3:]}")
    texts = [reason["text"] for reason in results.reasons(variant) if reason["code"] == "network-loss"]
    print(*texts)
    expect(any(where in text for text in texts), f"the verdict is {variant['warnings']}")


def no_loss(args):
    """Injects faults and modeled loss on a healthy network. No packet may count as really lost."""
    pathlib.Path("faults.toml").write_text(FAULTS)
    seed = random.randrange(1 << 32)
    run = Run(args, ["run", "faults.toml", "--seed", str(seed), *BURSTS, *ssh_options(args.program)])
    packets = run.measured()["details"]["fleet"]["loss"]
    print(f"seed {seed}: {packets}")
    expect(packets["sent"] > 0 and packets["lost"] == 0, "the packet counts are wrong")


def small_mtu(args):
    """Lowers one host's MTU. The preflight check must not get through by fragmenting its packets."""
    on_host(2, "ip link set eth0 mtu 1000")
    expect_preflight_error(args, "MTU", "6 of 12")


def nat(args):
    """Rewrites the source ports of one host's UDP packets."""
    rule = "oif eth0 ip protocol udp masquerade to :20000-21000"
    nft(
        2,
        "-f",
        "-",
        rules=f"table ip nat {{ chain out {{ type nat hook postrouting priority 100; {rule}; }}; }}",
    )
    expect_preflight_error(args, "NAT", "3 of 12")


def expect_preflight_error(args, *parts):
    run = Run(args, ["run", *SMALL, "--seconds", "2", *ssh_options(args.program)])
    code, _ = run.wait()
    message = "\n".join(run.stderr_lines)
    print(message)
    expect(code == 5, f"exit code {code}")
    error = message.partition("error:")[2]
    expect(names_host(error, 2) and all(part in error for part in parts), f"expected the host and {parts}")


def distance(args):
    """Puts one host far from the coordinator. The round trip must not leak into any measured latency."""
    program = with_other_second_host(
        args, f'{sys.executable} {HERE / "far.py"} {ROUND_TRIP_MS} {args.program} "$@"'
    )
    # On a busy machine, a handshake is sometimes retried after 1 s. A leak would show in every run.
    for _ in range(BOOT_ATTEMPTS):
        run = Run(args, ["run", *SMALL, "--rate", "20", "--seconds", "6", *ssh_options(program)])
        variant = run.measured()
        if variant["metrics"]["boot"] * 1_000 < ROUND_TRIP_MS / 2:
            break

    fleet = variant["details"]["fleet"]
    expect(
        fleet["agents"][1]["clock"][0]["round_trip_us"] >= ROUND_TRIP_MS * 1_000, "the host is not far away"
    )

    times_us = {
        "delivery": variant["metrics"]["delivery-p90"] * 1e6,
        "boot": variant["metrics"]["boot"] * 1e6,
        "action delay": fleet["agents"][1]["action_delay_us"]["p90"],
        "clock uncertainty": fleet["time_uncertainty_us"],
    }
    print(f"times in us: {times_us}")
    # A stalled machine could explain any latency.
    has_stalled = any(agent["stall_us_max"] > ROUND_TRIP_MS * 1_000 / 4 for agent in fleet["agents"])
    expect(has_stalled or max(times_us.values()) < ROUND_TRIP_MS * 1_000 / 2, "a time includes the distance")

    with open(results.run_directories("result")[0] / "series.csv", encoding="utf-8") as series:
        seconds = [float(row["run_s"]) for row in csv.DictReader(series) if row["phase"] == "measure"]
    expect(
        has_stalled or [later - earlier for earlier, later in zip(seconds, seconds[1:])] == [1] * 5,
        f"series.csv has the times {seconds}",
    )


def outage(args):
    """Interrupts ssh to one host during each phase. No write may be late or missing."""
    run = Run(
        args,
        [
            "run", *SMALL, "--rate", "20", "--seconds", "20", "--set", "phases.warm_up=15s",
            *ssh_options(args.program),
        ],
    )  # fmt: skip
    for phase in ("boot", "warm-up", "measure", "cool-down"):
        run.wait_for_phase(phase)
        drop_input(2, "tcp dport 22")
        time.sleep(OUTAGE_SECONDS)
        nft(2, "delete table ip lossy")

    variant = run.measured()
    stall_us = max(agent["stall_us_max"] for agent in variant["details"]["fleet"]["agents"])
    late_us = variant["details"]["fleet"]["action_delay_us_max"]
    expect(late_us < stall_us + OUTAGE_SECONDS * 1e6 / 2, f"an action was {late_us} us late")
    expect(
        abs(variant["metrics"]["writes"] - 400) <= 1,
        f"there were {variant['metrics']['writes']} writes",
    )
    wait_for_agents_to_exit(args)


def jump_host(args):
    """Starts 20 agents through a jump host with a default sshd.

    Some take 35 s to start, and all hosts lose 0.05% of their packets. The ssh configuration requests a
    remote command and forwarding, both of which must be ignored.
    """
    config = pathlib.Path("jump_config").resolve()
    config.write_text(f"""Host {" ".join(addresses()[1:])}
    ProxyJump {addresses()[0]}
    Port 1
    RemoteCommand false
    ForwardAgent yes
    RemoteForward 7777 localhost:22
{pathlib.Path(os.environ["SSH_CONFIG"]).read_text()}""")

    forwards = '[ -n "$SSH_AUTH_SOCK" ] || ss -ltn | grep -q :7777'
    program = with_other_second_host(
        args, f"""sh -c 'if {forwards}; then exit 1; fi; sleep 35; exec {args.program} agent'"""
    )
    for host in range(1, HOSTS + 1):
        drop_input(host, "numgen random mod 2000 0")

    hosts = ",".join(f"root@{addresses()[1 + number % (HOSTS - 1)]}:22" for number in range(20))
    options = ["--seconds", "5", "--hosts", hosts, "--ssh-config", config, "--agent-program", program]
    agents = Run(args, ["run", *SMALL, *options], prefix=["ssh-agent"]).measured()["details"]["fleet"][
        "agents"
    ]
    programs_and_kernels = {
        (agent["environment"]["program_sha256"], agent["environment"]["kernel"]) for agent in agents
    }
    expect(
        programs_and_kernels == {(hashlib.sha256(args.program.read_bytes()).hexdigest(), os.uname().release)},
        f"the hosts have {programs_and_kernels}",
    )
    wait_for_agents_to_exit(args)


def slow_host(args):
    """Suspends one agent for a few seconds. The verdict must name it, and the others must write on time."""
    run = Run(
        args,
        [
            "run", *SMALL, "--rate", "40", "--seconds", "12", "--set", "phases.cool_down=1s",
            *ssh_options(args.program),
        ],
    )  # fmt: skip
    run.wait_for_phase("measure")
    (agent,) = programs(args, 2)
    os.kill(agent, signal.SIGSTOP)
    time.sleep(STOP_SECONDS)
    os.kill(agent, signal.SIGCONT)

    code, variant = run.wait()
    expect(variant is not None, f"exit code {code}: {run.stderr_lines[-3:]}")
    reasons = results.reasons(variant)
    expect(code == 3, f"exit code {code}")
    expect(
        any(reason["code"] == "stall" and names_host(reason["text"], 2) for reason in reasons),
        f"the reasons are {reasons}",
    )

    late_us = [agent["action_delay_us"]["max"] for agent in variant["details"]["fleet"]["agents"]]
    print(f"maximum action delay per host in us: {late_us}")
    expect(max(late_us[0], *late_us[2:]) < late_us[1] / 3, "the other hosts were late too")


def foreign(args):
    """The kernel drops foreign frames, and the nodes' ports get stray packets. Neither is ours."""
    first_port = 40_000
    ports = range(first_port, first_port + NODES_PER_HOST + 3)
    options = ["--rate", "5", "--seconds", "5", "--ports", f"{ports[0]}-{ports[-1]}"]
    run = Run(args, ["run", *SMALL, *options, *ssh_options(args.program)])
    run.wait_for_phase("measure")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stray:
        for _ in range(20):
            for port in ports:
                stray.sendto(random.randbytes(200), (addresses()[0], port))
            time.sleep(0.1)

    details = run.measured()["details"]
    dropped = int(on_host(1, "cat /sys/class/net/eth0/statistics/rx_dropped"))
    expect(dropped > 0, "the kernel dropped no foreign frames")
    expect(details["transport"]["kernel_drops"] == 0, f"foreign drops were counted: {details['transport']}")
    expect(details["fleet"]["loss"]["lost"] == 0, f"the loss is {details['fleet']['loss']}")


def logins(args):
    """Each failed login must end within seconds, with its cause and after one try."""
    keys = [pathlib.Path(f"wrong{number}").resolve() for number in range(7)]
    for key in keys:
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True, timeout=10)
    first, second = addresses()[:2]
    known_hosts = pathlib.Path("known_hosts").read_text(encoding="utf-8").splitlines()
    pathlib.Path("second_only").write_text(f"{known_hosts[1]}\n")

    known = "UserKnownHostsFile known_hosts"
    jump = [f"Host {second}", f"ProxyJump {first}"]
    wrong = [known, f"IdentityFile {keys[0]}"]
    for host, lines, cause, failures in [
        (first, wrong, "Permission denied", 1),
        (first, [known, *(f"IdentityFile {key}" for key in keys)], "Too many authentication failures", 1),
        (first, [*wrong, "LogLevel QUIET"], "Permission denied", 1),
        (second, [*wrong, *jump], "Permission denied", 1),
        (second, [*wrong, "LogLevel QUIET", *jump], "LogLevel QUIET", 1),
        (second, ["UserKnownHostsFile second_only", "IdentityFile user_key", *jump], "asked a question", 0),
        (",".join(f"root@{second}:{port}" for port in range(1, 21)), [*wrong, *jump], "Permission denied", 1),
    ]:
        pathlib.Path("config").write_text("\n".join(lines))
        log = pathlib.Path("sshd.1.log")
        log.write_text("")

        command = [
            str(args.program),
            "run",
            *SMALL,
            "--hosts",
            host,
            "--ssh-config",
            "config",
            "--wait",
            "60s",
        ]
        # `script` provides a terminal. Its input stays open, so that a question remains unanswered.
        with subprocess.Popen(
            ["script", "-qec", shlex.join(command), "/dev/null"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as child:
            error = " ".join(child.stdout.read().partition("error:")[2].split())
        expect(child.returncode == 5 and cause in error, f"{lines}: exit code {child.returncode}: {error}")

        seen = len(re.findall("(?:closed by|Disconnecting) authenticating", log.read_text(encoding="utf-8")))
        expect(seen <= failures, f"{lines}: the server saw {seen} failed logins")


def second_interface(args):
    """Gives the nodes addresses that their packets don't leave from. Their bytes must still be counted."""
    for host in range(1, HOSTS + 1):
        on_host(host, "ip link add name eth1 type veth peer name unplugged")
        on_host(host, f"ip address add 10.78.0.{host}/24 dev eth1")
        on_host(host, "ip link set eth1 up")
        for other in set(range(1, HOSTS + 1)) - {host}:
            on_host(host, f"ip route add 10.78.0.{other} via {addresses()[other - 1]}")

    options = [*SMALL, *BURSTS, "--interface", "eth1", *ssh_options(args.program)]
    codes = [warning["code"] for warning in Run(args, ["run", *options]).measured()["warnings"]]
    expect("byte-count-mismatch" not in codes, f"the warnings are {codes}")


def time_step(args):
    """Steps one agent's wall clock by an hour, as NTP does. This must not look like a stall or a latency."""
    offset = pathlib.Path("offset").resolve()
    offset.write_text("+0")
    (library,) = pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    variables = f"LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={offset} FAKETIME_CACHE_DURATION=1"
    variables += " FAKETIME_DONT_FAKE_MONOTONIC=1"
    program = with_other_second_host(args, f'env {variables} {args.program} "$@"')

    run = Run(args, ["run", *SMALL, "--rate", "20", "--seconds", "8", *ssh_options(program)])
    run.wait_for_phase("measure")
    offset.write_text("+1h")
    variant = run.measured()

    fleet = variant["details"]["fleet"]
    stall_us = max(agent["stall_us_max"] for agent in fleet["agents"])
    times_us = [stall_us, fleet["time_uncertainty_us"], variant["metrics"]["delivery-max"] * 1e6]
    expect(max(times_us) < 60e6, f"the times are {times_us} us")


def memory_pressure(args):
    """Keeps evicting one agent's executable, as a kernel without free memory does. Only it may be blamed."""
    # The kernel only evicts pages that no other process maps, and /tmp may not be on a disk.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        copy = shutil.copy(args.program, directory)
        os.sync()
        program = with_other_second_host(args, f'{copy} "$@"')
        run = Run(args, ["run", *SMALL, "--rate", "20", "--seconds", "5", *ssh_options(program)])
        run.wait_for_phase("measure")
        (agent,) = programs(args, 2)
        evict(agent, copy, seconds=5)
        code, variant = run.wait()

    usage = variant["details"]["fleet"]["agents"]
    print(f"major faults: {[load['major_faults'] for load in usage]}")
    texts = [reason["text"] for reason in results.reasons(variant) if reason["code"] == "low-memory"]
    expect(code == 3 and len(texts) == 1, f"exit code {code}: {variant['warnings']} {usage[1]}")
    blamed = [host for host in range(1, HOSTS + 1) if names_host(texts[0], host)]
    expect(blamed == [2], texts[0])


def evict(pid, file, seconds):
    """Evicts the pages of a file that a process has mapped, again and again."""
    # Portable builds of Python lack os.pidfd_open.
    pidfd_open, process_madvise, page_out = 434, 440, 21
    process = ctypes.CDLL(None).syscall(pidfd_open, pid, 0)
    maps = pathlib.Path(f"/proc/{pid}/maps").read_text(encoding="utf-8").splitlines()
    ranges = [[int(end, 16) for end in line.split()[0].split("-")] for line in maps if line.endswith(file)]

    until = time.monotonic() + seconds
    while time.monotonic() < until:
        for start, end in ranges:
            vector = (ctypes.c_size_t * 2)(start, end - start)
            ctypes.CDLL(None).syscall(process_madvise, process, vector, ctypes.c_size_t(1), page_out, 0)
        time.sleep(0.005)


# These checks run one at a time, because the others would take their CPU.
MEASURING = ["ssh", "slurm", "distance", "full-link", "memory-pressure"]
CHECKS = {
    "ssh": ssh,
    "slurm": slurm,
    "partition": partition,
    "link-down": link_down,
    "agent-killed": agent_killed,
    "coordinator-killed": coordinator_killed,
    "clock": clock,
    "unprepared": unprepared,
    "firewall": firewall,
    "loss": loss,
    "large-packets": large_packets,
    "shallow-queue": shallow_queue,
    "full-link": full_link,
    "no-loss": no_loss,
    "small-mtu": small_mtu,
    "nat": nat,
    "distance": distance,
    "outage": outage,
    "jump-host": jump_host,
    "slow-host": slow_host,
    "foreign-traffic": foreign,
    "logins": logins,
    "second-interface": second_interface,
    "time-step": time_step,
    "memory-pressure": memory_pressure,
}


class Run:
    """A running rumormill and its messages."""

    def __init__(self, args, arguments, out="result", prefix=()):
        self.stderr_lines = []
        command = [*prefix, args.program, *arguments, "--out", out, "--overwrite"]
        # This module logs the start of each phase. The rest of the log would bury error messages.
        env = {**os.environ, "RUST_LOG": "rumormill::monitor=info"}
        self.child = subprocess.Popen(
            command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        )

    def wait_for_phase(self, phase):
        # This can't outlive the run, which closes stderr when it exits.
        for line in self.child.stderr:
            self.stderr_lines.append(line.rstrip())
            if f"phase={phase}" in line.split():
                return
        raise CheckFailed(f"the run ended before the phase {phase}: {self.stderr_lines[-3:]}")

    def wait(self):
        """Waits for the run to exit. Returns its exit code and its first variant, if any."""
        self.stderr_lines += [line.rstrip() for line in self.child.stderr]
        code = self.child.wait(timeout=10)
        return code, next(iter(variants()), None)

    def measured(self):
        """Waits for the run to exit, and returns its first variant. All must be valid or saturated."""
        code, first = self.wait()
        expect(first is not None, f"exit code {code}: {self.stderr_lines[-3:]}")
        for variant in variants():
            verdict = variant["verdict"]
            hosts = len(variant["details"]["fleet"]["agents"])
            print(f"{hosts} hosts: {verdict} {results.reasons(variant) or ''}")
            expect(verdict in ("valid", "saturated"), f"invalid run: {variant['warnings']}")
        expect(
            code == (0 if all(map(is_valid, variants())) else 3),
            f"exit code {code} does not match the verdicts",
        )
        return first


def variants():
    """The variants of the last result. There are none if the run has left no result."""
    return results.runs("result") if pathlib.Path("result/summary.json").exists() else []


def is_valid(variant):
    """Whether the result is valid, so the machine was fast enough."""
    return variant["verdict"] == "valid"


def ssh_options(program=None):
    """Without a program, the hosts get a copy of the coordinator."""
    return [
        "--hosts", os.environ["HOSTS"], "--ssh-config", os.environ["SSH_CONFIG"],
        *(["--agent-program", program] if program else []),
    ]  # fmt: skip


def addresses():
    return os.environ["HOSTS"].split(",")


def programs(args, host):
    """The IDs of the rumormill processes on a host."""
    return running(args.program.name, f"{os.environ['HOSTS_NAME']}-{host}")


def running(program, namespace):
    """The IDs of the processes with this name in a namespace."""
    listed = subprocess.run(
        ["ip", "netns", "pids", namespace], check=True, capture_output=True, text=True, timeout=10
    )
    found = []
    for process in map(int, listed.stdout.split()):
        try:
            # The kernel shortens names to 15 characters.
            if pathlib.Path(f"/proc/{process}/comm").read_text(encoding="utf-8").rstrip("\n") == program[:15]:
                found.append(process)
        except OSError:
            # The process has just exited.
            pass
    return found


def wait_for_agents_to_exit(args):
    """Waits until no agent runs on any host. Returns the seconds that this took."""
    started_at = time.monotonic()
    while left := {host: found for host in range(1, HOSTS + 1) if (found := programs(args, host))}:
        expect(time.monotonic() < started_at + MAX_EXIT_SECONDS, f"agents still run, by host: {left}")
        time.sleep(0.1)
    return time.monotonic() - started_at


def expect(condition, message):
    if not condition:
        raise CheckFailed(message)


if __name__ == "__main__":
    sys.exit(main())
