#!/usr/bin/env python3
"""Join a rumormill cluster, publish one key, and stay a member until interrupted.

This is the minimal peer from docs/design/wire.md. It dials every member instead of accepting
connections, and doesn't store or forward anyone else's data. Requires Python 3.15 or later.

    pip install -r requirements.txt
    python peer.py --id 9 --key-file cluster.key --join 127.0.0.1:7001 color blue
"""

import argparse
import asyncio
import io
import itertools
import logging
import signal
import socket
import sys
import time
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import zstandard
from aioquic.asyncio import QuicConnectionProtocol
from aioquic.quic import events
from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.connection import QuicConnection
from aioquic.tls import AlertBadCertificate, AlertCertificateExpired
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.x509.oid import ExtendedKeyUsageOID

PING, ACK, PING_REQUEST, UPDATES, HELLO, MEMBERS = range(6)
DELTA, NACK, IWANT, PRUNE, WAVE, FLOW_ACK_REQUEST, FLOW_ACK = 8, 12, 14, 18, 21, 23, 24
ALIVE, SUSPECT, DEAD, LEFT = range(4)  # The low two bits of a state
ANSWER, JOINING = 1, 2  # HELLO flags
TLS_ALERTS = range(0x100, 0x200)  # QUIC's CRYPTO_ERROR codes
U32, U64 = 2**32 - 1, 2**64 - 1


def mix(x):
    x = (x + 0x9E3779B97F4A7C15) & U64
    x = ((x ^ (x >> 30)) * 0xBF58476D1CE4E5B9) & U64
    x = ((x ^ (x >> 27)) * 0x94D049BB133111EB) & U64
    return x ^ (x >> 31)


def scatter(x, factor):
    x = (x * factor) & U32
    return ((x ^ (x >> 16)) * factor) & U32


def identity(node):
    head, tail = scatter(node, 0x9E3779B1), mix(node ^ 0xA5A55A5A0F0FF0F0) & U32
    return head.to_bytes(4, "little") + mix(node).to_bytes(8, "little") + tail.to_bytes(4, "little")


def node_id(data):
    return scatter(int.from_bytes(data[:4], "little"), pow(0x9E3779B1, -1, 2**32))


def varint(n):
    return bytes([n]) if n < 0x80 else bytes([n & 0x7F | 0x80]) + varint(n >> 7)


def sized(data):
    return varint(len(data)) + data


class Reader(io.BytesIO):
    """Decodes the parts of a message, raising EOFError if it ends early."""

    def more(self):
        return self.tell() < len(self.getvalue())

    def take(self, size):
        if len(data := self.read(size)) < size:
            raise EOFError
        return data

    def varint(self):
        (byte,) = self.take(1)
        return byte if byte < 0x80 else byte & 0x7F | self.varint() << 7

    def sized(self):
        return self.take(self.varint())

    def name(self):
        index = self.varint()
        return index - 1 if index else node_id(self.take(16))

    def address(self):
        ip = ip_address(self.take(4 if self.varint() == 4 else 16))
        return str(ip), int.from_bytes(self.take(2), "big")

    def updates(self):
        """Yield (node, state, address or None) for each remaining update."""
        while self.more():
            node = self.name()
            state, flags = divmod(self.varint(), 4)
            if flags & 2:
                self.name()  # The accuser
            address = self.address() if flags & 1 else None
            if state % 4 == LEFT:
                self.varint()  # How long ago it left
            yield node, state, address

    def members(self):
        """Return the updates in a MEMBERS message, and whether more parts follow."""
        first, partial = divmod(self.varint(), 2)
        dense = [(first + i, self.varint(), None) for i in range(self.varint())]
        return [*dense, *self.updates()], partial

    def writes(self):
        """Yield (writer, counter, key, value or None) for each remaining write."""
        while self.more():
            writer = self.name()
            for _ in range(self.varint()):
                counter, header = self.varint(), self.varint()
                key = self.take(header % 512)
                value = None if header & 512 else self.sized()
                for _ in range(self.varint() if header & 1024 else 0):  # Skip the context.
                    self.name()
                    self.varint()
                yield writer, counter, key, value


