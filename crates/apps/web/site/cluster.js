// One cluster. After a change of the scenario, its old run stays visible until the new one has come as far.
import { Replay } from "./replay.js";
import * as simulator from "./simulator.js";

export class Cluster {
  replay = new Replay();
  #next;
  #end;
  #scenario;

  /** `fail` receives the sentence of an error. */
  constructor(fail) {
    this.fail = fail;
  }

  simulate(scenario, title) {
    if (scenario === this.#scenario) {
      (this.#next ?? this.replay).name = title;
      return;
    }
    this.stop();
    this.#scenario = scenario;
    const next = new Replay(title);
    this.#next = next;
    this.#end = simulator.simulate(scenario, (message) => {
      if (message.ended) {
        if (this.#next === next && !next.result) this.fail("rumormill has ended. Start it again, and reload this page.");
      } else if (message.problem) {
        this.#next = this.#scenario = undefined;
        this.fail(message.problem);
      } else {
        next.take(message);
      }
    });
  }

  /** Shows a recorded run. `ended` is called after its last message. */
  follow(run, isLive, ended) {
    this.replay = new Replay(run, isLive);
    simulator.follow(run, (message) => {
      this.replay.take(message);
      if (message.ended) ended();
    });
  }

  stop() {
    this.#end?.();
  }

  /** The time that a new run has reached. */
  get reached() {
    return this.#next?.reached ?? Infinity;
  }

  /** Shows the new run if it has reached this time. Returns whether there is nothing to wait for. */
  catchUp(now) {
    if (this.#next && (this.#next.reached >= now || this.#next.result)) {
      this.replay = this.#next;
      this.#next = undefined;
    }
    return !this.#next;
  }
}
