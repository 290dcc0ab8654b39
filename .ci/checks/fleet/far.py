#!/usr/bin/env python3
"""Runs a command as if it were remote, delaying its stdin and stdout by half a round trip each.

usage: .ci/checks/fleet/far.py ROUND_TRIP_MS COMMAND...
"""

import os
import queue
import subprocess
import sys
import threading
import time


def relay(source, target, delay):
    """Forwards all bytes after the delay, and exits the process at end of file."""
    waiting = queue.SimpleQueue()

    def read():
        while data := os.read(source, 1 << 16):
            waiting.put((time.monotonic() + delay, data))
        waiting.put((0, b""))

    threading.Thread(target=read, daemon=True).start()
    try:
        while (entry := waiting.get())[1]:
            due, data = entry
            time.sleep(max(0, due - time.monotonic()))
            while data:
                data = data[os.write(target, data) :]
    except BrokenPipeError:
        pass
    os._exit(0)


def main():
    delay = float(sys.argv[1]) / 2_000

    child = subprocess.Popen(sys.argv[2:], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    threading.Thread(target=relay, args=(0, child.stdin.fileno(), delay), daemon=True).start()
    relay(child.stdout.fileno(), 1, delay)


if __name__ == "__main__":
    main()
