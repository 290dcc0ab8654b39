// Gets runs from the program that serves this page (crates/apps/rumormill/src/server.rs).

/** What the page shows first. `runs` has the names of recorded runs, and `live` tells whether the last one goes on. */
export const start = await (await fetch("start.json")).json();

/** Resolves to the values for the controls, or to nothing if the scenario is not valid. Simulates nothing. */
export const outline = (scenario) =>
  new Promise((done) => request("outline", { method: "POST", body: scenario }, (message) => done(message.outline)));

/** Runs a scenario in the program. `receive` gets the messages for a replay. Returns a function that ends the run. */
export const simulate = (scenario, receive) => request("simulate", { method: "POST", body: scenario }, receive);

/** Tells the story of a node, and then again with tested causes. `receive` gets `{story}` or `{problem}`, and `{ended: true}` after it. Returns a function that ends the simulation. */
export const story = (scenario, node, receive) =>
  request("story", { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ scenario, node }) }, receive);

/** Gets a recorded run. `receive` gets the messages for a replay, and `{ended: true}` after them. */
export const follow = (run, receive) => request(`runs/${encodeURIComponent(run)}`, {}, receive);

function request(path, options, receive) {
  const stop = new AbortController();
  fetch(path, { ...options, signal: stop.signal })
    .then((answer) => deliver(answer, receive))
    .catch(() => {})
    .finally(() => stop.signal.aborted || receive({ ended: true }));
  return () => stop.abort();
}

/** Each line of an answer is a message. */
async function deliver(answer, receive) {
  if (!answer.ok) return receive({ problem: await answer.text() });
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      const message = JSON.parse(line);
      if (message.changes) message.changes = Uint32Array.from(message.changes.flat());
      receive(message);
    }
  }
}
