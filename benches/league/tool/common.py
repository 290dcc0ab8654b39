"""Paths, the error, and the hash that all modules use."""

import hashlib
import json
import pathlib

LEAGUE = pathlib.Path(__file__).resolve().parents[1]
ROOT = LEAGUE.parents[1]


class LeagueError(Exception):
    """Bad input or a failed subprocess."""


def short_hash(value):
    """The first 64 bits of the SHA-256 hash of a value's JSON encoding."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]
