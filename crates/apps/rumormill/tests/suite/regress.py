"""A broadcast with heartbeats. The argument plants one regression. STORE gives it an initial state."""

import os
import struct
import sys

import rumormill

BUG = sys.argv[1]


class Node(rumormill.Node):
    def start(self, members):
        self.members = members
        self.queue = []
        self.heard_at = dict.fromkeys(members, self.now)
        self.beat_at = self.now + self.random.random()
        if BUG != "silent":
            self.wake_after(0.05)

    def write(self, key, value):
        draw = self.random.random()
        if BUG == "mute" or BUG == "lose" and draw < 0.002 or BUG == "lose-many" and draw < 0.3:
            return
        if BUG == "corrupt" and draw < 0.002 or BUG == "corrupt-many" and draw < 0.3:
            value = value[::-1]
        delay = 3.0 if BUG == "tail" and draw < 0.03 else 1.0
        self.queue.append((self.now + delay, struct.pack("HI", *self.write_id) + value))

    def wake(self):
        for due, data in self.queue:
            if due <= self.now:
                for member in self.members[1:] if BUG == "hoard" else self.members:
                    self.send(member, data, "delta")
        self.queue = [(due, data) for due, data in self.queue if due > self.now]

        if self.beat_at <= self.now:
            self.beat_at += 1
            for member in self.members:
                self.send(member, b"h", "heartbeat")
                self.check(member)
        self.wake_after(0.25)

    def check(self, member):
        if BUG == "blind" or BUG == "overlook" and member % 10 == 0:
            return
        if self.heard_at[member] is not None and self.now - self.heard_at[member] > 5:
            self.heard_at[member] = None
            self.dead(member)

    def receive(self, sender, data):
        if self.heard_at.get(sender, 0) is None:
            self.alive(sender)
        self.heard_at[sender] = self.now
        if len(data) >= 8:
            self.has_write(struct.unpack("HI", data[:8]), None if BUG == "unchecked" else data[8:])


LACKS = ["suspected"] + {"blind": ["dead"], "mute": ["received"]}.get(BUG, [])
rumormill.run(Node, lacks=LACKS, keeps_state="STORE" in os.environ)
