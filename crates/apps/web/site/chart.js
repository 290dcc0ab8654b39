// Draws a cluster as one dot for each node. The legend in index.html explains the marks.

const GOLDEN_ANGLE = Math.PI * (3 - Math.sqrt(5));
/** The disc fills this share of the canvas, and a cut moves its halves apart by this share. */
const [DISC, GAP] = [0.97, 0.03];
/** The radius of a node, compared with the distance to its neighbours. */
const RADIUS = 0.72;

export class Chart {
  /** The node under the pointer. */
  marked;
  /** The node that the user has selected. */
  selected;
  #canvas;
  #pen;
  #places = [];
  #placed;
  /** The right end of the nodes on one side of the first cut. */
  #border = 0.5;
  /** The name of each zone, and the middle and the right end of its nodes. */
  #zones = [];
  #radius = 0;

  constructor(canvas) {
    this.#canvas = canvas;
    this.#pen = canvas.getContext("2d");
  }

  get width() {
    return Math.round(this.#canvas.clientWidth * devicePixelRatio);
  }

  /** The node at a position in the window, or `undefined`. */
  nodeAt(clientX, clientY) {
    const box = this.#canvas.getBoundingClientRect();
    const [x, y] = [(clientX - box.left) / box.width, (clientY - box.top) / box.height];
    let [nearest, least] = [undefined, 2 * this.#radius];
    this.#places.forEach((place, id) => {
      const distance = Math.hypot(place.x - x, place.y - y);
      if (distance < least) [nearest, least] = [id, distance];
    });
    return nearest;
  }

