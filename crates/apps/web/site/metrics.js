// The metrics beside the chart.
import { count, duration, rate } from "./units.js";

/** With more members that are believed dead, only their number is shown. */
const LISTED = 3;

export function now({ nodes, write, running, traffic, cut }) {
  const until = cut?.until_ms ? ` until ${duration(cut.until_ms)}` : "";
  const after = write?.after ?? {};
  const news = write ? `Node ${write.writer} has news. ${count(write.holders)} of ${count(running)} nodes know it.` : "No news yet.";
  return {
    news: cut ? `${news} ${some(cut.nodes.length, "node")} and all others cannot reach each other${until}.` : news,
    half: duration(after[50]),
    most: duration(after[99]),
    all: duration(after[100]),
    traffic: rate(traffic),
    dead: dead(nodes, running),
  };
}

/** The number of a node, and its region if there are regions. */
export function name({ outline }, id) {
  const zone = outline?.zones[outline.zone_of_nodes[id]];
  return `Node ${id}${zone ? ` in ${zone}` : ""}`;
}

/** The state of a node, and what the others believe about it. */
export function node(replay, id) {
  const { runs, suspectedBy, deadBy } = replay.nodes[id] ?? {};
  const beliefs = [suspectedBy && ` Suspected by ${some(suspectedBy, "node")}.`, deadBy && ` Believed dead by ${some(deadBy, "node")}.`];
  return `${name(replay, id)} ${runs ? "runs" : "does not run"}.${beliefs.filter(Boolean).join("")}`;
}

function dead(nodes, running) {
  const believed = nodes.filter(({ deadBy }) => deadBy > 0);
  const suspects = nodes.filter(({ suspectedBy }) => suspectedBy > 0).length;
  if (believed.length === 0) return suspects > 0 ? `nobody yet, but ${count(suspects)} suspected` : "nobody";
  if (believed.length > LISTED) {
    const wrong = believed.filter(({ runs }) => runs).length;
    const right = believed.length - wrong;
    return [right && some(right, "crashed node"), wrong && some(wrong, "running node")].filter(Boolean).join(" and ");
  }
  return believed
    .map(({ id, deadBy, runs }) => {
      const by = deadBy >= running - runs ? "all" : some(deadBy, "node");
      return `node ${id} by ${by}${runs ? ", but it runs" : ""}`;
    })
    .join("; ");
}

const some = (number, what) => `${count(number)} ${what}${number === 1 ? "" : "s"}`;
