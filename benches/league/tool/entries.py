"""Reads the folders in benches/league/entries. docs/guide/league.md describes the keys of entry.toml."""

import dataclasses
import re
import tomllib

from . import scenarios
from .common import LEAGUE, LeagueError, short_hash

HOME = LEAGUE / "entries"
DEFAULT = "default"
MAX_SETTINGS = 6
PIN_FILES = ("go.mod", "Cargo.lock", "package.json", "requirements.txt")
NAME = re.compile(r"[a-z][a-z0-9-]{0,23}")
NAME_RULE = "must be 1 to 24 lowercase letters, digits and hyphens, starting with a letter"


@dataclasses.dataclass(eq=False)
class Entry:
    """The name of a folder, and the keys of its entry.toml."""

    name: str
    version: str = ""
    link: str = ""
    package: str = ""
    pinned_in: str = ""
    tuned_by: str = ""
    transport: str = ""
    notes: list = dataclasses.field(default_factory=list)
    protocol: str = ""
    fidelity: str = ""
    build: str = ""
    command: str = ""
    toolchain: str = ""
    repeats_exactly: bool = True
    cannot: dict = dataclasses.field(default_factory=dict)
    node: dict = dataclasses.field(default_factory=dict)
    grid: dict = dataclasses.field(default_factory=dict)

    @property
    def folder(self):
        return HOME / self.name

    def points(self, scenario_names):
        """The points that this entry has in these scenarios."""
        return [
            Point(self, scenario, setting)
            for scenario in scenario_names
            if scenario not in self.cannot
            for setting in (self.grid if scenario in scenarios.CHARTS else [DEFAULT])
        ]


@dataclasses.dataclass(frozen=True)
class Point:
    """One setting of an entry in one scenario, measured by a single rumormill invocation."""

    entry: Entry
    scenario: str
    setting: str

    def __str__(self):
        return f"{self.entry.name}, {self.scenario}, {self.setting}"

    def options(self):
        """The rumormill options that determine the result."""
        entry = self.entry
        nodes = f"--library={entry.command}" if entry.command else f"--protocol={entry.protocol}"
        options = ["--on=sim", f"--repetitions={scenarios.SEEDS}", nodes]
        if entry.fidelity:
            options.append(f"--set=fidelity={entry.fidelity}")
        return options + [
            f"--set=node.{pair}" for pair in sorted(assignments(entry.node | entry.grid[self.setting]))
        ]

    def scenario_hash(self):
        return short_hash([scenarios.content(self.scenario), self.options()])


def assignments(settings):
    """Formats settings as KEY=VALUE."""
    return [
        f"{key}={str(value).lower() if isinstance(value, bool) else value}" for key, value in settings.items()
    ]


def load(names=()):
    """The entries with these names, or all."""
    known = sorted(folder.name for folder in HOME.iterdir() if folder.is_dir())
    for name in names:
        if name not in known:
            raise LeagueError(f"benches/league/entries has no folder {name}: use {', '.join(known)}")
    return [read(name) for name in dict.fromkeys(names or known)]


def read(name):
    try:
        keys = tomllib.loads((HOME / name / "entry.toml").read_text())
        problem = next(type_problems(keys), None) or next(problems(Entry(name, **keys)), None)
    except (ValueError, OSError) as error:
        problem = error
    if problem:
        raise LeagueError(f"benches/league/entries/{name}/entry.toml: {problem}")
    return Entry(name, **keys)


def type_problems(keys):
    types = {field.name: field.type for field in dataclasses.fields(Entry) if field.name != "name"}
    words = {str: "a string", list: "a list of strings", dict: "a table", bool: "true or false"}
    for key, value in keys.items():
        if key not in types:
            yield f"`{key}` is unknown: use {', '.join(types)}"
        elif (
            not isinstance(value, types[key])
            or isinstance(value, list)
            and not all(isinstance(item, str) for item in value)
        ):
            yield f"`{key}` must be {words[types[key]]}"


def problems(entry):
    if not NAME.fullmatch(entry.name):
        yield f"the folder name {NAME_RULE}"
    for key in ["version", "tuned_by", "transport", "package", "pinned_in"]:
        if not getattr(entry, key):
            yield f"`{key}` is missing"
    if entry.link and not re.fullmatch(r"https://[\w./@%+-]+", entry.link):
        yield "`link` must be an https:// URL"

    if bool(entry.command) == bool(entry.protocol):
        yield "give either `command` or `protocol`"
    if entry.pinned_in.rpartition("/")[2] not in PIN_FILES:
        yield f"`pinned_in` must be one of {', '.join(PIN_FILES)}"
    # Our own node gets its next version before the league is remeasured, so only a measurement checks it.
    if entry.package != "rumormill-node" and not is_pinned(entry):
        yield not_pinned(entry)

    for scenario in entry.cannot:
        if scenario not in scenarios.ALL:
            yield f"unknown scenario {scenario}: use {', '.join(scenarios.ALL)}"
    if not all(isinstance(reason, str) and reason.strip() for reason in entry.cannot.values()):
        yield "each scenario in `cannot` needs a reason"
    yield from grid_problems(entry)


def grid_problems(entry):
    if entry.grid.get(DEFAULT) != {}:
        yield "`grid` needs the line `default = {}`"
    if len(entry.grid) > MAX_SETTINGS:
        yield f"`grid` has {len(entry.grid)} settings: keep at most {MAX_SETTINGS}"
    for name, settings in [("node", entry.node), *entry.grid.items()]:
        if not NAME.fullmatch(name):
            yield f"the setting `{name}` {NAME_RULE}"
        if not isinstance(settings, dict) or not all(
            re.fullmatch(r"\w+=[\w.%/+-]+", pair) for pair in assignments(settings)
        ):
            yield f'`{name}` must be a table of numbers or words, such as {{ interval = "1s" }}'


def not_pinned(entry):
    return f"{entry.pinned_in} does not pin {entry.package} to exactly the version {entry.version}"


def is_pinned(entry):
    """Whether the file has the package and its version, in the syntax of one of PIN_FILES."""
    between = r'( v|"\nversion = "|"\s*:\s*"|==)'
    pattern = rf"(?<![\w/-]){re.escape(entry.package)}{between}{re.escape(entry.version)}(?![\w.-])"
    return re.search(pattern, (entry.folder / entry.pinned_in).read_text())