  /** The position below a node in the document, or `undefined` if the node has no dot. */
  placeBelow(node) {
    const place = this.#places[node];
    if (!place) return undefined;
    const box = this.#canvas.getBoundingClientRect();
    return { x: scrollX + box.left + place.x * box.width, y: scrollY + box.top + (place.y + 2 * this.#radius) * box.height };
  }

  draw(replay) {
    const { nodes, cut, running } = replay;
    const { cuts = [], zones = [], zone_of_nodes: zoneOf = [] } = replay.outline ?? {};
    this.#place(nodes.length, cuts[0]?.nodes ?? [], cut !== undefined, zones, zoneOf);
    const size = this.width;
    if (this.#canvas.width !== size) this.#canvas.width = this.#canvas.height = size;
    this.#pen.clearRect(0, 0, size, size);
    if (cut) this.#drawBorder(this.#border * size, "--text", size / 300);
    this.#zones.slice(0, -1).forEach(({ end }) => this.#drawBorder(end * size, "--quiet", size / 900));

    this.#fill("--waits", nodes.filter(({ runs, has }) => runs && !has));
    this.#fill("--has", nodes.filter(({ runs, has }) => runs && has));
    this.#ring("--crashed", nodes.filter(({ runs }) => !runs), 0.6, () => 1);
    this.#ring("--suspected", nodes.filter(({ suspectedBy }) => suspectedBy > 0), 1.05, () => 1);
    this.#ring("--dead", nodes.filter(({ deadBy }) => deadBy > 0), 1.05, ({ deadBy }) => deadBy / (running - 1));
    this.#ring("--text", nodes.filter(({ id }) => id === this.marked || id === this.selected), 1.3, () => 1);
    this.#nameZones(size);
  }

  /** Places the nodes on a spiral. Those on one side of the first cut are on the left, and the others are next to their zone. */
  #place(count, left, isCut, zones, zoneOf) {
    const placed = `${count} ${left.length} ${left[0]} ${isCut} ${zones}`;
    if (placed === this.#placed) return;
    this.#placed = placed;
    const step = DISC / 2 / (Math.sqrt(count) + RADIUS);
    this.#radius = RADIUS * step;
    const points = Array.from({ length: count }, (_, at) => {
      const [angle, distance] = [at * GOLDEN_ANGLE, step * Math.sqrt(at + 0.5)];
      return { x: 0.5 + distance * Math.cos(angle), y: 0.5 + distance * Math.sin(angle) };
    });
    points.sort((one, other) => one.x - other.x);
    const isLeft = new Set(left);
    const order = Array.from({ length: count }, (_, id) => id);
    const zone = (id) => zoneOf[id] ?? 0;
    order.sort((one, other) => isLeft.has(other) - isLeft.has(one) || zone(one) - zone(other) || one - other);
    order.forEach((id, at) => {
      const shift = isCut ? (isLeft.has(id) ? -GAP : GAP) : 0;
      this.#places[id] = { x: points[at].x * (1 - 2 * GAP) + GAP + shift, y: points[at].y };
    });
    this.#places.length = count;
    const between = (at) => (this.#places[order[at - 1]].x + this.#places[order[at]].x) / 2;
    if (0 < left.length && left.length < count) this.#border = between(left.length);
    this.#zones = [];
    for (let at = left.length; at < count; ) {
      const next = order.findIndex((id, place) => place > at && zone(id) !== zone(order[at]));
      const last = next < 0 ? count - 1 : next - 1;
      const middle = (this.#places[order[at]].x + this.#places[order[last]].x) / 2;
      this.#zones.push({ name: zones[zone(order[at])], middle, end: next < 0 ? 1 : between(next) });
      at = last + 1;
    }
  }

  #nameZones(size) {
    const pen = this.#pen;
    pen.font = `${size / 32}px system-ui, sans-serif`;
    pen.textAlign = "center";
    // The names stay readable above dots.
    pen.lineWidth = size / 90;
    // The right end of the last name in each line. A name that does not fit beside it goes to the next line. Two lines at the top come
    // before two at the bottom, because the disc has few nodes there.
    const ends = [];
    for (const { name, middle } of this.#zones.filter(({ name }) => name)) {
      const text = name.length < 3 ? `zone ${name}` : name;
      const half = pen.measureText(text).width / 2;
      const x = Math.min(Math.max(middle * size, half), size - half);
      const free = ends.findIndex((end) => end < x - half);
      const line = free < 0 ? ends.length : free;
      ends[line] = x + half + size / 90;
      const row = (2 * Math.floor(line / 4) + (line % 2) + 1) / 25;
      const y = size * (line % 4 < 2 ? row : 1.03 - row);
      pen.strokeStyle = this.#colour("--page");
      pen.strokeText(text, x, y);
      pen.fillStyle = this.#colour("--text");
      pen.fillText(text, x, y);
    }
  }

  /** Draws a dashed line from top to bottom. */
  #drawBorder(x, colour, width) {
    const pen = this.#pen;
    pen.strokeStyle = this.#colour(colour);
    pen.lineWidth = width;
    pen.setLineDash([this.#canvas.height / 60, this.#canvas.height / 90]);
    pen.beginPath();
    pen.moveTo(x, 0);
    pen.lineTo(x, this.#canvas.height);
    pen.stroke();
    pen.setLineDash([]);
  }

  #colour(name) {
    return getComputedStyle(this.#canvas).getPropertyValue(name);
  }

  #fill(colour, nodes) {
    this.#trace(nodes, 0.75, () => 1);
    this.#pen.fillStyle = this.#colour(colour);
    this.#pen.fill();
  }

  /** Draws a ring around each node, or a share of it. */
  #ring(colour, nodes, radius, share) {
    this.#trace(nodes, radius, share);
    this.#pen.strokeStyle = this.#colour(colour);
    this.#pen.lineWidth = 0.36 * this.#radius * this.#canvas.width;
    this.#pen.stroke();
  }

  #trace(nodes, radius, share) {
    const size = this.#canvas.width;
    const length = this.#radius * radius * size;
    this.#pen.beginPath();
    for (const node of nodes) {
      const { x, y } = this.#places[node.id];
      const [top, turn] = [-Math.PI / 2, 2 * Math.PI * Math.min(1, share(node))];
      this.#pen.moveTo(x * size + length * Math.cos(top), y * size + length * Math.sin(top));
      this.#pen.arc(x * size, y * size, length, top, top + turn);
    }
  }
}
