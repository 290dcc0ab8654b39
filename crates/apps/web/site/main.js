// Connects the controls of the page with the clusters.
import * as address from "./address.js";
import { Clock } from "./clock.js";
import * as menu from "./menu.js";
import { Panel } from "./panel.js";
import { valueOf, withEntry, withoutList, withValue } from "./scenario.js";
import * as story from "./story.js";
import { count, digits, duration } from "./units.js";
import { comparison } from "./metrics.js";
import { outline as outlineOf, start } from "./simulator.js";

// The key Enter in a form must not load the page again.
document.addEventListener("submit", (event) => event.preventDefault());

/** A simulation from an address starts without a question if it needs less memory. */
const MEMORY_BYTES_ASKED = 5e8;
const STEP_MS = 20;
const CUT_FOR = "20s";
/** What people may know the protocols from. */
const KNOWN = {
  "all-to-all": "each node tells all",
  cassandra: "Apache Cassandra",
  central: "one node tells all",
  chitchat: "Quickwit",
  foca: "Corrosion",
  gossipsub: "Ethereum",
  memberlist: "Consul, Serf",
  rumormill: "this project",
};

const element = (id) => document.getElementById(id);
const clock = new Clock();
const panels = [];
let { scenario, against } = address.read();
let accepted = scenario;
// The scenario without the clicks on the page.
let original = scenario;

const replays = () => panels.map(({ cluster }) => cluster.replay);
const outline = () => replays()[0].outline;

/** Simulates a scenario from the start. With the same seed, everything before the current time stays the same. */
function simulate(text, from = clock.now) {
  scenario = text;
  clock.now = from;
  element("problem").hidden = true;
  story.hide();
  while (panels.length > (against ? 2 : 1)) panels.pop().remove();
  while (panels.length < (against ? 2 : 1)) panels.push(new Panel(fail));
  const [other, key = "protocol"] = against.split("=").reverse();
  panels[0].cluster.simulate(text, valueOf(text, key));
  panels[1]?.cluster.simulate(compared(text), other);
  element("scenario").value = text;
  element("command").textContent = command();
  address.write({ scenario, against });
}

function fail(problem) {
  element("problem").textContent = problem;
  element("problem").hidden = false;
  element("news").textContent = "";
  scenario = accepted;
  if (panels[1] && !panels[1].cluster.replay.outline) {
    // The second protocol does not accept the scenario, and the first one must not wait for it.
    panels.pop().remove();
    against = element("against").value = "";
  }
}

/** The command that repeats the run in a terminal. */
function command() {
  if (against.includes("=")) return "rumormill compare scenario.toml";
  const own = valueOf(scenario, "protocol") ?? "rumormill";
  return against ? `rumormill compare scenario.toml --protocols ${own},${against}` : "rumormill run scenario.toml";
}

/** Adds a fault or a write at the current time. */
function add(list, entry, sentence) {
  // Faults and writes belong to the measured phase. The shown time can be later.
  const at = Math.min(Math.round(clock.now), outline().measure_ms - 1);
  simulate(withEntry(scenario, list, { at: `${at}ms`, ...entry }));
  element("news").textContent = `At ${duration(at)}, ${sentence}.`;
}

function crash(node) {
  // A second click can come before the new run has crashed the node.
  if (scenario.includes(`kind = "crash"\nnodes = [${node}]\n`)) return;
  if (replays()[0].nodes[node]?.runs) add("fault", { kind: "crash", nodes: [node] }, `node ${node} crashes`);
}

element("node").onchange = ({ target }) => menu.open(panels[0], target.value ? Number(target.value) : undefined);
element("stop").onclick = () => crash(menu.selected.node);
element("tell").onclick = () => {
  const { panel, node } = menu.selected;
  story.tell(panel === panels[0] ? scenario : compared(scenario), node);
};
element("crash").onclick = () => {
  const running = Object.keys(replays()[0].nodes).filter((id) => replays()[0].nodes[id].runs);
  crash(Number(running[Math.floor(Math.random() * running.length)]));
};
element("cut").onclick = () => {
  const half = Math.floor(outline().settings["cluster.nodes"] / 2);
  add("fault", { kind: "partition", nodes: `0-${half - 1}`, for: CUT_FOR }, "the network between two halves of the cluster fails for 20 s");
};
element("write").onclick = () => add("write", {}, "a node gets news");
element("again").onclick = () => simulate(original, 0);
element("run").onclick = () => {
  original = element("scenario").value;
  simulate(original, 0);
};
element("copy").onclick = () => {
  // In single quotes, a shell executes nothing that a scenario from a link contains.
  const quoted = scenario.trimEnd().replaceAll("'", `'\\''`);
  navigator.clipboard.writeText(`printf '%s\\n' '${quoted}' >scenario.toml\n${command()}\n`);
};

for (const control of document.querySelectorAll("[data-key]")) {
  control.onchange = () => {
    const value = Number.isNaN(Number(control.value)) ? control.value : Number(control.value);
    const changed = (text) => {
      // A topology replaces the zones of the text.
      const rest = control.id === "topology" ? withoutList(withoutList(text, "zones"), "network.between") : text;
      return withValue(rest, control.dataset.key, value);
    };
    original = changed(original);
    simulate(changed(scenario), 0);
  };
}
element("against").onchange = ({ target }) => {
  against = target.value;
  simulate(scenario);
};

