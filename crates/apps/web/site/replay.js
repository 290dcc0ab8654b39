// The state of all nodes at any time of a run. The server streams the changes, and `seek` applies them.
// Times count in milliseconds from the start of the measured phase, or from the boot if real nodes run now.

// The kinds of changes, as in crates/apps/web/src/changes.rs.
const [STARTED, STOPPED, WROTE, RECEIVED, SUSPECTED, DEAD, MEASURED, TRAFFIC] = Array(8).keys();
const NUMBERS_PER_CHANGE = 4;

/** A false positive is shown slowly from this time before it, and for at most this time. */
const [NEAR_MS, LONG_MS] = [300, 2000];

export class Replay {
  outline;
  /** The run has reached this time. */
  reached = -Infinity;
  #began;
  #parts = [];
  #until = 0;
  isOver = false;
  #stopped = new Set();
  /** The running nodes that others believe dead, at the end of the known changes. */
  #falsePositives = new Set();
  /** The times since the run began at which there were any. */
  #mistakes = [];

  constructor() {
    this.#reset();
  }

  #reset() {
    this.now = -Infinity;
    this.nodes = [];
    this.running = 0;
    /** The newest write, and the times that it took to reach these shares of the running nodes. */
    this.write = undefined;
    this.traffic = 0;
    this.next = { part: 0, place: 0 };
  }

  /** Takes a message from the server. */
  take({ outline, until, changes }) {
    if (outline) this.outline = outline;
    const numbers = Uint32Array.from(changes.flat());
    this.#until = until;
    if (numbers.length > 0) this.#parts.push(numbers);
    this.#findMistakes(numbers);
    this.#began ??= startOfMeasurement(numbers);
    if (this.#zero !== undefined) this.reached = until - this.#zero;
  }

  /** Marks the end of the stream. */
  finish() {
    this.isOver = true;
    // A run that ended early may have no measured phase.
    this.#began ??= 0;
    this.reached = this.#until - this.#zero;
  }

  /** The first time that the page shows, since the run began. */
  get #zero() {
    return this.outline?.real_time ? 0 : this.#began;
  }

  #findMistakes(changes) {
    for (let place = 0; place < changes.length; place += NUMBERS_PER_CHANGE) {
      const [at, kind, id, value] = changes.slice(place, place + NUMBERS_PER_CHANGE);
      if (kind !== STARTED && kind !== STOPPED && kind !== DEAD) continue;
      if (kind === STARTED) this.#stopped.delete(id);
      if (kind === STOPPED) this.#stopped.add(id);
      const hadAny = this.#falsePositives.size > 0;
      if (kind === DEAD && value > 0 && !this.#stopped.has(id)) this.#falsePositives.add(id);
      else this.#falsePositives.delete(id);
      const hasAny = this.#falsePositives.size > 0;
      if (hasAny && !hadAny) this.#mistakes.push({ from: at, until: Infinity });
      if (hadAny && !hasAny) this.#mistakes.at(-1).until = at;
    }
  }

  /** The times at which running nodes were believed dead, as far as the run is known. */
  get falsePositives() {
    const zero = this.#zero;
    return this.#mistakes.map(({ from, until }) => ({ from: from - zero, until: Math.min(until - zero, this.reached) }));
  }

  /** The times of all cuts. */
  get cuts() {
    const later = this.#began - this.#zero;
    return (this.outline?.cuts ?? []).map((cut) => ({ from: cut.from_ms + later, until: (cut.until_ms ?? Infinity) + later }));
  }

  /** Whether a running node was just declared dead, or will be soon. */
  get errs() {
    return this.falsePositives.some(({ from, until }) => from - NEAR_MS < this.now && this.now < Math.min(until, from + LONG_MS) + NEAR_MS);
  }

  /** The last time of the run, as far as it is known. */
  get end() {
    return this.isOver ? this.reached : Math.max(this.reached, this.outline?.measure_ms ?? 0);
  }

  /** The partition at the current time. */
  get cut() {
    const now = this.now + this.#zero - this.#began;
    return this.outline?.cuts.find(({ from_ms, until_ms }) => from_ms <= now && now < (until_ms ?? Infinity));
  }

  /** Whether the newest write is still on its way. */
  get spreads() {
    return this.write !== undefined && this.write.holders < this.running && this.now - this.write.at < 3000;
  }

  seek(now) {
    if (now < this.now) this.#reset();
    this.now = now;
    const { next } = this;
    const zero = this.#zero;
    while (next.part < this.#parts.length) {
      const changes = this.#parts[next.part];
      for (; next.place < changes.length; next.place += NUMBERS_PER_CHANGE) {
        const at = changes[next.place] - zero;
        if (at > now) return;
        this.#apply(at, changes[next.place + 1], changes[next.place + 2], changes[next.place + 3]);
      }
      Object.assign(next, { part: next.part + 1, place: 0 });
    }
  }

  #apply(at, kind, id, value) {
    const node = (this.nodes[id] ??= { id, runs: false, has: false, suspectedBy: 0, deadBy: 0 });
    if (kind === STARTED || kind === STOPPED) {
      this.running += (kind === STARTED) - node.runs;
      if (node.has) this.write.holders -= 1;
      Object.assign(node, { runs: kind === STARTED, has: false });
    } else if (kind === WROTE) {
      // Nodes that join later can leave gaps in the numbers, which forEach skips.
      this.nodes.forEach((other) => (other.has = false));
      this.write = { number: value, writer: id, at, holders: 0, after: {} };
      this.#give(node, at);
    } else if (kind === RECEIVED && value === this.write?.number && !node.has) {
      this.#give(node, at);
    } else if (kind === SUSPECTED) {
      node.suspectedBy = value;
    } else if (kind === DEAD) {
      node.deadBy = value;
    } else if (kind === TRAFFIC) {
      this.traffic = value;
    }
  }

  #give(node, at) {
    const { write, running } = this;
    node.has = true;
    write.holders += 1;
    for (const percent of [50, 99, 100]) {
      if (write.holders >= (running * percent) / 100) write.after[percent] ??= at - write.at;
    }
  }
}

/** The time at which the measured phase began, if these changes contain it. */
function startOfMeasurement(changes) {
  for (let place = 0; place < changes.length; place += NUMBERS_PER_CHANGE) {
    if (changes[place + 1] === MEASURED) return changes[place];
  }
}
