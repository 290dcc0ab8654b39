#!/usr/bin/env python3
"""Checks the layering within crates. crates/apps/rumormill/tests/suite/layers.rs covers that between them.

- No import cycle spans two folders of a crate in ACYCLIC. A folder with all its subfolders is one part.
- Each folder of crates/core/scenario uses only those before it in SCENARIO_FOLDERS.
- In crates/protocols/node, only node/ and lib.rs name the type `Node`.
- Only backends and their list in crates/apps/rumormill/src/backends test for names such as
  `BackendKind::Sim`. Other code asks the `Mode` of its case.

    .ci/checks/check-layers.py               checks this workspace
    .ci/checks/check-layers.py --self-test   checks that copies with violations fail
"""

import pathlib
import re
import shutil
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
TESTS = re.compile(r"^#\[cfg\(test\)\]\nmod \w+ \{", re.M)
BACKEND = re.compile(r"(?<!key::ON, )\bBackendKind::(Sim|Local|Fleet|Programs)\b")
# The names of backends in scenarios and results, the backends, and their list.
BACKEND_PATHS = [
    "core/scenario/",
    "core/results/src/run/conditions.rs",
    "backends/",
    "apps/rumormill/src/backends",
]
ACYCLIC = [
    "analysis/hunt",
    "analysis/load",
    "apps/rumormill",
    "apps/standalone",
    "backends/fleet",
    "backends/programs",
    "backends/sim",
    "core/coordinator",
    "core/report",
    "core/scenario",
    "core/sweep",
    "protocols/node",
]
SCENARIO_FOLDERS = ["settings", "catalog", "case", "builder"]


def main(arguments):
    if arguments == ["--self-test"]:
        return self_test()
    if arguments:
        print(__doc__, file=sys.stderr)
        return 2
    errors = check(ROOT)
    print("\n".join(errors) or "no layering violations", file=sys.stderr if errors else sys.stdout)
    return 1 if errors else 0


def check(root):
    """Returns all violations, one line each."""
    errors = [error for crate in ACYCLIC for error in cycles(root / "crates" / crate / "src")]
    errors += uses_of_later_folders(root / "crates/core/scenario/src", SCENARIO_FOLDERS)

    for path in (root / "crates/protocols/node/src").rglob("*.rs"):
        name = module(path.relative_to(root / "crates/protocols/node/src"))
        if name[:1] not in [("node",), ()] and re.search(r"\bNode\b", without_comments(path.read_text())):
            errors.append(f"{'::'.join(name)} uses the type Node")

    for path in root.glob("crates/*/*/src/**/*.rs"):
        file = str(path.relative_to(root / "crates"))
        is_test = path.stem == "tests" or "tests" in path.parts
        named = BACKEND.search(without_comments(path.read_text()))
        if named and not is_test and not file.startswith(tuple(BACKEND_PATHS)):
            errors.append(f"crates/{file} names a backend: {named[0]}")
    return sorted(errors)


def cycles(source):
    """The import cycles that span two folders."""
    for component in strongly_connected(imports_by_module(source)):
        if len({name[:1] for name in component}) > 1:
            yield "an import cycle spans two folders: " + ", ".join("::".join(name) for name in component)


def uses_of_later_folders(source, folders):
    """The imports that go against the order of the folders."""
    position = {(folder,): index for index, folder in enumerate(folders)}
    for name, imports in imports_by_module(source).items():
        for other in imports:
            if position.get(other[:1], 0) > position.get(name[:1], len(folders)):
                yield f"{'::'.join(name)} uses a later folder: {'::'.join(other)}"


def imports_by_module(source):
    """The other modules that each module of a crate uses."""
    files = {module(path.relative_to(source)): path for path in source.rglob("*.rs")}
    code = {name: without_comments(path.read_text()) for name, path in files.items()}
    return {name: set(targets(name, text, code)) - {name} for name, text in code.items()}


