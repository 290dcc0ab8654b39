"""A key-value store that exchanges its whole state over TCP. The argument plants a bug."""

import pickle
import sys
import time

import rumormill

BUG = sys.argv[1]
BALLAST = b"x" * 100_000_000 if BUG == "heavy" else b""


class Node(rumormill.Node):
    def start(self, members):
        self.peers, self.state = members, {}
        self.started_at = self.now
        self.wake_after(self.random.random())

    def write(self, key, value):
        if not (BUG == "stale" and key == "k0" and (self.me, key) in self.state):
            self.state[self.me, key] = (self.write_id[1], self.now, value)

    def wake(self):
        until = time.process_time() + 0.005
        while BUG == "heavy" and time.process_time() < until:
            pass
        # Pickle ignores what follows its data.
        history = bytes(round(100 * self.now) if BUG == "hoards" else 0)
        if self.peers:
            self.request(
                self.random.choice(self.peers), pickle.dumps((True, self.state)) + history, "full-state"
            )
        self.wake_after(float(rumormill.settings.get("interval", 1)))

    def receive(self, sender, data):
        is_request, state = pickle.loads(data)
        if sender not in self.peers:
            self.peers.append(sender)
        if is_request:
            self.answer(pickle.dumps((False, self.state)), "full-state")
        for (writer, key), (count, at, value) in state.items():
            if BUG == "deaf" and key == "k3" or BUG == "no-history" and at < self.started_at:
                continue
            if BUG == "no-own" and writer == self.me:
                continue
            if count > self.state.get((writer, key), [0])[0]:
                self.state[writer, key] = (count, at, value)
                self.has_write((writer, count), value)


rumormill.run(Node, lacks=["suspected", "dead"], keeps_state=BUG != "undeclared", setting_names=["interval"])
