// Yjs behind a push-pull loop, which sends either the whole document or only what the peer lacks.
//
// Settings: `mode` is "delta" or "full", and `interval` is the time between rounds in milliseconds.
const rumormill = require("../rumormill.js");
const Y = require("yjs");

const MAX_DATAGRAM_BYTES = 65_507;

// The first byte of a message. The first two kinds start an exchange.
const [FULL_STATE, VERSIONS, VERSIONS_REPLY, UPDATE] = [0, 1, 2, 3];

class Node extends rumormill.Node {
  start(members) {
    const { mode = "delta", interval = 1000 } = rumormill.settings;
    if (mode !== "delta" && mode !== "full") throw new Error('node.mode must be "delta" or "full"');

    this.peers = members;
    this.doc = new Y.Doc();
    this.map = this.doc.getMap("state");
    this.map.observe((event, transaction) => {
      if (transaction.local) return;
      for (const key of event.keysChanged) {
        const [writer, count, value] = this.map.get(key) ?? [];
        if (value) this.hasWrite([writer, count], value);
      }
    });
    setInterval(() => this.round(mode), Number(interval));
  }

  round(mode) {
    const peer = this.peers[Math.floor(Math.random() * this.peers.length)];
    if (peer === undefined) return;
    if (mode === "full") this.tell(peer, FULL_STATE, Y.encodeStateAsUpdate(this.doc), "full-state");
    else this.tell(peer, VERSIONS, Y.encodeStateVector(this.doc), "digest");
  }

  receive(sender, data) {
    if (!this.peers.includes(sender)) this.peers.push(sender);
    const kind = data[0];
    const body = data.subarray(1);

    if (kind === FULL_STATE) this.tell(sender, UPDATE, Y.encodeStateAsUpdate(this.doc), "full-state");
    if (kind === FULL_STATE || kind === UPDATE) Y.applyUpdate(this.doc, body);
    else this.tell(sender, UPDATE, Y.encodeStateAsUpdate(this.doc, body), "delta");
    if (kind === VERSIONS) this.tell(sender, VERSIONS_REPLY, Y.encodeStateVector(this.doc), "digest");
  }

  write(key, value) {
    this.map.set(`${this.me}/${key}`, [...this.writeId, new Uint8Array(value)]);
  }

  tell(to, kind, body, cause) {
    const message = Buffer.concat([Buffer.of(kind), body]);
    if (message.length > MAX_DATAGRAM_BYTES) this.request(to, message, cause);
    else this.send(to, message, cause);
  }
}

rumormill.run(Node, "keeps state", "settings mode interval", "lacks suspected", "lacks dead");
