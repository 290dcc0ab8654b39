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
    # Of the library.
    version: str
    # Of rumormill.
    commit: str
    toolchain: str
    scenario_hash: str
    # A load test has the hash of its steps here.
    event_hash: str
    # A load test has its bottleneck here.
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
        if not self.metrics or not all(math.isfinite(value) and value >= 0 for value in self.metrics.values()):
            raise ValueError("a metric is missing, negative or not finite")


def file(entry, scenario):
    return entry.folder / "results" / f"{scenario}.jsonl"


def write(entry, scenario, runs):
    path = file(entry, scenario)
    path.parent.mkdir(exist_ok=True)
    draft = path.with_suffix(".new")
    draft.write_text("".join(json.dumps(dataclasses.asdict(run)) + "\n" for run in runs))
    draft.replace(path)


def read(cell):
    """The saved runs of a cell."""
    path = file(cell.entry, cell.scenario)
    try:
        runs = [Run(**json.loads(line)) for line in path.read_text().splitlines()] if path.exists() else []
    except (ValueError, TypeError, OverflowError) as error:
        raise LeagueError(f"{path.relative_to(ROOT)} is damaged, so measure it again: {error}") from error
    return [run for run in runs if run.setting == cell.setting]


def is_current(cell):
    """Whether a cell has all its runs, from the present version and scenario."""
    runs = read(cell)
    seeds = 1 if cell.scenario == scenarios.LOAD_TEST else scenarios.SEEDS
    is_complete = sorted(run.loss for run in runs) == sorted(scenarios.losses(cell.scenario) * seeds)
    return is_complete and {(run.version, run.scenario_hash) for run in runs} == {(cell.entry.version, cell.scenario_hash())}


def is_pending(cell):
    """Whether a cell awaits its first measurement. The entry has to opt in, so that lost results still fail the checks."""
    return cell.entry.pending and not file(cell.entry, cell.scenario).exists()


def skip_pending(cells):
    """Prints a NOT RUN line for each pending cell, and returns the others."""
    for cell in filter(is_pending, cells):
        print(f"NOT RUN: {cell}: not yet measured. {advice(cell)}")
    return [cell for cell in cells if not is_pending(cell)]


def outdated(cells):
    """A sentence for each file that does not fit its entry."""
    return list(dict.fromkeys(f"Results are missing or outdated. {advice(cell)}" for cell in cells if not is_current(cell)))


def advice(cell):
    command = "charts" if cell.scenario in scenarios.CHARTS else "tables"
    return f"Run league/run {command} {cell.entry.name} --scenario {cell.scenario}"
