// The protocol of heartbeat.py for Node.js.
//
// rumormill run --preset crash --nodes 100 --library "node examples/library/heartbeat.js"
"use strict";

const rumormill = require("./rumormill.js");

class Node extends rumormill.Node {
  start(members) {
    this.period = 1_000 * (rumormill.settings.interval ?? 1);
    this.beats = 0;
    // By member: its generation, its last heartbeat, and the time when that was news. A dead member has no time.
    this.table = new Map(members.map((member) => [member, [0, 0, Date.now()]]));
    this.writes = [];
    setInterval(() => this.beat(), this.period);
  }

  beat() {
    this.beats += 1;
    for (const [member, entry] of this.table) {
      if (entry[2] !== null && Date.now() - entry[2] > 8 * this.period) {
        entry[2] = null;
        this.dead(member);
      }
    }
    const live = [...this.table.keys()].filter((member) => this.table.get(member)[2] !== null);
    const beats = live.map((member) => [member, ...this.table.get(member).slice(0, 2)]);
    beats.push([this.me, this.generation, this.beats]);
    const news = JSON.stringify([beats, this.writes.slice(-10)]);
    for (let i = 0; i < 3 && live.length > 0; i++) {
      const [to] = live.splice(Math.floor(Math.random() * live.length), 1);
      this.send(to, news, "heartbeat");
    }
  }

  receive(sender, data) {
    const [beats, writes] = JSON.parse(data);
    for (const [member, generation, beat] of beats) {
      const known = this.table.get(member);
      const isNews = !known || generation > known[0] || (generation === known[0] && beat > known[1]);
      if (member === this.me || !isNews) continue;
      if (!known || known[2] === null || generation > known[0]) this.alive(member, generation);
      this.table.set(member, [generation, beat, Date.now()]);
    }
    for (const [writer, count] of writes) {
      if (this.writes.some((write) => write[0] === writer && write[1] === count)) continue;
      this.writes.push([writer, count]);
      this.hasWrite([writer, count]);
    }
  }

  write() {
    // Only the ID is gossiped, so hasWrite gets no value and results say "not checked".
    this.writes.push(this.writeId);
  }
}

rumormill.run(Node, "lacks suspected");
