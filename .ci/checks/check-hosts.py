#!/usr/bin/env python3
"""Checks fleets on four test hosts of .ci/checks/hosts.sh.

usage: .ci/checks/check-hosts.py [--program RUMORMILL] [--seconds S] [--nodes N] CHECK...

The script needs root and iproute2. Depending on the check, it also needs sshd, nftables or Slurm.

Each check has its own hosts. The checks that measure run first, one after the other. The others run at the same time. A check
fails if byte counts are wrong, a fault is not detected, a process does not end, or something is left on the machine. A result
that is saturated because the machine was busy is no failure.
"""

import argparse
import concurrent.futures
import csv
import hashlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import time

import results

HERE = pathlib.Path(__file__).resolve().parent
HOSTS_SH, SLURM_SH = HERE / "hosts.sh", HERE / "slurm.sh"
DEMO = HERE.parents[1] / "scenarios" / "fleet-demo.toml"
HOSTS = 4
# A check is ended if it runs longer than its measured phase and this time.
CHECK_SECONDS_MAX = 280
# Both ends give up a connection that is silent for this time.
SILENCE_SECONDS = 90
# TCP needs 13 s to get over an outage of this length.
OUTAGE_SECONDS = 8
# Agents without a coordinator must end within this time.
END_SECONDS_MAX = 10
NODES_PER_HOST = 6
# A small cluster that detects failures within seconds.
SMALL = [
    "--preset", "idle", "--nodes", str(HOSTS * NODES_PER_HOST),
    "--set", "node.protocol_period=500ms", "--set", "node.probe_timeout=200ms",
    "--set", "node.suspicion_max_mult=2", "--set", "phases.warm_up=1s",
]  # fmt: skip
CLOCK_AHEAD_US = 250_000
# The agents' own test packets begin with these four bytes, and do not count.
UDP_COUNTER = """table ip count {
    chain out {
        type filter hook output priority 0
        ip protocol udp @th,64,32 != 0x00726d70 counter
    }
}"""
# A stateful firewall that only lets ssh pass.
FIREWALL = """table inet firewall {
    chain input {
        type filter hook input priority 0; policy drop
        ct state established accept
        iif lo accept
        tcp dport 22 accept
    }
}"""
# Far above all times of a small cluster, also on a busy machine.
ROUND_TRIP_MS = 1_000
STOP_SECONDS = 4.5
# The counter is read some milliseconds after a phase has begun.
BYTES_DIFFERENCE_MAX = 0.02
# The machine's clock may be adjusted by this much between the starts of two processes.
CLOCK_STEP_US = 2_000


class Wrong(Exception):
    """A failed check."""


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", default="target/release/rumormill", type=pathlib.Path)
    parser.add_argument("--seconds", default=60, type=int, help="the measured phase of the checks ssh and slurm")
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
    with concurrent.futures.ThreadPoolExecutor(max_workers=len(CHECKS)) as beside:
        passed += beside.map(lambda name: outside(name, args), wait)
    return 0 if all(passed) else 1


def outside(name, args):
    """Runs a check on new hosts, and prints its result. Fails if a host still exists afterwards."""
    own = [__file__, "--inside", "--program", args.program, "--seconds", str(args.seconds), "--nodes", str(args.nodes), name]
    command = [HOSTS_SH, "run", str(HOSTS), *([SLURM_SH] if name == "slurm" else []), *own]
    begun = time.monotonic()
    limit = CHECK_SECONDS_MAX + (args.seconds if name in MEASURING else 0)
    # The child is in the same process group, so a signal to the group also ends the child.
    child = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        output, _ = child.communicate(timeout=limit)
    except subprocess.TimeoutExpired:
        # hosts.sh removes the hosts and their processes when it is terminated.
        child.terminate()
        output, _ = child.communicate(timeout=END_SECONDS_MAX * 3)
        output += f"the check was ended after {limit} s\n"
    left = [space for space in spaces() if space.split("-")[0] == f"rmh{child.pid}"]
    passed = child.returncode == 0 and not left
    took = time.monotonic() - begun
    text = f"-- {name}: {'passed' if passed else 'FAILED'} in {took:.0f} s\n{output}"
    print(text + "".join(f"the namespace {space} still exists\n" for space in left), end="", flush=True)
    return passed


def spaces():
    listed = subprocess.run(["ip", "netns", "list"], check=True, capture_output=True, text=True, timeout=10)
    return [line.split()[0] for line in listed.stdout.splitlines() if line.strip()]


