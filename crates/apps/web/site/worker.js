// Runs one scenario, or tells the story of its node, so that the page stays responsive.
import { initSync, outline, run, story } from "./rumormill_web.js";

onmessage = ({ data: { module, scenario, isOutline, node } }) => {
  try {
    const { memory } = initSync({ module });
    if (node !== undefined) {
      // The page shows the story before its causes are tested.
      const told = JSON.parse(story(scenario, node, false));
      postMessage({ story: told });
      if (!told.is_tested) postMessage({ story: JSON.parse(story(scenario, node, true)) });
      postMessage({ ended: true });
      return;
    }
    postMessage({ outline: JSON.parse(outline(scenario)) });
    if (isOutline) return;
    const finished = run(scenario, (until, changes) => postMessage({ until, changes }, [changes.buffer]));
    postMessage({ result: JSON.parse(finished.result), report: finished.report, memory: memory.buffer.byteLength });
  } catch (problem) {
    postMessage({ problem: String(problem.message ?? problem) });
  }
};
