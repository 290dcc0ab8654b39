// The story of a node, as text and as a message diagram. The run is simulated again for it.
import * as simulator from "./simulator.js";

const [section, text, diagram] = ["story", "steps", "diagram"].map((id) => document.getElementById(id));

/** Ends the simulation for the last story. */
let end = () => {};

export function tell(scenario, node) {
  hide();
  text.textContent = `The run is simulated again for the story of node ${node} …`;
  section.hidden = false;
  section.scrollIntoView({ block: "nearest" });
  let isTold = false;
  end = simulator.story(scenario, node, ({ story, problem }) => {
    // One more message follows the story.
    if (isTold && !story) return;
    const isFirst = !isTold;
    isTold = true;
    text.textContent = story?.text ?? problem ?? "rumormill has ended. Start it again, and reload this page.";
    if (story && !story.is_tested) text.textContent += "\nThe causes are tested now …";
    diagram.hidden = !story;
    if (story) diagram.src = `data:image/svg+xml,${encodeURIComponent(story.diagram)}`;
    if (isFirst) section.scrollIntoView();
  });
}

/** A changed run has other stories. */
export function hide() {
  end();
  section.hidden = diagram.hidden = true;
}