def inside(args):
    os.chdir(os.environ["HOSTS_STATE"])
    for name in args.checks:
        try:
            CHECKS[name](args)
        except Wrong as wrong:
            sys.exit(f"check-hosts: {name}: {wrong}")


def ssh(args):
    """Runs the demonstration scenario through ssh. The nodes and the kernel must count the same bytes."""
    demo(args, ssh_options(args.program))


def slurm(args):
    """Runs the demonstration scenario with Slurm."""
    demo(args, ["--engine", "slurm", "--agents", str(HOSTS), "--agent-program", args.program])


def demo(args, engine):
    for host in range(1, HOSTS + 1):
        nft(host, "-f", "-", rules=UDP_COUNTER)
    run = Run(args, ["run", DEMO, "--on", "fleet", "--seconds", str(args.seconds), "--nodes", str(args.nodes), *engine])
    run.wait_for_phase("measure")
    before = udp_bytes()
    run.wait_for_phase("cool-down")
    after = udp_bytes()
    variant = run.measured()
    for agent in variant["fleet"]["agents"]:
        host = agent["address"]
        reported, counted = agent["handed_over_wire_bytes"], after[host] - before[host]
        print(f"{host}: the nodes counted {reported} B, and the kernel {counted} B of UDP ({counted / reported - 1:+.2%})")
        expect(abs(counted / reported - 1) < BYTES_DIFFERENCE_MAX, f"the byte counts of {host} differ")
    detection, convergence = variant["detection"], variant["convergence"]
    expect(detection["failures"] == 4, f"4 nodes should fail: {detection}")
    expect(convergence["writes"] > 0, "there were no writes")
    if is_valid(variant):
        expect(detection["undetected"] == 0, f"not all failures were detected: {detection}")
        expect(convergence["unconverged_writes"] == 0, f"some writes did not reach all nodes: {convergence}")
    agents_are_gone(args)


def udp_bytes():
    """The bytes of UDP packets that each host has sent, with IP headers, as its kernel counted them."""
    counted = {}
    for host, address in enumerate(addresses(), 1):
        _, after = nft(host, "list", "table", "ip", "count").split(" bytes ")
        counted[address] = int(after.split()[0])
    return counted


def nft(host, *words, rules=None):
    command = ["ip", "netns", "exec", f"{os.environ['HOSTS_NAME']}-{host}", "nft", *words]
    return subprocess.run(command, input=rules, check=True, capture_output=True, text=True, timeout=10).stdout


def partition(args):
    """Separates two hosts from the other two. At the end, every node must consider its own side alive and the other side dead.
    No agent may be lost, because agents can still reach the coordinator. The scenario did not ask for this, so the result is not valid."""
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
    code, variant = run.ended()
    reasons = variant["verdict"]["reasons"]
    expect(code == 3 and any(reason["code"] == "network-loss" for reason in reasons), f"exit code {code}, {reasons}")
    detection, membership = variant["detection"], variant["membership"]
    side = HOSTS // 2 * NODES_PER_HOST
    print(f"{detection['false_positives']} of {2 * side} nodes were declared dead; at the end {membership}")
    expect(membership["observers"] == 2 * side, f"some nodes are gone: {membership}")
    # Without further reasons, the machine was fast enough.
    if len(reasons) == 1:
        expect(detection["false_positives"] >= 2 * side, f"not every node was declared dead: {detection}")
        expect(membership["wrongly_gone_pairs"] == 2 * side * side, f"some nodes do not consider the other side dead: {membership}")
        expect(membership["alive_pairs"] == 2 * side * side, f"some nodes do not consider their own side alive: {membership}")
    # If only one side declares the other one dead, there are at most side² such pairs.
    expect(membership["wrongly_gone_pairs"] > side * side, f"only one side declared the other one dead: {membership}")
    expect(not any(agent["lost"] for agent in variant["fleet"]["agents"]), "an agent was lost, although it could reach the coordinator")
    agents_are_gone(args)


