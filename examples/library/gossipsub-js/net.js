// Replaces the sockets of node:net by TCP connections between nodes of rumormill. Load it before the library.
//
// rumormill's lines have no long connections, so this file sends the segments as datagrams. Lost segments are sent again after the times of
// Linux, and arrive in order. A congestion window limits the segments on their way, as in NewReno (RFC 6582).
import { EventEmitter } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import { Duplex } from "node:stream";
import rumormill from "../rumormill.js";

export const PORT = 4001;

// A TCP header with timestamps is longer than a UDP header by this many bytes.
const HEADER_BYTES = 24;
const SEGMENT_BYTES = 1_428;

// Kinds of segments. An acknowledgement carries nothing else.
const ACKNOWLEDGEMENT = 0;
const DATA = 1;
const HELLO = 2;
const END = 3;
const RESET = 4;

const FIRST_WINDOW = 10;
const MIN_THRESHOLD = 2;
const HELLO_TIMEOUT_MS = 1_000;
const ACKNOWLEDGEMENT_DELAY_MS = 40;
const MIN_TIMEOUT_MS = 200;
const MAX_TIMEOUT_MS = 120_000;
const MAX_TIMEOUTS_OF_CLOSED = 8;

export const addressOf = (node) => `10.${node >> 16}.${(node >> 8) & 255}.${node & 255}`;
const nodeAt = (address) => address.split(".").reduce((number, part) => number * 256 + Number(part), 0) & 0xffffff;

/** A node with TCP. */
export class Node extends rumormill.Node {
  sockets = new Map();

  receive(peer, packet) {
    const [kind, name, number, acknowledged] = [packet[0], packet.readUInt32LE(4), packet.readUInt32LE(8), packet.readUInt32LE(12)];
    const socket = this.sockets.get(`${peer} ${name}`);
    if (socket) {
      socket.take(kind, number, acknowledged, packet.subarray(HEADER_BYTES));
    } else if (kind === HELLO && acknowledged === 0 && this.server) {
      const accepted = new Socket(this, peer, name, 1);
      accepted.once("connect", () => this.server.emit("connection", accepted));
      // Until then, no code of the process can handle a reset.
      accepted.on("error", () => {});
    } else if (kind !== RESET) {
      this.sendSegment(peer, name, RESET);
    }
  }

  sendSegment(peer, name, kind, number = 0, acknowledged = 0, data = Buffer.alloc(0)) {
    const header = Buffer.alloc(HEADER_BYTES);
    header[0] = kind;
    [name, number, acknowledged].forEach((value, index) => header.writeUInt32LE(value, 4 + 4 * index));
    this.send(peer, Buffer.concat([header, data]));
  }
}

class Socket extends Duplex {
  remotePort = PORT;
  written = []; // data that has not become segments yet
  segments = []; // those without an acknowledgement. The first ones are on their way.
  underWay = 0;
  acknowledged = 0; // number of the first segment in this list
  window = 1;
  threshold = Infinity; // the window at which slow start ends
  repairedAt = 0; // the acknowledgement that ends the repair of a loss
  early = new Map();
  unacknowledged = 0; // bytes from the peer since the last acknowledgement
  timeouts = 0;

  /** `expected` is the number of the next segment from the peer. */
  constructor(node, peer, name, expected) {
    super({ allowHalfOpen: false });
    Object.assign(this, { node, peer, name, expected, remoteAddress: addressOf(peer) });
    node.sockets.set(`${peer} ${name}`, this);
    this.queue(HELLO);
  }

  queue(kind, data) {
    this.segments.push({ kind, data });
    this.transmit();
  }

  transmit() {
    if (this.underWay === 0 && Date.now() - this.sentAt > this.patience()) this.window = Math.min(this.window, FIRST_WINDOW);
    while (this.underWay < Math.min(Math.floor(this.window), this.segments.length)) this.repeat(this.underWay++);
    if (this.segments.length > 0) this.timer ??= setTimeout(() => this.expire(), this.patience());
  }

  repeat(index) {
    const { kind, data } = this.segments[index];
    this.node.sendSegment(this.peer, this.name, kind, this.acknowledged + index, this.expected, data);
    this.hasAcknowledged();
    this.sentAt = Date.now();
  }

  patience() {
    const first = this.roundTrip === undefined ? HELLO_TIMEOUT_MS : MIN_TIMEOUT_MS + this.roundTrip;
    return Math.min(first * 2 ** this.timeouts, MAX_TIMEOUT_MS);
  }

  /** Without an acknowledgement, TCP begins again with the first segment. */
  expire() {
    this.timer = undefined;
    if (this.timeouts++ === 0 && this.roundTrip !== undefined) this.halveWindow();
    this.underWay = this.repairedAt = 0;
    this.window = 1;
    if (this.destroyed && this.timeouts > MAX_TIMEOUTS_OF_CLOSED) this.forget();
    else this.transmit();
  }

