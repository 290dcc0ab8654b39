"""The measured error of a model."""

import functools
import json
import math

from .common import ROOT, LeagueError

# Bandwidth, convergence and detection. The median of convergence jumps by a whole hop, so its mean counts.
PATHS = ["bandwidth.wire_bytes_per_node_per_second.mean", "convergence.t100_us.mean", "detection.all_dead_us.p50"]


def label(entry):
    """The name of an entry in charts and tables."""
    if not entry.model_evidence:
        return entry.name
    error = max(largest_error(directory) for directory in entry.model_evidence)
    return f"{entry.name.removesuffix('-model')} (model, error up to {math.ceil(100 * error)} %)"


def largest_error(directory):
    """The largest relative difference between the simulated and the real nodes of a result."""
    try:
        variants = {variant["backend"]: variant for variant in json.loads((ROOT / directory / "result.json").read_text())["variants"]}
        pairs = [[functools.reduce(dict.get, path.split("."), variants[side]) for side in ("sim", "programs")] for path in PATHS]
        return max(abs(model / real - 1) for model, real in pairs if real)
    except (KeyError, TypeError, ValueError) as error:
        raise LeagueError(f"model_evidence: {directory} is no result of `compare --protocols NAME --programs NAME`") from error