def link_down(args):
    """Turns off a host's network interface. Its agent must end, and the result must name it."""
    options = [*SMALL, "--seconds", "20", "--set", "phases.cool_down=5s"]
    run = Run(args, ["run", *options, "--on", "fleet", *ssh_options(args.program)])
    run.wait_for_phase("measure")
    time.sleep(1)
    expect(len(programs(args, 2)) == 1, "host 2 does not run exactly one agent")
    subprocess.run(["ip", "link", "set", "host2", "down"], check=True, timeout=10)
    down = time.monotonic()
    while programs(args, 2):
        expect(time.monotonic() < down + SILENCE_SECONDS + END_SECONDS_MAX, "the agent of host 2 does not end")
        time.sleep(1)
    print(f"the agent of host 2 ended after {time.monotonic() - down:.1f} s")
    code, variant = run.ended()
    expect(code == 3 and variant["verdict"]["status"] == "invalid", f"exit code {code}, {variant['verdict']}")
    lost = [agent["address"] for agent in variant["fleet"]["agents"] if agent["lost"]]
    expect(lost == [addresses()[1]], f"the lost agents are {lost}")
    reasons = variant["verdict"]["reasons"]
    expect(any(reason["code"] == "lost-host" for reason in reasons), f"the reasons are {reasons}")
    expect(variant["measured_seconds"] < 20, "the result covers a time after the loss")
    agents_are_gone(args)


def agent_killed(args):
    """Kills an agent. The run must end with a result that names its host, and no process may be left."""
    run = Run(args, ["run", *SMALL, "--seconds", "60", "--on", "fleet", *ssh_options(args.program)])
    run.wait_for_phase("measure")
    victims = programs(args, 3)
    expect(len(victims) == 1, f"host 3 does not run exactly one agent: {victims}")
    os.kill(victims[0], signal.SIGKILL)
    killed = time.monotonic()
    code, variant = run.ended()
    print(f"the run ended {time.monotonic() - killed:.1f} s after the agent was killed")
    expect(code == 3, f"exit code {code}")
    expect(f"on {addresses()[2]} was lost" in variant["verdict"]["reasons"][0]["text"], f"the verdict is {variant['verdict']}")
    expect(time.monotonic() < killed + 15, "the run took too long to end")
    agents_are_gone(args)


def coordinator_killed(args):
    """Kills the coordinator. All agents must end within 10 s, and the ssh processes that started them as well."""
    run = Run(args, ["run", *SMALL, "--seconds", "60", *ssh_options()])
    run.wait_for_phase("measure")
    agents = [len(programs(args, number)) for number in range(1, HOSTS + 1)]
    expect(agents == [1] * HOSTS, f"the numbers of agents per host are {agents}")
    run.child.kill()
    killed = time.monotonic()
    run.child.wait(timeout=10)
    took = agents_are_gone(args)
    print(f"all agents ended within {took:.1f} s after the coordinator was killed")
    while started := running("ssh", os.environ["HOSTS_NAME"]):
        expect(time.monotonic() < killed + END_SECONDS_MAX + 2, f"ssh processes are left: {started}")
        time.sleep(0.1)


