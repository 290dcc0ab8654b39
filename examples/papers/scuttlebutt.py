"""Scuttlebutt with a limit on each message, as in van Renesse et al. (LADIS 2008).

    rumormill run examples/papers/scuttlebutt-library.toml --library "python3 examples/papers/scuttlebutt.py"

Once per second, each node runs a push-pull exchange with a random peer. A message has at most node.mtu deltas
[100], each of which is a writer, a key and a version. Values aren't carried. As in the paper, every node
knows all others from the start, and a writer never restarts.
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
    generation: int
    random: Random
    write_id: tuple[int, int]
    writes_have_begun = False

    def start(self, members: list[int]) -> None:
        mtu = rumormill.settings.get("mtu", "100")
        if not mtu.isdecimal() or int(mtu) == 0:
            sys.exit(f"node.mtu must be a number of deltas above 0, not {mtu!r}")
        if self.generation == 0 and Node.writes_have_begun:
            sys.exit("the membership is fixed, so new nodes can't join")

        self.peers = [node for node in range(rumormill.node_count) if node != self.me]
        self.mtu = int(mtu)
        self.versions = [0] * rumormill.node_count
        # For each writer, the version of each key, oldest first.
        self.logs: list[dict[int, int]] = [{} for _ in self.versions]
        self.key_numbers: dict[str, int] = {}
        self.wake_after(self.random.random())

    def write(self, key: str, value: bytes) -> None:
        if self.generation > 0:
            sys.exit("versions have no generation, so a writer can't restart")
        Node.writes_have_begun = True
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
