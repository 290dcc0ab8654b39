"""Scuttlebutt with a limit on each message, as in van Renesse et al. (LADIS 2008).

    rumormill run examples/papers/scuttlebutt-library.toml --library "python3 examples/papers/scuttlebutt.py"

Once per second, each node runs a push-pull exchange with a random peer. A message has at most node.mtu deltas
[100], each of which is a writer, a key and a version. Values aren't carried, and nodes must not restart.
"""

import itertools
import pathlib
import sys
from array import array
from collections.abc import Iterator, Sequence
from random import Random

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "library"))

import rumormill

# The first word of a message. The rest is the sender's versions in the first two steps, and then the deltas.
REQUEST, REPLY, LAST = range(3)


class Node(rumormill.Node):
    me: int
    random: Random
    write_id: tuple[int, int]

    def start(self, members: list[int]) -> None:
        self.peers = members
        self.mtu = int(rumormill.settings.get("mtu", 100))
        self.versions = [0] * rumormill.node_count
        # For each writer, the version of each key, oldest first.
        self.logs: list[dict[int, int]] = [{} for _ in self.versions]
        self.key_numbers: dict[str, int] = {}
        self.wake_after(self.random.random())

    def write(self, key: str, value: bytes) -> None:
        self.store(self.me, self.key_numbers.setdefault(key, len(self.key_numbers)), self.write_id[1])

    def store(self, writer: int, key: int, version: int) -> None:
        self.logs[writer].pop(key, None)
        self.logs[writer][key] = self.versions[writer] = version

    def wake(self) -> None:
        if self.peers:
            self.send_words(self.random.choice(self.peers), [REQUEST, *self.versions], "digest")
        self.wake_after(1)

    def receive(self, sender: int, data: bytes) -> None:
        step, *words = array("I", data)
        theirs = [] if step == LAST else words[: len(self.versions)]

        advanced = set()
        for writer, key, version in itertools.batched(words[len(theirs) :], 3, strict=True):
            if version > self.versions[writer]:
                self.store(writer, key, version)
                advanced.add(writer)
        for writer in sorted(advanced):
            self.has_writes_through((writer, self.versions[writer]))

        if step != LAST:
            head = [REPLY, *self.versions] if step == REQUEST else [LAST]
            deltas = itertools.islice(self.missing_from(theirs), self.mtu)
            self.send_words(sender, [*head, *itertools.chain.from_iterable(deltas)], "delta")

    def missing_from(self, theirs: Sequence[int]) -> Iterator[tuple[int, int, int]]:
        """The paper's scuttle-depth order: the writers that the peer is furthest behind on come first."""
        writers = [writer for writer, version in enumerate(self.versions) if version > theirs[writer]]
        self.random.shuffle(writers)
        for writer in sorted(writers, key=lambda writer: theirs[writer] - self.versions[writer]):
            for key, version in self.logs[writer].items():
                if version > theirs[writer]:
                    yield writer, key, version

    def send_words(self, to: int, words: list[int], cause: str) -> None:
        self.send(to, array("I", words).tobytes(), cause)


rumormill.run(Node, lacks=["suspected", "dead"], setting_names=["mtu"])