/** Shows the values of the scenario in the controls. */
function showOutline({ settings, protocols, topologies }) {
  const names = protocols.map((name) => new Option(KNOWN[name] ? `${name} (${KNOWN[name]})` : name, name));
  if (element("protocol").length === 0) element("protocol").append(...names);
  if (element("topology").length === 0) element("topology").append(...topologies.map((name) => new Option(name)));
  if (element("against").length === 1) element("against").append(...names.map((name) => name.cloneNode(true)));
  if (![...element("against").options].some(({ value }) => value === against)) element("against").add(new Option(against));
  element("against").value = against;
  for (const control of document.querySelectorAll("[data-key]")) {
    const value = settings[control.dataset.key];
    if (![...control.options].some((option) => option.value === value)) control.add(new Option(value));
    control.value = value;
  }
  // Regions have their own distances.
  document.querySelector("[data-key='network.latency']").disabled = settings.topology !== "none";
}

function play(plays) {
  clock.plays = plays;
  element("play").textContent = plays ? "Pause" : "Play";
}
function step() {
  play(false);
  clock.moveTo(clock.now + STEP_MS, replays());
}
element("play").onclick = () => play(!clock.plays);
element("step").onclick = step;
element("speed").onchange = ({ target }) => (clock.speed = target.value);
element("time").oninput = ({ target }) => {
  // A live clock would go back to the present.
  if (clock.speed === "live") play(false);
  clock.moveTo(Number(target.value), replays());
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
  panels.forEach((panel) => panel.show(clock.now));
}
onbeforeprint = () => print(true);
onafterprint = () => print(false);

function playLive() {
  element("speed").add(new Option("as it happens", "live"));
  clock.speed = element("speed").value = "live";
}

/** Shows runs that the page cannot change. */
function showRuns({ runs, live }) {
  document.body.classList.add("recorded");
  for (const run of runs) {
    panels.push(new Panel(fail));
    panels.at(-1).cluster.follow(run, live, () => live && followNext());
  }
}

/** Waits for the next variant or run. The server ends with the last one. */
async function followNext() {
  for (;;) {
    const next = await fetch("start.json").then((answer) => answer.json(), () => undefined);
    if (!next) {
      element("news").textContent = "The run has ended.";
      return;
    }
    if (next.number !== start.number) location.reload();
    await new Promise((done) => setTimeout(done, 300));
  }
}

/** Marks cuts and false deaths below the slider. */
let marked = "";
function showMarks(end) {
  const [{ cuts, falseDeaths }] = replays();
  const marks = [...cuts.map((time) => ["cut", time]), ...falseDeaths.map((time) => ["death", time])];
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

function simulating() {
  const reached = Math.max(0, Math.min(...panels.map(({ cluster }) => cluster.reached)));
  return `simulating: ${Math.floor(reached / 1000)} of ${Math.ceil(clock.now / 1000)} s`;
}

let last = performance.now();
let shown;
/** The node with which the page opens, until it has a dot. */
let first = start.node;
function frame(time) {
  // All panels wait for the slowest new run.
  const ready = panels.map(({ cluster }) => cluster.catchUp(clock.now)).every(Boolean);
  element("waits").hidden = ready;
  if (!ready) element("waits").textContent = simulating();
  if (ready) clock.advance(time - last, replays());
  last = time;
  if (replays().every((replay) => replay.outline)) {
    if (shown !== outline()) {
      shown = outline();
      accepted = scenario;
      showOutline(shown);
      if (start.live && shown.real_time) playLive();
    }
    panels.forEach((panel) => panel.show(clock.now));
    menu.show();
    if (first !== undefined && panels[0].chart.placeBelow(first)) {
      menu.open(panels[0], first);
      first = undefined;
    }
    const isCompared = panels.length > 1 && replays().every(({ result }) => result);
    element("comparison").textContent = isCompared ? comparison(replays()) : "";
    const end = Math.max(...replays().map(({ end }) => end));
    element("time").max = end;
    showMarks(end);
    element("time").value = clock.now;
    element("clock").textContent = `${(clock.now / 1000).toFixed(2)} s`;
  }
  requestAnimationFrame(frame);
}
/** The scenario of the second panel. */
function compared(text) {
  const [other, key = "protocol"] = against.split("=").reverse();
  return withValue(text, key, other);
}

/** A link can come from anybody, so the user decides about a large simulation. */
async function isWanted() {
  if (scenario === address.first.scenario && against === address.first.against) return true;
  const texts = against ? [scenario, compared(scenario)] : [scenario];
  const outlines = (await Promise.all(texts.map(outlineOf))).filter(Boolean);
  const bytes = outlines.reduce((sum, outline) => sum + outline.memory_bytes, 0);
  if (!(bytes > MEMORY_BYTES_ASKED)) return true;
  const nodes = count(Number(outlines[0].settings["cluster.nodes"]));
  return confirm(`This address simulates ${nodes} nodes, which needs about ${digits(bytes / 1e9)} GB of memory. Start it?`);
}

// Somebody opened another link in the same window.
onhashchange = () => location.reload();
if (start.at_ms !== undefined) {
  clock.now = start.at_ms;
  play(false);
}
if (start.runs) {
  showRuns(start);
} else {
  if (!(await isWanted())) {
    ({ scenario, against } = address.first);
    original = accepted = scenario;
  }
  simulate(scenario);
}
requestAnimationFrame(frame);
