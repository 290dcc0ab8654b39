#!/usr/bin/env python3
"""Checks the layering within crates. crates/apps/rumormill/tests/suite/layers.rs covers that between them.

- In every crate, the children of a module form no import cycle. A child counts with all its descendants, so
  only a module and its own descendants may use each other. Test modules are exempt.
- In the crates in LAYERS, a module uses only those of earlier layers.
- In crates/protocols/node, only node/ and lib.rs name the type `Node`.
- Only backends and their list in crates/apps/rumormill/src/backends test for names such as
  `BackendKind::Sim`. Other code asks the `Mode` of its case.

    .ci/checks/structure/check-layers.py               checks this workspace
    .ci/checks/structure/check-layers.py --self-test   checks that copies with violations fail
"""

import pathlib
import re
import shutil
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
TESTS = re.compile(r"^#\[cfg\(test\)\]\nmod \w+ \{", re.M)
TEST_MODULE = re.compile(r"^#\[cfg\(test\)\]\n(?:pub\S* )?mod (\w+);", re.M)
BACKEND = re.compile(r"(?<!key::ON, )\bBackendKind::(Sim|Local|Fleet|Programs)\b")
# The names of backends in scenarios and results, the backends, and their list.
BACKEND_PATHS = [
    "core/scenario/",
    "core/results/src/run/conditions.rs",
    "backends/",
    "apps/rumormill/src/backends",
]
# The modules of one layer don't use each other.
LAYERS = {
    "core/scenario": ["settings", "catalog", "case", "builder"],
    "protocols/node": ["store", "wire", "context", "membership replication quorum", "sync", "node"],
}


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
    errors = []
    for source in [*root.glob("crates/*/*/src"), *root.glob("benches/src")]:
        crate = str(source.parent.relative_to(root)).removeprefix("crates/")
        imports = imports_by_module(source)
        found = [*cycles(imports), *uses_of_later_layers(imports, LAYERS.get(crate, []))]
        errors += [f"{crate}: {error}" for error in found]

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


def cycles(imports):
    """The import cycles among the children of each module."""
    for parent in imports:
        depth = len(parent) + 1
        below = {name for name in imports if len(name) >= depth and name[: len(parent)] == parent}
        children = {name[:depth]: set() for name in below}
        for name in below:
            children[name[:depth]] |= {other[:depth] for other in imports[name] & below}
        for component in strongly_connected(children):
            yield "an import cycle joins " + ", ".join("::".join(name) for name in sorted(component))


def uses_of_later_layers(imports, layers):
    """The imports that go up or sideways."""
    position = {(name,): index for index, layer in enumerate(layers) for name in layer.split()}
    for name, others in imports.items():
        for other in others:
            if other[:1] != name[:1] and position.get(other[:1], -1) >= position.get(name[:1], len(layers)):
                yield f"{'::'.join(name)} uses {'::'.join(other)}, which isn't in an earlier layer"


def imports_by_module(source):
    """The other modules that each module of a crate uses."""
    files = {module(path.relative_to(source)): path for path in source.rglob("*.rs")}
    code = {name: without_comments(path.read_text()) for name, path in files.items()}
    tests = {(*name, child) for name, text in code.items() for child in TEST_MODULE.findall(text)}
    code = {name: text for name, text in code.items() if not any(name[: len(test)] == test for test in tests)}
    return {name: set(targets(name, text, code)) - {name} for name, text in code.items()}


def module(path):
    """The module of a source file, as a tuple of names. lib.rs is the empty one."""
    parts = path.with_suffix("").parts
    return parts[:-1] if parts[-1] in ("mod", "lib") else parts


def without_comments(text):
    """The code of a file without comments, visibilities, and the tests at its end."""
    return re.sub(r"//.*|\bpub\(in [^)]*\)", "", TESTS.split(text)[0])


def targets(name, text, code):
    """The modules through which a file names what it uses, and those that define it."""
    inline = re.findall(r"(?<![:\w])\w+(?:::\w+)+", re.sub(r"\buse [^;]*;", "", text))
    for path in imported(text) + [path.split("::") for path in inline]:
        if is_local(name, path, code):
            yield from define(absolute(name, path, code), code)


def imported(text):
    """The paths in all `use` statements."""
    trees = re.findall(r"\buse ([^;]*);", text)
    return [path for tree in trees for path in expand(re.sub(r"\s+", " ", tree))]


def is_local(name, path, code):
    """Whether a path in the module `name` starts within the crate."""
    return bool(path) and (path[0] in ("crate", "self", "super") or (*name, path[0]) in code)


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
    """The module that a path names, and those that it leads to through imports."""
    at = 0
    while at < len(path) and tuple(path[: at + 1]) in code:
        at += 1
    owner = tuple(path[:at])
    yield owner

    for other in imported(code[owner]) if at < len(path) else []:
        if is_local(owner, other, code) and other[-1] == path[at] != "*":
            target = absolute(owner, other, code)
            if target != path[: at + 1]:
                yield from define(target, code)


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
        "protocols/node/src/context/links.rs": "use crate::membership::Membership;\n",
        "protocols/node/src/quorum/echo.rs": "use crate::replication::Replica;\n",
        "protocols/node/src/store/sizes/writes.rs": "use crate::store::Snapshot;\n",
        "core/text/src/dialect.rs": "fn read(table: crate::Table) {}\n",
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
