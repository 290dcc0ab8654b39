// A cluster on the page: its picture and its figures.
import { Cluster } from "./cluster.js";
import { Picture } from "./picture.js";
import * as menu from "./menu.js";
import * as figures from "./metrics.js";

const isDark = matchMedia("(prefers-color-scheme: dark)");

export class Panel {
  #shown;
  /** What the last picture depends on. */
  #seen = [];

  constructor(fail) {
    this.section = document.getElementById("panel").content.firstElementChild.cloneNode(true);
    document.getElementById("panels").append(this.section);
    this.cluster = new Cluster(fail);
    const canvas = this.section.querySelector("canvas");
    this.picture = new Picture(canvas);
    this.section.querySelector("[data-report]").onclick = () => {
      open(URL.createObjectURL(new Blob([this.cluster.replay.report], { type: "text/html" })));
    };
    canvas.onpointermove = ({ clientX, clientY }) => {
      this.picture.marked = this.picture.nodeAt(clientX, clientY);
      canvas.title = this.picture.marked === undefined ? "" : figures.name(this.cluster.replay, this.picture.marked);
    };
    canvas.onpointerleave = () => (this.picture.marked = undefined);
    canvas.onclick = ({ clientX, clientY }) => menu.open(this, this.picture.nodeAt(clientX, clientY));
  }

  show(now) {
    const { replay } = this.cluster;
    this.picture.selected = menu.selected.node;
    const seen = [replay, now, replay.result, replay.name, this.picture.marked, this.picture.selected, this.picture.width, isDark.matches, document.documentElement.className];
    if (seen.every((value, at) => value === this.#seen[at])) return;
    this.#seen = seen;
    replay.seek(now);
    this.picture.draw(replay);
    this.#write(figures.now(replay));
    if (this.#shown === replay.result) return;
    this.#shown = replay.result;
    this.section.querySelector("[data-whole]").hidden = !replay.result;
    if (replay.result) this.#write(figures.whole(replay.result));
  }

  #write(texts) {
    for (const [name, text] of Object.entries(texts)) {
      const element = this.section.querySelector(`[data-figure="${name}"]`);
      if (element.textContent !== text) element.textContent = text;
    }
  }

  remove() {
    this.cluster.stop();
    this.section.remove();
  }
}
