
const RETRY_MS = 500;
const TIMEOUT_MS = 15_000;

// Changes only what differs, so that clicks, focus and selected text survive.
function patch(old, next) {
  if (old.nodeName !== next.nodeName) return old.replaceWith(next);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }

  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const {name, value} of next.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }

  const children = [...next.childNodes];
  [...old.childNodes].forEach((child, index) => (index < children.length ? patch(child, children[index]) : child.remove()));
  old.append(...children.slice(old.childNodes.length));
}

async function update() {
  const response = await fetch('update', {cache: 'no-store', signal: AbortSignal.timeout(TIMEOUT_MS)});
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  if (!page.querySelector('main #status')) throw new Error('the response is not a report');

  patch(document.querySelector('main'), page.querySelector('main'));
  document.title = page.title;
  applyLegends();
  updateTooltip();
}

// The server holds each request for a second. Unlike a timer, this isn't throttled in a background tab, which
// would otherwise miss the final report.
async function follow() {
  while (document.querySelector('progress')) {
    try {
      await update();
    } catch {
      Object.assign(document.getElementById('status'), {className: 'bad', textContent: 'DISCONNECTED'});
      document.title = document.querySelector('h1').textContent;
      await new Promise(resolve => setTimeout(resolve, RETRY_MS));
    }
  }
}

follow();
