// The menu of a node. A click on a dot opens it, and so does the field with the number of the node.
import * as metrics from "./metrics.js";

const [menu, state, field] = ["menu", "state", "node"].map((id) => document.getElementById(id));

/** The selected node, or `undefined`. */
export let selected;

/** Selects a node, or nothing, and opens the menu below its dot. */
export function open(panel, node) {
  selected = node;
  field.value = node ?? "";
  const place = panel.chart.placeBelow(node);
  menu.togglePopover(place !== undefined);
  if (!place) return;
  show(panel.replay);
  menu.style.left = `${Math.max(0, Math.min(place.x, document.documentElement.clientWidth - menu.offsetWidth))}px`;
  menu.style.top = `${place.y}px`;
}

/** Shows the current state of the node. */
export function show(replay) {
  if (selected === undefined) return;
  const text = metrics.node(replay, selected);
  if (state.textContent !== text) state.textContent = text;
}
