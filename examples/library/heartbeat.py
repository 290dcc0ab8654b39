"""Each node gossips its heartbeat table to three peers per second. A member silent for 8 s is declared dead.

rumormill run --preset crash --nodes 100 --library "python3 examples/library/heartbeat.py"
"""

import json

import rumormill


class Node(rumormill.Node):
    def start(self, members):
        self.period = float(rumormill.settings.get("interval", 1))
        self.beats = 0
        # Member -> [generation, last heartbeat, when it arrived]. The time is None for a dead member.
        self.table = {member: [0, 0, self.now] for member in members}
        self.writes = []
        self.wake_after(self.random.random() * self.period)

    def wake(self):
        self.beats += 1
        for member, (_, _, heard) in self.table.items():
            if heard is not None and self.now - heard > 8 * self.period:
                self.table[member][2] = None
                self.dead(member)

        live = [member for member, entry in self.table.items() if entry[2] is not None]
        beats = [[member, *self.table[member][:2]] for member in live]
        payload = json.dumps([beats + [[self.me, self.generation, self.beats]], self.writes[-10:]]).encode()
        for member in self.random.sample(live, min(3, len(live))):
            self.send(member, payload, "heartbeat")
        self.wake_after(self.period)

    def receive(self, sender, data):
        beats, writes = json.loads(data)
        for member, generation, beat in beats:
            known = self.table.get(member)
            if member == self.me or known and known[:2] >= [generation, beat]:
                continue
            if known is None or known[2] is None or known[0] < generation:
                self.alive(member, generation)
            self.table[member] = [generation, beat, self.now]

        for write in writes:
            if write not in self.writes:
                self.writes.append(write)
                self.has_write(write)

    def write(self, key, value):
        # Only the ID is gossiped, so has_write gets no value and results say "not checked".
        self.writes.append(list(self.write_id))


rumormill.run(Node, lacks=["suspected"])