def module(path):
    """The module of a source file, as a tuple of names. lib.rs is the empty one."""
    parts = path.with_suffix("").parts
    return parts[:-1] if parts[-1] in ("mod", "lib") else parts


def without_comments(text):
    """The code of a file without comments, visibilities, and the tests at its end."""
    return re.sub(r"//.*|\bpub\(in [^)]*\)", "", TESTS.split(text)[0])


def targets(name, text, code):
    """The modules that define what a file uses."""
    for statement in re.findall(r"\buse ((?:crate|self|super)\b[^;]*);", text):
        for path in expand(re.sub(r"\s+", " ", statement)):
            yield define(absolute(name, path, code), code)
    for path in re.findall(r"\b((?:crate|super)(?:::\w+)+)", re.sub(r"\buse [^;]*;", "", text)):
        yield define(absolute(name, path.split("::"), code), code)


def expand(tree):
    """The paths of a use tree: `a::{b, c::d}` is `a::b` and `a::c::d`."""
    head, brace, rest = tree.strip().partition("{")
    head = [part for part in head.strip().split(" as ")[0].split("::") if part]
    if not brace:
        return [head]

    branches, depth = [""], 0
    for char in rest.rstrip().removesuffix("}"):
        depth += {"{": 1, "}": -1}.get(char, 0)
        if char == "," and depth == 0:
            branches.append("")
        else:
            branches[-1] += char
    return [head + path for branch in branches if branch.strip() for path in expand(branch)]


def absolute(name, path, code):
    """A path from the root of the crate. `self` is the module of the file."""
    base = list(name)
    while path and path[0] in ("crate", "self", "super"):
        base = {"crate": [], "self": base, "super": base[:-1]}[path[0]]
        path = path[1:]
    return base + path


def define(path, code):
    """The module that defines a path, following re-exports."""
    at = 0
    while at < len(path) and tuple(path[: at + 1]) in code:
        at += 1
    owner = tuple(path[:at])

    if at < len(path):
        for statement in re.findall(r"\bpub(?:\([^)]*\))? use ([^;]*);", code[owner]):
            for export in expand(re.sub(r"\s+", " ", statement)):
                # An export can also come from another crate.
                is_own = export[0] == "self" or (*owner, export[0]) in code
                if export[-1] == path[at] and is_own:
                    return define(absolute(owner, export, code), code)
    return owner


def strongly_connected(imports):
    """Groups of modules that import each other, directly or through others (Tarjan)."""
    order, low, stack, found = {}, {}, [], []

    def visit(name):
        order[name] = low[name] = len(order)
        stack.append(name)
        for other in sorted(imports[name]):
            if other not in order:
                visit(other)
            if other in stack:
                low[name] = min(low[name], low[other])

        if low[name] == order[name]:
            component = stack[stack.index(name) :]
            del stack[stack.index(name) :]
            if len(component) > 1:
                found.append(component)

    for name in sorted(imports):
        if name not in order:
            visit(name)
    return found


def self_test():
    """Adds each kind of violation to a copy."""
    additions = {
        "protocols/node/src/membership/table.rs": "use crate::node::Context;\n",
        "protocols/node/src/quorum/recovery.rs": "fn lead(node: &mut crate::node::Node) {}\n",
        "apps/rumormill/src/terminal/output.rs": "use crate::commands::diff::Diff;\n",
        "core/scenario/src/settings/cluster.rs": "use crate::Case;\n",
        "core/coordinator/src/runner.rs": "const HERE: BackendKind = BackendKind::Sim;\n",
    }
    for file, addition in additions.items():
        with tempfile.TemporaryDirectory() as folder:
            copy = pathlib.Path(folder) / "copy"
            shutil.copytree(ROOT / "crates", copy / "crates", ignore=shutil.ignore_patterns("target"))
            path = copy / "crates" / file
            path.write_text(addition + path.read_text())
            if not check(copy):
                print(f"the check did not find this violation in {file}: {addition.strip()}", file=sys.stderr)
                return 1

    print(f"the check finds all {len(additions)} kinds of violations")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
