"""A library with a known capacity.

Each node broadcasts at most `per_second` writes per second, and loses one in every `loses_each`.
"""

import collections

import rumormill


class Node(rumormill.Node):
    def start(self, members):
        self.members = members
        self.waiting = collections.deque()
        self.writes = 0
        self.pause_s = 1 / float(rumormill.settings.get("per_second", 1000))
        self.loses_each = float(rumormill.settings.get("loses_each", "inf"))

    def write(self, key, value):
        self.writes += 1
        if self.writes % self.loses_each:
            if not self.waiting:
                self.wake_after(self.pause_s)
            self.waiting.append(b"%d %d" % self.write_id)

    def wake(self):
        message = self.waiting.popleft()
        for member in self.members:
            self.send(member, message, "delta")
        if self.waiting:
            self.wake_after(self.pause_s)

    def receive(self, sender, data):
        self.has_write(tuple(map(int, data.split())))


rumormill.run(Node, lacks=["suspected", "dead"])
