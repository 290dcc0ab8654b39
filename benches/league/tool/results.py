"""The saved runs of an entry. results/SCENARIO.jsonl has one line for each run."""

import dataclasses
import json
import math

from . import scenarios
from .common import ROOT, LeagueError


@dataclasses.dataclass
class Run:
    setting: str
    loss: float
    seed: int
    # The library's version.
    version: str
    # rumormill's commit.
    commit: str
    toolchain: str
    scenario_hash: str
    event_hash: str
    verdict: str
    warnings: list
    # Numbers by name, in the units of scenarios.METRICS.
    metrics: dict
    # The names of the metrics that are lower bounds.
    bounds: list

    def __post_init__(self):
        for field in dataclasses.fields(self):
            if not isinstance(getattr(self, field.name), field.type):
                raise TypeError(f"`{field.name}` has the wrong type")
        if not self.metrics or not all(
            math.isfinite(value) and value >= 0 for value in self.metrics.values()
        ):
            raise ValueError("a metric is missing, negative or not finite")


def file(entry, scenario):
    return entry.folder / "results" / f"{scenario}.jsonl"


def write(entry, scenario, runs):
    path = file(entry, scenario)
    path.parent.mkdir(exist_ok=True)
    draft = path.with_suffix(".new")
    draft.write_text("".join(json.dumps(dataclasses.asdict(run)) + "\n" for run in runs))
    draft.replace(path)


def read(point):
    """The saved runs of a point."""
    path = file(point.entry, point.scenario)
    try:
        runs = [Run(**json.loads(line)) for line in path.read_text().splitlines()] if path.exists() else []
    except (ValueError, TypeError, OverflowError) as error:
        raise LeagueError(f"{path.relative_to(ROOT)} is damaged, so measure it again: {error}") from error
    return [run for run in runs if run.setting == point.setting]


def is_current(point):
    """Whether a point has all its runs, from the current version and scenario."""
    runs = read(point)
    losses = scenarios.losses(point.scenario) * scenarios.SEEDS
    is_complete = sorted(run.loss for run in runs) == sorted(losses)
    return is_complete and {(run.version, run.scenario_hash) for run in runs} == {
        (point.entry.version, point.scenario_hash())
    }


def outdated(points):
    """Returns a message for each missing or outdated results file."""
    return list(
        dict.fromkeys(
            f"Results are missing or outdated. {hint(point)}" for point in points if not is_current(point)
        )
    )


def hint(point):
    command = "charts" if point.scenario in scenarios.CHARTS else "tables"
    return f"Run benches/league/run {command} {point.entry.name} --scenario {point.scenario}"
