"""A grow-only set on a fixed peer graph, synced in the ways that Enes et al. (ICDE 2019) compare.

    rumormill run examples/papers/enes-library.toml --library "python3 examples/papers/graph_push.py"

node.graph is one of GRAPHS, or a UTF-8 file with one edge per line, such as `0 3` or `0,3`. It must connect
all nodes, whose IDs start at 0. Attributes such as `{}` or `1.5` and `#` comments are ignored. node.mode says
what a node pushes to each neighbor once per second:

    state     its whole set
    classic   every delta that has added to its set since the last round, as it arrived
    bp        the same, but not back to the neighbor that sent it
    rr        only the elements that were new
    bp-rr     both

As in the paper, links are assumed to be reliable, so only `state` repairs a loss or fills a restarted node.
"""

import functools
import pathlib
import re
import struct
import sys
from collections.abc import Callable
from random import Random

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "library"))

import rumormill

MODES = ["state", "classic", "bp", "rr", "bp-rr"]

# Whether nodes a < b are neighbors in a cluster of n nodes.
GRAPHS: dict[str, Callable[[int, int, int], bool]] = {
    "mesh4": lambda a, b, n: b - a in (1, 4, n - 1, n - 4),
    "ring": lambda a, b, n: b - a in (1, n - 1),
    "tree": lambda a, b, n: a == (b - 1) // 2,
    "grid": lambda a, b, n: b - a == round(n**0.5) or (b - a == 1 and b % round(n**0.5) > 0),
    "star": lambda a, b, n: a == 0,
    "full": lambda a, b, n: True,
}

# An element of the set is the ID of its write: the writer and its count.
ELEMENT = struct.Struct(">IQ")
ELEMENTS_PER_DATAGRAM = 5_000
type Element = tuple[int, int]


@functools.cache
def neighbors(graph: str, nodes: int) -> list[list[int]]:
    if graph in GRAPHS:
        edges = {(a, b) for b in range(nodes) for a in range(b) if GRAPHS[graph](a, b, nodes)}
    else:
        edges = read_edges(graph, nodes)

    peers: list[set[int]] = [set() for _ in range(nodes)]
    for a, b in edges:
        peers[a].add(b)
        peers[b].add(a)

    reached, frontier = {0}, {0}
    while frontier := set().union(*(peers[node] for node in frontier)) - reached:
        reached |= frontier
    if missing := set(range(nodes)) - reached:
        sys.exit(f"{graph} has no path from node 0 to node {min(missing)}, and --nodes is {nodes}")
    return [sorted(others - {node}) for node, others in enumerate(peers)]


def read_edges(path: str, nodes: int) -> set[tuple[int, int]]:
    try:
        lines = pathlib.Path(path).read_text(encoding="utf-8-sig").splitlines()
    except (OSError, UnicodeError) as error:
        sys.exit(f"node.graph must be {', '.join(GRAPHS)} or a UTF-8 edge list: {error}")

    edges = set()
    for number, line in enumerate(lines, 1):
        match re.findall(r'[^\s,;"]+', line.partition("#")[0]):
            case []:
                pass
            case [_, _, third, *_] if third.isdecimal():
                sys.exit(f"{path}, line {number}: {line!r} could be an adjacency list. Keep two IDs per line")
            case [a, b, *_] if a.isdecimal() and b.isdecimal() and max(int(a), int(b)) < nodes:
                edges.add((int(a), int(b)))
            case _:
                sys.exit(
                    f"{path}, line {number}: {line!r} is not two IDs from 0 to --nodes - 1 = {nodes - 1}"
                )
    return edges


class Node(rumormill.Node):
    me: int
    generation: int
    random: Random
    write_id: Element
    writes_have_begun = False

    def start(self, members: list[int]) -> None:
        self.mode = rumormill.settings.get("mode", "bp-rr")
        if self.mode not in MODES:
            sys.exit(f"node.mode must be one of {', '.join(MODES)}")
        if self.generation == 0 and Node.writes_have_begun:
            sys.exit("the graph is fixed, so new nodes can't join")

        self.peers = neighbors(rumormill.settings.get("graph", "mesh4"), rumormill.node_count)[self.me]
        self.state: set[Element] = set()
        # The deltas since the last round, each with the node that sent it.
        self.deltas: list[tuple[int, set[Element]]] = []
        self.wake_after(self.random.random())

    def write(self, key: str, value: bytes) -> None:
        Node.writes_have_begun = True
        self.state.add(self.write_id)
        self.deltas.append((self.me, {self.write_id}))

    def wake(self) -> None:
        for peer in self.peers:
            deltas = [delta for sender, delta in self.deltas if sender != peer or "bp" not in self.mode]
            elements = sorted(self.state if self.mode == "state" else set().union(*deltas))
            for start in range(0, len(elements), ELEMENTS_PER_DATAGRAM):
                part = elements[start : start + ELEMENTS_PER_DATAGRAM]
                self.send(peer, b"".join(ELEMENT.pack(*element) for element in part), "delta")
        self.deltas = []
        self.wake_after(1)

    def receive(self, sender: int, data: bytes) -> None:
        elements = set(ELEMENT.iter_unpack(data))
        new = elements - self.state
        for element in sorted(new):
            # A restarted node gets its own earlier writes back.
            if element[0] != self.me:
                self.has_write(element)
        if new:
            self.state |= new
            self.deltas.append((sender, new if "rr" in self.mode else elements))


rumormill.run(Node, lacks=["suspected", "dead"], setting_names=["graph", "mode"])
