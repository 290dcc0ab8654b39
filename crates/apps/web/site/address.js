// The address of the page holds the scenario, so that a link shows the same run.
import { EXAMPLE } from "./scenario.js";
import { start } from "./simulator.js";

/** What the page shows without an address. */
export const first = { scenario: start.scenario ?? EXAMPLE, against: start.against ?? "" };

export function read() {
  const values = new URLSearchParams(location.hash.slice(1));
  const against = values.get("against") ?? first.against;
  // The name of a protocol becomes part of a command.
  return { scenario: values.get("scenario") ?? first.scenario, against: /^([\w-]+|node\.state=\w+)$/.test(against) ? against : "" };
}

export function write({ scenario, against }) {
  const values = new URLSearchParams();
  values.set("scenario", scenario);
  if (against !== first.against) values.set("against", against);
  history.replaceState(null, "", `#${values}`);
}