def quic_configuration(node, secret):
    """Derive the cluster's CA from its secret, and issue ourselves a certificate."""
    ca_seed = HKDF(SHA256(), 32, salt=b"rumormill", info=b"certificate authority").derive(secret)
    ca_key, key = Ed25519PrivateKey.from_private_bytes(ca_seed), Ed25519PrivateKey.generate()
    ca_name = "CN=rumormill cluster root"

    def issue(subject, subject_key, *extensions):
        builder = (
            x509.CertificateBuilder()
            .issuer_name(x509.Name.from_rfc4514_string(ca_name))
            .subject_name(x509.Name.from_rfc4514_string(subject))
            .public_key(subject_key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(datetime.now(UTC) - timedelta(days=1))
            .not_valid_after(datetime.now(UTC) + timedelta(days=3650))
        )
        for extension in extensions:
            builder = builder.add_extension(extension, critical=False)
        return builder.sign(ca_key, None)

    ca = issue(ca_name, ca_key, x509.BasicConstraints(ca=True, path_length=None))
    names = x509.SubjectAlternativeName([x509.DNSName(f"{identity(node).hex()}.rumormill")])
    usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])

    # aioquic's default verifier applies web PKI rules, which the nodes' certificates don't meet. Ours runs
    # inside the handshake, so any exception aborts the connection before either side can exchange messages.
    # An exception in quic_event_received() would only be logged.
    def verify(certificates, _server_name):
        leaf = certificates[0]
        try:
            leaf.verify_directly_issued_by(ca)
        except InvalidSignature, TypeError, ValueError:
            raise AlertBadCertificate(
                "the node's certificate was not issued by the key in --key-file"
            ) from None
        if not leaf.not_valid_before_utc <= datetime.now(UTC) <= leaf.not_valid_after_utc:
            raise AlertCertificateExpired("the node's certificate has expired or is not valid yet")

    return QuicConfiguration(
        alpn_protocols=["rumormill/2"],
        certificate_verifier=verify,
        certificate=issue(f"CN=node {node}", key, names, usage),
        private_key=key,
        max_datagram_size=1200,
        idle_timeout=10,
    )


class HandshakeError(ConnectionError):
    """A TLS alert ended the connection, usually because one side rejected the other's certificate."""


class Link(QuicConnectionProtocol):
    """A connection to one node. Datagrams are disabled, so all messages arrive on its stream."""

    def __init__(self, configuration):
        super().__init__(QuicConnection(configuration=configuration))
        self.stream = self.quic_connection.get_next_available_stream_id(is_unidirectional=True)
        self.incoming = asyncio.StreamReader()
        self.node = None
        self.greeted = False

    def quic_event_received(self, event):
        if isinstance(event, events.HandshakeCompleted):
            names = event.peer_certificates[0].extensions.get_extension_for_class(x509.SubjectAlternativeName)
            self.node = node_id(bytes.fromhex(names.value[0].value.removesuffix(".rumormill")))
        elif isinstance(event, events.StreamDataReceived):
            self.incoming.feed_data(event.data)
        elif isinstance(event, events.ConnectionTerminated):
            error = HandshakeError if event.error_code in TLS_ALERTS else ConnectionError
            self.incoming.set_exception(error(event.reason_phrase or f"code {event.error_code}"))

    def send(self, kind, *fields):
        if not self.quic_connection.is_closing():
            message = bytes([0x80 | kind << 1]) + b"".join(fields)
            self.quic_connection.send_stream_data(self.stream, sized(message))
            self.transmit()

    async def receive(self):
        """Return the next message's kind and body."""
        length = await self.incoming.readexactly(1)
        while length[-1] & 0x80:
            length += await self.incoming.readexactly(1)
        body = Reader(await self.incoming.readexactly(Reader(length).varint()))
        (header,) = body.take(1)
        if header & 1:
            size = body.varint()
            body = Reader(zstandard.decompress(body.read(), max_output_size=size))
        return header >> 1 & 0x1F, body


