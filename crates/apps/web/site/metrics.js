// The metrics beside a chart. `now` are those of the current time, and `whole` those of the whole run.
import { count, digits, duration, rate } from "./units.js";

/** With more members that are believed dead, only their number is shown. */
const LISTED = 3;

export function now({ title, nodes, write, running, traffic, cut }) {
  const until = cut?.until_ms ? ` until ${duration(cut.until_ms)}` : "";
  const after = write?.after ?? {};
  const news = write ? `Node ${write.writer} has news. ${count(write.holders)} of ${count(running)} nodes know it.` : "No news yet.";
  return {
    title,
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

export function whole(result) {
  const [{ bandwidth, convergence, detection }] = result.variants;
  const median = ({ count, p50 }) => (count > 0 ? duration(p50 / 1000) : "–");
  return {
    spread: median(convergence.t100_us),
    detected: median(detection.all_dead_us),
    cost: rate(bandwidth.wire_bytes_per_node_per_second.mean),
    wrong: count(detection.false_deaths),
  };
}

/** One sentence about two finished runs. */
export function comparison(replays) {
  const [one, other] = replays
    .map(({ title, result }) => [title, result.variants[0].bandwidth.wire_bytes_per_node_per_second.mean])
    .sort(([, one], [, other]) => other - one);
  return `In the whole run, each node sent ${digits(one[1] / other[1])} times as many bytes with ${one[0]} as with ${other[0]}.`;
}
