#!/usr/bin/env python3
"""A small gossip protocol over UDP, as an example of a program that rumormill measures.

usage: gossip.py NAME ADDRESS [SEED_ADDRESS]

Each node gossips the heartbeat counters it knows to a few peers, and declares a member dead once its counter
stalls. A line on TCP port 7001 is either "leave" or a new value, which spreads as a rumor.
"""

import json
import random
import select
import socket
import sys
import time

PORT, COMMANDS = 7000, 7001
PERIOD_S = 0.2
FANOUT = 3
# A message fits into one packet.
MEMBERS_IN_A_MESSAGE = 25
DEAD_AFTER_S = 8.0
# Dead members get a message from time to time, because a partition can end.
VISITS_PER_ROUND = 0.1
# Enough rounds for a rumor to reach thousands of nodes.
ROUNDS_OF_A_RUMOR = 12

name, address = sys.argv[1:3]
members = {}  # by name, the address and the last clock
changed = {}  # by name, when that clock arrived
dead = set()
left = {}  # by name, the last clock of a member that left
rumors = {}  # by value, the rounds that are left


def log(event, about=""):
    """Writes the own clock in microseconds, an event, and whom or what it is about."""
    print(time.monotonic_ns() // 1000, event, about, flush=True)


def hear(message):
    for other, (where, clock) in message["members"].items():
        if other == name or clock <= max(left.get(other, 0), members.get(other, ["", 0])[1]):
            continue
        if other not in members or other in dead:
            log("alive", other)
        members[other] = [where, clock]
        changed[other] = time.monotonic()
        dead.discard(other)
    for value in message["rumors"]:
        learn(value)
    for other, clock in message["left"].items():
        if clock >= members.get(other, ["", clock + 1])[1]:
            left[other] = clock
            dead.discard(other)
            del members[other]
            log("left", other)


def learn(value):
    if value not in rumors:
        rumors[value] = ROUNDS_OF_A_RUMOR
        log("value", value)


def gossip(to):
    known = sorted(members.keys() - dead - {name})
    known = random.sample(known, min(len(known), MEMBERS_IN_A_MESSAGE))
    message = {
        "members": {other: members[other] for other in [*known, name] if other in members},
        "rumors": [value for value, rounds in rumors.items() if rounds > 0],
        "left": left,
    }
    for where in to:
        udp.sendto(json.dumps(message).encode(), (where, PORT))


def peers(count):
    live = [where for other, (where, _) in members.items() if other != name and other not in dead]
    return random.sample(live, min(count, len(live)))


def tick():
    members[name] = [address, time.time_ns()]
    for other, since in changed.items():
        if other in members and other not in dead and time.monotonic() - since > DEAD_AFTER_S:
            dead.add(other)
            log("dead", other)
    gossip(peers(FANOUT) or sys.argv[3:])
    if dead and random.random() < VISITS_PER_ROUND:
        gossip([members[random.choice(sorted(dead))][0]])
    for value in rumors:
        rumors[value] -= 1


udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
udp.bind((address, PORT))
commands = socket.create_server(("127.0.0.1", COMMANDS))
log("ready")
due = time.monotonic()
while True:
    readable, _, _ = select.select([udp, commands], [], [], max(0.0, due - time.monotonic()))
    if udp in readable:
        hear(json.loads(udp.recv(65535)))
    if commands in readable:
        connection, _ = commands.accept()
        with connection:
            command = connection.recv(65535).decode().strip()
            connection.sendall(b"done\n")
        if command == "leave":
            left[name] = members.pop(name)[1]
            gossip(peers(len(members)))
            sys.exit()
        learn(command)
    if time.monotonic() >= due:
        tick()
        due += PERIOD_S
