// Runs a protocol in JavaScript as nodes of rumormill, in virtual time. Copy this file. It needs only Node.js 20.15.
//
//     const rumormill = require("./rumormill.js"); // before your library
//
//     class Node extends rumormill.Node {
//       start(members) {}         // numbers of the members that this node knows
//       receive(sender, data) {}  // bytes of another node
//       write(key, value) {}      // the user writes a value
//     }
//
//     rumormill.run(Node);
//
// Start it with `rumormill run --preset crash --nodes 100 --library "node my_protocol.js"`. This file replaces setTimeout, setInterval, Date,
// Math.random and their relatives, also for the libraries that you load after it. So the same seed gives the same run. Time stands still while
// your code and its promises run. Do not wait for files, threads or real sockets.
"use strict";

const crypto = require("node:crypto");
const { syncBuiltinESMExports } = require("node:module");
const { crc32 } = require("node:zlib");

const NS_PER_MS = 1e6;
// Libraries can mistake a time near 0 for a missing one.
const FIRST_DATE = Date.UTC(2026, 0);

const read = new Set();

/**
 * All keys of [node] in the scenario, as text. rumormill reports those that no node looks up. The prototype sees
 * the lookups of keys that aren't set.
 */
const settings = Object.create(new Proxy({}, { get: (object, name) => note(name) ?? object[name] }));

function define(name, value) {
  const get = () => note(name) ?? value;
  const set = (other) => (value = other);
  Object.defineProperty(settings, name, { get, set, enumerable: true, configurable: true });
}

function note(name) {
  // The settings arrive after the adapter's own imports have run.
  if (typeof name !== "string" || read.has(name) || Object.keys(settings).length === 0) return;
  read.add(name);
  stdout.write(`reads ${name}\n`);
}
const nodes = new Map(); // all running nodes by number
const realImmediate = setImmediate;
const { stdout } = process;
let now = 0; // in nanoseconds
let running = null; // the node whose code runs
let said = [];
let connections = 0;
let timers = []; // the next one is the last

class Node {
  /** The node starts. All nodes start together, or this node joins through these members (this.joins). */
  start(members) {}

  /** A datagram, request or nonempty answer has arrived. */
  receive(sender, data) {}

  /** A request to this node has failed. */
  failed(to) {}

  /** The user writes a value at this node. Spread it with this.writeId, and call hasWrite where it arrives. */
  write(key, value) {}

  /** The node says goodbye. Without a method of your own, it only falls silent. */
  leave() {
    nodes.delete(this.me);
  }

  /** Sends bytes over UDP. Results split the traffic by category: probe, ack, updates, delta, heartbeat, other and more. */
  send(to, data, cause = "other") {
    this.say("packet", to, cause, Buffer.from(data).toString("base64"));
  }

  /** Sends bytes of any length over a new TCP connection. */
  request(to, data, cause = "other") {
    this.say("request", to, ++connections, cause, Buffer.from(data).toString("base64"));
  }

  /** Responds to the request that `receive` is handling, over the same connection. */
  answer(data, cause = "other") {
    if (this.pendingAnswer?.length !== 0) throw new Error("there is no request to answer");
    this.pendingAnswer = [cause, Buffer.from(data).toString("base64")];
  }

  /** This node considers a member alive. Say it for each change, and for each new generation. */
  alive(member, generation = 0) {
    this.say("alive", member, generation);
  }

  suspected(member) {
    this.say("suspected", member);
  }

  dead(member) {
    this.say("dead", member);
  }

  left(member) {
    this.say("left", member);
  }

  /**
   * Reports that another node's write has arrived. writeId is the writer's this.writeId, and value is the bytes that arrived. Without it,
   * rumormill can't check that they are the written ones.
   */
  hasWrite(writeId, value) {
    const checksum = value === undefined ? [] : [crc32(value)];
    this.say("received", ...writeId, ...checksum);
  }

  say(what, ...words) {
    // A crashed node is silent, even if its promises still run.
    if (nodes.get(this.me) === this) said.push([what, this.me, ...words].join(" "));
  }
}

/**
 * Runs nodes of this class until rumormill ends. Declarations describe the library, such as "keeps state", "settings mode interval" or
 * "lacks suspected". docs/reference/line-protocol.md lists them all.
 */
async function run(Class, ...declarations) {
  declarations.forEach((line) => stdout.write(`${line}\n`));
  for await (const line of inputs()) {
    const [word, first, ...rest] = line.split(" ");
    const node = nodes.get(Number(first));
    if (word === "version") {
      forget();
    } else if (word === "set") {
      define(first, rest.join(" "));
    } else if (word === "start") {
      const [generation, seed, how, ...known] = rest;
      const me = Number(first);
      const members = how === "warm" ? [...Array(Number(known[0])).keys()] : known.map(Number);
      const born = new Class();
      const joins = how === "join";
      Object.assign(born, { me, generation: Number(generation), random: generator(seed), joins, isWarming: !joins, held: null });
      nodes.set(me, born);
      await act(born, async () => {
        await born.start(members.filter((member) => member !== me));
        born.isWarming = false;
      });
    } else if (word === "run") {
      await runUntil(Number(first));
    } else if (word === "stop") {
      nodes.delete(Number(first));
    } else if (word === "leave" && node) {
      await act(node, () => node.leave());
    } else if (word === "packet" && node) {
      await act(node, () => node.receive(Number(rest[0]), Buffer.from(rest[1] ?? "", "base64")));
    } else if (word === "request" && node) {
      await serve(node, ...rest);
    } else if (word === "answer" && node && rest[2]) {
      await act(node, () => node.receive(Number(rest[0]), Buffer.from(rest[2], "base64")));
    } else if (word === "failed" && node) {
      await act(node, () => node.failed(Number(rest[0])));
    } else if (word === "put" && node) {
      node.writeId = [node.me, Number(rest[0])];
      await act(node, () => node.write(rest[1], Buffer.from(rest[2] ?? "", "base64")));
    } else if (word === "pause" && node) {
      node.held = [];
    } else if (word === "resume" && node?.held) {
      node.held.forEach((timer) => timer.wake(now));
      node.held = null;
    }
  }
  process.exit();
}

