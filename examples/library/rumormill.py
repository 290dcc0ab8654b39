"""Runs a protocol in Python as nodes of rumormill, in virtual time. Copy this file. It needs only Python 3.8.

    import rumormill

    class Node(rumormill.Node):
        def start(self, members): ...           # the IDs of the initially known members
        def receive(self, sender, data): ...    # a packet from another node
        def wake(self): ...                     # the timer from self.wake_after(seconds) has fired
        def write(self, key, value): ...        # the user writes a value

    rumormill.run(Node)

Start it with `rumormill run --preset crash --nodes 100 --library "python3 my_protocol.py"`. Virtual time
doesn't advance while your code runs. Draw all random numbers from self.random, so that the same seed gives
the same run.
"""

import base64
import heapq
import itertools
import random
import sys
import zlib

SECOND = 10**9


class _Settings(dict):
    """Tells rumormill which keys were looked up, so that it can report the others."""

    def __init__(self):
        self.read = set()

    def _note(self, *names):
        for name in set(names) - self.read if _has_settings else ():
            self.read.add(name)
            print("reads", name)

    def __getitem__(self, name):
        self._note(name)
        return super().__getitem__(name)

    def __contains__(self, name):
        self._note(name)
        return super().__contains__(name)

    def __iter__(self):
        self._note(*self.keys())
        return super().__iter__()

    def get(self, name, default=None):
        self._note(name)
        return super().get(name, default)

    def pop(self, name, *default):
        self._note(name)
        return super().pop(name, *default)

    def setdefault(self, name, default=None):
        self._note(name)
        return super().setdefault(name, default)

    def items(self):
        return [(name, self[name]) for name in self]


now = 0  # in nanoseconds
node_count = 0  # node IDs are below this, including those of nodes that join later
settings = _Settings()  # the scenario's [node] table, as strings
_output, _timers, _nodes = [], [], {}
_connections = itertools.count()
_has_settings = False  # they arrive after the adapter's own imports have run


class Node:
    """A node. Override the first five methods as needed."""

    def start(self, members):
        """Called at startup with all other members or, if self.joins is set, the seeds to join through."""

    def receive(self, sender, data):
        """Called when a datagram, request or nonempty answer arrives."""

    def failed(self, to):
        """Called when a request fails."""

    def wake(self):
        """Called when the timer set by wake_after fires."""

    def write(self, key, value):
        """Called for a local write. Send self.write_id along, and call has_write wherever it arrives."""

    def send(self, to, data, cause="other"):
        """Sends a UDP packet.

        Results break traffic down by `cause`: probe, ack, updates, delta, heartbeat, other and more.
        """
        self._say("packet", to, cause, base64.b64encode(data).decode())

    def request(self, to, data, cause="other"):
        """Sends bytes of any length over a new TCP connection."""
        self._say("request", to, next(_connections), cause, base64.b64encode(data).decode())

    def answer(self, data, cause="other"):
        """Responds to the request that `receive` is handling, over the same connection."""
        if self._answer != "":
            raise RuntimeError("there is no request to answer")
        self._answer = f"{cause} {base64.b64encode(data).decode()}"

    def wake_after(self, seconds):
        """Calls wake after this time. A later call replaces an earlier one."""
        self._timer = (now + int(seconds * SECOND), self.me, self._instance)
        heapq.heappush(_timers, self._timer)

    def alive(self, member, generation=0):
        """Reports a member as alive. Call it on every status change and for every new generation."""
        self._say("alive", member, generation)

    def suspected(self, member):
        self._say("suspected", member)

    def dead(self, member):
        self._say("dead", member)

    def left(self, member):
        self._say("left", member)

    def has_write(self, write_id, value=None):
        """Reports that another node's write has arrived. `write_id` is the writer's self.write_id.

        `value` is the bytes that arrived. Without it, rumormill can't check that they are the written ones.
        """
        checksum = [] if value is None else [zlib.crc32(value)]
        self._say("received", *write_id, *checksum)

    def has_writes_through(self, write_id):
        """Reports that this write and all earlier ones of its writer have arrived or were superseded."""
        self._say("applied", *write_id)

    @property
    def now(self):
        """The time in seconds."""
        return now / SECOND

    def _say(self, what, *words):
        _output.append(" ".join(map(str, (what, self.me, *words))))


def run(make, lacks=(), keeps_state=False, setting_names=()):
    """Runs nodes until rumormill exits, creating each one by calling `make` without arguments.

    `lacks` lists the events that your nodes never report, so that results don't show a misleading 0:
    "suspected" if they have no suspicion, "received" if they don't replicate writes, and "dead" if they have
    no failure detector. Set `keeps_state` if they are a key-value store. With `setting_names`, rumormill
    rejects any other [node] key.
    """
    global node_count, _has_settings
    for word in lacks:
        print("lacks", word)
    if keeps_state:
        print("keeps state")
    if setting_names:
        print("settings", *setting_names)
    print("reads")

    instances = 0
    for line in sys.stdin:
        word, *rest = line.rstrip("\n").split(" ")
        if word == "set":
            settings[rest[0]] = " ".join(rest[1:])
            _has_settings = True
        elif word == "nodes":
            node_count = int(rest[0])
        elif word == "start":
            instances += 1
            me, generation, seed, how, *known = rest
            node = make()
            node.me, node.generation, node.random = int(me), int(generation), random.Random(int(seed))
            node.write_id, node._instance, node._timer = None, instances, None
            node._answer = None
            node.joins = how == "join"
            _nodes[node.me] = node
            members = range(int(known[0])) if how == "warm" else map(int, known)
            node.start([member for member in members if member != node.me])
        elif word == "run":
            _run(int(rest[0]))
        elif word in ("stop", "leave"):
            _nodes.pop(int(rest[0]), None)
        elif word in ("packet", "request", "answer", "failed", "put") and int(rest[0]) in _nodes:
            _deliver(word, _nodes[int(rest[0])], int(rest[1]), rest[2:])


def _deliver(word, node, number, rest):
    """`number` is the peer, or the count of a write."""
    if word == "failed":
        return node.failed(number)

    data = base64.b64decode(rest[-1])
    if word == "put":
        node.write_id = (node.me, number)
        node.write(rest[0], data)
    elif word == "request":
        # The answer, which may be empty, has to precede any new request to the sender.
        position = len(_output)
        node._answer = ""
        node.receive(number, data)
        _output.insert(position, f"answer {node.me} {number} {rest[0]} {node._answer or 'other'}")
        node._answer = None
    elif word == "packet" or data:
        node.receive(number, data)


def _run(until):
    """Advances time until a node produces output, but not beyond `until`."""
    global now
    while not _output and _timers and _timers[0][0] <= until:
        timer = heapq.heappop(_timers)
        node = _nodes.get(timer[1])
        if node and node._timer == timer:
            now = timer[0]
            node.wake()
    now = now if _output else until
    print(*_output, f"at {now}", sep="\n", flush=True)
    _output.clear()
