#!/usr/bin/env python3
"""Runs the daemon of Kubo as a node with one gossipsub topic.

usage: kubo.py DIRECTORY ADDRESS [PEER_ADDRESS...]

Each line on TCP port 7001 is published as a message, named by its first word. The script prints the name of
every message that the node publishes or receives.
"""

import base64
import json
import os
import socketserver
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request

HERE = "127.0.0.1"
API, COMMANDS, SWARM = 5001, 7001, 4001
OFF = {"Enabled": False}
TRANSPORTS = ["QUIC", "Relay", "WebTransport", "WebRTCDirect", "Websocket"]


def encoded(data):
    """The text for binary data in the API: base64url after a u."""
    return "u" + base64.urlsafe_b64encode(data).decode().rstrip("=")


def decoded(text):
    return base64.urlsafe_b64decode(text[1:] + "=" * (-len(text[1:]) % 4))


TOPIC = encoded(b"rumormill")


def ask(where, command, body=b"", headers=None):
    """Sends a command to the daemon at this address."""
    url = f"http://{where}:{API}/api/v0/{command}"
    return urllib.request.urlopen(urllib.request.Request(url, body, headers or {}, method="POST"))


def configure(directory, me):
    subprocess.run(["ipfs", "init", "--profile=test", "--empty-repo"], check=True, stdout=subprocess.DEVNULL)
    path = os.path.join(directory, "config")
    with open(path, encoding="utf-8") as file:
        config = json.load(file)
    # Other nodes ask the API for the peer id of this node.
    config["Addresses"].update(Swarm=[f"/ip4/{me}/tcp/{SWARM}"], API=f"/ip4/0.0.0.0/tcp/{API}", Gateway=[])
    config["Pubsub"]["Enabled"] = True
    config["Routing"] = {"Type": "none"}
    config["Swarm"].update(RelayClient=OFF, RelayService=OFF, EnableHolePunching=False)
    config["Swarm"]["Transports"]["Network"] = dict.fromkeys(TRANSPORTS, False)
    config.update(
        Provide=OFF,
        HTTPRetrieval=OFF,
        AutoNAT={"ServiceMode": "disabled"},
        Version={"SwarmCheckEnabled": False},
    )
    config["Bitswap"] = {"ServerEnabled": False}
    with open(path, "w", encoding="utf-8") as file:
        json.dump(config, file)


def connect(peers):
    """Keeps a connection to each peer. Some peers start later than this node."""
    while peers:
        for peer in list(peers):
            try:
                with ask(peer, "id") as answer:
                    name = json.load(answer)["ID"]
                ask(HERE, f"swarm/peering/add?arg=/ip4/{peer}/tcp/{SWARM}/p2p/{name}").close()
                peers.remove(peer)
            except (OSError, urllib.error.URLError):
                time.sleep(0.5)


class Publish(socketserver.StreamRequestHandler):
    def handle(self):
        message = self.rfile.readline().rstrip(b"\n")
        form = (
            b'--x\r\nContent-Disposition: form-data; name="file"; filename="message"\r\n\r\n'
            + message
            + b"\r\n--x--\r\n"
        )
        ask(
            HERE, f"pubsub/pub?arg={TOPIC}", form, {"Content-Type": "multipart/form-data; boundary=x"}
        ).close()


def main(directory, me, *peers):
    os.environ["IPFS_PATH"] = directory
    if not os.path.exists(os.path.join(directory, "config")):
        configure(directory, me)
    daemon = subprocess.Popen(["ipfs", "daemon"], stdout=subprocess.PIPE)
    if not any(line.startswith(b"Daemon is ready") for line in daemon.stdout):
        sys.exit("the daemon ended")
    messages = ask(HERE, f"pubsub/sub?arg={TOPIC}")
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    server = socketserver.ThreadingTCPServer((HERE, COMMANDS), Publish)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    threading.Thread(target=connect, args=(list(peers),), daemon=True).start()
    print("ready", flush=True)
    for line in messages:
        name = decoded(json.loads(line)["data"]).split(b" ", 1)[0].decode(errors="replace")
        print("value", name, flush=True)


main(*sys.argv[1:])
