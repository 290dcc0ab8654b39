'use strict';
// Tooltips, legends and the pages of rows. The listeners are on the document because its content changes.

const hiddenLines = new Set();
let readings = {};
const tooltip = document.getElementById('tooltip');
const cursor = document.getElementById('cursor');
let pointer;
// The link that opened the current row.
let rowLink;

const lineKey = (element, color) => `${element.closest('figure').querySelector('h2').textContent} ${color}`;
// A chart with enough room labels its lines directly instead of having a legend.
const TOGGLES = '[data-color]';

function applyLegends() {
  for (const toggle of document.querySelectorAll(TOGGLES)) {
    const {color} = toggle.dataset;
    const isHidden = hiddenLines.has(lineKey(toggle, color));
    toggle.setAttribute('aria-pressed', !isHidden);
    for (const mark of toggle.closest('figure').querySelectorAll(`svg .${color}:not(.tag)`)) {
      mark.classList.toggle('off', isHidden);
    }
  }
}

// Returns the tooltip's columns at `x`, in the chart's coordinates.
function columnsAt(svg, x) {
  const json = svg.querySelector('metadata').textContent;
  if (readings.json !== json) readings = {json, ...JSON.parse(json)};
  const {names, tracks} = readings;

  const columns = [];
  for (const {label, color, rows} of tracks) {
    const row = rows.find(([left, right]) => left <= x && x <= right);
    if (!row || (tracks.length > 1 && hiddenLines.has(lineKey(svg, color)))) continue;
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

function toggleLine(toggle) {
  const key = lineKey(toggle, toggle.dataset.color);
  if (!hiddenLines.delete(key)) hiddenLines.add(key);
  applyLegends();
}

document.addEventListener('click', event => {
  rowLink = event.target.closest('a[href^="#row"]') ?? rowLink;
  const toggle = event.target.closest(TOGGLES);
  if (toggle) toggleLine(toggle);
});

// Unlike a button, a label in a chart doesn't turn keys into clicks.
document.addEventListener('keydown', event => {
  if (!event.target.matches(`svg ${TOGGLES}`) || !['Enter', ' '].includes(event.key)) return;
  event.preventDefault();
  toggleLine(event.target);
});

async function unpack(parent) {
  const part = parent.querySelector(':scope > [data-packed]');
  if (!part) return;
  const bytes = Uint8Array.from(atob(part.dataset.packed), letter => letter.charCodeAt(0));
  delete part.dataset.packed;
  part.innerHTML = await new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream('deflate'))).text();
  applyLegends();
}

document.addEventListener('toggle', event => unpack(event.target), true);

// CSS shows the row that the address names, so the browser's back button works too.
function followAddress() {
  const row = document.getElementById(location.hash.slice(1));
  if (row?.matches('.row')) {
    unpack(row);
    row.querySelector('h1').focus();
    scrollTo(0, 0);
  } else {
    rowLink?.focus();
    rowLink?.scrollIntoView({block: 'center'});
  }
  updateTooltip();
}

addEventListener('hashchange', followAddress);
followAddress();
