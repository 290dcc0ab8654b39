"""The scenarios in benches/league/scenarios, and the metrics that the league saves for each."""

import tomllib

from .common import LEAGUE, LeagueError

SEEDS = 3

# The unit in which each metric is saved, by its name in `rumormill keys metrics`.
METRICS = {
    "bandwidth-mean": "B/s",
    "bandwidth-node-max": "B/s",
    "bandwidth-cross-zone": "B/s",
    "convergence-p50": "us",
    "convergence-p99": "us",
    "delivery-p99": "us",
    "undelivered": "",
    "superseded": "%",
    "detection-p50": "us",
    "detection-per-observer-p99": "us",
    "undetected": "",
    "false-positives": "",
    "false-positives-multi-observer": "",
}

# Only for scenarios of at least 30 s. In a shorter one, the busiest node is mostly the unluckiest.
BUSIEST = "bandwidth-node-max"

WORKLOADS = ["services", "blocks"]
# These scenarios run with each setting of a grid.
CHARTS = {
    "crash": ["bandwidth-mean", BUSIEST, "detection-p50", "undetected", "false-positives"],
    "pauses": ["detection-p50", "false-positives", "false-positives-multi-observer"],
    **dict.fromkeys(
        WORKLOADS,
        ["bandwidth-mean", "convergence-p50", "delivery-p99", "undelivered", "superseded", "false-positives"],
    ),
    "restarts": ["bandwidth-mean", BUSIEST, "convergence-p50", "convergence-p99", "undelivered"],
}
# These run with the default settings.
TABLES = {
    "mass-crash": [BUSIEST, "detection-p50", "detection-per-observer-p99", "undetected", "false-positives"],
    "zones": ["bandwidth-cross-zone", BUSIEST, "convergence-p50", "undelivered"],
    "thousand": ["bandwidth-mean", BUSIEST, "detection-p50"],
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
    """The packet loss rates at which a scenario runs."""
    return content(name).get("matrix", {}).get("network.loss", [0])
