// The time that the page shows, in milliseconds. The zero is that of the replay.

/** With the speed "auto", writes and false positives spread in slow motion, a cut has its real speed, and quiet times pass quickly. */
const [SLOW, REAL, QUICK] = [0.25, 1, 4];

/** With the speed "live", the page is this far behind a real cluster, whose changes arrive about once per second. */
const [BEHIND, BEHIND_MAX] = [1000, 3000];

export class Clock {
  now = 0;
  plays = true;
  speed = "auto";

  /** Moves on by this time of the page, but not beyond what the replay has reached. */
  advance(elapsed, replay) {
    if (!this.plays) return;
    if (this.speed === "live") {
      const { reached } = replay;
      this.moveTo(reached - this.now > BEHIND_MAX ? reached - BEHIND : this.now + elapsed, replay);
      return;
    }
    this.moveTo(this.now + elapsed * (this.speed === "auto" ? usual(replay) : Number(this.speed)), replay);
  }

  moveTo(time, replay) {
    this.now = Math.max(0, Math.min(time, replay.reached));
  }
}

/** The speed that shows what happens now. */
function usual(replay) {
  if (replay.spreads || replay.errs) return SLOW;
  return replay.cut ? REAL : QUICK;
}