/** Handles a request. Its answer, which may be empty, has to precede any new request to the sender. */
async function serve(node, sender, connection, data = "") {
  const position = said.length;
  node.pendingAnswer = [];
  await act(node, () => node.receive(Number(sender), Buffer.from(data, "base64")));
  const [cause = "other", answer = ""] = node.pendingAnswer;
  said.splice(position, 0, `answer ${node.me} ${sender} ${connection} ${cause} ${answer}`);
  node.pendingAnswer = null;
}

/** A new run begins. */
function forget() {
  nodes.clear();
  for (const name of Object.keys(settings)) delete settings[name];
  read.clear();
  stdout.write("reads\n");
  now = 0;
  said = [];
  timers = [];
}

async function* inputs() {
  let text = "";
  for await (const chunk of process.stdin.setEncoding("utf8")) {
    const lines = (text + chunk).split("\n");
    text = lines.pop();
    yield* lines;
  }
}

/** Runs code of a node, and all promises that it fulfils. */
async function act(node, code) {
  running = node;
  code();
  await new Promise((done) => realImmediate(done));
  running = null;
}

/** Lets time go on until a node says something, but not beyond `end`. */
async function runUntil(end) {
  while (said.length === 0 && timers.length > 0 && timers.at(-1).at <= end) {
    const { at, timer } = timers.pop();
    const { node } = timer;
    if (timer.at !== at || (node && nodes.get(node.me) !== node)) continue;
    if (node?.held) {
      node.held.push(timer);
      continue;
    }
    now = at;
    timer.at = null;
    if (timer.repeats) timer.refresh();
    await act(node, () => timer.callback(...timer.values));
  }
  if (said.length === 0) now = end;
  stdout.write([...said, `at ${now}\n`].join("\n"));
  said = [];
}

/** What setTimeout returns. The timer belongs to the node that sets it, and ends with this node. */
class Timer {
  constructor(callback, ms, values, repeats) {
    Object.assign(this, { callback, ms: Math.max(1, Math.trunc(ms) || 1), values, repeats, node: running });
    // Nodes that start together are a cluster that has run for long. So their intervals are not in step.
    this.wake(now + Math.ceil(this.ms * NS_PER_MS * (repeats && running?.isWarming ? Math.random() : 1)));
  }

  refresh() {
    return this.wake(now + this.ms * NS_PER_MS);
  }

  wake(at) {
    this.at = at;
    let [low, high] = [0, timers.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (timers[middle].at > at) low = middle + 1;
      else high = middle;
    }
    timers.splice(low, 0, { at, timer: this });
    return this;
  }

  ref() {
    return this;
  }

  unref() {
    return this;
  }
}

/** Random numbers from 0 to 1, always the same ones for a seed (xorshift32). */
function generator(seed) {
  let state = Number(BigInt(seed) % 0xffffffffn) + 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}

function fillRandomly(array) {
  const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
  for (let i = 0; i < bytes.length; i++) bytes[i] = Math.random() * 256;
  return array;
}

function randomBytes(length, callback) {
  const bytes = fillRandomly(Buffer.alloc(length));
  if (callback) queueMicrotask(() => callback(null, bytes));
  return bytes;
}

function randomUUID() {
  const hex = randomBytes(16).toString("hex");
  return [hex.slice(0, 8), hex.slice(8, 12), `4${hex.slice(13, 16)}`, `8${hex.slice(17, 20)}`, hex.slice(20)].join("-");
}

function clear(timer) {
  if (timer) timer.at = null;
}

const RealDate = Date;
const milliseconds = () => now / NS_PER_MS;
const beforeAllNodes = generator(0);

globalThis.Date = class Date extends RealDate {
  constructor(...values) {
    super(...(values.length > 0 ? values : [Date.now()]));
  }

  static now() {
    return FIRST_DATE + Math.floor(milliseconds());
  }
};
globalThis.setTimeout = (callback, ms, ...values) => new Timer(callback, ms, values, false);
globalThis.setInterval = (callback, ms, ...values) => new Timer(callback, ms, values, true);
globalThis.setImmediate = (callback, ...values) => new Timer(callback, 0, values, false);
globalThis.clearTimeout = globalThis.clearInterval = globalThis.clearImmediate = clear;
performance.now = milliseconds;
process.hrtime.bigint = () => BigInt(now);
AbortSignal.timeout = (ms) => {
  const controller = new AbortController();
  setTimeout(() => controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError")), ms);
  return controller.signal;
};
Math.random = () => (running?.random ?? beforeAllNodes)();
Object.assign(globalThis.crypto, { getRandomValues: fillRandomly, randomUUID });
Object.assign(crypto, { randomBytes, randomFillSync: fillRandomly, randomUUID });
// Only rumormill's lines belong to stdout, not those of console.log.
Object.defineProperty(process, "stdout", { value: process.stderr });
syncBuiltinESMExports();

module.exports = { Node, run, settings, nodes, running: () => running };
