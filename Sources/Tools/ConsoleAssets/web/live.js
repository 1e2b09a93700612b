// Keeps the page up to date from the node's events, and moves to another node if this one fails.

/** A node sends an event every second. */
const silenceLimit = 3000;
const pages = new Map([["now", nowPage], ["daily", dailyPage], ["spaces", spacesPage], ["incidents", incidentsPage], ["data", dataPage]]);
const element = (id) => document.getElementById(id);
let overview, events, watchdog, isLive = false, isAsking = false;

function render() {
  if (!overview) return;
  const [asked, id] = location.hash.slice(1).split("/"), name = pages.has(asked) ? asked : "now";
  show(element("main"), (id && { incidents: incidentPage, spaces: spacePage }[name] || pages.get(name))(overview, id));
  show(element("emblem"), drawing(() => bowl(overview.incidents.slice(-3), 68, true)));
  for (const link of document.querySelectorAll("nav a")) link.ariaCurrent = link.hash === `#${name}` ? "page" : null;
  for (const part of ["main", "live"]) element(part).classList.toggle("stale", !isLive);
  document.title = `${isLive ? overview.summary.headline : "Disconnected."} Kintsugi`;
  show(element("cluster"), html`${counted(overview.nodes.length, "node")}`);
  show(element("live"), isLive ? html`live from node ${overview.node}`
    : html`node ${overview.node} has not answered since ${date(new Date(overview.time * 1000).toISOString())}`);
}

/** What depends on the user or on the page is not among the events, which all viewers share. */
async function askDetail() {
  const path = location.hash.slice(1), field = path === "daily" ? "daily" : /^spaces\/\w[\w.-]*$/.test(path) && "availability";
  if (!field || !overview || isAsking) return;
  isAsking = true;
  const detail = await fetch(`${location.origin}${location.pathname}api/v1/${path}`, { signal: AbortSignal.timeout(2 * silenceLimit) })
    .then((response) => response.ok ? response.json() : null).catch(() => null);
  isAsking = false;
  overview[field] = detail ?? overview[field];
  render();
}

function expectEventWithin(milliseconds) {
  clearTimeout(watchdog);
  watchdog = setTimeout(recover, milliseconds);
}

function connect() {
  events = new EventSource("api/v1/events");
  events.onerror = () => expectEventWithin(isLive ? 0 : 1000);
  events.onmessage = (event) => {
    // An event leaves out the incidents if they have not changed.
    overview = { ...overview, ...JSON.parse(event.data) };
    isLive = true;
    expectEventWithin(silenceLimit);
    render();
    askDetail();
  };
  expectEventWithin(silenceLimit);
}

/** Resolves to `url` if anything answers there. A page cannot see another origin's status. */
const reach = (url) => fetch(`${url}/livez`, { mode: "no-cors", signal: AbortSignal.timeout(1500) }).then(() => url);

async function recover() {
  events.close();
  isLive = false;
  render();
  if (!await reach(location.origin).catch(() => null)) {
    const others = overview?.nodes.filter((node) => node.id !== overview.node && /^https?:/.test(node.console)) ?? [];
    const next = await Promise.any(others.map((node) => reach(node.console))).catch(() => null);
    if (next) location.replace(`${next}/${location.hash}`);
  }
  connect();
}

/** Browsers offer `navigator.clipboard` only over HTTPS and on loopback. */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  const field = document.body.appendChild(Object.assign(document.createElement("textarea"), { value: text }));
  field.select();
  document.execCommand("copy");
  field.remove();
}

addEventListener("click", async ({ target }) => {
  if (!target.dataset?.copy) return;
  await copy(target.dataset.copy);
  target.textContent = "Copied";
});
addEventListener("hashchange", () => { render(); askDetail(); scrollTo(0, 0); });
addEventListener("resize", render);
connect();
