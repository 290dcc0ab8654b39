// The time that the page shows, in milliseconds. The zero is that of the replays.

/** With the speed "auto", writes and false deaths spread in slow motion, a cut has its real speed, and quiet times pass quickly. */
const [SLOW, REAL, QUICK] = [0.25, 1, 4];

/** With the speed "live", the page is this far behind a real cluster, whose changes arrive about once per second. */
const [BEHIND, BEHIND_MAX] = [1000, 3000];

export class Clock {
  now = 0;
  plays = true;
  speed = "auto";

  /** Moves on by this time of the page, but not beyond what all replays have reached. */
  advance(elapsed, replays) {
    if (!this.plays) return;
    if (this.speed === "live") {
      const reached = Math.min(...replays.map((replay) => replay.reached));
      this.moveTo(reached - this.now > BEHIND_MAX ? reached - BEHIND : this.now + elapsed, replays);
      return;
    }
    this.moveTo(this.now + elapsed * (this.speed === "auto" ? usual(replays) : Number(this.speed)), replays);
  }

  moveTo(time, replays) {
    // A run that is over does not hold up the others.
    const reached = Math.min(...replays.map((replay) => (replay.isOver ? Infinity : replay.reached)));
    // A new run has not begun yet.
    if (reached === -Infinity) return;
    const end = Math.max(...replays.map((replay) => replay.reached));
    this.now = Math.max(0, Math.min(time, reached, end));
  }
}

/** The speed that shows what happens now. */
function usual(replays) {
  if (replays.some((replay) => replay.spreads || replay.errs)) return SLOW;
  return replays.some((replay) => replay.cut) ? REAL : QUICK;
}
