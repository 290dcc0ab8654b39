"""The commands that scripts/survey.py times."""

import json
import pathlib
from collections.abc import Iterator
from dataclasses import dataclass

SIM = "run --on sim --runs 1 --threads 1 -n {nodes}"
REAL = "run --on local --runs 1 -n {nodes}"
QUIET = "-d 20s --set phases.crash_round=false"

PRESETS = (
    "idle writes crash join gate churn join-storm restart rolling-restart leader versions new-node outage "
    "partition"
).split()
STRATEGIES = "full digest delta-push delta-tree rumor merkle iblt".split()
PROTOCOLS = "all-to-all cassandra central foca memberlist".split()

FAULTS = {
    "crash": 'kind = "crash", nodes = "10%"',
    "leave": 'kind = "leave", nodes = "10%"',
    "restart": 'kind = "restart", nodes = "10%", for = "3s"',
    "pause": 'kind = "pause", nodes = "10%", for = "3s", every = "10s", repeat_for = "20s"',
    "long-pause": 'kind = "pause", nodes = "10%", for = "15s"',
    "block": 'kind = "block", nodes = "10%", for = "5s"',
    "partition": 'kind = "partition", nodes = "33%", for = "15s"',
    "loss": 'kind = "loss", nodes = "10%", loss = "30%", for = "15s"',
    "slow": 'kind = "slow", nodes = "10%", delay = "400ms", for = "15s"',
    "filter": 'kind = "filter", nodes = "10%", max_udp_bytes = 600, for = "15s"',
    "rekey": 'kind = "rekey", nodes = "100%", over = "10s"',
    "skew": 'kind = "skew", nodes = "10%", drift = "10%", for = "15s"',
    "join-storm": 'kind = "join_storm", nodes = "10%"',
}

FEATURES = {
    "consensus": "--set workload.proposals_per_second=2 --set workload.proposers=3",
    "hot-keys": "--set workload.hot_keys=3",
    "deletes": "--set workload.delete_fraction=0.3",
    "patches": "--value-size 4kB --state-size 16kB --change 5%",
    "values-8kB": "--value-size 8kB --state-size 32kB",
    "values-50kB": "--value-size 50kB --state-size 100kB --rate 1",
    "state-100kB": "--state-size 100kB",
    "heartbeats": "--workload heartbeats",
    "config": "--workload config",
    "blocks": "--workload blocks",
    "aws-16": "--topology aws-16",
    "ethereum": "--topology ethereum",
    "loss-2%": "--latency 20ms --loss 2%",
    "links-256kbit": "--latency 20ms --set network.rate=256kbit",
    "uniform-peers": "--sync digest --set node.peers=uniform",
    "fidelity-quic": "--fidelity quic",
}

SWEEP = "-n 10,12,14,16,18 --fanout 1,2,3 --loss 0,1%,2%,3% --fidelity message -d 10s"
COMMANDS = {
    "version": "--version",
    "keys": "keys",
    "completions": "completions bash",
    "dry-run": "run --dry-run",
    "tiny-run": "run --on sim --runs 1 -n 3 -d 1s",
    "compare": "compare --on sim",
    "sweep": f"run --on sim --runs 3 {SWEEP}",
    "sweep-report": "report sweep",
    "sweep-diff": "diff sweep sweep",
    "sweep-plot": "report sweep --plot plot.svg",
    "saved-report": "report {root}/bench-results/compare-10000",
    "saved-plot": "report {root}/bench-results/compare-10000 --plot plot.svg",
    "epidemic-10k": "epidemic",
    "epidemic-1M": "epidemic -n 1M --repetitions 10",
    "epidemic-poisson-100k": "epidemic -n 100k --calls poisson --repetitions 10",
    "epidemic-periodic-100k": "epidemic -n 100k --calls periodic --repetitions 10",
    "load": "load --on sim -n 10",
    "load-delta": "load --on sim -n 10 --sync delta",
    "hunt": "hunt",
    "check": 'check --library "python3 {root}/examples/library/heartbeat.py"',
    "redeploy": "run --on sim --runs 1 --threads 1 redeploy.toml",
}


@dataclass(frozen=True)
class Command:
    name: str
    arguments: str
    # Commands of one group compare with its first one, which is a calm run.
    group: str = ""
    # The group's cluster size, relative to that of a simulation.
    scale: float = 0


def commands() -> Iterator[Command]:
    simulated = {
        "calm": f"{SIM} {QUIET}",
        "crash-round": f"{SIM} -d 20s",
        "long": f"{SIM} {QUIET}".replace("20s", "200s"),
        **{f"sync-{name}": f"{SIM} {QUIET} --sync {name}" for name in STRATEGIES},
        **{f"protocol-{name}": f"{SIM} {QUIET} --protocol {name}" for name in PROTOCOLS},
        **{f"preset-{name}": f"{SIM} --preset {name}" for name in PRESETS},
        **{f"fault-{name}": f"{SIM} {name}.toml" for name in FAULTS},
        **{name: f"{SIM} {QUIET} {options}" for name, options in FEATURES.items()},
        "trace": "run --on sim --runs 1 --threads 1 --set phases.crash_round=false --trace {nodes}.jsonl",
    }
    real = {
        "real-calm": f"{REAL} {QUIET}",
        **{f"real-{name}": f"{REAL} {QUIET} --sync {name}" for name in STRATEGIES},
        **{f"real-{name}": f"{REAL} --preset {name}" for name in ("join", "churn", "partition")},
        "real-clock": f"{REAL} {QUIET} --clock real",
    }
    libraries = {
        "library-calm": f"{SIM} {QUIET}",
        "library-python": f'{SIM} {QUIET} --library "python3 {{root}}/examples/library/heartbeat.py"',
        "library-js": f'{SIM} {QUIET} --library "node {{root}}/examples/library/heartbeat.js"',
    }

    for group, scale, cases in [("sim", 1, simulated), ("real", 0.25, real), ("library", 0.15, libraries)]:
        yield from (Command(name, arguments, group, scale) for name, arguments in cases.items())
    yield from (Command(name, arguments) for name, arguments in COMMANDS.items())


def write_inputs(directory: pathlib.Path, sizes: list[int]) -> None:
    """Writes the scenario files and traces that the commands name."""
    for name, fault in FAULTS.items():
        (directory / f"{name}.toml").write_text(f'fault = [{{ at = "5s", {fault} }}]\n')
    (directory / "redeploy.toml").write_text("""
        cluster = { nodes = 20, keys_per_node = 4000 }
        phases = { measure = "200s", crash_round = false }
        fault = [{ at = "0s", kind = "restart", nodes = 17, over = "10s", for = "1s" }]
    """)

    for nodes in sizes:
        initial: list[dict[str, object]] = [
            {"node": f"n{node}", "key": f"k{key}"} for node in range(nodes) for key in range(8)
        ]
        writes: list[dict[str, object]] = [
            {"time": i / 10, "node": f"n{i * 7919 % nodes}", "key": f"k{i % 8}"} for i in range(200)
        ]
        lines = [json.dumps({**row, "bytes": 128}) + "\n" for row in [*initial, *writes]]
        (directory / f"{nodes}.jsonl").write_text("".join(lines))