  halveWindow() {
    this.window = this.threshold = Math.max(MIN_THRESHOLD, Math.floor(this.window / 2));
  }

  take(kind, number, acknowledged, data) {
    if (kind === RESET) {
      this.forget();
      this.destroy(Object.assign(new Error("read ECONNRESET"), { code: "ECONNRESET" }));
      return;
    }
    this.hearAcknowledgement(acknowledged, kind);
    if (kind === ACKNOWLEDGEMENT) return;
    if (number >= this.expected) this.early.set(number, { kind, data });
    const ready = [];
    for (let next; (next = this.early.get(this.expected)); this.expected++) {
      this.early.delete(this.expected);
      ready.push(next);
    }
    this.unacknowledged += data.length;
    if (kind !== DATA || ready.length !== 1 || this.unacknowledged > SEGMENT_BYTES) this.acknowledge();
    else this.delay ??= setTimeout(() => this.acknowledge(), ACKNOWLEDGEMENT_DELAY_MS);
    for (const segment of ready) {
      if (segment.kind === DATA) this.push(segment.data);
      if (segment.kind === END) this.push(null);
    }
  }

  /** Usually the next segment to the peer has the acknowledgement. */
  acknowledge() {
    this.node.sendSegment(this.peer, this.name, ACKNOWLEDGEMENT, 0, this.expected);
    this.hasAcknowledged();
  }

  hasAcknowledged() {
    this.unacknowledged = 0;
    clearTimeout(this.delay);
    this.delay = undefined;
  }

  hearAcknowledgement(acknowledged, kind) {
    const count = acknowledged - this.acknowledged;
    if (count > 0) {
      if (this.roundTrip === undefined) {
        this.roundTrip = Date.now() - this.sentAt;
        this.window = FIRST_WINDOW;
        this.emit("connect");
      }
      // As in Linux, a window only widens if the sender uses more than half of it.
      if (2 * this.underWay > this.window && this.acknowledged >= this.repairedAt) {
        this.window += this.window < this.threshold ? count : count / this.window;
      }
      this.segments.splice(0, count);
      this.acknowledged = acknowledged;
      this.underWay = Math.max(0, this.underWay - count);
      this.timeouts = 0;
      clearTimeout(this.timer);
      this.timer = undefined;
      if (acknowledged < this.repairedAt) this.repeat(0);
      this.transmit();
      if (this.destroyed && this.segments.length === 0) this.forget();
    } else if (kind === ACKNOWLEDGEMENT && this.underWay > 0 && acknowledged >= this.repairedAt) {
      // With selective acknowledgements and RACK, Linux needs only one duplicate.
      this.halveWindow();
      this.repairedAt = acknowledged + this.underWay;
      this.repeat(0);
    }
  }

  forget() {
    clearTimeout(this.timer);
    clearTimeout(this.delay);
    this.written = [];
    this.segments = [];
    this.node.sockets.delete(`${this.peer} ${this.name}`);
  }

  _read() {}

  /** Linux joins small writes that follow each other immediately (tcp_autocorking). */
  _write(data, _, done) {
    if (this.written.push(data) === 1) queueMicrotask(() => this.flush());
    done();
  }

  flush() {
    const data = Buffer.concat(this.written.splice(0));
    for (let start = 0; start < data.length; start += SEGMENT_BYTES) this.queue(DATA, data.subarray(start, start + SEGMENT_BYTES));
  }

  _final(done) {
    this.flush();
    this.queue(END);
    done();
  }

  /** After the process has closed the socket, the kernel still sends the rest. */
  _destroy(error, done) {
    const isKnown = this.node.sockets.get(`${this.peer} ${this.name}`) === this;
    if (isKnown && !this.writableFinished) this._final(() => {});
    if (this.roundTrip === undefined || this.segments.length === 0) this.forget();
    done(error);
  }

  destroySoon() {
    this.end(() => this.destroy());
  }

  resetAndDestroy() {
    this.node.sendSegment(this.peer, this.name, RESET);
    this.forget();
    this.destroy();
  }

  /** libp2p's pings notice a silent peer earlier. */
  setTimeout() {}
}

class Server extends EventEmitter {
  listen(_, done) {
    this.node = rumormill.running();
    this.node.server = this;
    queueMicrotask(() => this.emit("listening"));
    if (done) this.once("listening", done);
  }

  address() {
    return { address: addressOf(this.node.me), port: PORT };
  }

  close() {
    this.node.server = undefined;
    queueMicrotask(() => this.emit("close"));
  }
}

net.connect = ({ host }) => new Socket(rumormill.running(), nodeAt(host), Math.floor(Math.random() * 2 ** 32), 0);
net.createServer = (_, onConnection) => new Server().on("connection", onConnection);
syncBuiltinESMExports();
