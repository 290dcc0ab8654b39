"""Joins the kept runs of all entries to a study, which `rumormill report` draws."""

import json
import pathlib
import tempfile

from . import programs, results, scenarios
from .entries import DEFAULT

# By the name of the picture: the scenario, the metrics of both axes, and the title.
PICTURES = {
    "crash": ("crash", "bandwidth", "detection", "Detection of a crash against idle bandwidth"),
    "pauses-several": ("pauses", "false-positives-several", "detection", "Detection against false positives that several nodes believed at one time"),
    "pauses": ("pauses", "false-positives", "detection", "All false positives, also the brief opinions of a node that wakes from a pause"),
    **{name: (name, "bandwidth", "convergence", f"Convergence against bandwidth: {name}") for name in scenarios.WORKLOADS},
}
# A setting has an open mark unless these metrics are 0.
LIMITS = {"missing": "each write reaches all nodes", "unnoticed": "all nodes notice each crash"}


def draw(picture, entries):
    """The text of an SVG file."""
    scenario, x, y, title = PICTURES[picture]
    with tempfile.TemporaryDirectory() as home:
        pathlib.Path(home, "index.json").write_text(json.dumps(study(scenario, entries)))
        file = pathlib.Path(home, "picture.svg")
        programs.output(picture, [programs.rumormill(), "report", home, "--plot", file, "--x", x, "--y", y, "--title", title])
        return file.read_text()


def study(scenario, entries):
    """The content of index.json. Each entry is a variant."""
    runs = [(entry, run) for entry in entries for cell in entry.cells([scenario]) for run in results.read(cell)]
    facts = ["Virtual time", "100 nodes", f"links of {scenarios.content(scenario)['network']['latency'].replace('ms', ' ms')}"]
    facts += [f"with the limit that {words}" for name, words in LIMITS.items() if name in scenarios.ALL[scenario]]
    return {
        "scenario": scenario,
        "repetitions": scenarios.SEEDS,
        "conditions": {"facts": facts},
        "runs": [
            {
                "directory": str(number),
                # The default has a ring, so it needs no label.
                "cell": f"network.loss={run.loss}, node.setting={'' if run.setting == DEFAULT else run.setting}",
                "values": {},
                "repetition": run.seed,
                "seed": run.seed,
                "has_default_settings": run.setting == DEFAULT,
                "verdict": run.verdict,
                "variants": [variant(entry, run, scenario)],
            }
            for number, (entry, run) in enumerate(runs)
        ],
    }


def variant(entry, run, scenario):
    paths = {name: scenarios.METRICS[name][0] for name in scenarios.ALL[scenario] if name in run.metrics}
    return {
        "name": entry.name,
        "verdict": run.verdict,
        "metrics": {path: run.metrics[name] for name, path in paths.items()},
        "bounds": [path for name, path in paths.items() if name in run.bounds],
        "limits": [{"limit": f"{name} <= 0", "kept": not run.metrics.get(name)} for name in LIMITS],
    }
