// A cluster on the page: its chart and its metrics.
import { Cluster } from "./cluster.js";
import { Chart } from "./chart.js";
import * as menu from "./menu.js";
import * as metrics from "./metrics.js";

const isDark = matchMedia("(prefers-color-scheme: dark)");

export class Panel {
  #shown;
  /** What the last chart depends on. */
  #seen = [];

  constructor(fail) {
    this.section = document.getElementById("panel").content.firstElementChild.cloneNode(true);
    document.getElementById("panels").append(this.section);
    this.cluster = new Cluster(fail);
    const canvas = this.section.querySelector("canvas");
    this.chart = new Chart(canvas);
    this.section.querySelector("[data-report]").onclick = () => {
      open(URL.createObjectURL(new Blob([this.cluster.replay.report], { type: "text/html" })));
    };
    canvas.onpointermove = ({ clientX, clientY }) => {
      this.chart.marked = this.chart.nodeAt(clientX, clientY);
      canvas.title = this.chart.marked === undefined ? "" : metrics.name(this.cluster.replay, this.chart.marked);
    };
    canvas.onpointerleave = () => (this.chart.marked = undefined);
    canvas.onclick = ({ clientX, clientY }) => menu.open(this, this.chart.nodeAt(clientX, clientY));
  }

  show(now) {
    const { replay } = this.cluster;
    this.chart.selected = menu.selected.node;
    const seen = [replay, now, replay.result, replay.name, this.chart.marked, this.chart.selected, this.chart.width, isDark.matches, document.documentElement.className];
    if (seen.every((value, at) => value === this.#seen[at])) return;
    this.#seen = seen;
    replay.seek(now);
    this.chart.draw(replay);
    this.#write(metrics.now(replay));
    if (this.#shown === replay.result) return;
    this.#shown = replay.result;
    this.section.querySelector("[data-whole]").hidden = !replay.result;
    if (replay.result) this.#write(metrics.whole(replay.result));
  }

  #write(texts) {
    for (const [name, text] of Object.entries(texts)) {
      const element = this.section.querySelector(`[data-metric="${name}"]`);
      if (element.textContent !== text) element.textContent = text;
    }
  }

  remove() {
    this.cluster.stop();
    this.section.remove();
  }
}
