'use strict';
// Tooltips and legends. The listeners are on the document because the live page replaces its content.

const hiddenLines = new Set();
const readingsCache = new WeakMap();
const tooltip = document.getElementById('tooltip');
const cursor = document.getElementById('cursor');
let pointer;

const lineKey = (element, color) => `${element.closest('figure').querySelector('h2').textContent} ${color}`;
// A chart with enough room labels its lines directly instead of having a legend.
const TOGGLES = '.legend button, .tag';
const colorOf = toggle => toggle.dataset.color ?? toggle.classList[1];

function applyLegends() {
  for (const toggle of document.querySelectorAll(TOGGLES)) {
    const isHidden = hiddenLines.has(lineKey(toggle, colorOf(toggle)));
    toggle.setAttribute('aria-pressed', !isHidden);
    for (const mark of toggle.closest('figure').querySelectorAll(`svg .${colorOf(toggle)}:not(.tag)`)) {
      mark.classList.toggle('off', isHidden);
    }
  }
}

// Returns the tooltip's columns at `x`, in the chart's coordinates.
function columnsAt(svg, x) {
  if (!readingsCache.has(svg)) readingsCache.set(svg, JSON.parse(svg.querySelector('metadata').textContent));
  const {names, tracks} = readingsCache.get(svg);

  const columns = [];
  for (const {label, color, rows} of tracks) {
    const row = rows.find(([left, right]) => left <= x && x <= right);
    if (!row || hiddenLines.has(lineKey(svg, color))) continue;
    if (columns.length === 0) columns.push({color: 'text', cells: [row[2], ...names]});
    columns.push({color, cells: [label, ...row.slice(3)]});
  }
  return columns;
}

function updateTooltip() {
  const svg = pointer && document.elementFromPoint(pointer.x, pointer.y)?.closest('[data-chart=timeline] svg');
  const box = svg?.getBoundingClientRect();
  const columns = svg ? columnsAt(svg, (pointer.x - box.left) * svg.viewBox.baseVal.width / box.width) : [];
  tooltip.hidden = cursor.hidden = columns.length === 0;
  if (tooltip.hidden) return;

  tooltip.replaceChildren();
  for (const index of columns[0].cells.keys()) {
    const row = tooltip.insertRow();
    for (const {color, cells} of columns) {
      Object.assign(row.insertCell(), {className: color, textContent: cells[index]});
    }
  }

  const GAP = 16;
  const fitsRight = pointer.x + 2 * GAP + tooltip.offsetWidth < innerWidth;
  const left = fitsRight ? pointer.x + GAP : Math.max(0, pointer.x - GAP - tooltip.offsetWidth);
  const top = Math.min(pointer.y + GAP, innerHeight - GAP - tooltip.offsetHeight);
  tooltip.style.translate = `${left}px ${top}px`;
  Object.assign(cursor.style, {translate: `${pointer.x}px ${box.top}px`, height: `${box.height}px`});
}

for (const type of ['pointermove', 'pointerdown']) {
  document.addEventListener(type, event => {
    pointer = event;
    updateTooltip();
  });
}
document.addEventListener('scroll', updateTooltip);

document.addEventListener('click', event => {
  const toggle = event.target.closest(TOGGLES);
  if (!toggle) return;
  const key = lineKey(toggle, colorOf(toggle));
  if (!hiddenLines.delete(key)) hiddenLines.add(key);
  applyLegends();
});
