"""A library with a known capacity. A node sends at most `per_second` writes to all others, and loses one of `loses_each`."""

import collections

import rumormill

PAUSE_S = 1 / float(rumormill.settings.get("per_second", 1000))
LOSES_EACH = float(rumormill.settings.get("loses_each", "inf"))


class Node(rumormill.Node):
    def start(self, members):
        self.members = members
        self.waiting = collections.deque()
        self.writes = 0

    def write(self, key, value):
        self.writes += 1
        if self.writes % LOSES_EACH:
            if not self.waiting:
                self.wake_after(PAUSE_S)
            self.waiting.append(b"%d %d" % self.write_id)

    def wake(self):
        message = self.waiting.popleft()
        for member in self.members:
            self.send(member, message, "delta")
        if self.waiting:
            self.wake_after(PAUSE_S)

    def receive(self, sender, data):
        self.has_write(tuple(map(int, data.split())))


rumormill.run(Node, lacks=["suspected", "dead"])
