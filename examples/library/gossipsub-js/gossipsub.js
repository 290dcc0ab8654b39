// Runs js-libp2p's gossipsub as nodes of rumormill. Each node is a whole libp2p host with TCP, Yamux and identify.

// These two come first, because they replace timers, random numbers and sockets.
import rumormill from "../rumormill.js";
import { addressOf, Node as TcpNode, PORT } from "./net.js";

import { generateKeyPairFromSeed } from "@libp2p/crypto/keys";
import { gossipsub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { plaintext } from "@libp2p/plaintext";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { multiaddr } from "@multiformats/multiaddr";
import { createLibp2p } from "libp2p";

const TOPIC = "writes";
// The first bytes of a message name the write: its writer and its count.
const NAME_BYTES = 12;
// The bytes of each value that its name overwrote. Receivers put them back, so the checksum verifies the name and everything after it.
const overwritten = new Map();

const delay = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const keyOf = (node) => generateKeyPairFromSeed("Ed25519", Buffer.alloc(32, `node ${node}.`));

class Node extends TcpNode {
  async start() {
    const { connections = "10", ...options } = rumormill.settings;
    for (const name in options) options[name] = JSON.parse(options[name]);
    // The heartbeats of real nodes do not begin together.
    await delay(Math.random() * 1_000);
    this.libp2p = await createLibp2p({
      privateKey: await keyOf(this.me),
      addresses: { listen: [`/ip4/${addressOf(this.me)}/tcp/${PORT}`] },
      transports: [tcp()],
      connectionEncrypters: [plaintext()],
      streamMuxers: [yamux()],
      services: { identify: identify(), pubsub: gossipsub({ globalSignaturePolicy: "StrictNoSign", ...options }) },
    });
    const { pubsub } = this.libp2p.services;
    pubsub.addEventListener("message", ({ detail: { data } }) => {
      const message = Buffer.from(data);
      const writeId = [message.readUInt32LE(0), message.readBigUInt64LE(4)];
      const head = overwritten.get(writeId.join()) ?? Buffer.alloc(0);
      this.hasWrite(writeId, Buffer.concat([head, message.subarray(NAME_BYTES)]));
    });
    pubsub.subscribe(TOPIC);
    this.dial(Number(connections));
  }

  /**
   * Plays the discovery service, which gossipsub does not have. The node dials random members, and tries lost ones again about each second. Two
   * nodes that dial each other at the same time close both connections, so the intervals are random.
   */
  async dial(connections) {
    const others = [...rumormill.nodes.keys()].filter((other) => other !== this.me);
    const peers = [];
    while (peers.length < connections && others.length > 0) {
      const [other] = others.splice(Math.floor(Math.random() * others.length), 1);
      const id = peerIdFromPrivateKey(await keyOf(other));
      peers.push([id, multiaddr(`/ip4/${addressOf(other)}/tcp/${PORT}/p2p/${id}`)]);
    }
    for (; ; await delay(Math.random() * 2_000)) {
      for (const [id, address] of peers) {
        if (this.libp2p.getConnections(id).length === 0) this.libp2p.dial(address).catch(() => {});
      }
    }
  }

  async write(key, value) {
    const message = Buffer.concat([value, Buffer.alloc(Math.max(0, NAME_BYTES - value.length))]);
    const [writer, count] = this.writeId;
    overwritten.set(this.writeId.join(), Uint8Array.from(value.subarray(0, NAME_BYTES)));
    message.writeUInt32LE(writer, 0);
    message.writeBigUInt64LE(BigInt(count), 4);
    // Without peers, publish fails. Like a user, the node then tries again.
    while (!(await this.libp2p?.services.pubsub.publish(TOPIC, message).catch(() => null))) await delay(1_000);
  }

  leave() {
    this.libp2p?.stop();
  }
}

rumormill.run(Node, "lacks suspected", "lacks dead", "reusable");
