// Runs scenarios in this browser. The page of the program has another file of this name, with the same functions and one more.

/** What the page shows first. Without values, this is the example. */
export const start = {};

const module = await WebAssembly.compileStreaming(fetch("rumormill_web_bg.wasm"));

/** Resolves to the values for the controls, or to nothing if the scenario is not valid. Simulates nothing. */
export const outline = (scenario) =>
  new Promise((done) => {
    const stop = work({ scenario, isOutline: true }, ({ outline }) => {
      stop();
      done(outline);
    });
  });

/** Runs a scenario in a worker. `receive` gets the messages for a replay. Returns a function that ends the run. */
export const simulate = (scenario, receive) => work({ scenario }, receive);

/** Tells the story of a node, and then again with tested causes. `receive` gets `{story}` or `{problem}`. Returns a function that ends the simulation. */
export const story = (scenario, node, receive) => {
  const stop = work({ scenario, node }, (message) => {
    if (!message.story) stop();
    receive(message);
  });
  return stop;
};

function work(task, receive) {
  const worker = new Worker("worker.js", { type: "module" });
  worker.onmessage = ({ data }) => receive(data);
  worker.postMessage({ module, ...task });
  return () => worker.terminate();
}
