// The menu of a node. A click on a dot opens it, and so does the field with the number of the node.
import * as metrics from "./metrics.js";

const [menu, state, stop, field] = ["menu", "state", "stop", "node"].map((id) => document.getElementById(id));

/** The selected node, or `undefined`, and the panel in which it was selected. */
export const selected = { panel: undefined, node: undefined };

/** Selects a node, or nothing, and opens the menu below its dot. */
export function open(panel, node) {
  Object.assign(selected, { panel, node });
  field.value = node ?? "";
  const place = panel.chart.placeBelow(node);
  menu.togglePopover(place !== undefined);
  if (!place) return;
  show();
  menu.style.left = `${Math.max(0, Math.min(place.x, document.documentElement.clientWidth - menu.offsetWidth))}px`;
  menu.style.top = `${place.y}px`;
}

/** Shows the current state of the node. */
export function show() {
  if (selected.node === undefined) return;
  const { replay } = selected.panel.cluster;
  const text = metrics.node(replay, selected.node);
  if (state.textContent !== text) state.textContent = text;
  stop.disabled = !replay.nodes[selected.node]?.runs;
}
