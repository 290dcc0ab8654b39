#!/usr/bin/env python3
"""Counts the production code of each crate, and the closures that are bound to a name.

    scripts/count-code.py [--closures-max N] [TREE]

Tests, comments and blank lines do not count. A reader has to remember a named closure until it is used, so a loop, an early return
or a function is easier to read. With --closures-max, exit code 1 means more than N named closures per 1,000 lines.
"""
import argparse
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
NAMED_CLOSURE = re.compile(r"\blet (?:mut )?\w+(?:: [^=]+)? =\s*(?:&(?:mut )?)?(?:move )?\|")
# Tests at the end of a file. A file of tests has only its declaration here.
TESTS = re.compile(r"^#\[cfg\(test\)\]\nmod \w+ \{", re.MULTILINE)


def production_code(file):
    """The lines of a source file before its tests, without comments and blank lines."""
    text = TESTS.split(file.read_text(), maxsplit=1)[0]
    lines = (line.strip() for line in text.splitlines())
    return [line for line in lines if line and not line.startswith("//")]


def is_test(file):
    return "tests" in file.parts or file.stem in ("tests", "testing") or file.stem.endswith("_tests")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--closures-max", type=float, metavar="N", help="the most named closures per 1,000 lines")
    parser.add_argument("tree", nargs="?", type=pathlib.Path, default=ROOT, help="the root of the repository [this one]")
    options = parser.parse_args()
    rows = []
    for crate in sorted(options.tree.glob("crates/*/*")):
        files = [file for file in crate.glob("src/**/*.rs") if not is_test(file)]
        code = [production_code(file) for file in files]
        closures = sum(len(NAMED_CLOSURE.findall("\n".join(lines))) for lines in code)
        rows.append((crate.name, sum(map(len, code)), closures))
    rows.append(("all", sum(row[1] for row in rows), sum(row[2] for row in rows)))
    print("crate        lines  closures  per 1,000 lines")
    for name, lines, closures in rows:
        print(f"{name:10} {lines:7} {closures:9} {1000 * closures / max(lines, 1):16.1f}")
    share = 1000 * rows[-1][2] / rows[-1][1]
    if options.closures_max is not None and share > options.closures_max:
        print(f"{share:.1f} named closures per 1,000 lines are more than {options.closures_max:g}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
