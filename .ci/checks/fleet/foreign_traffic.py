"""Makes the bridge of the test hosts as noisy as a real LAN. Only call this in the namespace of the head."""

import random
import socket
import threading
import time

BRIDGE = "hosts"
INTERVAL_SECONDS = 0.2
# LLDP, a switch's loop detection, and a frame of a VLAN that the hosts aren't in.
ETHER_TYPES = [b"\x88\xcc", b"\x88\x99", b"\x81\x00\x00\x07\x08\x00"]
# NetBIOS and SSDP.
BROADCAST_PORTS = [137, 1900]
EPHEMERAL_PORTS = range(32_768, 61_000)


def start(addresses: list[str]) -> None:
    """Sends broadcasts and unrelated UDP packets to these hosts, until the process exits."""
    threading.Thread(target=send, args=(addresses,), daemon=True).start()


def send(addresses: list[str]) -> None:
    frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    frames.bind((BRIDGE, 0))
    datagrams = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    datagrams.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    # A host that is down must not hold up the others' packets.
    datagrams.setblocking(False)
    broadcast = addresses[0].rpartition(".")[0] + ".255"

    while True:
        for ether_type in ETHER_TYPES:
            frames.send(b"\xff" * 6 + b"\x02\0\0\0\0\x01" + ether_type + bytes(50))

        targets = [(broadcast, port) for port in BROADCAST_PORTS]
        targets += [(address, random.choice(EPHEMERAL_PORTS)) for address in addresses]
        for target in targets:
            try:
                datagrams.sendto(random.randbytes(200), target)
            except BlockingIOError:
                continue
        time.sleep(INTERVAL_SECONDS)
