"""Reads the result directory of `run` or `compare`."""

import json
import pathlib


def read_json(path):
    return json.loads(pathlib.Path(path).read_text(encoding="utf-8"))


def summary(directory):
    return read_json(pathlib.Path(directory, "summary.json"))


def run_directories(directory):
    """The subdirectories of the runs that have a result, in the order in which they were planned."""
    return [pathlib.Path(directory, run["directory"]) for run in summary(directory)["runs"] if run["verdict"]]


def variant(run_directory):
    """The measurements in one run's result.json."""
    (only,) = read_json(run_directory / "result.json")["variants"]
    return only


def variants(directory):
    """The measurements of every run that has a result."""
    return [variant(run) for run in run_directories(directory)]
