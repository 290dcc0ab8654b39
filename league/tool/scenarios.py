"""The scenarios in league/scenarios, and the metrics that the league keeps of each."""

import tomllib

from .common import LEAGUE, LeagueError

SEEDS = 3
LOAD_TEST = "sustained"
LOAD_LIMIT = "convergence-p99 <= 5s"

# By the names of `rumormill keys metrics`: the path in result.json, and the unit.
METRICS = {
    "bandwidth": ("bandwidth.wire_bytes_per_node_per_second.mean", "B/s"),
    "bandwidth-across": ("bandwidth.across_zones_wire_bytes", "B"),
    "convergence": ("convergence.t100_us.p50", "us"),
    "delivery-p99": ("convergence.pairs_us.p99", "us"),
    "missing": ("convergence.unconverged_writes", ""),
    "skipped": ("throughput.superseded_share", "%"),
    "detection": ("detection.all_dead_us.p50", "us"),
    "detection-one-p99": ("detection.pairs_us.p99", "us"),
    "unnoticed": ("detection.undetected", ""),
    "false-positives": ("detection.false_positives", ""),
    "false-positives-several": ("detection.false_positives_by_several", ""),
}

WORKLOADS = ["services", "config", "blocks"]
# These scenarios run with each setting of a grid.
CHARTS = {
    "crash": ["bandwidth", "detection", "unnoticed", "false-positives"],
    "pauses": ["detection", "false-positives", "false-positives-several"],
    **dict.fromkeys(WORKLOADS, ["bandwidth", "convergence", "delivery-p99", "missing", "skipped", "false-positives"]),
}
# These run with the default settings. A load test has metrics of its own.
TABLES = {
    LOAD_TEST: [],
    "mass-crash": ["detection", "detection-one-p99", "unnoticed", "false-positives"],
    "zones": ["bandwidth-across", "convergence", "missing"],
    "thousand": ["bandwidth", "detection"],
}
ALL = CHARTS | TABLES


def file(name):
    return LEAGUE / "scenarios" / f"{name}.toml"


def content(name):
    try:
        return tomllib.loads(file(name).read_text())
    except ValueError as error:
        raise LeagueError(f"{file(name)}: {error}") from error


def losses(name):
    """The shares of lost packets with which a scenario runs."""
    return content(name).get("matrix", {}).get("network.loss", [0])
