"""Paths, the error, and the hash that all modules use."""

import hashlib
import json
import pathlib

LEAGUE = pathlib.Path(__file__).resolve().parents[1]
ROOT = LEAGUE.parent


class LeagueError(Exception):
    """Bad input or a failed program. The text names the cause."""


def short_hash(value):
    """The first 64 bits of the SHA-256 of a value in JSON."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]