class Peer:
    def __init__(self, node, secret, address, key, value):
        self.node, self.key, self.value = node, key, value
        self.configuration = quic_configuration(node, secret)
        self.name = varint(0) + identity(node)
        ip = ip_address(address[0])
        self.address = bytes([ip.version]) + ip.packed + address[1].to_bytes(2, "big")
        self.start_generation(0)
        self.confirmed = False
        self.states, self.addresses = {}, {}  # Other members, by node ID
        self.links = set()
        self.tasks = asyncio.TaskGroup()

    def start_generation(self, generation):
        self.generation = generation
        self.state = (generation * 4096 + 1) * 4
        self.counter = generation * 2**32 + 1

    def hello(self, flags):
        members_hash = mix(mix(self.node) ^ self.state).to_bytes(8, "little")
        return bytes(8) + members_hash + bytes(8) + varint(self.generation * 4 + flags)

    def alive(self):
        return self.name + varint(self.state * 4 + 1) + self.address

    @asynccontextmanager
    async def dial(self, address, flags=0):
        transport, link = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: Link(self.configuration), remote_addr=address
        )
        try:
            link.connect(transport.get_extra_info("peername"))
            link.send(HELLO, self.hello(flags))
            yield link
        finally:
            self.links.discard(link)
            link.close()
            transport.close()

    async def fetch_members(self, seed):
        """Read the seed's member table without becoming a member."""
        table, partial = [], True
        async with self.dial(seed, JOINING) as link:
            while partial:
                kind, body = await link.receive()
                if kind == MEMBERS:
                    updates, partial = body.members()
                    table += updates
                elif kind == UPDATES:
                    table += body.updates()
        return table

    async def stay_connected(self, node):
        """Keep a connection open so that the node can probe us. Dead nodes may come back."""
        warned = False
        while True:
            if self.states[node] % 4 != LEFT and self.state % 4 != LEFT:
                try:
                    async with self.dial(self.addresses[node]) as link:
                        self.links.add(link)
                        # Introduce ourselves, send our write, and ask for it back as confirmation.
                        link.send(MEMBERS, varint(0), varint(0), self.alive())
                        write = varint(self.counter) + sized(self.key) + sized(self.value)
                        link.send(DELTA, varint(0), self.name, varint(1), write)
                        link.send(IWANT, varint(0), self.name, varint(0))
                        while True:
                            self.handle(link, *await link.receive())
                except HandshakeError as error:
                    if not warned:
                        print(f"Could not connect to node {node}: {error}", file=sys.stderr)
                    warned = True
                except OSError:
                    pass
            await asyncio.sleep(1)

    def handle(self, link, kind, body):
        if kind == PING:
            link.send(ACK, varint(body.varint() // 2))
            body.take(4)  # The checksums
            self.merge(link, body.updates())
        elif kind == ACK:
            body.varint()
            self.merge(link, body.updates())
        elif kind == PING_REQUEST:
            number, target = body.varint(), body.name()
            link.send(ACK if target == self.node else NACK, varint(number))
            self.merge(link, body.updates())
        elif kind == UPDATES:
            self.merge(link, body.updates())
        elif kind == MEMBERS:
            self.merge(link, body.members()[0])
        elif kind == HELLO:
            body.take(24)  # The hashes
            if link.greeted and not body.varint() & ANSWER:
                link.send(HELLO, self.hello(ANSWER))
            link.greeted = True
        elif kind == FLOW_ACK_REQUEST:
            link.send(FLOW_ACK, (time.monotonic_ns() // 1000 & U32).to_bytes(4, "little"))
        elif kind == WAVE:
            link.send(PRUNE)
        elif kind == DELTA and not self.confirmed:
            body.varint()
            if (self.node, self.counter, self.key, self.value) in body.writes():
                self.confirmed = True
                print(f"Node {link.node} confirmed the write to {self.key.decode()!r}", flush=True)

    def merge(self, link, updates):
        for node, state, address in updates:
            if node != self.node:
                self.track(node, state, address)
            elif self.state % 4 != LEFT:
                self.refute(link, state)

    def track(self, node, state, address):
        if state >= self.states.get(node, 0):
            self.states[node] = state
            if address:
                if node not in self.addresses:
                    self.tasks.create_task(self.stay_connected(node))
                self.addresses[node] = address

    def refute(self, link, state):
        if state > self.state:
            self.state = (state // 4 + 1) * 4
            self.broadcast(UPDATES, self.alive())
        elif state % 4 in (SUSPECT, DEAD):  # The sender missed an earlier refutation.
            link.send(UPDATES, self.alive())

    def broadcast(self, kind, *fields):
        for link in self.links:
            link.send(kind, *fields)

    async def run(self, seed):
        table = await self.fetch_members(seed)
        # We keep nothing on disk, so the seed has to tell us whether this is a restart.
        previous = max((state for node, state, _ in table if node == self.node), default=0)
        self.start_generation((previous // 4 - 1) // 4096 + 1)
        async with self.tasks:
            for node, state, address in table:
                if node != self.node:
                    self.track(node, state, address)
            for number in itertools.count():
                await asyncio.sleep(5)
                self.broadcast(PING, varint(number % 2**16 * 2), bytes(4))

    async def leave(self):
        self.state |= LEFT
        self.broadcast(UPDATES, self.name, varint(self.state * 4), varint(0))
        await asyncio.sleep(1)  # Closing discards undelivered data, so leave time for retransmissions.


def host_and_port(text):
    host, port = text.rsplit(":", 1)
    return host.strip("[]"), int(port)


async def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--id", type=int, required=True, help="an unused node ID, from 0 to 65535")
    parser.add_argument("--key-file", type=Path, required=True, help="the cluster's secret key")
    parser.add_argument("--join", type=host_and_port, required=True, metavar="HOST:PORT", help="any node")
    parser.add_argument("key", type=str.encode, metavar="KEY")
    parser.add_argument("value", type=str.encode, metavar="VALUE")
    args = parser.parse_args()
    if not 0 <= args.id < 2**16:
        parser.error("--id must be from 0 to 65535")
    if not 1 <= len(args.key) <= 256 or len(args.value) > 2**16:
        parser.error("KEY must be 1 to 256 bytes long, and VALUE at most 65536")
    secret = bytes.fromhex(args.key_file.read_text())
    logging.getLogger("quic").setLevel(logging.ERROR)  # aioquic would warn about every failed redial.

    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for signum in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(signum, stop.set)

    # Every member needs an address, so reserve a port even though we never answer on it.
    family, *_, seed = (await loop.getaddrinfo(*args.join, type=socket.SOCK_DGRAM))[0]
    with socket.socket(family, socket.SOCK_DGRAM) as reserved:
        reserved.connect(seed)
        peer = Peer(args.id, secret, reserved.getsockname(), args.key, args.value)
        running = asyncio.create_task(peer.run(seed[:2]))
        running.add_done_callback(lambda _: stop.set())
        await stop.wait()
        await peer.leave()
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running


if __name__ == "__main__":
    try:
        asyncio.run(main())
    except OSError as error:
        sys.exit(f"Could not join: {error}")
