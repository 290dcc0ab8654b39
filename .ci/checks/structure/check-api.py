#!/usr/bin/env python3
"""Checks that no item or signature of a released Rust API has disappeared. Needs cargo-public-api.

The released items are in crates/apps/rumormill/tests/released/*/api.txt. For the next release, the current
ones that the user docs and their examples use are saved in target/api/api.txt.
"""

import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
RELEASES = ROOT / "crates/apps/rumormill/tests/released"
# RUSTC_BOOTSTRAP makes cargo rebuild some dependencies, so this check has a directory of its own.
TARGET = ROOT / "target/api"

PUBLIC_CRATES = ["rumormill", "rumormill-protocol", "rumormill-standalone"]
# cargo-public-api doesn't follow a re-export into another crate, so these are listed where they are defined.
REEXPORTS = {
    "rumormill-coordinator": ["Registry"],
    "rumormill-node": ["CompressionMode", "NodeSettings", "SyncStrategy"],
    "rumormill-results": ["Run", "metric", "Metric", "Metrics", "Statistic", "Value"],
    "rumormill-scenario": ["Case", "RUMORMILL"],
    "rumormill-sim": ["simulate"],
}

# An item is pinned if these files mention both its type and its own name.
USER_DOCS = [
    "docs/design/extending.md",
    "examples/own-protocol/src/main.rs",
    "crates/apps/rumormill/examples/simulate.rs",
    "crates/apps/standalone/examples/follow.rs",
]
# What those files need without naming it: the types in signatures and the adapters for ranges and units.
IMPLIED_NAMES = """
    Run Metric Metrics Error Contact Entry Detector Probes DecodeError MessageSizes encode decode StoredState
    Random RngExt ByteSize BytesIn DurationIn Fraction FractionFrom Integer IntegerIn Number NumberIn
    OptionalInterval NodeSettings SyncStrategy CompressionMode
"""
# The guides refer to these as a whole.
DOCUMENTED = re.compile(
    r"\brumormill_standalone::|^pub (const )?rumormill_node::\w+::(?!PRESETS|COMPARED)"
    r"|metric::[A-Z_0-9]+: Metric$"
)
# These only share their names with words in those files.
INTERNAL = re.compile(
    r"^impl Sample for|fn rumormill_results::Run::(metrics|seed)\("
    r"|fn rumormill_node::\w+::(read|write|subject|check)\("
)

# Unstable marker traits depend on the compiler, and nobody relies on a trait's absence.
IRRELEVANT = re.compile(r"^impl(<.*>)? (!|core::marker::(Freeze|StructuralPartialEq|UnsafeUnpin) )")
# These types are `#[doc(hidden)]`, but show up in the implementations of public traits.
HIDDEN = re.compile(r"\b(Length|NodeSet)\b")
OWN_PATH = re.compile(r"\brumormill\w*(::\w+)*")
MODULES = re.compile(r"(?<![\w:])([a-z_][a-z0-9_]*::)+")


def main() -> int:
    current = current_api()
    (TARGET / "api.txt").write_text("".join(f"{item}\n" for item in documented(current)))

    files = sorted(RELEASES.glob("*/api.txt"))
    if not files:
        sys.exit(f"no release in {RELEASES} has an api.txt")

    aliases = dict(re.findall(r"^pub type [\w:]*::(\w+::\w+) = (.+)$", "\n".join(current), re.MULTILINE))
    spelled_out = {expand_self(item, aliases) for item in current}
    status = 0
    for file in files:
        released = file.read_text().splitlines()
        missing = [item for item in released if expand_self(item, aliases) not in spelled_out]
        print(f"{file.relative_to(ROOT)}: {len(missing)} of {len(released)} items are gone or have changed")
        for item in missing:
            print(f"  {item}")
            status = 1
    return status


def current_api() -> set[str]:
    crates = [*PUBLIC_CRATES, *REEXPORTS]
    document = ["cargo", "doc", "--locked", "--quiet", "--no-deps", "--lib", f"--target-dir={TARGET}"]
    as_json = {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": "-Z unstable-options --output-format json"}
    packages = [f"--package={crate}" for crate in crates]
    subprocess.run(document + packages, cwd=ROOT, env=os.environ | as_json, check=True)

    items = set()
    for crate in crates:
        json_file = TARGET / "doc" / f"{crate.replace('-', '_')}.json"
        command = ["cargo", "public-api", "--omit=blanket-impls", f"--rustdoc-json={json_file}"]
        for line in subprocess.check_output(command, cwd=ROOT, text=True).splitlines():
            is_public = crate in PUBLIC_CRATES or is_reexported(crate, line)
            if is_public and not IRRELEVANT.match(line) and not HIDDEN.search(line):
                items.add(normalize(line))
    return items


def documented(items: set[str]) -> list[str]:
    """The items that users rely on, in order."""
    text = IMPLIED_NAMES + " ".join((ROOT / file).read_text() for file in USER_DOCS)
    words = set(re.findall(r"\w+", text))
    # A `match` needs all variants of an enum.
    enums = set(re.findall(r"\bpub enum [\w:]*::(\w+)", "\n".join(items)))

    pinned = []
    for item in items:
        if item.startswith("impl"):
            names = re.findall(r"\w+", item.rpartition(" for ")[2].removeprefix("impl"))[:1]
        elif path := OWN_PATH.search(item):
            names = path[0].split("::")[1:]
        else:
            continue
        if len(names) > 1 and names[-2] in enums and names[-1][0].isupper():
            names.pop()
        if DOCUMENTED.search(item) or words.issuperset(names) and not INTERNAL.search(item):
            pinned.append(item)
    return sorted(pinned)


def is_reexported(crate: str, line: str) -> bool:
    # An `impl` belongs to the type that follows its trait.
    subject = line.rpartition(" for ")[2] if line.startswith("impl") else line
    path = OWN_PATH.search(subject)
    if not path:
        return False
    names = path[0].split("::")
    return len(names) > 1 and names[1] in REEXPORTS[crate]


def normalize(line: str) -> str:
    """Drops the private modules from a signature's types, so that moving a type changes nothing."""
    path = OWN_PATH.search(line)
    start = path.end() if path and not line.startswith("impl") else 0
    return line[:start] + MODULES.sub("", line[start:])


def expand_self(line: str, aliases: dict[str, str]) -> str:
    """Spells out `Self` and its associated types, which is how a derived method has them."""
    method = re.search(r"\bfn [\w:]*::(\w+(?:<[^>]*>)?)::\w+", line)
    if not method:
        return line
    line = re.sub(r"\bSelf(::\w+)", lambda found: aliases.get(method[1] + found[1], found[0]), line)
    return re.sub(r"\bSelf\b", method[1], line)


if __name__ == "__main__":
    sys.exit(main())
