
// The server holds each request for a second. Unlike a timer, this isn't throttled in a background tab, which
// would otherwise miss the final report.
async function follow() {
  while (document.querySelector('progress')) {
    const response = await fetch('update', {cache: 'no-store'});
    const page = new DOMParser().parseFromString(await response.text(), 'text/html');
    const details = page.querySelectorAll('details');
    if (page.querySelector('progress')) {
      document.querySelectorAll('details').forEach((old, index) => details[index]?.toggleAttribute('open', old.open));
    }

    document.querySelector('main').replaceChildren(...page.querySelector('main').children);
    document.title = page.title;
    applyLegends();
    updateTooltip();
  }
}

follow().catch(() => {
  Object.assign(document.getElementById('status'), {className: 'bad', textContent: 'DISCONNECTED'});
  document.querySelector('progress')?.remove();
  document.title = document.querySelector('h1').textContent;
});
