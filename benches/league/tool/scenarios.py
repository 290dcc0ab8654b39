"""The scenarios in benches/league/scenarios, and the metrics that the league saves for each."""

import tomllib

from .common import LEAGUE, LeagueError

SEEDS = 3
LOAD_TEST = "sustained"
# The p99 already limits undelivered writes to 1%. Without the second threshold, one would fail a step.
LOAD_THRESHOLDS = ["convergence-p99 <= 5s", "undelivered <= 1000000"]

# The unit in which each metric is saved, by its name in `rumormill keys metrics`.
METRICS = {
    "sustained": "writes/s",
    "bandwidth-mean": "B/s",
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

WORKLOADS = ["services", "config", "blocks"]
# These scenarios run with each setting of a grid.
CHARTS = {
    "crash": ["bandwidth-mean", "detection-p50", "undetected", "false-positives"],
    "pauses": ["detection-p50", "false-positives", "false-positives-multi-observer"],
    **dict.fromkeys(
        WORKLOADS,
        ["bandwidth-mean", "convergence-p50", "delivery-p99", "undelivered", "superseded", "false-positives"],
    ),
}
# These run with the default settings.
TABLES = {
    LOAD_TEST: ["sustained", "convergence-p99", "bandwidth-mean", "superseded"],
    "mass-crash": ["detection-p50", "detection-per-observer-p99", "undetected", "false-positives"],
    "zones": ["bandwidth-cross-zone", "convergence-p50", "undelivered"],
    "thousand": ["bandwidth-mean", "detection-p50"],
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
