// A cluster on the page: its chart and its metrics.
import { Chart } from "./chart.js";
import * as menu from "./menu.js";
import * as metrics from "./metrics.js";

const isDark = matchMedia("(prefers-color-scheme: dark)");

export class Panel {
  /** What the last chart depends on. */
  #seen = [];

  constructor(section, replay) {
    this.section = section;
    this.replay = replay;
    const canvas = this.section.querySelector("canvas");
    this.chart = new Chart(canvas);
    canvas.onpointermove = ({ clientX, clientY }) => {
      this.chart.marked = this.chart.nodeAt(clientX, clientY);
      canvas.title = this.chart.marked === undefined ? "" : metrics.name(replay, this.chart.marked);
    };
    canvas.onpointerleave = () => (this.chart.marked = undefined);
    canvas.onclick = ({ clientX, clientY }) => menu.open(this, this.chart.nodeAt(clientX, clientY));
  }

  show(now) {
    const { replay } = this;
    this.chart.selected = menu.selected;
    const seen = [now, this.chart.marked, this.chart.selected, this.chart.width, isDark.matches, document.documentElement.className];
    if (seen.every((value, at) => value === this.#seen[at])) return;
    this.#seen = seen;
    replay.seek(now);
    this.chart.draw(replay);
    this.#write(metrics.now(replay));
  }

  #write(texts) {
    for (const [name, text] of Object.entries(texts)) {
      const element = this.section.querySelector(`[data-metric="${name}"]`);
      if (element.textContent !== text) element.textContent = text;
    }
  }
}
