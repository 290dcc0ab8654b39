// Streams the current variant from the server (crates/apps/rumormill/src/watch.rs) and wires up the playback controls.
import { Clock } from "./clock.js";
import * as menu from "./menu.js";
import { Panel } from "./panel.js";
import { Replay } from "./replay.js";

// The key Enter in a form must not load the page again.
document.addEventListener("submit", (event) => event.preventDefault());

const STEP_MS = 20;
const POLL_MS = 300;

const element = (id) => document.getElementById(id);
const clock = new Clock();
const replay = new Replay();
const panel = new Panel(document.querySelector("section"), replay);

element("node").onchange = ({ target }) => menu.open(panel, target.value ? Number(target.value) : undefined);

function play(plays) {
  clock.plays = plays;
  element("play").textContent = plays ? "Pause" : "Play";
}
function step() {
  play(false);
  clock.moveTo(clock.now + STEP_MS, replay);
}
element("play").onclick = () => play(!clock.plays);
element("step").onclick = step;
element("speed").onchange = ({ target }) => (clock.speed = target.value);
element("time").oninput = ({ target }) => {
  // A live clock would go back to the present.
  if (clock.speed === "live") play(false);
  clock.moveTo(Number(target.value), replay);
};
onkeydown = (pressed) => {
  if (pressed.target.closest("button, select, input, textarea, summary, a")) return;
  if (pressed.key === " ") play(!clock.plays);
  else if (pressed.key === "ArrowRight") step();
  else return;
  pressed.preventDefault();
};

/** Paper is white, so a dark page is printed in the colours of the light one. */
function print(isPrinted) {
  document.documentElement.classList.toggle("printed", isPrinted);
  panel.show(clock.now);
}
onbeforeprint = () => print(true);
onafterprint = () => print(false);

function playLive() {
  element("speed").add(new Option("as it happens", "live"));
  clock.speed = element("speed").value = "live";
}

/** The sequence number of the running variant, or `undefined` once the server has shut down. */
const currentVariant = () => fetch("variant").then((response) => response.json()).catch(() => undefined);

/** Feeds the replay until the variant ends. Each line of the response is one message. */
async function readChanges() {
  const response = await fetch("changes");
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      const message = JSON.parse(line);
      replay.take(message);
      if (message.outline?.real_time) playLive();
    }
  }
}

/** Shows the current variant, then reloads the page for the next one. */
async function follow() {
  const shown = await currentVariant();
  // If the connection breaks, keep showing what has arrived.
  await readChanges().catch(() => {});
  replay.finish();
  for (;;) {
    const current = await currentVariant();
    if (current === undefined) break;
    if (current !== shown) return location.reload();
    await new Promise((done) => setTimeout(done, POLL_MS));
  }
  element("news").textContent = "The run has ended.";
}

/** Marks cuts and false positives below the slider. */
let marked = "";
function showMarks(end) {
  const { cuts, falsePositives } = replay;
  const marks = [...cuts.map((time) => ["cut", time]), ...falsePositives.map((time) => ["death", time])];
  const seen = JSON.stringify([marks, end]);
  if (seen === marked) return;
  marked = seen;
  element("marks").replaceChildren(
    ...marks.map(([kind, { from, until }]) => {
      const mark = document.createElement("span");
      mark.className = `mark ${kind}`;
      mark.style.left = `${(100 * Math.max(0, from)) / end}%`;
      mark.style.width = `${(100 * Math.max(0, Math.min(until, end) - Math.max(0, from))) / end}%`;
      return mark;
    }),
  );
}

let last = performance.now();
function frame(time) {
  clock.advance(time - last, replay);
  last = time;
  if (replay.outline) {
    panel.show(clock.now);
    menu.show(replay);
    element("time").max = replay.end;
    showMarks(replay.end);
    element("time").value = clock.now;
    element("clock").textContent = `${(clock.now / 1000).toFixed(2)} s`;
  }
  requestAnimationFrame(frame);
}

follow();
requestAnimationFrame(frame);