def clock(args):
    """Runs a scenario with a clock that is 250 ms ahead on one host. The measured offset must be correct within its stated
    uncertainty. Each host is a zone. Without a correction of the times, even the fastest write to this host would seem to take
    250 ms."""
    variant = with_clock_ahead(args)
    fleet = variant["fleet"]
    for agent in fleet["agents"]:
        truth_us = CLOCK_AHEAD_US if agent["address"] == addresses()[1] else 0
        for known in agent["clock"]:
            error_us = abs(known["offset_us"] - truth_us)
            expect(error_us <= known["uncertainty_us"] + CLOCK_STEP_US, f"{agent['address']}: {known}")
    uncertainty_us = fleet["time_uncertainty_us"]
    expect(uncertainty_us < CLOCK_AHEAD_US // 4, f"times are only accurate to {uncertainty_us} us")
    reached = variant["convergence"]["by_zone"].items()
    fastest_us = {f"{start} to {end}": times["min"] for end, zone in reached for start, times in zone["from"].items()}
    print(f"times are accurate to {uncertainty_us} us; the fastest writes between hosts in us: {fastest_us}")
    expect(len(fastest_us) == HOSTS**2, "some hosts did not get writes from all others")
    expect(max(fastest_us.values()) < CLOCK_AHEAD_US // 2, "the clock offset is not corrected")


def with_clock_ahead(args):
    """Runs a scenario with many writes. The clock of the second host is ahead."""
    program = with_other_second_host(args, f'{args.program} "$@" --clock-ahead {CLOCK_AHEAD_US}us')
    zones = ", ".join(f'{{name="host{number}", nodes="{100 // HOSTS}%"}}' for number in range(1, HOSTS + 1))
    options = [*SMALL, "--set", "workload.writes_per_second=20", "--seconds", "10", "--set", "phases.cool_down=10s"]
    options += ["--set", f"zones=[{zones}]", *ssh_options(program)]
    return Run(args, ["run", "--on", "fleet", *options]).measured()


def with_other_second_host(args, command):
    """A program for the agents. On the second host, it runs this command."""
    program = pathlib.Path("agent").resolve()
    program.write_text(f"""#!/bin/sh
case $SSH_CONNECTION in *" {addresses()[1]} "*) exec {command} ;; esac
exec {args.program} "$@"
""")
    program.chmod(0o755)
    return program


def unprepared(args):
    """Runs compare and load on hosts that have only sshd. Each host must get one copy of the program."""
    small = ["--nodes", "12", "--set", "node.protocol_period=500ms", "--set", "node.probe_timeout=200ms", *ssh_options()]
    run = Run(args, ["compare", "--sync", "digest,delta-tree", "--duration", "2s", "--set", "node.sync_interval=200ms", *small])
    expect(run.measured()["convergence"]["writes"] > 0, "there were no writes")
    copies = sum("copying this program" in line for line in run.stderr_lines)
    expect(copies == 1 and len(list(pathlib.Path().glob("cache-*/rumormill-agent/*/*"))) == HOSTS, f"{copies} variants copied the program")
    run = Run(args, ["load", "--rate", "20", "--max-rate", "20", "--duration", "3s", "--threshold", "convergence-p50 <= 1m", *small], out="load")
    code, _ = run.ended()
    expect(code in (0, 1), f"exit code {code}: {run.stderr_lines[-3:]}")
    steps = json.loads(pathlib.Path("load/load.json").read_text(encoding="utf-8"))["variants"][0]["steps"]
    expect(any(step["delivered_per_second"] > 0 for step in steps), f"the steps are {steps}")
    agents_are_gone(args)


def firewall(args):
    """Lets only ssh pass. The run must end before the boot and name the rule, and must work with that rule."""
    for host in range(1, HOSTS + 1):
        nft(host, "-f", "-", rules=FIREWALL)
    options = ["run", *SMALL, "--seconds", "2", *ssh_options(args.program)]
    run = Run(args, options)
    code, _ = run.ended()
    message = run.stderr_lines[-1]
    print(message)
    expect(code == 5 and f"{addresses()[0]} cannot reach {addresses()[1]} on UDP port " in message, f"exit code {code}")
    expect("12 of 12 paths" in message and "--ports 40000-50000" in message, "the message lacks the rule")
    for host in range(1, HOSTS + 1):
        nft(host, "add rule inet firewall input udp dport 40000-50000 accept")
    # The range begins inside the rule, but the nodes need more ports.
    code, _ = Run(args, [*options, "--ports", "49997-51000"]).ended()
    expect(code == 5, f"exit code {code} with ports outside the rule")
    # Each host gets a second network.
    for host in range(1, HOSTS + 1):
        subprocess.run(["ip", "-n", f"{os.environ['HOSTS_NAME']}-{host}", "address", "add", f"10.78.0.{host}/24", "dev", "eth0"], check=True, timeout=10)
    variant = Run(args, [*options, "--ports", "40000-50000", "--interface", "10.78.0.0/16"]).measured()
    used = [agent["address"] for agent in variant["fleet"]["agents"]]
    expect(used == [f"10.78.0.{host}" for host in range(1, HOSTS + 1)], f"the nodes used {used}")


def loss(args):
    """Drops every fifth UDP packet to one host. The result must be invalid, and name the host."""
    run = Run(args, ["run", *SMALL, "--seconds", "10", "--set", "phases.cool_down=1s", *ssh_options(args.program)])
    run.wait_for_phase("measure")
    nft(2, "-f", "-", rules="table ip lossy { chain input { type filter hook input priority 0; iif eth0 ip protocol udp numgen random mod 5 0 drop; }; }")
    code, variant = run.ended()
    shares = [round(agent["loss"]["incoming"]["share"], 3) for agent in variant["fleet"]["agents"]]
    reasons = variant["verdict"]["reasons"]
    print(f"the hosts lost {shares} of their incoming packets")
    expect(code == 3 and any(reason["code"] == "network-loss" and f"to {addresses()[1]} " in reason["text"] for reason in reasons), f"exit code {code}, {reasons}")
    expect(max(shares[0], *shares[2:]) < 0.02 < shares[1] < 0.35, "the shares are wrong")


def distance(args):
    """Puts one host far away from the coordinator. The round trip must show in no time of the result."""
    program = with_other_second_host(args, f'{sys.executable} {HERE / "far.py"} {ROUND_TRIP_MS} {args.program} "$@"')
    variant = Run(args, ["run", *SMALL, "--rate", "20", "--seconds", "6", *ssh_options(program)]).measured()
    fleet = variant["fleet"]
    expect(fleet["agents"][1]["clock"][0]["round_trip_us"] >= ROUND_TRIP_MS * 1_000, "the host is not far away")
    times_us = {
        "a write reaches a node": variant["convergence"]["pairs_us"]["p90"],
        "a node knows all": variant["boot"]["know_all_us"]["max"],
        "actions are late": fleet["agents"][1]["actions_late_us"]["p90"],
        "the error of clocks": fleet["time_uncertainty_us"],
    }
    print(f"times in us: {times_us}")
    # A machine that stands still explains any time.
    has_stalled = any(agent["stall_us_max"] > ROUND_TRIP_MS * 1_000 / 4 for agent in fleet["agents"])
    expect(has_stalled or max(times_us.values()) < ROUND_TRIP_MS * 1_000 / 2, "a time includes the distance")
    with open(results.run_directories("result")[0] / "series.csv", encoding="utf-8") as series:
        seconds = [float(row["run_s"]) for row in csv.DictReader(series) if row["phase"] == "measure"]
    expect(has_stalled or [later - earlier for earlier, later in zip(seconds, seconds[1:])] == [1] * 5, f"series.csv has the times {seconds}")


def outage(args):
    """Cuts ssh to one host in each phase. No write may be late or missing."""
    run = Run(args, ["run", *SMALL, "--rate", "20", "--seconds", "20", "--set", "phases.warm_up=15s", *ssh_options(args.program)])
    for phase in ("boot", "warm-up", "measure", "cool-down"):
        run.wait_for_phase(phase)
        nft(2, "-f", "-", rules="table ip cut { chain input { type filter hook input priority 0; tcp dport 22 drop; }; }")
        time.sleep(OUTAGE_SECONDS)
        nft(2, "delete table ip cut")
    variant = run.measured()
    stall_us = max(agent["stall_us_max"] for agent in variant["fleet"]["agents"])
    late_us = variant["fleet"]["actions_late_us_max"]
    expect(late_us < stall_us + OUTAGE_SECONDS * 1e6 / 2, f"an action was {late_us} us late")
    expect(abs(variant["convergence"]["writes"] - 400) <= 1, f"there were {variant['convergence']['writes']} writes")
    agents_are_gone(args)


def jump_host(args):
    """Starts 20 agents through a jump host with a default sshd. They need 35 s to start, and all hosts lose 0.05 % of their packets. The
    configuration asks for a remote command and for forwarding, which must have no effect."""
    config = pathlib.Path("jump_config").resolve()
    config.write_text(f"""Host {" ".join(addresses()[1:])}
    ProxyJump {addresses()[0]}
    Port 1
    RemoteCommand false
    ForwardAgent yes
    RemoteForward 7777 localhost:22
{pathlib.Path(os.environ["SSH_CONFIG"]).read_text()}""")
    forwards = '[ -n "$SSH_AUTH_SOCK" ] || ss -ltn | grep -q :7777'
    program = with_other_second_host(args, f"""sh -c 'if {forwards}; then exit 1; fi; sleep 35; exec {args.program} agent'""")
    for host in range(1, HOSTS + 1):
        nft(host, "-f", "-", rules="table ip lossy { chain input { type filter hook input priority 0; numgen random mod 2000 0 drop; }; }")
    hosts = ",".join(f"root@{addresses()[1 + number % (HOSTS - 1)]}:22" for number in range(20))
    options = ["--seconds", "5", "--hosts", hosts, "--ssh-config", config, "--agent-program", program]
    agents = Run(args, ["run", *SMALL, *options], prefix=["ssh-agent"]).measured()["fleet"]["agents"]
    programs_and_kernels = {(agent["environment"]["program_sha256"], agent["environment"]["kernel"]) for agent in agents}
    expect(programs_and_kernels == {(hashlib.sha256(args.program.read_bytes()).hexdigest(), os.uname().release)}, f"the hosts have {programs_and_kernels}")
    agents_are_gone(args)


def slow_host(args):
    """Stops the agent of one host for some seconds. The verdict must name it, and the others must write on time."""
    run = Run(args, ["run", *SMALL, "--rate", "40", "--seconds", "12", "--set", "phases.cool_down=1s", *ssh_options(args.program)])
    run.wait_for_phase("measure")
    (agent,) = programs(args, 2)
    os.kill(agent, signal.SIGSTOP)
    time.sleep(STOP_SECONDS)
    os.kill(agent, signal.SIGCONT)
    code, variant = run.ended()
    expect(variant is not None, f"exit code {code}: {run.stderr_lines[-3:]}")
    reasons = variant["verdict"]["reasons"]
    expect(code == 3 and any(reason["code"] == "stall" and f"{addresses()[1]} " in reason["text"] for reason in reasons), f"exit code {code}, {reasons}")
    late_us = [agent["actions_late_us"]["max"] for agent in variant["fleet"]["agents"]]
    print(f"the latest actions of the hosts in us: {late_us}")
    expect(max(late_us[0], *late_us[2:]) < late_us[1] / 3, "the other hosts were late too")


MEASURING = ["ssh", "slurm"]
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
    "distance": distance,
    "outage": outage,
    "jump-host": jump_host,
    "slow-host": slow_host,
}


class Run:
    """A running rumormill and its messages."""

    def __init__(self, args, arguments, out="result", prefix=()):
        self.stderr_lines = []
        command = [*prefix, args.program, *arguments, "--out", out, "--overwrite"]
        # This module logs the start of each phase. The rest of the log would bury error messages.
        env = {**os.environ, "RUST_LOG": "rumormill::monitor=info"}
        self.child = subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    def wait_for_phase(self, phase):
        # This loop ends at the latest when the run ends.
        for line in self.child.stderr:
            self.stderr_lines.append(line.rstrip())
            if f"phase={phase}" in line.split():
                return
        raise Wrong(f"the run ended before the phase {phase}: {self.stderr_lines[-3:]}")

    def ended(self):
        """Waits for the end of the run. Returns its exit code, and the first variant of its result if there is one."""
        self.stderr_lines += [line.rstrip() for line in self.child.stderr]
        code = self.child.wait(timeout=10)
        return code, next(iter(variants()), None)

    def measured(self):
        """Waits for the end of the run, and returns its first variant. Each variant must be valid or saturated."""
        code, first = self.ended()
        expect(first is not None, f"exit code {code}: {self.stderr_lines[-3:]}")
        for variant in variants():
            verdict = variant["verdict"]
            print(f"{variant['nodes']} nodes on {len(variant['fleet']['agents'])} hosts: {verdict['status']} {verdict['reasons'] or ''}")
            expect(verdict["status"] in ("valid", "saturated"), f"{variant['name']} has the verdict {verdict}")
        expect(code == (0 if all(map(is_valid, variants())) else 3), f"exit code {code} does not fit the verdicts")
        return first


def variants():
    """The variants of the last result. There are none if the run has left no result."""
    return results.variants("result") if pathlib.Path("result/summary.json").exists() else []


def is_valid(variant):
    """Whether the result is valid, so the machine was fast enough."""
    return variant["verdict"]["status"] == "valid"


def ssh_options(program=None):
    """Without a program, the hosts get a copy of the coordinator."""
    return ["--hosts", os.environ["HOSTS"], "--ssh-config", os.environ["SSH_CONFIG"], *(["--agent-program", program] if program else [])]


def addresses():
    return os.environ["HOSTS"].split(",")


def programs(args, host):
    """The IDs of the rumormill processes on a host."""
    return running(args.program.name, f"{os.environ['HOSTS_NAME']}-{host}")


def running(program, space):
    """The IDs of the processes with this name in a namespace."""
    listed = subprocess.run(["ip", "netns", "pids", space], check=True, capture_output=True, text=True, timeout=10)
    found = []
    for process in map(int, listed.stdout.split()):
        try:
            # The kernel shortens names to 15 characters.
            if pathlib.Path(f"/proc/{process}/comm").read_text(encoding="utf-8").rstrip("\n") == program[:15]:
                found.append(process)
        except OSError:
            # The process has just ended.
            pass
    return found


def agents_are_gone(args):
    """Waits until no agent runs on any host. Returns the seconds that this took."""
    begun = time.monotonic()
    while left := {host: found for host in range(1, HOSTS + 1) if (found := programs(args, host))}:
        expect(time.monotonic() < begun + END_SECONDS_MAX, f"agents still run, by host: {left}")
        time.sleep(0.1)
    return time.monotonic() - begun


def expect(holds, otherwise):
    if not holds:
        raise Wrong(otherwise)


if __name__ == "__main__":
    sys.exit(main())
